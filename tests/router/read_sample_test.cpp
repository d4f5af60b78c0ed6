#include "router/read_sample.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "router/slots.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::read_sample_test {
namespace {

using Words = std::vector<std::string_view>;

std::vector<std::string_view> keys_of(const Words& args) {
  const CommandRow* const row = find_command(args[0]);
  REQUIRE(row != nullptr);
  std::vector<std::string_view> keys;
  find_keys(*row, args, keys);
  return keys;
}

TEST_CASE("the keys that a read names") {
  CHECK(keys_of({"GET", "a"}) == Words{"a"});
  CHECK(keys_of({"MGET", "a", "b", "c"}) == Words{"a", "b", "c"});
  CHECK(keys_of({"LRANGE", "l", "0", "-1"}) == Words{"l"});
  CHECK(keys_of({"LCS", "a", "b", "LEN"}) == Words{"a", "b"});
  CHECK(keys_of({"SINTERCARD", "2", "a", "b", "LIMIT", "1"}) == Words{"a", "b"});
  CHECK(keys_of({"ZUNION", "1", "a", "WITHSCORES"}) == Words{"a"});
  CHECK(keys_of({"FCALL_RO", "1", "2", "a", "b", "c"}) == Words{"a", "b"});
  CHECK(keys_of({"XREAD", "COUNT", "2", "streams", "a", "b", "0", "0"}) == Words{"a", "b"});
  SECTION("none, where it is no such command after all") {
    for (const Words& odd : {Words{"GET"}, Words{"XREAD", "a", "b", "c"}, Words{"ZUNION", "x", "a"},
                             Words{"ZUNION", "9", "a"}, Words{"ZUNION", "-1", "a"}}) {
      CHECK(keys_of(odd).empty());
    }
  }
}

// Simulates clients' reads at a replica. ReadSample repeats some of them at the primary as TOUCH,
// so that the primary does not evict keys that are in use. `counted` says how often each key was
// touched.
struct Reading {
  explicit Reading(std::uint64_t seed = 7) : sample(seed) {}

  ReadSample sample;
  std::uint64_t now_ms = 1000;
  std::uint64_t commands = 0, cost = 0, drawn = 0;
  std::map<std::string, int> counted;

  void read(const Words& args, const void* reader = nullptr) {
    if (!sample.draws()) return;
    ++drawn;
    sample.add(ReadSample::Reader(ReadSample::Reader(), reader), encode_request(args));
  }
  void pass_time(std::uint64_t ms) {
    now_ms += ms;
    for (const ReadSample::Touch& each : sample.take(now_ms)) {
      const std::string command = each.command();
      std::vector<std::string_view> args;
      collect_args(command.data(), command.data() + command.size(), args);
      REQUIRE(args.size() == each.keys.size() + 1);
      REQUIRE(args[0] == "toucH");
      ++commands;
      cost += kTouchCost + each.keys.size();
      for (std::size_t i = 1; i < args.size(); ++i) ++counted[std::string(args[i])];
    }
  }
};

TEST_CASE("few reads are all counted, for each reader apart") {
  Reading reading;
  reading.sample.set_share(8000);
  reading.pass_time(1);
  const int one = 1, two = 2;
  reading.read({"GET", "a"}, &one);
  reading.read({"MGET", "a", "b"}, &one);
  reading.read({"GET", "c"}, &two);
  reading.pass_time(100);
  CHECK(reading.commands == 2);
  CHECK(reading.counted == std::map<std::string, int>{{"a", 2}, {"b", 1}, {"c", 1}});
}

TEST_CASE("nothing is counted where the primary evicts nothing by it") {
  Reading reading;
  for (int i = 0; i < 10; ++i) {
    reading.read({"GET", "a"});
    reading.pass_time(1000);
  }
  reading.sample.set_share(8000);
  reading.pass_time(1000);
  reading.read({"GET", "a"});
  reading.sample.set_share(0);
  reading.pass_time(1000);
  CHECK(reading.counted.empty());
}

TEST_CASE(
    "of many reads a bounded share is counted, in which hot keys stay hotter than cold ones") {
  const std::uint32_t share = GENERATE(20U, 500U, 5000U);
  Reading reading;
  reading.sample.set_share(share);
  const std::string long_key(1000, 'k');
  constexpr std::uint64_t kSeconds = 60;
  for (std::uint64_t ms = 0; ms < kSeconds * 1000; ms += 5) {
    // The keys are read in a fixed order on purpose, because a periodic load must not bias the
    // sample.
    for (int i = 0; i < 160; ++i) reading.read({"GET", i % 8 != 0 ? "hot" : "warm"});
    reading.read({"GET", "cold"});
    reading.read({"GET", long_key});
    reading.pass_time(5);
  }
  CHECK(reading.cost <= (kSeconds + 15) * share);
  CHECK(reading.cost >= kSeconds * share / 4);
  CHECK(reading.counted["hot"] > 4 * reading.counted["warm"]);
  if (share > 100) CHECK(reading.counted["warm"] > 5 * reading.counted["cold"]);
}

TEST_CASE("a burst that fits a second's share is counted whole") {
  const std::uint32_t share = GENERATE(500U, 4000U);
  Reading reading;
  reading.sample.set_share(share);
  for (int burst = 1; burst <= 3; ++burst) {
    for (std::uint32_t i = 0; i < share; ++i) reading.read({"GET", std::to_string(i)});
    for (int tick = 0; tick < 500; ++tick) reading.pass_time(5);
    REQUIRE(reading.counted.size() == share);
    CHECK(std::ranges::all_of(reading.counted,
                              [&](const auto& each) { return each.second == burst; }));
  }
}

TEST_CASE("all parts of a pipeline are counted alike, within the share") {
  struct Load {
    const char* name;
    // The reads in one pipeline, and how many of them arrive in each tick of 5 ms.
    std::size_t reads, reads_per_tick;
    std::size_t every_ms;
    // The allowed difference between the most and the least sampled parts of the pipeline.
    int spread_percent = 15;
    bool mget = false;
  };
  // The load "bursts over several periods" is allowed a spread of 75 %. The start of a long burst
  // is sampled more often, because some sampling periods end before the rest of the burst arrives.
  const Load load =
      GENERATE(Load{"a page", 400, 400, 500}, Load{"rare bursts", 20'000, 20'000, 5000},
               Load{"bursts over several periods", 12'000, 100, 3000, 75},
               Load{"in step with the periods", 520, 10, 260}, Load{"steady", 40, 40, 5},
               Load{"one large request", 4000, 4000, 4000, 15, true});
  const std::uint64_t seed = GENERATE(1U, 2U);
  CAPTURE(load.name, seed);
  constexpr std::size_t kShare = 500, kSeconds = 100;
  const std::array<std::string_view, 4> parts = {"first", "second", "third", "last"};
  Reading reading(seed);
  reading.sample.set_share(kShare);
  for (std::size_t ms = 0; ms < kSeconds * 1000; ms += 5) {
    const std::size_t from = ms % load.every_ms / 5 * load.reads_per_tick;
    Words words = {"MGET"};
    for (std::size_t i = from; i < std::min(from + load.reads_per_tick, load.reads); ++i) {
      const std::string_view key = parts.at(i * parts.size() / load.reads);
      load.mget ? words.push_back(key) : reading.read({"GET", key});
    }
    if (words.size() > 1) reading.read(words);
    reading.pass_time(5);
  }
  const auto [least, most] = std::minmax({reading.counted["first"], reading.counted["second"],
                                          reading.counted["third"], reading.counted["last"]});
  CAPTURE(reading.counted);
  CHECK(least >= 1000);
  CHECK(100 * (most - least) <= load.spread_percent * least);
  CHECK(reading.cost <= (kSeconds + 1) * kShare);
  // The number of samples is bounded, because each one costs this node CPU time.
  CHECK(reading.drawn <= 2 * kSeconds * kShare);
}

TEST_CASE("a user who reads little is counted beside one who reads much") {
  Reading reading;
  reading.sample.set_share(4000);
  const int much = 1, little = 2;
  for (int tick = 0; tick < 20'000; ++tick) {
    for (int i = 0; i < 100; ++i) reading.read({"GET", "much"}, &much);
    reading.read({"GET", "little"}, &little);
    reading.pass_time(5);
  }
  CHECK(reading.counted["little"] * 200 > reading.counted["much"]);
}

TEST_CASE("a key that is too long for a period holds no other back") {
  Reading reading;
  reading.sample.set_share(500);
  reading.read({"MGET", std::string(10'000, 'k'), "a"});
  reading.pass_time(1);
  CHECK(reading.counted == std::map<std::string, int>{{"a", 1}});
}

}  // namespace
}  // namespace azimuth::read_sample_test
