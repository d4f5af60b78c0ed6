// Parses Redis's RESP2 replies about its users, its settings, and the saves of its configuration
// files. Pure. Source: acl.c of Redis 6.0 to 8.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "health/config/record.h"
#include "health/config/store.h"

namespace azimuth::config {

// Nil is a reply with neither text nor elements.
struct Reply {
  std::string text = {};
  std::vector<Reply> elements = {};
  bool error = false;
};

// Converts a reply to ACL GETUSER into rules, one per line, that recreate the user after `reset`.
// Passwords appear as hashes. An unknown field becomes a kNotUnderstood rule. Returns nothing if
// there is no such user.
Value user_of(const Reply& reply);
// Returns the value in a reply to CONFIG GET of one setting, or nothing if there is no such
// setting.
Value setting_of(const Reply& reply);
// Counts the successful calls of `command`, such as "acl|save", in INFO commandstats.
std::uint64_t successes(std::string_view info, const std::string& command);
// Counts the saves and loads of Redis's files in INFO commandstats. Redis 6 does not count
// subcommands, so its counts are always zero. Without an ACL file, CONFIG REWRITE also saves the
// users.
Memory::Saves saves_of(std::string_view info, bool has_acl_file);
// Counts the changes of users and settings in INFO commandstats. Returns 0 for Redis 6, which does
// not count them.
std::uint64_t changes_of(std::string_view info);

}  // namespace azimuth::config
