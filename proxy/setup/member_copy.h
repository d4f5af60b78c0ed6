// Gives a joining machine the settings of a member, with this machine's addresses.
// health/operations/join_question.h decides which values are copied.
//
// Invariant: no port is open on more addresses than the member's, or is guarded less. Where nothing
// here corresponds to an address of the member, the port gets a local one. Errors are thrown as
// Refusal. Pure.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/operations/join_question.h"
#include "proxy/setup/plan.h"

namespace azimuth::setup {

// The member whose setup is copied.
struct CopiedMember {
  std::string name;       // for messages
  std::string announced;  // the IP address at which the other nodes reach it
  joining::Answer answer;
};

// What copy_member() needs to know of this machine, besides its plan.
struct ThisMachine {
  // The IP address that corresponds to the member's announced one. That is the one that this
  // machine advertises or, behind NAT, the one from which it reaches the cluster.
  std::string host;
  bool has_base_port = false;       // true if --base-port was given
  bool replaces_listeners = false;  // true with --sentinel-conf, which makes its own
  bool has_service = false;         // true if the node will run as azimuth.service
};

// Fills in `plan`, which already has this machine's paths and usual addresses. Returns sentences
// for the operator about what could not be copied as it is.
std::vector<std::string> copy_member(Plan& plan, const CopiedMember& member,
                                     const ThisMachine& machine);
// Returns the sentence that says why the member's DNS listener is not copied.
std::string without_dns(const std::string& why);

}  // namespace azimuth::setup
