#include "health/replication/catch_up.h"

#include <algorithm>
#include <cmath>
#include <format>
#include <utility>

#include "conf/names.h"

namespace azimuth {
namespace {

constexpr Duration kTellEvery = seconds(5);
// How long this replica counts as queued for a copy after the source last said so
// (SyncNote::Kind::kWaits). The source repeats that message well within this time.
constexpr Duration kWaitHolds = seconds(5);
constexpr const char* kNotTaken = "what was copied was not taken over";
constexpr Duration kRateEvery = milliseconds(200);
constexpr double kSmoothMs = 3000;
constexpr double kSecondsMost = 1e9;  // caps the time left when the rate is nearly 0

}  // namespace

void CopyProgress::begin(Instant now, std::uint64_t total_bytes) {
  *this = {};
  began_ = sampled_ = now;
  total_ = total_bytes;
}

void CopyProgress::on_bytes(Instant now, std::uint64_t bytes, std::uint64_t total_bytes) {
  bytes_ = std::max(bytes_, bytes);
  if (total_bytes != 0) total_ = total_bytes;
  const Duration passed = now - sampled_;
  if (passed < kRateEvery) return;
  const double rate =
      static_cast<double>(bytes_ - sampled_bytes_) * 1000 / static_cast<double>(passed.ms);
  // The rate is an exponential moving average. The first sample gets the full weight, since there
  // is no earlier value to average it with.
  const double weight = rate_ == 0 ? 1 : 1 - std::exp(-static_cast<double>(passed.ms) / kSmoothMs);
  rate_ += (rate - rate_) * weight;
  sampled_ = now;
  sampled_bytes_ = bytes_;
}

double CopyProgress::share() const {
  if (total_ == 0) return std::clamp(share_, 0.0, 1.0);
  return std::min(1.0, static_cast<double>(bytes_) / static_cast<double>(total_));
}

std::optional<double> CopyProgress::percent() const {
  if (total_ == 0 && share_ == 0) return std::nullopt;
  return share() * 100;
}

std::optional<std::uint64_t> CopyProgress::seconds_left() const {
  const double done = share();
  if (done <= 0 || rate_ < 1) return std::nullopt;
  const double left = static_cast<double>(bytes_) * (1 - done) / done / rate_;
  return static_cast<std::uint64_t>(std::ceil(std::min(left, kSecondsMost)));
}

std::string_view to_string(CatchUpState state) {
  constexpr std::array<std::string_view, 9> kNames = {
      "none", "asking", "waiting", "streaming", "copying", "loading", "done", "broken", "refused"};
  return name_of(kNames, state);
}

bool CatchUp::under_way() const {
  return state_ == CatchUpState::kStreaming || state_ == CatchUpState::kCopying ||
         state_ == CatchUpState::kLoading;
}

bool CatchUp::waits(Instant now) const {
  return state_ == CatchUpState::kWaiting && now < waits_until_;
}

void CatchUp::enter(Instant now, CatchUpState state) {
  state_ = state;
  reason_on_entry_ = reason_;
  over_ = told_ = now;
}

void CatchUp::on_asked(Instant now, std::uint64_t connection, const std::string& source,
                       const SyncAsk& ask) {
  // A new PSYNC means that the previous connection is lost, even if its end was not reported. It
  // also means that Redis is no longer loading a copy. That load has succeeded if Redis now asks to
  // continue from the copy's offset.
  on_end(now, connection_);
  if (state_ == CatchUpState::kLoading) {
    const bool taken = ask.replid == replid_ && ask.offset > static_cast<std::int64_t>(offset_);
    taken ? finish(now) : break_off(now, kNotTaken);
  }
  connection_ = connection;
  source_ = source;
  choice_ = {};
  reason_ = "asking";
  waited_ = false;
  progress_.begin(now);
  enter(now, CatchUpState::kAsking);
}

std::string CatchUp::why_waits(const SyncNote& note) const {
  if (note.too_old)
    return "this node's Redis is too old to load a copy of that of " + source_ + ": upgrade it";
  if (note.put_off) return std::string(kCopyPutOff);
  if (note.gathers) return std::string(kCopyGathers);
  if (note.busy.empty()) return "a nearer source is looked for";
  return source_ + " copies to " + note.busy + " first (" + std::to_string(note.ahead) + " ahead)";
}

void CatchUp::on_note(Instant now, std::uint64_t connection, const SyncNote& note) {
  if (!is(connection)) return;
  if (note.kind == SyncNote::Kind::kShare) {
    if (state_ != CatchUpState::kCopying) return;
    return progress_.on_share(static_cast<double>(note.permille) / 1000, note.about);
  }
  if (state_ != CatchUpState::kAsking && state_ != CatchUpState::kWaiting) return;
  choice_ = note.choice;
  reason_ = explain(choice_);
  if (note.kind != SyncNote::Kind::kWaits) {
    if (state_ == CatchUpState::kWaiting) enter(now, CatchUpState::kAsking);
    return;
  }
  reason_ += "; waits: " + why_waits(note);
  waits_until_ = now + kWaitHolds;
  if (state_ != CatchUpState::kWaiting) enter(now, CatchUpState::kWaiting);
  if (!std::exchange(waited_, true)) emit(now, SyncEvent::Kind::kWaits);
}

void CatchUp::on_partial(Instant now, std::uint64_t connection) {
  if (!is(connection)) return;
  // Discard the source's prediction if it was for a full resync.
  if (choice_.how != SyncHow::kPartial) choice_ = {};
  choice_.how = SyncHow::kPartial;
  reason_ = explain(choice_);
  progress_.begin(now, choice_.missing_bytes);
  enter(now, CatchUpState::kStreaming);
  emit(now, SyncEvent::Kind::kBegun);
  if (choice_.missing_bytes == 0) finish(now);
}

void CatchUp::on_full(Instant now, std::uint64_t connection, const std::string& replid,
                      std::uint64_t offset) {
  if (!is(connection)) return;
  if (choice_.how != SyncHow::kFull) choice_ = {};
  reason_ = explain(choice_);
  replid_ = replid;
  offset_ = offset;
  progress_.begin(now);
  enter(now, CatchUpState::kCopying);
  emit(now, SyncEvent::Kind::kBegun);
}

void CatchUp::on_bytes(Instant now, std::uint64_t connection, std::uint64_t bytes,
                       std::uint64_t total) {
  if (!is(connection) || !under_way()) return;
  progress_.on_bytes(now, bytes, total);
  const bool streamed = state_ == CatchUpState::kStreaming && bytes >= choice_.missing_bytes;
  if (streamed) finish(now);
}

void CatchUp::on_copied(Instant now, std::uint64_t connection) {
  if (!is(connection) || state_ != CatchUpState::kCopying) return;
  progress_.on_share(1);
  enter(now, CatchUpState::kLoading);
}

void CatchUp::on_refused(Instant now, std::uint64_t connection, const std::string& why) {
  if (!is(connection)) return;
  reason_ = "refused by the gate: " + why;
  enter(now, CatchUpState::kRefused);
}

void CatchUp::on_end(Instant now, std::uint64_t connection, const std::string& why) {
  if (!is(connection)) return;
  if (state_ == CatchUpState::kAsking || state_ == CatchUpState::kWaiting) {
    reason_ = "the connection ended before the primary had answered";
    if (waited_) emit(now, SyncEvent::Kind::kBroken);
    return enter(now, CatchUpState::kBroken);
  }
  // Redis loads a completely received copy even after the connection has ended. So a sync in the
  // state kLoading has not failed.
  if (!under_way() || state_ == CatchUpState::kLoading) return;
  break_off(now, (why.empty() ? "the connection ended" : why) + ": " + reason_);
}

void CatchUp::on_held(Instant now, Duration wait) {
  if (state_ == CatchUpState::kLoading) break_off(now, kNotTaken);
  if (state_ != CatchUpState::kBroken && state_ != CatchUpState::kRefused) return;
  reason_ = std::format("{}; the next try is in {} s", reason_on_entry_, (wait.ms + 999) / 1000);
  emit(now, SyncEvent::Kind::kWaits);
}

void CatchUp::on_redis(Instant now, const LocalRedis& facts, bool abreast) {
  const bool follows = facts.alive && facts.link_up && !facts.loading;
  if (state_ == CatchUpState::kStreaming && follows && abreast) return finish(now);
  if (state_ != CatchUpState::kLoading || !facts.alive || facts.loading) return;
  const bool on_it = follows && facts.replid == replid_ && facts.offset >= offset_;
  const bool promoted = facts.master && facts.replid2 == replid_ &&
                        facts.second_offset > static_cast<std::int64_t>(offset_);
  if (on_it || promoted) return finish(now);
  // Redis is a primary without the copy's history, so it has apparently not loaded the copy. Wait a
  // while before reporting that, because `facts` may date from before Redis became a replica.
  if (facts.master && now - over_ >= kTellEvery) break_off(now, kNotTaken);
}

void CatchUp::break_off(Instant now, const std::string& why) {
  ++counts_.broken;
  reason_ = why;
  emit(now, SyncEvent::Kind::kBroken);
  enter(now, CatchUpState::kBroken);
}

void CatchUp::finish(Instant now) {
  ++(choice_.how == SyncHow::kPartial ? counts_.partial : counts_.full);
  progress_.on_share(1);
  emit(now, SyncEvent::Kind::kDone);
  enter(now, CatchUpState::kDone);
}

void CatchUp::on_tick(Instant now) {
  if (!under_way()) return;
  progress_.on_bytes(now, progress_.bytes(), 0);
  if (now - told_ < kTellEvery) return;
  told_ = now;
  emit(now, SyncEvent::Kind::kMoves);
}

Duration CatchUp::took(Instant now) const {
  const bool over =
      !under_way() && state_ != CatchUpState::kAsking && state_ != CatchUpState::kWaiting;
  return progress_.since(over ? over_ : now);
}

void CatchUp::emit(Instant now, SyncEvent::Kind kind) {
  events_.push_back({kind, source_, choice_.how, reason_, progress_, progress_.since(now)});
}

std::vector<SyncEvent> CatchUp::take_events() { return std::exchange(events_, {}); }

}  // namespace azimuth
