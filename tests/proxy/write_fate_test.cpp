// Tests how WriteFate decides whether writes to a Redis Cluster shard may have been lost in a
// failover, a restart or a broken connection.
#include "proxy/shards/write_fate.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::shards::write_fate_test {
namespace {

using enum WriteFate::Verdict;

std::string leading(const std::string& replid, int offset, const std::vector<int>& acknowledged) {
  std::string info = "$0\r\nrole:master\r\n";
  for (const int each : acknowledged) {
    info += "slave0:ip=h,port=1,state=online,offset=" + std::to_string(each) + ",lag=0\r\n";
  }
  return info + "master_replid:" + replid + "\r\nmaster_repl_offset:" + std::to_string(offset) +
         "\r\n";
}

std::string following(const std::string& link, const std::string& second_id) {
  return "$0\r\nrole:slave\r\nmaster_link_status:" + link + "\r\nmaster_replid2:" + second_id +
         "\r\n";
}

TEST_CASE("I3: the fate of an old write that two replicas have, and of a new one") {
  constexpr WriteSpan kOld{10, 10}, kNew{30, 30};
  WriteFate fate;
  CHECK_FALSE(fate.wants_info(true));
  fate.on_write(10);
  fate.on_info(leading("a", 100, {50, 50}), 2, 20, 21);
  fate.on_write(30);
  fate.on_info(leading("a", 200, {100, 200}), 2, 40, 41);

  SECTION("the questions end when all replicas have everything") {
    fate.on_info(leading("a", 200, {200}), 2, 50, 51);
    CHECK(fate.wants_info(true));
    fate.on_info(leading("a", 200, {200, 200}), 2, 60, 61);
    CHECK_FALSE(fate.wants_info(true));
  }
  SECTION("the primary dies, and is replaced") {
    fate.close(50);
    CHECK(fate.judge(kOld, false, 50) == kKept);
    CHECK(fate.judge(kNew, false, 50) == kMayBeLost);
  }
  SECTION("a replaced primary that still calls itself one proves nothing") {
    fate.on_info(leading("a", 200, {}), 0, 60, 61);
    CHECK(fate.judge(kNew, false, 50) == kOpen);
  }
  SECTION("only a connection breaks") {
    fate.on_break(50);
    CHECK(fate.judge(kNew, true, 50) == kOpen);
    fate.on_info(leading("a", 200, {}), 2, 60, 61);
    CHECK(fate.judge(kNew, true, 50) == kKept);
  }
  SECTION("the primary restarts, noticed or not") {
    if (GENERATE(true, false)) fate.on_break(50);
    fate.on_info(leading("b", 900, {900, 900}), 2, 60, 61);
    CHECK(fate.judge(kOld, true, 50) == kMayBeLost);
  }
  SECTION("the primary hands over, and leads again later") {
    fate.on_info(following("down", "0"), 0, 60, 61);
    CHECK(fate.judge(kNew, false, 50) == kOpen);
    fate.on_info(following("up", "a"), 0, 70, 71);
    CHECK(fate.judge(kNew, false, 50) == kKept);
    fate.on_write(80);
    fate.on_info(leading("c", 300, {}), 2, 90, 91);
    CHECK(fate.judge({10, 80}, true, 50) == kKept);
  }
  SECTION("the former primary needs a full copy") {
    fate.on_info(following("up", "0"), 0, 60, 61);
    CHECK(fate.judge(kNew, false, 50) == kMayBeLost);
  }
  SECTION("the former primary may have restarted from an older snapshot") {
    fate.on_break(50);
    fate.on_info(following("up", "a"), 0, 60, 61);
    CHECK(fate.judge(kNew, false, 50) == kMayBeLost);
  }
}

}  // namespace
}  // namespace azimuth::shards::write_fate_test
