// Tests how NameTrail distinguishes two cases in which a DNS answer lacks an address: the host name
// has moved away from that address for good, or the name only rotates among several addresses.
#include "health/base/name_trail.h"

#include <random>

#include "tests/catch.h"

namespace azimuth::name_trail_test {

// A name that is looked up once a second.
struct Name {
  void answers(const std::set<std::string>& addresses, unsigned times = 1) {
    for (; times != 0; --times) trail.on_answer(addresses, now = now + seconds(1));
  }
  NameTrail trail;
  Instant now{};
};
constexpr unsigned kSure = NameTrail::kLikeAnswersLeast;

TEST_CASE("a name has left an address after enough like answers without it, and may move back") {
  Name name;
  name.answers({"a"});
  name.answers({"b"}, kSure - 1);
  CHECK(name.trail.in_doubt("a"));
  CHECK_FALSE(name.trail.has_left("a"));
  name.answers({"b"});
  CHECK_FALSE(name.trail.in_doubt("a"));
  CHECK(name.trail.has_left("a"));
  name.answers({"a"}, kSure);
  CHECK(name.trail.has_left("b"));
}

TEST_CASE("a name without addresses, or with more of them, has left none") {
  Name name;
  name.answers({}, 1000);
  CHECK_FALSE(name.trail.lacks("a"));
  name.answers({"a", "b"}, 1000);
  name.answers({}, 1000);
  CHECK_FALSE(name.trail.has_left("a"));
}

TEST_CASE("a name that gives one of its addresses at random leaves none until it really moves") {
  std::mt19937_64 random(1);
  Name name;
  for (int i = 0; i < 5000; ++i) {
    name.answers({std::to_string(random() % 4)});
    REQUIRE_FALSE(name.trail.has_left("0"));
  }
  for (int i = 0; i < 301; ++i) name.answers({std::to_string(4 + random() % 4)});
  CHECK(name.trail.has_left("0"));
}

TEST_CASE("a name whose addresses take long turns is not followed once that shows") {
  Name name;
  for (const char* each : {"a", "b", "a"}) name.answers({each}, 30);
  for (int round = 0; round < 20; ++round) {
    name.answers({"b"}, 30);
    CHECK_FALSE(name.trail.has_left("a"));
    name.answers({"a"}, 30);
  }
  name.answers({"b"}, 100);
  CHECK(name.trail.has_left("a"));
}

}  // namespace azimuth::name_trail_test
