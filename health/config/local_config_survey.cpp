// The part of LocalConfig that reads from Redis. It runs the survey (a read of all users and
// settings), handles restarts and saves, and finds the rules to record for a user. Redis's files
// are its redis.conf and its ACL file, and a save is a CONFIG REWRITE or ACL SAVE. A direct change
// is one that bypasses azimuth. A user's description is the list of rules that ACL GETUSER reports.
#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "health/config/local_config.h"
#include "health/config/user_files.h"
#include "health/redis/lazy_free.h"
#include "health/redis/parked.h"
#include "health/redis/replica_buffer.h"

namespace azimuth::config {
namespace {

constexpr std::size_t kSurveyBatchMax = 10;
// The time between surveys if Redis's statistics do not count changes, as in Redis 6.
constexpr Duration kSurveyInterval = seconds(2);
// A refused ACL USERS is retried rarely, because each refusal adds an entry to Redis's ACL LOG.
constexpr Duration kRefusedInterval = seconds(15);
// The cluster normally records a user with the rules that clients gave. If those rules exceed
// Redis's description by more than this many bytes, the description is recorded instead.
constexpr std::size_t kGivenExcessBytesMax = 16 * kKiB;
constexpr std::size_t kUnexplainedUsersMax = 256, kUnexplainedArgumentsMax = 4096;

std::uint64_t digest_part(const Name& name, std::uint64_t hash) {
  return hash == 0 ? 0 : hash_of(name.text + ' ' + std::to_string(hash));
}

std::string described(const Name& name) {
  return name.kind == Kind::kUser ? "the user " + name.text : name.text;
}

// Returns a setting's value without the part that azimuth chooses for each member.
Value shared_part(const Name& name, const Value& value) {
  return value && name.text == kBufferLimitName ? without_own_limit(*value) : value;
}

}  // namespace

// Returns all names of this `kind` (user or setting) that Redis has or that `memory_` lists.
std::set<Name> LocalConfig::known_names(Kind kind) const {
  std::set<Name> names;
  for (const auto& each : present_) names.insert(each.first);
  for (const auto& each : memory_.entries()) names.insert(each.first);
  std::erase_if(names, [&](const Name& name) { return name.kind != kind; });
  return names;
}

std::uint64_t LocalConfig::present_hash(const Name& name) const {
  const auto found = present_.find(name);
  return found == present_.end() ? 0 : found->second;
}

std::uint64_t LocalConfig::compared_hash(const Name& name, const Value& value) {
  return hash_of(name.kind == Kind::kUser && value ? in_older_words(*value) : value);
}

std::set<Name> LocalConfig::filed_users() const {
  std::set<Name> names;
  for (const auto& [name, entry] : memory_.entries()) {
    if (name.kind == Kind::kUser && entry.filed != 0 && !present_.contains(name))
      names.insert(name);
  }
  return names;
}

// Reads one user or setting. If azimuth may no longer read users, `take` gets nothing and
// why_no_users() gives the reason.
void LocalConfig::ask_value(const Name& name, std::function<void(const Value&)> take) {
  const bool user = name.kind == Kind::kUser;
  send(user ? Command{"ACL", "GETUSER", name.text} : Command{"CONFIG", "GET", name.text},
       [this, name, user, take = std::move(take)](const Reply& reply) {
         const Value value = user ? user_of(reply) : shared_part(name, setting_of(reply));
         if (!reply.error) note(name, value);
         if (reply.error && user) on_user_names(reply);
         if (take) take(value);
       });
}

void LocalConfig::note(const Name& name, const Value& value) {
  const std::uint64_t before = present_hash(name), hash = compared_hash(name, value);
  digest_ ^= digest_part(name, before) ^ digest_part(name, hash);
  if (value) {
    present_[name] = hash;
  } else {
    present_.erase(name);
  }
  if (hash != before && name == own_user()) on_own_user();
  const Item* const item = record_.find(name);
  const Memory::Entry entry = memory_.get(name);
  if (item == nullptr || item->ordered != entry.applied) return;
  if (hash == entry.seen) {
    drift_.erase(name);
  } else {
    drift_[name] = value;
  }
  const bool as_ordered = hash == entry.seen && item->revised == item->ordered;
  const bool agrees =
      (as_ordered || hash == compared_hash(name, item->value)) && run_id_ == memory_.run_id();
  if (!entry.doubted || !(agrees || (surveyed_ && hash != before))) return;
  memory_.set(name, &Memory::Entry::doubted, false);
  doubted_.erase(name);
}

// Called when azimuth's own user has changed in Redis. Its password may be new, so log in again.
// The user may also have gained a right, so retry the items that Redis refused with NOPERM.
void LocalConfig::on_own_user() {
  login_due_ = login_due_ || passwords_.size() > 1;
  retry_refused("NOPERM");
}

void LocalConfig::retry_refused(std::string_view error) {
  for (const auto& [name, text] : refused_) {
    const Item* const item = record_.find(name);
    if (item == nullptr || name.kind == Kind::kCommand || !text.starts_with(error)) continue;
    due_.emplace(item->ordered, name);
  }
}

void LocalConfig::check_files() {
  send({"INFO", "commandstats"}, [this](const Reply& reply) {
    files_checked_ = true;
    changes_ = changes_of(reply.text);
    // `changes_` is Redis's count of ACL and CONFIG changes, and `known_changes_` is how many of
    // them azimuth can account for. The latter is too high if a client's command was counted twice
    // or never ran. The excess could hide a later direct change, so reset the count to force a
    // survey.
    if (known_changes_ > changes_) known_changes_ = 0;
    const Memory::Saves before = memory_.saves(), saves = saves_of(reply.text, has_acl_file_);
    // Only a rising count means a save. CONFIG RESETSTAT makes the counts fall.
    if (saves.users > before.users) to_refile_.insert(Kind::kUser);
    if (saves.settings > before.settings) to_refile_.insert(Kind::kSetting);
    if (saves.users > before.users || saves.settings > before.settings) surveying_ = false;
    memory_.set_saves(saves);
  });
}

void LocalConfig::survey(Instant now) {
  batch_sent_ = now;
  if (!std::exchange(surveying_, true)) {
    known_changes_ = changes_;
    unread_users_.clear();
    send({"CONFIG", "GET", "*"}, [this](const Reply& reply) {
      for (std::size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
        const Name name{Kind::kSetting, reply.elements[i].text};
        if (name.text == "slaveof" || name.text == "replicaof") {
          parked_ = reply.elements[i + 1].text == kParkedSetting;
        }
        if (present_.contains(name) || is_shared_setting(name.text)) {
          note(name, shared_part(name, reply.elements[i + 1].text));
        }
      }
    });
    if (surveyed_ && changes_ == 0 && !why_no_users_.empty() && now < ask_users_at_) return;
    ask_users_at_ = now + kRefusedInterval;
    return send({"ACL", "USERS"}, [this](const Reply& reply) { on_user_names(reply); });
  }
  for (std::size_t i = 0; i < kSurveyBatchMax && !unread_users_.empty(); ++i) {
    ask_value({Kind::kUser, unread_users_.back()});
    unread_users_.pop_back();
  }
}

void LocalConfig::on_user_names(const Reply& reply) {
  unread_users_.clear();
  if (!reply.error && !std::exchange(why_no_users_, {}).empty()) on_own_user();
  if (reply.error) {
    why_no_users_ = reply.text.starts_with("NOPERM") ? "azimuth's login lacks +acl"
                                                     : "Redis has no ACL command by that name";
    return;
  }
  for (const Reply& each : reply.elements) unread_users_.push_back(each.text);
  std::erase(unread_users_, kTrialUser);
  std::ranges::sort(unread_users_);
  std::vector<Name> gone;
  const auto check = [&](const Name& name) {
    if (name.kind == Kind::kUser && !std::ranges::binary_search(unread_users_, name.text)) {
      gone.push_back(name);
    }
  };
  for (const auto& each : present_) check(each.first);
  if (!surveyed_) {
    for (const auto& each : record_.items()) check(each.first);
  }
  for (const Name& name : gone) note(name, std::nullopt);
}

void LocalConfig::finish_survey(Instant now) {
  survey_at_ = now + (changes_ == 0 ? kSurveyInterval : kCheckInterval);
  surveying_ = false;
  surveyed_ = true;
  const bool restarted = run_id_ != memory_.run_id();
  if (restarted) begin_process();
  for (const Kind kind : std::exchange(to_refile_, {})) refile(kind, restarted);
  // A replica may refuse scripts while its link to the primary is down, so try those again.
  retry_refused("MASTERDOWN");
}

void LocalConfig::begin_process() {
  refused_.clear();
  restored_.clear();
  if (!appends()) aof_.on_started_without();
  aof_untold_ = !appends() && aof_.holds();
  const std::set<std::string> added = take_added_();
  for (const auto& [name, item] : record_.items())
    judge_restart(name, item, name.kind == Kind::kSetting && added.contains(name.text));
  if (!due_.empty()) {
    events_.push_back({"config_restoring", std::to_string(due_.size()) +
                                               " of the cluster's users, settings and scripts"});
  }
  to_refile_ = {Kind::kUser, Kind::kSetting};
  memory_.set_process(run_id_, version_);
}

// Whether the running value of `name` may differ from Redis's file right after a start. This
// applies only to `appendonly` on a parked Redis, which always starts with `appendonly no`. Parked
// means started as a replica of a placeholder address (health/redis/parked.h).
bool LocalConfig::hides_file(const Name& name) const { return parked_ && name == append_only(); }

std::map<Name, std::uint64_t> LocalConfig::comparable() const {
  std::map<Name, std::uint64_t> hashes = present_;
  if (hides_file(append_only())) hashes.erase(append_only());
  return hashes;
}

// The digest changes when Redis is no longer parked, so that the leader compares again.
std::uint64_t LocalConfig::digest() const {
  const Name aof = append_only();
  const std::uint64_t hidden = hides_file(aof) ? digest_part(aof, present_hash(aof)) : 0;
  return surveyed_ ? (digest_ ^ hidden ^ digest_also_) | 1U : 0;
}

// Whether an operator has evidently edited this user in Redis's files during an upgrade of Redis.
// That is so if the user is gone, or differs in rules that all versions describe alike. A missing
// `&*` after an upgrade from 6.0 is no edit: that version allows all channels without saving the
// rule.
bool LocalConfig::shows_edit(const Name& name, const Item& item) const {
  const auto found = drift_.find(name);
  if (name.kind != Kind::kUser || !item.value || found == drift_.end()) return false;
  const std::string has = found->second.value_or("");
  return !reads_back(*item.value, has, version_) &&
         (memory_.version() != "6.0" || !reads_back(*item.value, has + "\n&*", version_));
}

void LocalConfig::judge_restart(const Name& name, const Item& item, bool added) {
  Memory::Entry entry = memory_.get(name);
  // The old file held no value for an added directive, so any value counts as an edit.
  if (added) entry.filed = 0;
  const std::uint64_t hash = present_hash(name);
  const bool read = name.kind == Kind::kSetting || name.kind == Kind::kUser;
  const bool unknown = name.kind == Kind::kUser && !why_no_users_.empty();
  // After an upgrade of Redis, the remembered hashes of users and settings cannot be compared with
  // the present ones. The new version describes the same file differently, and has other defaults.
  const bool upgraded = read && !entry.kept && version_ != memory_.version();
  const bool unsaved = !added && (entry.filed != entry.seen || item.revised != item.ordered);
  // A user that is defined in users_dir is always applied again after a restart. Redis's startup
  // arguments may have been made from an outdated version of that user's files.
  const Name files{Kind::kUserFiles, name.text};
  const Item* const history = record_.find(files);
  const bool has_files =
      name.kind == Kind::kUser &&
      ((history != nullptr && !is_current(history, 0)) || memory_.get(files).filed != 0);
  const bool edited = upgraded && shows_edit(name, item);
  // After an upgrade, the file holds the old version's description of a user, which may now grant
  // different rights.
  const bool outdated = upgraded && (unsaved || (name.kind == Kind::kUser && !edited));
  if (name.kind == Kind::kScript || name.kind == Kind::kForgotten || unknown || has_files ||
      outdated || hides_file(name)) {
    entry.applied = {};
  } else if (upgraded && !edited && entry.applied == item.ordered) {
    entry.seen = hash;
    drift_.erase(name);
  } else if (read && entry.applied == item.ordered) {
    const bool has_it = hash == entry.seen && item.revised == item.ordered;
    // Azimuth itself adds these lines to a file of an earlier release, so they show no edit.
    const bool is_default = is_in(name.text, kLazyFreeSettings) && hash == hash_of("yes");
    if ((hash == entry.filed || entry.filed == Memory::kUnknown || is_default) && !entry.kept) {
      if (!has_it && !defective(Defect::kConfigNotRestored)) entry.applied = {};
    } else if (hash != entry.filed && hash != entry.seen &&
               hash != compared_hash(name, item.value)) {
      entry.doubted = name.kind == Kind::kUser;
      events_.push_back({"config_kept",
                         described(name) + " was changed in Redis's files, and stays as they say",
                         LogLevel::kWarn});
    }
  }
  memory_.set(name, entry);
  on_item(name);
  if (read && entry.applied == RecordVersion{}) restored_.insert(name);
}

// Records that Redis's file for this `kind` holds Redis's present values, after a start, save or
// load.
void LocalConfig::refile(Kind kind, bool restarted) {
  if (kind == Kind::kUser && !why_no_users_.empty()) return;
  for (const Name& name : known_names(kind)) {
    if (restarted && hides_file(name)) continue;
    Memory::Entry entry = memory_.get(name);
    const bool applied = entry.applied != RecordVersion{};
    const bool moved = present_hash(name) != (applied ? entry.seen : entry.filed);
    const bool raced = moved && !restarted && in_flux_(name);
    entry.filed = raced ? Memory::kUnknown : present_hash(name);
    entry.kept = applied && moved && !raced;
    memory_.set(name, entry);
  }
}

// Finds the ACL rules that the cluster should record for a user. The client's arguments alone are
// not reliable, because concurrent commands or direct changes may also have changed the user. So
// each candidate list of rules is applied to a temporary user (kTrialUser), and is accepted only if
// Redis then describes both users alike.
void LocalConfig::find_rules(const Name& name, const std::string& description, Reading& reading,
                             const std::function<void(const Value&)>& take) {
  const Rules arguments = reading.error.empty() ? reading.given[name.text] : Rules();
  const Given recorded = given_in(record_.text_of(name));
  Rules candidates;
  const auto add = [&](const Given& given) {
    const std::string rules = with_given(description, given);
    if (rules.size() <= description.size() + kGivenExcessBytesMax) add_once(candidates, rules);
  };
  Unexplained open{recorded, {}};
  if (const auto found = unexplained_.find(name); found != unexplained_.end()) {
    open = found->second;
    add(open.before.then(open.arguments).then(arguments));
    add(open.before.then(arguments).then(open.arguments));
  }
  add(recorded.then(arguments));
  if (reading.form != Form::kGiven) candidates.clear();
  const Rules explaining = candidates;
  if (reading.form == Form::kGiven) add(recorded);
  add(given_in(description));
  std::ranges::copy(arguments, std::back_inserter(open.arguments));
  try_rules(description, candidates,
            [this, name, open, explaining, take](const std::string& rules) {
              unexplained_.erase(name);
              if (unexplained_.size() == kUnexplainedUsersMax)
                unexplained_.erase(unexplained_.begin());
              const bool fits = open.arguments.size() <= kUnexplainedArgumentsMax;
              if (fits && !is_in(rules, explaining)) unexplained_[name] = open;
              take(rules);
            });
}

// Calls `take` with the first candidate that reproduces `description` on the trial user.
void LocalConfig::try_rules(const std::string& description, Rules candidates,
                            const std::function<void(const std::string&)>& take) {
  if (candidates.empty()) return take(description + '\n' + std::string(kNotUnderstood) + "rights");
  const std::string rules = std::move(candidates.front());
  candidates.erase(candidates.begin());
  // If the candidate is Redis's own description, accept it without a trial, unless it contains `|`.
  // Such a description can be ambiguous. For example, Redis describes the single rule `+select|0
  // +set` exactly like the two rules `+select|0` and `+set`.
  if (rules == description && rules.find('|') == rules.npos) return take(rules);
  Command command = split(rules, '\n');
  command.insert(command.begin(), {"ACL", "SETUSER", kTrialUser, "reset"});
  command.insert(command.end(), {"off", "resetpass"});
  const auto count = [this](const Reply& reply) { known_changes_ += reply.error ? 0 : 1; };
  send(std::move(command), count);
  send({"ACL", "GETUSER", kTrialUser},
       [this, description, candidates, rules, take](const Reply& reply) {
         const Value tried = user_of(reply);
         if (tried && same_rights(*tried, description)) return take(rules);
         try_rules(description, candidates, take);
       });
  send({"ACL", "DELUSER", kTrialUser}, count);
}

}  // namespace azimuth::config
