// Tests which addresses a node advertises to clients, and the DNS answers that are built from those
// addresses.
#include "proxy/control/front_door.h"

#include <set>
#include <string>
#include <vector>

#include "proxy/control/dns/dns_zone.h"
#include "tests/catch.h"

namespace azimuth::front_door_test {
namespace {

std::string door_ip(int subnet, int host) {
  return {10, 0, static_cast<char>(subnet), static_cast<char>(host)};
}

// Returns three zones, "Z.0" to "Z.2", with the subnets 10.0.0.0/24 to 10.0.2.0/24. This node is in
// "Z.2".
Directory three_zones(int nodes_in_each) {
  Directory directory;
  for (int i = 0; i < 3 * nodes_in_each; ++i) {
    directory.others.push_back({"n" + std::to_string(i),
                                "Z." + std::to_string(i % 3),
                                true,
                                {{Service::kRedis, door_ip(i % 3, i / 3), 6380}}});
  }
  directory.self = directory.others.back();
  directory.others.pop_back();
  return directory;
}

DnsQuery query_for(const std::string& name, DnsType type = DnsType::kA) {
  DnsQuery query;
  query.name = name;
  query.type = type;
  return query;
}

DnsAnswer look_up_in(const Directory& directory, const DnsQuery& query,
                     const std::string& sender = door_ip(0, 99), std::uint32_t rotation = 0) {
  DnsSettings settings;
  settings.name = "Redis.Test.";
  return answer_dns_query(settings, directory, query, sender, rotation);
}

TEST_CASE("DNS: the nodes of the asker's zone take turns at the head of the answer") {
  const auto heads = [](const std::string& sender) {
    std::set<std::string> found;
    for (std::uint32_t rotation = 0; rotation < 6; ++rotation) {
      const DnsAnswer answer =
          look_up_in(three_zones(2), query_for("redis.test"), sender, rotation);
      REQUIRE(answer.answers.size() == 6);
      found.insert(answer.answers[0].data);
    }
    return found;
  };
  CHECK(heads(door_ip(1, 99)) == std::set{door_ip(1, 0), door_ip(1, 1)});
  // This client's address is in none of the zones' subnets, so the zone of the answering node comes
  // first.
  CHECK(heads(door_ip(100, 1)) == std::set{door_ip(2, 0), door_ip(2, 1)});
}

TEST_CASE("DNS: names, and what exists under them") {
  Directory directory = three_zones(1);
  directory.self.addresses.push_back({Service::kRedis, std::string(16, 1), 6380});
  CHECK(look_up_in(directory, query_for("redis.test", DnsType::kAaaa)).answers.size() == 1);
  CHECK(look_up_in(directory, query_for("z-1.zone.redis.test")).answers.size() == 1);
  CHECK(look_up_in(directory, query_for("redis.test", DnsType::kAxfr)).code == DnsCode::kRefused);
  for (const std::string parent : {"_tcp", "zone", "node", "ns"}) {
    CHECK(look_up_in(directory, query_for(parent + ".redis.test")).code == DnsCode::kNoError);
  }
  directory.others[1].serving = false;
  CHECK(look_up_in(directory, query_for("redis.test", DnsType::kSrv)).answers ==
        std::vector{srv_record("redis.test", 0, 6380, "n0.node.redis.test"),
                    srv_record("redis.test", 1, 6380, "n2.node.redis.test")});
}

TEST_CASE("DNS: a response is marked as truncated only if answers are missing") {
  const auto truncated = [](int nodes_in_each, const DnsQuery& query, DnsTransport transport) {
    const DnsAnswer answer = look_up_in(three_zones(nodes_in_each), query);
    return (encode_dns_response(query, answer, transport)[2] & 2) != 0;
  };
  DnsQuery query = query_for("redis.test", DnsType::kSrv);
  // The answer fits because some additional records are left out.
  CHECK_FALSE(truncated(4, query, DnsTransport::kUdp));
  CHECK(truncated(8, query, DnsTransport::kUdp));
  CHECK_FALSE(truncated(8, query, DnsTransport::kTcp));
  query.udp_bytes_max = kDnsDatagramBytesMax;
  CHECK_FALSE(truncated(8, query, DnsTransport::kUdp));
}

TEST_CASE("a node lists only addresses that other machines can reach") {
  const std::vector<Endpoint> listeners = {tcp_endpoint("127.0.0.1", 1), unix_endpoint("/s"),
                                           tcp_endpoint("::", 2), tcp_endpoint("0.0.0.0", 3),
                                           tcp_endpoint("0.0.0.0", 4)};
  Settings settings;
  settings.listen.resize(listeners.size());
  settings.listen[4].advertise = tcp_endpoint("10.0.9.9", 5);
  settings.listen[4].tls_cert_file = "c";
  settings.cluster.emplace();
  settings.peer.emplace().advertise = tcp_endpoint("10.0.1.5", 7380);
  // So far the node has neither a Redis nor a vote. That makes it a sidecar, and sidecars are not
  // advertised.
  CHECK(listed_addresses(settings, listeners).empty());

  settings.redis.emplace();
  const DirectoryEntry entry{"n", "z", true, listed_addresses(settings, listeners)};
  CHECK(entry.addresses == std::vector<ServiceAddress>{{Service::kRedis, door_ip(1, 5), 3},
                                                       {Service::kRedisTls, door_ip(9, 9), 5}});
  CHECK(decode_listing(encode_listing(entry, 19)).addresses == entry.addresses);
  CHECK(decode_listing(encode_listing(entry, 18)).addresses.size() == 1);
}

TEST_CASE("a listing carries host names while they fit") {
  const DirectoryEntry entry{"n", "z", true, {{Service::kRedis, door_ip(1, 5), 3, "a.test"}}};
  CHECK(decode_listing(encode_listing(entry, 16)).addresses == entry.addresses);
  const DirectoryEntry cramped = decode_listing(encode_listing(entry, 15));
  CHECK(cramped.addresses.at(0).named() == tcp_endpoint("10.0.1.5", 3));
}

TEST_CASE("a client's node is near it, is the same whoever is asked, and stays while it serves") {
  Directory directory = three_zones(2);
  const auto node = [&](const std::string& ip) {
    return *node_for(directory, Service::kRedis, ip);
  };
  CHECK(node(door_ip(1, 1)).id == "n4");
  std::set<std::string> in_subnet, anywhere;
  for (int host = 10; host < 100; ++host) {
    const std::string far = ip_of("10.244.0." + std::to_string(host));
    in_subnet.insert(node(door_ip(1, host)).id);
    const std::string id = *anywhere.insert(node(far).id).first;
    std::swap(directory.self, directory.others[static_cast<std::size_t>(host) % 5]);
    CHECK(node(far).id == id);
    directory.self.serving = false;
    CHECK((node(far).id == id) == (directory.self.id != id));
    directory.self.serving = true;
  }
  CHECK(in_subnet == std::set<std::string>{"n1", "n4"});
  CHECK(anywhere.size() == 6);
  CHECK(node_for(directory, Service::kRedisTls, door_ip(1, 1)) == nullptr);
}

TEST_CASE("no client is sent by chance to a witness, another region, or where it cannot follow") {
  Directory directory = three_zones(1);
  const auto named = [&] {
    std::set<std::string> ids;
    for (int host = 1; host < 100; ++host) {
      ids.insert(
          node_for(directory, Service::kRedis, ip_of("10.244.0." + std::to_string(host)))->id);
    }
    return ids;
  };
  directory.others[0].has_redis = false;
  CHECK(named() == std::set<std::string>{"n1", "n2"});
  SECTION("a region") {
    directory.others[1].region = "overseas";
    CHECK(node_for(directory, Service::kRedis, door_ip(1, 9))->id == "n1");
  }
  SECTION("a public address") { directory.self.addresses[0].ip = ip_of("203.0.113.5"); }
  SECTION("a host name") { directory.self.addresses[0].name = "a.test"; }
  CHECK(named() == std::set<std::string>{"n2"});
}

TEST_CASE("a node keeps serving through a failover, but not through a long outage or a drain") {
  Settings settings;
  settings.cluster.emplace();
  DirectoryBoard board;
  FrontDoor door(board, settings, {});
  const auto serves = [&](int at_s, bool ready, bool draining = false) {
    NodeReport report;
    report.ready = ready;
    report.draining = draining;
    door.refresh(Instant{} + seconds(at_s), report, nullptr);
    return board.read()->self.serving;
  };
  CHECK_FALSE(serves(1, false));
  CHECK(serves(2, true));
  CHECK(serves(10, false));
  CHECK(serves(12, false));
  CHECK_FALSE(serves(13, false));
  CHECK(serves(14, true));
  CHECK_FALSE(serves(14, false, true));
}

TEST_CASE("DNS: an avoided node is left out, unless the answer would be empty") {
  Directory directory = three_zones(1);
  directory.self.avoided = true;
  directory.self.addresses.push_back({Service::kRedisTls, door_ip(2, 0), 6381});
  const auto records = [&](const std::string& name, DnsType type = DnsType::kA) {
    return look_up_in(directory, query_for(name, type)).answers.size();
  };
  CHECK(records("redis.test") == 2);
  CHECK(records("z-2.zone.redis.test") == 2);
  CHECK(records("n2.node.redis.test") == 1);
  CHECK(records("_rediss._tcp.redis.test", DnsType::kSrv) == 1);
  for (DirectoryEntry& each : directory.others) each.serving = false;
  CHECK(records("redis.test") == 1);
}

TEST_CASE("an avoided node is named only on its own machine, or if no other node serves") {
  Directory directory = three_zones(1);
  directory.self.avoided = true;
  const auto named = [&](const std::string& ip) {
    return node_for(directory, Service::kRedis, ip)->id;
  };
  CHECK(named(door_ip(2, 9)) != "n2");
  CHECK(named(door_ip(2, 0)) == "n2");
  directory.others[0].region = "overseas";
  for (int host = 1; host < 20; ++host)
    CHECK(named(ip_of("10.244.0." + std::to_string(host))) == "n1");
  for (DirectoryEntry& each : directory.others) each.serving = false;
  CHECK(named(door_ip(2, 9)) == "n2");
}

}  // namespace
}  // namespace azimuth::front_door_test
