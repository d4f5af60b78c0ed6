// Voters that share one fork for their full copies.
#include <string>

#include "health/replication/copy_queue.h"
#include "tests/catch.h"
#include "tests/health/sync_stage.h"

namespace azimuth::shared_copy_test {
namespace {

// The voters b and c are near and out of sync, and the data has 2 GB.
struct Source {
  CopyQueue queue;
  CopyPartners partners{{"b", "c"}, {"b", "c"}, 2'000'000'000};
  Instant now{1000};
  bool can_delay = true;

  static CopyId id(char node) { return {0, static_cast<std::uint64_t>(node)}; }
  // Returns the nodes that were admitted since the last call. An aborted one has a minus sign.
  std::string orders() {
    queue.on_fork_delay(now, can_delay && queue.wants_fork_delay());
    std::string nodes;
    for (const auto& send : queue.take_outbox().sends) {
      if (send.end) nodes += '-';
      if (send.end || send.go) nodes += static_cast<char>(send.to.relay);
    }
    return nodes;
  }
  std::string ask(char node) {
    queue.set_partners(partners);
    queue.on_want(now, id(node), {node}, first_copy());
    return orders();
  }
  std::string pass(Duration time) {
    now = now + time;
    queue.on_tick(now);
    return orders();
  }
  void begin_both() {
    REQUIRE(ask('b').empty());
    REQUIRE(ask('c') == "bc");
    CHECK(queue.wants_fork_delay());
    for (const char node : {'b', 'c'}) queue.on_full(now, id(node), {node}, first_copy());
    CHECK_FALSE(queue.wants_fork_delay());
  }
};

TEST_CASE_METHOD(Source, "near voters share a fork, and both hear of its progress") {
  begin_both();
  for (const char node : {'b', 'c'}) queue.on_bytes(now, id(node), 1000, 0);
  queue.on_share(0.5);
  CHECK(queue.take_outbox().sends.size() == 2);
}

TEST_CASE_METHOD(Source, "a copy without a likely partner begins at once") {
  SECTION("the data is small") { partners.dataset_bytes = 1'000'000; }
  SECTION("the other is in sync") { partners.behind.erase("c"); }
  SECTION("the other is far, impaired or no voter") { partners.voters.erase("c"); }
  SECTION("the other has a nearer source") { queue.on_elsewhere(now, {"c"}); }
  SECTION("the other loads its copy") {
    queue.on_full(now, id('c'), "c", first_copy());
    queue.on_over(now, id('c'), true);
  }
  CHECK(ask('b') == "b");
  CHECK_FALSE(queue.wants_fork_delay());
}

TEST_CASE_METHOD(Source, "the wait for a partner ends") {
  CHECK(ask('b').empty());
  CHECK(pass(seconds(4)).empty());
  SECTION("it does not come") { CHECK(pass(seconds(1)) == "b"); }
  SECTION("it needs no copy") {
    queue.on_partial(now, id('c'), "c", streamed(10));
    CHECK(orders() == "b");
  }
  SECTION("Redis does not delay its fork") {
    can_delay = false;
    CHECK(ask('c').empty());
    CHECK(pass(seconds(2)) == "b");
  }
  CHECK_FALSE(queue.wants_fork_delay());
}

TEST_CASE_METHOD(Source, "I17: a voter that holds up a shared copy gets its own afterwards") {
  begin_both();
  const auto send = [&](std::uint64_t bytes, int b_blocked_s, int c_blocked_s) {
    queue.on_bytes(now, id('b'), bytes, 0, seconds(b_blocked_s));
    queue.on_bytes(now, id('c'), bytes, 0, seconds(c_blocked_s));
    return pass(seconds(5));
  };
  SECTION("Redis itself is slow") { CHECK(send(1000, 0, 0).empty()); }
  SECTION("the source's line is slow") { CHECK(send(1000, 5, 5).empty()); }
  SECTION("the voter that sets the pace becomes impaired") {
    partners.voters.erase("c");
    queue.set_partners(partners);
    CHECK(send(500'000'000, 0, 5) == "-c");
  }
  SECTION("one voter is fast enough, and then slow") {
    CHECK(send(500'000'000, 0, 5).empty());
    CHECK(send(501'000'000, 0, 10) == "-c");
    queue.on_over(now, id('c'), false);
    partners.voters.insert("d");
    CHECK(ask('d').empty());
    CHECK(ask('c').empty());
    queue.on_over(now, id('b'), true);
    CHECK(orders() == "d");
    queue.on_over(now, id('d'), true);
    CHECK(orders() == "c");
  }
}

}  // namespace
}  // namespace azimuth::shared_copy_test
