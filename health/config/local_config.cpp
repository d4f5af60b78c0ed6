// The part of LocalConfig that manages the connection to the local Redis, logs in, and applies the
// cluster's record of users and settings. local_config_survey.cpp has the part that reads them.
#include "health/config/local_config.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "conf/quoted.h"
#include "health/base/beat.h"
#include "health/redis/redis_state.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth::config {
namespace {

constexpr Duration kBusyPause = milliseconds(100);
// A background survey (a read of all users and settings) pauses after each batch, so that it takes
// at most a tenth of Redis's time.
constexpr std::int64_t kSurveyPauseFactor = 9;
// The most items in one batch. Batches are small so that they do not stall clients: Redis 7.0 takes
// up to a millisecond for each ACL GETUSER.
constexpr std::size_t kApplyBatchMax = 20;
// The factor by which a batch may exceed kApplyBatchMax if its users need no ACL GETUSER after they
// are applied.
constexpr std::size_t kUndescribedFactor = 10;
constexpr std::size_t kErrorBytesMax = 160;

// Whether `reply` is a temporary error, such as LOADING, that is not caused by the command.
bool is_temporary_error(const Reply& reply) {
  if (!reply.error) return false;
  const RedisRefusal refusal = refusal_of(reply.text);
  return refusal == RedisRefusal::kLoading || refusal == RedisRefusal::kBusy ||
         reply.text.starts_with("NOAUTH") ||
         reply.text.starts_with("ERR Only CONFIG GET is allowed during loading");
}

bool is_of_users(const Name& name) {
  return name.kind == Kind::kUser || name.kind == Kind::kForgotten;
}

bool starts_aof(const Name& name, const Item& item) {
  return name == append_only() && item.value == "yes";
}

// Returns the command that applies an item to Redis; empty if the item has no such command.
Command command_for(const Name& name, const Value& value, std::string_view version) {
  switch (name.kind) {
    case Kind::kUser: {
      if (!value) return {"ACL", "DELUSER", name.text};
      Command command = rules_for(*value, version);
      command.insert(command.begin(), {"ACL", "SETUSER", name.text, "reset"});
      return command;
    }
    case Kind::kSetting:
      return {"CONFIG", "SET", name.text, value.value_or("")};
    case Kind::kScript:
      return {"SCRIPT", "LOAD", value.value_or("")};
    case Kind::kCommand:
      if (name.text == kAclSave || name.text == kConfigRewrite || name.text == kScriptFlush) {
        return split(name.text, ' ');
      }
      break;
    case Kind::kPassword:
    case Kind::kUserFiles:
    case Kind::kForgotten:
    case Kind::kScriptUsed:
    case Kind::kValues:
      break;
  }
  return {};
}

// Keeps an entry in `memory` for each of `users`, so that azimuth can tell afterwards which users
// an ACL LOAD has deleted. Memory drops an entry whose fields are all zero, and a background survey
// may zero the field `filed` of a deleted user. Setting `seen` keeps the entry alive.
void remember(const std::set<Name>& users, Memory& memory) {
  for (const Name& name : users) {
    if (memory.get(name).applied != RecordVersion{}) continue;
    memory.set(name, &Memory::Entry::seen, Memory::kUnknown);
  }
}

}  // namespace

LocalConfig::LocalConfig(const Record& record, Memory& memory, std::vector<Event>& events,
                         InFlux in_flux)
    : record_(record), memory_(memory), events_(events), in_flux_(std::move(in_flux)) {
  for (const auto& each : record_.items()) on_item(each.first);
}

// --- the connection

void LocalConfig::on_connected() {
  connected_ = login_due_ = true;
  retry_at_ = survey_at_ = {};
}

void LocalConfig::on_disconnected() {
  connected_ = busy_ = surveyed_ = surveying_ = files_checked_ = false;
  ++losses_;
  commands_.clear();
  handlers_.clear();
  readings_.clear();
  described_.clear();
  run_id_.clear();
  password_.reset();
}

void LocalConfig::send(Command command, Handler handler) {
  commands_.push_back(std::move(command));
  handlers_.push_back(std::move(handler));
}

// After a temporary error, the batch's remaining replies are ignored and the work is planned again.
void LocalConfig::on_reply(Instant now, const Reply& reply) {
  if (handlers_.empty()) return;
  const Handler handler = std::move(handlers_.front());
  handlers_.pop_front();
  busy_ = busy_ || is_temporary_error(reply);
  if (!busy_) return handler(reply);
  retry_at_ = survey_at_ = now + kBusyPause;
  surveying_ = files_checked_ = false;
  known_changes_ = 0;
  login_due_ = login_due_ || reply.text.starts_with("NOAUTH");
  if (login_due_) retry_at_ = now + seconds(1);
}

std::vector<Command> LocalConfig::take_commands(Instant now) {
  if (connected_ && handlers_.empty() && now >= retry_at_) {
    busy_ = false;
    advance(now);
  }
  return std::exchange(commands_, {});
}

Instant LocalConfig::next_wakeup() const {
  if (!connected_ || !handlers_.empty()) return kNever;
  return busy_ ? retry_at_ : survey_at_;
}

// The pauses within a survey, and after a temporary error, spare Redis and are not shortened.
void LocalConfig::on_beat(Instant now) {
  if (!surveying_ && !busy_) survey_at_ = join_beat(now, survey_at_, kCheckInterval);
}

// Sends Redis the next batch of commands, if there is work. check_files() runs before each batch,
// so that an ACL SAVE or CONFIG REWRITE is noticed while Redis still has the values that it saved.
void LocalConfig::advance(Instant now) {
  if (surveying_ && unread_users_.empty()) finish_survey(now);
  if (std::exchange(login_due_, false)) log_in(0);
  if (!handlers_.empty()) return;
  if (run_id_.empty()) return identify();
  const bool must_survey = !surveyed_ || !to_refile_.empty();
  if (!must_survey) take_missed();
  if (!must_survey) guard_aof();
  if (due_.empty()) described_.clear();
  const bool applies =
      std::ranges::any_of(due_, [&](auto& each) { return may_apply(each.second); });
  const bool work = !must_survey && (applies || !readings_.empty());
  if (const Instant sent = std::exchange(batch_sent_, kNever); sent != kNever && surveying_) {
    survey_at_ = now + milliseconds((now - sent).ms * kSurveyPauseFactor);
  }
  if (!work && !must_survey && now < survey_at_) return;
  if (!work && surveying_) return survey(now);
  if (!std::exchange(files_checked_, false)) return check_files();
  if (!work && !must_survey && changes_ != 0 && changes_ == known_changes_) {
    survey_at_ = now + kCheckInterval;
    return;
  }
  if (!work) return survey(now);
  applies ? apply_some() : read_some();
  if (handlers_.empty()) advance(now);
}

void LocalConfig::identify() {
  send({"CONFIG", "GET", "aclfile"},
       [this](const Reply& reply) { has_acl_file_ = !setting_of(reply).value_or("").empty(); });
  send({"INFO", "server"}, [this](const Reply& reply) {
    run_id_ = info_value(reply.text, "run_id");
    has_only_arguments_ = reply.text.find("\nconfig_file:\r") != std::string::npos;
    const std::string valkey(info_value(reply.text, "valkey_version"));
    version_ =
        valkey.empty() ? std::string(info_value(reply.text, "redis_version")) : "Valkey " + valkey;
    version_ = version_.substr(0, version_.rfind('.'));
    // If Redis refuses INFO, go on with a placeholder run id. RedisPilot, which controls Redis's
    // role, reports that error to the operator.
    if (run_id_.empty()) run_id_ = "unknown";
  });
}

// --- azimuth's own login

void LocalConfig::set_login(std::string user, std::vector<std::string> passwords) {
  if (user == user_ && passwords == passwords_) return;
  user_ = std::move(user);
  passwords_ = std::move(passwords);
  login_due_ = true;
}

// Tries to log in with each password from `index` on. Trying is harmless, since a refused AUTH does
// not log the connection out. AUTH is sent in the same form as on the node's other connections, so
// that a password that works here also works there. The form matters: AUTH without a user name
// fails if the user has no password.
void LocalConfig::log_in(std::size_t index) {
  password_.reset();
  if (index >= passwords_.size()) return;
  const std::string password = passwords_[index];
  if (password.empty() && passwords_.size() == 1) {
    password_ = password;
    return;
  }
  const std::string user = user_.empty() && !password.empty() ? "" : own_user().text;
  send(auth_words(user, password), [this, index, password](const Reply& reply) {
    if (reply.error) return log_in(index + 1);
    password_ = password;
  });
}

std::optional<std::string> LocalConfig::password() const {
  const Item* const own = record_.find(own_user());
  // Withhold the password while a change of azimuth's own user is pending, but only if that change
  // may be applied now. Otherwise there would be a deadlock: no user is applied before the group
  // has accepted this Redis as a member, and accepting it needs this password.
  const bool due =
      own != nullptr && may_apply(own_user()) && due_.contains({own->ordered, own_user()});
  return surveyed_ && !due && !login_due_ ? password_ : std::nullopt;
}

// --- the record

void LocalConfig::on_item(const Name& name) {
  if (is_own(name)) return;
  const Item* const item = record_.find(name);
  Memory::Entry entry = memory_.get(name);
  refused_.erase(name);
  if (item == nullptr || item->ordered == entry.applied) left_open_.erase(name);
  if (item == nullptr) {
    entry = {.applied = {}, .filed = entry.filed};
    drift_.erase(name);
  } else if (item->ordered != entry.applied) {
    if (entry.applied != RecordVersion{}) restored_.erase(name);
    due_.emplace(item->ordered, name);
    drift_.erase(name);
  } else if (surveyed_ && present_hash(name) == compared_hash(name, item->value)) {
    entry.doubted = false;
  }
  memory_.set(name, entry);
  if (entry.doubted) {
    doubted_.insert(name);
  } else {
    doubted_.erase(name);
  }
}

void LocalConfig::adopt(const Name& name) {
  const Item* const item = record_.find(name);
  if (item == nullptr) return;
  Memory::Entry entry = memory_.get(name);
  // `kept` means that an operator's value in Redis's file overrides the cluster's value. That ends
  // only when a client changes the item through azimuth, which gives it a new `ordered` version.
  entry.kept = entry.kept && entry.applied == item->ordered;
  entry.applied = item->ordered;
  entry.seen = present_hash(name);
  entry.doubted = false;
  memory_.set(name, entry);
  due_.erase({item->ordered, name});
  drift_.erase(name);
  on_item(name);
}

bool LocalConfig::settled(std::string_view run_id) const {
  if (!record_.concerns_redis()) return true;
  return memory_.run_id() == run_id && due_.empty() && missed_.empty();
}

bool LocalConfig::has_users(std::string_view run_id) const {
  if (!record_.concerns_redis()) return true;
  // `stray` means that Redis may allow access that the cluster forbids. Of the users edited in
  // Redis's files (`doubted_`), only `default` matters here: clients may use it without logging in.
  const bool stray = doubted_.contains({Kind::kUser, "default"}) || !left_open_.empty();
  return memory_.run_id() == run_id && !stray &&
         std::ranges::none_of(due_, is_of_users, &std::pair<RecordVersion, Name>::second) &&
         std::ranges::none_of(missed_, is_of_users);
}

bool LocalConfig::lacks_users() const {
  return has_wrong_users() || (!refused_.empty() && refused_.begin()->first.kind == Kind::kUser);
}

bool LocalConfig::unsaved(const Name& name) const {
  const Memory::Entry entry = memory_.get(name);
  return entry.applied != RecordVersion{} && !entry.kept && entry.filed != entry.seen;
}

std::set<Name> LocalConfig::overridden() const {
  std::set<Name> names;
  for (const Name& name : restored_) {
    if (has_only_arguments_ && name.kind == Kind::kSetting && unsaved(name)) names.insert(name);
  }
  return names;
}

void LocalConfig::on_data(const GroupState& state, const LocalRedis& redis, const GroupView& view,
                          bool in_sync) {
  epoch_ = view.epoch;
  in_sync_ = in_sync ? redis.run_id : "";
  if (!std::exchange(has_state_, true))
    aof_.on_data_end(state.intact_run_id, state.members.stopped_at);
  // No position counts the writes under an id of Redis's own, or those that bypass this node.
  const std::vector<Fork>& forks = history_of(state, redis);
  const bool is_counted = epoch_of(forks, redis.replid) != 0 && !redis.spared;
  aof_.on_data_end(redis.run_id,
                   is_counted ? position_of(forks, redis).value_or(kNoLimit) : kNoLimit);

  if (!aof_.holds() || !redis.alive || redis.loading || redis.run_id != memory_.run_id()) return;
  if (includes(state, redis, view, aof_.end())) {
    aof_.release();
    on_item(append_only());
  } else if (std::exchange(aof_untold_, false)) {
    events_.push_back(
        {"aof_not_loaded", for_operators(aof_not_loaded("this node")), LogLevel::kWarn});
  }
}

bool LocalConfig::appends() const { return present_hash(append_only()) == hash_of("yes"); }

bool LocalConfig::restart_changes_aof() const {
  const std::uint64_t filed = memory_.get(append_only()).filed;
  return surveyed_ && filed != 0 && filed != present_hash(append_only());
}

void LocalConfig::guard_aof() {
  const bool held = aof_.holds();
  aof_.update(appends(), epoch_, in_sync_ == run_id_);
  if (!held || aof_.holds()) return;
  // Applying the same value again would make a client's CONFIG SET that is under way uncertain.
  const bool has_it = appends() && record_.text_of(append_only()) == "yes";
  has_it ? adopt(append_only()) : on_item(append_only());
}

bool LocalConfig::may_apply(const Name& name) const {
  const bool early = name.kind == Kind::kUser || name.kind >= Kind::kPassword;
  return allowed_ >= (early ? Allowed::kUsers : Allowed::kAll);
}

void LocalConfig::take_missed() {
  for (const Name& name : std::exchange(missed_, {})) {
    if (!memory_.get(name).kept && !drift_.contains(name)) apply_again(name);
  }
  if (!held_ || holds_passwords_()) return;
  held_ = false;
  apply_again(own_user());
}

void LocalConfig::apply_again(const Name& name) {
  memory_.set(name, &Memory::Entry::applied, RecordVersion{});
  on_item(name);
}

// Applies a batch of pending items in version order. An item of Kind::kCommand is sent alone, since
// such a command (ACL SAVE, for example) may write a file.
void LocalConfig::apply_some() {
  constexpr std::size_t kCostMax = kApplyBatchMax * kUndescribedFactor;
  std::size_t cost = 0;
  for (auto each = due_.begin(); each != due_.end() && cost < kCostMax;) {
    const auto& [ordered, name] = *each;
    const Item* const item = record_.find(name);
    if (item == nullptr || item->ordered != ordered || (starts_aof(name, *item) && aof_.holds()) ||
        (!is_of_users(name) && command_for(name, item->value, version_).empty())) {
      each = due_.erase(each);
      continue;
    }
    ++each;
    if (!may_apply(name)) continue;
    if (name.kind == Kind::kForgotten) return delete_forgotten(name, *item);
    if (name.kind == Kind::kCommand && cost != 0) return;
    cost += apply(name, *item) ? 1 : kUndescribedFactor;
    if (name.kind == Kind::kCommand) return;
  }
}

// Applies an item and reads it back in the same batch, so that no other change comes between.
// Returns true if the read was skipped, because a user with the same shape_of() was already read
// back. The next survey then reads this user.
bool LocalConfig::apply(const Name& name, const Item& item) {
  const bool is_read = name.kind == Kind::kUser || name.kind == Kind::kSetting;
  if (is_read) ++applied_count_;
  if (starts_aof(name, item)) aof_.on_switching_on();
  Command command = command_for(name, item.value, version_);
  if (name == own_user()) held_ = password_ && holds_passwords_();
  if (name == own_user() && held_ && password_) {
    command.insert(command.end(), {"resetpass", password_->empty() ? "nopass" : '>' + *password_});
  }
  const Value rules = name.kind == Kind::kUser && name != own_user() ? item.value : std::nullopt;
  const auto alike = rules ? described_.find(shape_of(*rules)) : described_.end();
  const Value known =
      rules && alike != described_.end() ? Value(with_given(*rules, alike->second)) : std::nullopt;
  if (!is_read || known) {
    send(std::move(command), [this, name, known, ordered = item.ordered](const Reply& reply) {
      if (known && !reply.error) note(name, known);
      on_applied(name, ordered, reply);
    });
    return known.has_value();
  }
  const auto result = std::make_shared<Reply>();
  send(std::move(command), [result](const Reply& reply) { *result = reply; });
  ask_value(name, [this, name, rules, result, ordered = item.ordered](const Value& value) {
    if (!result->error) ++known_changes_;
    if (!result->error && rules && why_no_users_.empty()) *result = check_applied(*rules, value);
    on_applied(name, ordered, *result);
  });
  return false;
}

// Deletes the users that the cluster has deleted and since dropped from its record. Redis may still
// have them from its files, or from before this member joined.
void LocalConfig::delete_forgotten(const Name& list, const Item& item) {
  Command users;
  for (const auto& [name, hash] : present_) {
    if (name.kind == Kind::kUser && name != own_user() && !record_.find(name))
      users.push_back(name.text);
  }
  users = forgotten_among(item.value.value_or(""), users, memory_.get(list).applied);
  Command command = users.empty() ? Command{"PING"} : Command{"ACL", "DELUSER"};
  command.insert(command.end(), users.begin(), users.end());
  send(std::move(command), [this, list, users, ordered = item.ordered](const Reply& reply) {
    for (const std::string& user : reply.error ? Command() : users) {
      note({Kind::kUser, user}, std::nullopt);
      events_.push_back({"user_deleted_again", printable(user), LogLevel::kWarn});
    }
    on_applied(list, ordered, reply);
  });
}

Reply LocalConfig::check_applied(const std::string& rules, const Value& description) {
  if (!description || !reads_back(rules, *description, version_)) {
    return {"it reads back with other rights", {}, true};
  }
  Given given = given_in(*description);
  if (with_given(rules, given) == description) described_[shape_of(rules)] = std::move(given);
  return {};
}

void LocalConfig::on_applied(const Name& name, RecordVersion ordered, const Reply& reply) {
  if (reply.error && name.kind != Kind::kCommand) {  // a kCommand's error is handled further down
    refuse(name, reply);
    // If Redis refused a user's new rules, disable the user, so that its old rights cannot be used.
    // The item stays in `due_` until Redis has answered the ACL SETUSER. For any other item, send a
    // PING instead, which leads to the same callback.
    const bool shut = name.kind == Kind::kUser && name != own_user();
    return send(shut ? Command{"ACL", "SETUSER", name.text, "reset"} : Command{"PING"},
                [this, name, ordered, shut](const Reply& closed) {
                  due_.erase({ordered, name});
                  left_open_.erase(name);
                  if (is_of_users(name) && (!shut || closed.error)) left_open_.insert(name);
                });
  }
  due_.erase({ordered, name});
  if (const Item* const item = record_.find(name); item != nullptr && item->ordered == ordered) {
    memory_.set(name, &Memory::Entry::kept, false);
    adopt(name);
  }
  if (name.kind != Kind::kCommand) return;
  if (reply.error) return refuse(name, reply);
  if (name.text == kConfigRewrite) to_refile_.insert(Kind::kSetting);
  if (name.text == (has_acl_file_ ? kAclSave : kConfigRewrite)) to_refile_.insert(Kind::kUser);
  surveying_ = surveying_ && to_refile_.empty();
}

// Records that Redis has refused an item. The error is cut at `#`, since a password's hash may
// follow.
void LocalConfig::refuse(const Name& name, const Reply& reply) {
  std::string error = reply.text.substr(0, std::min(reply.text.find('#'), kErrorBytesMax));
  error = error.substr(0, error.find(", with args"));
  if (refused_.insert_or_assign(name, error).second) {
    events_.push_back(
        {"config_refused", "Redis refuses " + name.text + ": " + error, LogLevel::kWarn});
  }
}

// --- reading for a client's change

void LocalConfig::read(const Change& change, bool has_run,
                       std::function<void(const Values&)> done) {
  std::vector<Name> names = change.names;
  if (has_run && names.size() == 1 && names[0].kind <= Kind::kSetting) ++known_changes_;
  if (change.all_users) names.push_back(own_user());
  const bool all_users = change.all_users && has_run;
  // After CONFIG SET requirepass, also set the password by ACL SETUSER. Redis skips a CONFIG SET
  // that repeats the setting's present value, even if ACL SETUSER has changed the real password in
  // the meantime.
  Command first;
  if (change.requirepass && has_run) {
    first = change.rules;
    first.insert(first.begin(), {"ACL", "SETUSER", "default"});
  }
  if (all_users) {
    // known_names() includes the users that ACL LOAD has deleted: remember() or a later survey has
    // recorded them.
    for (const Name& user : known_names(Kind::kUser)) names.push_back(user);
    to_refile_.insert(Kind::kUser);
    surveying_ = false;
  }
  if (!why_no_users_.empty() && std::ranges::count(names, Kind::kUser, &Name::kind) != 0) {
    // An earlier attempt to read the users was refused. Start a new survey, since azimuth may have
    // been granted that right by now.
    surveyed_ = surveying_ = false;
  }
  const bool before_load = change.all_users && !has_run;
  const auto take = [this, before_load, done = std::move(done)](const auto&, const Values& values) {
    if (before_load) remember(known_names(Kind::kUser), memory_);
    done(values);
  };
  const Form form = has_run || before_load ? Form::kGiven : Form::kDescribed;
  readings_.push_back(
      {{names.begin(), names.end()}, all_users, std::move(first), take, change.given, form});
}

void LocalConfig::read(std::set<Name> names, std::function<void(const Values&)> done) {
  const auto take = [done = std::move(done)](const auto&, const Values& values) { done(values); };
  readings_.push_back({std::move(names), false, {}, take, {}, Form::kTried});
}

void LocalConfig::run(Command command, const Name& name,
                      std::function<void(const std::string& error, const Values&)> done) {
  const Rules arguments(command.begin() + 3, command.end());
  readings_.push_back(
      {{name}, false, std::move(command), std::move(done), {{name.text, arguments}}});
}

void LocalConfig::read_some() {
  Reading& reading = readings_.front();
  if (!reading.first.empty()) {
    send(reading.first, [&reading](const Reply& reply) {
      reading.first.clear();
      if (reply.error) reading.error = reply.text;
    });
  }
  if (std::exchange(reading.all_users, false)) {
    for (const auto& each : present_) {
      if (each.first.kind == Kind::kUser) reading.names.insert(each.first);
    }
  }
  std::erase_if(reading.names, [&](const Name& name) {
    return name.kind != Kind::kSetting && (name.kind != Kind::kUser || !why_no_users_.empty());
  });
  if (reading.names.empty()) return send({"PING"}, [this](const Reply&) { end_reading(); });
  auto each = reading.names.begin();
  for (std::size_t i = 0; i < kApplyBatchMax && each != reading.names.end(); ++i, ++each) {
    const auto take = [this, &reading, name = *each](const Value& value) {
      reading.values[name] = value;
      reading.names.erase(name);
      if (reading.names.empty()) end_reading();
    };
    ask_value(*each, [this, &reading, take, name = *each](const Value& value) {
      if (!value || name.kind != Kind::kUser || reading.form == Form::kDescribed)
        return take(value);
      find_rules(name, *value, reading, take);
    });
  }
}

void LocalConfig::end_reading() {
  const Reading done = std::move(readings_.front());
  readings_.pop_front();
  done.done(done.error, done.values);
}

}  // namespace azimuth::config
