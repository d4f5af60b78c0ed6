#include "proxy/setup/survey.h"

#include <algorithm>
#include <string>

#include "conf/quoted.h"
#include "proxy/peer/certificates.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

// Null if the node knows none.
const NodeRecord* primary_in(const NodeAnswer& answer) {
  const NodeRecord* primary = nullptr;
  for (const NodeRecord& node : answer.records) {
    const bool leads = node.leader == node.id && node.lives();
    if (leads && (primary == nullptr || node.epoch > primary->epoch)) primary = &node;
  }
  return primary;
}

// Why one cannot join through this node, and what to do; empty if one can.
std::string obstacle_at(const NodeAnswer& answer, const Token& token) {
  using Tcp = NodeAnswer::Tcp;
  const std::string detail = printable(answer.detail);
  const std::string anew = "run `azimuth token` on a member that is up, and use that line";
  switch (answer.tcp) {
    case Tcp::kUnreachable:
    case Tcp::kSilent:
      return "does not answer (" + detail +
             "). Open that port for TCP and UDP; or, if that machine is down, " + anew;
    case Tcp::kNotListening:
      return "runs no azimuth (" + detail + "). Start it there, or " + anew;
    case Tcp::kOtherKey:
      return "has another cluster key, so the token is outdated or another cluster's: " + anew;
    case Tcp::kRefuses:
      return "refuses the connection (" + detail + "): " + anew;
    case Tcp::kAnswers:
      break;
  }
  if (answer.cluster != token.cluster) return "is a node of another cluster: " + anew;
  if (!answer.udp) return "answers by TCP and not by UDP: open that port for both";
  if (std::ranges::any_of(answer.records, &NodeRecord::forwards)) {
    return "still copies from another Redis: run `azimuth takeover` there first";
  }
  return primary_in(answer) != nullptr
             ? ""
             : "knows no primary: `azimuth status` there says why. Join when there is one";
}

bool may_answer_yet(const NodeAnswer& answer) {
  return answer.tcp == NodeAnswer::Tcp::kSilent ||
         (answer.tcp == NodeAnswer::Tcp::kAnswers && !answer.udp);
}

PeerAccess access_of(const Token& token) {
  SettingsResult read;
  read.settings.peer = token.links;
  const CertificatesResult found = read_certificates(read);
  check_certificates(found.errors);
  return {token.cluster, {keys_of(token.key)}, token.links.plaintext, found.certificates};
}

}  // namespace

void check_certificates(const std::vector<SettingsError>& errors) {
  if (errors.empty()) return;
  std::string why = "the cluster uses TLS, and a token holds no certificates:\n";
  for (const SettingsError& error : errors) why += "  " + error.message + "\n";
  throw Refusal(why + "Install this machine's files at these paths, and join again. With the " +
                "package: sudo install -m 0640 -g azimuth FILE PATH");
}

std::vector<Endpoint> living_members(const Token& token, const Endpoint& local) {
  const std::vector<NodeAnswer> answers = probe_nodes({local}, access_of(token));
  std::vector<Endpoint> members;
  for (const NodeRecord& node : answers.front().records) {
    const Result<Endpoint> address = parse_endpoint(node.address);
    const bool is_other = &node != &answers.front().records.front();
    if (is_other && node.lives() && node.member && address.ok()) members.push_back(*address);
  }
  return members;
}

Survey survey_cluster(const Token& token) {
  const PeerAccess access = access_of(token);
  std::string why;
  // A node that takes the connection may only be busy, and gets a second, longer try.
  for (const Duration patience : {kProbePatience, seconds(10)}) {
    const std::vector<NodeAnswer> answers = probe_nodes(token.nodes, access, patience);
    why.clear();
    for (std::size_t i = 0; i < answers.size(); ++i) {
      const std::string obstacle = obstacle_at(answers[i], token);
      if (obstacle.empty())
        return {token.nodes[i], answers[i].records, *primary_in(answers[i]), access};
      why.append(why.empty() ? "" : "\n").append(to_string(token.nodes[i])).append(" " + obstacle);
    }
    if (std::ranges::none_of(answers, may_answer_yet)) break;
  }
  throw Refusal(why);
}

}  // namespace azimuth::setup
