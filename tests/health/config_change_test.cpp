// Tests which cluster-wide users and settings an ACL or CONFIG command changes, and which of these
// commands azimuth refuses.
#include "health/config/change.h"
#include "tests/catch.h"

namespace azimuth::config_change_test {

namespace {

using config::Kind;
using Names = std::vector<config::Name>;
using Words = std::vector<std::string>;

std::optional<config::Change> change(std::string_view command, std::vector<std::string_view> args) {
  return config::change_of(command, args);
}

std::string managed(std::string_view name) {
  const std::vector<std::string_view> args = {"CONFIG", "SET", "maxmemory", "1", name, "1"};
  return config::why_managed(args);
}

std::string hashed(std::string_view password) { return "h-" + std::string(password); }

// Returns why `ACL SETUSER azimuth RULES` would lock azimuth out, or "" if it would not.
std::string locked_out(const std::string& rules,
                       const std::string& user = "on\n#h-old\n~*\n+@all") {
  const Words words = config::split("ACL SETUSER azimuth " + rules, ' ');
  const Words judged = change("acl|setuser", {words.begin(), words.end()}).value().rules;
  Words known = config::passwords_in(judged);
  known.emplace_back("old");
  return config::why_locked_out(user, judged, known, hashed);
}

}  // namespace

TEST_CASE("ACL commands name the users that they change") {
  const auto set = change("acl|setuser", {"ACL", "SETUSER", "Ann", "on", "~k:*", "%R~r", "&c",
                                          "(+get", "-info", "~x)", "", "(-ping)", "+set"});
  CHECK(set.value().names == Names{{Kind::kUser, "Ann"}});
  CHECK(set.value().rules == Words{"on", "+set"});
  CHECK(change("acl|deluser", {"ACL", "DELUSER", "a", "b"}).value().names ==
        Names{{Kind::kUser, "a"}, {Kind::kUser, "b"}});
  CHECK(change("acl|load", {"ACL", "LOAD"}).value().all_users);
  CHECK(change("acl|save", {"acl", "save"}).value().names == Names{{Kind::kCommand, "ACL SAVE"}});
  CHECK_FALSE(change("acl|list", {"ACL", "LIST"}));
}

TEST_CASE("CONFIG SET shares a setting under the name that every version knows") {
  const auto set =
      change("config|set", {"CONFIG", "SET", "MaxMemory", "1", "dir", "/x", "busy-reply-threshold",
                            "2", "hash-max-listpack-entries", "3", "set-max-listpack-value", "4"});
  CHECK(set.value().names == Names{{Kind::kSetting, "maxmemory"},
                                   {Kind::kSetting, "lua-time-limit"},
                                   {Kind::kSetting, "hash-max-ziplist-entries"},
                                   {Kind::kSetting, "set-max-listpack-value"}});
}

TEST_CASE("CONFIG SET requirepass is a change of the default user") {
  const auto set = change("config|set", {"CONFIG", "SET", "requirepass", "pw"});
  CHECK(set.value().names == Names{{Kind::kUser, "default"}});
  CHECK(config::passwords_in(set.value().rules) == Words{"pw"});
  CHECK(change("config|set", {"CONFIG", "SET", "requirepass", ""}).value().rules.back() ==
        "nopass");
}

TEST_CASE(
    "protected mode forbids the step that lets everybody in, and the claim that it does not") {
  const auto defeats = [](const std::string& line, config::Protection now) {
    const Words words = config::split(line, ' ');
    const std::vector<std::string_view> args(words.begin(), words.end());
    return config::defeats_protection(words[0] + '|' + words[1], args, now);
  };
  CHECK(defeats("acl setuser default nopass", {}));
  CHECK(defeats("acl setuser default on", {.on = false, .nopass = true}));
  CHECK(defeats("config set protected-mode YES", {.mode = false, .nopass = true}));
  CHECK_FALSE(defeats("acl setuser default nopass", {.mode = false}));
  CHECK_FALSE(defeats("acl setuser default nopass", {.nopass = true}));
  CHECK_FALSE(defeats("acl setuser default off nopass", {}));
  CHECK_FALSE(defeats("acl setuser ann on nopass", {}));
  CHECK_FALSE(defeats("config set protected-mode yes requirepass x", {.nopass = true}));
}

TEST_CASE("a setting of one machine is neither shared nor refused") {
  for (const char* name : {"dir", "dbfilename", "logfile", "tls-cert-file", "tls-key-file-pass",
                           "unixsocket", "repl-timeout", "replica-priority", "server_cpulist"}) {
    INFO(name);
    CHECK_FALSE(change("config|set", {"CONFIG", "SET", name, "x"}));
    CHECK(managed(name).empty());
  }
}

TEST_CASE("memory, eviction, notifications, timeouts and persistence are shared and compared") {
  for (const char* name : {"maxmemory", "maxmemory-policy", "notify-keyspace-events", "timeout",
                           "appendonly", "appendfsync", "save"}) {
    INFO(name);
    CHECK(config::is_shared_setting(name));
    CHECK(config::is_compared_setting(name));
    CHECK(managed(name).empty());
  }
  CHECK(config::is_shared_setting("hz"));
  CHECK_FALSE(config::is_compared_setting("hz"));
}

TEST_CASE("a setting that azimuth manages is refused under each of its names") {
  for (const char* name : {"min-replicas-to-write", "min-slaves-max-lag", "masterauth",
                           "primaryauth", "slave-read-only", "replica-ignore-maxmemory"}) {
    CHECK_THAT(managed(name), Catch::StartsWith(std::string(name) + " is managed by azimuth"));
    CHECK_FALSE(config::is_shared_setting(name));
  }
  CHECK_FALSE(managed("MasterAuth").empty());
  // The name is still refused with a NUL and more text appended, because Redis reads it only up to
  // the NUL.
  CHECK_FALSE(managed(std::string_view("masterauth\0x", 12)).empty());
  CHECK_THAT(managed("port"), Catch::Contains("redis.address"));
  CHECK_THAT(managed("repl-backlog-size"), Catch::Contains("cluster.backlog_bytes_min"));
}

TEST_CASE("rules that would lock azimuth out are refused with the reason") {
  for (const char* rules : {"off", "OFF", "reset", "reset >new +@all"}) {
    CHECK_THAT(locked_out(rules), Catch::Contains("switched off"));
  }
  for (const char* rules : {"resetpass", "<old", "!h-old", "resetpass #h-new", ">new resetpass"}) {
    CHECK_THAT(locked_out(rules), Catch::Contains("none of its passwords"));
  }
  CHECK(locked_out("-INFO") == "it needs +info");
  CHECK(locked_out("-config") == "it needs +config|get +config|set");
  CHECK(locked_out("-acl|setuser") == "it needs +acl|setuser");
  for (const char* rules : {"-@all", "nocommands", "-@dangerous", "-@admin", "reset on >new"}) {
    CHECK_THAT(locked_out(rules), Catch::Contains("+replicaof"));
  }
  const Words deletes = change("acl|deluser", {"ACL", "DELUSER", "azimuth"}).value().rules;
  CHECK_FALSE(config::why_locked_out("on\nnopass\n+@all", deletes, {}, hashed).empty());
}

TEST_CASE("rules that leave azimuth its login and its commands are allowed") {
  for (const char* rules :
       {">new", "resetpass >new", ">new <old", "nopass", "#h-other", "off on", "-flushall",
        "-@write", "-@all +@all", "(-@all ~x)", "resetkeys", "reset on >new allcommands"}) {
    INFO(rules);
    CHECK(locked_out(rules).empty());
  }
  // Removing a right that the user never had does not count as a lock-out.
  CHECK(locked_out("-acl", "on\n#h-old\n-@all\n+info\n+config").empty());
}

TEST_CASE("azimuth logs in with the first password that its user accepts") {
  CHECK(config::passwords_in({">a", "on", "#h", ">b"}) == Words{"b", "a"});
  CHECK(config::password_for("on\n#h-a\n#h-b", {"c", "b", "a"}, hashed) == "b");
  CHECK(config::password_for("on\nnopass", {"a"}, hashed) == "");
  CHECK_FALSE(config::password_for("on\n#h-a", {"", "b"}, hashed));
}

}  // namespace azimuth::config_change_test
