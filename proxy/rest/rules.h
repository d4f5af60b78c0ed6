// Which commands REST offers, what an error means in HTTP, and which requests may be repeated.
// Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "router/command_table.h"

namespace azimuth::rest {

// Returns true if the command may be used over REST. Returns false for commands that block, or
// whose effect belongs to a connection. `row` is the entry in the command table, or null for an
// unknown command.
bool is_offered(const CommandRow* row, std::span<const std::string_view> args);

// The outcome of a command. The values are ordered from best to worst.
enum class Trouble : uint8_t {
  kNone,
  kCommand,      // an error about the command itself
  kLogin,        // Redis no longer accepts the token
  kUnavailable,  // no Redis or no primary was reachable within hold_timeout_ms
  kInterrupted,  // a failover kept the command from running
  kUnconfirmed,  // the command ran, but no quorum has confirmed it
  kLost,         // the command may or may not have run
};

// Classifies `error`, which is the text of a RESP error without the leading '-'.
Trouble trouble_of(std::string_view error);
unsigned status_of(Trouble trouble);

// Whether running these RESP commands twice gives the same data and replies as running them once.
// Only unconditional assignments (such as a plain SET) followed by reads qualify.
bool is_idempotent(std::string_view commands);

}  // namespace azimuth::rest
