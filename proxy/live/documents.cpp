#include "proxy/live/documents.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>
#include <vector>

#include "health/base/received_text.h"
#include "proxy/live/plain_words.h"

namespace azimuth::live {
namespace {

using nlohmann::json;

// Serializes `document`. Replaces invalid UTF-8, since texts from Redis and other nodes may be cut
// inside a character.
std::string dumped(const json& document) {
  return document.dump(-1, ' ', false, json::error_handler_t::replace);
}

json rounded(double value) {
  if (value == 0 || value >= 10) return std::llround(value);
  return std::round(value * 10) / 10;
}

json load_json(const Load& load) {
  json object;
  for (const Figure& figure : kFigures) object[figure.name] = rounded(load.*figure.field);
  return object;
}

json card_json(const Card& card) {
  json object;
  object["id"] = card.id;
  object["zone"] = card.zone;
  object["region"] = card.region;
  object["role"] = to_string(card.role);
  object["role_text"] = role_in_plain_words(to_string(card.role));
  object["tone"] = to_string(card.tone);
  object["state"] = card.state;
  object["note"] = card.note;
  object["server"] = card.server;
  object["may_lead"] = card.may_lead;
  if (!card.release.empty()) object["release"] = card.release;
  if (!card.target.empty()) object["target"] = card.target;
  if (card.shard) object["shard"] = *card.shard;
  if (!card.slots.empty()) object["slots"] = card.slots;
  if (card.load) {
    object["load"] = load_json(*card.load);
    object["cpu_percent"] = rounded(card.cpu_percent);
  }
  if (card.usage) {
    object["redis"] = {{"memory_bytes", card.usage->memory_bytes},
                       {"memory_bytes_max", card.usage->memory_bytes_max},
                       {"keys", card.usage->keys},
                       {"evicted_keys", card.usage->evicted_keys}};
  }
  if (card.lag) {
    object["lag_bytes"] = card.lag->bytes;
    object["lag_ms"] = card.lag->ms;
  }
  if (card.source.empty()) return object;
  object["source"] = card.source;
  object["stream_bytes_per_s"] = rounded(card.stream_rate);
  if (card.stream_wire_rate > 0 && card.stream_rate > 1.1F * card.stream_wire_rate) {
    object["compression"] = rounded(card.stream_rate / card.stream_wire_rate);
  }
  return object;
}

json region_json(const Region& region) {
  json object = {{"name", region.name}, {"has_primary", region.has_primary}, {"here", region.here}};
  if (region.round_trip_ms) object["round_trip_ms"] = *region.round_trip_ms;
  if (region.lag_ms) object["lag_ms"] = *region.lag_ms;
  return object;
}

// "notes" repeats "notices" and "remarks" as lines of text. `azimuth top` shows those, whichever
// release it is of.
void put_notices(json& document, const Picture& picture) {
  constexpr size_t kNoticesInNotesMax = 3;
  json notices = json::array(), notes = json::array();
  for (const Notice& each : picture.notices) {
    const Tone tone = each.level == Finding::Level::kProblem ? Tone::kBad : Tone::kWarning;
    notices.push_back({{"tone", to_string(tone)},
                       {"text", each.text},
                       {"step", each.step},
                       {"last_resort", each.last_resort},
                       {"can_wait", each.can_wait}});
    if (notices.size() > kNoticesInNotesMax) continue;
    notes.push_back(each.text);
    if (!each.can_wait) notes.push_back("To do: " + each.step);
    if (!each.last_resort.empty()) notes.push_back(kLastResortHint);
  }
  for (const std::string& each : picture.notes) notes.push_back(each);
  document["notices"] = std::move(notices);
  document["remarks"] = picture.notes;
  document["notes"] = std::move(notes);
}

// Only an outcome that accounts for every acknowledged write is green.
Tone tone_of(const history::Record& record) {
  if (record.back.to != history::Back::To::kNone || record.doubt) return Tone::kWarning;
  switch (record.fate) {
    case history::Fate::kNothingLost:
    case history::Fate::kMerged:
      return Tone::kGood;
    case history::Fate::kSetAside:
    case history::Fate::kPending:
    case history::Fate::kUnknown:
      return Tone::kWarning;
    case history::Fate::kNone:
    case history::Fate::kReplaced:
      break;
  }
  return Tone::kPlain;
}

json change_json(const history::Record& record) {
  const bool names_person = record.kind == history::Kind::kConfig;
  json object = {{"at", record.unix_ms},
                 {"tone", to_string(tone_of(record))},
                 {"title", record.title},
                 {"cause", names_person ? record.cause : in_plain_words(record.cause)},
                 {"outcome", record.outcome}};
  // The primary of a split's smaller side does not end the term of the other primary, and neither
  // does the primary of another shard.
  if (!record.to.empty() && record.kind != history::Kind::kSplit && record.slots.empty())
    object["primary"] = record.to;
  if (record.pause_ms) object["pause_ms"] = *record.pause_ms;
  return object;
}

void put_rankings(json& document, const Picture& picture, Viewer viewer) {
  bool any_hidden = false;
  for (size_t list = 0; list < picture.rankings.size(); ++list) {
    const bool of_keys =
        list == static_cast<size_t>(Ranked::kKeys) || list == static_cast<size_t>(Ranked::kReplies);
    json& rows = document["rankings"][kRankedNames[list]] = json::array();
    for (const Rank& rank : picture.rankings[list]) {
      const bool may_see = viewer.has_password || (viewer.is_local && !rank.guarded);
      const bool hidden = of_keys && !may_see && !rank.name.empty();
      any_hidden = any_hidden || hidden;
      json row = {{"name", hidden ? "(hidden)" : rank.name},
                  {"detail", rank.detail},
                  {"node", rank.node},
                  {"rate", rounded(rank.rate)}};
      if (hidden) row["hidden"] = true;
      if (rank.reply_bytes != 0) row["bytes"] = rank.reply_bytes;
      rows.push_back(std::move(row));
    }
  }
  json& notes = document["ranking_notes"] = json::array();
  if (any_hidden) notes.push_back("Key names are data. Set admin.password to see them.");
  if (!picture.unranked.empty()) {
    notes.push_back("Without the clients of " + some_of(picture.unranked) + " (older release).");
  }
}

// An event outlives its outage, so it must not offer a forced election.
std::string without_last_resort(const Event& event) {
  const Why why = why_from_sentence(event.detail);
  return in_shell_words(why.advises_force() ? why.fact() : event.detail);
}

}  // namespace

std::string now_json(Instant now, const NodeReport& node, const Picture& picture,
                     const Revisions& revisions, Viewer viewer) {
  json document;
  document["now"] = now.ms;
  document["node"] = node.id;
  document["version"] = node.version;
  if (node.cluster) document["epoch"] = node.epoch;
  document["name"] = picture.name;
  document["tone"] = to_string(picture.tone);
  document["service"] = picture.service;
  document["headline"] = picture.headline;
  put_notices(document, picture);
  document["total"] = load_json(picture.total);
  document["can_switch"] = viewer.has_password && node.cluster;
  if (picture.pause_ms) document["pause_ms"] = *picture.pause_ms;
  if (picture.last_change) document["last_change"] = change_json(*picture.last_change);
  put_rankings(document, picture, viewer);
  document["revisions"] = {{"history", revisions.history}, {"events", revisions.events}};
  if (node.changes() != nullptr) document["revisions"]["changes"] = revisions.changes;
  if (node.seen) document["seen_since"] = node.seen->seen_since_unix_ms.value_or(0);
  json& setup = document["setup"] = json::array();
  for (const SetupFact& each : picture.setup)
    setup.push_back({{"label", each.label}, {"value", each.value}, {"detail", each.detail}});
  json& cards = document["cards"] = json::array();
  for (const Card& card : picture.cards) cards.push_back(card_json(card));
  json& regions = document["regions"] = json::array();
  for (const Region& region : picture.regions) regions.push_back(region_json(region));
  return dumped(document);
}

std::string history_json(const History& history, int64_t last_slot) {
  const int64_t first_slot =
      std::max(history.empty() ? last_slot : history.begin()->first, last_slot - kSlotsKept + 1);
  const auto slots = static_cast<size_t>(std::max<int64_t>(last_slot - first_slot + 1, 0));
  json document;
  document["end"] = (last_slot + 1) * kSlot.ms;
  document["step"] = kSlot.ms;
  for (const Figure& figure : kFigures) {
    json::array_t values(slots);
    for (const auto& [slot, load] : history) {
      if (slot < first_slot || slot > last_slot) continue;
      values[static_cast<size_t>(slot - first_slot)] = rounded(load.*figure.field);
    }
    document[figure.name] = std::move(values);
  }
  return dumped(document);
}

std::string changes_json(const std::vector<history::Record>& records) {
  json::array_t list;
  for (const history::Record& each : records) list.push_back(change_json(each));
  std::reverse(list.begin(), list.end());
  return dumped(list);
}

std::string events_json(const Timeline& timeline) {
  std::vector<const Event*> sorted;
  for (const Event& each : timeline.events()) sorted.push_back(&each);
  std::sort(sorted.begin(), sorted.end(), [](const Event* a, const Event* b) {
    return std::tie(b->at, b->number) < std::tie(a->at, a->number);
  });
  json list = json::array();
  for (const Event* each : sorted) {
    list.push_back({{"at", each->at.ms},
                    {"tone", to_string(each->tone)},
                    {"name", each->name},
                    {"title", each->title},
                    {"detail", without_last_resort(*each)}});
  }
  return dumped(list);
}

}  // namespace azimuth::live
