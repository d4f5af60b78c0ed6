#include "proxy/group/redis/stand_in.h"

#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/redis/stream_ping.h"
#include "proxy/net/socket.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// Redis 6.0 dials up to a second after REPLICAOF. A promotion must end within two seconds.
constexpr std::uint64_t kStandInMs = 1300;
constexpr std::size_t kStandInRequestBytesMax = 64 * kKiB;

}  // namespace

StandInPrimary::StandInPrimary(uv_loop_t* loop, std::function<void()> on_done)
    : loop_(loop), on_done_(std::move(on_done)) {}

std::uint16_t StandInPrimary::open(const ResumePlan& plan) {
  const int fd = listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0);
  if (fd < 0) return 0;
  plan_ = plan;
  was_dialed_ = false;
  listener_.open(loop_, fd, [this](int accepted) { on_accept(accepted); });
  deadline_.open(loop_, [this] { finish(); });
  deadline_.start(kStandInMs);
  return local_address(fd).port();
}

void StandInPrimary::cancel() {
  deadline_.close();
  listener_.close();
  socket_.close();
}

void StandInPrimary::finish() {
  cancel();
  on_done_();
}

void StandInPrimary::on_accept(int fd) {
  listener_.close();
  was_dialed_ = true;
  input_.clear();
  continued_ = false;
  connecting_ = tls_ != nullptr;
  tune(fd, 0);
  socket_.open(loop_, fd, this);
  socket_->accept_tls(tls_, nullptr);
  socket_.watch(connecting_ ? Wire::kWritable : Wire::kReadable, on_poll);
}

void StandInPrimary::on_poll(void* owner, int status, int /*events*/) {
  auto* const self = static_cast<StandInPrimary*>(owner);
  if (std::exchange(self->connecting_, false)) {
    if (self->socket_->take_error(status) != 0) return self->finish();
    return self->socket_.watch(Wire::kReadable, on_poll);
  }
  if (status < 0 || !self->answer()) self->finish();
}

// Returns false when the connection is over. Redis closes it once it has read all that was sent.
bool StandInPrimary::answer() {
  char block[4096];
  const ssize_t n = socket_->read(block, sizeof block);
  if (n <= 0) return n == -EAGAIN;
  input_.append(block, static_cast<std::size_t>(n));
  while (!continued_ && !input_.empty()) {
    RequestFrame frame;
    ProtocolError error;
    const FrameStatus status = frame_request(input_.data(), input_.data() + input_.size(),
                                             kAuthenticatedLimits, frame, error);
    if (status == FrameStatus::kNeedMore) break;
    if (status != FrameStatus::kComplete) return false;
    std::string reply = "+OK\r\n";
    if (frame.stored >= 3 && equal_ignoring_case(frame.args[0], "psync")) {
      if (frame.args[1] != plan_.replid || frame.args[2] != std::to_string(plan_.offset + 1))
        return false;
      reply = "+CONTINUE " + plan_.new_replid + "\r\n";
      if (plan_.pings) reply += kStreamPing;
      continued_ = true;
    }
    if (std::cmp_not_equal(socket_->write(reply), reply.size())) return false;
    if (continued_) socket_->hang_up();
    input_.erase(0, frame.size);
  }
  return input_.size() <= kStandInRequestBytesMax;
}

}  // namespace azimuth
