// The "stand-in" plays the primary of a Redis that has loaded a snapshot, for one handshake without
// data. No command can do what that handshake does: it gives Redis a backlog under its present
// replication id, or another id. health/redis/README.md says why that spares full copies.
//
// Invariants: listens on 127.0.0.1 only. Accepts only a PSYNC for exactly the planned position, and
// sends no write. After any failure Redis is as it was, and takes a full copy if it needs one.
// Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "health/redis/stand_in_handshake.h"
#include "proxy/base/event_loop.h"
#include "proxy/net/acceptor.h"

namespace azimuth {

class StandInPrimary {
 public:
  // `on_done` is called when a handshake has ended, in whatever way, unless cancel() came first.
  StandInPrimary(uv_loop_t* loop, std::function<void()> on_done);
  void set_tls(std::shared_ptr<const TlsContext> tls) { tls_ = std::move(tls); }

  // Returns the port that Redis should replicate from, or 0 if none can be opened.
  std::uint16_t open(const ResumePlan& plan);
  void cancel();
  // Whether Redis has connected since the last open().
  bool was_dialed() const { return was_dialed_; }

 private:
  void on_accept(int fd);
  static void on_poll(void* owner, int status, int events);
  bool answer();
  void finish();

  uv_loop_t* loop_;
  std::function<void()> on_done_;
  std::shared_ptr<const TlsContext> tls_;
  ResumePlan plan_;
  Timer deadline_;
  Acceptor listener_;
  PolledSocket socket_;
  std::string input_;
  bool connecting_ = false, continued_ = false, was_dialed_ = false;
};

}  // namespace azimuth
