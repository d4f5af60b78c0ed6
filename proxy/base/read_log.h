// A buffer of MONITOR lines for this node's reads that replicas have served. Workers append lines
// only while some node has a MONITOR client. Each reader keeps its own cursor.
//
// Invariants: the buffer holds only whole lines, and at most kBytesMax bytes. A reader that has
// missed lines gets Excerpt::gap. Times are in milliseconds on a worker's clock. Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

#include "conf/limits.h"

namespace azimuth {

class ReadLog {
 public:
  static constexpr size_t kBytesMax = 4 * kMiB;
  // How long lines are still collected after the last read().
  static constexpr uint64_t kWantedForMs = 3000;

  struct Excerpt {
    std::string lines;
    uint64_t cursor = 0;  // the cursor to pass to the next read()
    bool gap = false;     // earlier lines were dropped before this reader got them
  };

  bool wanted(uint64_t now_ms) const {
    return now_ms < wanted_until_ms_.load(std::memory_order_relaxed);
  }
  void append(std::string_view lines) {
    const std::lock_guard lock(mutex_);
    text_ += lines;
    if (text_.size() > kBytesMax) drop(text_.find('\n', text_.size() - kBytesMax / 2) + 1);
  }
  // Returns the lines after `cursor`. A new reader passes 0, and gets no lines but a cursor for the
  // current end.
  Excerpt read(uint64_t cursor, uint64_t now_ms) {
    const std::lock_guard lock(mutex_);
    const bool lapsed = !wanted(now_ms);
    wanted_until_ms_.store(now_ms + kWantedForMs, std::memory_order_relaxed);
    const uint64_t end = begin_ + text_.size();
    if (cursor == 0 || cursor > end) return {{}, end, false};
    return {text_.substr(cursor < begin_ ? 0 : cursor - begin_), end, lapsed || cursor < begin_};
  }
  void free_if_unwanted(uint64_t now_ms) {
    const std::lock_guard lock(mutex_);
    if (wanted(now_ms) || text_.empty()) return;
    drop(text_.size());
    text_.shrink_to_fit();
  }

 private:
  void drop(size_t bytes) {
    text_.erase(0, bytes);
    begin_ += bytes;
  }

  std::atomic<uint64_t> wanted_until_ms_{0};
  std::mutex mutex_;
  std::string text_;
  uint64_t begin_ = 1;  // the cursor of text_'s first byte
};

}  // namespace azimuth
