// Tracks whether one worker's writes at one server have survived, judged by the server's replies to
// INFO replication. WAIT asks this after a failover or a broken connection, so that it fails only
// for a write that may be lost. README.md has the rules.
//
// A write is identified by the time of its reply. Times are nanoseconds of monotonic_ns(). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::shards {

// The times of a first and a last write, both inclusive.
struct WriteSpan {
  uint64_t first_ns = 0;
  uint64_t last_ns = 0;
};

class WriteFate {
 public:
  enum class Verdict : uint8_t { kKept, kMayBeLost, kOpen };

  void on_write(uint64_t now_ns) { written_ns_ = now_ns; }
  // Call when a connection breaks or the cluster declares the server failed. The server may have
  // restarted.
  void on_break(uint64_t now_ns) { broken_ns_ = now_ns; }
  // Takes the reply to an INFO sent at `asked_ns`. `replicas` is the shard's replica count in the
  // slot map.
  void on_info(std::string_view info, size_t replicas, uint64_t asked_ns, uint64_t now_ns);
  // Makes the verdict on all writes so far final. Unreplicated writes count as possibly lost.
  void close(uint64_t now_ns);

  // Whether another reply to INFO could change a verdict. `leads` means that the server owns slots.
  bool wants_info(bool leads) const;
  // Returns whether `writes` have survived, or kOpen while that is unknown. `suspect_ns` is when
  // the writes came into doubt. If the server still owns slots (`leads`), kKept requires that it
  // has answered as a primary since then.
  Verdict judge(WriteSpan writes, bool leads, uint64_t suspect_ns) const;

 private:
  struct Position {
    uint64_t asked_ns = 0;
    uint64_t offset = 0;
  };

  void on_replica_info(std::string_view info, uint64_t now_ns);
  void add_doubt(uint64_t after_ns, uint64_t last_ns);
  uint64_t interrupted_ns() const;

  uint64_t written_ns_ = 0;  // The time of the latest write.
  uint64_t broken_ns_ = 0;
  uint64_t demoted_ns_ = 0;  // when the server last answered as a replica
  uint64_t led_ns_ = 0;     // The send time of the last INFO that the server answered as a primary.
  uint64_t copied_ns_ = 0;  // the replicas have the writes up to this time
  uint64_t closed_ns_ = 0;  // the verdict on the writes up to this time is final
  std::string replid_;      // The server's replication id at `led_ns_`.
  std::optional<Position> awaited_;  // The offset that the replicas have yet to acknowledge.
  std::vector<WriteSpan> doubts_;    // The spans of possibly lost writes, oldest first.
};

}  // namespace azimuth::shards
