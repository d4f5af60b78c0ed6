#include "proxy/control/redis/redis_machine.h"

#include "proxy/net/silence_watch.h"

namespace azimuth {

void RedisMachine::on_connected(int fd, const SocketAddress& address) {
  silent_since_ms_ = 0;
  fd_ = is_remote(address) ? fd : -1;
}

void RedisMachine::on_lost(bool answered) {
  fd_ = -1;
  if (answered) silent_since_ms_ = 0;
}

// Without a connection what was known goes on: nothing has spoken against it.
uint64_t RedisMachine::silent_ms(uint64_t now_ms) {
  if (fd_ >= 0) {
    // One packet may simply have been lost, and probes follow faster than a far machine answers.
    const Hearing hearing = hearing_of(fd_);
    const bool silent = hearing.probes > 3 || hearing.retransmits > 1;
    silent_since_ms_ = silent ? now_ms - hearing.heard_ms : 0;
  }
  return silent_since_ms_ == 0 ? 0 : now_ms - silent_since_ms_;
}

}  // namespace azimuth
