// What `azimuth doctor` asks of every Redis, whoever manages it. The functions block.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "conf/settings.h"
#include "health/operations/findings.h"
#include "proxy/merge/redis.h"
#include "proxy/net/tls_context.h"

namespace azimuth {

// What one Redis has answered.
struct ServerAnswers {
  Findings trouble;  // why the server could not be examined, or not to the end
  bool logged_in = false;
  bool is_open = false;             // it needs no password
  bool is_managed = false;          // it offers no CONFIG, as a managed service does
  std::optional<RedisSight> sight;  // unset if it has not answered INFO
  std::string info;                 // the reply to INFO
  std::string ping;                 // the reply to PING, if INFO shows trouble with the disk
  std::string save, folder;         // its settings `save` and `dir`; empty if unknown
};

// Connects to `endpoint`, and calls `ask` with the connection. If connecting fails, or the
// connection breaks during `ask`, adds a finding to `findings`. Any thread may call this.
void visit_server(const Endpoint& endpoint, const TlsTarget& tls, Findings& findings,
                  const std::function<void(merge::Redis&, const std::string& address)>& ask);

// Returns the reply to AUTH, or an empty reply if there is no password to send.
merge::Reply try_login(merge::Redis& redis, const std::string& user, const std::string& password);
// Returns nullopt if Redis refuses CONFIG GET, or lacks the setting.
std::optional<std::string> setting_at(merge::Redis& redis, const char* name);

// Logs in, and fills `answers`. Throws merge::Failure if the connection fails. Any thread may call
// this.
void ask_server(merge::Redis& redis, const Settings& settings, const std::string& address,
                ServerAnswers& answers);

// Completes `answers.sight` from /proc, and returns the findings without `answers.trouble`. The
// process changes its user for a moment, so no other thread may be running.
Findings judge_server(ServerAnswers& answers, const Settings& settings);

}  // namespace azimuth
