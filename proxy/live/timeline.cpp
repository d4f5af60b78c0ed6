#include "proxy/live/timeline.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <map>
#include <string_view>
#include <utility>

#include "proxy/live/plain_words.h"

namespace azimuth::live {
namespace {

constexpr Duration kSameEventWithin = seconds(3);
constexpr Duration kSameWarningWithin = seconds(60);

// Describes how a log event is shown. In `title` and `detail`, {key} is replaced by the event's
// field of that name, and {} by the id of the node that logged the event.
struct Wording {
  std::string_view name;
  Tone tone;
  std::string_view title, detail;
};
constexpr Wording kWordings[] = {
    {"started", Tone::kPlain, "{} started", ""},
    {"draining", Tone::kPlain, "{} is shutting down", "{signal}"},
    {"reloaded", Tone::kPlain, "{} reloaded its settings", "{changed} changed"},
    // The reason is not shown, because it may quote passwords from the settings file.
    {"reload_error", Tone::kWarning, "{} found a mistake in its settings", "see its log"},
    {"flush_command", Tone::kWarning, "A client of {} sent {command}", "the log has its address"},
    {"ballot", Tone::kPlain, "{} called an election", "{text}"},
    {"re_election", Tone::kWarning, "{} cannot stay the primary", "{text}"},
    {"lease_lost", Tone::kBad, "{} stopped taking writes", "most voting members do not answer"},
    {"vacant", Tone::kBad, "No primary can be elected", "{text}"},
    {"leads", Tone::kGood, "{} became the primary", ""},
    {"two_leaders", Tone::kBad, "Two nodes claim to be the primary", "{text}"},
    {"hand_over", Tone::kPlain, "Switchover {text}", ""},
    {"hand_over_failed", Tone::kWarning, "A switchover failed", "{text}"},
    {"primary_unreached", Tone::kBad, "{} cannot be reached by TCP, and makes way", "{text}"},
    {"disk_trouble", Tone::kBad, "{} cannot write to its disk", "{text}"},
    {"elect_without", Tone::kWarning, "{} stopped waiting for absent members", ""},
    {"elect_force", Tone::kWarning, "An operator asked to elect {to} by force", ""},
    {"voters", Tone::kPlain, "The voting members changed", "{text}"},
    {"member_added", Tone::kPlain, "{text} may join again", ""},
    {"member_removed", Tone::kPlain, "{text} was removed", ""},
    {"node_dead", Tone::kBad, "{node} stopped answering", "as seen from {}"},
    {"node_alive", Tone::kGood, "{node} answers again", "as seen from {}"},
    {"node_left", Tone::kPlain, "{node} left", ""},
    {"upstream_lost", Tone::kWarning, "Connections to Redis were lost", "at {}: {reason}"},
    {"redis_keeps_nothing", Tone::kWarning, "{} keeps no data on disk",
     "save and appendonly are off"},
    {"merge_done", Tone::kPlain, "{} has gone through its last writes", ""},
    {"redis_up", Tone::kPlain, "{} reached Redis", "{addr}"},
    {"redis_down", Tone::kBad, "{} lost Redis", "{reason}"},
    {"redis_stuck", Tone::kBad, "{} gets no reply from Redis", "{reason}"},
    {"redis_loading", Tone::kPlain, "{} waits for Redis to load its data", ""},
    {"sync_started", Tone::kPlain, "{} began a {how} sync from {from}", "{reason}"},
    {"sync_done", Tone::kGood, "{} caught up with {from}", "{how} sync"},
    {"writes_slowed", Tone::kWarning, "Writes are slowed for {node}", "{text}"},
    {"workers_at_limit", Tone::kWarning, "{} limits the writes", "{text}"},
    {"writes_free", Tone::kGood, "Writes run at full speed again", "{text}"},
    {"replica_hopeless", Tone::kBad, "{node} does not keep up", "{text}"},
    {"replica_back", Tone::kGood, "{node} is back", "{text}"},
    {"follow_primary", Tone::kGood, "{primary} is the primary", ""},
    {"follow_holding", Tone::kPlain, "Writes are held for a failover", ""},
    {"shards_map", Tone::kPlain, "{} read the map of the cluster", "shards: {shards}"},
    {"shards_failover", Tone::kGood, "{primary} took over from {former}", "slots {slots}"},
    {"shards_not_whole", Tone::kBad, "The cluster is not whole", "{reason}"},
    {"shards_trouble", Tone::kWarning, "Trouble with {server}", "{reason}"},
    {"follow_trouble", Tone::kWarning, "Trouble with {server}{sentinel}", "{reason}"},
};

struct WarningTitle {
  std::string_view name, title;
};
constexpr WarningTitle kWarningTitles[] = {
#include "proxy/live/event_words.inc"
};

// For a warning that has no row in kWordings, the page shows only these fields. Other fields could
// reveal the names of clients and users.
constexpr std::string_view kExplainingFields[] = {"node", "reason", "text", "effect", "advice"};

const Wording* wording_of(std::string_view name) {
  for (const Wording& each : kWordings) {
    if (each.name == name) return &each;
  }
  return nullptr;
}

std::string filled(std::string_view pattern, const LoggedEvent& logged, std::string_view node) {
  std::string text;
  for (size_t open = 0; (open = pattern.find('{')) != std::string_view::npos;) {
    const size_t close = pattern.find('}', open);
    const std::string_view key = pattern.substr(open + 1, close - open - 1);
    text.append(pattern.substr(0, open)).append(key.empty() ? node : logged.field(key));
    pattern.remove_prefix(close + 1);
  }
  return text.append(pattern);
}

std::string warning_title(std::string_view name, std::string_view node) {
  const auto* const row = std::ranges::find(kWarningTitles, name, &WarningTitle::name);
  return filled(row != std::end(kWarningTitles) ? row->title : "{} logged a warning", {}, node);
}

// A merge is a success only if it has set nothing aside.
void tell_merge_outcome(const LoggedEvent& logged, const std::string& node, Event& event) {
  const auto counts = [&](std::string_view key) {
    return !logged.field(key).empty() && logged.field(key) != "0";
  };
  if (counts("missing")) {
    event.tone = Tone::kWarning;
    event.title = node + " has set some of its last writes aside";
    event.detail = "`azimuth conflicts --open` lists them";
  } else if (counts("replaced") || counts("set_aside")) {
    event.detail = "some had been replaced by later writes";
  } else {
    event.tone = Tone::kGood;
    if (counts("taken") || counts("merged")) event.title = node + " brought its last writes back";
  }
}

// The text of an election is "for epoch N", followed by ", " and the cause if there is one.
std::string plain_detail(const Event& event) {
  std::string detail = event.detail;
  if (event.name == "ballot" && detail.starts_with("for epoch "))
    detail.erase(0, detail.find_first_not_of(", ", detail.find(',')));
  return in_plain_words(std::move(detail));
}

bool repeats(const Event& one, const Event& other) {
  if (one.title != other.title) return false;
  const Duration apart{std::abs((one.at - other.at).ms)};
  const Wording* const wording = wording_of(one.name);
  if (wording == nullptr) return apart < kSameWarningWithin;
  // While no primary can be elected, a node calls an election every second.
  if (one.name == "ballot") return apart < kSameWarningWithin && one.detail == other.detail;
  const bool has_one_witness = wording->title.starts_with("{}");
  return !has_one_witness && apart < kSameEventWithin;
}

}  // namespace

const char* to_string(Tone tone) {
  constexpr std::array kNames = {"plain", "good", "warning", "bad"};
  return kNames[static_cast<size_t>(tone)];
}

std::optional<Event> word_event(const LoggedEvent& logged, const std::string& node) {
  // Every replica starts a partial sync after every election, so only the sync's end is listed.
  if (logged.name == "sync_started" && logged.field("how") != "full") return std::nullopt;
  // Skip connections that were lost only because there is no primary. That is normal at startup,
  // and the real loss of a primary has its own event.
  if (logged.name == "upstream_lost" && logged.field("reason") == kLostForNoPrimary) {
    return std::nullopt;
  }
  // In a cluster these events are logged twice. Skip the copy without an address, which comes from
  // RedisPilot, the code that sets the local Redis's role.
  const bool logged_twice =
      logged.name == "redis_up" || logged.name == "redis_down" || logged.name == "redis_stuck";
  if (logged_twice && logged.field("addr").empty()) return std::nullopt;
  Event event;
  event.at = logged.at;
  event.name = logged.name;
  if (const Wording* const wording = wording_of(logged.name)) {
    event.tone = wording->tone;
    event.title = filled(wording->title, logged, node);
    event.detail = filled(wording->detail, logged, node);
    if (logged.name == "merge_done") tell_merge_outcome(logged, node, event);
  } else if (logged.level >= LogLevel::kWarn) {
    event.tone = logged.level == LogLevel::kWarn ? Tone::kWarning : Tone::kBad;
    event.title = warning_title(logged.name, node);
    for (const std::string_view key : kExplainingFields) {
      const std::string_view value = logged.field(key);
      if (!value.empty()) event.detail.append(event.detail.empty() ? "" : "; ").append(value);
    }
  } else {
    return std::nullopt;
  }
  event.detail = plain_detail(event);
  return event;
}

Event reworded(Event event, const std::string& node) {
  const Wording* const wording = wording_of(event.name);
  if (event.title == node + " reports " + event.name) {
    event.title = warning_title(event.name, node);
  } else if (wording != nullptr && (event.name == "leads" || event.name == "lease_lost" ||
                                    event.title.ends_with("the writes of a split"))) {
    event.tone = wording->tone;
    event.title = filled(wording->title, {}, node);
    event.detail = wording->detail;
  }
  event.detail = plain_detail(event);
  return event;
}

bool Timeline::add(Event event) {
  for (const Event& known : events_) {
    if (repeats(known, event)) return false;
  }
  if (events_.size() == kEventsKept) {
    std::map<std::string_view, size_t> counts;
    for (const Event& each : events_) ++counts[each.name];
    const auto goes_first = [&counts](const Event& a, const Event& b) {
      return std::pair(counts[b.name], a.at) < std::pair(counts[a.name], b.at);
    };
    events_.erase(std::min_element(events_.begin(), events_.end(), goes_first));
  }
  event.number = ++last_number_;
  events_.push_back(std::move(event));
  return true;
}

}  // namespace azimuth::live
