// Turns a command into calls. examples/manual/reference/commands.md describes the resulting
// behaviour for users. Called on the thread that owns the client.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/command/forwarding.h"
#include "proxy/shards/joins.h"

namespace azimuth::shards {

struct ClientContext;

// A known command with the right number of arguments. The spans are valid only until run_command()
// returns.
struct Command {
  ClientContext& context;
  Worker& worker;
  const Request& request;
  const CommandRow& row;
  std::span<const std::string_view> args;  // All words of the command, starting with its name.
  std::span<const std::string_view> keys;
};

// Runs the command at the shards. Returns nullopt if the ordinary data path should send it to the
// home server (the primary that answers commands without keys).
std::optional<Step> run_command(const Command& command);

// Runs a keyless command that concerns every shard. Returns nullopt for other commands. Defined in
// everywhere.cpp.
std::optional<Step> run_everywhere(const Command& command);
bool concerns_all_shards(const CommandRow& row);
// Runs one step of a SCAN over all shards. Defined in scan.cpp.
Step scan(const Command& command);
// Sends a read such as KEYS to every server that holds keys now, even if the slot map does not show
// that yet.
Step read_all_keys(const Command& command, Join join);

// Prepares a command that azimuth's built-in command table may lack. Call before run_command() if
// the table row `row` is null, has subcommands, or is not built in. Sets `row` to a generic row if
// an unknown command should go to a shard. Returns nullopt if the caller should continue with the
// command.
std::optional<Step> admit_extra(ClientContext& context, const Request& request,
                                const CommandRow*& row);
// Runs HIMPORT PREPARE, DISCARD or DISCARDALL, which change a connection's named lists of hash
// fields (fieldsets).
Step change_fieldsets(const Command& command);

// --- steps that commands share
// Call before a command that must be the client's only outstanding one. Returns false, and makes
// the client wait, if earlier replies are outstanding.
bool alone_or_wait(ClientContext& context);
// Answers with a locally generated error, after the replies to earlier commands.
Step refuse_command(ClientContext& context, std::string_view reply);
// Like refuse_command(), for a reply that is not an error.
Step answer_command(const Command& command, std::string_view reply);
std::string too_many_keys(size_t most);
// Remembers the script of an EVAL. For an EVALSHA, adds its script to `needed` if azimuth knows the
// script.
void note_script(const Command& command, std::vector<ScriptCache::Body>& needed);
// What EXEC and blocking commands answer when there is no result.
inline std::string_view nil_array(const Client& client) {
  return client.session.protocol == 3 ? "_\r\n" : "*-1\r\n";
}

}  // namespace azimuth::shards
