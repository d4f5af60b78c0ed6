// Read along both directions of a replication connection: what the replica asks for, and how the
// answer goes on: a partial sync, or a copy of so many bytes.
//
// Invariants: a reader keeps at most a few KiB beside the piece that it is fed, and none of what it
// has let pass; it changes no byte. Handshakes that make no sense are let through, for others to
// judge. Pure; one of each for a tunnel's connection. Sources: syncWithMaster, readSyncBulkPayload
// in Redis's replication.c.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "health/replication/sync_choice.h"

namespace azimuth {

// The end of a copy whose size its sender does not know beforehand: 40 bytes, which it names in
// front ("$EOF:<mark>") and writes once more behind.
//
// Invariants: the mark is where the bytes end, since nothing but the stream comes behind a copy,
// and not even that until the replica has acknowledged; what has passed is not kept, but for as
// many bytes as the mark has.
class CopyMark {
 public:
  static constexpr std::string_view kPrefix = "$EOF:";
  static constexpr std::size_t kBytes = 40;

  // `line`, without its end, begins with kPrefix.
  void begin(std::string_view line) {
    mark_ = line.substr(kPrefix.size(), kBytes);
    tail_.clear();
  }
  std::size_t size() const { return mark_.size(); }  // 0: none was named
  // The copy's next bytes. True: it ends with them.
  bool feed(std::string_view bytes) {
    tail_ += bytes.substr(bytes.size() - std::min(bytes.size(), mark_.size()));
    tail_.erase(0, tail_.size() - std::min(tail_.size(), mark_.size()));
    return tail_ == mark_;
  }

 private:
  std::string mark_;
  std::string tail_;  // the copy's last bytes
};

// What a replica sends until it has asked.
class SyncAskReader {
 public:
  // Takes what comes next; returns what may go on to the primary: whole requests in front of PSYNC
  // (or SYNC). That one and all behind it stay in held().
  std::string feed(std::string_view bytes);
  bool asked() const { return asked_; }
  // This is no handshake: all of it passes, and nothing will be asked.
  bool lost() const { return lost_; }
  // Of a handshake: what has passed, and what stands here.
  std::size_t bytes() const { return passed_ + held_.size(); }
  const SyncAsk& ask() const { return ask_; }
  std::string take_held();

 private:
  std::string held_;
  SyncAsk ask_;
  bool asked_ = false;
  bool lost_ = false;
  std::size_t passed_ = 0;
};

// What the primary sends.
class SyncMeter {
 public:
  enum class Phase : std::uint8_t {
    kHandshake,
    kPartial,  // +CONTINUE: bytes() of the stream have come since
    kFull,     // +FULLRESYNC; the copy has not begun
    kCopying,  // bytes() of total() (0: not known) have come
    kCopied,   // all of it has
  };
  void feed(std::string_view bytes);

  Phase phase() const { return phase_; }
  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t total() const { return total_; }
  // Of a full sync: the history, and the offset at which the copy was taken.
  const std::string& replid() const { return replid_; }
  std::uint64_t offset() const { return offset_; }

 private:
  void on_line(std::string_view line);
  void copy(std::string_view bytes);

  Phase phase_ = Phase::kHandshake;
  std::string line_;
  CopyMark mark_;
  std::string replid_;
  std::uint64_t offset_ = 0;
  std::uint64_t bytes_ = 0;
  std::uint64_t total_ = 0;
};

}  // namespace azimuth
