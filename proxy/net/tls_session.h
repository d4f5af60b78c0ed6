// One TLS connection over a non-blocking socket. It knows no event loop; tls_poll.h adds that.
//
// Invariants:
//   - Payload reaches the socket only inside write() and flush(). Reading and closing send none,
//     so a caller that checks its lease before those two calls keeps I2.
//   - The backlog, encrypted bytes that the socket did not take, is at most one batch (I8).
//   - A call does a bounded amount of work, whatever the peer sends.
//
// Owned by one thread.
#pragma once

#include <openssl/types.h>
#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "proxy/net/tls_context.h"

namespace azimuth {

// Whether the first bytes of a connection are a TLS ClientHello.
inline bool is_client_hello(std::string_view bytes) {
  return bytes.size() > 5 && bytes.starts_with("\x16\x03") && bytes[5] == '\x01';
}

class TlsSession {
 public:
  enum class Side : uint8_t { kServer, kClient };

  // Does not own `fd`. A server ignores the target's host.
  TlsSession(int fd, Side side, TlsTarget target);
  ~TlsSession();
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;

  // Advances the handshake. Call it when the socket is ready, until established() or error().
  void shake_hands();
  bool begun() const { return ssl_ != nullptr; }
  bool established() const { return established_; }
  bool resumed() const;
  // The handshake waits for a writable socket instead of a readable one.
  bool handshake_writes() const { return begun() ? !backlog_.empty() : side_ == Side::kClient; }

  // These behave like Wire's. peek() is a read() of one byte that does not consume it.
  ssize_t read(char* to, size_t most);
  ssize_t peek();
  ssize_t write(std::span<const iovec> pieces);
  int flush();
  size_t backlog() const { return backlog_.size(); }
  // read() has something to report although the socket may not be readable.
  bool readable() const { return buffered_ || ended_; }
  // Tells the peer that the connection ends here, unless payload would have to go first.
  void say_goodbye();

  // What ended the input: 0 or -errno, -EPROTO for a fault of TLS.
  int error() const { return error_; }
  // That fault as a phrase for the log; empty if there was none. It holds no text of the peer's.
  const std::string& fault() const { return fault_; }

 private:
  static int on_bio_read(BIO* bio, char* to, size_t most, size_t* got);
  static int on_bio_write(BIO* bio, const char* bytes, size_t size, size_t* taken);
  static void on_progress(const SSL* ssl, int where, int value);

  bool hello_arrived();
  void begin();
  size_t receive(char* to, size_t most, int flags);
  ssize_t decrypt(char* to, size_t most, bool consume);
  int send_records();
  void send_own_records();
  void on_stopped();
  void end(int error, std::string fault = {});

  const int fd_;
  const Side side_;
  bool established_ = false;
  bool buffered_ = false;  // OpenSSL may hold a whole record
  bool ended_ = false;
  bool wrote_ = false;  // the backlog may hold payload
  int error_ = 0;
  // Budgets of the current call.
  int receives_left_ = 0;
  int messages_left_ = 0;
  SSL* ssl_ = nullptr;  // made at the first byte, so that a silent connection costs little
  TlsTarget target_;
  std::shared_ptr<TlsTickets> tickets_;  // on the client side, until the first payload has come
  std::string server_;                   // the key for tickets_
  bool offered_ticket_ = false;
  std::string backlog_;
  std::string fault_;
};

}  // namespace azimuth
