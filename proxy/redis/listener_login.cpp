#include "proxy/redis/listener_login.h"

#include <algorithm>

#include "proxy/redis/handshake.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// Returns the index at which `error` starts to echo the request, which contains the secret. Returns
// npos if there is no echo.
size_t start_of_echo(std::string_view error, std::string_view secret) {
  constexpr size_t kTellingBytes = 8;
  const size_t arguments = error.find(", with args");
  if (secret.size() < kTellingBytes) return arguments;
  return std::min(arguments, error.find(secret.substr(0, kTellingBytes)));
}

}  // namespace

void ListenerLogin::set_secret(ListenerSecret secret) {
  newest_ = std::move(secret);
  refused_ = false;
}

bool ListenerLogin::may_connect(const LoginState& last, uint64_t now_ms) const {
  const uint32_t next = usable().number;
  return next != 0 && (!last.refused || next != last.tried || now_ms - last.tried_ms >= kPauseMs);
}

std::string_view ListenerLogin::begin(LoginState& state, uint64_t now_ms) const {
  state = {.accepted = 0, .tried = usable().number, .made_ms = now_ms, .tried_ms = now_ms};
  state.refused = state.tried == 0;
  return usable().text;
}

std::string ListenerLogin::on_reply(LoginState& state, std::string_view reply, uint64_t now_ms) {
  const bool renewal = std::exchange(state.asking, false);
  const bool newest = state.tried == newest_.number;
  state.refused = false;
  if (renewal ? reply.starts_with('+') : !reply.starts_with('-')) {
    state.accepted = state.tried;
    if (!newest || (!std::exchange(refused_, false) && proven_.number == newest_.number)) return {};
    proven_ = newest_;
    report_(newest_.number, {});
    return {};
  }
  const std::string_view error = reply.starts_with('-') ? error_text(reply) : "WRONGPASS";
  const size_t echo = start_of_echo(error, newest ? newest_.text : proven_.text);
  if (!renewal && echo == error.npos && !error.starts_with("WRONGPASS")) return {};
  state.refused = true;
  std::string why = echo != 0 ? std::string(error.substr(0, echo)) : "ERR";
  if (state.tried == proven_.number) proven_ = {};
  if (newest && (!std::exchange(refused_, true) || now_ms - reported_ms_ >= kPauseMs)) {
    reported_ms_ = now_ms;
    report_(newest_.number, why);
  }
  return why;
}

bool ListenerLogin::is_due(const LoginState& state, uint64_t now_ms) const {
  return state.accepted != newest_.number && !state.asking &&
         (state.tried != newest_.number || now_ms - state.tried_ms >= kPauseMs);
}

std::string ListenerLogin::renew(LoginState& state, std::string_view user, uint64_t now_ms) const {
  state.tried = newest_.number;
  state.tried_ms = now_ms;
  state.asking = true;
  return auth_request(user, newest_.text);
}

}  // namespace azimuth
