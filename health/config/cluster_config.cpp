// The parts of ClusterConfig that every node runs: turn(), fetching and saving the record of users
// and settings, azimuth's own login, and the warnings for operators.
#include "health/config/cluster_config.h"

#include <utility>

#include "conf/defects.h"
#include "conf/quoted.h"
#include "conf/split_epoch.h"
#include "health/base/beat.h"

namespace azimuth::config {
namespace {

constexpr Duration kRetryAfter = milliseconds(50);
constexpr Duration kSaveRetryAfter = seconds(1);
constexpr std::size_t kPasswordsMax = 8;
constexpr std::size_t kNamesShownMax = 4;
constexpr std::size_t kNameShownBytesMax = 40;
constexpr std::size_t kRefusedSettingsShownMax = 3;
// A member sends a warning (Note) when its Redis refuses a change. The warning ends with this text.
// Do not reword it: the leader looks for this text, and may run another release.
constexpr const char* kIfRefused = ": run the refused command in a form that it accepts";

// Lists the names of one `kind` for a message, as in "the users a, b, c, d and 7 more" or
// "maxmemory". Returns "" if there are none.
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

std::string redis_refuses(const std::string& node) { return "the Redis of " + node + " refuses "; }

Note note_of_refusal(const std::string& node, const LocalConfig& local, const Name& name,
                     const std::string& error) {
  const std::string refuses = redis_refuses(node);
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

// Returns the warning about a member's append-only file, or "" if a restart would keep its state.
std::string note_of_aof(const std::string& node, const LocalConfig& local) {
  if (local.holds_aof()) return aof_not_loaded(node);
  if (local.has_only_arguments())
    return local.restart_changes_aof() ? appendonly_not_kept(node, local.appends()) : "";
  if (!local.unsaved(append_only())) return {};
  return "the file of " + node +
         " has another appendonly: run CONFIG REWRITE, or edit the file if Redis may not write it";
}

bool tells_of_held_aof(const Note& note) { return is_aof_not_loaded(note.text); }

bool reports_held_aof(const std::optional<Report>& report) {
  return report && std::ranges::any_of(report->notes, tells_of_held_aof);
}

}  // namespace

ClusterConfig::ClusterConfig(Settings settings, Store store)
    : settings_(std::move(settings)),
      store_(std::move(store)),
      local_(store_.record, store_.memory, out_.events, [this](const Name& name) {
        const auto found = in_flux_.find(name);
        return found != in_flux_.end() && now_ < found->second.until;
      }) {
  local_.hold_passwords_while([this] { return holds_passwords(); });
  use_recorded_values();
}

// Whether the present epoch has a leader that replicates the record.
bool ClusterConfig::shared() const {
  return !sight_.view.leader.empty() && !is_split_epoch(sight_.view.epoch);
}

bool ClusterConfig::follows() const {
  return shared() && !leads() && settings_.keeps_record && !sight_.view.removed;
}

const Sight::Peer* ClusterConfig::find_peer(std::string_view id) const {
  return find_by(sight_.peers, &Sight::Peer::id, id);
}

void ClusterConfig::on_group(Instant now, Sight sight) {
  now_ = now;
  const bool same =
      sight.view.epoch == sight_.view.epoch && sight.view.leader == sight_.view.leader;
  sight_ = std::move(sight);
  const GroupView& view = sight_.view;
  const bool ours = view.leader == settings_.node || (sight_.adopted && !view.removed);
  using Allowed = LocalConfig::Allowed;
  local_.allow(!ours ? Allowed::kNothing : view.leader.empty() ? Allowed::kUsers : Allowed::kAll);
  if (same) return;
  // The leader or epoch has changed, so drop all unanswered requests to other nodes.
  asked_.clear();
  asked_stamps_.clear();
  for (auto& [id, each] : pending_) each.may_be_recorded |= std::exchange(each.question, 0) != 0;
  fetching_ = gathered_ = ever_applied_ = false;
  fetch_at_ = report_at_ = leading_since_ = now;
  notice_.reset();
  followers_.clear();
  jobs_.clear();
}

void ClusterConfig::set_startup(Startup startup) {
  startup_ = std::move(startup);
  local_.digest_also(hash_of(encode(Survey{{}, false, {}, {}, startup_.facts})));
}

Outbox ClusterConfig::turn(Instant now, const Disk& disk) {
  now_ = now;
  if (leads()) gathered_ ? follow_drift() : gather(now);
  if (follows() && notice_ && notice_->ready &&
      (notice_->version != record().version() || notice_->digest != record().digest())) {
    fetch(now, sight_.view.leader, notice_->version);
  }
  settings_.keeps_record && !sight_.view.removed ? follow_initial(now) : fetch_values(now);
  follow_files(now);
  renew_login();
  // Send Redis nothing while the record is being saved. If Redis got a new password that is not on
  // this node's disk yet, the node could not log in after a crash.
  const auto may_command = [this] { return settings_.has_redis && !store_.saving(); };
  if (may_command()) out_.commands = local_.take_commands(now);
  save(now, disk);
  note_applied();
  if (leads()) lead(now);
  if (follows()) report(now);
  advance_requests(now);
  // advance_requests() may have queued new commands for Redis.
  if (may_command() && out_.commands.empty()) out_.commands = local_.take_commands(now);
  if (const std::optional<std::string> accepted = local_.password()) password_ = *accepted;
  return std::exchange(out_, {});
}

Instant ClusterConfig::next_wakeup(Instant now) const {
  Instant next = store_.saving() ? kNever : local_.next_wakeup();
  const auto consider = [&](Instant at) { next = at > now ? earlier_of(next, at) : next; };
  consider(reads_until_);
  consider(fetch_at_);
  consider(files_at_);
  consider(initial_at_);
  if (store_.changed() && !store_.saving() && settings_.keeps_record)
    next = earlier_of(next, save_at_);
  if (follows()) next = earlier_of(next, report_at_);
  if (leads()) consider(now + (gathered_ && jobs_.empty() ? settings_.lease : kRetryAfter));
  for (const auto& [id, each] : pending_) {
    next = earlier_of(next,
                      each.question == 0 ? earlier_of(each.ask_at, each.deadline) : each.deadline);
  }
  return next;
}

void ClusterConfig::on_beat(Instant now) {
  local_.on_beat(now);
  report_at_ = join_beat(now, report_at_, report_interval(now));
}

void ClusterConfig::save(Instant now, const Disk& disk) {
  if (!settings_.keeps_record || !store_.changed() || store_.saving() || now < save_at_) return;
  const Save changes = store_.begin_save(settings_.cipher);
  if (defective(Defect::kConfigNotSaved)) return on_saved(now, Done{});
  if (const std::optional<Outcome> saved = disk(changes)) on_saved(now, *saved);
}

void ClusterConfig::on_saved(Instant now, const Outcome& saved) {
  store_.end_save(saved.ok());
  const std::string trouble = saved.ok() ? std::string() : saved.error().message;
  if (!saved.ok()) save_at_ = now + kSaveRetryAfter;
  if (std::exchange(disk_trouble_, trouble) != trouble && !saved.ok()) {
    out_.events.push_back({"config_not_saved", trouble, LogLevel::kWarn});
  }
}

void ClusterConfig::note_applied() {
  if (settings_.has_redis && !local_.settled(sight_.run_id)) return;
  if (stamp_in_force_ != values_stamp_) return;
  ever_applied_ = gathered_ && (ever_applied_ || majority_has_saved(founded_));
  const bool current = notice_ && notice_->ready && notice_->digest == record().digest();
  if (gathered_ || current) caught_up_run_id_ = sight_.run_id;
  if (applied_ == record().version() && applied_run_id_ == sight_.run_id) return;
  out_.applied = record().version() != RecordVersion{};
  applied_ = record().version();
  if (std::exchange(applied_run_id_, sight_.run_id) != sight_.run_id) restarted_ = now_;
}

// --- state that the node acts on

bool ClusterConfig::may_lead() const {
  if (defective(Defect::kConfigNotGathered)) return true;
  return applied_run_id_ == sight_.run_id && (ever_applied_ || is_split_epoch(sight_.view.epoch));
}

Instant ClusterConfig::reads_until() const {
  if (defective(Defect::kReadsWithOldUsers)) return kNever;
  if (applied_run_id_ != sight_.run_id || local_.has_wrong_users()) return {};
  const bool unshared = !sight_.view.leader.empty() && !shared();
  return unshared ? kNever : reads_until_;
}

// --- between nodes

void ClusterConfig::on_datagram(Instant now, const std::string& from, std::string_view bytes) {
  now_ = now;
  std::optional<Datagram> datagram = decode_datagram(bytes);
  if (!datagram) return;
  if (auto* const report = std::get_if<Report>(&*datagram)) {
    if (leads() && report->epoch == sight_.view.epoch) on_report(now, from, std::move(*report));
  } else if (const auto* const notice = std::get_if<Notice>(&*datagram)) {
    const bool of_leader = notice->epoch == sight_.view.epoch && from == sight_.view.leader;
    if (follows() && of_leader) on_notice(now, *notice);
  }
}

void ClusterConfig::on_notice(Instant now, const Notice& notice) {
  const Instant asked{static_cast<std::int64_t>(notice.asked_ms)};
  if (notice.may_read && asked <= now) reads_until_ = later_of(reads_until_, asked + read_lease());
  // Within one epoch, the version of the leader's record never falls. So a Notice with a lower
  // version was delayed in the network, and must not replace the newer one.
  const bool late =
      notice_ && notice_->ready && (!notice.ready || notice.version < notice_->version);
  if (notice.asked_ms == 0 && (!notice.ready || notice.version == record().version())) {
    report_at_ = now;
  }
  if (!late) notice_ = notice;
  if (!late && asked <= now) answered_report_ = later_of(answered_report_, asked);
  if (notice.ready) rightly_empty_ = notice_->version == RecordVersion{};
}

Duration ClusterConfig::report_interval(Instant now) const {
  const bool urgent = !notice_ || (settings_.has_redis && reads_until_ < now + settings_.lease);
  return milliseconds(settings_.lease.ms / (urgent ? 10 : 2));
}

// Sends the leader a Report at once after a change, and otherwise often enough to renew the
// permission to serve reads.
void ClusterConfig::report(Instant now) {
  Report report{sight_.view.epoch,  static_cast<std::uint64_t>(now.ms),
                record().version(), record().digest(),
                store_.saved(),     applied_run_id_ == sight_.run_id ? applied_ : RecordVersion{},
                local_.digest(),    {}};
  if (now < report_at_ && report.saved == reported_.saved && report.applied == reported_.applied) {
    return;
  }
  report_at_ = now + report_interval(now);
  reported_ = report;
  report.notes = own_notes();
  report.informed = informed();
  if (settings_.has_redis) report.lease_ms = static_cast<std::uint32_t>(settings_.lease.ms);
  out_.datagrams.push_back({sight_.view.leader, encode(Datagram(std::move(report)))});
}

std::uint64_t ClusterConfig::ask(const std::string& node, Question question) {
  question.epoch = sight_.view.epoch;
  asked_.emplace(++questions_, Asked{question.kind, node, question.id});
  out_.questions.push_back({node, encode(question), questions_});
  return questions_;
}

void ClusterConfig::fetch(Instant now, const std::string& node, RecordVersion version) {
  if (fetching_ || now < fetch_at_) return;
  fetching_ = true;
  const bool whole = fetch_whole_ || version <= record().version();
  ask(node, {whole ? Question::Kind::kWhole : Question::Kind::kDelta, 0, record().version()});
}

std::string ClusterConfig::answer(Instant now, std::string_view bytes) {
  now_ = now;
  const std::optional<Question> question = decode_question(bytes);
  if (!question || !settings_.keeps_record) return {};
  if (question->kind == Question::Kind::kRequest) {
    return encode(serve(now, question->id, question->request));
  }
  if (question->kind == Question::Kind::kValues) return answer_values();
  if (question->epoch != sight_.view.epoch) return {};
  if (question->kind == Question::Kind::kSurvey) {
    return local_.digest() == 0 ? std::string() : encode(survey());
  }
  // A leader hands out the record only after saving it. Otherwise the leader could restart, forget
  // a version that other nodes have seen, and reuse that version for a different change.
  if (!follows() && (!gathered_ || store_.saved() != record().version())) return {};
  const bool whole = question->kind == Question::Kind::kWhole;
  return encode(whole ? record().whole() : record().since(question->since));
}

Survey ClusterConfig::survey() const {
  return {local_.version(), local_.why_no_users().empty(), applied_, local_.comparable(),
          startup_.facts,   local_.filed_users()};
}

void ClusterConfig::on_answer(Instant now, std::uint64_t number, std::string_view bytes) {
  now_ = now;
  const auto open = asked_.extract(number);
  if (open.empty()) return;
  const Asked& asked = open.mapped();
  if (asked.kind == Question::Kind::kRequest) return on_verdict_bytes(now, asked, bytes);
  if (asked.kind == Question::Kind::kValues) return on_values_answer(now, asked, bytes);
  if (asked.kind == Question::Kind::kSurvey) {
    const std::optional<Survey> its = decode_survey(bytes);
    if (!its || !leads()) return;
    compare(now, asked.node, *its);
    if (now >= forget_at_) return;
    follower(asked.node).rid_of = gone_in(*its);
    return forget(now);
  }
  fetching_ = false;
  const std::optional<Delta> delta = decode_delta(bytes);
  if (!delta) fetch_at_ = now + kRetryAfter;
  if (leads()) {
    // If the fetch failed, the other node may have died. Do not retry until that node sends a new
    // Report.
    if (!delta) follower(asked.node).report.reset();
    if (gathered_ || !delta || delta->version <= record().version()) return;
  }
  if (delta) take_delta(*delta);
}

void ClusterConfig::take_delta(const Delta& delta) {
  std::vector<Name> names;
  if (delta.whole) {
    for (const auto& each : record().items()) names.push_back(each.first);
  }
  std::vector<Name> revised;
  for (const auto& [name, item] : delta.items) {
    names.push_back(name);
    const Item* const before = record().find(name);
    const bool same_order = before != nullptr && before->ordered == item.ordered;
    if (same_order && before->value != item.value) revised.push_back(name);
  }
  fetch_whole_ = !store_.record.take(delta);
  if (fetch_whole_) return;
  if (delta.whole) store_.rewrite();
  if (delta.whole || is_in(values_name(), names)) use_recorded_values();
  // The delta may be newer than the last Notice. Update the Notice then, or turn() would see a
  // mismatch and fetch again.
  if (notice_ && notice_->version <= delta.version) {
    notice_->version = delta.version;
    notice_->digest = delta.digest;
  }
  if (!settings_.has_redis) return;
  for (const Name& name : names) local_.on_item(name);
  // `revised` holds the items that an operator changed directly at the primary's Redis. Members
  // normally do not apply such changes. The exception is a local Redis that has restarted or was
  // unreachable, because azimuth may have just given it the outdated value.
  const bool was_away = caught_up_run_id_ != sight_.run_id || sight_.run_id.empty();
  for (const Name& name : revised) {
    if (was_away || local_.restored(name)) local_.on_missed_revision(name);
  }
}

// --- azimuth's own login

void ClusterConfig::set_login(const std::string& user, const std::string& password) {
  const bool first = !configured_;
  configured_is_newer_ = configured_is_newer_ || (!first && password != configured_);
  if (first || password != configured_) {
    password_ = first && !store_.passwords.empty() ? store_.passwords.front() : password;
  }
  user_ = user;
  configured_ = password;
}

void ClusterConfig::renew_login() {
  if (!configured_) return;
  std::vector<std::string>& learned = store_.passwords;
  const Item* const item = record().find({Kind::kPassword, {}});
  if (item != nullptr && item->value && (learned.empty() || learned.front() != item->value)) {
    std::erase(learned, *item->value);
    learned.insert(learned.begin(), *item->value);
    // Also remember the password from azimuth's settings. Redis's configuration file may still
    // require that password after the settings have changed.
    if (!is_in(*configured_, learned)) learned.insert(learned.begin() + 1, *configured_);
    while (learned.size() > kPasswordsMax) learned.erase(learned.end() - 2);
    configured_is_newer_ = false;
  }
  local_.set_login(user_, with_filed_passwords(known_passwords({})));
}

std::vector<std::string> ClusterConfig::known_passwords(const Change& change) const {
  std::vector<std::string> known = passwords_in(change.rules);
  if (configured_is_newer_) add_once(known, configured_.value_or(""));
  for (const std::string& password : store_.passwords) add_once(known, password);
  add_once(known, configured_.value_or(""));
  for (const std::string& password : offered_) add_once(known, password);
  return known;
}

// --- what operators are told: where members differ, and what is not shared

std::vector<Note> ClusterConfig::own_notes() const {
  std::vector<Note> notes;
  const std::string& node = settings_.node;
  if (!local_.why_no_users().empty()) {
    notes.push_back({Note::Kind::kLimit, node + " cannot share users: " + local_.why_no_users()});
  }
  for (const Kind kind : {Kind::kUser, Kind::kScript, Kind::kCommand}) {
    const auto first = local_.refused().lower_bound({kind, {}});
    if (first == local_.refused().end() || first->first.kind != kind) continue;
    notes.push_back(note_of_refusal(node, local_, first->first, first->second));
  }
  if (!local_.doubted().empty()) {
    notes.push_back({Note::Kind::kUsers, node + " answers no reads: its files differ in " +
                                             listed(local_.doubted(), Kind::kUser)});
  }
  if (std::string text = note_of_aof(node, local_); !text.empty())
    notes.push_back({Note::Kind::kSettings, std::move(text)});
  // The latest settings come first, because who_skipped() looks for them.
  std::map<RecordVersion, Note, std::greater<>> latest;
  for (const auto& [name, error] : local_.refused()) {
    if (const Item* const item = record().find(name); item && name.kind == Kind::kSetting)
      latest.emplace(item->ordered, note_of_refusal(node, local_, name, error));
    if (latest.size() > kRefusedSettingsShownMax) latest.erase(std::prev(latest.end()));
  }
  for (auto& each : latest) notes.push_back(std::move(each.second));
  if (!disk_trouble_.empty()) notes.push_back({Note::Kind::kLimit, node + ": " + disk_trouble_});
  if (!initial_wait_.empty()) {
    notes.push_back({Note::Kind::kLimit,
                     "the new cluster.initial_durability of " + node + " waits: " + initial_wait_});
  }
  return notes;
}

std::vector<Note> ClusterConfig::group_notes(Instant now) const {
  std::vector<Note> notes = own_notes();
  std::string held = local_.holds_aof() ? settings_.node : "";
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
    const bool holds = reports_held_aof(each.report);
    if (holds) held += (held.empty() ? "" : ", ") + peer.id;
    // CONFIG SET and `align` are no remedy for appendonly if they would overwrite an AOF that was
    // not loaded, or if a restart would undo them.
    std::set<Name> differences = each.differences;
    const std::string differs = peer.id + " differs from the primary in ";
    if (holds || local_.holds_aof()) differences.erase(append_only());
    if (local_.has_only_arguments() && differences.erase(append_only()) != 0) {
      notes.push_back({Note::Kind::kSettings,
                       differs + "appendonly: run `azimuth doctor` at the one without an AOF"});
    }
    if (std::ranges::all_of(differences, of_disk)) remedy = ": run CONFIG SET at any node";
    for (const Kind kind : {Kind::kUser, Kind::kSetting}) {
      const std::string names = listed(differences, kind);
      if (names.empty()) continue;
      notes.push_back({kind == Kind::kUser ? Note::Kind::kUsers : Note::Kind::kSettings,
                       differs + names + remedy});
    }
    const RecordVersion applied = each.report ? each.report->applied : RecordVersion{};
    const bool lacks_some = record().concerns_redis() && applied != record().version();
    if (peer.member && lacks_some && !may_still_read(now, each)) {
      notes.push_back({Note::Kind::kLimit,
                       peer.id +
                           " has not confirmed the latest users and settings, so it answers " +
                           "no reads unless it is cut off"});
    }
  }
  // One warning names all these members, because a Notice has no room for one each.
  std::erase_if(notes, tells_of_held_aof);
  if (!held.empty()) notes.insert(notes.begin(), {Note::Kind::kSettings, aof_not_loaded(held)});
  // An operator may expect a restart of Redis to undo CONFIG SET. But azimuth applies the cluster's
  // value again, unless Redis's startup argument was edited. So warn about such settings.
  if (const std::string names = listed(local_.overridden(), Kind::kSetting); !names.empty()) {
    notes.push_back({Note::Kind::kLimit,
                     "an earlier CONFIG SET overrides Redis's arguments or defaults for " + names});
  }
  std::ranges::stable_sort(notes, {}, &Note::kind);
  return notes;
}

// Says which members have skipped a part of the CONFIG SET of `job`, or returns "". A member's
// warnings are the evidence, since every release sends them.
std::string ClusterConfig::who_skipped(const Job& job) const {
  const Change& change = job.request.change;
  std::string text;
  if (change.align || change.all_users) return text;
  for (const Name& name : change.names) {
    if (name.kind != Kind::kSetting && !change.requirepass) continue;
    const std::string what = name.kind == Kind::kUser ? "requirepass" : listed({name}, name.kind);
    const std::string skipped = " skipped " + what + "; ";
    const auto add = [&](const std::string& who) { text += who + skipped; };
    const Item* const item = record().find(name);
    if (item == nullptr || item->ordered < job.first_version) {
      if (std::ranges::any_of(sight_.peers, &Sight::Peer::member)) add("all but the primary");
      continue;
    }
    for (const Sight::Peer& peer : sight_.peers) {
      const Follower* const each = find_in(followers_, peer.id);
      if (each == nullptr || !each->report || each->report->applied < item->ordered) continue;
      const std::string refuses = redis_refuses(peer.id);
      const auto tells = [&](const Note& note) {
        if (name.kind == Kind::kUser)
          return note.text.starts_with(refuses + "the user") &&
                 note.text.find(" default") != std::string::npos;
        return note.text.starts_with(refuses + what + " (") ||
               (name == append_only() && item->value == "yes" && tells_of_held_aof(note));
      };
      if (std::ranges::any_of(each->report->notes, tells)) add(peer.id);
    }
  }
  return text.empty() ? text : text.substr(0, kChangeBytesMax / 2) + "see azimuth status";
}

// Returns the operator's report on an align request. Such a request gives all members the primary's
// users and settings, which are in `values`. A value is shown only if is_compared_setting() is
// true, since other values may be secrets.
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
      if (name == append_only() && (local_.holds_aof() || reports_held_aof(each.report))) {
        text += id + ": kept its own appendonly, because a Redis has not loaded its AOF\n";
        last = "persistence still differs: see azimuth status";
        continue;
      }
      if (kept) last = "persistence still differs: to choose for all, run CONFIG SET at any node";
      text += id + what + '\n';
    }
  }
  for (const auto& [id, each] : followers_) {
    if (find_peer(id) == nullptr || each.unlike.empty()) continue;
    text += each.unlike + '\n';
    if (last == kAligned) last = "members still differ in what only redis.conf can set";
  }
  const auto name_as_not_compared = [&](const std::string& id) {
    text += id + ": not compared yet, so it may keep users that the primary lacks\n";
    if (last == kAligned) last = "members may still differ: run azimuth align again later";
  };
  for (const Sight::Peer& peer : sight_.peers) {
    const Follower* const each = find_in(followers_, peer.id);
    if (peer.member && (each == nullptr || each->compared.first == 0))
      name_as_not_compared(peer.id);
  }
  // A voter that was stopped in an orderly way is not among the peers.
  for (const std::string& voter : sight_.view.electorate.voters) {
    if (voter != settings_.node && find_peer(voter) == nullptr) name_as_not_compared(voter);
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
  // A member of 0.6.0 says that its Redis refuses kQuorumMarker. This release has a finding for
  // that.
  std::erase_if(notes, [](const Note& note) {
    return note.text.find(kQuorumMarker.substr(0, kNameShownBytesMax)) != std::string::npos;
  });
  for (Note& each : notes) each.text = for_operators(std::move(each.text));
  add_files_notes(notes);
  if (!settings_.keeps_record && sight_.members_differ) {
    notes.push_back({Note::Kind::kSettings,
                     "members differ in users or settings: run azimuth doctor at a member"});
  }
  if (settings_.has_redis && !shared() && record().concerns_redis()) {
    notes.push_back({Note::Kind::kLimit, settings_.node +
                                             " hears no primary with a majority, and " +
                                             "goes by the last users and settings that it knows"});
  }
  return notes;
}

}  // namespace azimuth::config
