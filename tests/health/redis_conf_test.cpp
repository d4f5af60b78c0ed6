// Tests how azimuth builds the configuration file for a redis-server that it starts itself.
#include "health/config/redis_conf.h"

#include <algorithm>
#include <map>

#include "health/config/record.h"
#include "tests/catch.h"

namespace azimuth::redis_conf_test {
namespace {

Result<RedisCommand> command_of(const std::vector<std::string>& words,
                                const std::map<std::string, std::string>& files = {}) {
  return read_redis_command(words, [&](const std::string& path) -> Result<std::string> {
    if (!files.contains(path)) return system_fault("no " + path);
    return files.at(path);
  });
}

RedisPlan plan_of(bool member, const std::string& password = "") {
  RedisPlan plan{{}, "/data", member, "own"};
  plan.redis.address = unix_endpoint("/data/redis.sock");
  plan.redis.password = password;
  return plan;
}

bool has(const RedisConf& conf, const Directive& line) {
  return std::ranges::count(conf, line) > 0;
}

TEST_CASE("redis.command: a wrapper, the server, its file, then options") {
  const auto command = command_of({"numactl", "--interleave", "all", "/opt/valkey-server", "a",
                                   "--save", "--hz 20", "--x", "-1"},
                                  {{"a", "# a comment\r\n  TIMEOUT 5\r\ninclude b\n"},
                                   {"b", "aclfile c"},
                                   {"c", "user u ~a\"b"}});
  REQUIRE(command.ok());
  CHECK(command->program.size() == 4);
  CHECK(
      command->conf ==
      RedisConf{{"timeout", "5"}, {"user", "u", "~a\"b"}, {"save", ""}, {"hz", "20"}, {"x", "-1"}});
}

TEST_CASE("redis.command: a value may begin with dashes, except where Redis would not see it") {
  const auto command = command_of({"redis-server", "--requirepass", "--x9", "--save", "--daemonize",
                                   "--masterauth", "--", "--hz", "20"});
  REQUIRE(command.ok());
  CHECK(command->conf == RedisConf{{"requirepass", "--x9"},
                                   {"save", ""},
                                   {"daemonize"},
                                   {"masterauth", "--"},
                                   {"hz", "20"}});
}

TEST_CASE("redis.command: an option without its value does not swallow the next one") {
  CHECK_FALSE(command_of({"redis-server", "--masterauth", "--requirepass", "secret"}).ok());
  CHECK_FALSE(command_of({"redis-server", "--requirepass", "--dir", "/mnt/data"}).ok());
  const auto command = command_of({"redis-server", "--replicaof", "--requirepass", "secret"});
  REQUIRE(command.ok());
  CHECK(command->conf.back() == Directive{"requirepass", "secret"});
}

TEST_CASE("after a leave, a Redis follows its saved primary only once the fence is gone") {
  const Directive fence{"min-replicas-to-write", "999999"}, follow{"replicaof", "10.0.0.1", "6379"};
  CHECK(conf_after_leave({fence, follow}, {}, {}) == RedisConf{fence});
  CHECK(conf_after_leave({follow}, {}, {}) == RedisConf{follow});
}

TEST_CASE("after a leave, a file that still has the fence gets the cluster's users") {
  config::Record record;
  config::Memory memory;
  const auto put = [&](const config::Name& name, const config::Value& value) {
    const config::RecordVersion record_version = record.next_version(1);
    record.put(name, {value, record_version, record_version});
    return record_version;
  };
  const auto user = [](const char* name) { return config::Name{config::Kind::kUser, name}; };
  memory.set_process("run", "6.0");
  put(user("deleted"), std::nullopt);
  put({config::Kind::kForgotten, {}}, config::with_forgotten("", {user("forgotten")}, {1, 1}));
  put({config::Kind::kSetting, "appendonly"}, "yes");
  memory.set(user("edited"), {.applied = put(user("edited"), "off"), .kept = true});
  memory.set(user("changed"), {.applied = {1, 1}, .kept = true});
  put(user("changed"), "on\n#new\nresetchannels\n&*\n+get");

  RedisConf conf;
  for (const char* name : {"changed", "deleted", "forgotten", "edited", "local"})
    conf.push_back({"user", name, "on", ">old"});
  CHECK(conf_after_leave(conf, record, memory) == conf);
  conf.push_back({"min-replicas-to-write", "999999"});
  const Directive changed{"user", "changed", "reset", "on", "#new", "+get"};
  CHECK(conf_after_leave(conf, record, memory) == RedisConf{conf[3], conf[4], conf[5], changed});
}

TEST_CASE("redis.command: what cannot be read is an error") {
  CHECK_FALSE(command_of({"redis-server", "a"}, {{"a", "include a"}}).ok());
  CHECK_FALSE(command_of({"redis-server", "a", "b"}, {{"a", ""}}).ok());
  CHECK_FALSE(command_of({"redis-server", "-"}).ok());
  CHECK_FALSE(command_of({"redis-server", "--"}).ok());
  CHECK_FALSE(command_of({"redis-server", "missing"}).ok());
}

TEST_CASE("redis.conf: any bytes stay one value") {
  std::string bytes;
  for (int i = 0; i < 256; ++i) bytes += static_cast<char>(i);
  const RedisConf conf = {{"requirepass", bytes}, {"save", ""}, {"user", "u", ">" + bytes}};
  CHECK(*parse_conf(conf_text(conf), "file") == conf);
}

TEST_CASE("redis.conf: a user's name in quotes is azimuth's only in a file of an earlier release") {
  const std::string lines = "user \"a\" on\nuser \"b on\n";
  CHECK(*parse_conf(conf_text({}) + lines, "file") ==
        RedisConf{{"user", "\"a\"", "on"}, {"user", "\"b", "on"}});
  CHECK(*parse_conf("# Written by azimuth at each start, from\n" + lines, "file") ==
        RedisConf{{"user", "a", "on"}, {"user", "\"b", "on"}});
}

TEST_CASE("redis.conf: a user's own line returns while Redis describes that user as at its start") {
  const Directive own = {"user", "u", "+@read"}, described = {"user", "u", "+get"};
  const RedisConf planned = planned_conf({own}, plan_of(false));
  const RedisConf unchanged = users_as_planned(planned, planned, {described});
  CHECK(has(with_kept_changes(planned, planned, {described}, unchanged), own));
  for (const RedisConf& left : {RedisConf{{"user", "u", "off"}}, RedisConf{{"hz", "20"}},
                                RedisConf{described, {"acl-pubsub-default", "allchannels"}}}) {
    const RedisConf kept = with_kept_changes(planned, planned, left, unchanged);
    CHECK_FALSE(has(kept, own));
    CHECK(users_as_planned(planned, kept, {described}).empty());
  }
}

TEST_CASE("redis.conf: a requirepass that ACL SETUSER has overruled does not return") {
  const Directive described = {"user", "default", "on", "#2d71", "~*", "+@all"};
  const RedisConf planned = planned_conf({{"requirepass", "x"}}, plan_of(false));
  const RedisConf unchanged = users_as_planned(planned, planned, {described});
  const std::string overruled = GENERATE("", "y");
  CHECK(has(with_kept_changes(planned, planned, {{"requirepass", overruled}, described}, unchanged),
            described));
}

TEST_CASE("redis.conf: a member frees keys in the background, unless its user says otherwise") {
  const RedisConf conf = planned_conf({{"lazyfree-lazy-user-del", "no"}}, plan_of(true));
  CHECK(value_in(conf, "lazyfree-lazy-expire") == "yes");
  CHECK(value_in(conf, "lazyfree-lazy-user-del") == "no");
  CHECK(value_in(conf, "lazyfree-lazy-eviction").empty());
  CHECK(value_in(planned_conf({}, plan_of(false)), "lazyfree-lazy-expire").empty());
}

TEST_CASE(
    "redis.conf: an earlier release's lazy eviction ends, though CONFIG REWRITE has saved it") {
  const Directive lazy = {"lazyfree-lazy-eviction", "yes"};
  const RedisConf planned = planned_conf({}, plan_of(true)),
                  before = planned_conf({lazy}, plan_of(true));
  CHECK_FALSE(has(with_kept_changes(planned, before, before), lazy));
  CHECK(has(with_kept_changes(before, before, before), lazy));  // the operator's own line stays
}

TEST_CASE("redis.conf: only a member's replication is azimuth's") {
  const RedisConf users = {{"min-replicas-to-write", "0"}, {"replicaof", "a", "1"}, {"port", "0"}};
  const RedisConf member = planned_conf(users, plan_of(true));
  CHECK(value_in(member, "min-replicas-to-write") == "999999");
  CHECK(value_in(member, "replicaof").empty());
  CHECK(ignored_directives(users, plan_of(true)) ==
        std::vector<std::string>{"min-replicas-to-write", "replicaof"});
  CHECK(value_in(planned_conf(users, plan_of(false)), "replicaof") == "a");
}

TEST_CASE("redis.conf: a rewritten value stays until the user edits that directive") {
  const RedisConf before = planned_conf({{"hz", "20"}}, plan_of(true, "old"));
  const RedisConf left = {{"hz", "30"},           {"timeout", "9"},
                          {"requirepass", "set"}, {"user", "default", "on", "#1"},
                          {"port", "1"},          {"replicaof", "127.0.0.1", "1"}};
  const RedisConf same = with_kept_changes(before, before, left);
  CHECK(value_in(same, "hz") == "30");
  CHECK(value_in(same, "requirepass") == "set");
  CHECK(value_in(same, "port") == "0");
  CHECK(value_in(same, "min-replicas-to-write") == "999999");
  CHECK(with_kept_changes(before, before, same) == same);

  const RedisConf edited = with_kept_changes(planned_conf({}, plan_of(false, "new")), before, left);
  CHECK(value_in(edited, "hz").empty());
  CHECK(value_in(edited, "timeout") == "9");
  CHECK(value_in(edited, "requirepass") == "new");
  CHECK_FALSE(has(edited, left[3]));
  CHECK(value_in(edited, "replicaof").empty());
  CHECK(value_in(edited, "min-replicas-to-write").empty());
}

TEST_CASE("redis.command: CONFIG and INFO cannot be renamed") {
  CHECK_FALSE(command_of({"redis-server", "a"}, {{"a", "rename-command CONFIG \"\""}}).ok());
  CHECK_FALSE(command_of({"redis-server", "--rename-command", "info", "x"}).ok());
  CHECK(command_of({"redis-server", "--rename-command", "FLUSHALL", ""}).ok());
}

TEST_CASE("redis.conf: a line for the default user does not undo redis.password") {
  const Directive open = {"user", "default", "on", "nopass"};
  const Directive closed = {"user", "default", "on", "nopass", "resetpass", ">pw"};
  const Directive own = {"user", "default", "on", ">own"};
  RedisPlan plan = plan_of(true, "pw");
  CHECK(has(planned_conf({open}, plan_of(true)), open));
  CHECK(has(planned_conf({open}, plan), closed));
  CHECK(has(planned_conf({own}, plan), {"user", "default", "on", ">own", "resetpass", ">pw"}));
  plan.redis.username = "azimuth";
  CHECK(has(planned_conf({open}, plan), closed));
  CHECK(has(planned_conf({own}, plan), own));
  // The password is azimuth's own here. It must not be in `requirepass`, where CONFIG GET would
  // reveal it.
  CHECK_FALSE(has(planned_conf({own}, plan), {"requirepass", "pw"}));
  CHECK(has(planned_conf({}, plan), {"requirepass", "pw"}));
}

TEST_CASE("redis.conf: a new password leaves the default user's rewritten rights") {
  const Directive own = {"user", "default", "on", ">own", "+@all"};
  const RedisConf left = {{"requirepass", "old"}, {"user", "default", "#1", "-flushall"}};
  const auto after = [&](const RedisConf& users, const std::string& password) {
    return with_kept_changes(planned_conf(users, plan_of(false, password)),
                             planned_conf(users, plan_of(false, "old")), left);
  };
  for (const RedisConf& users : {RedisConf{}, RedisConf{own}}) {
    CHECK(has(after(users, "old"), left[1]));
    CHECK(has(after(users, "new"), {"user", "default", "#1", "-flushall", "resetpass", ">new"}));
    CHECK(value_in(after(users, "new"), "requirepass") == "new");
  }
  CHECK(has(after({}, ""), {"user", "default", "#1", "-flushall", "nopass"}));
  CHECK(has(after({own}, ""), own));
}

TEST_CASE("redis.conf: a directive is added only if an earlier start is known to have lacked it") {
  const RedisConf users{{"timeout", "5"}, {"hz", "10"}};
  CHECK(added_directives(users, planned_conf({users[0]}, plan_of(true))) ==
        std::set<std::string>{"hz"});
  CHECK(added_directives(users, planned_conf(users, plan_of(true))).empty());
  CHECK(added_directives(users, {}).empty());
}

TEST_CASE("redis.conf: only the user's own replicaof outlives a restart") {
  const RedisConf plain = planned_conf({}, plan_of(false));
  for (const char* name : {"replicaof", "slaveof"}) {
    CHECK(value_in(with_kept_changes(plain, plain, {{name, "old", "1"}}), name).empty());
    const RedisConf own = planned_conf({{name, "own", "1"}}, plan_of(false));
    CHECK(value_in(with_kept_changes(own, own, {{"replicaof", "old", "1"}}), name) == "own");
    CHECK(value_in(with_kept_changes(own, own, plain), name).empty());
  }
}

}  // namespace
}  // namespace azimuth::redis_conf_test
