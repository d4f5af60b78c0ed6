// The part of ClusterConfig that handles ACL users defined by files in cluster.users_dir. A member
// sends each change of its files to the leader, in the same two steps as a client's change (prepare
// and commit). The record is the cluster's replicated list of users and settings (record.h). The
// details are in user_files.md.
#include <utility>

#include "conf/quoted.h"
#include "health/config/cluster_config.h"

namespace azimuth::config {
namespace {

constexpr Duration kFilesRequestTimeout = seconds(10);
constexpr Duration kFilesRetryAfter = milliseconds(500);
constexpr std::size_t kFilesNotesMax = 20;
// An error about the user `default`. Do not reword it: other releases look for this exact text.
constexpr const char* kPasswordStays =
    "default.password: it is missing, and default needs a password";
constexpr const char* kFolderIsEmpty = "users_dir is empty, so its users stay as they are";
// The name of the record's item that holds passwords_digest() for the files of the user `default`.
// The space keeps the name apart from any real user's.
constexpr const char* kFiledPasswords = "default passwords";

Name files_of(const std::string& user) { return {Kind::kUserFiles, user}; }

bool is_nopass(const Value& user) { return is_open(user.value_or("") + "\non"); }

std::string passwords_digest(const Value& user, const PasswordHash& hash) {
  std::set<std::string> rules;
  for (const std::string& rule : split(user.value_or(""), '\n')) rules.insert(rule);
  std::string text = kFiledPasswords;
  for (const std::string& rule : rules) text += rule.starts_with('#') ? rule : "";
  return std::to_string(hash_of(hash(text)));
}

// Whether `rules`, which come from files, would remove a password that the user `default` must
// keep. `user` is that user's present value.
bool removes_needed_password(const std::vector<std::string>& rules, const Value& user,
                             const Record& record, const PasswordHash& hash) {
  std::string after = "on";
  for (const std::string& rule : rules) after += '\n' + rule;
  if (!is_open(after) || is_nopass(user)) return false;
  const Item* const history = record.find(files_of("default"));
  if (std::ranges::count(rules, "nopass") < 2 || history == nullptr) return true;
  const Item* const filed = record.find(files_of(kFiledPasswords));
  const bool by_older_leader = filed == nullptr || filed->ordered < history->ordered;
  return by_older_leader ? is_current(history, 0) : filed->value != passwords_digest(user, hash);
}

// Returns the rules to send to the leader. A second `nopass` signals that the file default.rules
// says `nopass` explicitly.
std::vector<std::string> rules_to_send(const std::string& user, const FiledUser& files) {
  std::vector<std::string> rules = files.rules;
  if (files.opens || (user == "default" && rules.empty())) rules.emplace_back("nopass");
  return rules;
}

}  // namespace

// --- at the member

void ClusterConfig::set_user_files(const Folder& folder) {
  files_ = users_in(folder, settings_.hash);
  // Add an empty entry (digest 0) for each user whose files have disappeared.
  for (const auto& [name, entry] : store_.memory.entries()) {
    if (name.kind == Kind::kUserFiles && entry.filed != 0) files_->try_emplace(name.text);
  }
  // An empty folder may mean that a volume was lost, so do not delete any users in that case.
  if (folder.empty() && !files_->empty()) {
    out_.events.push_back({"user_files_refused", kFolderIsEmpty, LogLevel::kWarn});
    files_->clear();
  }
  if (sending_ && !folder.empty()) (*files_)[sending_->user];
  unsent_.clear();
  files_wait_.clear();
  for (const auto& [user, files] : *files_) {
    files.fault.empty() ? void(unsent_.insert(user)) : refuse_files(user, files.fault);
  }
}

void ClusterConfig::refuse_files(const std::string& user, const std::string& fault) {
  (*files_)[user].fault = fault;
  unsent_.erase(user);
  out_.events.push_back({"user_files_refused", fault, LogLevel::kWarn});
}

void ClusterConfig::follow_files(Instant now) {
  if (files_ && files_->contains("default") && files_->at("default").fault == kPasswordStays) {
    const Item* const recorded = record().find({Kind::kUser, "default"});
    if (recorded != nullptr && is_nopass(recorded->value) && now >= files_at_) {
      files_->at("default").fault.clear();
      unsent_.insert("default");
    }
  }
  while (!unsent_.empty()) {
    // Send the user `default` first, since it decides whether clients can connect without a
    // password.
    const std::string user = unsent_.contains("default") ? "default" : *unsent_.begin();
    const FiledUser& files = files_->at(user);
    FilesChange change{store_.memory.get(files_of(user)).filed, files.digest};
    // If a request for other file contents is in flight, wait for its result. It may still change
    // which version of the files the cluster has, and the checks below depend on that.
    if (sending_ && sending_->request.files->to != change.to) return;
    const Item* const history = record().find(files_of(user));
    const bool applied = is_current(history, change.to);
    // The files may define a password while the recorded user has none. That happens after a
    // rollback to a deployment without these files. In that case send the files, even though the
    // cluster has applied them before.
    const Item* const recorded = record().find({Kind::kUser, user});
    const bool reopened =
        applied && !files.passwords.empty() && recorded != nullptr && is_nopass(recorded->value);
    if (reopened) change.from = change.to;
    if (!reopened && (change.from == change.to || applied)) {
      store_.memory.set(files_of(user), &Memory::Entry::filed, change.to);
      unsent_.erase(user);
      continue;
    }
    // The leader refuses to remove a password that `default` must keep. A leader of an older
    // release lacks that check, so check against the record here too.
    if (user == "default" && files.passwords.empty() && shared() && !leads()) {
      if (!notice_ || !notice_->ready || notice_->digest != record().digest()) return;
      const Value guess = user_.empty() && !password_.empty() ? "on" : "nopass";
      if (removes_needed_password(rules_to_send(user, files),
                                  recorded != nullptr ? recorded->value : guess, record(),
                                  settings_.hash)) {
        refuse_files(user, kPasswordStays);
        continue;
      }
    }
    const bool may_send = !sight_.view.leader.empty() && !sight_.view.removed;
    if (may_send && !sending_ && now >= files_at_) send_files(now, user, change);
    return;
  }
}

void ClusterConfig::send_files(Instant now, const std::string& user, FilesChange change) {
  const FiledUser& files = files_->at(user);
  std::vector<std::string> rules = rules_to_send(user, files);
  // Azimuth's own passwords are also sent in plain text, so that the members can log in. A member
  // logs in with the last password in the rules, so the current password goes last.
  if (user == local_.own_user().text) {
    for (auto each = files.passwords.rbegin(); each != files.passwords.rend(); ++each) {
      rules.push_back('>' + *each);
    }
  }
  std::vector<std::string_view> words = {"ACL", "SETUSER", user};
  words.insert(words.end(), rules.begin(), rules.end());
  Request prepare{Request::Step::kPrepare,
                  *change_of(rules.empty() ? "acl|deluser" : "acl|setuser", words)};
  Request commit{Request::Step::kCommit, {{{Kind::kUser, user}}, rules}};
  // A leader of an older release ignores `Request::files`. But if `requirepass` is set, it still
  // applies the rules to the user `default`.
  commit.change.requirepass = user == "default";
  commit.files = change;
  const std::uint64_t id =
      hash_of(settings_.node + ' ' + std::to_string(now.ms) + ' ' + std::to_string(++questions_));
  sending_ = Sending{user, std::move(commit), id};
  request(now, id, std::move(prepare), kFilesRequestTimeout);
}

void ClusterConfig::on_files_verdict(Instant now, Verdict verdict) {
  const std::string user = sending_->user;
  if (verdict.kind == Verdict::Kind::kDone && !verdict.takes_files && user != "default") {
    verdict = {Verdict::Kind::kAlone, "the primary runs an older release"};
  }
  const bool done = verdict.kind == Verdict::Kind::kDone;
  if (done && !std::exchange(sending_->prepared, true)) {
    return request(now, ++sending_->id, sending_->request, kFilesRequestTimeout);
  }
  const std::uint64_t digest = sending_->request.files->to;
  sending_.reset();
  files_wait_.clear();
  if (done) {
    store_.memory.set(files_of(user), &Memory::Entry::filed, digest);
  } else if (verdict.kind != Verdict::Kind::kRefused) {
    files_wait_ = verdict.why;
    files_at_ = now + kFilesRetryAfter;
  } else if (files_->contains(user) && files_->at(user).digest == digest) {
    const char* const file = digest == 0 ? ".password has gone: " : ".rules: ";
    const bool stays = verdict.why == kPasswordStays;
    if (stays) files_at_ = now + kFilesRetryAfter;
    refuse_files(user, stays ? verdict.why : printable(user) + file + verdict.why);
  }
  follow_files(now);
}

// Extends `known` with the passwords from users_dir. On Kubernetes, Redis reads its password from a
// Secret when it starts. That password may be older or newer than the files or the record. So all
// known passwords are tried, each also with a trailing newline as `echo` leaves it.
std::vector<std::string> ClusterConfig::with_filed_passwords(std::vector<std::string> known) const {
  if (!files_) return known;
  if (const FiledUser* const own = find_in(*files_, local_.own_user().text)) {
    for (const std::string& password : own->passwords) add_once(known, password);
  }
  for (const std::string& each : std::vector(known)) {
    if (each.empty()) continue;
    for (const char* const end : {"\n", "\r\n"}) add_once(known, each + end);
  }
  return known;
}

bool ClusterConfig::holds_passwords() const {
  const Name own = local_.own_user();
  const Item* const item = record().find(own);
  if (!files_ || item == nullptr || !item->value) return false;
  return unsent_.contains(own.text) ||
         !password_for(*item->value, with_filed_passwords(known_passwords({})), settings_.hash);
}

void ClusterConfig::add_files_notes(std::vector<Note>& notes) const {
  if (!files_) return;
  std::size_t count = 0;
  const auto add = [&](const std::string& text) {
    if (++count <= kFilesNotesMax) notes.push_back({Note::Kind::kLimit, "users_dir" + text});
  };
  const auto is_left = [this](const auto& each) {
    const auto& [name, item] = each;
    const Item* const history =
        name.kind == Kind::kUser ? record().find(files_of(name.text)) : nullptr;
    return history != nullptr && !is_current(history, 0) && item.value && !is_nopass(item.value);
  };
  if (files_->empty() && std::ranges::any_of(record().items(), is_left)) {
    notes.push_back({Note::Kind::kLimit, kFolderIsEmpty});
  }
  if (!files_wait_.empty() && !unsent_.empty()) add(" is not applied yet: " + files_wait_);
  for (const auto& [user, files] : *files_) {
    const Item* const history = record().find(files_of(user));
    if (!files.fault.empty()) {
      add(" changes nothing for a user: " + files.fault);
    } else if (history != nullptr && files.digest != 0 && !unsent_.contains(user) &&
               !is_current(history, files.digest)) {
      add(" is behind another member's in the user " + printable(user));
    }
  }
}

// --- at the leader

void ClusterConfig::commit_files(std::uint64_t id, Job& job) {
  const Change& change = job.request.change;
  const FilesChange files = *job.request.files;
  if (change.names.size() != 1 || !is_news(record().find(files_of(change.names[0].text)), files)) {
    job.verdict = {Verdict::Kind::kDone};
    return;
  }
  const std::string user = change.names[0].text;
  Command command = {"ACL", change.rules.empty() ? "DELUSER" : "SETUSER", user};
  command.insert(command.end(), change.rules.begin(), change.rules.end());
  const Name name = change.names[0];
  const auto on_run = [=, this](const std::string& error, const LocalConfig::Values& values) {
    Job* const open = open_job(id);
    if (open == nullptr) return;
    if (!error.empty()) {
      open->verdict = {Verdict::Kind::kRefused, "Redis refuses " + rules_error(error)};
      return;
    }
    order(files_of(user), history_with(record().find(files_of(user)), files.to), true);
    if (user == "default" && values.contains(name)) {
      order(files_of(kFiledPasswords), passwords_digest(values.at(name), settings_.hash), true);
    }
    capture(*open, values);
    out_.events.push_back({"user_files_applied", printable(user)});
  };
  if (user != "default") return local_.run(std::move(command), name, on_run);
  local_.read(change, false, [=, this, rules = change.rules](const LocalConfig::Values& values) {
    Job* const open = open_job(id);
    if (open == nullptr) return;
    const Value now = values.contains(name) ? values.at(name) : Value();
    if (!removes_needed_password(rules, now, record(), settings_.hash)) {
      return local_.run(command, name, on_run);
    }
    open->verdict = {Verdict::Kind::kRefused, kPasswordStays};
  });
}

}  // namespace azimuth::config
