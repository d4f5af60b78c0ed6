// Converts the simulated replication stream to bytes and back, because azimuth's real code forwards
// and reads that stream. A client's write is encoded as an index into `items_`, padded to the
// write's real length. A snapshot is encoded as an index into `snapshots_`, with Redis's real
// framing. All other commands, such as pings and azimuth's own writes, are encoded as real RESP.
// This code does no I/O.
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
  // Decodes one message from a primary, and advances `bytes` past it. If the message is incomplete,
  // returns nullopt and leaves the message in `bytes`.
  std::optional<StreamMessage> decode(std::string_view& bytes) const;

 private:
  std::vector<StreamItem> items_;
  std::vector<std::shared_ptr<const Snapshot>> snapshots_;
};

}  // namespace azimuth::sim
