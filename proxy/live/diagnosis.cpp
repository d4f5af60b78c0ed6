#include "proxy/live/diagnosis.h"

#include <algorithm>

#include "conf/plain_text.h"
#include "health/leadership/choice.h"

namespace azimuth::live {
namespace {

constexpr size_t kNowhere = std::string::npos;

// An election names no member if it cannot tell whose data to keep. The operator must choose then,
// so the advice gives the commands that help to choose.
constexpr const char* kUnnamedForce = "a forced election of a member";
constexpr const char* kHowToChoose =
    ". Before you force an election, compare the members by `azimuth member list` and `azimuth top "
    "--once`. Then give azimuth elect --force the name of the one whose data is to be kept";

// The order in which findings are shown. A missing node comes after the outage, because the
// outage's advice already says to start that node.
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

// Takes `part` out of a list with "; " between its items.
void erase_item(std::string& list, const std::string& part) {
  const size_t at = part.empty() ? kNowhere : list.find(part);
  if (at != kNowhere) list.erase(at < 2 ? at : at - 2, part.size() + 2);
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

// Returns the position of the separator before the advice in a `reason` of the form "facts;
// advice", or kNowhere. The advice begins at the first clause with a command, or earlier if that
// clause starts with "or,".
size_t start_of_advice(const std::string& reason) {
  size_t cut = std::min(reason.find(kForceCommand), reason.find("`azimuth "));
  do {
    cut = cut == kNowhere || cut == 0 ? kNowhere : reason.find_last_of(";:", cut - 1);
  } while (cut != kNowhere && reason.compare(cut, 5, "; or,") == 0);
  return cut;
}

Finding outage_of(const NodeReport& node) {
  const std::string& reason = node.not_ready_reason;
  const size_t cut = start_of_advice(reason);
  std::string advice;
  if (cut != kNowhere) {
    advice = node.role == "sidecar" ? "at a member, " : "";
    advice += in_shell_words(std::string(trimmed(std::string_view(reason).substr(cut + 1))));
  }
  const std::vector<std::string> absent = absent_voters(node);
  if (!node.primary && !absent.empty()) {
    advice = "start azimuth at " + listed(absent) + std::string(kBySystemd) +
             "; if it runs there, run `azimuth doctor` here and there" +
             (advice.empty() ? "" : ". As a last resort: " + advice);
  }
  return not_ready(in_shell_words(reason.substr(0, cut)), advice);
}

std::string headline_of(const NodeReport& node) {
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
    return "Redis is " + (node.redis->loading ? "loading its data" : node.redis->status);
  }
  if (node.primary) return *node.primary + " is the primary";
  // A node is ready without a primary while the Redis that is being taken over serves its clients.
  if (node.ready) return "There is no primary yet";
  return node.isolated ? "This node is cut off from most voters" : "There is no primary";
}

// Returns null if clients are served.
const char* how_clients_suffer(const NodeReport& node) {
  if (!node.ready) {
    if (node.ready_for_reads) return "Clients get only eventual reads here";
    const bool others_serve = node.draining || (node.cluster && node.primary);
    return others_serve ? "This node is not ready for clients" : "Clients are not served";
  }
  // A finding about another node's Redis has that node's id as its subject.
  const auto stops_writes = [&](const Finding& each) {
    return each.name == "writes_fail" &&
           (!node.cluster || node.primary == node.id || node.primary == each.subject);
  };
  if (std::ranges::any_of(node.findings, stops_writes)) return "Clients can read, but writes fail";
  const bool in_part = has_finding(node, "shard_down") || has_finding(node, "certificate_expired");
  return in_part ? "Clients may be refused" : nullptr;
}

}  // namespace

std::string in_shell_words(std::string text) {
  for (size_t at = 0; (at = text.find(kForceCommand, at)) != kNowhere;) {
    const size_t name = std::min(at + kForceCommand.size() + 1, text.size());
    const size_t end = std::min(text.find_first_of(" ,;", name), text.size());
    const std::string node = text.substr(name, end - name);
    const bool is_named = !node.empty() && node.front() != '<';
    text.replace(at, end - at, is_named ? "`azimuth elect --force " + node + "`" : kUnnamedForce);
    if (!is_named) text += kHowToChoose;
  }
  constexpr std::string_view kFormerName = "`azimuth region lost ";
  if (const size_t at = text.find(kFormerName); at != kNowhere) {
    text.replace(at, kFormerName.size(), "`azimuth member lost ");
  }
  return text;
}

Diagnosis diagnose(const NodeReport& node) {
  const char* const suffering = how_clients_suffer(node);
  Diagnosis diagnosis{suffering != nullptr, suffering != nullptr ? suffering : "Clients are served",
                      headline_of(node)};
  Findings& findings = diagnosis.findings = node.findings;
  std::string rest = node.why;  // reduced below to the part that no finding repeats
  // In a cluster, the outage may have other causes beside those that were found.
  const bool explained =
      !node.cluster && std::ranges::count(findings, Precedence::kCause, precedence_of) != 0;
  if (!node.ready && !explained) {
    findings.push_back(outage_of(node));
    erase_item(rest, node.not_ready_reason.ends_with(rest) ? node.why : node.not_ready_reason);
  }
  for (const Finding& each : node.findings) erase_item(rest, each.text);
  if (!rest.empty()) diagnosis.notes.push_back(in_shell_words(rest));
  if (node.cluster) {
    for (const config::Note& note : node.cluster->config) {
      if (!note.is_limit()) findings.push_back(members_differ(note.text));
    }
    const auto self = std::ranges::find(node.members, node.id, &MemberStatus::id);
    if (node.ready && node.primary && self != node.members.end() && !self->ready) {
      diagnosis.notes.emplace_back(
          "this node's Redis is not in sync, so other members serve its clients");
    }
  }
  if (!node.primary) advise_without_primary(findings);
  std::ranges::stable_sort(findings, {}, precedence_of);
  return diagnosis;
}

}  // namespace azimuth::live
