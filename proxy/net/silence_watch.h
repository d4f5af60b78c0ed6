// Notices a connection that has died without a word, as when a NAT forgets it, and ends it.
//
// Only the remote kernel is judged. It acknowledges data and keep-alive probes however busy its
// process is, so a slow Redis is never cut. TCP_USER_TIMEOUT is no substitute: it also ends a
// connection whose receive window stays full. Owned by the loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>

#include "conf/settings.h"
#include "proxy/base/event_loop.h"
#include "proxy/net/wire.h"

namespace azimuth {

// What the kernel knows of a connection's other end.
struct Hearing {
  uint32_t heard_ms = 0;     // since its last segment
  uint32_t sent_ms = 0;      // since data was last sent or retransmitted to it
  unsigned probes = 0;       // unanswered in a row
  unsigned retransmits = 0;  // of the oldest data that it has not acknowledged
  uint32_t round_trip_ms = 0;
};
// All zero unless `fd` is an established TCP connection.
Hearing hearing_of(int fd);

// The times of the watch, which all follow from how long a connection may be silent.
struct SilenceRule {
  uint32_t limit_ms = 5000;

  static SilenceRule of(const Settings& settings);
  // A connection is probed after so many idle seconds, which keeps it in a NAT's table, too.
  uint32_t idle_s() const;
  // The time between two looks at a connection that is overdue.
  uint32_t step_ms() const { return limit_ms / 20; }
  bool is_dead(const Hearing& hearing) const;
};
// Sets the rule of the whole process. Thread-safe.
void set_silence_rule(SilenceRule rule);

class SilenceWatch {
 public:
  // Sets the options of a socket that this process has dialed, and watches it unless it is on
  // loopback. Its owner learns of its death as of a reset. The wire must stay until stop().
  void start(uv_loop_t* loop, Wire& wire);
  void stop() { timer_.close(); }

 private:
  void look(Wire& wire);

  Timer timer_;
};

}  // namespace azimuth
