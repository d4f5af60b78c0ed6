// Tests how Subscriptions tracks a client's subscriptions from Redis's replies to SUBSCRIBE,
// UNSUBSCRIBE and their variants.
#include <string>

#include "session/pubsub.h"
#include "tests/catch.h"

namespace azimuth::subscriptions_test {
namespace {

using enum PubsubFamily;
using Names = Subscriptions::Names;

// Adds helpers that simulate Redis's confirmations. `total` is the number of subscriptions that
// Redis reports in the confirmation.
struct Confirmed : Subscriptions {
  void subscribe(PubsubFamily family, std::string_view name, int total) {
    apply({PubsubKind::kConfirmation, family, true, name, total});
  }
  void unsubscribe(PubsubFamily family, std::string_view name, int total) {
    apply({PubsubKind::kConfirmation, family, false, name, total});
  }
};

TEST_CASE_METHOD(Confirmed, "Subscriptions keeps channels, patterns and shard channels apart") {
  subscribe(kChannel, "a", 1);
  subscribe(kPattern, "a", 2);
  subscribe(kShard, "a", 1);
  subscribe(kChannel, "b", 3);
  CHECK(count(kChannel) == 2);
  CHECK(count(kPattern) == 1);
  CHECK(count(kShard) == 1);

  unsubscribe(kChannel, "a", 2);
  CHECK(names(kChannel) == Names{"b"});
  CHECK(names(kPattern) == Names{"a"});
  CHECK(names(kShard) == Names{"a"});

  unsubscribe(kChannel, "b", 1);
  unsubscribe(kPattern, "a", 0);
  CHECK(any());
  unsubscribe(kShard, "a", 0);
  CHECK_FALSE(any());
}

TEST_CASE_METHOD(Confirmed, "Subscriptions ignores messages, repeats and unknown names") {
  subscribe(kChannel, "a", 1);
  subscribe(kChannel, "a", 1);
  unsubscribe(kChannel, "unknown", 1);
  apply({PubsubKind::kMessage, kChannel, false, "a", 0});
  CHECK(count(kChannel) == 1);
  CHECK(names(kChannel) == Names{"a"});
  CHECK(complete());
}

TEST_CASE_METHOD(Confirmed, "Subscriptions is incomplete from an overflow until none is left") {
  const std::string longest(kSubscriptionsKeptBytesMax, 'x');
  subscribe(kChannel, longest, 1);
  subscribe(kChannel, longest, 1);
  CHECK(complete());
  subscribe(kChannel, "a", 2);
  subscribe(kChannel, "b", 3);
  CHECK(count(kChannel) == 3);
  CHECK_FALSE(names(kChannel).contains("b"));

  unsubscribe(kChannel, longest, 2);
  unsubscribe(kChannel, "a", 1);
  CHECK_FALSE(complete());
  unsubscribe(kChannel, "b", 0);
  subscribe(kChannel, longest, 1);
  CHECK(complete());
}

}  // namespace
}  // namespace azimuth::subscriptions_test
