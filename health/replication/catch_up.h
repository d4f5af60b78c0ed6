// How far a replica's sync has come, for people at either end. Pure; owned by the control thread.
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

// How far a transfer is: bytes, share, rate and the time that it will still take.
//
// Invariants: percent() is known only where the size is, or the share that the source tells, which
// may be an estimate; the rate is measured over the last few seconds and falls when nothing comes.
class CopyProgress {
 public:
  // `total_bytes`: 0 where it is not known.
  void begin(Instant now, std::uint64_t total_bytes = 0);
  // So many in all, by now; also when nothing has come.
  void on_bytes(Instant now, std::uint64_t bytes, std::uint64_t total_bytes);
  // Of the whole, 0 to 1, where the size is not known.
  void on_share(double share, bool about = false) {
    share_ = share;
    about_ = about;
  }

  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t total_bytes() const { return total_; }
  std::optional<double> percent() const;
  // percent(), and so seconds_left(), rests on what the copy will probably take.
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

// What is told of a sync: its beginning, its progress now and then, its end; and that it is so slow
// that others do not wait for it.
struct SyncEvent {
  enum class Kind : std::uint8_t { kWaits, kBegun, kMoves, kSlow, kDone, kBroken };
  Kind kind = Kind::kBegun;
  std::string node;  // at the other end
  SyncHow how = SyncHow::kFull;
  std::string reason;  // of the choice, of the wait, of the end
  CopyProgress progress;
  Duration took{};  // since its beginning
};

// Those that have ended, and the partial ones that a source has begun.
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

// How this node's Redis, as a replica, has caught up or is doing so: which way, why, how far. For
// people; nothing is decided by it but that one that waits for its turn is let wait.
//
//   kNone -> kAsking -> [kWaiting] -> kStreaming ---------------------> kDone
//                                  -> kCopying -> kLoading ----------->
//            (the gate) -> kRefused      (the connection ends) -> kBroken
//
// Invariants: goes by the newest connection that has asked; a full copy is done when Redis itself
// says that it goes on from it, as a replica or promoted; a stream, when it is abreast of its
// primary, whatever the source has said of its length. At most one event of progress every few
// seconds, and whoever was told of a wait or a beginning is told of its end.
class CatchUp {
 public:
  // `connection`: of the tunnel; a number that grows.
  void on_asked(Instant now, std::uint64_t connection, const std::string& source,
                const SyncAsk& ask = {});
  void on_note(Instant now, std::uint64_t connection, const SyncNote& note);
  void on_partial(Instant now, std::uint64_t connection);
  void on_full(Instant now, std::uint64_t connection, const std::string& replid,
               std::uint64_t offset);
  // Of the stream since +CONTINUE, or of the copy.
  void on_bytes(Instant now, std::uint64_t connection, std::uint64_t bytes, std::uint64_t total);
  void on_copied(Instant now, std::uint64_t connection);
  void on_refused(Instant now, std::uint64_t connection, const std::string& why);
  // `why`: as far as the tunnel knows.
  void on_end(Instant now, std::uint64_t connection, const std::string& why = {});
  // Redis has dialled anew, and is let ask in `wait` (copy_retry.h).
  void on_held(Instant now, Duration wait);
  // `abreast`: it is known to be not far behind its primary.
  void on_redis(Instant now, const LocalRedis& facts, bool abreast = false);
  void on_tick(Instant now);
  std::vector<SyncEvent> take_events();

  CatchUpState state() const { return state_; }
  // In its source's queue, by what that has said in the last seconds.
  bool waits(Instant now) const;
  SyncHow how() const { return choice_.how; }
  const std::string& source() const { return source_; }
  // Of the choice, or of the wait or the end.
  const std::string& reason() const { return reason_; }
  const CopyProgress& progress() const { return progress_; }
  // Since it began, or waited; how long it took when it is over.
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
  std::string replid_;  // of a full copy
  std::uint64_t offset_ = 0;
  bool waited_ = false;  // and told so
  Instant waits_until_{};
  CopyProgress progress_;
  Instant over_{}, told_{};
  SyncCounts counts_;
  std::vector<SyncEvent> events_;
};

}  // namespace azimuth
