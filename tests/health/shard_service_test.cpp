// Tests which slots a node counts as served, and when it counts itself as cut off.
#include "health/shards/shard_service.h"

#include <string>
#include <string_view>

#include "conf/letters.h"
#include "tests/catch.h"

namespace azimuth::shard_service_test {
namespace {

// `picture` has a word for each shard, and a letter for each server, the primary first: Answers,
// Isolated, Refuses, Silent, or silent and marked as Failed. Each shard has one slot.
ShardService service_of(std::string_view picture) {
  ShardMap map;
  while (!picture.empty()) {
    const auto slot = static_cast<std::uint16_t>(map.shards.size());
    Shard& shard = map.shards.emplace_back();
    shard.slots = {{slot, slot}};
    for (const char letter : take_until(picture, ' ')) {
      ShardServer& server =
          shard.primary.id.empty() ? shard.primary : shard.replicas.emplace_back();
      server.id = std::string(1, letter);
      server.online = letter != 'F';
    }
  }
  return shard_service(map, [](const ShardServer& server) -> ShardPoll {
    using enum ShardPoll::Result;
    if (server.id == "A") return {kAnswers};
    if (server.id == "I") return {kIsolated};
    return {server.id == "R" ? kRefuses : kSilent, "trouble"};
  });
}

struct Situation {
  const char* name;
  const char* picture;
  std::size_t served;
};

TEST_CASE("shards: a node is cut off if it serves nothing while others may") {
  const Situation each = GENERATE(values<Situation>({
      {"its zone is cut off", "ISS SSI SIS", 0},
      {"its zone has only replicas", "SAS SSA SAS", 0},
      {"it is cut off, and its zone's primary is dead", "RSS SSI SIS", 0},
      {"it reaches no server", "SSS SSS SSS", 0},
      {"a zone with two primaries is cut off, or lost", "SII SII IIS", 0},
      {"it reaches two of five primaries", "I I S S S", 0},
      {"it reaches one replica of the only shard", "SAS", 0},
  }));
  INFO(each.name);
  CHECK(service_of(each.picture).slots_served == each.served);
  CHECK_FALSE(service_of(each.picture).why_cut_off.empty());
}

TEST_CASE("shards: a node is not cut off if it serves a slot, or if no node can") {
  const Situation each = GENERATE(values<Situation>({
      {"all is well", "AAA AAA AAA", 3},
      {"another zone is lost", "SAA AAS ASA", 2},
      {"a shard is dead, whatever cluster-require-full-coverage says", "FFF AAA AAA", 2},
      {"its zone's primary has not noticed the cut yet", "ASS SSA SAS", 1},
      {"two of three primaries have crashed", "RII RII III", 0},
      {"one primary has crashed, and one is lost", "RII SII III", 0},
      {"one primary had failed before another was lost", "F S I", 0},
      {"one of two primaries is lost", "SI II", 0},
      {"a cut leaves half of the primaries on each side", "IS IS SI SI", 0},
      {"only the servers cannot reach each other", "III III III", 0},
      {"all primaries are loading", "RAA RAA RAA", 0},
      {"the only primary has crashed", "RI", 0},
      {"the only primary is lost", "SII", 0},
      {"the only primary is lost, and has one replica", "SI", 0},
  }));
  INFO(each.name);
  const ShardService service = service_of(each.picture);
  CHECK(service.slots_served == each.served);
  CHECK(service.why_cut_off.empty());
  CHECK(service.reaches_cluster);
}

TEST_CASE("shards: the first shard that is not served is named") {
  CHECK(service_of("A A").why_unserved.empty());
  CHECK(service_of("A I S").why_unserved ==
        "the slots 1 are at I: it cannot reach a majority of the primaries");
  CHECK_FALSE(service_of("RR RR").reaches_cluster);
}

}  // namespace
}  // namespace azimuth::shard_service_test
