// The registry of a simulation's sockets and listening addresses. Machine N has the IP address
// 10.0.0.N.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "tests/sim/network.h"
#include "tests/sim/os/socket.h"

namespace azimuth::sim {

class DatagramFile;

class Tcp {
 public:
  using Accept = std::function<void(const std::shared_ptr<Socket>&)>;

  Tcp(Scheduler& its_scheduler, Random& its_random, Network& its_network)
      : scheduler(its_scheduler), random(its_random), network(its_network) {}

  // Creates a socket. If `local.port` is 0, a free port is chosen.
  std::shared_ptr<Socket> make_socket(Address local) {
    if (local.port == 0) local.port = static_cast<std::uint16_t>(32768 + made_++ % 28000);
    std::erase_if(sockets_, [](const auto& each) { return each.expired(); });
    auto socket = std::make_shared<Socket>(*this, local);
    sockets_.push_back(socket);
    return socket;
  }

  void listen(Address address, Accept accept) { listeners_[address] = std::move(accept); }
  void stop_listening(Address address) { listeners_.erase(address); }
  const Accept* listener_at(Address address) const {
    const auto found = listeners_.find(address);
    return found != listeners_.end() ? &found->second : nullptr;
  }

  // Picks a random connection, and breaks it after a random number of further bytes in one
  // direction.
  void cut_any() {
    if (sockets_.empty()) return;
    const std::size_t bytes = random.below(std::size_t{1} << random.mostly_little(2, 18));
    if (const auto socket = random.pick(sockets_).lock()) socket->cut_after(bytes);
  }

  // Breaks each connection of `machine` to `server`, before the server's next byte arrives.
  void cut_before_reply(std::size_t machine, Address server) {
    for (const auto& each : sockets_) {
      const auto socket = each.lock();
      if (socket && socket->local().machine == machine && socket->remote() == server)
        socket->cut_after(0);
    }
  }

  Scheduler& scheduler;
  Random& random;
  Network& network;
  std::map<Address, std::weak_ptr<DatagramFile>> datagram_sockets;
  std::uint64_t cuts = 0;  // how many connections have been cut so far
  // Sockets make short writes at random, even if the window has room. Writes of up to this many
  // bytes are exempt from that.
  std::size_t whole_bytes = 0;

 private:
  std::map<Address, Accept> listeners_;
  std::vector<std::weak_ptr<Socket>> sockets_;
  std::uint64_t made_ = 0;
};

}  // namespace azimuth::sim
