// The text of `azimuth history`, and its JSON.
#include "proxy/control/admin/history_text.h"

#include "health/history/account.h"
#include "health/history/facts.h"
#include "tests/catch.h"

namespace azimuth::history_text_test {

constexpr std::int64_t kNightMs = 1'798'859'520'000;  // 2027-01-02T03:12:00Z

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
  CHECK(history_since(document, kNightMs + 1)["records"].size() == 1);
  CHECK(history_document(report, 1) == document);
  CHECK(last_change_line(Json()).empty());
}

TEST_CASE("changed values stand among the changes of members, and the longest fits into a fact") {
  history::FactSet facts;
  const auto state = [&](const auto& fact) {
    REQUIRE(to_wire(fact).size() <= history::kFactBodyBytesMax);
    facts.add({fact.kTopic, fact.key(), fact.unix_ms, to_wire(fact)});
  };
  state(history::ValueChanged{1, kNightMs, "listen.durability", "\"quorum\"", "ann@app at a"});
  state(history::MembersChanged{1, kNightMs + 1000, "b was removed"});
  state(history::ValueChanged{1, kNightMs + 2000, "cluster.prefer"});
  CHECK(history_text(history_document(history::account_of(facts))) ==
        "2027-01-02T03:12:00Z  listen.durability was set to quorum\n"
        "    cause          ann@app at a asked for it\n"
        "2027-01-02T03:12:01Z  b was removed\n"
        "2027-01-02T03:12:02Z  cluster.prefer was unset\n");
  const std::string endless(1000, 'x');
  state(history::ValueChanged{UINT64_MAX, history::kUnixMsMax, endless, endless, endless});
  CHECK(history::account_of(facts).records.back().title.ends_with("x..."));
}

TEST_CASE("the history's JSON has the time in doubt only if it is known") {
  history::Report report;
  report.records = {{.quorum_kept = true, .aof = history::Aof::kExact, .doubt = {{kNightMs, 2400}}},
                    {}};
  const Json records = history_document(report)["records"];
  CHECK(records[0]["quorum_kept"] == true);
  CHECK(records[0]["aof"] == "exact");
  CHECK(records[0]["doubt_unix_ms"] == kNightMs);
  CHECK(records[0]["doubt_ms"] == 2400);
  CHECK(records[1]["doubt_ms"].is_null());
}

TEST_CASE("a history that is one node's view says so, also without records and with --since") {
  history::Report report;
  report.seen_since_unix_ms = kNightMs;
  const std::string text = history_text(history_since(history_document(report), kNightMs));
  CHECK(text.starts_with("No change is recorded.\n"));
  CHECK(text.find("seen since its start at 2027-01-02T03:12:00Z, and is kept in memory only") !=
        text.npos);
}

}  // namespace azimuth::history_text_test
