// The "source" is the external Redis whose data and ACL users are being migrated into the cluster
// (a "takeover"). To "record" a user is to add that user to the cluster's configuration.
#include "proxy/group/takeover/source_watch.h"

#include <algorithm>
#include <set>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"
#include "proxy/base/log.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::size_t kSourceReplyBytesMax = 64 * kMiB;  // large enough for CLIENT LIST
constexpr std::size_t kSourceUsersMax = std::size_t{16} * 1024;
constexpr const char* kSourceFenceName = "min-replicas-to-write";
constexpr const char* kSourceFence = "999999";
// Covers the members' catch-up and the first election.
constexpr const char* kSourcePauseMs = "3000";
constexpr std::size_t kThoroughQuestions = 3;
constexpr std::size_t kUsersRefusalBytesMax = 160;
constexpr Duration kRecordPauseMin = milliseconds(100);
constexpr Duration kRecordPauseMax = seconds(30);
constexpr Duration kUsersRecordedWithin = seconds(2);

// Returns a signature of the source's run id, modules and highest used database. The replies to
// config::startup_questions() are large, so they are requested only when the signature changes.
std::string sign_of_startup(std::string_view info) {
  const InfoFields fields(info);
  std::string sign;
  for (const auto& [key, value] : fields.all()) {
    if (key == "run_id" || key == "module") sign += value;
  }
  const auto used = fields.keyspace();
  return sign + std::to_string(used.empty() ? 0 : used.rbegin()->first);
}

// Whether two INFO replies of one server prove that it ran no write between them. Pings and the
// Sentinels' messages move the offset too, so the count of changes is a second proof. A snapshot
// resets that count.
bool proves_no_write(const InfoFields& before, const InfoFields& after) {
  const auto same = [&](std::string_view key) {
    return before.has(key) && before.text(key) == after.text(key);
  };
  return same("master_repl_offset") ||
         (same("rdb_changes_since_last_save") && same("rdb_last_save_time"));
}

// Returns the login, TLS settings and limits for polling a Redis during a takeover.
PolledServer::Access takeover_access(const RedisSettings& login, const TlsContexts& tls) {
  return {login.username, login.password, [tls](const Endpoint& each) { return tls.target(each); },
          seconds(2), kSourceReplyBytesMax};
}

std::string question_of(const std::vector<std::string>& words) {
  return own_request(std::vector<std::string_view>(words.begin(), words.end()));
}

ParsedReply parsed_reply(std::string_view bytes) {
  ReplyParser parser(kSourceUsersMax);
  parser.feed(bytes);
  return parser.next().value_or(ParsedReply{});
}

UserRules users_in(std::string_view acl_list) {
  return read_users(flattened(parsed_reply(acl_list), kSourceUsersMax));
}

void warn_of_unsaved_users(const std::string& why) {
  log_warning("source_users_not_saved", {{"reason", why}});
}

std::vector<config::Name> names_of_users(const UserRules& users) {
  std::vector<config::Name> names;
  for (const auto& user : users) names.push_back({config::Kind::kUser, user.first});
  return names;
}

}  // namespace

SourceWatch::SourceWatch(uv_loop_t* loop, const RedisSettings& source, const TlsContexts& tls,
                         Hooks hooks)
    : hooks_(std::move(hooks)),
      tls_(source.tls),
      access_(takeover_access(source, tls)),
      source_(loop, source.address, access_,
              {[this](const Endpoint&, bool thorough) { return source_questions(thorough); },
               [this](const PolledServer&, const PolledServer::Round& round) { on_source(round); },
               [this](const PolledServer&, Contact contact, const std::string& why) {
                 on_source_trouble(contact, why);
               }}) {}

void SourceWatch::set_login(const RedisSettings& source) {
  access_.username = source.username;
  access_.password = source.password;
}

std::vector<std::string> SourceWatch::source_questions(bool thorough) {
  std::vector questions{thorough ? question_of({"INFO"}) : question_of({"INFO", "replication"})};
  if (thorough) {
    questions.push_back(question_of({"CONFIG", "GET", kSourceFenceName}));
    questions.push_back(question_of({"ACL", "LIST"}));
  }
  if (thorough && std::exchange(wants_startup_, false)) {
    for (const auto& command : config::startup_questions())
      questions.push_back(question_of(command));
  }
  routine_questions_ = questions.size();
  add_takeover_questions(questions);
  return questions;
}

// In both steps, INFO follows the command that stops writes, so that it reports the final state.
void SourceWatch::add_takeover_questions(std::vector<std::string>& questions) {
  asked_for_ = hooks_.wants_end();
  asks_fence_ = wants_fence_ && !fence_result_;
  const auto ask = [&](const std::vector<std::string>& words) {
    questions.push_back(question_of(words));
  };
  if (asks_fence_) {
    ask({"CONFIG", "SET", kSourceFenceName, kSourceFence});
    ask({"CONFIG", "SET", "min-replicas-max-lag", "10"});  // Redis's default; 0 disables the fence
    ask({"INFO"});
    if (std::exchange(paused_, false)) ask({"CLIENT", "UNPAUSE"});
  } else if (asked_for_ != 0) {
    if (may_pause_) ask({"CLIENT", "PAUSE", kSourcePauseMs, "WRITE"});
    paused_ = paused_ || may_pause_;
    ask({"INFO"});
    ask({"CLIENT", "LIST"});
  }
}

void SourceWatch::on_source(const PolledServer::Round& round) {
  trouble_.clear();
  address_ = source_.address();
  apply_info(state_, round.replies.front());
  const std::span routine = std::span(round.replies).first(routine_questions_);
  const bool has_startup = routine.size() > kThoroughQuestions;
  if (has_startup) {
    std::vector<ParsedReply> replies(routine.size() - kThoroughQuestions);
    std::ranges::transform(routine.subspan(kThoroughQuestions), replies.begin(), parsed_reply);
    startup_ = startup_in(replies);
  }
  if (round.thorough) {
    const std::string sign = sign_of_startup(round.replies.front());
    wants_startup_ = std::exchange(startup_sign_, sign) != sign && !has_startup;
    if (wants_startup_) source_.look_closer();
    const std::vector<std::string> setting = flattened(parsed_reply(round.replies[1]), 2);
    fenced_ = setting.size() == 2 && setting[1] == kSourceFence;
    // A loading Redis refuses ACL LIST but still has its users, so keep the previous list.
    if (UserRules users = users_in(round.replies[2]); !users.empty()) users_ = std::move(users);
  }
  on_takeover_replies(std::span(round.replies).subspan(routine_questions_));
  hooks_.on_news();
}

void SourceWatch::on_takeover_replies(std::span<const std::string> replies) {
  if (asks_fence_) {
    const ParsedReply reply = parsed_reply(replies[0]);
    fence_result_ = reply.kind == ParsedReply::Kind::kError ? reply.text : "";
    fenced_at_end_ =
        fence_result_->empty() && proves_no_write(info_at_end_, InfoFields(replies[2]));
  } else if (asked_for_ != 0) {
    const std::string& info = replies[replies.size() - 2];
    apply_info(state_, info);
    info_at_end_ = InfoFields(info);
    hooks_.on_end(asked_for_, parsed_reply(replies.back()),
                  std::exchange(listed_for_, asked_for_) == asked_for_);
  }
}

void SourceWatch::compare(const config::Startup& local) {
  if (address_.size != 0) differences_ = config::differences(local, startup_, "the source");
}

void SourceWatch::on_source_trouble(Contact contact, const std::string& why) {
  const std::string before = std::exchange(trouble_, why);
  startup_sign_.clear();  // The replies to config::startup_questions() may be lost, so ask again.
  const RedisRefusal refusal = refusal_of(why);
  if (refusal == RedisRefusal::kNoPerm) {
    trouble_ += ": source.username needs +info +psync +replconf +ping +client +acl +config";
  } else if (refusal == RedisRefusal::kNoAuth || why.find("AUTH") != std::string::npos) {
    trouble_ += ": set source.password (and source.username) to what it accepts";
  } else if (contact == Contact::kDown && !tls_ && address_.size == 0 && source_.may_want_tls()) {
    trouble_ += ": if it wants TLS, write rediss:// in source.address";
  }
  // Call on_news() only if the error has changed. on_news() may start a poll that fails and calls
  // this function again. Without the check, that loop would never end.
  if (trouble_ != before) hooks_.on_news();
}

std::vector<std::uint16_t> SourceWatch::own_ports() const {
  std::vector<std::uint16_t> ports;
  for (const std::string& each : own_connections_to(address_).value_or(std::set<std::string>())) {
    if (const Result<Endpoint> own = parse_endpoint(each)) ports.push_back(own->port);
  }
  return ports;
}

// --- the source's users at the local Redis -------------------------------------------------------

SourceUsers::SourceUsers(uv_loop_t* loop, const Settings& settings, const TlsContexts& tls,
                         const StateFile& file, ConfigKeeper& config, std::function<void()> on_news)
    : node_(settings.node.id),
      file_(file),
      config_(config),
      on_news_(std::move(on_news)),
      access_(takeover_access(*settings.redis, tls)),
      redis_(
          loop, settings.redis->address, access_,
          {[this](const Endpoint&, bool) { return questions(); },
           [this](const PolledServer&, const PolledServer::Round& round) { on_replies(round); }}) {
  // The file has the format of ACL LIST.
  const std::string text = file.read(saved::kSourceUsers);
  copied_ = owed_ = read_users(config::split(text, '\n'));
  config_.set_owed_users(names_of_users(owed_));
}

void SourceUsers::set_login(const RedisSettings& redis) {
  access_.username = redis.username;
  access_.password = redis.password;
}

UserRules SourceUsers::without_own(UserRules users) const {
  users.erase(access_.username.empty() ? "default" : access_.username);
  return users;
}

void SourceUsers::copy(const UserRules& users) {
  wanted_ = without_own(users);
  redis_.poll();
}

std::vector<std::string> SourceUsers::questions() {
  std::vector all{question_of({"INFO", "server"})};
  // commands_for_users() deletes from Redis each user that is in `copied_` but not in `wanted_`.
  // Once the cluster exists (epoch_ != 0), only the cluster's configuration may delete users. So
  // remove such users from `copied_` first.
  std::erase_if(copied_,
                [this](auto& user) { return epoch_ != 0 && !wanted_.contains(user.first); });
  copied_ = without_own(copied_);  // a reload may have changed azimuth's user
  sent_ = state_.run_id.empty() ? copied_ : wanted_;
  for (const auto& command : commands_for_users(copied_, sent_, state_.release())) {
    all.push_back(question_of(command));
  }
  all.push_back(question_of({"ACL", "LIST"}));
  return all;
}

void SourceUsers::on_replies(const PolledServer::Round& round) {
  const std::string run_id = state_.run_id;
  apply_info(state_, round.replies.front());
  listed_ = users_in(round.replies.back());
  refusal_.clear();
  for (std::size_t i = 1; i + 1 < round.replies.size(); ++i) {
    if (!round.replies[i].starts_with('-')) continue;
    refusal_ = parsed_reply(round.replies[i]).text.substr(0, kUsersRefusalBytesMax);
  }
  if (refusal_.empty()) copied_ = sent_;
  if (run_id != state_.run_id) {
    // A new Redis process may or may not have the users. Keep their names but forget their rules,
    // so that the next copy() sets or deletes each user again.
    for (auto& user : copied_) user.second.clear();
  }
  if (std::exchange(recording_, false) && (copied_ == owed_ || !refusal_.empty())) record();
  on_news_();
}

std::string SourceUsers::why_logins_fail(const UserRules& users,
                                         const RedisSettings& source) const {
  if (!refusal_.empty()) return "its Redis refuses a user of the source: " + refusal_;
  if (!users.empty() && copied_ != without_own(users))
    return "the source's users are still being copied";
  const auto is_default = [](const std::string& user) { return user.empty() || user == "default"; };
  if (!is_default(access_.username)) return {};
  const auto theirs = users.find("default"), own = listed_.find("default");
  const bool alike = theirs != users.end() && own != listed_.end()
                         ? accepts_logins(own->second, theirs->second)
                         : !is_default(source.username) || source.password == access_.password;
  if (alike) return {};
  return "the default user has another password here than at the source, so its clients would be "
         "refused: give the members' Redis the source's requirepass";
}

// --- adding the users to the cluster's configuration ---------------------------------------------

bool SourceUsers::owe(const UserRules& users) {
  UserRules owed = without_own(users);
  from_disk_ = false;
  if (owed == owed_) return true;
  std::string text;
  for (const auto& [name, rules] : owed) {
    text += "user " + name;
    for (const std::string& rule : rules) text += " " + rule;
    text += '\n';
  }
  if (!file_.replace(saved::kSourceUsers, text).ok()) return false;
  owed_ = std::move(owed);
  config_.set_owed_users(names_of_users(owed_));
  return true;
}

void SourceUsers::on_round(Instant now, const GroupView& view) {
  if (!owes() || !view.leader_ready || !config_.is_record_saved()) return;
  if (std::exchange(epoch_, view.epoch) != view.epoch) {
    pause_ = kRecordPauseMin;
  } else if (now < try_at_) {
    return;
  }
  try_at_ = now + pause_;
  pause_ = std::min(pause_ + pause_, kRecordPauseMax);
  // Remove a user from `owed_` (the users yet to be recorded) once the cluster's configuration has
  // an entry for that user. The entry remains even after the user is deleted, so a deleted user is
  // not copied again.
  UserRules left = owed_;
  std::erase_if(left, [&](const auto& user) {
    return config_.record().find({config::Kind::kUser, user.first}) != nullptr;
  });
  // On a replica's node, `owed_` may hold a user that the source deleted while this node was away.
  // Recording that user later would undo the deletion. So discard the whole list if it was loaded
  // from disk after a restart, or if the primary has already recorded some users on the list.
  if (!view.leading && (from_disk_ || left != owed_)) left.clear();
  owe(left);
  if (!view.leading || !owes()) return;
  if (defective(Defect::kSourceUsersDropped) && epoch_ > 1) return;
  // record() makes the cluster's configuration read the users from this node's Redis. So first copy
  // the users to that Redis, which may have lost them in a restart. on_replies() then calls
  // record().
  recording_ = true;
  copy(owed_);
}

void SourceUsers::record() {
  config::Request request{config::Request::Step::kCommit, {}, node_};
  UserRules left = owed_;
  // Skip the users that the local Redis lacks: the configuration would record them as deleted.
  std::erase_if(left, [this](const auto& user) { return !listed_.contains(user.first); });
  if (left != owed_) warn_of_unsaved_users("the primary's Redis refuses a user: " + refusal_);
  if (!owe(left) || left.empty()) return;
  request.change.names = names_of_users(left);
  config_.request(std::move(request), kUsersRecordedWithin, [](const config::Verdict& verdict) {
    if (verdict.kind != config::Verdict::Kind::kDone) warn_of_unsaved_users(verdict.why);
  });
}

}  // namespace azimuth
