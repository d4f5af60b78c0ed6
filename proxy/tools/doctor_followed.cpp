#include "proxy/tools/doctor_followed.h"

#include <algorithm>
#include <atomic>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "health/following/sentinel_panel.h"
#include "health/operations/followed_findings.h"
#include "health/shards/placement_report.h"
#include "health/shards/shard_survey.h"
#include "proxy/base/clock.h"
#include "proxy/base/no_thread.h"
#include "proxy/tools/doctor_redis.h"
#include "proxy/tools/doctor_server.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::size_t kVisitsAtOnce = 32;
// No further server is visited after this time.
constexpr Duration kVisitsPatience = seconds(15);

struct ServerVisit {
  Endpoint endpoint;
  bool discovered = false;
  bool begun = false;
  ServerAnswers answers = {};
  std::optional<std::string> min_replicas = {};  // min-replicas-to-write, in a Redis Cluster
  std::int64_t node_timeout_ms = 0;              // cluster-node-timeout; 0 if unknown
  std::vector<std::string> view = {};            // a listed server's replies to shard_questions()
};

// Returns the replies as Redis has sent them. This is the last use of the connection.
std::vector<std::string> raw_replies(merge::Redis& redis,
                                     const std::vector<std::string>& requests) {
  const std::unique_ptr<merge::Channel> channel = std::move(redis).release();
  for (const std::string& each : requests) channel->send(each);
  std::vector<std::string> replies;
  ReplyCursor cursor;
  std::string unread, reply;
  while (replies.size() < requests.size()) {
    if (unread.empty()) unread = channel->receive();
    bool done = false;
    const std::size_t used = cursor.feed(unread.data(), unread.size(), done);
    if (cursor.failed()) throw merge::Failure("it does not answer as Redis does");
    reply.append(unread, 0, used);
    unread.erase(0, used);
    merge::check_size(reply.size());
    if (done) replies.push_back(std::exchange(reply, {}));
  }
  return replies;
}

class FollowedExam {
 public:
  explicit FollowedExam(const RunOptions& options)
      : settings_(options.settings), tls_(options.tls) {}

  Findings of_redis_cluster() {
    for (const FollowedNode& each : settings_.shards->nodes) add(each.address, false);
    visit_all();
    const std::shared_ptr<const ShardMap> map = read_map();
    if (!map) return judge_all();
    std::vector<std::string> gone;
    const auto discover = [&](const ShardServer& each) {
      each.gone ? gone.push_back(to_string(each.endpoint)) : add(each.endpoint, true);
    };
    bool has_replicas = true;
    for (const Shard& shard : map->shards) {
      discover(shard.primary);
      std::ranges::for_each(shard.replicas, discover);
      has_replicas = has_replicas && (shard.slots.empty() ||
                                      std::ranges::any_of(shard.replicas, &ShardServer::online));
    }
    std::ranges::for_each(map->replaced, discover);
    visit_all();
    Findings all = judge_all();
    if (!gone.empty())
      all.push_back(servers_gone(gone, kServerGoneAfter, "CLUSTER FORGET", has_replicas));
    all.push_back(report_placement(*map).finding);
    const auto is_unset = [](const ServerVisit& each) { return each.min_replicas == "0"; };
    if (std::ranges::any_of(visits_, is_unset)) {
      if (const auto found = min_replicas_finding(*map)) all.push_back(*found);
    }
    if (const auto found = quorum_pause(*map)) all.push_back(*found);
    return all;
  }

  Findings of_replicated_group() {
    for (const FollowedNode& each : settings_.follow->nodes) add(each.address, false);
    Findings of_sentinels;
    std::optional<SentinelReport> newest;
    ListedReplicas replicas;
    const Instant now = clock_now();
    for (const Endpoint& each : settings_.follow->sentinels) {
      const std::optional<SentinelReport> report = ask_sentinel(each, of_sentinels);
      if (report) replicas.on_list(report->replicas, now);
      if (report && (!newest || report->config_epoch >= newest->config_epoch)) newest = report;
    }
    // Settings list the servers if the addresses that the Sentinels announce do not work here.
    if (newest && visits_.empty()) {
      add(newest->primary.address, false);
      const std::vector<ListedServer> present = replicas.select(newest->replicas, now);
      for (const ListedServer& each : present) add(each.address, true);
      std::vector<std::string> gone;
      for (const ListedServer& each : newest->replicas) {
        if (replicas.is_gone(each.address, now)) gone.push_back(to_string(each.address));
      }
      if (!gone.empty())
        of_sentinels.push_back(
            servers_gone(gone, kServerGoneAfter, "SENTINEL RESET", !present.empty()));
    }
    visit_all();
    Findings all = judge_all();
    for (Finding& each : of_sentinels) treat_as_listed(each, "follow.sentinels");
    append_findings(all, of_sentinels);
    return all;
  }

 private:
  void add(const Endpoint& endpoint, bool discovered) {
    if (discovered && endpoint.port == 0) return;
    if (added_.insert(to_string(endpoint)).second) visits_.push_back({endpoint, discovered});
  }

  std::optional<SentinelReport> ask_sentinel(const Endpoint& endpoint, Findings& findings) const {
    const FollowSettings& follow = *settings_.follow;
    std::optional<SentinelReport> report;
    const auto ask = [&](merge::Redis& sentinel, const std::string& address) {
      merge::Reply reply = try_login(sentinel, follow.sentinel_username, follow.sentinel_password);
      if (!reply.error)
        reply = sentinel.reply_to({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", follow.name});
      const bool knows = reply.elements.size() == 2;
      findings.push_back(sentinel_finding(address, follow.name, knows, reply.text.value_or("")));
      if (!knows) return;
      const Result<SentinelReport> read =
          read_sentinel_report(raw_replies(sentinel, sentinel_questions(follow.name, true)), {});
      if (read.ok()) {
        report = *read;
      } else {
        findings.back() = sentinel_finding(address, follow.name, false, read.error().message);
      }
    };
    visit_server(endpoint, tls_.sentinel_target(endpoint), findings, ask);
    return report;
  }

  // Runs on a thread of its own.
  void visit(ServerVisit& server) const {
    server.begun = true;
    const auto ask = [&](merge::Redis& redis, const std::string& address) {
      ask_server(redis, settings_, address, server.answers);
      if (!settings_.shards || !server.answers.logged_in) return;
      server.min_replicas = setting_at(redis, "min-replicas-to-write");
      const std::string timeout = setting_at(redis, "cluster-node-timeout").value_or("");
      server.node_timeout_ms = parse_integer(timeout).value_or(0);
      if (!server.discovered) server.view = raw_replies(redis, shard_questions());
    };
    visit_server(server.endpoint, tls_.target(server.endpoint), server.answers.trouble, ask);
  }

  // Visits the servers that were added since the last call.
  void visit_all() {
    const Instant deadline = clock_now() + kVisitsPatience;
    std::atomic<std::size_t> next = std::exchange(visited_, visits_.size());
    const auto work = [&] {
      for (std::size_t i = next++; i < visits_.size() && clock_now() < deadline; i = next++)
        visit(visits_[i]);
    };
    std::vector<std::jthread> threads(std::min(kVisitsAtOnce, visits_.size() - next));
    try {
      for (std::jthread& each : threads) each = std::jthread(work);
    } catch (const std::system_error& no_thread) {
      log_no_thread("asking servers at once", no_thread);
      work();
    }
  }

  // Returns the map that a starting node would use, or null if it would have none.
  std::shared_ptr<const ShardMap> read_map() const {
    ShardSurvey survey(*settings_.shards);
    const Instant now = clock_now();
    for (const ServerVisit& each : visits_) {
      each.view.empty() ? survey.on_trouble(each.endpoint, "", "no view", now)
                        : survey.on_replies(each.endpoint, "", each.view, now);
    }
    survey.decide(now);
    return survey.topology().shards;
  }

  std::optional<Finding> quorum_pause(const ShardMap& map) const {
    const std::int64_t timeout_ms =
        std::ranges::max_element(visits_, {}, &ServerVisit::node_timeout_ms)->node_timeout_ms;
    const auto uses_quorum = [](const ListenSettings& each) {
      return each.durability == Durability::kQuorum;
    };
    if (timeout_ms <= 0 || std::ranges::none_of(settings_.listen, uses_quorum)) return std::nullopt;
    return quorum_pause_finding(map, static_cast<std::uint64_t>(timeout_ms));
  }

  Findings judge_all() {
    Findings all;
    std::set<std::string> run_ids;
    for (ServerVisit& server : visits_) {
      if (!server.begun) all.push_back(not_examined(to_string(server.endpoint)));
      // A listed name and a discovered address may lead to the same server.
      const std::string run_id = server.answers.sight ? server.answers.sight->state.run_id : "";
      if (!run_id.empty() && !run_ids.insert(run_id).second && server.discovered) continue;
      Findings found = judge_server(server.answers, settings_);
      append_findings(found, server.answers.trouble);
      const char* const setting = settings_.shards ? "shards.nodes" : "follow.nodes";
      for (Finding& each : found)
        server.discovered ? treat_as_discovered(each) : treat_as_listed(each, setting);
      append_findings(all, found);
    }
    return all;
  }

  const Settings& settings_;
  const TlsContexts& tls_;
  std::vector<ServerVisit> visits_;
  std::set<std::string> added_;  // the endpoints of `visits_`
  std::size_t visited_ = 0;      // how many of `visits_` have had their turn
};

}  // namespace

Findings examine_followed(const RunOptions& options) {
  FollowedExam exam(options);
  return options.settings.shards ? exam.of_redis_cluster() : exam.of_replicated_group();
}

}  // namespace azimuth
