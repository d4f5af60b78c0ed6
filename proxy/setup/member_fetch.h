// Asks running members for their setup (health/operations/join_question.h). Asking changes nothing
// in the cluster. The functions block, and run on the main thread.
#pragma once

#include <string>

#include "conf/settings.h"
#include "proxy/setup/member_copy.h"
#include "proxy/setup/survey.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// Returns the present setup of the member that has answered the survey, or else of another living
// one. Only if all that answer run 0.6.0 or older, it returns the setup that `token` describes.
// `password` is one more Redis password to try, or empty. Throws a Refusal if no member answers, or
// if the passwords are outdated.
CopiedMember fetch_member(const Token& token, const Survey& survey, const std::string& password);

// Returns the cluster's values, from the node at `local` or else from another node of `token`. They
// are empty if no node tells them.
ClusterValues fetch_values(const Token& token, const Endpoint& local);

}  // namespace azimuth::setup
