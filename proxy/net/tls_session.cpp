// The "backlog" is the encrypted output that the socket has not taken yet. "Payload" is application
// data, as opposed to TLS's own messages.
#include "proxy/net/tls_session.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "conf/limits.h"
#include "proxy/base/no_thread.h"
#include "proxy/net/openssl.h"
#include "proxy/net/tls_faults.h"
#include "proxy/net/wire.h"

namespace azimuth {
namespace {

constexpr size_t kRecordBytes = TlsEngine::kRecordBytes;
// The most payload bytes that are encrypted for one send(). This also bounds the backlog, which is
// the encrypted output that the socket did not take.
constexpr size_t kBatchBytes = 4 * kRecordBytes;
constexpr size_t kWriteBytesMax = kReceiveBlockBytes;  // limits the work of one write()

// The records that the engine has produced during the current call. Empty between calls.
thread_local std::string new_records;

// Cuts a list of pieces into the payloads of records. Small pieces are joined, because copying them
// is cheaper than encrypting a separate record for each.
class RecordCutter {
 public:
  explicit RecordCutter(std::span<const iovec> pieces) : pieces_(pieces) {}

  bool done() const { return front_.empty() && pieces_.empty(); }
  // Returns the next record's payload, which is valid until the next call.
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

// Makes `ssl` verify that the server's certificate is for `host`, and returns false on failure. A
// host name is also sent as SNI. An IP address is not, because RFC 6066 forbids that.
bool expect_host(SSL* ssl, std::string host) {
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) return true;
  if (host.ends_with('.')) host.pop_back();
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return !host.empty() && SSL_set1_host(ssl, host.c_str()) == 1 &&
         SSL_set_tlsext_host_name(ssl, host.c_str()) == 1;
}

}  // namespace

TlsSession::TlsSession(Wire& wire, void* owner, Side side, TlsTarget target,
                       HandshakeThread* thread)
    : wire_(wire), owner_(owner), thread_(thread), side_(side), target_(std::move(target)) {
  uv_idle_init(wire.loop(), &buffered_);
  buffered_.data = this;
}

void* TlsSession::close() {
  if (established_ && error_ == 0) {
    if (!wrote_) flush();  // without a write(), the backlog holds only the session ticket
    engine_.say_goodbye(new_records);
    send_own_records();
  }
  closed_ = true;
  if (!away_) free_later();
  return owner_;
}

void TlsSession::free_later() {
  uv_close(reinterpret_cast<uv_handle_t*>(&buffered_),
           [](uv_handle_t* handle) { delete static_cast<TlsSession*>(handle->data); });
}

// --- events ------------------------------------------------------------------------------------

void TlsSession::watch(int events, Callback on_event) {
  wanted_ = events;
  on_event_ = on_event;
  update_watch();
}

void TlsSession::update_watch() {
  if ((wanted_ & Wire::kReadable) != 0 && (ended_ || (established_ && engine_.has_input()))) {
    uv_idle_start(&buffered_, [](uv_idle_t* handle) {
      const auto& self = *static_cast<TlsSession*>(handle->data);
      self.on_event_(self.owner_, 0, Wire::kReadable);
    });
  } else {
    uv_idle_stop(&buffered_);
  }
  int events = wanted_;
  if (!established_) {
    const bool writes = begun_ ? !backlog_.empty() : side_ == Side::kClient;
    events = writes ? Wire::kWritable : Wire::kReadable;
    if (away_ || ended_) events = 0;
  }
  if (std::exchange(watched_, events) == events) return;
  wire_.poll(events, [](void* self, int status, int ready) {
    static_cast<TlsSession*>(self)->on_socket(status, ready);
  });
}

void TlsSession::on_socket(int status, int events) {
  if (status < 0) watched_ = 0;  // a failure ends the watch
  if (established_) return on_event_(owner_, status, events);
  if (side_ == Side::kClient && !begun_) {
    begin_as_client();
  } else if (!engine_.secured() && backlog_.empty() && receive_flight()) {
    away_ = thread_ != nullptr && thread_->enter(wire_.loop(), *this);
    if (away_) return update_watch();
    compute_step();
  }
  finish_step();
}

// --- the handshake -----------------------------------------------------------------------------

void TlsSession::begin_as_client() {
  const TlsContext::Contents context = target_.context->contents();
  engine_.begin(context.openssl.get(), side_);
  if (!context.server_name.empty()) target_.host = context.server_name;
  if (!expect_host(engine_.ssl(), target_.host)) {
    return end(-EPROTO, "the name '" + target_.host + "' cannot be verified: " + openssl_reason());
  }
  tickets_ = context.tickets;
  server_ = target_.host + " " + wire_.peer_text();
  offered_ticket_ = tickets_->offer(server_, engine_.ssl());
  compute_step();
}

// Reads the peer's next handshake bytes. Returns true if the handshake can continue with them.
bool TlsSession::receive_flight() {
  char bytes[kRecordBytes];
  flight_in_.assign(bytes, pull(bytes, sizeof bytes));
  if (flight_in_.empty()) return false;
  if (!begun_ && flight_in_.front() != SSL3_RT_HANDSHAKE) {
    end(-EPROTO, "it speaks plain text to a TLS port");
  }
  return !ended_;
}

void TlsSession::compute_step() {
  if (closed_) return;
  if (engine_.ssl() == nullptr) engine_.begin(target_.context->contents().openssl.get(), side_);
  engine_.feed(flight_in_);
  engine_.shake_hands(flight_out_);
}

void TlsSession::finish_step() {
  away_ = false;
  if (closed_) return free_later();
  begun_ = engine_.ssl() != nullptr;
  end_with_engine();
  if (offered_ticket_ && error_ == -EPROTO) tickets_->give_up(server_);
  // The backlog is empty here, because no handshake step runs while there is one.
  if (!flight_out_.empty()) backlog_.swap(flight_out_);
  if (engine_.secured() && side_ == Side::kServer && SSL_version(engine_.ssl()) == TLS1_3_VERSION) {
    // Hold the session ticket back until the first reply. A ticket sent alone would make the
    // client's idle socket readable. A client that sends a command and closes without reading would
    // then cause a TCP reset. The TCP acknowledgement must still go out now, or Nagle's algorithm
    // delays that command.
    const int on = 1;
    ::setsockopt(wire_.fd(), IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on);
    established_ = true;
  } else {
    if (const int error = flush(); error != 0) end(error);
    established_ = engine_.secured() && backlog_.empty();
  }
  // Call peek() for its side effects. It detects payload that arrived together with the handshake.
  // If there is none, it makes OpenSSL free its read buffer.
  if (established_) peek();
  update_watch();
  if (error_ != 0) on_event_(owner_, error_, 0);
}

bool TlsSession::resumed() const { return established_ && SSL_session_reused(engine_.ssl()) == 1; }

// --- reading -----------------------------------------------------------------------------------

size_t TlsSession::pull(char* to, size_t most) {
  const ssize_t n = wire_.receive(to, most);
  if (n > 0) return static_cast<size_t>(n);
  if (n != -EAGAIN) end(static_cast<int>(n));
  return 0;
}

ssize_t TlsSession::peek() {
  char next = 0;
  return decrypt(&next, 1, false);
}

ssize_t TlsSession::decrypt(char* to, size_t most, bool consume) {
  size_t got = 0;
  if (established_ && !ended_) {
    got = engine_.read(to, most, new_records, this, consume);
    if (!flight_in_.empty() && engine_.unread() == 0) std::string().swap(flight_in_);
    end_with_engine();
    send_own_records();
  }
  update_watch();
  // Save the session for resumption when the first payload arrives. In TLS 1.3 the server sends its
  // ticket only after the handshake, but before its first reply.
  if (got != 0 && tickets_) std::exchange(tickets_, nullptr)->keep(server_, engine_.ssl());
  if (got != 0) return static_cast<ssize_t>(got);
  return ended_ ? error_ : -EAGAIN;
}

bool TlsSession::rejected_certificate() const {
  return error_ == -EPROTO && engine_.end() == TlsEngine::End::kFault &&
         SSL_get_verify_result(engine_.ssl()) != X509_V_OK;
}

void TlsSession::end_with_engine() {
  if (engine_.end() == TlsEngine::End::kGoodbye && engine_.secured()) return end(0);
  if (engine_.end() != TlsEngine::End::kNone)
    end(-EPROTO, describe_tls_fault(engine_, target_.host));
}

void TlsSession::end(int error, std::string fault) {
  if (std::exchange(ended_, true)) return;
  error_ = error == 0 && !established_ ? -ECONNRESET : error;
  fault_ = std::move(fault);
}

// --- writing -----------------------------------------------------------------------------------

ssize_t TlsSession::write(std::span<const iovec> pieces) {
  if (error_ != 0 || !established_) return error_;
  wrote_ = true;
  RecordCutter cutter(pieces);
  size_t taken = 0;
  // On a connection to Redis, each write() makes at most one send(). The caller checks before each
  // write() that this node still holds the primary's lease. A second send() would not be covered by
  // that check (invariant I2).
  if (side_ == Side::kClient && !backlog_.empty()) return flush();
  const size_t most = side_ == Side::kClient ? kBatchBytes : kWriteBytesMax;
  int error = flush();
  while (error == 0 && backlog_.empty() && !cutter.done() && taken < most) {
    size_t batch = 0;
    while (batch < kBatchBytes && !cutter.done() && error == 0) {
      const std::string_view payload = cutter.next();
      if (!engine_.write(payload, new_records)) error = -EPROTO;
      batch += payload.size();
    }
    if (error != 0) end_with_engine();
    if (error == 0) error = send_records();
    if (error == 0) taken += batch;
    new_records.clear();
  }
  // Bytes from earlier iterations may have reached the peer. Report them as written, so that the
  // caller does not repeat a command that may have run (invariant I6). The next call returns the
  // error.
  return taken != 0 ? static_cast<ssize_t>(taken) : error;
}

int TlsSession::flush() {
  if (backlog_.empty()) return 0;
  new_records = backlog_;
  std::string().swap(backlog_);
  return send_records();
}

// Sends `new_records`, and keeps the unsent bytes as the backlog, which must be empty before.
int TlsSession::send_records() {
  const ssize_t n = wire_.send(new_records);
  const auto sent = static_cast<size_t>(n);
  if (n >= 0 && sent != new_records.size()) backlog_.assign(new_records, sent);
  new_records.clear();
  return n < 0 ? static_cast<int>(n) : 0;
}

// Sends TLS's own records, such as alerts. They queue behind a backlog without flushing it, because
// payload may leave only in write() or flush().
void TlsSession::send_own_records() {
  if (new_records.empty()) return;
  if (backlog_.empty()) send_records();
  backlog_ += new_records;
  new_records.clear();
  if (backlog_.size() > 2 * kBatchBytes) end(-ENOBUFS);
}

// --- the thread for clients' handshakes --------------------------------------------------------

HandshakeThread::~HandshakeThread() {
  std::unique_lock<std::mutex> lock(mutex_);
  ending_ = true;
  lock.unlock();
  work_.notify_one();
  if (thread_.joinable()) thread_.join();
}

bool HandshakeThread::enter(uv_loop_t* loop, TlsSession& session) {
  try {
    // The new thread inherits the worker's signal mask, which blocks all signals.
    if (!thread_.joinable()) thread_ = std::thread(&HandshakeThread::run, this);
  } catch (const std::system_error& no_thread) {
    log_no_thread("TLS handshakes", no_thread);
    return false;
  }
  if (away_++ == 0) {
    bell_ = new uv_async_t;
    bell_->data = this;
    uv_async_init(loop, bell_,
                  [](uv_async_t* bell) { static_cast<HandshakeThread*>(bell->data)->collect(); });
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  (session.begun() ? begun_ : fresh_).push_back(&session);
  work_.notify_one();
  return true;
}

void HandshakeThread::run() {
  pthread_setname_np(pthread_self(), "handshakes");
  std::unique_lock<std::mutex> lock(mutex_);
  for (unsigned turn = 0;; ++turn) {
    work_.wait(lock, [this] { return ending_ || !fresh_.empty() || !begun_.empty(); });
    if (ending_) return;
    // Handshakes in progress hold much memory, so their queue gets two of every three turns.
    auto& line = begun_.empty() || (turn % 3 == 0 && !fresh_.empty()) ? fresh_ : begun_;
    TlsSession* const session = line.front();
    line.pop_front();
    lock.unlock();
    session->compute_step();
    lock.lock();
    computed_.push_back(session);
    uv_async_send(bell_);  // hold the lock, or collect() could close `bell_` first
  }
}

void HandshakeThread::collect() {
  std::unique_lock<std::mutex> lock(mutex_);
  const std::vector<TlsSession*> computed = std::exchange(computed_, {});
  lock.unlock();
  for (TlsSession* const session : computed) session->finish_step();
  away_ -= computed.size();
  if (away_ != 0) return;
  uv_close(reinterpret_cast<uv_handle_t*>(bell_),
           [](uv_handle_t* bell) { delete reinterpret_cast<uv_async_t*>(bell); });
}

}  // namespace azimuth
