#include "router/read_sample.h"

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

// What readers ask, and how often each key comes to the primary.
struct Reading {
  ReadSample sample{7};
  std::uint64_t now_ms = 1000;
  std::uint64_t commands = 0, cost = 0;
  std::map<std::string, int> counted;

  void read(const Words& args, const void* reader = nullptr) {
    if (sample.draws()) sample.add(reader, encode_request(args));
  }
  void pass_time(std::uint64_t ms) {
    now_ms += ms;
    for (const ReadSample::Touch& each : sample.take(now_ms)) {
      const std::string command = each.command();
      std::vector<std::string_view> args;
      collect_args(command.data(), command.data() + command.size(), args);
      REQUIRE(args.size() == each.keys + 1);
      REQUIRE(args[0] == "toucH");
      ++commands;
      cost += kTouchCost + each.keys;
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
    // In the same order each time.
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

}  // namespace
}  // namespace azimuth::read_sample_test
