// Reads what Redis says of its users and files, in RESP2. Pure. Source: acl.c of Redis 6.0 to 8.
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

// The reply to ACL GETUSER as rules that make the same user after `reset`, one a line. Passwords
// are hashes. A field that azimuth does not know gives a rule of kNotUnderstood. Nothing if there
// is no such user.
Value user_of(const Reply& reply);
// The reply to CONFIG GET of one setting.
Value setting_of(const Reply& reply);
// From INFO commandstats. Redis 6 does not count subcommands, so there it is always zero. Without
// an ACL file, CONFIG REWRITE saves the users, too.
Memory::Saves saves_of(std::string_view info, bool has_acl_file);
// From the same: how often users or settings were changed. Zero if Redis does not count that.
std::uint64_t changes_of(std::string_view info);

}  // namespace azimuth::config
