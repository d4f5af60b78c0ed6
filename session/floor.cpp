#include "session/floor.h"

#include <algorithm>
#include <array>

#include "conf/defects.h"
#include "conf/fnv.h"
#include "conf/split_epoch.h"

namespace azimuth {
namespace {

std::array<std::uint64_t, 3> filter_bits(std::string_view key) noexcept {
  constexpr std::uint64_t kBits = 8 * KeyFilter::kBytes;
  const std::uint64_t hash = fnv1a(key);
  return {hash % kBits, hash / kBits % kBits, hash / kBits / kBits % kBits};
}

}  // namespace

FloorFate carry(Position& floor, const std::vector<EpochStart>& starts) noexcept {
  if (starts.empty()) return floor.epoch == 0 ? FloorFate::kKept : FloorFate::kUnknown;
  const std::uint64_t now = starts.back().epoch;
  if (floor.epoch == now || floor == Position{}) return FloorFate::kKept;
  if (floor.epoch > now) return FloorFate::kUnknown;
  // Of an epoch that is not in the table nothing is in this history, or that is not known any more.
  bool whole = false;
  std::uint64_t kept = floor.offset;
  for (const EpochStart& start : starts) {
    if (start.epoch == floor.epoch) whole = true;
    if (start.epoch <= floor.epoch || start.offset >= kept) continue;
    kept = start.offset;
    whole = false;
  }
  if (defective(Defect::kEpochsCompared)) whole = true;
  floor = {now, kept};
  return whole ? FloorFate::kKept : FloorFate::kLost;
}

// The epoch of a split may have a number between two of the majority's.
bool is_lossless(std::uint64_t epoch, std::uint64_t lossless_from) noexcept {
  return lossless_from != 0 && epoch >= lossless_from && !is_split_epoch(epoch);
}

// Not into the last epoch: that drops out of the history if its primary dies before any copy.
Position across_switchovers(Position floor, const std::vector<EpochStart>& starts,
                            std::uint64_t lossless_from) noexcept {
  if (starts.size() < 2 || floor.epoch >= starts.back().epoch ||
      !is_lossless(floor.epoch, lossless_from)) {
    return floor;
  }
  return {starts[starts.size() - 2].epoch, std::min(floor.offset, starts.back().offset)};
}

Position within_table(Position floor, const std::vector<EpochStart>& before,
                      const std::vector<EpochStart>& starts) noexcept {
  if (starts.empty() || floor.epoch >= starts.front().epoch) return floor;
  auto start = std::ranges::find(before, floor.epoch, &EpochStart::epoch);
  if (start == before.end()) return floor;
  while (++start != before.end() && start->offset >= floor.offset) {
    if (*start == starts.front()) return {start->epoch, floor.offset};
  }
  return floor;
}

Position with_token(Position floor, Position token) noexcept {
  if (defective(Defect::kFloorLostAtReconnect)) return floor;
  return std::max(floor, token);
}

// --- merges -------------------------------------------------------------------------------------

void KeyFilter::add(std::string_view key) {
  bits.resize(kBytes);
  for (const std::uint64_t bit : filter_bits(key)) {
    bits[bit / 8] = static_cast<char>(bits[bit / 8] | 1 << bit % 8);
  }
}

bool KeyFilter::may_have(std::string_view key) const noexcept {
  if (bits.size() != kBytes) return !bits.empty();
  const auto wanted = filter_bits(key);
  return std::all_of(wanted.begin(), wanted.end(),
                     [&](std::uint64_t bit) { return (bits[bit / 8] & 1 << bit % 8) != 0; });
}

const MergedTail* recover(Position& floor, const MergedTails& tails,
                          const std::vector<EpochStart>& starts) noexcept {
  if (floor == Position{}) return nullptr;
  for (const MergedTail& tail : tails) {
    Position there = floor, here = tail.at;
    if (carry(there, tail.history) != FloorFate::kKept) continue;
    if (carry(here, starts) != FloorFate::kKept) continue;
    floor = here;
    return &tail;
  }
  return nullptr;
}

// --- the floor of a scope -----------------------------------------------------------------------

std::uint64_t ScopeFloor::show(std::uint64_t before) {
  std::erase(open_, before);
  open_.push_back(++last_);
  return last_;
}

void ScopeFloor::lose(std::uint64_t number) {
  // (It may have been closed by a later word of the primary's.)
  if (std::erase(open_, number) != 0) lost_number_ = std::max(lost_number_, number);
}

void ScopeFloor::place(Position position, std::uint64_t number, std::uint64_t asked) {
  // (Another of the node's workers knew sooner of the new epoch.)
  if (position.epoch < floor_.epoch) return lose(number != 0 ? number : show());
  floor_ = std::max(floor_, position);
  std::erase_if(open_, [=](std::uint64_t each) { return each == number || each <= asked; });
  if (lost_number_ <= asked) lost_number_ = 0;
}

void ScopeFloor::raise(Position position) { place(position, 0, 0); }

bool ScopeFloor::carry(const std::vector<EpochStart>& starts) {
  const Position before = floor_;
  return azimuth::carry(floor_, starts) == FloorFate::kLost && loses(before);
}

bool ScopeFloor::loses(Position floor) noexcept {
  if (floor <= told_) return false;
  told_ = floor;
  return true;
}

}  // namespace azimuth
