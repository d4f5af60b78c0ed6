// Tests which connections count as dead, based on the kernel's TCP statistics for them.
#include "proxy/net/silence_watch.h"
#include "tests/catch.h"

namespace azimuth::silence_rule_test {

TEST_CASE("a connection is dead only after the limit, and after several unanswered packets") {
  const SilenceRule rule{5000};
  CHECK(rule.is_dead({.heard_ms = 4900, .probes = 9}));
  CHECK(rule.is_dead({.heard_ms = 4900, .sent_ms = 700, .retransmits = 8}));
  CHECK_FALSE(rule.is_dead({.heard_ms = 4000, .probes = 9}));
  // While the peer's receive window is full, TCP probes it at growing intervals. So a long silence
  // with only one unanswered probe does not mean that the peer is dead.
  CHECK_FALSE(rule.is_dead({.heard_ms = 100'000, .sent_ms = 200'000, .probes = 1}));
}

TEST_CASE("a kernel that answers retransmissions without taking them is alive") {
  const SilenceRule rule{5000};
  CHECK_FALSE(rule.is_dead({.heard_ms = 6000, .sent_ms = 6001, .retransmits = 8}));
  CHECK_FALSE(rule.is_dead({.heard_ms = 6400, .sent_ms = 1, .retransmits = 9}));
}

TEST_CASE("the limit of silence follows the hold, and idle connections are probed in time") {
  Settings settings;
  settings.hold.timeout_ms = 0;
  CHECK(SilenceRule::of(settings).idle_s() == 1);
  settings.hold.timeout_ms = 600'000;
  CHECK(SilenceRule::of(settings).limit_ms == 600'000);
  CHECK(SilenceRule::of(settings).idle_s() == 15);
  settings.hold_suits_sentinels = true;
  CHECK(SilenceRule::of(settings).limit_ms == 5000);
  settings.hold_suits_sentinels = false;
  settings.shards = ShardSettings();
  CHECK(SilenceRule::of(settings).limit_ms == 5000);
}

}  // namespace azimuth::silence_rule_test
