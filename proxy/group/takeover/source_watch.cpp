#include "proxy/group/takeover/source_watch.h"

#include <algorithm>
#include <set>
#include <utility>

#include "proxy/group/config/config_keeper.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::size_t kSourceReplyBytesMax = 64 * kMiB;  // CLIENT LIST
constexpr std::size_t kSourceUsersMax = std::size_t{16} * 1024;
constexpr std::size_t kUsersRefusalBytesMax = 160;
constexpr const char* kSourceFenceName = "min-replicas-to-write";
constexpr const char* kSourceFence = "999999";

std::string question_of(const std::vector<std::string>& words) {
  return own_request(std::vector<std::string_view>(words.begin(), words.end()));
}

ParsedReply parsed_reply(std::string_view bytes) {
  ReplyParser parser(kSourceUsersMax);
  parser.feed(bytes);
  return parser.next().value_or(ParsedReply{});
}

// The replies about the source's start are large, so they are asked for only when this changes.
std::string sign_of_startup(std::string_view info) {
  const InfoFields fields(info);
  std::string sign;
  for (const auto& [key, value] : fields.all()) {
    if (key == "run_id" || key == "module") sign += value;
  }
  const auto used = fields.keyspace();
  return sign + std::to_string(used.empty() ? 0 : used.rbegin()->first);
}

UserRules users_in(std::string_view reply) {
  return read_users(flattened(parsed_reply(reply), kSourceUsersMax));
}

}  // namespace

SourceWatch::SourceWatch(uv_loop_t* loop, const Settings& settings, const TlsContexts& tls,
                         Hooks hooks)
    : hooks_(std::move(hooks)),
      tls_(settings.source->tls),
      source_access_{"", "", [tls](const Endpoint& each) { return tls.target(each); }, seconds(2),
                     kSourceReplyBytesMax},
      local_access_(source_access_),
      source_(loop, settings.source->address, source_access_,
              {[this](const Endpoint&, bool thorough) { return source_questions(thorough); },
               [this](const PolledServer&, const PolledServer::Round& round) { on_source(round); },
               [this](const PolledServer&, Contact contact, const std::string& why) {
                 on_source_trouble(contact, why);
               }}),
      local_(loop, settings.redis->address, local_access_,
             {[this](const Endpoint&, bool) { return local_questions(); },
              [this](const PolledServer&, const PolledServer::Round& round) { on_local(round); },
              [](const PolledServer&, Contact, const std::string&) {}}) {
  set_settings(settings);
}

void SourceWatch::set_settings(const Settings& settings) {
  source_access_.username = settings.source->username;
  source_access_.password = settings.source->password;
  local_access_.username = settings.redis->username;
  local_access_.password = settings.redis->password;
}

void SourceWatch::poll(bool copy_users) {
  source_.poll();
  if (copy_users) local_.poll();
}

// --- the source ----------------------------------------------------------------------------------

std::vector<std::string> SourceWatch::source_questions(bool thorough) {
  asked_for_ = hooks_.wants_end();
  asks_fence_ = wants_fence_ && !fence_result_;
  std::vector questions{thorough ? question_of({"INFO"}) : question_of({"INFO", "replication"})};
  if (thorough) {
    questions.push_back(question_of({"CONFIG", "GET", kSourceFenceName}));
    questions.push_back(question_of({"ACL", "LIST"}));
  }
  if (thorough && std::exchange(wants_startup_, false)) {
    for (const auto& command : config::startup_questions())
      questions.push_back(question_of(command));
  }
  if (asks_fence_) {
    questions.push_back(question_of({"CONFIG", "SET", kSourceFenceName, kSourceFence}));
  } else if (asked_for_ != 0) {
    questions.push_back(question_of({"CLIENT", "LIST"}));
  }
  return questions;
}

void SourceWatch::on_source(const PolledServer::Round& round) {
  trouble_.clear();
  address_ = source_.address();
  apply_info(state_, round.replies.front());
  const bool has_startup = round.replies.size() > 4;  // more than any other round has
  if (has_startup) {
    std::vector<ParsedReply> replies(round.replies.size() - 3);
    std::transform(round.replies.begin() + 3, round.replies.end(), replies.begin(), parsed_reply);
    startup_ = startup_in(replies);
  }
  if (round.thorough) {
    const std::string sign = sign_of_startup(round.replies.front());
    wants_startup_ = std::exchange(startup_sign_, sign) != sign && !has_startup;
    if (wants_startup_) source_.look_closer();
    const std::vector<std::string> setting = flattened(parsed_reply(round.replies[1]), 2);
    fenced_ = setting.size() == 2 && setting[1] == kSourceFence;
    // A Redis that loads refuses the list, and has its users all the same.
    if (UserRules users = users_in(round.replies[2]); !users.empty()) users_ = std::move(users);
  }
  if (asks_fence_) {
    const ParsedReply reply = parsed_reply(round.replies.back());
    fence_result_ = reply.kind == ParsedReply::Kind::kError ? reply.text : "";
  } else if (asked_for_ != 0) {
    hooks_.on_end(asked_for_, parsed_reply(round.replies.back()),
                  std::exchange(listed_for_, asked_for_) == asked_for_);
  }
  hooks_.on_news();
}

void SourceWatch::compare(const config::Startup& local) {
  if (address_.size != 0) differences_ = config::differences(local, startup_, "the source");
}

void SourceWatch::on_source_trouble(Contact contact, const std::string& why) {
  trouble_ = why;
  startup_sign_.clear();  // the answer to that question may be lost
  const RedisRefusal refusal = refusal_of(why);
  if (refusal == RedisRefusal::kNoPerm) {
    trouble_ += ": source.username needs +info +psync +replconf +ping +client +acl +config";
  } else if (refusal == RedisRefusal::kNoAuth || why.find("AUTH") != std::string::npos) {
    trouble_ += ": set source.password (and source.username) to what it accepts";
  } else if (contact == Contact::kDown && !tls_ && address_.size == 0 &&
             (why.find("Redis") != std::string::npos || why.find("reset") != std::string::npos)) {
    trouble_ += ": if it wants TLS, write rediss:// in source.address";
  }
  hooks_.on_news();
}

std::vector<std::uint16_t> SourceWatch::own_ports() const {
  std::vector<std::uint16_t> ports;
  for (const std::string& each : own_connections_to(address_).value_or(std::set<std::string>())) {
    if (const Result<Endpoint> own = parse_endpoint(each)) ports.push_back(own->port);
  }
  return ports;
}

// --- users ---------------------------------------------------------------------------------------

UserRules SourceWatch::wanted_users() const {
  UserRules wanted = users_;
  wanted.erase(local_access_.username.empty() ? "default" : local_access_.username);
  return wanted;
}

std::vector<std::string> SourceWatch::local_questions() {
  std::vector questions{question_of({"INFO", "server"})};
  sent_ = local_state_.run_id.empty() ? copied_ : wanted_users();
  for (const auto& command : commands_for_users(copied_, sent_, local_state_.release())) {
    questions.push_back(question_of(command));
  }
  questions.push_back(question_of({"ACL", "LIST"}));
  return questions;
}

void SourceWatch::on_local(const PolledServer::Round& round) {
  const std::string run_id = local_state_.run_id;
  apply_info(local_state_, round.replies.front());
  local_users_ = users_in(round.replies.back());
  users_refusal_.clear();
  for (std::size_t i = 1; i + 1 < round.replies.size(); ++i) {
    if (!round.replies[i].starts_with('-')) continue;
    users_refusal_ = parsed_reply(round.replies[i]).text.substr(0, kUsersRefusalBytesMax);
  }
  if (users_refusal_.empty()) copied_ = sent_;
  if (run_id != local_state_.run_id) copied_.clear();
  hooks_.on_news();
}

std::string SourceWatch::why_logins_fail() const {
  if (!users_refusal_.empty()) return "its Redis refuses a user of the source: " + users_refusal_;
  if (copied_ != wanted_users()) return "the source's users are still being copied";
  const auto is_default = [](const std::string& user) { return user.empty() || user == "default"; };
  if (!is_default(local_access_.username)) return {};
  const auto source = users_.find("default"), own = local_users_.find("default");
  const bool alike = source != users_.end() && own != local_users_.end()
                         ? accepts_logins(own->second, source->second)
                         : !is_default(source_access_.username) ||
                               source_access_.password == local_access_.password;
  if (alike) return {};
  return "the default user has another password here than at the source, so its clients would be "
         "refused: give the members' Redis the source's requirepass";
}

}  // namespace azimuth
