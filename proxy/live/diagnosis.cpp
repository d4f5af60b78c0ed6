// A "finding" is the result of one health check, with advice for the operator.
#include "proxy/live/diagnosis.h"

#include <algorithm>
#include <format>

#include "conf/text.h"
#include "health/operations/aof_findings.h"
#include "proxy/live/plain_words.h"

namespace azimuth::live {
namespace {

// A node counts as starting for at most this many seconds, and after that its faults get the usual
// advice. A healthy start takes about as long as one lease.
constexpr uint64_t kStartingSecondsMax = 5;
// During startup these findings may be false alarms, because a peer or Redis has not had time to
// answer.
constexpr std::array<std::string_view, 4> kFindingsOfSilence = {"not_ready", "missing",
                                                                "udp_blocked", "redis_down"};

// These problems never keep clients from being served.
constexpr std::array<std::string_view, 2> kFindingsOfRisk = {"no_copy", "no_checkpoints"};
// A finding has one text of advice, as `doctor --json` prints it. These words begin its last
// resort.
constexpr std::string_view kAsLastResort = ". As a last resort: ";

// The order in which findings are shown. A finding about a missing node comes after the "not ready"
// finding, whose advice already says to start that node.
enum class Precedence : uint8_t { kCause, kNotReady, kMissing, kRisk, kWarning, kOk };

Precedence precedence_of(const Finding& finding) {
  if (finding.level == Finding::Level::kOk) return Precedence::kOk;
  if (finding.level == Finding::Level::kWarning) return Precedence::kWarning;
  if (finding.name == "missing") return Precedence::kMissing;
  if (std::ranges::count(kFindingsOfRisk, finding.name) != 0) return Precedence::kRisk;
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

// Returns a step that can bring a primary back without losing data, or "" if none is known.
std::string safe_step_of(const NodeReport& node) {
  if (node.primary) return "";
  std::vector<std::string> absent = absent_voters(node);
  for (const Why& why : node.not_ready_reason) {
    if (why.code == WhyCode::kBestUncontrolled || why.code == WhyCode::kDataUncontrolled)
      return "run `azimuth doctor` at that member, and follow its advice";
    // These members need not be voters, and a client node has no list of voters.
    const bool names_absent = why.code == WhyCode::kNoMajority ||
                              why.code == WhyCode::kAwaitsNonVoter ||
                              (why.code == WhyCode::kAwaitsData && node.role == NodeRole::kSidecar);
    if (absent.empty() && names_absent) absent = why.nodes;
  }
  if (!absent.empty()) {
    return std::format("{}{}{}; if it runs there, run `azimuth doctor` here and there",
                       kStartAzimuthAt, listed(absent), kBySystemd);
  }
  const std::vector<std::string> loading = loading_members(node);
  return loading.empty() ? "" : "wait until the data is loaded at " + listed(loading);
}

// A reason from /status has lost its Remedy, so only the commands can tell.
bool may_lose_writes(const std::string& advice) {
  return advice.find("elect --force") != std::string::npos ||
         advice.find("member lost") != std::string::npos;
}

Finding outage_of(const NodeReport& node) {
  std::vector<std::string> remedies;
  for (const Why& each : node.not_ready_reason) remedies.push_back(each.advice(Spelling::kShell));
  std::erase(remedies, "");
  std::string advice = joined(remedies, "; ");
  if (!advice.empty() && node.role == NodeRole::kSidecar) advice.insert(0, "at a member, ");
  if (const std::string safe = safe_step_of(node); may_lose_writes(advice) && !safe.empty()) {
    advice = std::format("{}{}{}", safe, kAsLastResort, advice);
  } else if (!safe.empty()) {
    advice += (advice.empty() ? "" : "; also ") + safe;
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
    return std::format("Redis is {}", to_string(node.redis->status.value_or(RedisStatus::kDown)));
  }
  if (node.primary) return *node.primary + " is the primary";
  // During the takeover of an existing Redis, that Redis serves the clients. So a node can be ready
  // before the cluster has a primary.
  if (node.ready) return "There is no primary yet";
  if (!node.isolated) return "There is no primary";
  const std::vector<std::string> absent = absent_voters(node);
  return "This node cannot reach " + (absent.empty() ? "most members" : listed(absent));
}

// Returns a sentence that says how clients are affected, or null if they are served normally.
const char* how_clients_suffer(const NodeReport& node) {
  if (!node.ready) {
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
    diagnosis.notes.push_back(in_plain_words(rest.text(Spelling::kShell)));
  if (!node.ready && node.ready_for_reads)
    diagnosis.notes.emplace_back(
        "only clients that have chosen to accept stale data can still read here");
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

std::vector<Notice> notices_of(const Diagnosis& diagnosis) {
  const std::string repeats_headline = not_ready("", "").text;
  std::vector<Notice> notices;
  for (const Finding& each : diagnosis.findings) {
    const size_t fact_at = each.text.starts_with(repeats_headline) ? repeats_headline.size() : 0;
    const size_t cut = each.advice.find(kAsLastResort);
    notices.push_back({each.level, each.name, in_plain_words(each.text.substr(fact_at)),
                       each.advice.substr(0, cut),
                       cut == std::string::npos
                           ? ""
                           : in_plain_words(each.advice.substr(cut + kAsLastResort.size())),
                       diagnosis.clients_suffer && !notices.empty() &&
                           precedence_of(each) > Precedence::kNotReady});
  }
  return notices;
}

}  // namespace azimuth::live
