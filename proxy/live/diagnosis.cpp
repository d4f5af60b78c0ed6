// A "finding" is the result of one health check, with advice for the operator.
#include "proxy/live/diagnosis.h"

#include <fmt/core.h>

#include <algorithm>

#include "conf/text.h"
#include "health/operations/aof_findings.h"

namespace azimuth::live {
namespace {

// A node counts as starting for at most this many seconds, and after that its faults get the usual
// advice. A healthy start takes about as long as one lease.
constexpr uint64_t kStartingSecondsMax = 5;
// During startup these findings may be false alarms, because a peer or Redis has not had time to
// answer.
constexpr std::array<std::string_view, 4> kFindingsOfSilence = {"not_ready", "missing",
                                                                "udp_blocked", "redis_down"};

// The order in which findings are shown. A finding about a missing node comes after the "not ready"
// finding, whose advice already says to start that node.
enum class Precedence : uint8_t { kCause, kNotReady, kMissing, kWarning, kOk };

Precedence precedence_of(const Finding& finding) {
  if (finding.level == Finding::Level::kOk) return Precedence::kOk;
  if (finding.level == Finding::Level::kWarning) return Precedence::kWarning;
  if (finding.name == "missing") return Precedence::kMissing;
  return finding.name == "not_ready" ? Precedence::kNotReady : Precedence::kCause;
}

bool has_finding(const NodeReport& node, std::string_view name) {
  return std::ranges::count(node.findings, name, &Finding::name) != 0;
}

std::vector<std::string> absent_voters(const NodeReport& node) {
  if (!node.cluster) return {};
  std::vector<std::string> absent = node.cluster->voters;
  std::erase(absent, node.id);
  for (const MemberStatus& each : node.members) {
    if (each.alive) std::erase(absent, each.id);
  }
  for (const WitnessStatus& each : node.cluster->witnesses) {
    if (each.alive) std::erase(absent, each.id);
  }
  return absent;
}

bool is_out_of_sync(const NodeReport& node) {
  const auto self = std::ranges::find(node.members, node.id, &MemberStatus::id);
  return self != node.members.end() && !self->ready;
}

std::vector<std::string> loading_members(const NodeReport& node) {
  if (!node.cluster) return {};
  std::vector<std::string> loading;
  for (const auto& [id, step] : node.cluster->steps) {
    if (step.stage == StepStage::kLoad && step.moves()) loading.push_back(id);
  }
  return loading;
}

Finding outage_of(const NodeReport& node) {
  std::vector<std::string> remedies;
  for (const Why& each : node.not_ready_reason) remedies.push_back(each.advice(Spelling::kShell));
  std::erase(remedies, "");
  std::string advice = joined(remedies, "; ");
  if (!advice.empty() && node.role == NodeRole::kSidecar) advice.insert(0, "at a member, ");
  const std::vector<std::string> absent = absent_voters(node);
  if (!node.primary && !absent.empty()) {
    advice = fmt::format(
        "start azimuth at {}{}; if it runs there, run `azimuth doctor` here and there{}{}",
        listed(absent), kBySystemd, advice.empty() ? "" : ". As a last resort: ", advice);
  } else if (const auto loading = loading_members(node); !node.primary && !loading.empty()) {
    advice = fmt::format("wait until the data is loaded at {}{}{}", listed(loading),
                         advice.empty() ? "" : ". As a last resort: ", advice);
  }
  const auto fact_of = [](const Why& each) { return each.fact(); };
  return not_ready(joined(node.not_ready_reason, "; ", fact_of), advice);
}

// Returns the reasons in `node.why` that no finding shows. `shows_outage` is whether outage_of()
// is among the findings.
Reasons other_reasons(const NodeReport& node, bool shows_outage) {
  Reasons rest;
  for (const Why& why : node.why) {
    const auto shows = [&](const Finding& each) { return Reasons(why).repeats(each.text); };
    if (shows_outage && node.not_ready_reason.repeats(why.text())) continue;
    if (std::ranges::none_of(node.findings, shows)) rest.add(why);
  }
  return rest;
}

// A starting node cannot tell a peer or a Redis that is down from one that has not answered yet. So
// this function changes the advice of such findings to waiting. The findings themselves stay,
// because a node that crashes again and again is always starting, and its faults must still show.
void advise_waiting(Findings& findings) {
  for (Finding& each : findings) {
    if (std::ranges::count(kFindingsOfSilence, each.name) == 0) continue;
    each.advice =
        "wait a few seconds, and ask again; if this node is still starting then, it keeps "
        "restarting, and its log says why";
  }
}

std::string headline_of(const NodeReport& node) {
  if (node.starting && !node.ready) return "This node is starting";
  if (node.shards) {
    if (!node.primary) return "The cluster cannot be used";
    if (has_finding(node, "shard_down")) return "Not all slots are served";
  }
  if (node.ready && has_finding(node, "certificate_expired")) return "A certificate has expired";
  if (node.shards) {
    const size_t count = node.shards->slots.size();
    return std::to_string(count) + (count == 1 ? " shard serves" : " shards serve") + " all slots";
  }
  if (node.redis && !node.cluster && !node.follow) {
    if (node.redis->loading) return "Redis is loading its data";
    return fmt::format("Redis is {}", to_string(node.redis->status.value_or(RedisStatus::kDown)));
  }
  if (node.primary) return *node.primary + " is the primary";
  // During the takeover of an existing Redis, that Redis serves the clients. So a node can be ready
  // before the cluster has a primary.
  if (node.ready) return "There is no primary yet";
  return node.isolated ? "This node is cut off from most voters" : "There is no primary";
}

// Returns a sentence that says how clients are affected, or null if they are served normally.
const char* how_clients_suffer(const NodeReport& node) {
  if (!node.ready) {
    if (node.ready_for_reads) return "Clients get only eventual reads here";
    const bool others_serve = node.draining || (node.cluster && node.primary);
    return others_serve ? "This node is not ready for clients" : "Clients are not served";
  }
  // In a cluster, a "writes_fail" finding affects clients only if it is about the primary's Redis.
  // If the primary is another node, the finding has that node's id as its subject.
  const auto stops_writes = [&](const Finding& each) {
    return each.name == "writes_fail" &&
           (!node.cluster || node.primary == node.id || node.primary == each.subject);
  };
  if (std::ranges::any_of(node.findings, stops_writes)) return "Clients can read, but writes fail";
  const bool in_part = has_finding(node, "shard_down") || has_finding(node, "certificate_expired");
  return in_part ? "Clients may be refused" : nullptr;
}

}  // namespace

bool is_still_starting(const NodeReport& node) {
  if (node.uptime_s >= kStartingSecondsMax || node.draining || node.role == NodeRole::kRemoved)
    return false;
  const bool awaits_redis = node.redis && node.redis->status != RedisStatus::kUp;
  return !node.ready || awaits_redis || is_out_of_sync(node) || !absent_voters(node).empty();
}

Diagnosis diagnose(const NodeReport& node) {
  const char* const suffering = how_clients_suffer(node);
  Diagnosis diagnosis{suffering != nullptr, suffering != nullptr ? suffering : "Clients are served",
                      headline_of(node)};
  Findings& findings = diagnosis.findings = node.findings;
  // Outside a cluster, a finding that names a cause makes the general "not ready" finding
  // redundant. In a cluster that finding is always added, because the outage may have further
  // causes.
  const bool explained =
      !node.cluster && std::ranges::count(findings, Precedence::kCause, precedence_of) != 0;
  const bool shows_outage = !node.ready && !explained;
  if (shows_outage) findings.push_back(outage_of(node));
  if (node.starting && node.ready) diagnosis.notes.emplace_back("this node is starting");
  if (const Reasons rest = other_reasons(node, shows_outage); !rest.empty())
    diagnosis.notes.push_back(rest.text(Spelling::kShell));
  if (node.cluster) {
    for (const config::Note& note : node.cluster->config) {
      if (!note.is_limit()) findings.push_back(members_differ(note.text));
    }
    heed_aof_problems(findings);
    if (node.ready && node.primary && is_out_of_sync(node)) {
      diagnosis.notes.emplace_back(
          "this node's Redis is not in sync, so other members serve its clients");
    }
  }
  if (!node.primary) advise_without_primary(findings);
  if (node.starting) advise_waiting(findings);
  std::ranges::stable_sort(findings, {}, precedence_of);
  return diagnosis;
}

}  // namespace azimuth::live
