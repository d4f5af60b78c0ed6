#include "proxy/group/status/follow_report.h"

#include <algorithm>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

// What an election and a promotion take after Sentinel's down-after-milliseconds, with a margin.
constexpr std::uint64_t kSentinelFailoverMs = 2000;

std::string trouble_of(const SentinelPanel& panel, const SentinelPanel::Seat& seat) {
  if (!panel.is_foreign(seat)) return seat.trouble;
  return "it watches another group of this name, at " + to_string(seat.word.primary.address);
}

std::string trouble_of(const Follower& follower, const FollowedServer& server) {
  const FollowedServer* const primary = follower.primary();
  const bool rival = primary != nullptr && server.leads() && !server.is_same_process(*primary);
  if (server.answers() && server.divergence.found()) return "it " + std::string(kDivergedText);
  return rival ? "it says that it is a primary, too" : server.trouble;
}

}  // namespace

void describe_followed(const Follower& follower, const Topology& topology, const std::string& name,
                       NodeReport& node) {
  node.role = "follower";
  node.why = topology.why;
  if (const Member* const primary = topology.primary_member()) node.primary = primary->id;
  const auto offset_of = [](const FollowedServer* server) {
    return server != nullptr ? static_cast<uint64_t>(std::max<int64_t>(server->state.offset, 0))
                             : 0;
  };
  const uint64_t written = offset_of(follower.primary());
  for (const Member& member : topology.members) {
    const bool leads = &member == topology.primary_member();
    MemberStatus& status = node.members.emplace_back();
    status.id = member.id;
    status.zone = member.zone;
    status.role = leads ? "primary" : "replica";
    status.alive = member.alive;
    status.ready = leads ? member.alive : member.readiness == Readiness::kReady;
    status.position = {status.ready ? topology.epoch : 0, offset_of(follower.find(member.redis))};
    status.lag_bytes = written - std::min(written, status.position.offset);
  }
  FollowReport& report = node.follow.emplace();
  report.name = name;
  report.replid = topology.lineage.replid();
  report.holding = topology.holding;
  report.quorum_replicas = follower.quorum_replicas();
  for (const FollowedServer& each : follower.servers()) {
    report.servers.push_back({to_string(each.address), each.answers(), trouble_of(follower, each)});
    if (each.divergence.found()) node.findings.push_back(replica_diverged(to_string(each.address)));
  }
  for (const SentinelPanel::Seat& each : follower.sentinels().seats()) {
    report.sentinels.push_back({to_string(each.address), each.contact == Contact::kAnswers,
                                trouble_of(follower.sentinels(), each)});
  }
}

void FollowLog::note_change(const Topology& before, const Topology& now) {
  const Member* const old = before.primary_member();
  const Member* const primary = now.primary_member();
  if (primary == nullptr) {
    // The first search passes through several reasons, none of which is a fault yet.
    const LogLevel level = now.starts.empty() ? LogLevel::kInfo : LogLevel::kWarn;
    if (now.why != before.why) log_event(level, "follow_vacant", {{"reason", now.why}});
    return;
  }
  if (old == nullptr || old->peer != primary->peer || before.epoch != now.epoch) {
    log_info("follow_primary", {{"primary", primary->id},
                                {"addr", primary->peer},
                                {"epoch", now.epoch},
                                {"replid", now.lineage.replid()},
                                {"kept_offset", now.starts.back().offset}});
  }
  if (now.holding && !before.holding) log_info("follow_holding", {{"primary", primary->id}});
}

void FollowLog::note_troubles(const Follower& follower) {
  const auto logged = std::exchange(troubles_, {});
  const auto note = [&](const char* kind, const Endpoint& endpoint, const std::string& why) {
    if (why.empty()) return;
    const auto& trouble = *troubles_.emplace(to_string(endpoint), why).first;
    if (logged.contains(trouble)) return;
    log_warning("follow_trouble", {{kind, trouble.first}, {"reason", why}});
  };
  const SentinelPanel& panel = follower.sentinels();
  for (const auto& each : panel.seats()) note("sentinel", each.address, trouble_of(panel, each));
  for (const auto& each : follower.servers()) {
    note("server", each.address, trouble_of(follower, each));
  }

  const std::optional<SentinelWord>& verdict = panel.verdict();
  if (!verdict || verdict->down_after_ms + kSentinelFailoverMs <= hold_timeout_ms_) return;
  if (std::exchange(warned_of_hold_, true)) return;
  log_warning("follow_hold_short",
              {{"hold_timeout_ms", hold_timeout_ms_},
               {"down_after_ms", verdict->down_after_ms},
               {"effect", "clients are disconnected before Sentinel replaces a dead primary"},
               {"advice", "raise cluster.hold_timeout_ms, or lower down-after-milliseconds"}});
}

}  // namespace azimuth
