// Adds TLS to a Wire (a connected socket, see wire.h), transparently for the wire's owner. During
// the handshake, the owner gets no events except a failure. Input buffered in the session is
// reported as readable, even if the socket is empty.
//
// Invariants:
//   - Payload reaches the socket only inside write() and flush(). So a caller that checks the
//     primary's lease before each of these calls never writes to Redis without a lease (invariant
//     I2).
//   - The "backlog" is the encrypted output that the socket did not take. It holds at most about 64
//     KiB (invariant I8).
//   - A call does a bounded amount of work, whatever the peer sends.
//
// Owned by the loop's thread, which lends the TlsEngine to a HandshakeThread for each step of the
// handshake.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>
#include <uv.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "proxy/net/tls_context.h"
#include "proxy/net/tls_engine.h"

namespace azimuth {

class HandshakeThread;
class Wire;

// Whether the first bytes of a connection are a TLS ClientHello.
inline bool is_client_hello(std::string_view bytes) {
  return bytes.size() > 5 && bytes.starts_with("\x16\x03") && bytes[5] == '\x01';
}

class TlsSession final : private TlsEngine::Source {
 public:
  using Side = TlsEngine::Side;
  using Callback = void (*)(void* owner, int status, int events);

  // On the server side, `target.host` is ignored, and the handshake's cryptography runs on
  // `thread`. If `thread` is null, it runs on the loop's thread.
  TlsSession(Wire& wire, void* owner, Side side, TlsTarget target, HandshakeThread* thread);
  void set_owner(void* owner) { owner_ = owner; }
  // Closes the session, and returns its `owner` pointer. Sends close_notify, unless unsent payload
  // is queued ahead of it. The session frees itself later, once neither the loop nor the
  // HandshakeThread uses it.
  void* close();

  // Returns true once the first step of the handshake has run.
  bool begun() const { return begun_; }
  bool established() const { return established_; }
  bool resumed() const;
  // Returns why the input ended: 0 for a clean end, -EPROTO for a TLS fault, or another -errno.
  int error() const { return error_; }
  // Returns the TLS fault as a phrase for the log, or empty. It never contains text sent by the
  // peer.
  const std::string& fault() const { return fault_; }
  // Returns true if the handshake failed because this side rejected the peer's certificate.
  bool rejected_certificate() const;

  // These behave like Wire's methods of the same names. peek() is a read() of one byte that does
  // not consume it.
  void watch(int events, Callback on_event);
  ssize_t read(char* to, size_t most) { return decrypt(to, most, true); }
  ssize_t peek();
  ssize_t write(std::span<const iovec> pieces);
  int flush();
  size_t backlog() const { return backlog_.size(); }

 private:
  friend class HandshakeThread;

  void update_watch();
  void on_socket(int status, int events);
  void begin_as_client();
  bool receive_flight();
  void compute_step();
  void finish_step();
  size_t pull(char* to, size_t most) override;
  ssize_t decrypt(char* to, size_t most, bool consume);
  int send_records();
  void send_own_records();
  void end_with_engine();
  void end(int error, std::string fault = {});
  void free_later();

  // While `away_` is set, the next three members belong to the HandshakeThread.
  TlsEngine engine_;  // starts only at the first byte, so a silent connection costs little
  std::string flight_in_, flight_out_;  // the input and output of one step of the handshake

  Wire& wire_;  // must not be used once `closed_` is set
  void* owner_;
  Callback on_event_ = nullptr;
  HandshakeThread* const thread_;
  // Reports kReadable in each loop iteration while the owner wants input that is buffered in this
  // session, where epoll cannot see it.
  uv_idle_t buffered_{};
  int wanted_ = 0;   // the events that the owner has asked for
  int watched_ = 0;  // the events that are polled on the socket
  int error_ = 0;
  const Side side_;
  bool begun_ = false;
  bool away_ = false;
  std::atomic<bool> closed_ = false;
  bool established_ = false;
  bool ended_ = false;
  bool wrote_ = false;  // write() was called, so the backlog may hold payload
  bool offered_ticket_ = false;
  TlsTarget target_;
  // The store in which the server's session ticket is saved for resumption. It is set only on the
  // client side, and is cleared when the first payload arrives.
  std::shared_ptr<TlsTickets> tickets_;
  std::string server_;  // the key for tickets_
  std::string backlog_;
  std::string fault_;
};

// Runs the cryptography of TLS handshakes on a separate thread, off the event loop.
//
// A handshake takes about a millisecond, so a thousand at once would stall the connected clients
// for a second. Call the methods on the loop's thread. No session is queued once the loop has
// ended.
class HandshakeThread {
 public:
  ~HandshakeThread();

  // Runs `session.compute_step()` on the handshake thread, and then `session.finish_step()` on
  // `loop`. The first call starts the thread. If that fails, returns false and runs neither step.
  bool enter(uv_loop_t* loop, TlsSession& session);

 private:
  void run();
  void collect();

  std::thread thread_;
  size_t away_ = 0;  // sessions passed to enter() and not yet collected
  // Wakes the loop. It exists, and keeps the loop alive, only while `away_` is above 0.
  uv_async_t* bell_ = nullptr;
  std::mutex mutex_;  // guards the members below
  std::condition_variable work_;
  std::deque<TlsSession*> fresh_, begun_;
  std::vector<TlsSession*> computed_;
  bool ending_ = false;
};

}  // namespace azimuth
