// Clients whose writes wait because a replica does not keep up (health/back_pressure.h). Each
// waits for the same time; then everything that it has sent by then goes on, up to kPacedBytesMax.
// A single longer request waits once for each piece of that size, up to kPacedPiecesMax times,
// because it gives the replica that much more to take in.
//
//   write comes -> admits()? --no--> wait() --delay--> the client goes on, kPacedBytesMax admitted
//                                           <- piece by piece ->
//
// Invariants: with a delay of 0 nobody waits, and everybody who was waiting continues at once. A
// client waits once for what it has sent in one piece, and never longer than the current delay.
// Reads never come here, nor does anything else from a client that does not write. Owned by one
// worker.
#pragma once

#include <uv.h>

#include <cstdint>
#include <deque>

#include "proxy/data/client.h"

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
  // The client has sent so many bytes on.
  void spend(Client& client, size_t bytes) const {
    client.paced_bytes -=
        bytes < client.paced_bytes ? static_cast<uint32_t>(bytes) : client.paced_bytes;
  }
  // Its Wait::kPace begins, for a request of so many bytes. False: there is no timer to be had, and
  // so no wait.
  bool wait(Client& client, uint64_t bytes);
  // Before the loop ends.
  void close();

 private:
  struct Waiter {
    ClientRef client;
    uint64_t began_us, since_us;  // its wait, and that of this piece
    uint64_t pieces;              // to be waited for, with this one
  };

  void release_due(uint64_t now_us);
  void arm(uint64_t now_us);
  bool open();

  Worker& worker_;
  Backend& backend_;
  uint32_t own_delay_us_ = 0;
  uint32_t delay_us_ = 0;
  std::deque<Waiter> waiting_;  // by when they came, which is the order in which they are due
  uv_poll_t* poll_ = nullptr;
  int timer_fd_ = -1;  // the loop's own timers know no less than a millisecond
  bool closed_ = false;
};

}  // namespace azimuth
