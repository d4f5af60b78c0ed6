// Reads the RDB file that Redis sends in answer to SYNC or PSYNC, which needs no access to Redis's
// own folder. It holds one read's bytes at a time. Errors are thrown as a Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "proxy/merge/redis.h"

namespace azimuth::merge {

class FullCopy {
 public:
  // `channel` must outlive this object.
  explicit FullCopy(Channel& channel) : channel_(channel) {}

  // Sends SYNC, or PSYNC for a full copy, and waits until the copy begins. Returns Redis's error,
  // or an empty string.
  std::string ask(const Command& command);
  // In bytes; 0 if Redis does not say, as with a diskless copy.
  std::uint64_t size() const { return size_; }
  void read(const std::function<void(std::string_view bytes)>& take);

 private:
  std::string next_line();

  Channel& channel_;
  std::string buffer_;
  std::string mark_;  // ends a copy of unknown size
  std::uint64_t size_ = 0;
};

}  // namespace azimuth::merge
