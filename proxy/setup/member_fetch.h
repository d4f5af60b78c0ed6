// Asks running members for their setup (health/operations/join_question.h), and fits it to this
// machine. Asking changes nothing in the cluster. The functions block, and run on the main thread.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "proxy/setup/member_copy.h"
#include "proxy/setup/survey.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// Returns the present setup of the member that has answered the survey, or else of another living
// one, with the token's edit if that still applies. Only if all that answer run 0.6.0 or older, it
// returns the setup that `token` describes.
// `password` is one more Redis password to try, or empty. Throws a Refusal if no member answers, or
// if the passwords are outdated.
CopiedMember fetch_member(const Token& token, const Survey& survey, const std::string& password);

// Calls copy_member(), and throws a Refusal unless this machine can listen on the resulting
// addresses. It goes without a DNS listener that it cannot open. `machine.host` is the address from
// which this machine reaches the cluster, and is used only if the advertised one is not local.
std::vector<std::string> copy_here(Plan& plan, const CopiedMember& member, ThisMachine machine);

// Returns the answer of the node at `local`, or else of another node of `token`. If none answers,
// the result is withheld, and has no values.
joining::Answer fetch_in_force(const Token& token, const Endpoint& local);

}  // namespace azimuth::setup
