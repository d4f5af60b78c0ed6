// MONITOR's lines for the reads that replicas have answered to this node's clients. Workers write
// them only while some node has a monitor, and each reader keeps a cursor of its own.
//
// Invariants: it holds whole lines, and at most kBytesMax of them. A reader that was too slow is
// told so. Times are a worker's milliseconds. Thread-safe.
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
  static constexpr uint64_t kWantedForMs = 3000;  // after the last read()

  struct Excerpt {
    std::string lines;
    uint64_t cursor = 0;  // for the next read()
    bool gap = false;     // lines in front of these were dropped unread
  };

  bool wanted(uint64_t now_ms) const {
    return now_ms < wanted_until_ms_.load(std::memory_order_relaxed);
  }
  void append(std::string_view lines) {
    const std::lock_guard lock(mutex_);
    text_ += lines;
    if (text_.size() > kBytesMax) drop(text_.find('\n', text_.size() - kBytesMax / 2) + 1);
  }
  // The lines after `cursor`. With 0 there are none, and the reader begins here.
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
