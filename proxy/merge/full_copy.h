// Reads the RDB file that Redis sends in answer to SYNC or PSYNC, which needs no access to Redis's
// own folder. It holds one read's bytes at a time. Errors are thrown as a Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/merge/redis.h"

namespace azimuth::merge {

class FullCopy {
 public:
  explicit FullCopy(Redis redis) : channel_(std::move(redis).release()) {}

  // A copy with all that Redis held when it gave the INFO `before`, or at this call if that is
  // empty. `begin` connects anew, and returns a copy that has begun. It is called once or twice.
  static FullCopy fresh(const Info& before, const std::function<FullCopy()>& begin);

  // Sends SYNC, or PSYNC for a full copy, and waits until the copy begins. Returns Redis's error,
  // or an empty string.
  std::string ask(const Command& command);
  // In bytes; 0 if Redis does not say, as with a diskless copy.
  std::uint64_t size() const { return size_; }
  void read(const std::function<void(std::string_view bytes)>& take);

 private:
  std::string next_line();

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
  std::string mark_;  // ends a copy of unknown size
  std::uint64_t size_ = 0;
};

}  // namespace azimuth::merge
