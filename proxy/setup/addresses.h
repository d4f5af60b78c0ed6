// This machine's addresses. Nothing here sends a packet. Owned by the main thread.
#pragma once

#include <string>

#include "conf/endpoint.h"

namespace azimuth::setup {

// The address that other machines most likely reach: that of the default route's interface, or of
// any other; IPv4 before IPv6; 127.0.0.1 if there is none.
std::string likely_address();
// The address from which this machine sends to `peer`; likely_address() if there is no route.
std::string address_towards(const Endpoint& peer);
// Also true for a name that does not resolve.
bool is_this_machine(const Endpoint& endpoint);
// Throws a Refusal if a node could not listen there by TCP, or with `udp` by UDP.
void check_free(const Endpoint& endpoint, bool udp, const std::string& way_out = {});

}  // namespace azimuth::setup
