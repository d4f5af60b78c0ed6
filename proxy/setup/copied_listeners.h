// Gives this machine's addresses to the listeners that `join` copies from the inviter, the member
// that printed the token. `shift` is added to every port, for --base-port.
//
// Invariant: a listener without TLS is never moved to a network that the inviter's is not on. The
// functions block, and throw errors as Refusal. Owned by the main thread.
#pragma once

#include "proxy/setup/plan.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// Adapts plan.listeners. A listener whose address has no known counterpart here gets loopback.
void move_listeners(Plan& plan, const Token& token, int shift);
// Adapts plan.dns, or removes it and says why.
void move_dns(Plan& plan, const Token& token, int shift);

}  // namespace azimuth::setup
