// The grammar of --since.
#include "conf/since.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::since_test {

constexpr std::int64_t kNow = 1'798'859'520;  // 2027-01-02T03:12:00Z

struct Row {
  std::string utc;
  std::vector<std::string> spellings;
};

// `warning` is a part of the expected warning, or "" if none is expected.
void check_rows(const std::string& warning, const std::vector<Row>& rows) {
  for (const Row& row : rows) {
    for (const std::string& typed : row.spellings) {
      INFO(typed);
      const Result<Since> since = read_since(typed, kNow);
      REQUIRE(since.ok());
      CHECK(since->utc == row.utc);
      CHECK(since->warning.empty() == warning.empty());
      CHECK(since->warning.find(warning) != std::string::npos);
    }
  }
}

std::string refusal(const std::string& typed) {
  const Result<Since> since = read_since(typed, kNow);
  return since ? "" : since.error().message;
}

TEST_CASE("--since takes ages") {
  check_rows("", {{"2027-01-02T01:42:00Z",
                   {"90m", "1.5h", "1h30m", "1H 30Min", "5400s", "5400000ms", "90\u00A0mins",
                    "1 hour 30 minutes ago", " 90m\r\n", "\"90m\""}},
                  {"2026-12-31T03:12:00Z", {"2d", "2 d", "2 days", "2 Days ago", "1 day 24h"}},
                  {"2026-12-26T03:12:00Z", {"1w", "1 week"}},
                  {"2027-01-02T03:11:59Z", {"1second", "1 sec", "500ms", "1000us"}},
                  {"2027-01-02T03:12:00Z", {"0s"}},
                  {"1970-01-01T00:00:00Z", {"99999d", "2000000000w2000000000w"}}});
  CHECK(read_since("90m", kNow)->unix_s == kNow - 5400);
}

TEST_CASE("--since takes azimuth's own timestamps, ISO times and their beginnings") {
  check_rows("", {{"2027-01-02T03:12:00Z",
                   {"2027-01-02T03:12:00Z", "2027-01-02T03:12:00.999Z", "1798859520999",
                    "ts=2027-01-02T03:12:00.123Z", "1798859520", "2027-01-02 03:12",
                    "2027-01-02T03:12Z", "2027-01-02T03:12:", "2027-01-02 03:12:00 UTC",
                    "2027-01-02T05:12:00+02:00", "2027-01-02 08:42:00 +0530", "2027-01-01T19:12-08",
                    "2027-01-02T03:12:00,123456789+00:00"}},
                  {"2027-01-02T03:00:00Z", {"2027-01-02T03", "2027-01-02T04+01:00"}},
                  {"2027-01-02T00:00:00Z", {"2027-01-02", "2027-01-02T", "2027-01-02Z"}},
                  {"2026-01-01T00:00:00Z", {"2026", "2026-", "2026-01", "2026-01-"}},
                  {"2024-02-29T00:00:00Z", {"2024-02-29"}},
                  {"1970-01-01T00:00:00Z", {"1970", "0001-01-01"}},
                  {"", {""}}});
}

TEST_CASE("--since warns of a value that was probably meant otherwise") {
  check_rows("in the future: it is now 2027-01-02T03:12:00Z",
             {{"2027-01-02T03:12:01Z", {"2027-01-02T03:12:01"}},
              {"3600-01-01T00:00:00Z", {"3600"}},
              {"9999-12-31T23:59:59Z", {"9999-99"}}});
  check_rows("minutes, not months", {{"2027-01-02T03:11:00Z", {"1M"}}});
  check_rows("not in the calendar, and is read as 202",
             {{"2026-10-01T00:00:00Z", {"2026-1", "2026-09-31T12", "2026-09-30T24:30"}},
              {"2026-03-01T00:00:00Z", {"2026-02-29", "2026-02-3", "2026-03-00T12"}},
              {"2026-01-01T00:00:00Z", {"2026-0", "2026-00-15", "2025-13-05", "2025-31-12"}},
              {"2026-01-01T10:00:00Z", {"2026-01-01T1", "2026-01-01T09:59:60Z"}}});
}

TEST_CASE("--since says what to write instead of an ambiguous or unknown value") {
  for (const std::string number : {"0", "2", "24", "202", "0300", "1440", "86400"})
    CHECK(refusal(number).starts_with("is ambiguous: add a unit, as in " + number + "m, "));
  CHECK(refusal("20270102").starts_with("is ambiguous"));
  for (const char* typed :
       {" ", "ts=", "d", "ago", "-1h", "1h30", "1,5h", "1 month", "yesterday", "03:00", "1/2/2027",
        "Jan 02 03:12:00", "2027-1-2", "2027-01-02T3:00", "2027-01-02-05:00", "2027-01-02 03:00 PM",
        "2027-01-02 03:00 CET", "2027-01-02T03:00+2", "2027-01-02T03:00+24:00"}) {
    INFO(typed);
    CHECK(refusal(typed).starts_with("takes an age such as"));
  }
}

}  // namespace azimuth::since_test
