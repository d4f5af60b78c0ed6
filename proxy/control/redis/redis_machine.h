// Whether the machine that Redis runs on still answers. A machine that loses its power, or its
// cable, says nothing to anybody, and the connections to it would wait for many minutes. Its kernel
// answers for its processes: a Redis that is busy, or stopped, is silent, and its machine is not.
//
// What is looked at is the watch's own connection, which sends little: on one whose requests fill
// up the other side's memory, kernels drop what comes without a word, and the machine only seems
// gone. Owned by the control thread.
#pragma once

#include <cstdint>

#include "proxy/net/socket.h"

namespace azimuth {

class RedisMachine {
 public:
  // A connection stands: the machine has just answered.
  void on_connected(int fd, const SocketAddress& address);
  // It is lost, or could not be made. `answered`: as the machine itself has said.
  void on_lost(bool answered);
  // For how long it has answered nothing though it was asked; 0: it answers, or nobody knows.
  uint64_t silent_ms(uint64_t now_ms);

 private:
  int fd_ = -1;
  uint64_t silent_since_ms_ = 0;
};

}  // namespace azimuth
