// Encodes a replication stream as bytes for azimuth's tunnels and taps (connections on which
// azimuth itself reads the stream). A write has its real length and a snapshot its real framing,
// but their content is only an index into a table. Only pings, checkpoints and the like have their
// real bytes. Pure.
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
  // Decodes one message from a primary, and advances `bytes` past it. Consumes no partial message.
  std::optional<StreamMessage> decode(std::string_view& bytes) const;

 private:
  std::vector<StreamItem> items_;
  std::vector<std::shared_ptr<const Snapshot>> snapshots_;
};

}  // namespace azimuth::sim
