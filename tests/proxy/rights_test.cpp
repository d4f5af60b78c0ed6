// Tests the comparison of a user's rights at two servers, with replies recorded from real servers.
#include "proxy/redis/rights.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::rights_test {
namespace {

std::string bulk(const std::string& text) {
  return '$' + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

std::string list(const std::vector<std::string>& elements) {
  std::string reply = '*' + std::to_string(elements.size()) + "\r\n";
  for (const std::string& each : elements)
    reply += each.starts_with('*') && each != "*" ? each : bulk(each);
  return reply;
}

std::string at_7_0(const std::string& commands, const std::string& keys = "~*",
                   const std::string& selected = "-@all +del +set") {
  return list({"flags", list({"on"}), "passwords", list({}), "commands", commands, "keys", keys,
               "channels", "", "selectors",
               list({list({"commands", selected, "keys", "~x", "channels", ""})})});
}

}  // namespace

TEST_CASE("rights: each process of Redis 7.0 lists single commands in its own order") {
  const std::string user = at_7_0("-@all +@set +@keyspace -keys +lolwut -sort +memory|usage");
  CHECK(allow_same_reads(user, at_7_0("-@all +@set +@keyspace +memory|usage +lolwut -sort -keys",
                                      "~*", "-@all +set +del")));
  CHECK_FALSE(allow_same_reads(user, at_7_0("-@all +@set +@keyspace +lolwut -sort +memory|usage")));
}

TEST_CASE("rights: keys, selectors, and the order around a category count") {
  const std::string user = at_7_0("-@all +@read -get");
  CHECK_FALSE(allow_same_reads(user, at_7_0("-@all -get +@read")));
  CHECK_FALSE(allow_same_reads(user, at_7_0("-@all +@read -get", "~a*")));
  CHECK_FALSE(allow_same_reads(user, at_7_0("-@all +@read -get", "~*", "-@all +get")));
  CHECK_FALSE(allow_same_reads(user, "$-1\r\n"));
  CHECK_FALSE(allow_same_reads("-ERR no\r\n", "-ERR no\r\n"));
}

TEST_CASE("rights: the default user is the same at Redis 6.0, 6.2, 7.0 and Valkey 9.1") {
  const std::string none = list({}), all = list({"*"});
  const auto at_valkey = [&](const std::string& databases) {
    return list({"flags", list({"on", "nopass", "sanitize-payload"}), "passwords", none, "commands",
                 "+@all", "keys", "~*", "channels", "&*", "databases", databases, "selectors",
                 none});
  };
  for (const std::string& older :
       {list({"flags", list({"on", "allkeys", "allcommands", "nopass"}), "passwords", none,
              "commands", "+@all", "keys", all}),
        list({"flags", list({"on", "allkeys", "allchannels", "allcommands", "nopass"}), "passwords",
              none, "commands", "+@all", "keys", all, "channels", all}),
        list({"flags", list({"on", "nopass"}), "passwords", none, "commands", "+@all", "keys", "~*",
              "channels", "&*", "selectors", none})}) {
    CHECK(allow_same_reads(older, at_valkey("alldbs")));
    CHECK_FALSE(allow_same_reads(older, at_valkey("db=1")));
  }
}

}  // namespace azimuth::rights_test
