#include "proxy/control/reload/password_trial.h"

#include <utility>
#include <vector>

#include "session/own_command.h"

namespace azimuth {

PasswordTrial::PasswordTrial(uv_loop_t* loop, const TlsContexts& tls, std::string password)
    : loop_(loop),
      access_{
          {}, std::move(password), [&tls](const Endpoint& each) { return tls.target(each); }, {}} {}

PasswordTrial::Verdict PasswordTrial::poll(const RedisSettings& redis) {
  if (verdict_ == Verdict::kTake) return verdict_;
  access_.username = redis.username;
  // Allow two extra seconds, because poll() runs only once a second.
  access_.timeout = seconds(2) + milliseconds(redis.connect_timeout_ms);
  if (!server_ || server_->endpoint() != redis.address) {
    PolledServer::Hooks hooks;
    hooks.questions = [](const Endpoint&, bool) { return std::vector{own_request({"PING"})}; };
    hooks.on_round = [this](const PolledServer&, const PolledServer::Round&) {
      verdict_ = Verdict::kTake;
    };
    hooks.on_trouble = [this](const PolledServer&, Contact contact, const std::string& why) {
      // If Redis has rejected the password, keep that verdict while Redis is down or restarting.
      const bool undecided = contact != Contact::kRefuses && verdict_ == Verdict::kRefused;
      if (contact == Contact::kSilent || undecided) return;
      verdict_ = why.starts_with("WRONGPASS") ? Verdict::kRefused : Verdict::kTake;
    };
    server_ = std::make_unique<PolledServer>(loop_, redis.address, access_, std::move(hooks));
  }
  server_->poll();
  return verdict_;
}

}  // namespace azimuth
