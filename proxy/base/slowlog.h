// The slow log: a worker's most recent requests that took longer than a threshold. Time runs from
// parsing the request to parsing its reply, so it includes both Redis and the network.
//
// Invariants: there are at most `entries_max` entries. Each has at most kSlowlogArgsMax arguments
// of about kSlowlogArgBytesMax bytes, clipped as Redis does (slowlogCreateEntry in its slowlog.c).
// Ids increase across all workers. Owned by one worker; only the id counter is shared. Other
// threads ask for a copy through the worker's mailbox.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"

namespace azimuth {

struct SlowlogEntry {
  uint64_t id = 0;
  int64_t unix_time_s = 0;
  uint64_t duration_us = 0;
  std::vector<std::string> args;
  std::string client_address;
  std::string client_name;
};

class Slowlog {
 public:
  // `ids` is shared by all workers and outlives them.
  Slowlog(std::atomic<uint64_t>& ids, uint64_t threshold_us, size_t entries_max);

  // Returns true if a request of this duration should be recorded. This is the only method that is
  // called for every request.
  bool is_slow(uint64_t duration_us) const { return duration_us >= threshold_us_; }
  // Adds an entry for a request of `argc` arguments; `args` may hold just the first of them. The
  // caller must blank secrets such as passwords.
  void record(int64_t unix_time_s, uint64_t duration_us, std::span<const std::string_view> args,
              uint64_t argc, std::string_view client_address, std::string_view client_name);
  // Applies reloaded settings. If the log shrinks, the newest entries are kept.
  void configure(uint64_t threshold_us, size_t entries_max);
  void reset();
  size_t size() const { return entries_.size(); }
  std::vector<SlowlogEntry> copy() const;

 private:
  std::atomic<uint64_t>& ids_;
  uint64_t threshold_us_;
  size_t entries_max_;
  std::deque<SlowlogEntry> entries_;  // the oldest first
};

// The newest `count` of all workers' entries, newest first.
std::vector<SlowlogEntry> merge_slowlogs(std::vector<std::vector<SlowlogEntry>> logs, size_t count);

}  // namespace azimuth
