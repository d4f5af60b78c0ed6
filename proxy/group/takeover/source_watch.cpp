#include "proxy/group/takeover/source_watch.h"

#include <algorithm>
#include <set>
#include <utility>

#include "proxy/group/config/config_keeper.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::size_t kSourceUsersMax = std::size_t{16} * 1024;
constexpr const char* kSourceFenceName = "min-replicas-to-write";
constexpr const char* kSourceFence = "999999";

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

}  // namespace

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
  const std::string before = std::exchange(trouble_, why);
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

}  // namespace azimuth
