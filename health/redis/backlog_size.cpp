#include "health/redis/backlog_size.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

namespace azimuth {

namespace {

constexpr std::uint64_t kUsualBacklogBytesMax = 256 * kMiB;
constexpr double kHeadroom = 1.25;
constexpr std::uint64_t kMaxmemoryParts = 10;
constexpr Duration kSampleEvery = milliseconds(900);
// No write rate is computed from two offsets that were read further apart than this.
constexpr Duration kSampleWithin = seconds(10);
constexpr double kRiseMs = 5'000, kFallMs = 300'000;
// The backlog shrinks once a quarter of its size has been enough for kPlentyFor.
constexpr std::uint64_t kPlentyTimes = 4;
constexpr Duration kPlentyFor = seconds(600);
constexpr std::uint64_t kStockBacklogBytes = 1 * kMiB;
// Redis is asked for its memory twice a second. So the data is expected to grow by twice
// its recent growth, and most of the memory that is left then stays free for a sudden burst.
constexpr double kRecentGrowthMs = 1'000, kExpectedGrowthTimes = 2;
constexpr std::uint64_t kFreeMemoryParts = 3;
constexpr Duration kCeilingRisesAfter = seconds(30);

bool has_backlog_mark(std::uint64_t bytes) {
  return std::has_single_bit(bytes + kBacklogMarkBytes);
}

// Returns the largest backlog that is allowed under `maxmemory`.
std::uint64_t part_of(std::uint64_t maxmemory) {
  if (maxmemory == 0) return UINT64_MAX;
  return std::bit_floor(std::max<std::uint64_t>(maxmemory / kMaxmemoryParts, 1));
}

}  // namespace

std::uint64_t backlog_bytes_for(const BacklogRules& rules, double bytes_per_s,
                                std::uint64_t maxmemory) {
  const std::uint64_t part = part_of(maxmemory);
  const std::uint64_t least = std::min(rules.least, part);
  const std::uint64_t most = std::min(std::max(rules.most, rules.least), part);
  const double needed = bytes_per_s * static_cast<double>(rules.outage.ms) / 1000 * kHeadroom;
  if (needed >= static_cast<double>(most)) return most;
  const auto bytes = static_cast<std::uint64_t>(std::ceil(std::max(needed, 1.0)));
  return std::clamp(std::bit_ceil(bytes), least, most);
}

void WriteRate::on_offset(Instant now, std::string_view replid, std::uint64_t offset) {
  const Duration passed = now - at_;
  const bool goes_on = known_ && replid == replid_ && offset >= offset_ && passed < kSampleWithin;
  if (goes_on && passed < kSampleEvery) return;
  if (goes_on) {
    const double ms = static_cast<double>(passed.ms);
    const double rate = static_cast<double>(offset - offset_) * 1000 / ms;
    rate_ += (rate - rate_) * (1 - std::exp(-ms / (rate > rate_ ? kRiseMs : kFallMs)));
  }
  known_ = true;
  replid_ = replid;
  at_ = now;
  offset_ = offset;
}

void BacklogCeiling::on_memory(Instant now, const MemoryRoom& room) {
  if (!room.below_maxmemory_bytes) {
    *this = {};
    return;
  }
  const auto data = static_cast<double>(room.data_bytes);
  const double growth = std::max(0.0, data - earlier_data_bytes_.value_or(data));
  const auto passed_ms = static_cast<double>((now - std::exchange(seen_at_, now)).ms);
  earlier_data_bytes_ = data - growth * std::exp(-passed_ms / kRecentGrowthMs);
  const std::uint64_t free = *room.below_maxmemory_bytes;
  const auto expected = static_cast<std::uint64_t>(growth * kExpectedGrowthTimes);
  const std::uint64_t bytes = std::bit_floor((free - std::min(free, expected)) / kFreeMemoryParts);
  if (bytes > bytes_ && now - lowest_at_ < kCeilingRisesAfter) return;
  bytes_ = bytes;
  lowest_at_ = now;
}

void BacklogSizer::forget() {
  ceiling_ = {};
  size_ = floor_ = wanted_ = size_before_wait_ = 0;
  plenty_since_ = kNever;
  inherited_ = false;
}

void BacklogSizer::on_size(std::uint64_t bytes, bool resizable) {
  const bool first = wanted_ == 0;
  const std::uint64_t most = rules_.most != 0 ? rules_.most : kUsualBacklogBytesMax;
  const bool is_round = std::has_single_bit(bytes);
  const bool may_be_ours = bytes == rules_.least || bytes == most || (is_round && bytes < most);
  const bool ours = first ? inherited_ && may_be_ours : bytes == size_ || bytes == wanted_;
  if (!ours && !has_backlog_mark(bytes)) {
    floor_ = bytes;
  } else if (first) {
    floor_ = std::min(bytes, found_ == 0 || has_backlog_mark(found_) ? kStockBacklogBytes : found_);
  }
  size_ = bytes;
  resizable_ = resizable;
  if (first) wanted_ = std::max(size_, rules_.least);
}

// Returns the rules with the bounds that hold at this moment.
BacklogRules BacklogSizer::present_rules() const {
  BacklogRules rules = rules_;
  const std::uint64_t spare = std::bit_floor(room_.spare_backlog_bytes);
  if (rules.most == 0) {
    const std::uint64_t useful = awaits_member_ ? 2 * room_.data_bytes : room_.data_bytes / 10;
    rules.most = std::max(kUsualBacklogBytesMax, std::min(std::bit_floor(useful), spare));
  }
  if (awaits_member_) rules.least = std::max(rules.least, std::min(rules.most, spare));
  if (stretched_) rules.least = std::max(rules.least, rules.most);
  return rules;
}

// Returns the size above which the backlog must give memory back to data that has grown. It exceeds
// the size to which the backlog may grow, so that the two do not take turns.
std::uint64_t BacklogSizer::affordable_bytes() const {
  if (rules_.most != 0) return UINT64_MAX;
  return std::max(
      {kUsualBacklogBytesMax, rules_.least, std::bit_floor(room_.spare_backlog_bytes / 2 * 3)});
}

// Returns the largest size that the data leaves room for, or else the size that somebody has
// written. `part` is the tenth of maxmemory.
std::uint64_t BacklogSizer::allowed_by_data(std::uint64_t part) const {
  if (serves_merges_ && room_.evicts) return UINT64_MAX;
  const bool is_written = rules_.least != BacklogRules{}.least;
  return std::max({ceiling_.bytes(), floor_, is_written ? std::min(rules_.least, part) : 0});
}

void BacklogSizer::on_rate(Instant now, double bytes_per_s, std::uint64_t maxmemory) {
  if (size_ == 0) return;
  const std::uint64_t part = part_of(maxmemory);
  ceiling_.on_memory(now, room_);
  const std::uint64_t allowed = allowed_by_data(part);
  if (!resizable_) {
    wanted_ = std::min(std::max(size_, std::min(rules_.least, part)), allowed);
    return;
  }
  const BacklogRules rules = present_rules();
  const std::uint64_t most = std::max(std::min({part, affordable_bytes(), allowed}), floor_);
  const std::uint64_t needed =
      std::clamp(backlog_bytes_for(rules, bytes_per_s, maxmemory), floor_, most);
  const bool plenty = size_ <= most && needed <= (size_ + kBacklogMarkBytes) / kPlentyTimes;
  plenty_since_ = plenty ? earlier_of(plenty_since_, now) : kNever;
  wanted_ = size_ > most ? most : std::max(needed, size_);
  if (plenty && now - plenty_since_ >= kPlentyFor)
    wanted_ = std::min(std::bit_floor(2 * needed), most);
  if (awaits_member_ && size_before_wait_ == 0) size_before_wait_ = size_;
  if (!awaits_member_ && size_before_wait_ != 0) {
    wanted_ = std::min(wanted_, std::max(needed, size_before_wait_));
    if (size_ <= wanted_) size_before_wait_ = 0;
  }
  const bool is_chosen = wanted_ > std::max(floor_, rules_.least) + kBacklogMarkBytes;
  if (is_chosen && wanted_ != size_ && std::has_single_bit(wanted_)) wanted_ -= kBacklogMarkBytes;
}

}  // namespace azimuth
