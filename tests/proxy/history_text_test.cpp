// The text of `azimuth history`, and its option --since.
#include "proxy/control/admin/history_text.h"

#include "tests/catch.h"

namespace azimuth::history_text_test {

constexpr std::int64_t kNightMs = 1'798'859'520'000;  // 2027-01-02T03:12:00Z

TEST_CASE("--since takes an age or a UTC time") {
  CHECK(parse_since("90m", kNightMs) == kNightMs - 5'400'000);
  CHECK(parse_since("2d", kNightMs) == kNightMs - 172'800'000);
  CHECK(parse_since("99999d", kNightMs) == 0);
  CHECK(parse_since("2027-01-02", 0) == kNightMs - 11'520'000);
  for (const char* same : {"2027-01-02T03:12:00Z", "2027-01-02 03:12"})
    CHECK(parse_since(same, 0) == kNightMs);
  for (const char* bad : {"", "d", "5", "-1h", "2027-02-31", "2027-01-02T03:12:00+02:00"})
    CHECK_FALSE(parse_since(bad, kNightMs));
}

TEST_CASE("the history's text has long pauses in full, and status names the last failover") {
  history::Report report;
  report.records = {
      {.unix_ms = kNightMs, .pause_ms = 73'400, .title = "failover", .outcome = "1 write merged"},
      {.unix_ms = kNightMs + 1000, .title = "a was removed"}};
  const Json document = history_document(report);
  CHECK(history_text(document) ==
        "2027-01-02T03:12:00Z  failover\n"
        "    writes paused  73.4 s\n"
        "    outcome        1 write merged\n"
        "2027-01-02T03:12:01Z  a was removed\n");
  CHECK(last_change_line(document) == "2027-01-02T03:12:00Z failover; 1 write merged");
  CHECK(history_since(document, kNightMs + 1) == history_document(report, 1));
  CHECK(last_change_line(Json()).empty());
}

}  // namespace azimuth::history_text_test
