#include "proxy/tools/doctor_server.h"

#include <algorithm>
#include <utility>

#include "health/base/numbers.h"
#include "health/operations/disk_finding.h"
#include "health/operations/followed_findings.h"
#include "health/operations/overcommit_finding.h"
#include "health/redis/redis_pilot_settings.h"
#include "proxy/control/reload/listener_secrets.h"
#include "proxy/control/system/listening.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/host_addresses.h"
#include "proxy/tools/doctor_machine.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// Whether Redis Cluster, Sentinel or a service would let replicas copy this server after a restart.
// Azimuth's own cluster prevents that.
bool may_erase_replicas(const RedisState& state, const Settings& settings) {
  if (!settings.follow) return settings.shards.has_value();
  return !settings.follow->sentinels.empty() || state.role == RedisRole::kReplica ||
         state.connected_replicas != 0;
}

// Puts `old_data` in the place of the general finding on persistence. A failure to save stays,
// since it must be mended first.
void replace_persistence(Findings& findings, const RedisSight& sight, Finding old_data) {
  const auto general = std::ranges::find(findings, old_data.name, &Finding::name);
  if (general == findings.end()) {
    findings.push_back(std::move(old_data));
  } else if (general->level == Finding::Level::kOk || sight.saves == false) {
    *general = std::move(old_data);
  }
}

}  // namespace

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

merge::Reply try_login(merge::Redis& redis, const std::string& user, const std::string& password) {
  return password.empty() ? merge::Reply{} : redis.reply_to(auth_words(user, password));
}

std::optional<std::string> setting_at(merge::Redis& redis, const char* name) {
  const merge::Reply reply = redis.reply_to({"CONFIG", "GET", name});
  return reply.elements.size() == 2 ? reply.elements[1].text : std::nullopt;
}

void ask_server(merge::Redis& redis, const Settings& settings, const std::string& address,
                ServerAnswers& answers) {
  const RedisSettings& login = *settings.redis;
  const bool member = settings.cluster.has_value();
  answers.is_open = !redis.reply_to({"DBSIZE"}).error;
  const merge::Reply greeted = try_login(redis, login.username, login.password);
  const merge::Reply info = greeted.error ? greeted : redis.reply_to({"INFO"});
  const std::string& text = answers.info = info.text.value_or("");
  if (greeted.error || (info.error && refusal_of(text) == RedisRefusal::kNoAuth)) {
    // Do not report the refusal if the node logs in to Redis with a password that is configured on
    // one of its client listeners. Only the running node fetches that password, so `azimuth doctor`
    // did not send it.
    if (borrows_login(settings)) return;
    return answers.trouble.push_back(login_refused(address, text, member));
  }
  answers.logged_in = true;
  if (info.error) {
    const RedisTrouble refusal = explain_refusal("INFO", text);
    return answers.trouble.push_back(
        command_refused(refusal.empty() ? RedisTrouble{text} : refusal));
  }
  RedisSight sight{address};
  apply_info(sight.state, text);
  if (!trouble_with_disk(sight.state).empty()) {
    answers.ping = redis.reply_to({"PING"}).text.value_or("");
    sight.state.ping = refusal_of(answers.ping);
  }
  sight.appends = info_value(text, "aof_enabled") == "1";
  read_number(info_value(text, "total_system_memory"), sight.machine_bytes);
  sight.sharded = settings.shards.has_value();
  const merge::Reply save = redis.reply_to({"CONFIG", "GET", "save"});
  if (save.elements.size() == 2) {
    answers.save = save.elements[1].text.value_or("");
    sight.saves = !answers.save.empty();
  }
  // NOPERM shows only that azimuth's own user is restricted.
  answers.is_managed = !sight.saves && !save.text.value_or("").starts_with("NOPERM");
  sight.is_own = runs_redis(settings);
  sight.member = member;
  sight.in_pod = member && !settings.cluster->stateful_set.empty();
  sight.has_config_file = !info_value(text, "config_file").empty();
  if (is_loopback_address(address)) answers.folder = setting_at(redis, "dir").value_or("");
  answers.sight = std::move(sight);
}

Findings judge_server(ServerAnswers& answers, const Settings& settings) {
  if (!answers.sight) return {};
  RedisSight& sight = *answers.sight;
  const bool is_here = is_loopback_address(sight.address) &&
                       look_at_process(std::string(info_value(answers.info, "process_id")),
                                       answers.folder, redis_directory(settings), sight);
  // A replica writes each full copy to its disk, even if it saves nothing.
  const bool uses_disk = sight.member || sight.appends || sight.saves.value_or(false) ||
                         sight.state.role == RedisRole::kReplica;
  Findings findings;
  if (uses_disk && (is_here || sight.is_own))
    findings = full_disk_findings(answers.folder, "Redis's folder " + answers.folder);
  if (const auto said = disk_full_by_reply(sight.address, answers.ping); said && findings.empty())
    findings.push_back(*said);
  findings.append_range(redis_findings(sight));
  if (may_erase_replicas(sight.state, settings) &&
      !info_value(answers.info, "aof_enabled").empty()) {
    if (const auto found = old_data_finding(sight, answers.is_managed))
      replace_persistence(findings, sight, *found);
  }
  if (const std::optional<int> policy = overcommit_policy_for(sight)) {
    if (const auto found = overcommit_finding(sight, sight.member, *policy))
      findings.push_back(*found);
  }
  if (answers.is_open) findings.push_back(redis_open(sight.address, settings));
  return findings;
}

}  // namespace azimuth
