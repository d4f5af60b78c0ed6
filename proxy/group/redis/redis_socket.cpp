#include "proxy/group/redis/redis_socket.h"

#include <array>
#include <cerrno>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr std::size_t kReadBytes = 64 * kKiB;
constexpr int kReadsPerTurn = 8;
// Far smaller than a TCP socket's buffer, so that a batch never backs up into Redis.
constexpr int kTcpBatchBytes = 16 * kKiB;
// A UNIX socket's buffer counts about 1 KiB for each send(). With Linux's default size, it can be
// full after 170 commands of 20 bytes.
constexpr std::size_t kUnixFullBytes = 3 * kKiB;

}  // namespace

RedisSocket::RedisSocket(uv_loop_t* loop, Hooks hooks) : loop_(loop), hooks_(std::move(hooks)) {}

int RedisSocket::open(const SocketAddress& address, const TlsTarget& tls) {
  close();
  if (const int error = socket_.dial(loop_, address, tls, this); error != 0) return error;
  is_unix_ = address.family() == AF_UNIX && socket_->tls() == nullptr;
  update_poll();
  return 0;
}

void RedisSocket::adopt(int fd, std::shared_ptr<const TlsContext> tls) {
  close();
  socket_.open(loop_, fd, this);
  socket_->accept_tls(std::move(tls), nullptr);
  update_poll();
}

bool RedisSocket::handshaking() const {
  return !closed() && !connected_ && socket_->tls() != nullptr && socket_->tls()->begun();
}

void RedisSocket::send(std::string_view bytes) {
  if (!connected_ || bytes.empty()) return;
  out_ += bytes;
  flush();  // on_poll() will notice and report any error.
}

void RedisSocket::pause(bool paused) {
  if (connected_ && std::exchange(paused_, paused) != paused) update_poll();
}

void RedisSocket::set_batching(bool on) {
  if (!connected_) return;
  if (is_unix_) {
    unix_batch_ = on ? UnixBatch::kGathering : UnixBatch::kOff;
    return update_poll();
  }
  const int bytes = on ? kTcpBatchBytes : 1;
  ::setsockopt(fd(), SOL_SOCKET, SO_RCVLOWAT, &bytes, sizeof(bytes));
}

void RedisSocket::close() {
  socket_.close();
  connected_ = paused_ = is_unix_ = was_reset_ = false;
  unix_batch_ = UnixBatch::kOff;
  out_.clear();
}

void RedisSocket::update_poll() {
  const bool writes = !connected_ || has_unsent();
  const int input = unix_batch_ == UnixBatch::kGathering ? Wire::kHungUp : Wire::kReadable;
  const int events = (connected_ && !paused_ ? input : 0) | (writes ? Wire::kWritable : 0);
  socket_.watch(events, [](void* owner, int status, int ready) {
    static_cast<RedisSocket*>(owner)->on_poll(status, ready);
  });
}

void RedisSocket::on_poll(int status, int events) {
  if (!connected_) {
    if (const int error = socket_->take_error(status); error != 0) return lost(error);
    connected_ = true;
    update_poll();
    return hooks_.on_open();
  }
  const ssize_t sent = (events & Wire::kWritable) != 0 ? flush() : 0;
  if ((events & Wire::kWritable) != 0 && !has_unsent() && hooks_.on_sent) hooks_.on_sent();
  // Read Redis's remaining output before reporting an error. `connected_` is checked again
  // afterwards, because a hook may have closed the connection or started a new one.
  if (status < 0 || (events & (Wire::kReadable | Wire::kHungUp)) != 0) read();
  if (connected_ && sent < 0) return lost(sent);
  if (connected_ && status < 0) lost(socket_->take_error(status));
}

// Returns the bytes sent, or -errno.
ssize_t RedisSocket::flush() {
  const ssize_t n = out_.empty() ? socket_->flush() : socket_->write(out_);
  if (n > 0) out_.erase(0, static_cast<std::size_t>(n));
  was_reset_ = was_reset_ || n == -ECONNRESET;
  update_poll();
  return n;
}

void RedisSocket::read() {
  std::array<char, kReadBytes> bytes;
  std::size_t total = 0;
  for (int i = 0; i < kReadsPerTurn && connected_ && !paused_; ++i) {
    const ssize_t n = socket_->read(bytes.data(), bytes.size());
    if (n == -EAGAIN) break;
    if (n <= 0) return lost(n);
    total += static_cast<std::size_t>(n);
    hooks_.on_bytes({bytes.data(), static_cast<std::size_t>(n)});
    // A short read means that the socket is drained, except with TLS, where a read also stops short
    // after many small records.
    if (static_cast<std::size_t>(n) < bytes.size() && (!connected_ || socket_->tls() == nullptr))
      break;
  }
  if (unix_batch_ == UnixBatch::kOff || total == 0) return;
  // Redis sends what had no room in large pieces, so a small one shows that it is through.
  const std::size_t full_bytes = was_full() ? kTcpBatchBytes : kUnixFullBytes;
  unix_batch_ = total >= full_bytes ? UnixBatch::kFull : UnixBatch::kGathering;
  update_poll();
}

void RedisSocket::lost(ssize_t error) {
  if (error == 0 && was_reset_) error = -ECONNRESET;
  error_ = static_cast<int>(error);
  const std::string why = error == 0 ? "Redis closed the connection" : socket_->describe(error);
  if (socket_->tls() != nullptr && socket_->tls()->rejected_certificate()) error_ = kUntrusted;
  close();
  hooks_.on_lost(why);
}

}  // namespace azimuth
