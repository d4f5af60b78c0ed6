#include "router/slots.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "router/extra_commands.h"
#include "session/words.h"

namespace azimuth {
namespace {

using KeyArgs = std::span<const std::string_view>;
using FoundKeys = std::vector<std::string_view>;

// CRC16/XMODEM. Table n holds the CRC of a byte followed by n zeros, so four bytes take one step.
constexpr auto kCrcTables = [] {
  std::array<std::array<std::uint16_t, 256>, 4> tables{};
  for (unsigned byte = 0; byte < 256; ++byte) {
    unsigned crc = byte << 8U;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc << 1U) ^ ((crc & 0x8000U) != 0 ? 0x1021U : 0U);
      table[byte] = static_cast<std::uint16_t>(crc);
    }
  }
  return tables;
}();

unsigned crc16(std::string_view text) noexcept {
  const auto at = [text](std::size_t i) -> unsigned { return static_cast<unsigned char>(text[i]); };
  unsigned crc = 0;
  std::size_t i = 0;
  for (; i + 4 <= text.size(); i += 4) {
    crc = kCrcTables[3][at(i) ^ (crc >> 8U)] ^ kCrcTables[2][at(i + 1) ^ (crc & 0xffU)] ^
          kCrcTables[1][at(i + 2)] ^ kCrcTables[0][at(i + 3)];
  }
  for (; i < text.size(); ++i) crc = ((crc & 0xffU) << 8U) ^ kCrcTables[0][at(i) ^ (crc >> 8U)];
  return crc;
}

// --- keys --------------------------------------------------------------------------------------

void add_fixed_keys(const CommandRow& row, KeyArgs args, FoundKeys& keys) {
  if (row.first_key <= 0 || row.key_step <= 0) return;
  const std::ptrdiff_t count = std::ssize(args);
  const std::ptrdiff_t last = row.last_key < 0 ? count + row.last_key : row.last_key;
  for (std::ptrdiff_t i = row.first_key; i <= last && i < count; i += row.key_step) {
    keys.push_back(args[static_cast<std::size_t>(i)]);
  }
}

// Adds the keys of a command of the form "numkeys key ...". `at` is the index of numkeys in `args`,
// and `step` is the distance between two keys.
void add_counted_keys(KeyArgs args, std::size_t at, std::size_t step, FoundKeys& keys) {
  if (at >= args.size()) return;
  const auto count = static_cast<std::uint64_t>(parse_integer(args[at]).value_or(0));
  if (count > (args.size() - at - 1) / step) return;
  for (std::size_t i = 0; i < count; ++i) keys.push_back(args[at + 1 + i * step]);
}

// An option's name, and the number of values that follow it. The values must be skipped when
// searching for an option, because a value may be spelled like one.
using ValuedOption = std::pair<std::string_view, std::size_t>;
constexpr ValuedOption kXreadOptions[] = {{"GROUP", 2}, {"COUNT", 1},    {"BLOCK", 1},
                                          {"CLAIM", 1}, {"MAXCOUNT", 1}, {"MAXSIZE", 1}};
constexpr ValuedOption kSortOptions[] = {{"LIMIT", 2}, {"BY", 1}, {"GET", 1}};
constexpr ValuedOption kMigrateOptions[] = {{"AUTH", 1}, {"AUTH2", 2}};

// Searches `args` for `option`, starting at index `from` and skipping the values of the `others`.
// Returns the arguments after the option, or an empty span if it is absent.
KeyArgs behind_option(KeyArgs args, std::size_t from, std::string_view option,
                      std::span<const ValuedOption> others) {
  for (std::size_t i = from; i < args.size(); ++i) {
    const std::string_view arg = args[i];
    if (same_word(arg, option)) return args.subspan(i + 1);
    for (const auto& [other, values] : others) i += same_word(arg, other) ? values : 0;
  }
  return {};
}

// Adds the key after SORT's STORE option. If STORE is given several times, the last one counts.
void add_sort_destination(KeyArgs args, FoundKeys& keys) {
  for (KeyArgs rest = behind_option(args, 2, "STORE", kSortOptions); !rest.empty();
       rest = behind_option(rest, 1, "STORE", kSortOptions)) {
    keys = {args[1], rest.front()};
  }
}

void add_geo_destination(KeyArgs args, FoundKeys& keys) {
  for (std::size_t i = 5; i + 1 < args.size(); ++i) {
    if (is_any_word(args[i], {"STORE", "STOREDIST"})) keys = {args[1], args[++i]};
  }
}

// Adds the keys whose positions depend on the other arguments (Redis's flag `movablekeys`). SORT_RO
// and a module's command may have that flag too, but nothing is added for them.
void add_movable_keys(const CommandRow& row, KeyArgs args, FoundKeys& keys) {
  using enum CommandId;
  if (row.key_count_at != 0) {
    add_counted_keys(args, row.key_count_at, row.counted_key_step, keys);
  } else if (is(row, kSort)) {
    add_sort_destination(args, keys);
  } else if (is_any(row, kGeoradius, kGeoradiusbymember)) {
    add_geo_destination(args, keys);
  } else if (is_any(row, kXread, kXreadgroup)) {
    const KeyArgs rest = behind_option(args, 1, "STREAMS", kXreadOptions);
    if (rest.size() % 2 == 0) keys.assign(rest.begin(), rest.begin() + std::ssize(rest) / 2);
  } else if (is(row, kMigrate)) {
    const KeyArgs rest = behind_option(args, 6, "KEYS", kMigrateOptions);
    if (!rest.empty() && args[3].empty()) keys.assign(rest.begin(), rest.end());
  }
}

// --- redirects ---------------------------------------------------------------------------------

// Parses text such as "3999 127.0.0.1:6381". The host is "?" if the server should announce a host
// name but has none.
Redirect read_redirect(Redirect::Kind kind, std::string_view text) noexcept {
  const std::size_t blank = text.find(' ');
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || blank > colon || text.rfind(' ') != blank) return {};
  const std::int64_t slot = parse_integer(text.substr(0, blank)).value_or(-1);
  const std::int64_t port = parse_integer(text.substr(colon + 1)).value_or(-1);
  if (slot < 0 || slot >= std::int64_t{kSlotCount} || port < 0 || port > UINT16_MAX) return {};
  std::string_view host = text.substr(blank + 1, colon - blank - 1);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (host == "?") host = {};
  return {kind, static_cast<std::uint16_t>(slot), host, static_cast<std::uint16_t>(port)};
}

}  // namespace

std::uint16_t slot_of(std::string_view key) noexcept {
  if (const std::size_t open = key.find('{'); open != std::string_view::npos) {
    const std::string_view rest = key.substr(open + 1);
    const std::size_t size = rest.find('}');
    if (size != std::string_view::npos && size != 0) key = rest.substr(0, size);
  }
  return static_cast<std::uint16_t>(crc16(key) % kSlotCount);
}

void find_keys(const CommandRow& row, std::span<const std::string_view> args,
               std::vector<std::string_view>& keys) {
  keys.clear();
  // COMMAND lists the cursor of CLUSTERSCAN as a key, but the cursor is not a real key.
  if (is(row, CommandId::kClusterscan)) return;
  if (row.key_specs != nullptr) return row.key_specs->find(args, keys);
  add_fixed_keys(row, args, keys);
  if (has_flag(row, kMovableKeys)) add_movable_keys(row, args, keys);
}

SlotRoute route_by_slot(const ShardMap& map, const CommandRow* row,
                        std::span<const std::string_view> args) {
  std::vector<std::string_view> keys;
  if (row != nullptr) find_keys(*row, args, keys);
  if (keys.empty()) return {};
  const std::uint16_t slot = slot_of(keys.front());
  const std::optional<std::size_t> shard = map.shard_of(slot);
  if (!shard) return {slot, -1, "", "unassigned"};
  const auto is_there = [slot](std::string_view key) { return slot_of(key) == slot; };
  return {slot, static_cast<int>(*shard), to_string(map.shards[*shard].primary.endpoint),
          std::all_of(keys.begin(), keys.end(), is_there) ? "slot" : "several-slots",
          keys.size() == 1};
}

std::string cross_slot_reply(std::string_view first, std::string_view second) {
  return "-CROSSSLOT azimuth: the keys " + quoted_in_error(first) + " and " +
         quoted_in_error(second) +
         " are needed together but are in different slots of the cluster. Give them one hash tag, "
         "as in {user1}:cart and {user1}:orders\r\n";
}

Redirect redirect_of(std::string_view reply) noexcept {
  if (!reply.starts_with('-')) return {};
  if (reply.ends_with("\r\n")) reply.remove_suffix(2);
  if (reply.starts_with("-MOVED ")) return read_redirect(Redirect::Kind::kMoved, reply.substr(7));
  if (reply.starts_with("-ASK ")) return read_redirect(Redirect::Kind::kAsk, reply.substr(5));
  return {};
}

}  // namespace azimuth
