#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/leadership/choice.h"
#include "health/leadership/group_state.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"

namespace azimuth::split_history_test {

namespace {

constexpr std::uint64_t kOneSide = next_split_epoch(5, 1);
constexpr std::uint64_t kItsNext = next_split_epoch(kOneSide, 2);

// Returns the election answer of a member on one side of a network partition. That side's history
// branched off epoch 5 at the offset `base`, and has grown by `apart` - 1 bytes since. An `apart`
// of 0 means that the history has not branched off.
Promise from_side(std::uint64_t base, std::uint64_t apart) {
  Promise promise;
  promise.has_redis = promise.alive = promise.intact = promise.known = true;
  promise.position = {5, base};
  promise.apart = apart;
  return promise;
}

std::string winner_on_healing(const std::vector<Promise>& given, std::size_t absent = 0) {
  Electorate electorate{5, 1, {}};
  Promises promises;
  for (std::size_t i = 0; i < given.size() + absent; ++i) {
    electorate.voters.emplace_back(1, static_cast<char>('a' + i));
    if (i < given.size()) promises[electorate.voters.back()] = given[i];
  }
  return test::decide({electorate, promises, {}, {}, {}}).winner;
}

}  // namespace

TEST_CASE("sides never share an epoch, and a majority's next one is no split's") {
  std::set<std::uint64_t> epochs;
  for (const std::uint64_t highest : {std::uint64_t{5}, kOneSide, kItsNext + 1}) {
    for (const std::uint64_t side : {0U, 1U, 999U}) {
      const std::uint64_t epoch = next_split_epoch(highest, side);
      CHECK(epoch > highest);
      CHECK(is_split_epoch(epoch));
      CHECK_FALSE(is_split_epoch(epoch + 1));
      CHECK(epochs.insert(epoch).second);
    }
  }
  CHECK_FALSE(is_split_epoch(0));
  CHECK_FALSE(is_split_epoch(1000));
}

TEST_CASE("a split's writes do not move its base, until a majority continues them") {
  std::vector<Fork> forks{{5, "a", 10}, {kOneSide, "b", 100}, {kItsNext, "c", 200}};
  CHECK(base_of(forks, {5, 50}) == Position{5, 50});
  CHECK(base_of(forks, {kOneSide, 150}) == Position{5, 100});
  CHECK(base_of(forks, {kItsNext, 900}) == Position{5, 100});
  forks.push_back({kItsNext + 1, "c", 900});
  CHECK(base_of(forks, {kOneSide, 150}) == Position{kOneSide, 150});
}

TEST_CASE("a full table keeps its base") {
  const bool one_primary = GENERATE(true, false);
  std::vector<Fork> forks{{5, "a", 0}};
  while (forks.size() < kForksMax) {
    forks.push_back({next_split_epoch(forks.back().epoch, 0),
                     one_primary ? "b" : std::to_string(forks.size()), 100 * forks.size()});
  }
  const Position from{forks.back().epoch, 5000};
  const auto room = with_room_for_split(forks, from);
  REQUIRE(room.has_value() == one_primary);
  if (!room) return;
  const std::uint64_t next = next_split_epoch(from.epoch, 0);
  CHECK(base_of(forked(*room, from, {next, "b", 5000}), {next, 6000}) == Position{5, 100});
}

TEST_CASE("a side's table does not hide the later epoch that a Redis has reached") {
  GroupState state;
  state.split.kept = {{5, "a", 0}, {7, "a", 200}};
  state.forks = {{5, "a", 0}, {kOneSide, "b", 100}};
  LocalRedis redis;
  redis.replid = "a";
  redis.offset = 300;
  CHECK(history_of(state, redis) == state.split.kept);
  redis.replid = "b";
  CHECK(history_of(state, redis) == state.forks);
}

TEST_CASE("a split is remembered over a restart") {
  GroupState state;
  state.cluster = state.node = "a";
  state.split = {5, true, {{5, "a", 0}, {kOneSide, "a", 9}}, true};
  CHECK(decode_group_state(encode(state)).value() == state);
}

TEST_CASE("on healing the majority's side wins, else most writes, unless that risks I3") {
  const Promise busy = from_side(100, 9000);
  CHECK(winner_on_healing({from_side(120, 0), from_side(100, 0), busy}) == "a");
  CHECK(winner_on_healing({from_side(120, 5), from_side(100, 5), busy}) == "c");
  CHECK(winner_on_healing({from_side(100, 5), from_side(100, 5), busy, busy}) == "c");
  // The side with the most writes (`busy`) loses in these cases. Two other members may have reached
  // offset 120, so they may hold an acknowledged `quorum` write that `busy` lacks.
  CHECK(winner_on_healing({from_side(120, 5), from_side(120, 5), busy, busy}) == "a");
  CHECK(winner_on_healing({from_side(120, 5), busy}, 1) == "a");
}

}  // namespace azimuth::split_history_test
