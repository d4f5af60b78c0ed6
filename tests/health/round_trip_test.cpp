// Tests the round-trip estimate, the deadlines derived from it, and gossip over high-latency links.
#include "health/base/round_trip.h"

#include "tests/catch.h"
#include "tests/health/gossip_network.h"

namespace azimuth::round_trip_test {

using gossip_test::Network;
using News = GossipOutbox::News;

namespace {

struct Line {
  void answer(std::int64_t ms, int times = 1) {
    for (int i = 0; i < times; ++i) {
      const Instant asked = now;
      now = now + milliseconds(ms);
      trip.on_answer(asked, now);
    }
  }
  RoundTrip trip;
  Instant now{1000};
};

}  // namespace

TEST_CASE("deadlines are their floors before a measurement and on a short line") {
  Line line;
  CHECK_FALSE(line.trip.known());
  CHECK(line.trip.deadline_with_losses(seconds(1)) == seconds(1));
  line.answer(2, 20);
  CHECK(line.trip.deadline(milliseconds(50), 2) == milliseconds(50));
  CHECK(line.trip.deadline_with_losses(seconds(1)) == seconds(1));
}

TEST_CASE("deadlines follow a round trip that jumps, within a bound") {
  Line line;
  line.answer(80, 50);
  CHECK(line.trip.smoothed() == milliseconds(80));
  line.answer(400, 2);
  CHECK(line.trip.timeout() >= milliseconds(400));
  line.answer(400, 80);
  CHECK(line.trip.deadline(seconds(1), 5) == seconds(2));
  line.answer(100'000, 50);
  CHECK(line.trip.deadline_with_losses(seconds(1)) == RoundTrip::kDeadlineMost);
  CHECK(line.trip.deadline(seconds(60), 5) == seconds(60));
}

TEST_CASE("a machine that stood still and then answers everything is not taken for far") {
  Line line;
  line.answer(1, 20);
  const Instant woke = line.now + seconds(3);
  for (Instant asked = line.now; asked < woke; asked = asked + milliseconds(200)) {
    line.trip.on_answer(asked, woke);
  }
  line.now = woke;
  line.answer(1);
  CHECK(line.trip.timeout() <= milliseconds(2));
}

TEST_CASE("one quick answer undoes what stalls have made of the round trip") {
  Line line;
  line.answer(2000, 3);
  REQUIRE(line.trip.timeout() > seconds(2));
  line.answer(1);
  CHECK(line.trip.deadline(milliseconds(200), 3) == milliseconds(200));
}

TEST_CASE("gossip keeps nodes alive over 600 ms with loss, and still finds the dead") {
  Network network(31);
  // The delay is long although all nodes claim to be in one region.
  network.delay = milliseconds(300);
  network.start_many(5);
  network.run(seconds(30));
  REQUIRE(network.alive_everywhere());
  network.forget_seen();
  network.loss = 0.05;
  network.run(seconds(300));
  CHECK(network.count(News::kDead) == 0);
  CHECK(network.gossip("n0").pings_of("n1").round_trip.smoothed() == milliseconds(600));
  network.kill("n1");
  CHECK(
      network.run_until(seconds(15), [&] { return network.everywhere("n1", NodeStatus::kDead); }));
  CHECK(network.gossip("n0").pings_of("n1").answers == 0);
}

TEST_CASE("a ping out of turn is answered only over a line that works both ways") {
  Network network(32);
  network.times.probe_interval = seconds(3600);
  network.start_many(2);
  network.run(seconds(1));
  const auto is_answered = [&] {
    const std::uint64_t before = network.gossip("n0").pings_of("n1").answers;
    network.gossip("n0").ping(network.now(), "n1");
    network.touched("n0");
    network.run(milliseconds(100));
    return network.gossip("n0").pings_of("n1").answers > before;
  };
  CHECK(is_answered());
  network.cut("n0", "n1");
  CHECK_FALSE(is_answered());
}

}  // namespace azimuth::round_trip_test
