// What the page, `top`, `status` and `doctor` say, and which words they avoid.
#include <cctype>
#include <fstream>
#include <map>
#include <sstream>
#include <string>

#include "proxy/control/admin/status.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/live/documents.h"
#include "proxy/live/plain_words.h"
#include "tests/catch.h"
#include "tests/source_tree.h"

namespace azimuth::live::screen_words_test {
namespace {

void check_is_plain(std::string text) {
  CAPTURE(text);
  for (char& c : text) c = std::isalpha(static_cast<unsigned char>(c)) != 0 ? c : ' ';
  for (const std::string word :
       {"ballot", "epoch", "floor", "group", "leader", "lease", "lineage", "loser", "partition",
        "reader", "sidecar", "tail", "tunnel", "vacant", "wish"}) {
    CHECK_THAT(" " + text, !Catch::Contains(" " + word, Catch::CaseSensitive::No));
  }
}

// Maps each event of the log to whether it can be a warning. tidy_test.py keeps the manual's list
// equal to the code's.
std::map<std::string, bool> events_in_manual() {
  std::map<std::string, bool> events;
  std::ifstream page(in_source_tree("examples/manual/reference/events.md"));
  for (std::string line; std::getline(page, line);) {
    if (!line.starts_with("| ")) continue;
    std::istringstream cell(line.substr(0, line.find('|', 1)));
    bool bold = false;
    for (std::string gap, name; std::getline(cell, gap, '`') && std::getline(cell, name, '`');) {
      if (gap.find("**") != std::string::npos) bold = !bold || gap.ends_with("**");
      events[name] = bold;
    }
  }
  return events;
}

TEST_CASE("every event is shown in plain words, and every warning has a title of its own") {
  const std::map<std::string, bool> events = events_in_manual();
  REQUIRE(events.size() > 250);
  for (const auto& [name, warns] : events) {
    INFO(name + ": see proxy/live/event_words.inc");
    const Event event =
        word_event({{}, LogLevel::kWarn, name, {{"addr", "x"}, {"how", "full"}}}, "a1").value();
    check_is_plain(event.title + " " + event.detail);
    CHECK_THAT(event.title + event.detail, !Catch::Contains("_"));
    if (warns) CHECK(event.title != "a1 logged a warning");
  }
}

TEST_CASE("every reason for an outage is shown in plain words") {
#define AZIMUTH_REASON(enumerator, code, sentence) check_is_plain(in_plain_words(sentence));
#include "health/base/reasons.inc"
#undef AZIMUTH_REASON
}

TEST_CASE("the events of an older node are reworded") {
  const auto shown = [](const char* name, const char* title, const char* detail) {
    return reworded({0, {}, Tone::kGood, name, title, detail}, "a1");
  };
  CHECK(shown("split_found", "a1 reports split_found", "").title ==
        "a1 has writes that the primary lacks");
  CHECK(shown("ballot", "", "for epoch 7, as b1 has not renewed its lease").detail ==
        "as b1 stopped answering");
  CHECK(shown("leads", "a1 became the primary", "epoch 7").detail.empty());
  CHECK(shown("merge_done", "a1 merged the writes of a split", "").tone == Tone::kPlain);
}

TEST_CASE("a merge that has set writes aside is never green") {
  const auto tone = [](const char* set_aside, const char* missing) {
    return word_event({{},
                       LogLevel::kInfo,
                       "merge_done",
                       {{"set_aside", set_aside}, {"missing", missing}}},
                      "a1")
        .value()
        .tone;
  };
  CHECK(tone("0", "0") == Tone::kGood);
  CHECK(tone("2", "0") == Tone::kPlain);
  CHECK(tone("2", "2") == Tone::kWarning);
  const std::vector<history::Record> records = {{.fate = history::Fate::kSetAside}};
  CHECK(Json::parse(changes_json(records))[0]["tone"] == "warning");
}

TEST_CASE("status gives one safe step in an outage, and the last resort only on request") {
  NodeReport node;
  node.id = "a1";
  node.isolated = node.ready_for_reads = true;
  node.cluster.emplace().voters = {"a1", "b1", "c1"};
  node.why = node.not_ready_reason =
      Why{WhyCode::kNoMajority, {"b1", "c1"}, {"a1, b1 and c1"}, Remedy::kReplaceVoters};
  NetworkSight sight;
  sight.unheard = {"b1", "c1"};
  node.findings = network_findings(sight);
  const std::string text = *status_table(status_json(node, {}));
  CHECK_THAT(
      text, Catch::StartsWith(
                "Clients are not served. This node cannot reach b1 and c1.\nproblem  no majority"));
  CHECK(text.find("to do: start azimuth at b1 and c1") == text.rfind("to do"));
  CHECK_THAT(text, Catch::Contains("`azimuth status --last-resort`") && !Catch::Contains("force") &&
                       !Catch::Contains("member lost"));
  CHECK_THAT(*status_table(status_json(node, {}), StatusPart::kLastResort),
             Catch::Contains("`azimuth member lost b1 c1`"));
}

TEST_CASE("a terminal highlights commands, and a stray backtick spoils no later line") {
  CHECK(with_commands_highlighted("a ` b\nrun `ls`\n") == "a ` b\nrun \033[1;36mls\033[m\n");
}

}  // namespace
}  // namespace azimuth::live::screen_words_test
