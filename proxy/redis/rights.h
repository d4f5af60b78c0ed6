// Compares what two servers say of one user. Pure.
#pragma once

#include <string_view>

#include "health/config/redis_replies.h"
#include "proxy/base/reply_parser.h"

namespace azimuth {

config::Reply config_reply(const ParsedReply& reply);

// Whether two replies to ACL GETUSER, in RESP2, allow the same reads. Passwords, flags and channels
// do not count. Returns false if either reply is an error, or cannot be read. Servers of different
// versions may describe the same categories of commands in other words, and then the result is
// false, too.
bool allow_same_reads(std::string_view one, std::string_view other);

}  // namespace azimuth
