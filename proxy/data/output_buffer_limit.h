// Bounds the replies that azimuth buffers for clients that are slow to read (I8).
//
// Above kClientOutputHighBytes, a client's connection to Redis is no longer read, and its replies
// stay in Redis. That would deadlock a client that reads only after it has sent everything. So
// while a client keeps sending, its replies are buffered here, as redis-server would: up to
// limits.pipeline_bytes_max, and while the total leaves room for others. A client that has more to
// send beyond that, and reads nothing, is cut. While memory is tight, reading stops much earlier.
//
// Owned by one worker.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "conf/limits.h"
#include "proxy/base/event_loop.h"
#include "proxy/data/client.h"

namespace azimuth {

class OutputBufferLimit {
 public:
  explicit OutputBufferLimit(Worker& worker);

  // Records that `left` bytes of the client's replies remain after a flush.
  void note(Client& client, size_t left);
  // The client has read some of its buffered replies.
  void on_taken(const Client& client) {
    if (client.unread > kClientOutputHighBytes) slow_[client.self.index].taken_ms = now_ms();
  }

  // Whether to keep reading the client's connection to Redis.
  bool keeps_more(const Client& client) const {
    return has_little(client) || keeps_more_for(client);
  }
  // The same for a shared connection, where other clients' replies come behind this one's.
  bool keeps_for_others(const Client& client) const {
    return has_little(client) || absorbs(client);
  }
  // A client with more than kClientOutputHighBytes of output has sent another request. Returns
  // false if it has to wait.
  bool admits(Client& client);

  // This worker's part of limits.buffered_bytes_max.
  uint64_t share() const;
  // The client is cut if it leaves more bytes than this unread.
  uint64_t most_for(const Client& client) const;

 private:
  // A client that went above kClientOutputHighBytes, and not below kClientOutputLowBytes since.
  struct Slow {
    ClientRef client;
    uint64_t taken_ms = 0;  // when it last read anything
    bool sends = false;     // it has sent more requests while slow
  };

  uint64_t now_ms() const;
  uint64_t spare() const;
  bool has_little(const Client& client) const {
    return client.unread <= kSmallReceiveBytes || below_high_mark(client);
  }
  bool below_high_mark(const Client& client) const;
  bool keeps_more_for(const Client& slow) const;
  bool absorbs(const Client& slow) const;
  void resume_reading(Client& client) const;
  void on_timer();

  Worker& worker_;
  size_t bytes_ = 0;                         // unread by all clients together
  std::unordered_map<uint32_t, Slow> slow_;  // by ClientRef::index
  Timer timer_;                              // runs while slow_ is not empty
};

}  // namespace azimuth
