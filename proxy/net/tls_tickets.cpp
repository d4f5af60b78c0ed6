#include "proxy/net/tls_tickets.h"

namespace azimuth {
namespace {

constexpr size_t kTicketServersMax = 256;

}  // namespace

// Sessions are copied in and out, because a connection changes the one that it uses.
bool TlsTickets::offer(const std::string& server, SSL* ssl) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = sessions_.find(server);
  if (found == sessions_.end() || !found->second) return false;
  const Session copy(SSL_SESSION_dup(found->second.get()));
  return copy && SSL_set_session(ssl, copy.get()) == 1;
}

void TlsTickets::keep(const std::string& server, const SSL* ssl) {
  const SSL_SESSION* const session = SSL_get_session(ssl);
  if (SSL_session_reused(ssl) == 1 || SSL_SESSION_is_resumable(session) != 1) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  if (sessions_.size() >= kTicketServersMax) sessions_.clear();
  const auto [at, is_new] = sessions_.try_emplace(server);
  if (is_new || at->second) at->second.reset(SSL_SESSION_dup(session));
}

void TlsTickets::give_up(const std::string& server) {
  const std::lock_guard<std::mutex> lock(mutex_);
  sessions_[server].reset();
}

}  // namespace azimuth
