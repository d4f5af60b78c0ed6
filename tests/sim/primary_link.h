// A simulated replica's TCP connection to its primary. The replica connects either directly, or to
// a local port from which azimuth forwards the replication traffic. A RedisConnection serves the
// primary's end.
// Owned by the replica's FakeRedis.
#pragma once

#include <memory>
#include <string>

#include "tests/sim/fake_redis.h"
#include "tests/sim/os/socket.h"

namespace azimuth::sim {

class Simulation;

class PrimaryLink final : public Wire, public std::enable_shared_from_this<PrimaryLink> {
 public:
  PrimaryLink(Simulation& simulation, std::size_t machine, Address primary);
  ~PrimaryLink() override { socket_->close(); }

  void send(StreamMessage message) override;
  void close() override;

  // The replica applies no writes before `until`, but still answers reads.
  void delay(Time until) { delayed_until_ = until; }
  // Breaks the connection at once.
  void cut();

 private:
  void serve_soon();
  void serve();

  Simulation& simulation_;
  const std::size_t machine_;
  const std::shared_ptr<Socket> socket_;
  std::string input_, output_;
  Time delayed_until_ = 0;
  bool due_ = false, closed_ = false;
};

}  // namespace azimuth::sim
