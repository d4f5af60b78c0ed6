#include "router/extra_commands.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "conf/letters.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::pair<std::string_view, std::uint32_t> kFlagNames[] = {
    {"write", kWrite},
    {"readonly", kReadonly},
    {"denyoom", kDenyOom},
    {"admin", kAdmin},
    {"pubsub", kPubsub},
    {"noscript", kNoScript},
    {"blocking", kBlocking},
    {"loading", kLoading},
    {"stale", kStale},
    {"skip_monitor", kSkipMonitor},
    {"skip_slowlog", kSkipSlowlog},
    {"asking", kAsking},
    {"fast", kFast},
    {"no_auth", kNoAuth},
    {"no_mandatory_keys", kNoMandatoryKeys},
    {"no_async_loading", kNoAsyncLoading},
    {"no_multi", kNoMulti},
    {"movablekeys", kMovableKeys},
    {"allow_busy", kAllowBusy},
    {"may_replicate", kMayReplicate},
};

// The commands that applications send at high rates, each between blanks. They are named one by one
// because a family may gain one that blocks, as time series did with TS.READ.
constexpr std::string_view kFamiliarNames =
    " bf.add bf.card bf.exists bf.info bf.insert bf.load bf.loadchunk bf.madd bf.mexists bf.reserve"
    " bf.scandump cf.add cf.addnx cf.count cf.del cf.exists cf.info cf.insert cf.insertnx"
    " cf.loadchunk cf.mexists cf.reserve cf.scandump cl.throttle cms.incrby cms.info cms.initbydim"
    " cms.initbyprob cms.merge cms.query"
    " ft._list ft.aggregate ft.aliasadd ft.aliasdel ft.aliaslist ft.aliasupdate ft.alter ft.config"
    " ft.create ft.cursor ft.dictadd ft.dictdel ft.dictdump ft.drop ft.dropindex ft.explain"
    " ft.explaincli ft.hybrid ft.info ft.profile ft.search ft.spellcheck ft.sugadd ft.sugdel"
    " ft.sugget ft.suglen ft.syndump ft.synupdate ft.tagvals"
    " graph.delete graph.explain graph.list graph.profile graph.query graph.ro_query"
    " json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim json.clear"
    " json.debug json.del json.forget json.get json.merge json.mget json.mset json.numincrby"
    " json.nummultby json.numpowby json.objkeys json.objlen json.resp json.set json.strappend"
    " json.strlen json.toggle json.type"
    " tdigest.add tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create tdigest.info"
    " tdigest.max tdigest.merge tdigest.min tdigest.quantile tdigest.rank tdigest.reset"
    " tdigest.revrank tdigest.trimmed_mean topk.add topk.count topk.incrby topk.info topk.list"
    " topk.query topk.reserve"
    " ts.add ts.alter ts.create ts.createrule ts.decrby ts.del ts.deleterule ts.get ts.incrby"
    " ts.info ts.madd ts.mget ts.mrange ts.mrevrange ts.nrange ts.nrevrange ts.queryindex"
    " ts.querylabels ts.range ts.revrange"
    // Redis 8.12
    " bitrangeintarray bzmove sexpire sexpireat sexpiretime spexpire spexpireat spexpiretime spttl"
    " sttl zmove zmovemember"
    // Valkey 9.2. Its path hash commands are listed with the names from before and after a
    // renaming.
    " config|info phcard phdel phdelprefix phexists phget phgetall phlongest phmget phmset"
    " phpathcount phpathdel phpathexists phpathscan phprefixes phscan phset ";

constexpr CommandRow make_unlisted(std::uint32_t flags, Handling handling) {
  return {.name = "unknown",
          .flags = kExtra | kWrite | flags,
          .arity = -1,
          .id = kExtraCommandId,
          .container = kExtraCommandId,
          .place = Place::kPrimary,
          .handling = handling};
}
constexpr CommandRow kUnlistedFamiliar = make_unlisted(kNoFlags, Handling::kForward);
constexpr CommandRow kUnlistedUnfamiliar = make_unlisted(kUnfamiliar, Handling::kPinned);

std::int16_t clamp16(int value) {
  return static_cast<std::int16_t>(std::clamp<int>(value, INT16_MIN, INT16_MAX));
}

// What a newer server adds to CLIENT is about the connection, and to CLUSTER, where it is for
// administrators, about who owns what.
Handling handling_of(std::uint32_t flags, const CommandRow* container) {
  if (container != nullptr && is(*container, CommandId::kClient)) return Handling::kPinned;
  if (container != nullptr && is(*container, CommandId::kCluster) && (flags & kAdmin) != 0) {
    return Handling::kRefused;
  }
  return (flags & kBlocking) != 0 ? Handling::kBlocking : Handling::kForward;
}

// No request has so many arguments, and no product of two such numbers overflows.
constexpr std::int64_t kSpecNumberMax = std::int64_t{1} << 30;

std::optional<std::int64_t> spec_number(std::string_view text) {
  const std::optional<std::int64_t> number = parse_integer(text);
  return number && *number <= kSpecNumberMax && *number >= -kSpecNumberMax ? number : std::nullopt;
}

// The word behind the last `name`: "index" and "keyword" are types first, and fields then.
std::string_view spec_field(std::span<const std::string> words, std::string_view name) {
  const auto found = std::find(words.rbegin(), words.rend(), name);
  return found == words.rend() || found == words.rbegin() ? std::string_view() : *(found - 1);
}

// 0 if the keyword is not there.
std::int64_t search_begin(const KeySpecs::Spec& spec, std::span<const std::string_view> args) {
  if (spec.keyword.empty()) return spec.begin;
  const std::int64_t count = std::ssize(args), step = spec.begin < 0 ? -1 : 1;
  for (std::int64_t i = step < 0 ? count + spec.begin : spec.begin; i > 0 && i < count; i += step) {
    if (equal_ignoring_case(args[static_cast<std::size_t>(i)], spec.keyword)) return i + 1;
  }
  return 0;
}

}  // namespace

bool is_familiar(std::string_view name) noexcept {
  if (name.ends_with("|help")) return true;
  const std::string_view container = name.substr(0, name.find('|'));
  for (std::string_view rest = kFamiliarNames.substr(1); !rest.empty();) {
    const std::string_view familiar = take_until(rest, ' ');
    if (familiar == name || familiar == container) return true;
  }
  return false;
}

const CommandRow& unlisted_row(bool familiar) noexcept {
  return familiar ? kUnlistedFamiliar : kUnlistedUnfamiliar;
}

std::uint32_t command_flag(std::string_view name) noexcept {
  for (const auto& [known, flag] : kFlagNames) {
    if (known == name) return flag;
  }
  return 0;
}

ExtraCommands::ExtraCommands(std::span<const BackendCommand> commands) {
  for (const BackendCommand& command : commands) {
    if (rows_.size() >= kCommandsMax) return;
    if (command.name.empty() || command.name.size() > kNameBytesMax) continue;
    std::string name = lower_case(command.name);
    const std::size_t bar = name.find('|');
    const CommandRow* container = find_command(std::string_view(name).substr(0, bar));
    if (bar == std::string::npos) {
      if (container != nullptr) {  // in the table
        listed_.set(container->id);
        continue;
      }
    } else if (container != nullptr) {
      if (!container->has_subcommands) continue;  // would never be looked up
      const std::string_view sub = std::string_view(name).substr(bar + 1);
      if (const CommandRow* known = azimuth::find_subcommand(*container, sub)) {
        listed_.set(known->id);
        continue;
      }
    }
    // Azimuth answers the second itself (proxy/command/client_commands.cpp).
    if (by_name_.contains(name) || name == "client|maint_notifications") continue;

    std::uint32_t flags = kExtra;
    for (const std::string& flag : command.flags) flags |= command_flag(flag);
    Handling handling = handling_of(flags, container);
    if ((handling == Handling::kForward || handling == Handling::kBlocking) && !is_familiar(name)) {
      flags |= kUnfamiliar;
      if (handling == Handling::kForward) handling = Handling::kPinned;
    }
    const std::string_view stored = names_.emplace_back(std::move(name));
    CommandRow& row = rows_.emplace_back(
        CommandRow{.name = stored,
                   .flags = flags,
                   .arity = clamp16(command.arity),
                   .first_key = clamp16(command.first_key),
                   .last_key = clamp16(command.last_key),
                   .key_step = clamp16(command.key_step),
                   .id = kExtraCommandId,
                   .container = container != nullptr ? container->id : kExtraCommandId,
                   .place = Place::kPrimary,
                   .handling = handling});
    by_name_.emplace(stored, &row);
    if (!command.key_specs.specs.empty() && (row.first_key <= 0 || has_flag(row, kMovableKeys))) {
      row.key_specs = &key_specs_.emplace_back(command.key_specs);
    }
  }
  // A container of a module is listed before or after its subcommands.
  for (const std::string& name : names_) {
    const std::size_t bar = name.find('|');
    if (bar == std::string::npos) continue;
    const auto found = by_name_.find(std::string_view(name).substr(0, bar));
    if (found != by_name_.end()) found->second->has_subcommands = true;
  }
}

const CommandRow* ExtraCommands::find(std::string_view name,
                                      const CommandRow* container) const noexcept {
  const std::size_t from = container != nullptr ? container->name.size() + 1 : 0;
  if (by_name_.empty() || from + name.size() > kNameBytesMax) return nullptr;
  std::array<char, kNameBytesMax> full;
  if (container != nullptr) {
    *std::ranges::copy(container->name, full.begin()).out = '|';
  } else if (name.find('|') != std::string_view::npos) {
    return nullptr;  // a subcommand's full name
  }
  std::ranges::transform(name, full.begin() + from, [](char c) { return lower_case(c); });
  const auto found = by_name_.find({full.data(), from + name.size()});
  return found == by_name_.end() ? nullptr : found->second;
}

// --- key specifications -------------------------------------------------------------------------

void KeySpecs::add(std::span<const std::string> words) {
  bool whole = std::find(words.begin(), words.end(), "not_key") == words.end();
  const auto number = [&](std::string_view name, std::int64_t least) {
    const std::optional<std::int64_t> found = spec_number(spec_field(words, name));
    whole = whole && found && *found >= least;
    return found.value_or(0);
  };
  Spec spec;
  spec.keyword = spec_field(words, "keyword");
  spec.begin = spec.keyword.empty() ? number("index", 1) : number("startfrom", -kSpecNumberMax);
  spec.step = number("keystep", 1);
  spec.counted = !spec_field(words, "keynumidx").empty();
  if (spec.counted) {
    spec.count_at = number("keynumidx", 0);
    spec.first = number("firstkey", 0);
  } else {
    spec.last = number("lastkey", -kSpecNumberMax);
    spec.limit = number("limit", 0);
  }
  if (whole && specs.size() < kSpecsMax) specs.push_back(std::move(spec));
}

void KeySpecs::find(std::span<const std::string_view> args,
                    std::vector<std::string_view>& keys) const {
  const std::int64_t count = std::ssize(args);
  const auto at = [args](std::int64_t i) { return args[static_cast<std::size_t>(i)]; };
  for (const Spec& spec : specs) {
    std::int64_t first = search_begin(spec, args), last = first + spec.last;
    if (first == 0 || first + spec.count_at >= count) continue;
    if (spec.counted) {
      const std::int64_t said = spec_number(at(first + spec.count_at)).value_or(0);
      first += spec.first;
      last = first + (said - 1) * spec.step;
    } else if (spec.last < 0) {
      last += (count - first) / std::max<std::int64_t>(spec.limit, 1);
    }
    for (std::int64_t i = first; i <= last && last < count; i += spec.step) keys.push_back(at(i));
  }
}

}  // namespace azimuth
