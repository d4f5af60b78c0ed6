// Replies that clients have not taken: how much of them azimuth keeps, and for whom (I8).
//
// A client that has nothing more to say can wait: above kClientOutputHighBytes its connection to
// Redis is read no further, and its replies stay there. One that goes on sending may be one that
// reads only when it has sent everything, and it would wait for ever. So its replies are kept here,
// as redis-server would, up to limits.client_output_bytes_max, and as long as those of all clients
// leave room for others. Whoever wants to send more beyond that, and takes nothing, is cut.
//
// Owned by one worker.
#pragma once

#include <uv.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "conf/limits.h"
#include "proxy/data/client.h"

namespace azimuth {

class Unread {
 public:
  explicit Unread(Worker& worker) : worker_(worker) {}

  // After a flush: so much is left of the client's replies.
  void note(Client& client, size_t left) {
    const size_t before = client.unread;
    bytes_ += left - before;
    client.unread = left;
    if (std::max(left, before) >= kClientOutputLowBytes) [[unlikely]]
      watch(client);
  }
  // The client has taken some of what it had left.
  void on_taken(const Client& client) {
    if (client.unread > kClientOutputHighBytes) slow_[client.self.index].taken_ms = now_ms();
  }

  // Is its connection to Redis read on?
  bool keeps_more(const Client& client) const {
    return client.unread <= kClientOutputHighBytes || keeps_more_for(client);
  }
  // ... for the sake of others, whose replies come behind its own there?
  bool keeps_for_others(const Client& client) const {
    return client.unread <= kClientOutputHighBytes || absorbs(client);
  }
  // A client with more than kClientOutputHighBytes of output has sent another request. False: that
  // waits, and so does the client.
  bool admits(Client& client);

  // This worker's part of limits.buffered_bytes_max.
  uint64_t share() const;

 private:
  // Has left more than kClientOutputHighBytes, and not come below the half of it since.
  struct Slow {
    ClientRef client;
    uint64_t taken_ms = 0;  // when it last took anything
    bool sends = false;     // ... and has sent more requests
  };

  uint64_t now_ms() const;
  void watch(const Client& client);
  bool keeps_more_for(const Client& slow) const;
  bool absorbs(const Client& slow) const;
  void read_on(Client& client) const;
  void start_timer();
  void stop_timer();
  void on_timer();

  Worker& worker_;
  size_t bytes_ = 0;                         // of all clients
  std::unordered_map<uint32_t, Slow> slow_;  // by the client's place
  uv_timer_t* timer_ = nullptr;              // while there are any
};

}  // namespace azimuth
