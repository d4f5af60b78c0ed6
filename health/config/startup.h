// Compares the configuration that Redis gets only at startup, not by CONFIG SET: the number of
// databases, the modules and the names of commands. A replica that lacks any of these fails to
// apply its primary's writes.
// Invariants: nothing counts as missing if a server does not report it, or if only one of the two
// Redis versions has it. No server reveals a renamed command's new name. Pure. Sources: config.c
// and acl.c of Redis 6.0 to 8.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "health/config/redis_replies.h"

namespace azimuth::config {

struct Startup {
  // The facts that are compared, such as "databases" = "16". Members exchange these keys and
  // values, so their spelling must not change.
  std::map<std::string, std::string> facts;
  // Each module's path and arguments, which may be secret. Redis 6 does not report them.
  std::map<std::string, std::vector<std::string>> modules = {};
  std::uint64_t databases_used = 0;  // 1 + the number of the highest database that has keys
};

// startup_questions() returns read-only commands for Redis, and read_startup() parses their
// replies. An error or a missing reply leaves its facts unknown.
std::vector<std::vector<std::string>> startup_questions();
Startup read_startup(std::span<const Reply> replies);
// Returns what the server of `model` would have if it started without a configuration file.
Startup without_file(Startup model);

struct Difference {
  // The severity, in rising order. A kRemark cannot be judged, or is normal during an upgrade.
  // kExtra matters only once this Redis becomes the primary. kLack means that this Redis lacks
  // something that the other server has. kFatal means that this Redis cannot load the other's data.
  enum class Weight : std::uint8_t { kRemark, kExtra, kLack, kFatal };
  Weight weight = Weight::kRemark;
  // A message for the operator, without secrets. The message calls this Redis "it", and names the
  // line to add to redis.conf.
  std::string text;
  std::string line = {};  // the redis.conf line that removes the difference; empty if unknown
  std::string file = {};  // a file that `line` needs, such as a module
};
using Differences = std::vector<Difference>;
// Returns how `own` differs from `model`, worst first. `name` is what the messages call `model`,
// such as "the primary".
Differences differences(const Startup& own, const Startup& model, const std::string& name);
// Returns a message about the Redis of `node` with the first few differences of at least the weight
// `least`; empty if there are none.
std::string summary(const std::string& node, const Differences& all, Difference::Weight least);

}  // namespace azimuth::config
