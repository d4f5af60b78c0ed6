#include "proxy/group/blocking_socket.h"

#include <cstdint>
#include <stdexcept>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kStopCheckMs = 20;

}  // namespace

BlockingSocket::BlockingSocket(std::string peer, std::stop_token stop,
                               const std::function<int(RedisSocket&)>& open, Duration patience)
    : peer_(std::move(peer)),
      stop_(std::move(stop)),
      patience_(patience),
      socket_(&loop_, {.on_open = [this] { connected_ = true; },
                       .on_bytes = [this](std::string_view bytes) { received_ += bytes; },
                       .on_lost = [this](std::string_view reason) { error_ = reason; }}) {
  if (const int error = uv_loop_init(&loop_); error != 0) throw merge::Failure(uv_strerror(error));
  uv_timer_init(&loop_, &tick_);
  uv_timer_start(
      &tick_, [](uv_timer_t*) {}, kStopCheckMs, kStopCheckMs);
  if (const int error = open(socket_); error != 0) error_ = uv_strerror(error);
}

BlockingSocket::~BlockingSocket() {
  socket_.close();
  uv_close(reinterpret_cast<uv_handle_t*>(&tick_), nullptr);
  uv_run(&loop_, UV_RUN_DEFAULT);
  uv_loop_close(&loop_);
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
  uv_run(&loop_, UV_RUN_NOWAIT);
  wait_until([this] { return has_received() || (error_.empty() && !socket_.has_unsent()); });
}

void BlockingSocket::wait_until(const std::function<bool()>& ready) {
  const Instant deadline = clock_now() + patience_;
  while (!stop_.stop_requested()) {
    if (ready()) return;
    if (!error_.empty()) throw merge::Failure("no connection to " + peer_ + ": " + error_);
    if (clock_now() > deadline) throw merge::Failure(peer_ + " does not answer");
    uv_run(&loop_, UV_RUN_ONCE);
  }
  // Not a merge::Failure, since it says nothing about whether the merge can succeed.
  throw std::runtime_error("interrupted by an election");
}

}  // namespace azimuth
