#include "proxy/peer/position_asker.h"

#include <array>
#include <cerrno>
#include <cstring>

#include "conf/limits.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// After a failure, ask() answers with the same error for this long, without reconnecting.
constexpr uint64_t kAskerRestMs = 20;

std::string_view user_of(const PositionAsker::Access& access) {
  return access.username.empty() ? std::string_view("default") : access.username;
}

}  // namespace

PositionAsker::PositionAsker(uv_loop_t* loop, const SocketAddress& address,
                             std::string_view question, const std::atomic<uint64_t>& syncs,
                             std::function<Access()> access)
    : loop_(loop),
      address_(address),
      question_(question),
      syncs_(syncs),
      access_(std::move(access)) {}

void PositionAsker::ask(StampListener& listener, uint64_t frames) {
  if (waiting_.empty() || waiting_.back().listener != &listener) {
    waiting_.push_back({&listener, frames});
  }
  waiting_.back().frames = frames;
  go_on();
  tell();
}

void PositionAsker::forget(StampListener& listener) {
  const auto its = [&](const Asking& each) { return each.listener == &listener; };
  std::erase_if(waiting_, its);
  std::erase_if(asked_, its);
  std::erase_if(answered_, [&](const auto& each) { return each.first == &listener; });
}

void PositionAsker::go_on() {
  if (asked_ms_ != 0) return;
  if (!renewal_.empty() && connector_.state() == Connector::State::kReady) {
    // Send AUTH with the changed password. The reply is ignored, because the old login stays valid
    // if Redis refuses the new one.
    asked_ms_ = uv_now(loop_);
    return send(std::exchange(renewal_, {}));
  }
  if (waiting_.empty()) return;
  if (connector_.state() == Connector::State::kReady) {
    asked_.swap(waiting_);
    asked_ms_ = uv_now(loop_);
    send(question_);
  } else if (connector_.may_retry(uv_now(loop_))) {
    dial();
  } else if (connector_.idle()) {
    answer(waiting_, 0, connector_.refusal());
  }
}

void PositionAsker::dial() {
  const Access access = access_();
  const int error = socket_.dial(loop_, address_, access.tls, this);
  if (error != 0) return fail(std::strerror(-error));
  ++dials_;
  connector_.on_dialed(uv_now(loop_) + access.timeout_ms);
  socket_.watch(Wire::kWritable, on_poll);
}

// The socket is idle and the request is small, so a partial write counts as a failure.
void PositionAsker::send(std::string_view request) {
  if (socket_->write(request) != static_cast<ssize_t>(request.size()) || socket_->backlog() != 0) {
    fail("a request was not sent");
  }
}

void PositionAsker::on_poll(void* owner, int status, int) {
  auto& self = *static_cast<PositionAsker*>(owner);
  if (status >= 0 && self.connector_.state() != Connector::State::kConnecting) {
    self.on_readable();
  } else if (const int error = self.socket_->take_error(status); error != 0 || status < 0) {
    self.fail(self.socket_->describe(error));
  } else {
    const Access access = self.access_();
    self.password_ = access.password;
    self.renewal_.clear();
    self.connector_.on_connected(Handshake(
        {2, !access.password.empty(), user_of(access), access.password, 0}, std::nullopt));
    self.socket_.watch(Wire::kReadable, on_poll);
    self.send(self.connector_.handshake().request());
  }
  self.tell();
}

void PositionAsker::on_readable() {
  std::array<char, 4 * kKiB> bytes;
  const ssize_t n = socket_->read(bytes.data(), bytes.size());
  if (n == -EAGAIN) return;
  if (n <= 0) return fail(n == 0 ? "closed by redis" : socket_->describe(n));
  const auto size = static_cast<size_t>(n);
  if (connector_.state() == Connector::State::kHandshake) {
    const char* p = bytes.data();
    const Handshake::Progress progress = connector_.handshake().feed(p, p + size);
    if (progress == Handshake::Progress::kGarbage) fail("the peer does not speak RESP");
    if (progress != Handshake::Progress::kAnswered) return;
    // Copy the reply, because it must outlive the handshake object.
    return on_greeting(std::string(connector_.handshake().reply()));
  }
  bool whole = false;
  const size_t used = cursor_.feed(bytes.data(), size, whole);
  reply_.append(bytes.data(), used);
  if (asked_ms_ == 0 || used != size || cursor_.failed() || reply_.size() > kCollectedBytesMax) {
    return fail("the peer does not speak RESP");
  }
  if (!whole) return;
  asked_ms_ = 0;
  cursor_.reset();
  answer(asked_, series(), reply_);
  reply_.clear();
  go_on();
}

void PositionAsker::on_greeting(const std::string& reply) {
  const Greeting greeting = greeting_of(reply);
  if (greeting != Greeting::kAccepted) {
    // `denied` tells the callers of ask() that azimuth is not allowed to read the server's offset.
    // `quorum` writes then get a weaker guarantee. A wrong password gives a temporary error
    // instead, because the password may just be in the middle of a rotation.
    const bool denied = greeting == Greeting::kForbidden || greeting == Greeting::kNeedsLogin;
    return fail(error_text(reply), denied);
  }
  connector_.on_ready();
  go_on();
}

// Closes the connection after a failure. If the connection had been working, the request is retried
// at once on a new one. Otherwise the waiting callers of ask() get an error: NOPERM if `denied` is
// set, or else TRYAGAIN.
void PositionAsker::fail(std::string_view why, bool denied) {
  const bool was_ready = connector_.state() == Connector::State::kReady;
  const std::string error = error_line((denied ? "-NOPERM" : "-TRYAGAIN") +
                                       (" azimuth: its own login failed: " + std::string(why)));
  const uint64_t now_ms = uv_now(loop_);
  socket_.close();
  connector_.on_disconnected();
  connector_.set_refusal(error);
  connector_.retry_at(was_ready && now_ms >= replaced_ms_ + kAskerRestMs ? now_ms
                                                                         : now_ms + kAskerRestMs);
  replaced_ms_ = now_ms;
  asked_ms_ = 0;
  cursor_.reset();
  reply_.clear();
  waiting_.insert(waiting_.begin(), asked_.begin(), asked_.end());
  asked_.clear();
  go_on();
}

void PositionAsker::answer(std::vector<Asking>& all, uint64_t series, const std::string& text) {
  for (const Asking& each : all) {
    answered_.emplace_back(each.listener, Stamp{each.frames, series, text});
  }
  all.clear();
}

void PositionAsker::tell() {
  if (std::exchange(telling_, true)) return;
  while (!answered_.empty()) {
    auto [listener, stamp] = std::move(answered_.front());
    answered_.pop_front();
    listener->on_stamp(std::move(stamp));
  }
  telling_ = false;
}

void PositionAsker::on_tick() {
  const uint64_t now_ms = uv_now(loop_);
  if (connector_.timed_out(now_ms)) {
    fail("connect timed out");
  } else if (asked_ms_ != 0 && now_ms - asked_ms_ > kLinkSilentMsMax && !socket_->has_input()) {
    fail("it is silent");
  } else if (const Access access = access_(); access.password != password_) {
    password_ = access.password;
    renewal_ = encode_request(std::vector<std::string_view>{"AUTH", user_of(access), password_});
    go_on();
  }
  tell();
}

void PositionAsker::close() {
  socket_.close();
  connector_.close();
}

}  // namespace azimuth
