// Tests that gossip keeps a node's listing (the addresses at which it serves clients). Nodes of an
// older release do not know that field, and drop it from the records that they pass on.
#include <string>

#include "health/gossip/gossip.h"
#include "health/gossip/gossip_packet.h"
#include "tests/catch.h"

namespace azimuth::gossip_listing_test {
namespace {

TEST_CASE("a listing survives records that an older release has passed on") {
  const auto named = [](const std::string& id) {
    NodeRecord record;
    record.id = id;
    record.address = id + ":1";
    return record;
  };
  Gossip gossip(named("self"), {}, Instant{});
  NodeRecord node = named("new");
  const auto hear_directly = [&](const std::string& listing) {
    NodeRecord whole = node;
    whole.listing = listing;
    whole.lease_ms = 4000;
    whole.answers_probes = true;
    whole.impairment.percent = 30;
    whole.needs = {32, 10, UINT64_MAX};
    gossip.on_packet(Instant{}, node.address, GossipPacketWriter({}, whole).take(), 1);
    return gossip.find("new")->listing;
  };
  const auto hear_from_older = [&] {
    GossipPacketWriter packet({}, named("old"));
    REQUIRE(packet.add(node, {}));
    gossip.on_packet(Instant{}, "old:1", packet.take(), 1);
    return gossip.find("new")->listing;
  };
  CHECK(hear_from_older().empty());
  CHECK(hear_directly("first") == "first");
  CHECK(gossip.find("new")->needs == CopyNeeds{32, 10, UINT64_MAX});
  ++node.version;
  CHECK(hear_from_older() == "first");
  CHECK(gossip.find("new")->lease_ms == 4000);
  CHECK(gossip.find("new")->answers_probes);
  CHECK(gossip.find("new")->impairment.percent == 30);
  CHECK(hear_directly("second") == "second");
  --node.version;
  CHECK(hear_directly("late") == "second");
  ++node.boot;
  ++node.incarnation;
  CHECK(hear_from_older().empty());
}

}  // namespace
}  // namespace azimuth::gossip_listing_test
