// A connection that a simulated redis-server has accepted. It parses commands, runs them and sends
// the replies. After PSYNC it carries the replication stream.
//
// Invariants: a command runs when its last byte has been read, even if its sender has gone by then.
// Unlike in Redis, commands wait while many replies are unsent. The simulated Redis shares its heap
// with azimuth, so piled-up replies would fail the check of azimuth's memory (memory_watch.h).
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
  // Keeps the socket open for `how_long` after this object is destroyed, as a forked child of a
  // killed Redis would. This has an effect only on the connections of azimuth's control thread,
  // which then notices Redis's death late.
  void linger(Time how_long) { linger_ = is_control_ || is_tap_ ? how_long : 0; }

 private:
  // Records one write() by azimuth to this connection: the byte offset at which the data ends, and
  // Simulation::writable_epoch() at that moment. The record tells whether azimuth held the leader's
  // lease when it sent a command, even if the command runs later.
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
  std::shared_ptr<Wire> replica_;  // null before PSYNC
  // The unsent replication messages, each with the time from which it may be sent.
  std::deque<std::pair<Time, StreamMessage>> stream_;
  bool is_tap_ = false, is_control_ = false;
  Time linger_ = 0;
  std::string input_, output_;
  std::size_t parsed_ = 0;  // how many bytes of `input_` have been parsed
  std::uint64_t sent_bytes_ = 0, run_bytes_ = 0;
  std::deque<Mark> marks_;
  bool due_ = false, polls_ = false, closed_ = false;
};

}  // namespace azimuth::sim
