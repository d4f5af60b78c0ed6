#include "proxy/group/redis/blocking_socket.h"

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <format>
#include <stdexcept>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kStopCheckMs = 20;

}  // namespace

BlockingLoop::BlockingLoop() {
  if (const int error = uv_loop_init(&loop_); error != 0) throw merge::Failure(uv_strerror(error));
  tick_.open(&loop_, [] {});
  tick_.start(kStopCheckMs, kStopCheckMs);
}

BlockingLoop::~BlockingLoop() {
  tick_.close();
  uv_run(&loop_, UV_RUN_DEFAULT);
  uv_loop_close(&loop_);
}

bool BlockingLoop::run_until(Duration patience, const std::function<bool()>& done) {
  for (const Instant deadline = clock_now() + patience; !done(); uv_run(&loop_, UV_RUN_ONCE)) {
    if (clock_now() > deadline) return false;
  }
  return true;
}

Opener adopter_of(int fd, const std::shared_ptr<const TlsContext>& tls) {
  return [fd, tls](RedisSocket& socket) {
    socket.adopt(fd, tls);
    return 0;
  };
}

Opener pipe_opener(std::function<void(int fd)> take_other_end) {
  return [take = std::move(take_other_end)](RedisSocket& socket) {
    constexpr int kType = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, kType, 0, ends.data()) != 0) return -errno;
    take(ends[0]);
    socket.adopt(ends[1]);
    return 0;
  };
}

merge::Server blocking_server(const std::string& peer, const std::stop_token& stop,
                              const Opener& open, Duration patience, std::string username,
                              std::string password) {
  return {[=] { return std::make_unique<BlockingSocket>(peer, stop, open, patience); },
          std::move(username), std::move(password)};
}

ConnectionFailure::ConnectionFailure(const std::string& peer, const std::string& why, int code)
    : Failure(std::format("no connection to {}: {}", peer, why)), cause(why), error(code) {}

BlockingSocket::BlockingSocket(std::string peer, std::stop_token stop, const Opener& open,
                               Duration patience)
    : peer_(std::move(peer)),
      stop_(std::move(stop)),
      patience_(patience),
      socket_(loop_.get(), {.on_open = [this] { connected_ = true; },
                            .on_bytes = [this](std::string_view bytes) { received_ += bytes; },
                            .on_lost = [this](std::string_view reason) { error_ = reason; }}) {
  if (const int error = open(socket_); error != 0) {
    open_error_ = error;
    error_ = uv_strerror(error);
  }
}

void BlockingSocket::send(std::string_view bytes) {
  wait_until([this] { return connected_; });
  socket_.send(bytes);
}

std::string BlockingSocket::receive() {
  wait_until([this] { return !received_.empty(); });
  return std::exchange(received_, {});
}

void BlockingSocket::flush() {
  uv_run(loop_.get(), UV_RUN_NOWAIT);
  wait_until([this] { return has_received() || (error_.empty() && !socket_.has_unsent()); });
}

void BlockingSocket::wait_until(const std::function<bool()>& ready) {
  // A peer cannot answer a large request before it has all of it, so sending counts as progress.
  const auto is_over = [&] { return stop_.stop_requested() || ready() || !error_.empty(); };
  for (bool advances = true; advances && !is_over();) {
    const std::size_t queued = socket_.queued_bytes();
    advances =
        loop_.run_until(patience_, [&] { return is_over() || socket_.queued_bytes() < queued; });
  }
  // On purpose, a stop request throws something other than merge::Failure. The caller's work, such
  // as a merge, must count as interrupted and not as failed.
  if (stop_.stop_requested()) throw std::runtime_error("interrupted by an election");
  if (ready()) return;
  if (!error_.empty())
    throw ConnectionFailure(peer_, error_, open_error_ != 0 ? open_error_ : socket_.error());
  throw merge::Failure(peer_ + " does not answer");
}

}  // namespace azimuth
