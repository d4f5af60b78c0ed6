#include "proxy/data/login_upstream.h"

#include "proxy/data/worker.h"
#include "session/reply_writer.h"

namespace azimuth {

bool LoginUpstream::asks_login_rule() const {
  return identity_ == &backend_.pool().default_identity();
}

void LoginUpstream::dial() {
  asleep_ = false;
  dialed_ms_ = worker_.now_ms();
  if (asks_login_rule()) backend_.login().on_asked();
  Upstream::dial();
}

void LoginUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  const bool accepted = greeting == Greeting::kAccepted;
  const bool needs_login = greeting == Greeting::kNeedsLogin;
  const bool shows_rule = asks_login_rule() && (accepted || needs_login);
  if (shows_rule) backend_.login().heard(accepted);
  if (identity_ != nullptr && greeting != Greeting::kUnavailable) {
    identity_->accepted = accepted;
    identity_->judged_ms = dialed_ms_;
  }
  // The connection that judges logins need not be logged in itself.
  if (accepted || (needs_login && identity_ == nullptr)) return become_ready();
  const bool at_primary = backend_.target().kind != TargetKind::kNone;
  if (shows_rule) {
    disconnect();  // the expected answer where Redis has a password, and no failure
    connector_.set_refusal(std::string(kNoAuthReply));
  } else {
    fail_greeting(greeting, reply);
    if (greeting == Greeting::kUnavailable) return;
  }
  connector_.on_refused();
  asleep_ = true;
  answer_all(Canned::kHandshake);
  if (asks_login_rule()) backend_.login().on_answered();
  if (at_primary) backend_.note_redis_back();
}

void LoginUpstream::on_given_up() {
  if (asks_login_rule()) backend_.login().give_up();
}

void LoginUpstream::on_tick(uint64_t now_ms) {
  Upstream::on_tick(now_ms);
  const bool answered = identity_ != nullptr && ready() && queue_.empty() && !hand_over_.held();
  if (!answered && !long_unused()) return;
  disconnect();
  asleep_ = true;
}

}  // namespace azimuth
