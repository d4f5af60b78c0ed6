// Tests how ShardSurvey builds the slot map of a Redis Cluster when some servers have outdated
// views, are cut off, belong to another cluster or give wrong answers.
#include "health/shards/shard_survey.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "health/following/listed_replicas.h"
#include "session/reply_writer.h"
#include "tests/catch.h"

namespace azimuth::shard_survey_test {
namespace {

// Returns the line of CLUSTER NODES for server number `n`. For example, server 3 has the id "n3"
// and the port 3.
std::string nodes_line(int n, const std::string& slots, int epoch = 1,
                       const std::string& flags = "master -") {
  const std::string number = std::to_string(n);
  return "n" + number + " 10.0.0.1:" + number + "@9,host" + number + " " + flags + " 0 0 " +
         std::to_string(epoch) + " connected " + slots + "\n";
}

const std::string kOtherShards = nodes_line(2, "100-199") + nodes_line(3, "200-16383");
const std::string kBeforeFailover =
    nodes_line(1, "0-99") + kOtherShards + nodes_line(4, "", 1, "slave n1");
const std::string kAfterFailover =
    nodes_line(1, "", 1, "master,fail -") + kOtherShards + nodes_line(4, "0-99", 5);

std::vector<std::string> shard_replies(const std::string& nodes,
                                       const std::string& slots = "*0\r\n") {
  std::vector<std::string> replies = {"", slots, ""};
  append_bulk(replies[0], nodes);
  append_bulk(replies[2], "# Server\r\navailability_zone:told\r\n");
  return replies;
}

ShardSettings seeded_with(const std::vector<std::uint16_t>& ports) {
  ShardSettings settings;
  for (const std::uint16_t port : ports)
    settings.nodes.push_back({tcp_endpoint("10.0.0.1", port), "set"});
  return settings;
}

struct Surveyed {
  explicit Surveyed(const std::vector<std::uint16_t>& seeds = {1}) : survey(seeded_with(seeds)) {}

  void answer(const Endpoint& asked) {
    std::string nodes = odd.contains(asked.port) ? odd[asked.port] : common;
    if (nodes.empty()) return survey.on_trouble(asked, "", "Connection refused", now);
    const std::size_t own = nodes.find(":" + std::to_string(asked.port) + "@");
    if (own != std::string::npos) nodes.insert(nodes.find(' ', own) + 1, "myself,");
    survey.on_replies(asked, to_string(asked), shard_replies(nodes), now);
  }
  // Polls the servers `rounds` times, and advances the clock by a second after each round.
  void run(int rounds) {
    for (int i = 0; i < rounds; ++i, now = now + seconds(1)) {
      const std::vector<Endpoint> wanted = survey.wanted(now);
      most_asked = std::max(most_asked, wanted.size());
      for (const Endpoint& each : wanted) answer(each);
      survey.decide(now);
    }
  }
  Shard first() const { return survey.topology().shards->shards.at(0); }
  int home() const { return survey.topology().members.at(0).redis.port; }

  ShardSurvey survey;
  std::string common = kBeforeFailover;
  // CLUSTER NODES replies, by port, for the servers that do not answer with `common`. An empty
  // reply means that the server is down.
  std::map<int, std::string> odd;
  Instant now{1'000'000};
  std::size_t most_asked = 0;
};

TEST_CASE("shards: the map") {
  Surveyed site;
  site.common += nodes_line(5, "[7-<-n1]") + nodes_line(6, "", 0, "handshake -");
  site.run(2);
  const auto map = site.survey.topology().shards;
  REQUIRE(map->shards.size() == 4);
  CHECK(map->shards[3].primary.id == "n5");
  CHECK(site.first().primary.zone == "set");
  CHECK(site.first().replicas.at(0).zone == "told");

  SECTION("stays the same object") {
    site.run(3);
    CHECK(site.survey.topology().shards == map);
  }
  SECTION("keeps the slots of a failed primary, even without its address") {
    site.odd[1] = "";
    site.common = "n1 :0@0 master,fail,noaddr - 0 0 1 disconnected 0-99\n" + kOtherShards;
    site.run(1);
    CHECK((site.first().primary.id == "n1" && !site.first().primary.online));
    CHECK(site.first().primary.address.empty());
  }
  SECTION("believes a new replica before gossip has spread") {
    site.odd[5] = kBeforeFailover + nodes_line(5, "", 1, "slave n1");
    site.survey.suspect("n5");
    site.run(1);
    CHECK(site.first().replicas.size() == 2);
  }
  SECTION("ignores a server that claims another's slots") {
    site.odd[2] = nodes_line(1, "") + nodes_line(2, "0-199") + nodes_line(3, "200-16383");
    site.run(40);
    CHECK(site.survey.topology().shards == map);
  }
}

TEST_CASE("shards: a replica that has been failed for long is gone") {
  // Server 6 has just answered a ping, at the Unix time 10,000,000 ms.
  const auto with_ping_sent_at = [](std::int64_t ms) {
    return nodes_line(1, "0-99") + kOtherShards + "n4 10.0.0.1:4@9 slave,fail n1 " +
           std::to_string(ms) + " 1 1 disconnected\n" +
           "n6 10.0.0.1:6@9 slave n2 0 10000000 1 connected\n";
  };
  const bool listed = GENERATE(false, true);
  Surveyed site(listed ? std::vector<std::uint16_t>{1, 4} : std::vector<std::uint16_t>{1});
  site.odd[4] = "";
  site.common = with_ping_sent_at(10'000'000 - kServerGoneAfter.ms + 5000);
  site.run(2);
  CHECK(!site.first().replicas.at(0).gone);
  site.common = with_ping_sent_at(10'000'000);  // as after a restart of the other servers
  site.run(5);
  CHECK(site.first().replicas.at(0).gone == !listed);

  site.odd.clear();
  site.common = kBeforeFailover;
  site.run(3);
  CHECK(!site.first().replicas.at(0).gone);
  CHECK(site.survey.replica_pairs().at(0).returned == !listed);
}

TEST_CASE("shards: an old view does not turn a failover back") {
  Surveyed site;
  site.run(2);
  site.odd[3] = kAfterFailover;
  site.run(2);
  CHECK(site.first().primary.id == "n4");
  CHECK(site.survey.topology().shards->shards.size() == 3);
  CHECK(site.survey.topology().shards->replaced.at(0).id == "n1");
  site.odd[3] = "";
  site.run(20);
  CHECK(site.first().primary.id == "n4");

  SECTION("unless it is all that is left") {
    site.run(15);
    CHECK(site.first().primary.id == "n1");
  }
  SECTION("never if its server is cut off") {
    site.common = nodes_line(1, "0-99") + nodes_line(2, "100-199", 1, "master,fail? -") +
                  nodes_line(3, "200-16383", 1, "master,fail? -");
    site.run(15);
    CHECK(site.first().primary.id == "n4");
  }
}

TEST_CASE("shards: the home server is left at once, and returned to when it has settled") {
  Surveyed site({3});
  site.run(2);
  CHECK(site.home() == 1);
  for (int flap = 0; flap < 3; ++flap) {
    site.odd[1] = "";
    site.run(1);
    CHECK(site.home() == 2);
    site.odd.clear();
    site.run(3);
    CHECK(site.home() == 2);
  }
  site.run(3);
  CHECK(site.home() == 1);
  // Another server has taken over the address of server 1.
  site.odd[1] = "n9" + nodes_line(1, "").substr(2) + kOtherShards;
  site.run(1);
  CHECK(site.home() == 2);
  CHECK(site.first().primary.id == "n1");
  CHECK_THAT(site.survey.troubles().at("10.0.0.1:1"), Catch::Contains("answers as node n9"));
}

TEST_CASE("shards: a new server with the first slot does not become the home server") {
  Surveyed site({3}), late({3});
  site.run(2);
  for (Surveyed* each : {&site, &late}) {
    each->common = nodes_line(5, "0", 7) + nodes_line(1, "1-99") + kOtherShards;
    each->run(10);
    CHECK(each->home() == 1);
  }
  site.common = late.common = nodes_line(5, "0", 7) + nodes_line(1, "1-99", 9) +
                              nodes_line(2, "100-199", 8) + nodes_line(3, "200-16383", 10);
  site.run(10);
  // The home server (which answers commands without keys) is normally the primary with the lowest
  // epoch. Server 5 now has the lowest, but is passed over because it has only just joined.
  CHECK(site.home() == 2);
  site.run(3600);
  late.run(10);
  CHECK(site.home() == late.home());
}

TEST_CASE("shards: only an old primary that answers and has slots may be the near primary") {
  Surveyed site({3});
  const auto settled = [&site] {
    std::string ids;
    for (const ShardServer& each : site.survey.settled_primaries(site.now)) ids += each.id;
    return ids;
  };
  site.common = nodes_line(1, "0-99", 4) + kOtherShards + nodes_line(6, "");
  site.run(3);
  CHECK(settled() == "n2n3n1");
  site.common = nodes_line(5, "0", 7) + nodes_line(1, "1-99", 4) + kOtherShards + nodes_line(6, "");
  site.odd[2] = "";
  site.run(10);
  CHECK(settled() == "n3n1");
  site.run(3600);
  CHECK(settled() == "n3n1n5");
}

TEST_CASE("shards: seeds of two clusters") {
  Surveyed site({1, 9});
  SECTION("at the start, neither is served") {
    site.odd[9] = nodes_line(9, "0-16383");
    site.run(3);
    CHECK(site.survey.topology().shards == nullptr);
    CHECK_THAT(site.survey.topology().why, Catch::Contains("different clusters"));
    site.odd[1] = "";
    site.run(3);
    CHECK(site.survey.topology().shards == nullptr);
  }
  SECTION("a late one never takes over, but a cluster that is built anew does") {
    site.odd[9] = "";
    site.run(2);
    site.odd[9] = nodes_line(9, "0-16383", 99);
    site.common = "";
    site.run(40);
    CHECK(site.first().primary.id == "n1");
    CHECK_THAT(site.survey.troubles().at("10.0.0.1:9"), Catch::Contains("another cluster"));
    site.odd[1] = "new-" + nodes_line(1, "0-16383");
    site.run(1);
    CHECK(site.first().primary.id == "new-n1");
  }
}

TEST_CASE("shards: an endpoint that leads elsewhere is followed once the old cluster is gone") {
  Surveyed site({9});
  site.run(2);
  site.odd[9] = nodes_line(7, "0-16383");
  site.run(40);
  CHECK(site.first().primary.id == "n1");
  site.common = "";
  site.run(7);
  CHECK(site.first().primary.id == "n7");
}

TEST_CASE("shards: another cluster that gets one address during an outage is sent nothing") {
  Surveyed site;
  site.run(2);
  site.common = "";
  site.odd[1] =
      "other-" + nodes_line(1, "0-9") + nodes_line(7, "10-19") + nodes_line(8, "20-16383");
  site.run(40);
  CHECK((site.first().primary.id == "n1" && site.first().primary.address.empty()));
  CHECK(site.survey.topology().vacant());
  site.common = kBeforeFailover;
  site.odd.clear();
  site.run(2);
  CHECK(site.first().primary.address == "10.0.0.1:1");
}

TEST_CASE("shards: replicas are followed whose primaries were all replaced and forgotten unseen") {
  Surveyed site;
  site.common += nodes_line(5, "", 1, "slave n2") + nodes_line(6, "", 1, "slave n3");
  site.run(3);
  site.odd = {{1, ""}, {2, ""}, {3, ""}};
  site.common =
      nodes_line(4, "0-99", 4) + nodes_line(5, "100-199", 5) + nodes_line(6, "200-16383", 6);
  site.run(10);
  CHECK(site.first().primary.id == "n4");
}

TEST_CASE("shards: a primary whose address the seed has lost is found where the others list it") {
  Surveyed site({2});
  site.odd[2] = "n1 :0@0 master,noaddr - 0 0 1 disconnected 0-99\n" + kOtherShards;
  site.run(4);
  CHECK(site.first().primary.address == "10.0.0.1:1");
  CHECK(site.first().primary.online);
  site.odd[1] = "";
  site.run(2);
  CHECK_FALSE(site.first().primary.online);
}

TEST_CASE("shards: a large cluster takes few connections") {
  Surveyed site;
  site.common.clear();
  for (int n = 1; n <= 100; ++n) site.common += nodes_line(n, std::to_string(n));
  site.run(15);
  CHECK(site.survey.topology().shards->shards.at(98).primary.zone == "told");
  CHECK(site.most_asked == ShardSurvey::kWatched + ShardSurvey::kVisitsMax);
  CHECK(site.survey.wanted(site.now).size() == ShardSurvey::kWatched);
}

TEST_CASE("shards: CLUSTER SLOTS decides how all servers are addressed") {
  const auto hosts = [](const std::string& host) {
    const std::string slots = "*1\r\n*3\r\n:0\r\n:99\r\n*3\r\n" + host + "\r\n:1\r\n+n1\r\n";
    const auto view =
        read_shard_view(shard_replies(kBeforeFailover, slots), tcp_endpoint("asked", 1));
    return to_string(view->find("n1")->endpoint) + " " + to_string(view->find("n4")->endpoint);
  };
  CHECK(hosts("+10.0.0.1") == "10.0.0.1:1 10.0.0.1:4");
  CHECK(hosts("+host1") == "host1:1 host4:4");
  CHECK(hosts("+?") == "10.0.0.1:1 host4:4");
  CHECK(hosts("$-1") == "asked:1 asked:4");
}

TEST_CASE("shards: a view that cannot be true is refused") {
  for (const auto& [nodes, why] : {std::pair{nodes_line(1, ""), "no slots"},
                                   {nodes_line(1, "0-16384"), "malformed"},
                                   {nodes_line(1, "9-1"), "malformed"},
                                   {"n1 10.0.0.1:1 master", "malformed"},
                                   {nodes_line(1, "1") + nodes_line(1, "2"), "twice"},
                                   {nodes_line(1, "0-100") + kOtherShards, "two servers"}}) {
    const auto view = read_shard_view(shard_replies(nodes), {});
    REQUIRE(!view.ok());
    CHECK_THAT(view.error().message, Catch::Contains(why));
  }
}

TEST_CASE("a replica counts as unlinked only after a while, and while its primary answers") {
  Surveyed cluster;
  const auto is_linked_after = [&](int rounds, const std::string& status) {
    for (int i = 0; i < rounds; ++i) {
      cluster.survey.on_info(tcp_endpoint("10.0.0.1", 4),
                             "role:slave\r\nmaster_link_status:" + status + "\r\n", cluster.now);
      cluster.run(1);
    }
    return cluster.first().replicas.at(0).linked;
  };
  CHECK(is_linked_after(3, "up"));
  CHECK(is_linked_after(3, "down"));
  CHECK_FALSE(is_linked_after(3, "down"));
  CHECK(is_linked_after(1, "up"));
  CHECK_FALSE(is_linked_after(6, "down"));
  cluster.odd[1] = "";
  CHECK(is_linked_after(2, "down"));
}

}  // namespace
}  // namespace azimuth::shard_survey_test
