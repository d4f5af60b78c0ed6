// What a Redis has from its start, and CONFIG SET cannot give it: its databases, its modules and
// the names of its commands. A replica that lacks any of it fails to apply its primary's writes.
//
// Invariants: what a server does not tell, or only one of two versions has, is never a lack. No
// server tells a renamed command's new name. Pure. Sources: config.c and acl.c of Redis 6.0 to 8.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "health/config/redis_replies.h"

namespace azimuth::config {

struct Startup {
  // Members send these to each other, so their spelling stays.
  std::map<std::string, std::string> facts;
  // Each module's path and arguments, which may be secret. Redis 6 does not tell them.
  std::map<std::string, std::vector<std::string>> modules = {};
  std::uint64_t databases_used = 0;  // 1 + the highest that has keys
};

// Commands that change nothing, and what their replies say. Errors and missing replies say nothing.
std::vector<std::vector<std::string>> startup_questions();
Startup read_startup(std::span<const Reply> replies);
// The server of `model`, started without a file.
Startup without_file(Startup model);

struct Difference {
  // A remark cannot be judged, or is usual during an upgrade. An extra matters once this Redis is
  // the primary. With a fatal one it cannot load the data.
  enum class Weight : std::uint8_t { kRemark, kExtra, kLack, kFatal };
  Weight weight = Weight::kRemark;
  std::string text;       // calls the Redis "it", and names the line to add; holds no secret
  std::string line = {};  // of redis.conf, which ends the difference; empty if it is not known
  std::string file = {};  // that the line needs
};
using Differences = std::vector<Difference>;
// How `own` differs from `model`, the worst first. `name` is the model's: "the primary".
Differences differences(const Startup& own, const Startup& model, const std::string& name);
// The first few that weigh at least `least`, about the Redis of `node`; empty if there are none.
std::string summary(const std::string& node, const Differences& all, Difference::Weight least);

}  // namespace azimuth::config
