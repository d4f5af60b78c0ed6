// Tests the parsing of Redis's replies about its users and files.
#include <algorithm>

#include "health/config/redis_replies.h"
#include "tests/catch.h"

namespace azimuth::config_replies_test {

namespace {

using config::Reply;

Reply texts(const std::vector<std::string>& words) {
  Reply reply;
  for (const std::string& each : words) reply.elements.push_back({each});
  return reply;
}

Reply text(std::string words) { return {std::move(words)}; }

Reply fields(const std::vector<std::pair<std::string, Reply>>& named) {
  Reply reply;
  for (const auto& [name, field] : named)
    reply.elements.insert(reply.elements.end(), {{name}, field});
  return reply;
}

// Returns the user's rules, separated by commas.
std::string rules_of(const std::vector<std::pair<std::string, Reply>>& named) {
  std::string rules = config::user_of(fields(named)).value();
  std::ranges::replace(rules, '\n', ',');
  return rules;
}

}  // namespace

TEST_CASE("GETUSER of Redis 6.0 lists bare patterns, and repeats rules as flags") {
  CHECK(rules_of({{"flags", texts({"on"})},
                  {"passwords", texts({"3e", "ca"})},
                  {"commands", text("-@all +get")},
                  {"keys", texts({"k:*", "j"})}}) == "on,#3e,#ca,-@all,+get,~k:*,~j");
  CHECK(rules_of({{"flags", texts({"on", "allkeys", "allcommands", "nopass"})},
                  {"passwords", {}},
                  {"commands", text("+@all")},
                  {"keys", texts({"*"})}}) == "on,nopass,+@all,~*");
}

TEST_CASE("GETUSER of Redis 6.2 and of Redis 7 give the same rules for the same user") {
  const std::string rules = "on,nopass,+@all,~*,resetchannels,&*";
  CHECK(rules_of({{"flags", texts({"on", "allkeys", "allchannels", "allcommands", "nopass"})},
                  {"passwords", {}},
                  {"commands", text("+@all")},
                  {"keys", texts({"*"})},
                  {"channels", texts({"*"})}}) == rules);
  CHECK(rules_of({{"flags", texts({"on", "nopass", "sanitize-payload"})},
                  {"passwords", {}},
                  {"commands", text("+@all")},
                  {"keys", text("~*")},
                  {"channels", text("&*")},
                  {"selectors", {}}}) == rules);
}

TEST_CASE("each selector of Redis 7 is one rule") {
  const Reply first = texts({"commands", "-@all +set", "keys", "~x", "channels", ""});
  const Reply second = texts({"commands", "-@all +del", "keys", "%W~y", "channels", "&c"});
  CHECK(rules_of({{"flags", texts({"off", "skip-sanitize-payload"})},
                  {"passwords", {}},
                  {"commands", text("-@all +@read")},
                  {"keys", text("%R~r:* ~j")},
                  {"channels", text("")},
                  {"selectors", {{}, {first, second}}}}) ==
        "off,skip-sanitize-payload,-@all,+@read,%R~r:*,~j,resetchannels,"
        "(-@all +set ~x resetchannels),(-@all +del %W~y resetchannels &c)");
}

TEST_CASE("a description that Redis would read as another user is put in other words") {
  CHECK(rules_of({{"keys", text("~* %W~app:*")}}) == "%RW~*,%W~app:*");
  CHECK(rules_of({{"databases", text("")}, {"roles", texts({"a", "b"})}}) == "resetdbs,role=a,b");
  CHECK(rules_of({{"databases", text("db=1")}, {"roles", {}}}) == "db=1");
  CHECK(rules_of({{"selectors", {{}, {texts({"keys", "~it's"})}}}}) == "(\"~it's\")");
}

TEST_CASE("what azimuth does not understand in a description gives a rule that Redis refuses") {
  for (const Reply& field : {text(""), text("~*"), texts({"*"})}) {
    CHECK(rules_of({{"quota", field}}).starts_with("azimuth-cannot-copy:quota:"));
  }
  CHECK(rules_of({{"quota", text("1")}}) != rules_of({{"quota", text("2")}}));
  for (const char* commands : {"+select|0 allkeys", "+select|0\n+set"}) {
    const std::string rules = rules_of({{"commands", text(commands)}});
    CHECK(rules.find("azimuth-cannot-copy:commands:") != rules.npos);
    CHECK((rules.find("allkeys") == rules.npos && rules.find("+set") == rules.npos));
  }
}

TEST_CASE("the order in which a user got its passwords makes no difference") {
  CHECK(rules_of({{"flags", texts({"on"})}, {"passwords", texts({"ca", "3e"})}}) == "on,#3e,#ca");
}

TEST_CASE("a user or setting that Redis does not have is nothing, and an empty setting is not") {
  CHECK_FALSE(config::user_of({}));
  CHECK_FALSE(config::user_of({"NOPERM", {}, true}));
  CHECK_FALSE(config::setting_of({}));
  CHECK(config::setting_of(texts({"save", ""})) == "");
  CHECK(config::setting_of(texts({"maxmemory", "100"})) == "100");
}

TEST_CASE("saves are the calls that did not fail, and CONFIG REWRITE saves users without a file") {
  using Saves = config::Memory::Saves;
  const std::string info =
      "# Commandstats\r\n"
      "cmdstat_acl|save:calls=3,usec=90,usec_per_call=30.00,rejected_calls=9,failed_calls=1\r\n"
      "cmdstat_acl|load:calls=4,usec=90,usec_per_call=22.50,rejected_calls=0,failed_calls=0\r\n"
      "cmdstat_config|rewrite:calls=1,usec=9,usec_per_call=9.00\r\n";
  CHECK(config::saves_of(info, true) == Saves{6, 1});
  CHECK(config::saves_of(info, false) == Saves{1, 1});
  CHECK(config::saves_of("# Commandstats\r\ncmdstat_acl:calls=5,usec=9\r\n", true) == Saves{});
}

}  // namespace azimuth::config_replies_test
