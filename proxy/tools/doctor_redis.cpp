// The checks that `azimuth doctor` makes on Redis. A "finding" is the result of one check: ok, a
// warning or a problem.
#include "proxy/tools/doctor_redis.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <optional>
#include <sstream>
#include <vector>

#include "health/merge/timeline.h"
#include "health/operations/aof_findings.h"
#include "health/operations/fsync_finding.h"
#include "health/operations/outdated_advice.h"
#include "health/redis/lazy_free.h"
#include "health/redis/redis_pilot_settings.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/control/system/listening.h"
#include "proxy/control/system/memory.h"
#include "proxy/net/host_addresses.h"
#include "proxy/tools/doctor_followed.h"
#include "proxy/tools/doctor_machine.h"
#include "proxy/tools/doctor_server.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::array kComparedSettings = {"maxmemory", "maxmemory-policy"};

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

void examine_own_redis(merge::Redis& redis, const Settings& settings, const std::string& address,
                       RedisExam& exam) {
  ServerAnswers answers;
  ask_server(redis, settings, address, answers);
  exam.logged_in = answers.logged_in;
  exam.findings = answers.trouble;
  if (!answers.sight) return;
  append_findings(exam.findings, judge_server(answers, settings));
  const RedisSight& sight = *answers.sight;
  exam.release = sight.state.release();
  exam.run_id = sight.state.run_id;
  if (!sight.member) return;
  if (!sight.state.loading) exam.size = size_at(redis, sight, InfoFields(answers.info));
  const std::string fsync = setting_at(redis, "appendfsync").value_or("");
  const std::string skips = setting_at(redis, "no-appendfsync-on-rewrite").value_or("");
  const std::string lazy_eviction = setting_at(redis, kLazyEvictionName).value_or("");
  for (const auto& found :
       {crash_loss_finding(sight, answers.save, fsync, skips), fsync_finding(sight, fsync, skips),
        lazy_eviction_finding(sight, lazy_eviction)}) {
    if (found) exam.findings.push_back(*found);
  }
  append_findings(exam.findings, rights_at(redis, address, settings.redis->username));
  for (const char* const name : kComparedSettings) {
    if (const auto value = setting_at(redis, name)) exam.settings[name] = *value;
  }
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
  if (settings.follow || settings.shards) {
    exam.findings = examine_followed(options);
  } else if (has_own_redis(settings)) {
    const Endpoint& own = settings.redis->address;
    visit_server(own, options.tls.target(own), exam.findings,
                 [&](merge::Redis& redis, const std::string& address) {
                   examine_own_redis(redis, settings, address, exam);
                 });
  }
  if (runs_redis(settings)) excuse_own_redis(*settings.redis, exam);
  for (const ListenSettings& each : settings.listen) {
    if (each.password_command.empty() || can_be_run(each.password_command.front())) continue;
    exam.findings.push_back(secret_fails(
        to_string(each.address), "password_command cannot start " + each.password_command.front()));
  }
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
