// Makes a client's own WAIT and WAITAOF return correct counts. Redis counts the replicas that have
// what the waiting connection has written, but azimuth has sent the client's writes on other
// connections.
//
// Up to Redis 7.0, any command sent just before WAIT makes WAIT cover the whole replication stream.
// In later servers, that command must be one that is replicated. So azimuth first sends SPUBLISH,
// which is replicated but changes no data. If the user may not publish, azimuth polls ROLE and
// counts the replicas itself.
//
// Azimuth also counts for itself in two cases where Redis would count all replicas: at offset 0 in
// azimuth's own cluster, and for a probe (WAIT 0) of a client that has not written. Redis's count
// would include the non-voters and the tap, which is azimuth's own replication connection. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "proxy/redis/request_queue.h"

namespace azimuth {

// Whether the WAIT or WAITAOF in `args` is a probe: it asks for no copies, and so returns at once.
inline bool is_wait_probe(std::span<const std::string_view> args) {
  return args[1] == "0" && args[args.size() - 2] == "0";
}
// The reply to a WAITAOF probe if azimuth cannot tell which disks have the client's writes.
inline constexpr std::string_view kOnNoDiskReply = "*2\r\n:0\r\n:0\r\n";

class ClientWait {
 public:
  explicit ClientWait(RequestQueue& queue) : queue_(queue) {}

  // Queues the commands that must precede the WAIT or WAITAOF in `args`. `tapped` says that Redis's
  // replicas include the tap or non-voters, which always acknowledge offset 0. `wrote` says that
  // the client has sent a write.
  void prepare(std::span<const std::string_view> args, int protocol, uint64_t now_ms, bool tapped,
               bool wrote);
  // These take the replies to the HELLO and the SPUBLISH that prepare() has queued.
  void on_version(std::string_view hello);
  void on_wait_publish(std::string_view answer);

  // Whether Redis's count of replicas covers the client's writes.
  bool trusted() const { return wait_.trusted; }
  // Takes Redis's reply to a wait that is not trusted. This and on_copies() return the client's
  // reply, or nothing if they have queued a ROLE to count the replicas.
  std::optional<Reply> on_untrusted(const Reply& reply);
  std::optional<Reply> on_copies(std::string_view role, uint64_t now_ms);

  // Call when Redis will not answer. Returns the client whose reply was still being worked out, if
  // any.
  std::optional<ClientRef> drop();

 private:
  struct State {
    int64_t replicas = 0;
    uint64_t until_ms = UINT64_MAX;
    bool aof = false;
    bool probe = false;
    bool trusted = true;
    bool tapped = false;
    std::optional<Entry> counted = {};    // the client's request, while azimuth counts replicas
    std::optional<uint64_t> offset = {};  // the offset that the replicas must reach
    std::string head = {};                // the part of the reply before the count
    int64_t said = 0;                     // Redis's own count
  };

  void ask(Topic topic, std::string_view bytes) { queue_.push(own_entry(topic), {}, bytes, false); }

  RequestQueue& queue_;
  State wait_;
};

}  // namespace azimuth
