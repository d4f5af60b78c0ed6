// The checks that `azimuth doctor` makes on Redis. A "finding" is the result of one check: ok, a
// warning or a problem.
#include "proxy/tools/doctor_redis.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <functional>
#include <optional>
#include <sstream>
#include <vector>

#include "health/base/numbers.h"
#include "health/merge/timeline.h"
#include "health/operations/aof_findings.h"
#include "health/operations/fsync_finding.h"
#include "health/operations/outdated_advice.h"
#include "health/operations/overcommit_finding.h"
#include "health/redis/lazy_free.h"
#include "health/redis/redis_pilot_settings.h"
#include "proxy/control/reload/listener_secrets.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/control/system/listening.h"
#include "proxy/control/system/memory.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/host_addresses.h"
#include "proxy/tools/doctor_machine.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::array kComparedSettings = {"maxmemory", "maxmemory-policy"};

merge::Reply try_login(merge::Redis& redis, const std::string& user, const std::string& password) {
  return password.empty() ? merge::Reply{} : redis.reply_to(auth_words(user, password));
}

std::optional<std::string> setting_at(merge::Redis& redis, const char* name) {
  const merge::Reply reply = redis.reply_to({"CONFIG", "GET", name});
  return reply.elements.size() == 2 ? reply.elements[1].text : std::nullopt;
}

// Tests whether `user` may run `command`, without running it. Returns "" if the command is allowed,
// and an error text if it is forbidden or renamed. Returns nullopt if Redis allows neither ACL
// DRYRUN nor MULTI, so that no test is possible.
std::optional<std::string> refusal_for(merge::Redis& redis, const std::string& user,
                                       const merge::Command& command) {
  merge::Command dry_run = {"ACL", "DRYRUN", user};
  dry_run.insert(dry_run.end(), command.begin(), command.end());
  const merge::Reply said = redis.reply_to(dry_run);
  const std::string text = said.text.value_or("");
  if (!said.error) return text == "OK" ? "" : "NOPERM " + text;
  if (text.starts_with("ERR Command '")) return "ERR unknown command";
  // ACL DRYRUN needs Redis 7 and the +acl permission. Fall back to queueing the command in MULTI,
  // which makes the same checks.
  if (redis.reply_to({"MULTI"}).error) return std::nullopt;
  const std::string queued = redis.reply_to(command).text.value_or("");
  if (redis.reply_to({"DISCARD"}).error) throw merge::Failure("it refuses DISCARD");
  return queued.starts_with("NOPERM") || queued.starts_with("ERR unknown command") ? queued : "";
}

SizeSight size_at(merge::Redis& redis, const RedisSight& sight, const InfoFields& info) {
  SizeSight size{sight.address, memory_room(info, 0).data_bytes};
  size.memory_bytes = sight.is_own ? usable_memory_bytes() : sight.machine_bytes;
  const std::string folder = setting_at(redis, "dir").value_or("");
  if (sight.is_own || works_in(info.text("process_id"), folder))
    size.free_disk_bytes = free_bytes_in(folder);
  size.save_s =
      std::max(info.number("rdb_last_bgsave_time_sec"), info.number("aof_last_rewrite_time_sec"));
  size.replica_limit = ReplicaLimit::in(setting_at(redis, kBufferLimitName).value_or(""));
  for (const std::string_view each : kLazyFreeSettings) {
    const std::string name(each);
    if (setting_at(redis, name.c_str()) == "no") size.lazy_free_off.push_back(name);
  }
  return size;
}

void ask_server(merge::Redis& redis, const Settings& settings, const std::string& address,
                RedisExam& exam) {
  const RedisSettings& login = *settings.redis;
  const bool member = settings.cluster.has_value();
  const bool is_open = !redis.reply_to({"DBSIZE"}).error;
  const merge::Reply greeted = try_login(redis, login.username, login.password);
  const merge::Reply info = greeted.error ? greeted : redis.reply_to({"INFO"});
  const std::string text = info.text.value_or("");
  if (greeted.error || (info.error && refusal_of(text) == RedisRefusal::kNoAuth)) {
    // Do not report the refusal if the node logs in to Redis with a password that is configured on
    // one of its client listeners. Only the running node fetches that password, so `azimuth doctor`
    // did not send it.
    if (borrows_login(settings)) return;
    return exam.findings.push_back(login_refused(address, text, member));
  }
  exam.logged_in = true;
  if (info.error) {
    const RedisTrouble refusal = explain_refusal("INFO", text);
    return exam.findings.push_back(command_refused(refusal.empty() ? RedisTrouble{text} : refusal));
  }
  RedisSight sight{address};
  apply_info(sight.state, text);
  if (!trouble_with_disk(sight.state).empty())
    sight.state.ping = refusal_of(redis.reply_to({"PING"}).text.value_or(""));
  sight.appends = info_value(text, "aof_enabled") == "1";
  read_number(info_value(text, "total_system_memory"), sight.machine_bytes);
  sight.sharded = settings.shards.has_value();
  const std::optional<std::string> save = setting_at(redis, "save");
  if (save) sight.saves = !save->empty();
  sight.is_own = runs_redis(settings);
  sight.member = member;
  sight.in_pod = member && !settings.cluster->stateful_set.empty();
  sight.has_config_file = !info_value(text, "config_file").empty();
  if (is_loopback_address(address)) {
    look_at_process(std::string(info_value(text, "process_id")),
                    setting_at(redis, "dir").value_or(""), redis_directory(settings), sight);
  }
  exam.release = sight.state.release();
  exam.run_id = sight.state.run_id;
  append_findings(exam.findings, redis_findings(sight));
  if (const std::optional<int> policy = overcommit_policy_for(sight)) {
    if (const auto found = overcommit_finding(sight, member, *policy))
      exam.findings.push_back(*found);
  }
  if (is_open) exam.findings.push_back(redis_open(address, settings));
  if (!member) return;
  if (!sight.state.loading) exam.size = size_at(redis, sight, InfoFields(text));
  const std::string fsync = setting_at(redis, "appendfsync").value_or("");
  const std::string skips = setting_at(redis, "no-appendfsync-on-rewrite").value_or("");
  const std::string lazy_eviction = setting_at(redis, kLazyEvictionName).value_or("");
  for (const auto& found :
       {crash_loss_finding(sight, save.value_or(""), fsync, skips),
        fsync_finding(sight, fsync, skips), lazy_eviction_finding(sight, lazy_eviction)}) {
    if (found) exam.findings.push_back(*found);
  }
  append_findings(exam.findings, rights_at(redis, address, login.username));
  for (const char* const name : kComparedSettings) {
    if (const auto value = setting_at(redis, name)) exam.settings[name] = *value;
  }
}

// Connects to the server at `endpoint`, and calls `ask` with the connection. If connecting fails,
// or the connection breaks during `ask`, adds a finding to `findings`.
void visit_server(const Endpoint& endpoint, const TlsTarget& tls, Findings& findings,
                  const std::function<void(merge::Redis&, const std::string& address)>& ask) {
  const std::string address = to_string(endpoint);
  const Result<SocketAddress> resolved = address_to_dial(endpoint);
  std::string error = resolved.ok() ? "" : resolved.error().message;
  bool is_untrusted = false;
  if (resolved.ok()) {
    const auto open = [&](RedisSocket& socket) { return socket.open(*resolved, tls); };
    try {
      merge::Redis redis(blocking_server("it", {}, open, kProbePatience));
      return ask(redis, address);
    } catch (const ConnectionFailure& failure) {
      error = failure.cause;
      is_untrusted = failure.error == RedisSocket::kUntrusted;
    } catch (const merge::Failure& failure) {
      error = failure.what();
    }
  }
  findings.push_back(
      redis_unreachable(address, error, is_untrusted, listening_elsewhere(endpoint)));
}

// Drops misleading findings about a Redis that azimuth starts itself (redis.command). That Redis is
// down whenever the node is, and the node may use a login that `azimuth doctor` does not know.
void excuse_own_redis(const RedisSettings& redis, RedisExam& exam) {
  const std::string& program = redis.command.front();
  const bool password_known = !redis.password.empty() || redis.command.size() == 1;
  const std::string first = exam.findings.empty() ? "" : exam.findings.front().name;
  const bool is_down = first == "redis_down", found = can_be_run(program);
  if (is_down) exam.logged_in = password_known;
  if (is_down || (first == "wrong_password" && !password_known)) exam.findings.clear();
  if (is_down || !found) exam.findings.push_back(own_redis_down(program, found, false));
}

}  // namespace

// The commands below are only checked for permission, and should never run. As a precaution, their
// arguments make them harmless even if Redis does execute one.
Findings rights_at(merge::Redis& redis, const std::string& address, const std::string& username) {
  const std::string user = username.empty() ? "default" : username;
  const std::vector<merge::Command> needed = {{"ROLE"},
                                              {"CONFIG", "GET", "save"},
                                              {"CONFIG", "SET", "azimuth-doctor", "no"},
                                              {"REPLICAOF", "localhost", "no-port"},
                                              {"REPLCONF"},
                                              {"PSYNC", "?", "-1"}};
  const std::vector<merge::Command> for_merges = {
      {"GET", std::string(merge::kMarkerPrefix)}, {"EVAL", "", "0"}, {"TIME"}, {"SELECT", "0"}};
  Findings findings;
  for (const merge::Command& command : needed) {
    const std::optional<std::string> error = refusal_for(redis, user, command);
    if (!error) return {rights_finding(address, Rights::kUnknown)};
    const std::string name = command[0] == "CONFIG" ? "CONFIG " + command[1] : command[0];
    if (!error->empty()) findings.push_back(command_refused(explain_refusal(name, *error)));
  }
  if (!findings.empty()) return findings;
  for (const merge::Command& command : for_merges) {
    if (refusal_for(redis, user, command) != "") return {rights_finding(address, Rights::kNoMerge)};
  }
  return {rights_finding(address, Rights::kAll)};
}

bool can_be_run(const std::string& program) {
  if (program.find('/') != std::string::npos) return ::access(program.c_str(), X_OK) == 0;
  const char* const path = std::getenv("PATH");
  std::istringstream directories(path != nullptr ? path : "/usr/bin:/bin");
  for (std::string each; std::getline(directories, each, ':');) {
    if (::access(each.append("/").append(program).c_str(), X_OK) == 0) return true;
  }
  return false;
}

RedisExam examine_redis(const RunOptions& options) {
  const Settings& settings = options.settings;
  RedisExam exam;
  std::vector<FollowedNode> servers;
  if (has_own_redis(settings)) servers.push_back({settings.redis->address, {}});
  if (settings.follow) servers = settings.follow->nodes;
  if (settings.shards) servers = settings.shards->nodes;
  const auto examine = [&](const Endpoint& server) {
    visit_server(server, options.tls.target(server), exam.findings,
                 [&](merge::Redis& redis, const std::string& address) {
                   ask_server(redis, settings, address, exam);
                 });
  };
  for (const FollowedNode& server : servers) examine(server.address);
  if (runs_redis(settings)) excuse_own_redis(*settings.redis, exam);
  for (const ListenSettings& each : settings.listen) {
    if (each.password_command.empty() || can_be_run(each.password_command.front())) continue;
    exam.findings.push_back(secret_fails(
        to_string(each.address), "password_command cannot start " + each.password_command.front()));
  }
  if (!settings.follow) return exam;
  const FollowSettings& follow = *settings.follow;
  std::optional<Endpoint> primary;
  const auto ask_sentinel = [&](merge::Redis& sentinel, const std::string& address) {
    merge::Reply reply = try_login(sentinel, follow.sentinel_username, follow.sentinel_password);
    if (!reply.error)
      reply = sentinel.reply_to({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", follow.name});
    std::uint16_t port = 0;
    if (reply.elements.size() == 2 && read_number(reply.elements[1].text.value_or(""), port)) {
      primary = tcp_endpoint(reply.elements[0].text.value_or(""), port);
    }
    exam.findings.push_back(
        sentinel_finding(address, follow.name, port != 0, reply.text.value_or("")));
  };
  for (const Endpoint& each : follow.sentinels) {
    visit_server(each, options.tls.sentinel_target(each), exam.findings, ask_sentinel);
  }
  if (primary && servers.empty()) examine(*primary);
  return exam;
}

Findings find_stray_redis(const Settings& settings, const RedisExam& own) {
  const Endpoint usual = tcp_endpoint("127.0.0.1", 6379);
  const auto is_there = [&](const ListenSettings& each) { return reaches(usual, each.address); };
  if (!settings.cluster || settings.source || std::ranges::any_of(settings.listen, is_there))
    return {};
  // The Redis on port 6379 may be the node's own Redis, reached at another address. Only the run_id
  // can tell, so report nothing if the run_id of the node's Redis is unknown.
  if (settings.redis && own.run_id.empty()) return {};
  const InfoFields info(ask_briefly(usual, "INFO\r\nQUIT\r\n", "+OK\r\n", 1000).value_or(""));
  if (!info.has("run_id") || info.text("run_id") == own.run_id) return {};
  return {stray_redis(to_string(usual), info.keys())};
}

Findings compare_with_primary(const RedisSettings& login, const RedisExam& own,
                              const NodeRecord& primary, const PeerAccess& access) {
  std::string commands = login.password.empty() ? merge::encode({"PING"})
                                                : auth_request(login.username, login.password);
  for (const auto& [name, value] : own.settings) commands += merge::encode({"CONFIG", "GET", name});
  ReplyParser replies(2);
  replies.feed(ask_primary(primary.address, primary.epoch, commands + "QUIT\r\n", access));
  const std::optional<ParsedReply> greeting = replies.next();
  if (greeting && is_login_refusal(greeting->text)) {
    return {password_differs(primary.id, greeting->text)};
  }
  Findings findings;
  for (const auto& [name, value] : own.settings) {
    const std::optional<ParsedReply> reply = replies.next();
    if (!reply || reply->elements.size() != 2 || reply->elements[1].text == value) continue;
    findings.push_back(members_differ(name, value, primary.id, reply->elements[1].text));
  }
  return findings;
}

}  // namespace azimuth
