// How far a transfer is: bytes, share, rate and the time that it will still take. And what is told
// of one, at either end.
//
// Invariants: percent() is known only where the size is, or the share that the source tells, which
// may be an estimate; the rate is measured over the last few seconds and falls when nothing comes.
// Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "conf/instant.h"
#include "health/replication/sync_choice.h"

namespace azimuth {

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

}  // namespace azimuth
