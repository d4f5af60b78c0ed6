// CLIENT and COMMAND at a Sentinel listener. Libraries greet a Sentinel as they greet any server,
// and some give up at an error. So every subcommand that affects only the connection itself is
// accepted.
//
// `args` is the whole command, and the result is the whole reply. Pure.
#pragma once

#include <string>

#include "proxy/command/handlers.h"

namespace azimuth {

// Answers CLIENT. `session` is the connection's state, and `self` holds the other fields for CLIENT
// INFO.
std::string sentinel_client_reply(Args args, Session& session, ClientDescription self);
// Answers COMMAND. `protocol` is the client's RESP version, 2 or 3.
std::string sentinel_commands_reply(Args args, int protocol);

}  // namespace azimuth
