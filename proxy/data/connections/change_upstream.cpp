#include "proxy/data/connections/change_upstream.h"

#include <utility>

#include "proxy/data/worker.h"

namespace azimuth {

void ChangeUpstream::ask(std::string_view request, Then then) {
  thens_.push_back(std::move(then));
  send(own_entry(Topic::kAwaited, worker_.now_us()), {}, request);
}

void ChangeUpstream::dial() { dial_server(peer_address(server_.peer), server_.redis); }

void ChangeUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting == Greeting::kAccepted) return become_ready();
  // If the server refuses the login, every pending request gets that error as its reply.
  if (greeting == Greeting::kWrongPassword || greeting == Greeting::kNeedsLogin) {
    for (const auto& then : std::exchange(thens_, {})) then(error_text(reply), reply);
  }
  lost(error_text(reply), false);
}

void ChangeUpstream::take_answer(const Entry&, const std::string& text) {
  const auto then = std::move(thens_.front());
  thens_.pop_front();
  then(text.starts_with('-') ? error_text(text) : std::string_view(), text);
}

void ChangeUpstream::lost(std::string_view why, bool) {
  for (const auto& then : std::exchange(thens_, {})) then(why, {});
  close();
}

void ChangeUpstream::on_tick(uint64_t now_ms) {
  check_deadline(now_ms, true);
  if (is_stuck(worker_.settings().hold.timeout_ms)) {
    lost("no answer within hold_timeout_ms", false);
  }
}

}  // namespace azimuth
