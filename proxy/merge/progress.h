// The progress of this node's merges, as reported to /status, the metrics and the group. A merge
// applies a former primary's unreplicated writes to the present primary.
#pragma once

#include <array>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

#include "session/floor.h"

namespace azimuth::merge {

enum class Stage : std::uint8_t {
  kNone,
  kSaving,      // the unreplicated writes are being read from the local Redis
  kWaiting,     // the writes are on disk, and wait for a primary or for the next attempt
  kMerging,     // the writes are being applied to the primary
  kConfirming,  // the primary has the writes, but a quorum does not yet
  kDone,
  kFailed,
};
inline constexpr std::array<std::string_view, 7> kStageNames = {
    "none", "saving", "waiting", "merging", "confirming", "done", "failed"};

// The name of each Verdict (health/merge/rules.h). KeyCounts uses the same order.
inline constexpr std::array<std::string_view, 5> kVerdictNames = {"unchanged", "taken", "merged",
                                                                  "superseded", "set_aside"};
using KeyCounts = std::array<std::uint64_t, kVerdictNames.size()>;

// The present merge, or the last one.
struct MergeStatus {
  Stage stage = Stage::kNone;
  std::string id = {};
  std::uint64_t tail_bytes = 0;
  std::uint64_t keys = 0, keys_left = 0;
  KeyCounts counts{};
  std::string reason = {};  // why the merge is waiting or has failed
  // The writes that an ended merge has left in the conflict log: those that a client has replaced
  // since, and those that the data lacks.
  std::uint64_t replaced = 0, missing = 0;

  bool under_way() const { return stage > Stage::kNone && stage < Stage::kDone; }
};

// What the AOF of a former primary whose Redis has restarted has shown. The history tells it.
struct AofReading {
  std::string id = {};   // as in MergeStatus; set even if there is nothing to merge
  bool exact = false;    // the file's writes beyond the fork are known one by one, or there is none
  std::string why = {};  // unless `exact`: the reason, as a clause for operators
};

struct MergeReport {
  MergeStatus last;
  // Totals since the node started.
  std::uint64_t done = 0, failed = 0, losers = 0;
  KeyCounts counts{};
  MergedTail merged;  // the last merge that left no write out
  AofReading aof;     // set when a save has ended, so never before `last` names the same id
};

// Shares a MergeReport between the merging thread and its readers. Thread-safe.
class Progress {
 public:
  MergeReport get() const {
    const std::lock_guard lock(mutex_);
    return report_;
  }
  void update(const auto& change) {
    const std::lock_guard lock(mutex_);
    change(report_);
  }

 private:
  mutable std::mutex mutex_;
  MergeReport report_;
};

}  // namespace azimuth::merge
