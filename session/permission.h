// ACL checks for the commands that azimuth answers itself. Redis never sees these commands, so
// azimuth first sends Redis a probe (a "question") as the client's user.
//
// The command is allowed only if the probe gets exactly the reply that a permitted user would get.
// It is denied if the reply is missing, dates from before the connection was made, or is
// unrecognised. For example, "unknown command" for a renamed command is a denial.
//
// A question is a harmless form of the same command, or of Redis's closest equivalent. It changes
// nothing and matches no client. The table of probes is in permission.cpp. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

struct AclQuestion {
  // The command to send. The views point into `args` or to literals.
  std::vector<std::string_view> words;
  // If true, the caller must send the probe inside MULTI, and then send DISCARD. Redis checks the
  // ACL when it queues a command, so the right is tested without running the command.
  bool queued = false;
};

// Returns the probe that tests the user's right to run `args`, a complete CLIENT or AZIMUTH
// command. If CLIENT is renamed, `args` and the question use the new name. Pass false for
// `has_failover` on Redis 6.0, where the right to REPLICAOF is checked instead of FAILOVER.
AclQuestion question_for(std::span<const std::string_view> args, bool has_failover = true);
// Whether `reply`, the complete reply to question_for(args), shows that the user is permitted.
bool says_yes(std::span<const std::string_view> args, std::string_view reply);
// Whether `reply` is an error that some question_for() provokes on purpose from a permitted user.
bool is_provoked_error(std::string_view reply);

// Returns the Redis setting that can restrict this command to local clients, or an empty view. This
// covers DEBUG, MODULE LOAD and CONFIG SET of a path. Azimuth must enforce that setting itself,
// because Redis sees azimuth as a local client. `command` is the real name with its subcommand,
// such as "config|set".
std::string_view local_only_setting(std::string_view command,
                                    std::span<const std::string_view> args);
// Like local_only_setting(), for a command whose real name is unknown because it may be renamed.
// MODULE and CONFIG are guessed from the arguments, but DEBUG has too many forms for that. So if
// Redis has no command named DEBUG (`debug_hidden`), almost any command is treated as DEBUG.
std::string_view local_only_setting_of_unnamed(std::span<const std::string_view> args,
                                               bool debug_hidden);
// `reply` is Redis's reply to CONFIG GET for a setting from local_only_setting(). Returns true if
// it shows that Redis treats local and remote clients alike.
bool is_same_for_all(std::string_view reply);

}  // namespace azimuth
