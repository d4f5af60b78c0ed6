#include "health/replication/long_step.h"

#include <algorithm>
#include <cmath>

#include "conf/names.h"

namespace azimuth {
namespace {

constexpr Duration kStepIsLongAfter = seconds(2);

// Returns how long a stage may show no progress before it stands still.
Duration stall_limit_of(StepStage stage) {
  switch (stage) {
    case StepStage::kNone:
    case StepStage::kQueue:  // lasts only while the source confirms it (CatchUp::waits)
      break;
    // These stages count bytes. The limit is Redis's default repl-timeout.
    case StepStage::kTransfer:
    case StepStage::kLoad:
    case StepStage::kStream:
      return seconds(60);
    // A flush reports nothing. A child reports once in 1024 keys.
    case StepStage::kPrepare:
    case StepStage::kFlush:
    case StepStage::kRewrite:
    case StepStage::kSave:
      return seconds(600);
  }
  return Duration{kNever.ms};
}

StepSample counted_sample(StepStage stage, std::uint64_t done, std::uint64_t total) {
  const bool has_total = total != 0 && done <= total;
  return {stage, done, has_total ? static_cast<double>(done) / static_cast<double>(total) : 0};
}

bool receives_copy(const CatchUp& sync) {
  return sync.state() == CatchUpState::kCopying || sync.state() == CatchUpState::kLoading;
}

StepSample sample_of_member(Instant now, const CatchUp& sync, const RedisState& redis) {
  const RedisWork& work = redis.work;
  const bool loads = redis.loading || redis.async_loading;
  const std::uint64_t bytes = sync.progress().bytes();
  const double share = sync.progress().percent().value_or(0) / 100;
  // Newer servers answer during a flush, and report it as a load that has read nothing.
  if (loads && work.loaded_bytes == 0 && receives_copy(sync)) return {StepStage::kFlush};
  if (sync.state() == CatchUpState::kCopying)
    return {bytes == 0 ? StepStage::kPrepare : StepStage::kTransfer, bytes, share};
  if (loads) return counted_sample(StepStage::kLoad, work.loaded_bytes, work.load_bytes);
  if (sync.state() == CatchUpState::kLoading) return {StepStage::kFlush};
  if (sync.waits(now)) return {StepStage::kQueue};
  // A source with a running child delays its answer to PSYNC.
  if (sync.state() == CatchUpState::kAsking) return {StepStage::kPrepare};
  if (sync.state() == CatchUpState::kStreaming) return {StepStage::kStream, bytes, share};
  if (!redis.sync_in_progress) return sample_of_child(work);
  // Only Redis can measure a copy from a server outside the cluster, and not while that one saves.
  if (work.copied_bytes == 0) return {.stage = StepStage::kPrepare, .can_stall = false};
  return counted_sample(StepStage::kTransfer, work.copied_bytes, work.copy_bytes);
}

}  // namespace

std::string LongStep::activity() const {
  constexpr std::array<std::string_view, kStepStageNames.size()> kActivities = {
      "idle",
      "waiting for a copy",
      "waiting for a snapshot",
      "copying",
      "dropping its old data",
      "loading its data",
      "writing its AOF",
      "catching up",
      "saving a snapshot"};
  return std::string(name_of(kActivities, stage));
}

std::string LongStep::text() const {
  const std::string share = percent != 0 ? std::to_string(percent) + " %" : "";
  const std::string outlook = stalled_s != 0 ? "no progress for " + std::to_string(stalled_s) + " s"
                              : seconds_left != 0 ? time_left_text(seconds_left)
                                                  : "";
  if (share.empty() && outlook.empty()) return activity();
  return activity() + " (" + share + (share.empty() || outlook.empty() ? "" : ", ") + outlook + ")";
}

std::string time_left_text(std::uint64_t seconds_left) {
  return seconds_left < 120 ? std::to_string(seconds_left) + " s left"
                            : std::to_string((seconds_left + 30) / 60) + " min left";
}

void TimeLeft::on_share(Instant now, double share) {
  if (share == last_) return;
  // The time at a share of 0 does not count, since the stage may have waited for something else.
  if (last_ == 0 || share < last_) {
    first_ = share;
    first_at_ = now;
  }
  last_ = share;
  last_at_ = now;
}

std::uint64_t TimeLeft::in_seconds() const {
  if (last_ <= first_) return 0;
  const double taken_s = static_cast<double>((last_at_ - first_at_).ms) / 1000;
  const double left_s = taken_s * (1 - last_) / (last_ - first_);
  return static_cast<std::uint64_t>(std::llround(std::clamp(left_s, 0.0, 1e9)));
}

StepSample sample_of_child(const RedisWork& work) {
  // Redis retries a failed rewrite for ever, and those attempts are no progress.
  if (!work.saves && (!work.rewrites || work.rewrite_failed)) return {};
  const StepStage stage = work.saves ? StepStage::kSave : StepStage::kRewrite;
  if (work.save_keys == 0) return {.stage = stage, .can_stall = false};  // as before Redis 6.2
  return counted_sample(stage, work.saved_keys, work.save_keys);
}

void StepMeter::on_sample(Instant now, const StepSample& sample) {
  if (last_.stage == StepStage::kNone) began_ = now;
  const bool is_new = sample.stage != last_.stage;
  if (is_new) left_ = {};
  if (is_new || sample.count != last_.count || (sample.count == 0 && sample.share != last_.share))
    moved_ = now;
  left_.on_share(now, sample.share);
  last_ = sample;
}

void StepMeter::on_member(Instant now, const CatchUp& sync, RedisStatus status,
                          const RedisState& redis, bool has_ended) {
  // A long silence turns from kStuck into kDown, whereas a crash leads to kDown directly.
  if (status != RedisStatus::kDown) is_silent_ = status == RedisStatus::kStuck;
  if (status == RedisStatus::kUp) return on_sample(now, sample_of_member(now, sync, redis));
  if (has_ended || !is_silent_) return on_sample(now, {});
  if (last_.stage == StepStage::kFlush || last_.stage == StepStage::kLoad) return;
  const bool has_copy = receives_copy(sync) || last_.stage == StepStage::kTransfer;
  on_sample(now, {has_copy ? StepStage::kFlush : StepStage::kNone});
}

LongStep StepMeter::step(Instant now) const {
  if (last_.stage == StepStage::kNone || now - began_ < kStepIsLongAfter) return {};
  const auto percent = static_cast<std::uint64_t>(std::clamp(last_.share * 100, 0.0, 99.0));
  const Duration still = still_for(now);
  if (!last_.can_stall || still < stall_limit_of(last_.stage))
    return {last_.stage, percent, left_.in_seconds()};
  return {last_.stage, percent, 0, static_cast<std::uint64_t>(still.ms / 1000)};
}

}  // namespace azimuth
