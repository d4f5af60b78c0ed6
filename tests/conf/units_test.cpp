#include "conf/units.h"

#include <string>

#include "tests/catch.h"

namespace azimuth::units_test {
namespace {

TEST_CASE("a number with a unit is counted in the unit of its key") {
  CHECK(count_of("hold_timeout_ms", "5s") == 5000);
  CHECK(count_of("lag_ms_max", "1.5 s") == 1500);
  CHECK(count_of("drain_timeout_ms", "500ms") == 500);
  CHECK(count_of("threshold_us", "10 ms") == 10'000);
  CHECK(count_of("client_idle_timeout_s", "5 min") == 300);
  CHECK(count_of("hold_bytes_max", "64MB") == 64 << 20);
  CHECK(count_of("backlog_bytes_max", "1GiB") == 1 << 30);
  CHECK(count_of("clients_max", "500") == 500);
  CHECK(count_of("clients_max", "10,000") == 10'000);
  CHECK(count_of("clients_max", "1 000 000") == 1'000'000);
}

TEST_CASE("what cannot be told is not guessed") {
  for (const std::string text : {"", "many", "nan", "-5", "5 apples", "5MB", "1.5", "1,5", "5s5"}) {
    CHECK_FALSE(count_of("clients_max", text));
  }
  CHECK_FALSE(count_of("client_idle_timeout_s", "500ms"));
  CHECK_FALSE(count_of("hold_timeout_ms", "64MB"));
  CHECK_FALSE(count_of("hold_timeout_ms", "1e300"));
  CHECK_FALSE(count_of("hold_timeout_ms", std::string(400, '9')));
}

}  // namespace
}  // namespace azimuth::units_test
