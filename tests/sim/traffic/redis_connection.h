// A connection that a simulated redis-server has accepted: bytes in, commands run, bytes out. After
// PSYNC it carries the replication stream.
//
// Invariants: a command runs when its last byte has been read, even if its sender has gone by then.
// Unlike Redis it runs no further one while many replies are unsent, so that it needs no memory
// that azimuth could be blamed for (memory_watch.h).
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "tests/sim/os/socket.h"
#include "tests/sim/traffic/redis_session.h"

namespace azimuth::sim {

class RedisConnection : public std::enable_shared_from_this<RedisConnection> {
 public:
  RedisConnection(Simulation& simulation, std::shared_ptr<Socket> socket, std::uint64_t id);
  ~RedisConnection();

  bool closed() const { return closed_; }
  // If this is a connection of azimuth's control thread, its socket outlives it by that long.
  void linger(Time how_long) { linger_ = is_control_ || is_tap_ ? how_long : 0; }

 private:
  // Where a write of the other end has ended, and in which epoch it was allowed.
  struct Mark {
    std::uint64_t end = 0, epoch = 0;
  };

  struct ReplicaEnd;

  void on_replica(const RedisSession::Words& words);
  void serve_soon();
  void serve();
  bool run_next();
  void close();

  Simulation& simulation_;
  const std::shared_ptr<Socket> socket_;
  const std::size_t machine_;
  const std::uint64_t id_;
  RedisSession session_;
  std::shared_ptr<Wire> replica_;                      // null before PSYNC
  std::deque<std::pair<Time, StreamMessage>> stream_;  // unsent, each with when it is ready
  bool is_tap_ = false, is_control_ = false;
  Time linger_ = 0;
  std::string input_, output_;
  std::size_t parsed_ = 0;  // of `input_`
  std::uint64_t sent_bytes_ = 0, run_bytes_ = 0;
  std::deque<Mark> marks_;
  bool due_ = false, polls_ = false, closed_ = false;
};

}  // namespace azimuth::sim
