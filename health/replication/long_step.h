// Describes a member's long step: work whose duration grows with the data, such as a copy, a load
// or an AOF rewrite. Such a step has no deadline. It has failed only when it stands still, and this
// file decides when that is. No election or routing depends on it. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "health/redis/redis_probe.h"
#include "health/replication/catch_up.h"

namespace azimuth {

// The order of the values is part of the wire format.
enum class StepStage : std::uint8_t {
  kNone,
  kQueue,    // the source sends a copy to another replica first
  kPrepare,  // the source has to finish a snapshot before it sends a copy
  kTransfer,
  kFlush,  // Redis frees its old data, and may be silent meanwhile
  kLoad,
  kRewrite,
  kStream,  // a replica applies the writes that it has missed
  kSave,
};
inline constexpr std::array<std::string_view, 9> kStepStageNames = {
    "none", "queue", "prepare", "transfer", "flush", "load", "rewrite", "stream", "save"};

struct LongStep {
  StepStage stage = StepStage::kNone;
  // These two fields describe the present stage, and are 0 if unknown.
  std::uint64_t percent = 0, seconds_left = 0;
  std::uint64_t stalled_s = 0;  // the time since the last progress; 0 unless the step stands still

  bool moves() const { return stage != StepStage::kNone && stalled_s == 0; }
  // Returns a phrase that can follow "<member> is", such as "loading its data".
  std::string activity() const;
  // Returns that phrase with the known figures: "loading its data (40 %, 12 s left)".
  std::string text() const;
};

using StepsByMember = std::map<std::string, LongStep>;  // lists only members that have a step

// Returns "12 s left" or "5 min left".
std::string time_left_text(std::uint64_t seconds_left);

// Estimates when a stage ends, from its average speed so far.
class TimeLeft {
 public:
  // `share` is the completed fraction, from 0 to 1. The estimate starts anew if the share falls.
  void on_share(Instant now, double share);
  std::uint64_t in_seconds() const;  // 0 if unknown

 private:
  Instant first_at_{}, last_at_{};
  double first_ = 0, last_ = 0;
};

struct StepSample {
  StepStage stage = StepStage::kNone;
  std::uint64_t count = 0;  // any number that changes when the stage makes progress
  double share = 0;         // from 0 to 1; 0 if unknown
  bool can_stall = true;    // false if Redis would not report progress, so that none is missed
};

// Returns the step of Redis's forked child: a snapshot, an AOF rewrite, or none.
StepSample sample_of_child(const RedisWork& work);

// Follows one step through its stages. Give it a sample at least about once a second.
class StepMeter {
 public:
  void on_sample(Instant now, const StepSample& sample);
  // Samples a member. `redis` is the last state that its Redis has reported. `has_ended` says that
  // the process is known to be gone.
  void on_member(Instant now, const CatchUp& sync, RedisStatus status, const RedisState& redis,
                 bool has_ended);
  // The stage is kNone during a step's first two seconds, so that small data shows no steps.
  LongStep step(Instant now) const;
  // Returns the time since the last sample that showed progress.
  Duration still_for(Instant now) const { return now - moved_; }

 private:
  StepSample last_;
  Instant began_{}, moved_{};
  TimeLeft left_;
  bool is_silent_ = false;
};

}  // namespace azimuth
