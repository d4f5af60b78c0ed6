// The session that each server has last offered for resumption.
//
// Redis runs handshakes on its only thread, and clients that block or subscribe need a connection
// each. A resumed handshake spares both sides the signatures and certificates. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "proxy/net/openssl.h"

namespace azimuth {

// `server` must include the verified host name, because a resumed handshake checks none.
class TlsTickets {
 public:
  // Before the handshake: lets `ssl` offer the server's session. False if there is none.
  bool offer(const std::string& server, SSL* ssl);
  // Keeps the session of a full handshake. Resumed ones are ignored, so that certificates are
  // verified again when the first ticket expires.
  void keep(const std::string& server, const SSL* ssl);
  // The server fails a handshake instead of ignoring its own ticket, and is offered none again.
  void give_up(const std::string& server);

 private:
  using Session = std::unique_ptr<SSL_SESSION, Free<SSL_SESSION_free>>;

  std::mutex mutex_;
  std::map<std::string, Session> sessions_;  // null: given up
};

}  // namespace azimuth
