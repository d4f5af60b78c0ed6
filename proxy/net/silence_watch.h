// Detects and resets a connection that has died silently, for example because a NAT dropped it.
//
// Only the remote kernel's responses count. That kernel acknowledges data and keep-alive probes
// however busy the remote process is, so a slow Redis is never disconnected. TCP_USER_TIMEOUT is no
// substitute, because it also ends a connection whose receive window stays full. Owned by the
// loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>

#include "conf/settings.h"
#include "proxy/base/event_loop.h"
#include "proxy/net/wire.h"

namespace azimuth {

// What the kernel knows of a connection's other end.
struct Hearing {
  uint32_t heard_ms = 0;     // time since the last segment from the peer
  uint32_t sent_ms = 0;      // time since data was last sent or retransmitted
  unsigned probes = 0;       // consecutive probes without an answer
  unsigned retransmits = 0;  // retransmissions of the oldest unacknowledged data
  uint32_t round_trip_ms = 0;
};
// Reads the kernel's TCP_INFO for `fd`. All fields are zero unless `fd` is an established TCP
// connection.
Hearing hearing_of(int fd);

// The timing of SilenceWatch, derived from `limit_ms`, which is how long a connection may be
// silent.
struct SilenceRule {
  uint32_t limit_ms = 5000;

  static SilenceRule of(const Settings& settings);
  // Returns the idle seconds after which a connection is probed. Probes also keep its NAT entry
  // alive.
  uint32_t idle_s() const;
  // Returns the interval between checks of a connection whose response is overdue.
  uint32_t step_ms() const { return limit_ms / 20; }
  bool is_dead(const Hearing& hearing) const;
};
// Sets the rule of the whole process. Thread-safe.
void set_silence_rule(SilenceRule rule);

class SilenceWatch {
 public:
  // Enables keep-alive on an outgoing socket, and starts watching it for silence. A loopback socket
  // is not watched. If the connection dies, the wire's owner sees a reset. The wire must stay alive
  // until stop().
  void start(uv_loop_t* loop, Wire& wire);
  void stop() { timer_.close(); }

 private:
  void look(Wire& wire);

  Timer timer_;
};

}  // namespace azimuth
