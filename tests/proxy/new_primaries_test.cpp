// Tests whether a new primary would refuse writes for lack of replicas.
#include "proxy/shards/new_primaries.h"

#include <string>

#include "tests/catch.h"

namespace azimuth::shards::new_primaries_test {
namespace {

constexpr std::string_view kNeedsTwo = "*2\r\n$21\r\nmin-replicas-to-write\r\n$1\r\n2\r\n";

std::string info_with(int good, const std::string& role = "master") {
  return "$0\r\nrole:" + role + "\r\nmin_slaves_good_slaves:" + std::to_string(good) + "\r\n";
}

}  // namespace

TEST_CASE("A primary lacks replicas until it has as many good ones as its setting asks for") {
  CHECK(lacks_replicas(info_with(1), kNeedsTwo));
  CHECK_FALSE(lacks_replicas(info_with(2), kNeedsTwo));
}

TEST_CASE("One replica is enough for a primary that does not tell its setting") {
  for (const char* setting : {"-NOPERM no\r\n", "*0\r\n", ""}) {
    CHECK(lacks_replicas(info_with(0), setting));
    CHECK_FALSE(lacks_replicas(info_with(1), setting));
  }
}

TEST_CASE("No write is held for a server without the setting, a replica, or one that is gone") {
  CHECK_FALSE(lacks_replicas("$0\r\nrole:master\r\nconnected_slaves:0\r\n", kNeedsTwo));
  CHECK_FALSE(lacks_replicas(info_with(0, "slave"), kNeedsTwo));
  CHECK_FALSE(lacks_replicas("", ""));
}

}  // namespace azimuth::shards::new_primaries_test
