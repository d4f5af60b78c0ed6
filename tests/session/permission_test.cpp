#include "session/permission.h"

#include "tests/catch.h"

namespace azimuth::permission_test {

namespace {

using Args = std::vector<std::string_view>;

std::string asked(const Args& args) {
  std::string text;
  for (const std::string_view word : question_for(args).words) {
    text += (text.empty() ? "" : " ") + std::string(word);
  }
  return text;
}

const std::string kNobody = "9223372036854775807";

}  // namespace

TEST_CASE("only the answer of one who may is a yes") {
  const std::vector<std::tuple<Args, std::string, std::string>> cases = {
      {{"CLIENT", "ID"}, "CLIENT ID", ":7\r\n"},
      {{"client", "getname"}, "client GETNAME", "$-1\r\n"},
      // This Redis was configured with `rename-command CLIENT kunde`.
      {{"kunde", "id"}, "kunde ID", ":7\r\n"},
      {{"CLIENT", "LIST"}, "CLIENT LIST TYPE master", "$0\r\n\r\n"},
      {{"CLIENT", "LIST", "TYPE", "normal"}, "CLIENT LIST TYPE normal", "$0\r\n\r\n"},
      {{"CLIENT", "SETNAME", "x"},
       "CLIENT SETNAME a b",
       "-ERR Client names cannot contain spaces, newlines or special characters.\r\n"},
      {{"CLIENT", "SETNAME", "x"}, "CLIENT SETNAME a b", "+OK\r\n"},
      {{"CLIENT", "UNBLOCK", "5"}, "CLIENT UNBLOCK 0", ":0\r\n"},
      {{"CLIENT", "REPLY", "OFF"}, "CLIENT REPLY ?", "-ERR syntax error\r\n"},
      {{"CLIENT", "TRACKING", "ON", "REDIRECT", "5"}, "CLIENT TRACKING ?", "-ERR syntax error\r\n"},
      {{"AZIMUTH", "SLOWLOG", "GET"}, "SLOWLOG GET 0", "*0\r\n"},
      {{"AZIMUTH", "SLOWLOG", "RESET"}, "SLOWLOG RESET", "+QUEUED\r\n"},
      {{"AZIMUTH", "MEMBERS"}, "HELLO 2", "*14\r\n"},
      {{"AZIMUTH", "ELECT", "FORCE", "a"}, "FAILOVER ?", "-ERR syntax error\r\n"},
  };
  for (const auto& [args, question, yes] : cases) {
    INFO(question);
    CHECK(asked(args) == question);
    CHECK(says_yes(args, yes));
    for (const std::string no :
         {"-NOPERM this user has no permissions\r\n", "-NOAUTH Authentication required.\r\n",
          "-ERR unknown command 'x', with args beginning with: \r\n",
          "-LOADING Redis is loading\r\n", "-CLUSTERDOWN azimuth: there is no primary\r\n",
          "-WRONGPASS invalid\r\n", ""}) {
      CHECK_FALSE(says_yes(args, no));
    }
  }
  CHECK(question_for(Args{"AZIMUTH", "SLOWLOG", "RESET"}).queued);
  const Args switchover = {"AZIMUTH", "SWITCHOVER"};
  CHECK(question_for(switchover, false).words == Args{"REPLICAOF", "azimuth", "?"});
  CHECK(says_yes(switchover, "-ERR value is not an integer or out of range\r\n"));
  CHECK(asked({"AZIMUTH", "STATUS"}) == "INFO");
  CHECK(says_yes(Args{"AZIMUTH", "STATUS"}, "-NOPERM this user has no permissions\r\n"));
  CHECK_FALSE(says_yes(Args{"AZIMUTH", "STATUS"}, "-NOAUTH Authentication required.\r\n"));
  // Even for an unknown subcommand, the command that azimuth sends to check the permission must not
  // be empty. Redis does not answer an empty command, so the next reply would be mistaken for the
  // answer.
  CHECK(asked({"AZIMUTH", "NOSUCH"}) == "AZIMUTH");
  CHECK_FALSE(says_yes(Args{"AZIMUTH", "NOSUCH"}, "+OK\r\n"));
}

TEST_CASE("CLIENT KILL is judged with all its options, and kills nobody") {
  CHECK(asked({"CLIENT", "KILL", "1.2.3.4:5"}) == "CLIENT KILL 0.0.0.0:0");
  CHECK(asked({"kunde", "KILL", "1.2.3.4:5"}) == "kunde KILL 0.0.0.0:0");
  CHECK(asked({"CLIENT", "KILL", "USER", "id", "ID", "5", "6", "SKIPME", "no"}) ==
        "CLIENT KILL USER id ID " + kNobody + " " + kNobody + " SKIPME no ID " + kNobody);
  CHECK(says_yes(Args{"CLIENT", "KILL", "ID", "5"}, ":0\r\n"));
  CHECK(says_yes(Args{"CLIENT", "KILL", "1.2.3.4:5"}, "-ERR No such client\r\n"));
  CHECK_FALSE(says_yes(Args{"CLIENT", "KILL", "USER", "x"}, "-ERR No such user 'x'\r\n"));
}

TEST_CASE("what Redis keeps for its own machine") {
  CHECK(local_only_setting("debug", Args{"DEBUG", "SLEEP", "1"}) == "enable-debug-command");
  CHECK(local_only_setting("module|load", Args{"MODULE", "LOAD", "x"}) == "enable-module-command");
  CHECK(local_only_setting("config|set", Args{"CONFIG", "SET", "hz", "9", "Dir", "/"}) ==
        "enable-protected-configs");
  CHECK(local_only_setting("config|set", Args{"CONFIG", "SET", "hz", "dir"}).empty());
  CHECK(is_same_for_all("*0\r\n"));
  CHECK(is_same_for_all("*2\r\n$20\r\nenable-debug-command\r\n$3\r\nyes\r\n"));
  CHECK_FALSE(is_same_for_all("*2\r\n$20\r\nenable-debug-command\r\n$5\r\nlocal\r\n"));
  CHECK_FALSE(is_same_for_all("-NOPERM this user has no permissions\r\n"));
}

}  // namespace azimuth::permission_test
