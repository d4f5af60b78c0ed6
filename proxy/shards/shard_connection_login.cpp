// A listener's login on a connection (redis/listener_login.h).
#include <array>

#include "proxy/shards/shards.h"

namespace azimuth::shards {

ListenerLogin* ShardConnection::listener_login() const {
  return account_->identity->listener_login;
}

// The connection ends without a refusal, so its calls are held and tried again.
void ShardConnection::await_secret(const std::string&) {
  worker_.metrics().upstream_connect_failures.add();
  account_->at(server_).login = login_;
  close();
}

// A feed's requests may have two replies each, so AUTH's could not be told from theirs.
void ShardConnection::renew_login(uint64_t now_ms) {
  const ListenerLogin* const login = listener_login();
  if (login == nullptr || !ready() || !login->is_due(login_, now_ms)) return;
  if (is_feed() && outstanding() != 0) return;
  const bool resp3 = via_ == Via::kNotifying || is_feed() || account_->identity->protocol == 3;
  say(login->renew(login_, account_->user, now_ms) +
      own_request(std::array<std::string_view, 2>{"HELLO", resp3 ? "3" : "2"}));
  said_.login = said_.asked;
}

// AUTH and HELLO count as one request, which HELLO's reply ends.
bool ShardConnection::takes_login_reply(std::string_view frame) {
  if (said_.login != said_.answered + 1 || frame.starts_with('>') || sent_.front() != nullptr) {
    return false;
  }
  if (frame.starts_with('+') && !frame.starts_with("+OK")) {  // a line of MONITOR's
    if (listener != nullptr) listener->on_frame(*this, frame);
    return true;
  }
  const bool first = login_.asking;
  if (first) listener_login()->on_reply(login_, frame, worker_.now_ms());
  if (first && (frame.starts_with('+') || frame.starts_with('-'))) return true;
  sent_.pop();
  finish_said(frame);
  return true;
}

}  // namespace azimuth::shards
