#include "proxy/net/host_addresses.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::host_addresses_test {

std::vector<SocketAddress> addresses_of(const std::vector<std::string>& hosts) {
  std::vector<SocketAddress> all;
  all.reserve(hosts.size());
  for (const std::string& host : hosts) all.push_back(peer_address(host + ":1"));
  return all;
}

TEST_CASE("a node announces the address of its name at which others reach its socket") {
  struct Row {
    std::string bound;
    std::vector<std::string> resolved;
    std::string announced;
  };
  const std::vector<Row> rows = {
      {"0.0.0.0", {"[fd00::1]", "10.0.0.1", "10.0.0.2"}, "10.0.0.1"},
      {"0.0.0.0", {"127.0.1.1", "10.0.0.1"}, "10.0.0.1"},
      {"0.0.0.0", {"[fd00::1]", "127.0.1.1"}, "127.0.1.1"},
      {"0.0.0.0", {"[fd00::1]"}, "[fd00::1]"},
      {"[::]", {"10.0.0.1", "[fd00::1]"}, "[fd00::1]"},
      {"[::]", {"[::1]", "[fe80::1]", "10.0.0.1"}, "10.0.0.1"},
      {"10.0.0.2", {"10.0.0.1", "10.0.0.2"}, "10.0.0.2"},
      {"10.0.0.2", {"[2001:db8::1]", "192.0.2.1"}, "192.0.2.1"},  // behind NAT
      {"127.0.1.1", {"10.0.0.1", "127.0.1.1"}, "127.0.1.1"},
  };
  for (const Row& row : rows) {
    INFO(row.bound);
    const SocketAddress chosen =
        address_to_announce(addresses_of(row.resolved), peer_address(row.bound + ":2"));
    CHECK(address_text(chosen, false) == row.announced + ":1");
  }
}

TEST_CASE("a seed's other family counts only if it has no address in the node's own") {
  const SocketAddress own = peer_address("10.0.0.1:1");
  const auto both = addresses_of({"[fd00::2]", "10.0.0.2", "10.0.0.3"});
  CHECK(addresses_to_gossip_with(both, own) == std::vector{both[1], both[2]});
  CHECK(addresses_to_gossip_with({both[0]}, own) == std::vector{both[0]});
}

}  // namespace azimuth::host_addresses_test
