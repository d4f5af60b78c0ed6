// Tracks the progress of a replica's sync, for status and logs at both the replica and its source
// (the node that it replicates from). Redis replicates through a tunnel, which is a connection that
// azimuth carries between the two nodes. The tunnel's gate (SyncGate) refuses unsafe syncs. Pure;
// owned by the control thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/redis/local_redis.h"
#include "health/replication/sync_choice.h"

namespace azimuth {

// Measures a transfer's progress: the bytes so far, the completed fraction, the rate and the time
// left.
//
// Invariants: percent() is known only if the total size is known, or the source has reported a
// completed fraction, which may be an estimate. The rate covers the last few seconds, and falls
// while nothing arrives.
class CopyProgress {
 public:
  // Starts measuring a new transfer. Pass 0 for `total_bytes` if the size is unknown.
  void begin(Instant now, std::uint64_t total_bytes = 0);
  // `bytes` is the total received so far. Call this even if nothing has arrived, so that the rate
  // falls.
  void on_bytes(Instant now, std::uint64_t bytes, std::uint64_t total_bytes);
  // Sets the completed fraction (0 to 1) of a transfer of unknown size. Set `about` if that
  // fraction is an estimate.
  void on_share(double share, bool about = false) {
    share_ = share;
    about_ = about;
  }

  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t total_bytes() const { return total_; }
  std::optional<double> percent() const;
  // Whether percent() and seconds_left() are based on an estimate of the copy's size.
  bool is_estimate() const { return total_ == 0 && about_; }
  std::uint64_t bytes_per_s() const { return static_cast<std::uint64_t>(rate_); }
  std::optional<std::uint64_t> seconds_left() const;
  Duration since(Instant now) const { return now - began_; }

 private:
  double share() const;

  Instant began_{}, sampled_{};
  std::uint64_t sampled_bytes_ = 0;
  std::uint64_t bytes_ = 0;
  std::uint64_t total_ = 0;
  double share_ = 0;
  bool about_ = false;
  double rate_ = 0;  // bytes a second
};

// An event of a sync, for the log. kMoves is a periodic progress report. kSlow means that the copy
// is so slow that other copies no longer wait for it.
struct SyncEvent {
  enum class Kind : std::uint8_t { kWaits, kBegun, kMoves, kSlow, kDone, kBroken };
  Kind kind = Kind::kBegun;
  std::string node;  // the node at the other end of the sync
  SyncHow how = SyncHow::kFull;
  std::string reason;  // why this kind of sync was chosen, or why it waits or has ended
  CopyProgress progress;
  Duration took{};  // the time since the sync began
};

// Counts finished and broken syncs. As an exception, the sending node counts a partial sync as soon
// as that sync begins.
struct SyncCounts {
  std::uint64_t partial = 0, full = 0, broken = 0;
};

enum class CatchUpState : std::uint8_t {
  kNone,
  kAsking,
  kWaiting,
  kStreaming,
  kCopying,
  kLoading,
  kDone,
  kBroken,
  kRefused,
};
std::string_view to_string(CatchUpState state);

// Tracks how this node's Redis syncs as a replica: the kind of sync, the reason and the progress.
// These facts are for display. Only waits() affects a decision: a queued replica is left to wait
// for its turn.
//
//   kNone -> kAsking -> [kWaiting] -> kStreaming ---------------------> kDone
//                                  -> kCopying -> kLoading ----------->
//            (the gate) -> kRefused      (the connection ends) -> kBroken
//
// Invariants: only the newest connection that has sent PSYNC is tracked. A full copy is done when
// Redis reports that it continues from the copy, as a replica or after a promotion. A partial sync
// is done at the latest when Redis is close to its primary's offset. Progress events are a few
// seconds apart. Every SyncEvent that reports a wait or a start is later followed by one that
// reports the end.
class CatchUp {
 public:
  // Call when Redis has sent PSYNC. `connection` numbers the tunnel's connections in rising order.
  void on_asked(Instant now, std::uint64_t connection, const std::string& source,
                const SyncAsk& ask = {});
  void on_note(Instant now, std::uint64_t connection, const SyncNote& note);
  void on_partial(Instant now, std::uint64_t connection);
  void on_full(Instant now, std::uint64_t connection, const std::string& replid,
               std::uint64_t offset);
  // `bytes` counts the stream since +CONTINUE, or the full copy so far. `total` is 0 if unknown.
  void on_bytes(Instant now, std::uint64_t connection, std::uint64_t bytes, std::uint64_t total);
  void on_copied(Instant now, std::uint64_t connection);
  void on_refused(Instant now, std::uint64_t connection, const std::string& why);
  // Call when the connection has ended. `why` is the reason, if the tunnel knows one.
  void on_end(Instant now, std::uint64_t connection, const std::string& why = {});
  // Call when Redis has reconnected after a failed copy, and azimuth delays its next sync by `wait`
  // (copy_retry.h).
  void on_held(Instant now, Duration wait);
  // Call with each new reading of the local Redis's state. Set `abreast` if Redis is known to be
  // close to its primary's replication offset.
  void on_redis(Instant now, const LocalRedis& facts, bool abreast = false);
  void on_tick(Instant now);
  std::vector<SyncEvent> take_events();

  CatchUpState state() const { return state_; }
  // Whether the source has said in the last few seconds that this replica is queued for a copy.
  bool waits(Instant now) const;
  SyncHow how() const { return choice_.how; }
  const std::string& source() const { return source_; }
  // Returns why this kind of sync was chosen, or why the sync waits or has ended.
  const std::string& reason() const { return reason_; }
  const CopyProgress& progress() const { return progress_; }
  // Returns the time since the sync or the wait began, or the total duration once it is over.
  Duration took(Instant now) const;
  const SyncCounts& counts() const { return counts_; }

 private:
  bool is(std::uint64_t connection) const { return connection == connection_; }
  bool under_way() const;
  std::string why_waits(const SyncNote& note) const;
  void enter(Instant now, CatchUpState state);
  void emit(Instant now, SyncEvent::Kind kind);
  void finish(Instant now);
  void break_off(Instant now, const std::string& why);

  CatchUpState state_ = CatchUpState::kNone;
  std::uint64_t connection_ = 0;
  std::string source_;
  SyncChoice choice_;
  std::string reason_;
  std::string reason_on_entry_;  // `reason_` as it was when the current state began
  std::string replid_;           // the replication id from +FULLRESYNC
  std::uint64_t offset_ = 0;
  bool waited_ = false;  // a kWaits event was emitted for this connection
  Instant waits_until_{};
  CopyProgress progress_;
  Instant over_{}, told_{};
  SyncCounts counts_;
  std::vector<SyncEvent> events_;
};

}  // namespace azimuth
