// Translates the events of a socket into those of the TLS session on it, so that the owner of a
// Wire need not know the difference:
//   - During the handshake the owner hears nothing. A failure is reported as a negative status.
//   - Input that waits inside the session is reported as readable, though the socket is empty.
//
// Only Wire and HandshakeQueue use it. Owned by one thread.
#pragma once

#include <uv.h>

#include <memory>
#include <optional>

#include "proxy/net/handshake_queue.h"
#include "proxy/net/tls_session.h"

namespace azimuth {

class TlsPoll {
 public:
  using Callback = void (*)(void* owner, int status, int events);

  // Takes the owner from `poll.data`, which must point here until discard(). Without a `queue`, the
  // handshake does not wait for turns.
  TlsPoll(uv_poll_t& poll, int fd, TlsSession::Side side, TlsTarget target, HandshakeQueue* queue);
  // Ends the session, and frees it when the loop has let go of it.
  static void discard(std::unique_ptr<TlsPoll> self);

  TlsSession& session() { return session_; }
  void watch(int events, Callback on_event);
  // Adjusts what is watched to the session's state. Call after reading from the session.
  void update();
  // Runs one step of the handshake, which no longer waits in the queue.
  void take_turn();

 private:
  void on_socket(int status, int events);
  void report(int status, int events) { on_event_(owner_, status, events); }

  TlsSession session_;
  uv_poll_t& poll_;
  uv_idle_t buffered_{};  // active while the owner wants input that the session holds
  void* const owner_;
  Callback on_event_ = nullptr;
  int wanted_ = 0;   // by the owner
  int watched_ = 0;  // on the socket
  HandshakeQueue* const queue_;
  std::optional<HandshakeQueue::Place> place_;
};

}  // namespace azimuth
