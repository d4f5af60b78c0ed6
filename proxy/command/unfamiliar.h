// Commands that may block or leave state on their connection, for all that azimuth knows
// (examples/manual/commands.md). Called on the thread that owns the client.
#pragma once

#include <string_view>

#include "proxy/command/forwarding.h"

namespace azimuth {

// Whether the command must stay off shared connections. `name` is as the client has spelled it.
bool keeps_apart(const Worker& worker, const CommandRow& row, std::string_view name);

// The connection that the client has borrowed is never lent again. The client keeps it, unless it
// speaks REST, where no request builds on another.
void keep_connection(Client& client);

// ACL SETROLE or DELROLE (Valkey 9.2), which azimuth does not spread, in front of several servers.
bool is_role_at_one_of_several(const Settings& settings, const CommandRow& row);

}  // namespace azimuth
