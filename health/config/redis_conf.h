// The configuration file of a redis-server that azimuth runs (redis.command).
//
//   azimuth's defaults  <  the user's redis.conf  <  the user's arguments  <  what azimuth must set
//
// Invariants: later sources in this list override earlier ones. All four go into one flat file, so
// no password is on a command line and the user's files are never written. The lines that CONFIG
// REWRITE has put into that file are kept at the next start. The exceptions are `replicaof`,
// directives that the user has edited since, and the rewritten lines of ACL users that no client
// has changed. Pure. Source: config.c and acl.c of Redis 6.0 to 8.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/config/store.h"

namespace azimuth {

// One line of redis.conf: the directive's name in lower case, followed by its values.
using Directive = std::vector<std::string>;
using RedisConf = std::vector<Directive>;

// The user that azimuth logs in as when its Redis is not part of a cluster.
inline constexpr std::string_view kSupervisorUser = "azimuth-supervisor";
inline constexpr const char *kFenceDirective = "min-replicas-to-write", *kFenceReplicas = "999999";

struct RedisCommand {
  std::vector<std::string> program;  // the server, after any wrapper such as numactl
  // The directives from the server's file (with its includes and aclfile), followed by those from
  // the command line.
  RedisConf conf;
};
// Returns the text of a file, or of all files that match a pattern. A `-` is read as /dev/stdin.
using ReadFiles = std::function<Result<std::string>(const std::string& pattern)>;
// Parses a redis-server command line and the files that it names. `words` must not be empty. An
// error names the file and line, or the argument, but quotes no value. Renaming CONFIG or INFO is
// an error.
Result<RedisCommand> read_redis_command(const std::vector<std::string>& words,
                                        const ReadFiles& read);

struct RedisPlan {
  RedisSettings redis;  // a UNIX socket's path must be absolute here
  // The absolute path of Redis's default `dir`, unless `working_directory` is set.
  std::string directory;
  bool member = false;              // this Redis is a member of a cluster
  std::string supervisor_password;  // the password of kSupervisorUser; unused if `member` is set
  std::uint64_t memory_bytes = 0;   // the limit that azimuth and Redis share; 0: none
  // Set by `azimuth wrap` (health/config/stand_in.h): the absolute folder in which the server
  // would have started without azimuth. Redis keeps its data in that folder.
  std::string working_directory = {};

  // True under `azimuth wrap` outside a cluster. Redis must then save and exit as stock Redis does.
  bool as_stock() const { return !working_directory.empty() && !member; }
};
// Returns azimuth's defaults, then the operator's directives (`users`), then the directives that
// azimuth must set.
RedisConf planned_conf(const RedisConf& users, const RedisPlan& plan);
// Returns the names of the operator's directives (`users`) that planned_conf() leaves out, without
// duplicates.
std::vector<std::string> ignored_directives(const RedisConf& users, const RedisPlan& plan);

// Filters `described`, which holds the ACL users as Redis reports them after a start with `conf`.
// Keeps only the users whose `user` lines are the same in `conf` and `planned`.
RedisConf users_as_planned(const RedisConf& planned, const RedisConf& conf, RedisConf described);
// Returns the configuration to start with: `planned`, plus the changes that CONFIG REWRITE has
// saved. `before` and `unchanged` are the results of planned_conf() and users_as_planned() at the
// last start. `left` is the file as the last Redis left it. All three are empty at the first start.
RedisConf with_kept_changes(const RedisConf& planned, const RedisConf& before,
                            const RedisConf& left, const RedisConf& unchanged = {});
// Returns the names of the operator's directives (`users`) that the last start lacked. `before` is
// the result of planned_conf() at that start. If it is empty, no directive is known to be new.
std::set<std::string> added_directives(const RedisConf& users, const RedisConf& before);

// Adapts `conf` for a start after `azimuth leave`. Normally `leave` has rewritten the file, and
// `conf` is returned unchanged. If `conf` still blocks writes, that rewrite did not happen. Then:
// - The users of `record` replace the file's users. A user that an operator has edited stays.
// - `replicaof` is removed, because `leave` has not checked that the primary has all the data.
RedisConf conf_after_leave(RedisConf conf, const config::Record& record,
                           const config::Memory& memory);

struct DroppedRule {
  std::string user, rule;
  // True if the user was also disabled, because dropping the rule might have given it more rights.
  bool closes = false;
};
// Finds the ACL rule that made Redis fail to start, using Redis's `log`, and removes it from
// `conf`. Lines from `planned` are never changed. Redis refuses some rules that another version has
// written, and even a few that it wrote itself.
std::vector<DroppedRule> drop_refused_rule(RedisConf& conf, const RedisConf& planned,
                                           std::string_view log);

// Returns why azimuth refuses the ACL SETUSER command `args`, or "". Up to 7.0, Redis accepts
// `+select|0 +@all` as one rule and saves it unquoted, so the next start would load it as two
// rules.
std::string why_no_text(std::span<const std::string_view> args);
// Returns why azimuth refuses the CONFIG SET command `args` for a Redis that it runs outside a
// cluster, or "" if the command is allowed. `args` includes the words CONFIG and SET.
std::string why_supervised(std::span<const std::string_view> args);

// Returns the value of the last directive called `name`, or `otherwise` if there is none.
std::string value_in(const RedisConf& conf, std::string_view name, std::string_view otherwise = {});
// Whether a new client has to log in.
bool has_default_password(const RedisConf& conf);
// Whether `conf` blocks all writes by kFenceDirective, as a member's configuration does.
bool has_fence(const RedisConf& conf);
bool has_aof(const RedisConf& conf);
// Whether Redis takes periodic snapshots. It does unless the last `save` directive is `save ""`.
bool has_save_points(const RedisConf& conf);
// Whether Redis writes an AOF or snapshots. With neither, it restarts empty or with outdated data.
constexpr bool keeps_data(bool appends, bool saves) { return appends || saves; }

// Formats one line of the file, without the newline.
std::string directive_text(Directive line);
std::string conf_text(const RedisConf& conf);
// Parses the text of a redis.conf or an ACL file. Set `by_redis` if Redis or conf_text() wrote
// `text`: `user` and `requirepass` lines may then hold unquoted values. `file` is only for error
// messages.
Result<RedisConf> parse_conf(std::string_view text, const std::string& file, bool by_redis = true);

}  // namespace azimuth
