// Readers for both directions of a replication connection. They find the replica's PSYNC, the kind
// of sync that follows, and its progress in bytes.
//
// Invariants: a reader buffers at most a few KiB beyond its current input, and changes no byte. A
// malformed handshake is passed on for other code to reject. Pure; each connection has one
// SyncAskReader and one SyncMeter. Sources: syncWithMaster and readSyncBulkPayload in Redis's
// replication.c.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "health/replication/sync_choice.h"

namespace azimuth {

// Detects the end of a diskless copy. The sender announces a delimiter of 40 bytes
// ("$EOF:<delimiter>"), and repeats it after the copy.
//
// Invariants: the delimiter can only be at the end of the input, because the primary sends nothing
// more until the replica has acknowledged. So only the last 40 bytes are kept.
class EofDelimiter {
 public:
  static constexpr std::string_view kPrefix = "$EOF:";
  static constexpr std::size_t kBytes = 40;

  // Reads the delimiter from `line`. The line must begin with kPrefix, and must not include the
  // CRLF.
  void begin(std::string_view line) {
    delimiter_ = line.substr(kPrefix.size(), kBytes);
    tail_.clear();
  }
  std::size_t size() const { return delimiter_.size(); }  // 0 if no delimiter was announced
  // Takes the copy's next bytes. Returns true if they end the copy.
  bool feed(std::string_view bytes) {
    tail_ += bytes.substr(bytes.size() - std::min(bytes.size(), delimiter_.size()));
    tail_.erase(0, tail_.size() - std::min(tail_.size(), delimiter_.size()));
    return tail_ == delimiter_;
  }

 private:
  std::string delimiter_;
  std::string tail_;  // the copy's last bytes
};

// Reads a replica's handshake up to its PSYNC or SYNC.
class SyncAskReader {
 public:
  // Takes the replica's next bytes. Returns the whole requests before PSYNC or SYNC, which may be
  // forwarded. That command and all later bytes are kept for take_held().
  std::string feed(std::string_view bytes);
  bool asked() const { return asked_; }
  // Whether the input is not a valid handshake. All bytes then pass, and asked() stays false.
  bool lost() const { return lost_; }
  // Returns the size of the handshake so far, counting both forwarded and held bytes.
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

// Reads the primary's side of the connection, and measures the sync's progress.
class SyncMeter {
 public:
  enum class Phase : std::uint8_t {
    kHandshake,
    kPartial,  // the primary has sent +CONTINUE; bytes() counts the stream since then
    kFull,     // the primary has sent +FULLRESYNC, but the copy has not begun
    kCopying,  // the copy is arriving; total() is its size, or 0 if unknown
    kCopied,   // the whole copy has arrived
  };
  void feed(std::string_view bytes);

  Phase phase() const { return phase_; }
  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t total() const { return total_; }
  // The replication id and the offset from +FULLRESYNC.
  const std::string& replid() const { return replid_; }
  std::uint64_t offset() const { return offset_; }
  // The replication offset of the last byte so far, for a replica that has sent `ask`. It is 0
  // before the stream of writes has begun.
  std::uint64_t reached(const SyncAsk& ask) const;

 private:
  void on_line(std::string_view line);
  void copy(std::string_view bytes);

  Phase phase_ = Phase::kHandshake;
  std::string line_;
  EofDelimiter delimiter_;
  std::string replid_;
  std::uint64_t offset_ = 0;
  std::uint64_t bytes_ = 0;
  std::uint64_t total_ = 0;
  std::uint64_t behind_copy_ = 0;  // the bytes that have followed a full copy
};

}  // namespace azimuth
