// Tests how a listener presents itself as either a standalone Redis or a Redis Cluster.
// tests/e2e/shard_map_test.py checks the same with real Redis Cluster clients.
#include "router/emulated_mode.h"

#include <string>
#include <vector>

#include "session/reply_framer.h"
#include "tests/catch.h"

namespace azimuth::emulated_mode_test {
namespace {

TEST_CASE("emulated mode: INFO changes in its mode and nowhere else") {
  const std::string single =
      "#\r\nx:cluster_enabled:1\r\nserver_mode:standalone\r\ncluster_enabled:0\r\n";
  const std::string cluster =
      "#\r\nx:cluster_enabled:1\r\nserver_mode:cluster\r\ncluster_enabled:1\r\n";
  for (const std::string& text : {single, cluster}) {
    CHECK(emulated_info(text, EmulatedMode::kSingle) == single);
    CHECK(emulated_info(text, EmulatedMode::kCluster) == cluster);
    CHECK(emulated_info(text, EmulatedMode::kNone) == text);
  }
}

TEST_CASE("emulated mode: each subcommand of CLUSTER gets exactly one reply") {
  const std::vector<std::string_view> args = {"CLUSTER", "any", "key"};
  for (const CommandRow& row : all_commands()) {
    if (!row.name.starts_with("cluster|")) continue;
    for (const int protocol : {2, 3}) {
      const std::string reply =
          emulated_cluster_reply(row, args, {"id", tcp_endpoint("::1", 7)}, protocol);
      CAPTURE(reply);
      ReplyReader reader(reply);
      CHECK((reader.skip() && reader.at_end()));
    }
  }
}

}  // namespace
}  // namespace azimuth::emulated_mode_test
