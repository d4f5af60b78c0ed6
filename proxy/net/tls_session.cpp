#include "proxy/net/tls_session.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "conf/limits.h"
#include "conf/result.h"
#include "proxy/net/openssl.h"
#include "proxy/net/socket.h"
#include "proxy/net/tls_faults.h"
#include "proxy/net/tls_tickets.h"

namespace azimuth {
namespace {

constexpr size_t kRecordBytes = SSL3_RT_MAX_PLAIN_LENGTH;
// Encrypted before each send, and therefore the bound of the backlog.
constexpr size_t kBatchBytes = 4 * kRecordBytes;
// The work of one call. Messages are what TLS says beside the payload: tickets and key updates.
constexpr size_t kWriteBytesMax = kReceiveBlockBytes;
constexpr int kReceivesMax = kReceiveBlockBytes / kRecordBytes;
constexpr int kRecordsMax = 256;
constexpr int kMessagesMax = 32;

// What OpenSSL has written during the current call. Empty between calls.
thread_local std::string new_records;

// Cuts a list of pieces into the payloads of records. Small pieces are joined, because a record
// costs more than a copy.
class RecordCutter {
 public:
  explicit RecordCutter(std::span<const iovec> pieces) : pieces_(pieces) {}

  bool done() const { return front_.empty() && pieces_.empty(); }
  // Valid until the next call.
  std::string_view next() {
    const std::string_view first = take(kRecordBytes);
    if (first.size() == kRecordBytes || done()) return first;
    thread_local std::string joined;
    joined = first;
    while (joined.size() < kRecordBytes && !done()) joined += take(kRecordBytes - joined.size());
    return joined;
  }

 private:
  std::string_view take(size_t most) {
    if (front_.empty()) {
      front_ = {static_cast<const char*>(pieces_.front().iov_base), pieces_.front().iov_len};
      pieces_ = pieces_.subspan(1);
    }
    const std::string_view taken = front_.substr(0, most);
    front_.remove_prefix(taken.size());
    return taken;
  }

  std::span<const iovec> pieces_;
  std::string_view front_;
};

// An IP address is verified, but must not be sent as SNI (RFC 6066).
bool expect_host(SSL* ssl, std::string host) {
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) return true;
  if (host.ends_with('.')) host.pop_back();
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return !host.empty() && SSL_set1_host(ssl, host.c_str()) == 1 &&
         SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
}

}  // namespace

TlsSession::TlsSession(int fd, Side side, TlsTarget target)
    : fd_(fd), side_(side), target_(std::move(target)) {}

TlsSession::~TlsSession() { SSL_free(ssl_); }

// --- OpenSSL's callbacks -----------------------------------------------------------------------

// OpenSSL never learns that the socket has ended. It would refuse to write after that, and a client
// that has only finished sending is still owed its replies.
int TlsSession::on_bio_read(BIO* bio, char* to, size_t most, size_t* got) {
  auto& self = *static_cast<TlsSession*>(BIO_get_data(bio));
  *got = self.receives_left_ > 0 && !self.ended_ ? self.receive(to, most, 0) : 0;
  // A short read has emptied the socket, so another one would be wasted.
  self.receives_left_ = *got == most ? self.receives_left_ - 1 : 0;
  BIO_clear_retry_flags(bio);
  if (*got == 0) BIO_set_retry_read(bio);
  return *got != 0 ? 1 : 0;
}

int TlsSession::on_bio_write(BIO*, const char* bytes, size_t size, size_t* taken) {
  new_records.append(bytes, size);
  *taken = size;
  return 1;
}

void TlsSession::on_progress(const SSL* ssl, int where, int value) {
  auto& self = *static_cast<TlsSession*>(BIO_get_data(SSL_get_rbio(ssl)));
  if (where == SSL_CB_WRITE_ALERT && (value & 0xff) == SSL_AD_NO_RENEGOTIATION) {
    self.end(-EPROTO, "it tried to renegotiate, which is not allowed");
  } else if ((where & SSL_CB_EXIT) != 0 && --self.messages_left_ < 0) {
    self.end(-EPROTO, "it sent a flood of key updates or tickets");
  }
}

// --- the handshake -----------------------------------------------------------------------------

void TlsSession::shake_hands() {
  if (!begun() && (side_ == Side::kClient || hello_arrived())) begin();
  if (!begun() || ended_) return;
  receives_left_ = kReceivesMax;
  messages_left_ = kMessagesMax;
  const bool done = SSL_do_handshake(ssl_) == 1;
  if (!done) on_stopped();
  if (offered_ticket_ && error_ == -EPROTO) tickets_->give_up(server_);
  backlog_ += new_records;
  new_records.clear();
  if (done && side_ == Side::kServer && SSL_version(ssl_) == TLS1_3_VERSION) {
    // The session ticket waits for the first reply. On its own it would make the client's idle
    // socket readable, and reset a client that sends a command and closes. The TCP acknowledgement
    // must not wait with it, or Nagle's algorithm delays that command.
    const int on = 1;
    ::setsockopt(fd_, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on);
    established_ = true;
  } else {
    if (const int error = flush(); error != 0) end(error);
    established_ = done && backlog_.empty();
  }
  if (established_) peek();  // finds payload that came along, or else frees the read buffer
}

bool TlsSession::resumed() const { return established_ && SSL_session_reused(ssl_) == 1; }

bool TlsSession::hello_arrived() {
  char first = 0;
  if (receive(&first, 1, MSG_PEEK) == 0) return false;
  if (first != SSL3_RT_HANDSHAKE) end(-EPROTO, "it speaks plain text to a TLS port");
  return !ended_;
}

void TlsSession::begin() {
  static const BioMethod method = [] {
    BioMethod made(BIO_meth_new(BIO_TYPE_SOURCE_SINK | BIO_get_new_index(), "azimuth socket"));
    AZIMUTH_CHECK(made != nullptr);
    BIO_meth_set_read_ex(made.get(), on_bio_read);
    BIO_meth_set_write_ex(made.get(), on_bio_write);
    BIO_meth_set_ctrl(made.get(), [](BIO*, int command, long, void*) {
      return command == BIO_CTRL_FLUSH ? 1L : 0L;
    });
    return made;
  }();
  const TlsContext::Contents context = target_.context->contents();
  ssl_ = SSL_new(context.openssl.get());
  BIO* const bio = BIO_new(method.get());
  AZIMUTH_CHECK(ssl_ != nullptr && bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_info_callback(ssl_, on_progress);
  if (side_ == Side::kServer) return SSL_set_accept_state(ssl_);
  SSL_set_connect_state(ssl_);
  if (!context.server_name.empty()) target_.host = context.server_name;
  if (!expect_host(ssl_, target_.host)) {
    end(-EPROTO, "the name '" + target_.host + "' cannot be verified: " + openssl_reason());
  }
  tickets_ = context.tickets;
  server_ = target_.host + " " + peer_text(fd_);
  offered_ticket_ = tickets_->offer(server_, ssl_);
}

// --- reading -----------------------------------------------------------------------------------

size_t TlsSession::receive(char* to, size_t most, int flags) {
  const ssize_t n = ::recv(fd_, to, most, flags);
  if (n > 0) return static_cast<size_t>(n);
  if (n == 0 || (errno != EAGAIN && errno != EINTR)) end(n == 0 ? 0 : -errno);
  return 0;
}

ssize_t TlsSession::read(char* to, size_t most) { return decrypt(to, most, true); }

ssize_t TlsSession::peek() {
  char next = 0;
  return decrypt(&next, 1, false);
}

ssize_t TlsSession::decrypt(char* to, size_t most, bool consume) {
  receives_left_ = kReceivesMax;
  messages_left_ = kMessagesMax;
  size_t got = 0;
  for (int i = 0; i < kRecordsMax && got < most && established_ && !ended_; ++i) {
    size_t n = 0;
    if ((consume ? SSL_read_ex : SSL_peek_ex)(ssl_, to + got, most - got, &n) != 1) {
      on_stopped();
      break;
    }
    got += n;
    buffered_ = SSL_has_pending(ssl_) == 1;
    if (!buffered_ && receives_left_ == 0) break;
  }
  send_own_records();
  // In TLS 1.3 the ticket follows the handshake, in front of the first reply.
  if (got != 0 && tickets_) std::exchange(tickets_, nullptr)->keep(server_, ssl_);
  if (got != 0) return static_cast<ssize_t>(got);
  return ended_ ? error_ : -EAGAIN;
}

// Finds out why OpenSSL did not go on. SSL_get_error() would require an empty error queue before
// every call, and clearing it is slow. SSL_want_read() is also true after a failed handshake.
void TlsSession::on_stopped() {
  buffered_ = false;
  BIO* const bio = SSL_get_rbio(ssl_);
  const bool starved = BIO_should_retry(bio) != 0;
  BIO_clear_retry_flags(bio);
  if (starved) return;
  const bool goodbye =
      (SSL_get_shutdown(ssl_) & SSL_RECEIVED_SHUTDOWN) != 0 && SSL_in_init(ssl_) == 0;
  goodbye ? end(0) : end(-EPROTO, describe_tls_fault(ssl_, target_.host));
}

void TlsSession::end(int error, std::string fault) {
  if (std::exchange(ended_, true)) return;
  error_ = error == 0 && !established_ ? -ECONNRESET : error;
  fault_ = std::move(fault);
}

// --- writing -----------------------------------------------------------------------------------

ssize_t TlsSession::write(std::span<const iovec> pieces) {
  if (error_ != 0 || !established_) return error_;
  messages_left_ = kMessagesMax;
  wrote_ = true;
  RecordCutter cutter(pieces);
  size_t taken = 0;
  // Towards Redis a call sends once, so that the lease is checked before each send (I2).
  if (side_ == Side::kClient && !backlog_.empty()) return flush();
  const size_t most = side_ == Side::kClient ? kBatchBytes : kWriteBytesMax;
  int error = flush();
  while (error == 0 && backlog_.empty() && !cutter.done() && taken < most) {
    size_t batch = 0;
    while (batch < kBatchBytes && !cutter.done() && error == 0) {
      const std::string_view payload = cutter.next();
      size_t n = 0;
      if (SSL_write_ex(ssl_, payload.data(), payload.size(), &n) != 1) {
        end(error = -EPROTO, openssl_reason());
      }
      batch += n;
    }
    if (error == 0) error = send_records();
    if (error == 0) taken += batch;
    new_records.clear();
  }
  // Earlier batches may have arrived, so they must be reported (I6). The error comes again.
  return taken != 0 ? static_cast<ssize_t>(taken) : error;
}

int TlsSession::flush() {
  if (backlog_.empty()) return 0;
  new_records = backlog_;
  std::string().swap(backlog_);
  return send_records();
}

// Requires an empty backlog. What the socket does not take becomes the backlog.
int TlsSession::send_records() {
  const ssize_t n = ::send(fd_, new_records.data(), new_records.size(), MSG_NOSIGNAL);
  const int error = n >= 0 || errno == EAGAIN || errno == EINTR ? 0 : -errno;
  const auto sent = static_cast<size_t>(std::max<ssize_t>(n, 0));
  if (sent != new_records.size() && error == 0) backlog_.assign(new_records, sent);
  new_records.clear();
  return error;
}

// Alerts and the like cannot overtake the backlog, and must not push it out.
void TlsSession::send_own_records() {
  if (new_records.empty()) return;
  if (backlog_.empty()) send_records();
  backlog_ += new_records;
  new_records.clear();
  if (backlog_.size() > 2 * kBatchBytes) end(-ENOBUFS);
}

void TlsSession::say_goodbye() {
  if (!established_ || error_ != 0) return;
  if (!wrote_) flush();  // only the session ticket
  if (SSL_shutdown(ssl_) < 0) ERR_clear_error();
  send_own_records();
}

}  // namespace azimuth
