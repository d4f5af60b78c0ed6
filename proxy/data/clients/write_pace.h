// Clients whose writes wait because a replica does not keep up
// (health/replication/back_pressure.h). Each waits for the same time; then everything that it has
// sent by then goes on, up to kPacedBytesMax. A single longer request waits once for each piece of
// that size, up to kPacedPiecesMax times, because it gives the replica that much more to take in.
//
//   write comes -> admits()? --no--> wait() --delay--> the client goes on, kPacedBytesMax admitted
//                                           <- piece by piece ->
//
// Invariants: with a delay of 0 nobody waits, and everybody who was waiting continues at once. A
// client waits once for what it has sent in one piece, and never longer than the current delay.
// Reads never come here, nor does anything else from a client that does not write. Owned by one
// worker.
#pragma once

#include <cstdint>
#include <deque>

#include "proxy/data/clients/parking.h"
#include "proxy/net/precise_timer.h"

namespace azimuth {

class Backend;

class WritePace {
 public:
  explicit WritePace(Backend& backend);
  WritePace(const WritePace&) = delete;
  WritePace& operator=(const WritePace&) = delete;

  // The delay that applies while this node leads, here and at the nodes that send it their writes.
  void set_own(uint32_t delay_us);
  // Adopts the present primary's delay.
  void renew();
  bool on() const { return delay_us_ != 0; }
  bool admits(const Client& client) const { return delay_us_ == 0 || client.paced_bytes != 0; }
  // Deducts forwarded bytes from what the client's last wait has earned it.
  void spend(Client& client, size_t bytes) const {
    client.paced_bytes -=
        bytes < client.paced_bytes ? static_cast<uint32_t>(bytes) : client.paced_bytes;
  }
  // Makes the client wait (Wait::kPace) for a request of `bytes`. False: no timer is available, and
  // the client continues.
  bool wait(Client& client, uint64_t bytes);
  // Must be called before the loop ends.
  void close();

 private:
  struct Waiter {
    Ticket ticket;
    uint64_t began_us, since_us;  // start of the whole wait, and of the current piece's
    uint64_t pieces;              // left to wait for, including the current one
  };

  void release_due(uint64_t now_us);
  void arm(uint64_t now_us);

  Worker& worker_;
  Backend& backend_;
  uint32_t own_delay_us_ = 0;
  uint32_t delay_us_ = 0;
  std::deque<Waiter> waiting_;  // in order of arrival, and so of deadline
  PreciseTimer timer_;
  bool closed_ = false;
};

}  // namespace azimuth
