// Tests the setting redis.command, the command line with which azimuth starts its own redis-server.
#include <string>

#include "conf/settings.h"
#include "tests/catch.h"

namespace azimuth::command_test {
namespace {

SettingsResult with_redis(const std::string& keys) {
  return parse_settings("[[listen]]\naddress = \"127.0.0.1:6380\"\n[redis]\n" + keys, "file");
}

std::string only_error(const std::string& keys) {
  const SettingsResult result = with_redis(keys);
  REQUIRE(result.errors.size() == 1);
  return result.errors[0].message;
}

TEST_CASE("a command needs no address, and its words may be empty or repeated") {
  const SettingsResult result =
      with_redis(R"(command = ["redis-server", "--save", "", "--save", "60 1"])");
  REQUIRE(result.ok());
  CHECK(runs_redis(result.settings));
  CHECK(result.settings.redis->command.size() == 5);
  CHECK(to_string(result.settings.redis->address) == "unix:/var/lib/azimuth/redis/redis.sock");
}

TEST_CASE("a command is refused where azimuth cannot run it") {
  const std::string command = "command = [\"redis-server\"]\n";
  CHECK(only_error(command + "address = \"10.0.0.5:6379\"").find("this machine") != command.npos);
  CHECK(only_error(command + "address = \"127.0.0.1:1\"\ntls = true").find("TLS") != command.npos);
  CHECK(only_error(command + "[shards]\nnodes = [\"a:1\"]").find("one of them") != command.npos);
  CHECK(only_error("command = []").find("lacks its address") != command.npos);
}

TEST_CASE("a password in a command is not shown") {
  CHECK(only_error("command = \"redis-server --requirepass hush\"") ==
        "command takes a list of texts, not a text: write one such as command = "
        "[\"redis-server\"]");
  const auto changes =
      diff(with_redis(R"(command = ["redis-server"])").settings,
           with_redis(R"(command = ["redis-server", "--requirepass", "hush"])").settings);
  REQUIRE(changes.size() == 1);
  CHECK(changes[0] == SettingChange{"redis.command", "***", "***", true});
}

}  // namespace
}  // namespace azimuth::command_test
