// Turns a command into calls. examples/manual/commands.md says the same for users. Called on the
// thread that owns the client.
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

// A known command with the right number of arguments. The spans end with the call of run_command().
struct Command {
  ClientContext& context;
  Worker& worker;
  const Request& request;
  const CommandRow& row;
  std::span<const std::string_view> args;  // all of them, the name first
  std::span<const std::string_view> keys;
};

// Nothing: the command is for the home server.
std::optional<Step> run_command(const Command& command);

// everywhere.cpp: commands without a key that concern every shard. Nothing: this is none of them.
std::optional<Step> run_everywhere(const Command& command);
bool concerns_all_shards(const CommandRow& row);
// scan.cpp
Step scan(const Command& command);
// Sends a read such as KEYS to every server that holds keys now, which the map may not know yet.
Step read_all_keys(const Command& command, Join join);

// Goes in front of run_command() for a `row` that is null, a container or outside the table, and
// gives it one if the shards are to judge. Nothing: the command may go on.
std::optional<Step> admit_extra(ClientContext& context, const Request& request,
                                const CommandRow*& row);
// HIMPORT PREPARE, DISCARD and DISCARDALL.
Step change_fieldsets(const Command& command);

// --- steps that commands share
// For a command that the client's next one must wait for. False: replies are still outstanding.
bool alone_or_wait(ClientContext& context);
// Answers with an error of azimuth's, in the command's turn.
Step refuse_command(ClientContext& context, std::string_view reply);
// The same for a reply that is no error.
Step answer_command(const Command& command, std::string_view reply);
std::string too_many_keys(size_t most);
// Remembers the script of an EVAL. For an EVALSHA, adds its script to `needed` if that is known.
void note_script(const Command& command, std::vector<ScriptCache::Body>& needed);
// What EXEC and blocking commands answer when there is no result.
inline std::string_view nil_array(const Client& client) {
  return client.session.protocol == 3 ? "_\r\n" : "*-1\r\n";
}

}  // namespace azimuth::shards
