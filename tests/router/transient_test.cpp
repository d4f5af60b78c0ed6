// Tests which of Redis's errors, such as -LOADING, azimuth treats as temporary, and how long it
// waits for them to end.
#include "router/transient.h"

#include <cstdint>

#include "tests/catch.h"

namespace azimuth::transient_test {
namespace {

using enum Transient;

TEST_CASE("transient: a server's refusal is known in any server's wording, also behind EXEC") {
  CHECK(transient_of("-CLUSTERDOWN Hash slot not served\r\n", false) == kUnserved);
  CHECK(transient_of("-CLUSTERDOWN The cluster is down\r\n", false) == kClusterDown);
  CHECK(transient_of("-LOADING KeyDB is loading the dataset in memory\r\n", false) == kLoading);
  CHECK(transient_of("-MASTERDOWN Link with the primary is down\r\n", false) == kNotPrimary);
  CHECK(transient_of("-EXECABORT Transaction discarded because of: NOREPLICAS Not enough\r\n",
                     false) == kNoReplicas);
  for (const char* reply : {"", "+LOADING\r\n", "-LOADINGS\r\n", "-TRYAGAIN later\r\n",
                            "-CLUSTERDOWN azimuth: it did not run\r\n",
                            "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"}) {
    CAPTURE(reply);
    CHECK(transient_of(reply, false) == kNone);
  }
}

TEST_CASE("I6: an error that a script has made itself is no refusal") {
  CHECK(transient_of("-LOADING Redis is loading the dataset in memory\r\n", true) == kLoading);
  CHECK(transient_of("-LOADING the truck\r\n", true) == kNone);
  CHECK(transient_of("-READONLY You can't write against a read only replica. script: 1a.\r\n",
                     true) == kNone);
}

TEST_CASE("I14: the hold counts from the first refusal of an outage") {
  constexpr std::uint64_t kHoldMs = 5000;
  Outage outage;
  for (std::uint64_t now = 10'000; now < 15'000; now += 100) {
    CHECK_FALSE(outage.outlasts(kHoldMs, now));
  }
  CHECK(outage.outlasts(kHoldMs, 15'000));
  // The next refusal comes 4 s later, because no client has asked meanwhile. It still belongs to
  // the same outage, so the hold timeout does not restart.
  CHECK(outage.outlasts(kHoldMs, 19'000));
  for (std::uint64_t now = 24'000; now < 60'000; now += 2000) {
    // Separate short refusals do not add up to one outage.
    CHECK_FALSE(outage.outlasts(kHoldMs, now));
  }
}

}  // namespace
}  // namespace azimuth::transient_test
