#include "conf/units.h"

#include <string>

#include "conf/settings.h"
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

TEST_CASE("sizes are counted as in redis.conf, and fractions exactly") {
  CHECK(count_of("hold_bytes_max", "1k") == 1000);
  CHECK(count_of("hold_bytes_max", "1kb") == 1024);
  CHECK(count_of("hold_bytes_max", "4Ki") == 4096);
  CHECK(count_of("hold_bytes_max", "512Mi") == 512 << 20);
  CHECK(count_of("hold_bytes_max", "1Gi") == 1 << 30);
  CHECK_FALSE(count_of("lag_ms_max", "1Mi"));
  CHECK(count_of("hold_bytes_max", "1.5\u00A0GiB") == 3 << 29);
  CHECK(count_of("lag_ms_max", "1.1s") == 1100);
  CHECK(count_of("lag_ms_max", "2 seconds") == 2000);
}

TEST_CASE("settings take units with and without quotes, and in overrides") {
  const std::vector<std::string> overrides = {"listen.0.address=127.0.0.1:1", "reads.wait_ms=0.1s",
                                              "redis.address=127.0.0.1:2"};
  const SettingsResult result = parse_settings(
      "[limits]\r\nbuffered_bytes_max = 256 MiB  # of 1 GiB\r\ntcp_keepalive_s = \"2 min\"\r\n"
      "[cluster]\r\nhold_timeout_ms=7s",
      "f", overrides);
  REQUIRE(result.ok());
  CHECK(result.settings.limits.buffered_bytes_max == 256 << 20);
  CHECK(result.settings.limits.tcp_keepalive_s == 120);
  CHECK(result.settings.hold.timeout_ms == 7000);
  CHECK(result.settings.reads.wait_ms == 100);
  for (const char* text : {"[node]\nid = 5s", "[node]\nworkers = 2s", "[reads]\nwait_ms = 9h",
                           "[limits]\ntcp_keepalive_s = 1500ms"}) {
    CHECK(parse_settings(text, "f", std::vector{overrides[0], overrides[2]}).errors.size() == 1);
  }
}

TEST_CASE("a size is rounded in the largest unit that fits") {
  CHECK(size_text(0) == "0 B");
  CHECK(size_text(1023) == "1.0 KiB");
  CHECK(size_text(1536) == "1.5 KiB");
  CHECK(size_text(102'399) == "100 KiB");
  CHECK(size_text(1'048'576) == "1 MiB");
  CHECK(size_text(UINT64_MAX) == "16 EiB");
  CHECK(size_text(1023, SizeStyle::kLong) == "1023 bytes");
  CHECK(size_text(16'750'000'000, SizeStyle::kLong) == "15.6 GiB");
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
