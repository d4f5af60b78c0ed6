// A "wire" is a connected socket that an event loop watches. "The ring" is the thread's io_uring,
// and the "inbox" buffers what the ring has received for one wire.
#include "proxy/net/wire.h"

#include <linux/sock_diag.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <type_traits>
#include <utility>

#include "proxy/net/silence_watch.h"

namespace azimuth {

namespace {

// A wire moves to io_uring only after this many small reads in a row. Moving there and back costs
// seven system calls, which a short-lived connection would never recoup.
constexpr uint8_t kSmallReadsBeforeRing = 8;
constexpr uint8_t kNeverOnRing = UINT8_MAX;
// A read of at most this size counts as small. It is half the size at which a wire leaves the
// io_uring, so that input near that size does not move the wire back and forth.
constexpr size_t kSmallReadBytesMax = IoRing::kSmallInputBytes / 2;

}  // namespace

static_assert(std::is_standard_layout_v<Wire>);

void Wire::open(uv_loop_t* loop, int fd, void* owner) {
  fd_ = fd;
  poll_.data = owner;
  uv_poll_init(loop, &poll_, fd);
}

void Wire::set_owner(void* owner) {
  secure_ ? session().set_owner(owner) : void(poll_.data = owner);
}

void Wire::close(Callback closed) {
  if (std::exchange(secure_, false)) poll_.data = session().close();
  if (inbox_ != nullptr) {
    // Send the FIN now, because the ring may keep the socket open until this loop iteration ends.
    ::shutdown(fd_, SHUT_WR);
    IoRing::release(std::unique_ptr<Inbox>(std::exchange(inbox_, nullptr)));
  }
  callback_ = closed;
  uv_close(reinterpret_cast<uv_handle_t*>(&poll_), [](uv_handle_t* handle) {
    reinterpret_cast<Wire*>(handle)->callback_(handle->data, 0, 0);
  });
  ::close(std::exchange(fd_, -1));
}

void Wire::discard(std::unique_ptr<Wire> wire) {
  Wire* const closing = wire.release();
  closing->close([](void* self, int, int) { delete static_cast<Wire*>(self); });
  closing->poll_.data = closing;
}

void Wire::hang_up() const { ::shutdown(fd_, SHUT_WR); }

void Wire::give_up() {
  sockaddr nowhere{};
  nowhere.sa_family = AF_UNSPEC;
  given_up_ = ::connect(fd_, &nowhere, sizeof(nowhere)) == 0;
}

void Wire::watch(int events, Callback on_event) {
  secure_ ? session().watch(events, on_event) : poll(events, on_event);
}

void Wire::poll(int events, Callback on_event) {
  events_ = static_cast<uint8_t>(events);
  callback_ = on_event;
  if (IoRing* const ring = inbox_ ? IoRing::current() : nullptr) {
    if (!wants_input()) ring->stop(*inbox_);
    if (wants_input() && in_inbox()) ring->announce(*inbox_);
  }
  update_poll();
}

void Wire::update_poll() {
  const int events = inbox_ && inbox_->receiving() ? events_ & ~kReadable : events_;
  if (events == 0) return void(uv_poll_stop(&poll_));
  uv_poll_start(&poll_, events, [](uv_poll_t* handle, int status, int ready) {
    reinterpret_cast<Wire*>(handle)->report(status, ready);
  });
}

void Wire::report(int status, int events) {
  // Once the ring has consumed a socket's error, epoll no longer reports it. So report the error
  // from the inbox, after all of the inbox's bytes have been read.
  if (status == 0 && inbox_ != nullptr && inbox_->size() == 0) status = inbox_->error();
  if (status < 0) poll(0, callback_);  // a failure ends the watch
  callback_(poll_.data, status, status < 0 ? 0 : events);
}

void Wire::stay_on_epoll() {
  small_reads_ = kNeverOnRing;
  if (!inbox_ || !inbox_->receiving()) return;
  IoRing::current()->stop(*inbox_);
  update_poll();
}

void Wire::consider_ring(size_t bytes_read) {
  if (small_reads_ == kNeverOnRing) return;
  small_reads_ = bytes_read <= kSmallReadBytesMax && wants_input() ? small_reads_ + 1 : 0;
  if (small_reads_ < kSmallReadsBeforeRing) return;
  small_reads_ = 0;
  if (!inbox_) inbox_ = new Inbox(*this);
  IoRing::current()->receive(*inbox_, fd_);
}

uint32_t Wire::round_trip_ms() const { return hearing_of(fd_).round_trip_ms; }

// The memory for output comes from several counters. TCP counts its send queue in WMEM_QUEUED, and
// the pages that it reserves in advance in FWD_ALLOC. A UNIX socket has no send queue, and charges
// the bytes that the peer has not read to the sender's WMEM_ALLOC.
Wire::KernelBytes Wire::kernel_bytes() const {
  std::array<uint32_t, SK_MEMINFO_VARS> info{};
  socklen_t size = sizeof info;
  if (::getsockopt(fd_, SOL_SOCKET, SO_MEMINFO, info.data(), &size) != 0) return {};
  const size_t out = std::max(info[SK_MEMINFO_WMEM_QUEUED], info[SK_MEMINFO_WMEM_ALLOC]);
  return {info[SK_MEMINFO_RMEM_ALLOC], out != 0 ? out + info[SK_MEMINFO_FWD_ALLOC] : 0};
}

bool Wire::has_input() const {
  if (secure_) return session().peek() > 0;
  int waiting = 0;
  return received_ahead() != 0 || (::ioctl(fd_, FIONREAD, &waiting) == 0 && waiting > 0);
}

bool Wire::at_end() const {
  if (secure_) return session().peek() == 0;
  char next = 0;
  return received_ahead() == 0 && ::recv(fd_, &next, 1, MSG_PEEK) == 0;
}

// libuv reports every socket error as EBADF, so the real error is read from the socket instead of
// from `status`.
int Wire::take_error(int status) {
  int error = secure_ && tls()->error() != 0 ? tls()->error() : connect_result(fd_);
  if (error == 0 && inbox_) error = inbox_->error();
  return error == 0 && status < 0 ? -ECONNRESET : error;
}

std::string Wire::describe(ssize_t error) const {
  if (given_up_)
    return "its machine has not answered on this connection; a NAT may have dropped it";
  if (secure_) {
    // Read any pending TLS alert, which explains the failure better than the TCP reset that
    // follows.
    session().peek();
    if (!tls()->fault().empty()) return "TLS: " + tls()->fault();
  }
  return std::strerror(static_cast<int>(-error));
}

// --- TLS ---------------------------------------------------------------------------------------

void Wire::connect_tls(const TlsTarget& target) {
  if (target.context) start_tls(TlsSession::Side::kClient, target, nullptr);
}

void Wire::accept_tls(std::shared_ptr<const TlsContext> context, HandshakeThread* thread) {
  if (context) start_tls(TlsSession::Side::kServer, {std::move(context), {}}, thread);
}

void Wire::start_tls(TlsSession::Side side, TlsTarget target, HandshakeThread* thread) {
  poll_.data = new TlsSession(*this, poll_.data, side, std::move(target), thread);
  secure_ = true;
}

ssize_t Wire::write_tls(std::string_view bytes) {
  const iovec piece{const_cast<char*>(bytes.data()), bytes.size()};
  return session().write({&piece, 1});
}

}  // namespace azimuth
