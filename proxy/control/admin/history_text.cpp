#include "proxy/control/admin/history_text.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>
#include <utility>

namespace azimuth {
namespace {

constexpr const char* kRecordTimeFormat = "%Y-%m-%dT%H:%M:%SZ";

std::string record_time(std::int64_t unix_ms) {
  const std::time_t unix_s = unix_ms / 1000;
  std::tm parts{};
  ::gmtime_r(&unix_s, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), kRecordTimeFormat, &parts)};
}

Json history_record_json(const history::Record& record) {
  return {{"time", record_time(record.unix_ms)},
          {"unix_ms", record.unix_ms},
          {"kind", to_string(record.kind)},
          {"epoch", record.epoch},
          {"from", record.from},
          {"to", record.to},
          {"title", record.title},
          {"cause", record.cause},
          {"pause_ms", record.pause_ms ? Json(*record.pause_ms) : Json(nullptr)},
          {"outcome", to_string(record.fate)},
          {"outcome_text", record.outcome},
          {"merged", record.merged},
          {"superseded", record.superseded},
          {"set_aside", record.set_aside},
          {"went_back", to_string(record.back.to)},
          {"back_bytes", record.back.bytes},
          {"back_ms", record.back.ms},
          {"quorum_kept", record.quorum_kept},
          {"unacknowledged", record.unacknowledged},
          {"aof", to_string(record.aof)},
          {"doubt_unix_ms", record.doubt ? Json(record.doubt->from_unix_ms) : Json(nullptr)},
          {"doubt_ms", record.doubt ? Json(record.doubt->ms) : Json(nullptr)},
          {"slots", record.slots},
          {"lacked_bytes", record.lacked_bytes}};
}

// Returns "-" if the pause is unknown, as text_of() does.
std::string record_pause(const Json& record) {
  if (!member(record, "pause_ms").is_number()) return "-";
  const double ms = number_of(record, "pause_ms");
  std::array<char, 32> text{};
  if (ms < 1000)
    std::snprintf(text.data(), text.size(), "%.0f ms", ms);
  else
    std::snprintf(text.data(), text.size(), "%.1f s", ms / 1000);
  return text.data();
}

}  // namespace

Json history_document(const history::Report& report, std::size_t records_max) {
  Json records = Json::array();
  const std::vector<history::Record>& all = report.records;
  const auto has_outcome = [](const history::Record& each) { return !each.outcome.empty(); };
  for (auto each = all.begin(); each != all.end(); ++each) {
    // Changes of members must not hide the last change of primary.
    if (std::cmp_less_equal(all.end() - each, records_max) ||
        (has_outcome(*each) && std::none_of(each + 1, all.end(), has_outcome)))
      records.push_back(history_record_json(*each));
  }
  Json document = {{"records", std::move(records)}};
  if (const auto since = report.seen_since_unix_ms) {
    document["seen_since"] = record_time(*since);
    document["seen_since_unix_ms"] = *since;
  }
  return document;
}

Json history_since(const Json& document, std::int64_t unix_ms) {
  Json records = Json::array();
  for (const Json& each : member(document, "records")) {
    if (number_of(each, "unix_ms") >= static_cast<double>(unix_ms)) records.push_back(each);
  }
  Json wanted = document.is_object() ? document : Json::object();
  wanted["records"] = std::move(records);
  return wanted;
}

std::string history_text(const Json& document) {
  std::string text;
  const auto add = [&](const char* label, const std::string& value) {
    if (value != "-") text.append(label).append(value).append("\n");
  };
  for (const Json& each : member(document, "records")) {
    text += text_of(each, "time") + "  " + text_of(each, "title") + "\n";
    add("    cause          ", text_of(each, "cause"));
    add("    writes paused  ", record_pause(each));
    add("    outcome        ", text_of(each, "outcome_text"));
  }
  if (text.empty()) text = "No change is recorded.\n";
  if (const std::string since = text_of(document, "seen_since"); since != "-") {
    text += "\nThis is what this node has seen since its start at " + since +
            ", and is kept in memory only.\nA pause is measured by this node's polls of the "
            "servers, and is left out if they cannot tell.\n";
  }
  return text;
}

std::string last_change_line(const Json& document) {
  const auto has_outcome = [](const Json& record) {
    return text_of(record, "outcome_text") != "-";
  };
  const Json* last = nullptr;
  for (const Json& each : member(document, "records")) {
    if (last == nullptr || has_outcome(each) || !has_outcome(*last)) last = &each;
  }
  if (last == nullptr) return {};
  std::string line = text_of(*last, "time") + " " + text_of(*last, "title");
  if (has_outcome(*last)) add_item(line, text_of(*last, "outcome_text"), "; ");
  return line;
}

}  // namespace azimuth
