// Passwords that a command reads from a node's settings, and sends to the node's admin address.
//
// While a node is down, any user of its machine may listen on its admin port. So such a password
// goes to a port of this machine only if the listener's user is root, runs the command, owns the
// node's data_dir, or can read the password's file anyway. A UNIX socket is guarded by its folder.
// The listener on another machine cannot be checked. Owned by the main thread.
#pragma once

#include <optional>
#include <string>

#include "conf/endpoint.h"

namespace azimuth {

struct SecretOrigin {
  std::string file = {};      // that holds the secret; empty if the environment has supplied it
  std::string data_dir = {};  // of the node
};

// Why a secret from `origin` must not be sent to `admin` now; empty if it may be. A secret
// without an origin was given by the operator for this command, and is always sent.
std::string why_withheld(const std::optional<SecretOrigin>& origin, const Endpoint& admin);

// Makes a password from the node's settings stand in for the environment variable `variable`. The
// variable itself wins, and so does an earlier call.
void offer_password(const char* variable, const std::string& password, SecretOrigin origin);
// As getenv(), for one request to `admin`. Null if an offered password is withheld.
const char* password_for(const char* variable, const Endpoint& admin);
// Why the last password_for() has withheld that password; empty if it has not.
std::string why_last_withheld(const char* variable);

}  // namespace azimuth
