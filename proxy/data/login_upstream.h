// A connection that carries nothing but logins and questions about rights. It needs no lease.
// Without a primary it leads to this node's own Redis, once that may judge (judge.h).
//
// The one without an identity judges every client's AUTH. One with an identity asks on behalf of
// that user, and sleeps between questions. The handshake of the default user's shows whether
// clients may come in without AUTH (login_rule.h). Owned by one worker.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/data/upstream.h"

namespace azimuth {

class LoginUpstream final : public Upstream {
 public:
  LoginUpstream(Backend& backend, Identity* identity) : Upstream(backend, identity, Role::kAuth) {}

  void retarget() override { follow_primary(true, !asleep_); }
  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void on_given_up() override;
  bool wanted() const override { return !asleep_; }
  bool asks_login_rule() const;

  bool asleep_ = false;  // disconnected on purpose until it is needed again
  uint64_t dialed_ms_ = 0;
};

}  // namespace azimuth
