// What every node does: the turn, the record's way from another node to the disk, and the login.
#include "health/config/cluster_config.h"

#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"

namespace azimuth::config {
namespace {

constexpr Duration kRetryAfter = milliseconds(50);
constexpr Duration kSaveRetryAfter = seconds(1);
constexpr std::size_t kPasswordsMax = 8;

}  // namespace

ClusterConfig::ClusterConfig(Settings settings, Store store)
    : settings_(std::move(settings)),
      store_(std::move(store)),
      local_(store_.record, store_.memory, out_.events, [this](const Name& name) {
        const auto found = in_flux_.find(name);
        return found != in_flux_.end() && now_ < found->second.until;
      }) {
  local_.hold_passwords_while([this] { return holds_passwords(); });
}

// Whether the present epoch has a leader that replicates the record.
bool ClusterConfig::shared() const {
  const GroupView& view = sight_.view;
  if (view.leader.empty() || is_split_epoch(view.epoch)) return false;
  const Sight::Peer* const leader = find_peer(view.leader);
  return leader == nullptr || leader->shares;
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
  const Sight::Peer* const leader = find_peer(view.leader);
  if (leader != nullptr && !leader->shares) rightly_empty_ = true;
  if (same) return;
  // Nothing that was asked of another leader counts any more.
  asked_.clear();
  for (auto& each : pending_) each.second.question = 0;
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
  follow_files(now);
  renew_login();
  if (settings_.has_redis) out_.commands = local_.take_commands(now);
  save(now, disk);
  note_applied();
  if (leads()) lead(now);
  if (follows()) report(now);
  advance_requests(now);
  // A request may have given Redis work.
  if (settings_.has_redis && out_.commands.empty()) out_.commands = local_.take_commands(now);
  if (const std::optional<std::string> accepted = local_.password()) password_ = *accepted;
  return std::exchange(out_, {});
}

Instant ClusterConfig::next_wakeup(Instant now) const {
  Instant next = local_.next_wakeup();
  const auto consider = [&](Instant at) { next = at > now ? earlier_of(next, at) : next; };
  consider(reads_until_);
  consider(fetch_at_);
  consider(files_at_);
  if (store_.changed() && settings_.keeps_record) next = earlier_of(next, save_at_);
  if (follows()) next = earlier_of(next, report_at_);
  if (leads()) consider(now + (gathered_ && jobs_.empty() ? settings_.lease : kRetryAfter));
  for (const auto& [id, each] : pending_) {
    next = earlier_of(next,
                      each.question == 0 ? earlier_of(each.ask_at, each.deadline) : each.deadline);
  }
  return next;
}

void ClusterConfig::save(Instant now, const Disk& disk) {
  if (!settings_.keeps_record || !store_.changed() || now < save_at_) return;
  const Outcome saved = store_.save(disk, settings_.cipher);
  const std::string trouble = saved.ok() ? std::string() : saved.error().message;
  if (!saved.ok()) save_at_ = now + kSaveRetryAfter;
  if (std::exchange(disk_trouble_, trouble) != trouble && !saved.ok()) {
    out_.events.push_back({"config_not_saved", trouble, LogLevel::kWarn});
  }
}

void ClusterConfig::note_applied() {
  if (settings_.has_redis && !local_.settled(sight_.run_id)) return;
  ever_applied_ = gathered_;
  const bool current = notice_ && notice_->ready && notice_->digest == record().digest();
  if (gathered_ || current) caught_up_run_id_ = sight_.run_id;
  if (applied_ == record().version() && applied_run_id_ == sight_.run_id) return;
  out_.applied = record().version() != Stamp{};
  applied_ = record().version();
  if (std::exchange(applied_run_id_, sight_.run_id) != sight_.run_id) restarted_ = now_;
}

// --- what the node goes by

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
  // The leader's record only grows in its epoch, so a lower version is a datagram that came late.
  const bool late =
      notice_ && notice_->ready && (!notice.ready || notice.version < notice_->version);
  if (notice.asked_ms == 0 && (!notice.ready || notice.version == record().version())) {
    report_at_ = now;
  }
  if (!late) notice_ = notice;
  if (!late && asked <= now) answered_report_ = later_of(answered_report_, asked);
  if (notice.ready) rightly_empty_ = notice_->version == Stamp{};
}

// Reports at once what has changed, and otherwise often enough to keep the permission to read.
void ClusterConfig::report(Instant now) {
  Report report{sight_.view.epoch,  static_cast<std::uint64_t>(now.ms),
                record().version(), record().digest(),
                store_.saved(),     applied_run_id_ == sight_.run_id ? applied_ : Stamp{},
                local_.digest(),    {}};
  if (now < report_at_ && report.saved == reported_.saved && report.applied == reported_.applied) {
    return;
  }
  const bool urgent = !notice_ || (settings_.has_redis && reads_until_ < now + settings_.lease);
  report_at_ = now + milliseconds(settings_.lease.ms / (urgent ? 10 : 2));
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

void ClusterConfig::fetch(Instant now, const std::string& node, Stamp version) {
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
  if (question->epoch != sight_.view.epoch) return {};
  if (question->kind == Question::Kind::kSurvey) {
    return local_.digest() == 0 ? std::string() : encode(survey());
  }
  // A leader that restarts must not give a stamp that others have seen to another change.
  if (!follows() && (!gathered_ || store_.saved() != record().version())) return {};
  const bool whole = question->kind == Question::Kind::kWhole;
  return encode(whole ? record().whole() : record().since(question->since));
}

Survey ClusterConfig::survey() const {
  return {local_.version(), local_.why_no_users().empty(), applied_, local_.present(),
          startup_.facts,   local_.filed_users()};
}

void ClusterConfig::on_answer(Instant now, std::uint64_t number, std::string_view bytes) {
  now_ = now;
  const auto open = asked_.extract(number);
  if (open.empty()) return;
  const Asked& asked = open.mapped();
  if (asked.kind == Question::Kind::kRequest)
    return on_verdict(now, asked.id, decode_verdict(bytes));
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
    // It is asked again only if it reports again, since it may have died.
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
  if (notice_ && notice_->version <= delta.version) {  // the answer is newer than the Notice
    notice_->version = delta.version;
    notice_->digest = delta.digest;
  }
  if (!settings_.has_redis) return;
  for (const Name& name : names) local_.on_item(name);
  // A Redis that has restarted meanwhile was given the older value.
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
    // Redis's file may keep the first password for ever, whatever the settings say later.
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

}  // namespace azimuth::config
