// A replication stream as the bytes that tunnels and taps carry. An item has its true length, and a
// full copy its true frame. Their content is a number that points into this table. Pure.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class StreamBytes {
 public:
  void encode(const StreamMessage& message, std::string& out);
  // Moves `bytes` behind a whole message from a primary, and else leaves them.
  std::optional<StreamMessage> decode(std::string_view& bytes) const;

 private:
  std::vector<StreamItem> items_;
  std::vector<std::shared_ptr<const Snapshot>> snapshots_;
};

}  // namespace azimuth::sim
