// Who may have what azimuth does itself. Redis does not see it, and yet its ACL decides: in front of
// each such command Redis is asked a question, as the client's user.
//
// The one rule: only the very answer that Redis gives to whoever may is a yes. An answer that does
// not come, that is older than the connection, or that nobody here knows, is a no. (A command that
// was renamed answers "unknown command": also a no.)
//
// A question is a form of the same command, or of the one of Redis's that does the like, which
// changes nothing and finds nobody. The table stands in permission.cpp. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

struct AclQuestion {
  std::vector<std::string_view> words;  // of a command; borrowed from `args`, or literals
  // Redis judges it when it is queued: asked inside MULTI, which is discarded.
  bool queued = false;
};

// `args` is the whole command: CLIENT or AZIMUTH, its subcommand, and so on. CLIENT stands there by
// the name that Redis gives it, and is asked by that. `has_failover`: not so Redis 6.0, where who
// may make it a replica may move the primary.
AclQuestion question_for(std::span<const std::string_view> args, bool has_failover = true);
// Is that the answer of one who may? `reply` is whole.
bool says_yes(std::span<const std::string_view> args, std::string_view reply);

// What Redis keeps for clients of its own machine where a setting of its says "local" (DEBUG, MODULE
// LOAD, CONFIG SET of a path): it takes azimuth for one. The name of that setting; empty: it is
// nothing of the kind. `command` is its real name, with a subcommand's ("config|set").
std::string_view local_only_setting(std::string_view command,
                                    std::span<const std::string_view> args);
// The same for a command whose real name is unknown, judged by its arguments. DEBUG has too many
// forms for that, so anything counts as DEBUG if `debug_hidden`: Redis has none by that name.
std::string_view local_only_setting_of_unnamed(std::span<const std::string_view> args,
                                               bool debug_hidden);
// CONFIG GET of that setting: does it treat the clients of all machines alike?
bool is_same_for_all(std::string_view reply);

}  // namespace azimuth
