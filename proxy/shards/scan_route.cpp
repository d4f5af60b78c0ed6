#include "proxy/shards/scan_route.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "health/shards/shard_view.h"
#include "session/reply_framer.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kEpochsPerAge = 32;
constexpr uint64_t kAges = 8;
constexpr uint64_t kAgesWalkedMax = 2;
// A field takes a byte for each digit of this base. The byte's eighth bit says that more follow.
constexpr uint64_t kDigitBase = 128;

uint64_t take_digit(uint64_t& number, uint64_t base) {
  return std::exchange(number, number / base) % base;
}

uint64_t take_number(uint64_t& number) {
  const uint64_t digit = take_digit(number, 2 * kDigitBase);
  return digit < kDigitBase ? digit : digit - kDigitBase + kDigitBase * take_number(number);
}

// False if the number overflows.
bool put_digit(uint64_t& number, uint64_t base, uint64_t digit) {
  if (number > UINT64_MAX / base) return false;
  number = number * base + digit;
  return true;
}

bool put_number(uint64_t& number, uint64_t value) {
  if (value < kDigitBase) return put_digit(number, 2 * kDigitBase, value);
  return put_number(number, value / kDigitBase) &&
         put_digit(number, 2 * kDigitBase, kDigitBase + value % kDigitBase);
}

// What the replies say of one server. Its own line counts; others may know a later epoch.
struct Listed {
  uint64_t epoch = 0;
  std::optional<uint64_t> first_slot;
  bool has_told = false, primary = false, failed = false, imports = false;
};
using Listing = std::map<std::string, Listed>;

void add_listed(const NodesLine& line, Listing& listing) {
  const ShardView::Node& said = line.node;
  Listed& node = listing[said.id];
  const bool counts = line.myself || (!node.has_told && said.primary && said.epoch >= node.epoch);
  node.epoch = std::max(node.epoch, said.epoch);
  if (!counts) return;
  node.has_told = line.myself;
  node.primary = said.primary;
  node.failed = said.failed;
  if (line.myself) node.first_slot.reset();
  if (!said.slots.empty()) node.first_slot = said.slots.front().first;
  if (!line.myself) return;
  node.imports = node.imports || line.imports;
  for (const std::string_view id : line.migrates_to) listing[std::string(id)].imports = true;
}

// By epoch and id. A server that others still list with the slots of its heir is left out.
std::vector<std::pair<uint64_t, std::string_view>> slot_owners(const Listing& listing) {
  std::map<uint64_t, uint64_t> latest;  // by first slot
  for (const auto& [id, node] : listing) {
    if (node.first_slot) latest[*node.first_slot] = std::max(latest[*node.first_slot], node.epoch);
  }
  std::vector<std::pair<uint64_t, std::string_view>> owners;
  for (const auto& [id, node] : listing) {
    if (node.first_slot && (node.has_told || latest[*node.first_slot] == node.epoch)) {
      owners.emplace_back(node.epoch, id);
    }
  }
  std::sort(owners.begin(), owners.end());
  return owners;
}

}  // namespace

ScanCursor ScanCursor::decode(uint64_t number) {
  ScanCursor cursor;
  cursor.began = take_digit(number, kAges);
  const bool placed = take_digit(number, 2) != 0;
  cursor.stop.epoch = take_number(number) - 1;
  if (placed) cursor.stop.place = take_number(number);
  cursor.stop.imports = take_digit(cursor.stop.place, 2) != 0;
  cursor.own = number;
  return cursor;
}

std::optional<uint64_t> ScanCursor::encode() const {
  const uint64_t place = 2 * stop.place + (stop.imports ? 1 : 0);
  uint64_t number = own;
  const bool fits = (place == 0 || put_number(number, place)) &&
                    put_number(number, stop.epoch + 1) &&
                    put_digit(number, 2, place != 0 ? 1 : 0) && put_digit(number, kAges, began);
  return fits ? std::optional(number) : std::nullopt;
}

std::optional<ScanRoute> ScanRoute::read(std::string_view replies) {
  Listing listing;
  ReplyReader reader(replies);
  for (ReplyElement reply; reader.next(reply);) {
    while (!reply.text.empty()) {
      if (const auto line = read_nodes_line(take_until(reply.text, '\n')))
        add_listed(*line, listing);
    }
  }
  const auto owners = slot_owners(listing);
  if (owners.empty()) return std::nullopt;
  ScanRoute route;
  std::multiset<uint64_t> epochs;
  for (const auto& [epoch, id] : owners) epochs.insert(epoch);
  uint64_t place = 0;
  for (const auto& [epoch, id] : owners) {
    place = epochs.count(epoch) == 1 ? 0 : place + 1;
    route.stops_.emplace(ScanStop{epoch, false, place}, id);
  }
  place = 0;
  for (const auto& [id, node] : listing) {
    ++place;
    if (!node.imports || !node.primary || node.failed || id == owners.back().second) continue;
    route.stops_.emplace(ScanStop{owners.back().first, true, place}, id);
  }
  return route;
}

const std::string* ScanRoute::server(const ScanStop& stop) const {
  const auto found = stops_.find(stop);
  return found != stops_.end() ? &found->second : nullptr;
}

std::optional<ScanStop> ScanRoute::after(const ScanStop& stop) const {
  if (stop.epoch > highest()) return first();  // the cursor is not of this cluster
  // Places may have shifted when one has gone.
  const auto next = stops_.contains(stop) ? stops_.upper_bound(stop)
                                          : stops_.lower_bound({stop.epoch, stop.imports, 0});
  return next != stops_.end() ? std::optional(next->first) : std::nullopt;
}

uint64_t ScanRoute::age() const { return highest() / kEpochsPerAge % kAges; }

// This route may be a little older than the one that the walk began with.
bool ScanRoute::has_outrun(uint64_t began) const {
  return (age() + kAges + 1 - began) % kAges > kAgesWalkedMax + 1;
}

}  // namespace azimuth::shards
