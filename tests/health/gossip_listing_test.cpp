// Tests which facts gossip takes from the records that other nodes pass on.
#include <string>

#include "health/gossip/gossip.h"
#include "health/gossip/gossip_packet.h"
#include "tests/catch.h"

namespace azimuth::gossip_listing_test {
namespace {

TEST_CASE("read leases survive records that release 0.5.0 has passed on") {
  const auto named = [](const std::string& id) {
    NodeRecord record;
    record.id = id;
    record.address = id + ":1";
    return record;
  };
  Gossip gossip(named("self"), {}, Instant{});
  NodeRecord node = named("new");
  const auto hear_directly = [&] {
    NodeRecord whole = node;
    whole.leases_reads = true;
    gossip.on_packet(Instant{}, node.address, GossipPacketWriter({}, whole).take(), 1);
    return gossip.find("new")->leases_reads;
  };
  const auto hear_from_older = [&] {
    GossipPacketWriter packet({}, named("old"));
    REQUIRE(packet.add(node, {}));
    gossip.on_packet(Instant{}, "old:1", packet.take(), 1);
    return gossip.find("new")->leases_reads;
  };
  CHECK_FALSE(hear_from_older());
  CHECK(hear_directly());
  ++node.version;
  CHECK(hear_from_older());
  ++node.boot;
  ++node.incarnation;
  CHECK_FALSE(hear_from_older());
}

}  // namespace
}  // namespace azimuth::gossip_listing_test
