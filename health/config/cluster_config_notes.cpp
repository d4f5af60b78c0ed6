// What operators are told: where members differ, and what is not shared.
#include <algorithm>
#include <utility>

#include "conf/quoted.h"
#include "health/config/cluster_config.h"

namespace azimuth::config {
namespace {

constexpr std::size_t kNamesShownMax = 4;
constexpr std::size_t kNameShownBytesMax = 40;
// A member sends a warning (Note) when its Redis refuses a change. The warning ends with this text.
// Do not reword it: the leader looks for this text, and may run another release.
constexpr const char* kIfRefused = ": run the refused command in a form that it accepts";

// "the users a, b, c, d and 7 more", or "maxmemory". Empty if `names` has none of that kind.
std::string listed(const std::set<Name>& names, Kind kind) {
  std::string text;
  std::size_t count = 0;
  for (auto each = names.lower_bound({kind, {}}); each != names.end() && each->kind == kind;
       ++each) {
    if (++count > kNamesShownMax) continue;
    text += (count > 1 ? ", " : "") + printable(each->text.substr(0, kNameShownBytesMax));
  }
  if (count > kNamesShownMax) text += " and " + std::to_string(count - kNamesShownMax) + " more";
  if (kind != Kind::kUser || count == 0) return text;
  return (count == 1 ? "the user " : "the users ") + text;
}

Note note_of_refusal(const std::string& node, const LocalConfig& local, const Name& name,
                     const std::string& error) {
  const std::string refuses = "the Redis of " + node + " refuses ";
  const std::string what = listed({name}, name.kind), why = " (" + printable(error) + ")";
  if (name.kind == Kind::kUser) {
    std::set<Name> all;
    for (const auto& each : local.refused()) all.insert(each.first);
    const char* result =
        local.has_wrong_users() ? ", and answers no reads" : ", and keeps each closed";
    return {Note::Kind::kUsers, refuses + listed(all, Kind::kUser) + why + result + kIfRefused};
  }
  const char* remedy = name.kind == Kind::kSetting ? kIfRefused : ": run it again when mended";
  if (name.kind != Kind::kScript) return {Note::Kind::kSettings, refuses + what + why + remedy};
  if (!error.starts_with("NOPERM")) return {Note::Kind::kLimit, refuses + "a script" + why};
  return {Note::Kind::kLimit, node + " cannot share scripts: azimuth's login lacks +script"};
}

}  // namespace

std::string ClusterConfig::why_alone() const {
  const auto older = std::ranges::find(sight_.peers, false, &Sight::Peer::shares);
  if (older == sight_.peers.end()) return {};
  return older->id + " runs an older release, so ACL and CONFIG SET change only the primary";
}

std::vector<Note> ClusterConfig::own_notes() const {
  std::vector<Note> notes;
  const std::string& node = settings_.node;
  if (!local_.why_no_users().empty()) {
    notes.push_back({Note::Kind::kLimit, node + " cannot share users: " + local_.why_no_users()});
  }
  for (const Kind kind : {Kind::kUser, Kind::kSetting, Kind::kScript, Kind::kCommand}) {
    const auto first = local_.refused().lower_bound({kind, {}});
    if (first == local_.refused().end() || first->first.kind != kind) continue;
    notes.push_back(note_of_refusal(node, local_, first->first, first->second));
  }
  if (!local_.doubted().empty()) {
    notes.push_back({Note::Kind::kUsers, node + " answers no reads: its files differ in " +
                                             listed(local_.doubted(), Kind::kUser)});
  }
  if (local_.unsaved({Kind::kSetting, "appendonly"})) {
    notes.push_back({Note::Kind::kSettings,
                     "the file of " + node + " has another appendonly: run CONFIG REWRITE"});
  }
  if (!disk_trouble_.empty()) notes.push_back({Note::Kind::kLimit, node + ": " + disk_trouble_});
  return notes;
}

std::vector<Note> ClusterConfig::group_notes(Instant now) const {
  std::vector<Note> notes = own_notes();
  for (const Sight::Peer& peer : sight_.peers) {
    const auto found = followers_.find(peer.id);
    if (found == followers_.end()) continue;
    const Follower& each = found->second;
    if (each.report) std::ranges::copy(each.report->notes, std::back_inserter(notes));
    if (!each.unlike.empty()) notes.push_back({Note::Kind::kSettings, each.unlike});
    const auto refusal = [](const Note& note) { return note.text.ends_with(kIfRefused); };
    const auto of_disk = [](const Name& name) { return may_weaken_persistence(name); };
    const char* remedy = "";
    if (each.report && std::ranges::any_of(each.report->notes, refusal)) remedy = kIfRefused;
    if (std::ranges::all_of(each.differences, of_disk)) remedy = ": run CONFIG SET at any node";
    for (const Kind kind : {Kind::kUser, Kind::kSetting}) {
      const std::string names = listed(each.differences, kind);
      if (names.empty()) continue;
      notes.push_back({kind == Kind::kUser ? Note::Kind::kUsers : Note::Kind::kSettings,
                       peer.id + " differs from the primary in " + names + remedy});
    }
    const Stamp applied = each.report ? each.report->applied : Stamp{};
    if (peer.member && applied != record().version() && !may_still_read(now, each)) {
      notes.push_back({Note::Kind::kLimit,
                       peer.id + " has not confirmed the latest users and settings, and answers " +
                           "reads only if it is cut off"});
    }
  }
  // An operator may expect a restart of Redis to undo CONFIG SET. But azimuth applies the cluster's
  // value again, unless Redis's startup argument was edited. So warn about such settings.
  if (const std::string names = listed(local_.overridden(), Kind::kSetting); !names.empty()) {
    notes.push_back({Note::Kind::kLimit,
                     "an earlier CONFIG SET overrides Redis's arguments or defaults for " + names});
  }
  std::ranges::stable_sort(notes, {}, &Note::kind);
  return notes;
}

// `values` are the primary's. Only those of the compared settings are known to be no secrets.
std::string ClusterConfig::describe_align(const LocalConfig::Values& values) const {
  std::string text, last(kAligned);
  if (!local_.refused().empty() && local_.refused().begin()->first.kind == Kind::kUser)
    last = "members still differ in the users that the primary's Redis refuses";
  for (const auto& [name, value] : values) {
    const bool kept = may_weaken_persistence(name, value);
    std::string what = kept ? ": kept its own " : value ? ": changed " : ": deleted ";
    what += listed({name}, name.kind);
    if (name.kind == Kind::kSetting && is_compared_setting(name.text))
      what += (kept ? "; the primary has " : " to ") + azimuth::quoted(value.value_or(""));
    for (const auto& [id, each] : followers_) {
      if (find_peer(id) == nullptr || !each.differences.contains(name)) continue;
      if (kept) last = "persistence still differs: to choose for all, run CONFIG SET at any node";
      text += id + what + '\n';
    }
  }
  for (const auto& [id, each] : followers_) {
    if (find_peer(id) == nullptr || each.unlike.empty()) continue;
    text += each.unlike + '\n';
    if (last == kAligned) last = "members still differ in what only redis.conf can set";
  }
  const std::size_t end = text.find('\n', kChangeBytesMax / 2);
  return end == std::string::npos ? text + last : text.substr(0, end) + "\nand so on\n" + last;
}

bool ClusterConfig::members_differ() const {
  const auto any_in = [](const std::vector<Note>& notes) {
    return !std::ranges::all_of(notes, &Note::is_limit);
  };
  const auto differs = [&](const Sight::Peer& peer) {
    const Follower* const each = find_in(followers_, peer.id);
    return each != nullptr && (!each->differences.empty() || !each->unlike.empty() ||
                               (each->report && any_in(each->report->notes)));
  };
  return leads() && (any_in(own_notes()) || std::ranges::any_of(sight_.peers, differs));
}

std::vector<Note> ClusterConfig::notes(Instant now) const {
  std::vector<Note> notes = leads() ? group_notes(now) : notice_ ? notice_->notes : own_notes();
  add_files_notes(notes);
  if (!settings_.keeps_record && sight_.members_differ) {
    notes.push_back({Note::Kind::kSettings,
                     "members differ in users or settings: run azimuth doctor at a member"});
  }
  if (!sight_.older_sidecar.empty()) {
    notes.push_back({Note::Kind::kLimit, "ACL and CONFIG SET at " + sight_.older_sidecar +
                                             " change only the primary: it runs an older release"});
  }
  if (std::string why = why_alone(); !why.empty()) {
    notes.push_back({Note::Kind::kLimit, std::move(why)});
  } else if (settings_.has_redis && !shared() && record().version() != Stamp{}) {
    notes.push_back({Note::Kind::kLimit, settings_.node +
                                             " hears no primary with a majority, and " +
                                             "goes by the last users and settings that it knows"});
  }
  return notes;
}

}  // namespace azimuth::config
