// Simulated clients that only write, at a steady rate, and never wait for a reply before the next
// write. Each node has three such clients: one with AZIMUTH DURABILITY `async`, one with `quorum`,
// and one that inherits its durability.
// Owned by one simulation.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "tests/sim/fake_redis.h"
#include "tests/sim/os/socket.h"

namespace azimuth::sim {

class Simulation;

// A special key that simulates writes of any size with a short command. The simulated Redis runs
// `SET writer0 "ID BYTES"` as a write to key_of(ID) that takes up BYTES bytes of the replication
// stream.
constexpr std::string_view kWritersKey = "writer0";

class Writers {
 public:
  explicit Writers(Simulation& simulation) : simulation_(simulation) {}

  // Sends one write through the azimuth on `machine`. `bytes` is its size in the replication
  // stream. A write that is refused or lost is not retried.
  void write(std::size_t machine, bool quorum, std::uint64_t bytes) {
    send({machine, quorum}, bytes);
  }
  void write_inheriting(std::size_t machine, std::uint64_t bytes) {
    send({machine, std::nullopt}, bytes);
  }

 private:
  struct Sent {
    WriteId id = 0;  // 0 stands for the AZIMUTH DURABILITY command that opens the connection
    Time at = 0;
  };
  struct Connection {
    ~Connection() { socket->close(); }
    std::shared_ptr<Socket> socket;
    std::string input, output;
    std::deque<Sent> unanswered;  // oldest first
  };
  // The machine, and whether the client asks for `quorum`, if it asks for a durability at all.
  using Key = std::pair<std::size_t, std::optional<bool>>;

  void send(Key key, std::uint64_t bytes);
  void serve(Key key);

  Simulation& simulation_;
  std::map<Key, Connection> connections_;
};

}  // namespace azimuth::sim
