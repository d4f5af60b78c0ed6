#include "proxy/group/network/reach_watch.h"

#include <algorithm>
#include <cstring>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

// Probing starts this many ticks after start-up. Seeds are probed only once there has been no
// primary for this many ticks. A tick is one second.
constexpr unsigned kReachAfterTicks = 3;
constexpr unsigned kSuspectedTicks = 15;
constexpr Duration kReachAgainEvery = milliseconds(1500);

bool has_say_or_data(const NodeRecord& record) { return record.member || record.wants_vote; }

}  // namespace

bool listens_at(const Endpoint& bind, const Endpoint& advertise) {
  const std::optional<SocketAddress> address = numeric_address(advertise);
  if (is_ipv6(advertise) && !is_ipv6(bind)) return false;
  return bind == advertise || (is_wildcard(bind) && bind.port == advertise.port && address &&
                               is_local_address(*address));
}

ReachWatch::ReachWatch(uv_loop_t* loop, const Settings& settings, const std::string& advertise,
                       Messenger& messenger, const PortWatch& ports)
    : loop_(loop),
      messenger_(messenger),
      gossip_(messenger.gossip()),
      ports_(ports),
      cluster_(settings.cluster->name),
      advertise_(advertise),
      plaintext_(settings.peer->plaintext) {
  const Result<Endpoint> endpoint = parse_endpoint(advertise);
  const auto address = endpoint.ok() ? numeric_address(*endpoint) : std::nullopt;
  if (!address) return;
  advertise_is_local_ = is_local_address(*address);
  advertise_is_bound_ = listens_at(settings.peer->address, *endpoint);
}

void ReachWatch::close() {
  closed_ = true;
  targets_.clear();
}

const NodeRecord* ReachWatch::living(const std::string& id) const {
  const NodeRecord* const record = gossip_.find(id);
  return record != nullptr && record->lives() ? record : nullptr;
}

// Returns the addresses to try, each with the id of the node at that address (empty if unknown).
std::map<std::string, std::string> ReachWatch::wanted(const GroupView& view,
                                                      const std::vector<std::string>& seeds) const {
  std::map<std::string, std::string> addresses;
  const auto add = [&](const std::string& address, const std::string& id) {
    if (!address.empty() && addresses.size() < kTargetsMax) addresses.emplace(address, id);
  };
  if (!advertise_is_bound_) add(advertise_, "");
  add(namesake_, "");
  const std::vector<const NodeRecord*> nodes = gossip_.nodes();
  // There may be thousands of sidecars (client nodes), so a sidecar probes other nodes only while
  // it knows no live node.
  const bool sidecar = !has_say_or_data(gossip_.self());
  if (sidecar && std::ranges::any_of(nodes, &NodeRecord::lives)) return addresses;
  for (const NodeRecord* each : nodes) {
    if (!has_say_or_data(*each) || view.electorate.removes(each->id)) continue;
    if (each->lives() || view.electorate.has(each->id)) add(each->address, each->id);
  }
  // Probe seeds only while there is no primary. An outdated seed does not harm a working cluster.
  if (vacant_ticks_ <= kReachAfterTicks) return addresses;
  for (const std::string& seed : seeds) add(seed, "");
  return addresses;
}

void ReachWatch::on_tick(Instant now, const GroupView& view, const std::vector<std::string>& seeds,
                         const std::shared_ptr<const LinkCertificates>& certificates) {
  if (closed_) return;
  vacant_ticks_ = view.leader.empty() ? vacant_ticks_ + 1 : 0;
  if (std::exchange(incarnation_, gossip_.self().incarnation) != gossip_.self().incarnation) {
    suspected_until_tick_ = ticks_ + kSuspectedTicks;
  }
  if (++ticks_ <= kReachAfterTicks) return;
  const std::map<std::string, std::string> addresses = wanted(view, seeds);
  std::erase_if(targets_, [&](const auto& each) { return !addresses.contains(each.first); });
  for (const auto& [address, id] : addresses) {
    Target& target = targets_[address];
    target.id = id;
    if (const int error = ports_.error_of(id); error != 0) {
      finish(target, {address, NodeAnswer::Tcp::kUnreachable, std::strerror(error)});
      continue;
    }
    if (target.probe && (target.probe->done() || target.probe->overdue(now, kProbePatience))) {
      finish(target, target.probe->answer());
    }
    if (target.probe || now < target.began + kReachAgainEvery) continue;
    start(now, address, target, certificates);
  }
}

void ReachWatch::start(Instant now, const std::string& address, Target& target,
                       const std::shared_ptr<const LinkCertificates>& certificates) {
  const NodeAnswer& last = target.answer;
  const NodeRecord* const record = living(last.id);
  const bool well = last.tcp == NodeAnswer::Tcp::kAnswers && last.udp && last.cluster == cluster_ &&
                    record != nullptr && record->boot == last.boot;
  if (well || is_self(last)) return;
  const KeysInForce keys = messenger_.ring().in_force();
  PeerAccess access{cluster_, keys.accepted, plaintext_, certificates};
  if (const auto known = keys.by_address.find(address); known != keys.by_address.end()) {
    std::erase_if(access.keys, [&](const ClusterKeys& key) { return key.id != known->second; });
    if (access.keys.empty()) return;
  }
  target.began = now;
  target.probe =
      std::make_unique<LinkProbe>(loop_, address, std::move(access), LinkProbe::Errand{});
}

void ReachWatch::finish(Target& target, NodeAnswer answer) {
  using Tcp = NodeAnswer::Tcp;
  target.probe.reset();
  if (answer.id.empty()) answer.id = target.id;
  answer.udp = living(answer.id) != nullptr;
  const bool same = answer.tcp == target.answer.tcp && answer.udp == target.answer.udp;
  target.alike = same ? target.alike + 1 : 1;
  if (answer.udp && (answer.tcp == Tcp::kUnreachable || answer.tcp == Tcp::kNotListening)) {
    if (ports_.watches(answer.id) && ports_.error_of(answer.id) == 0) target.alike = 0;
    const Finding blocked = node_finding(answer, cluster_);
    if (target.alike == 2) {
      log_warning("tcp_blocked", {{"reason", blocked.text}, {"advice", blocked.advice}});
    }
  }
  const bool namesake_gone = answer.id != gossip_.self().id && target.alike > 2;
  if (answer.address == namesake_ && namesake_gone) namesake_.clear();
  target.answer = std::move(answer);
}

Findings ReachWatch::findings(const GroupView& view, std::vector<std::string> unreached_by,
                              const std::vector<std::string>& non_voters) const {
  const NodeRecord& self = gossip_.self();
  NetworkSight sight{self.id, cluster_, self.boot, advertise_, advertise_is_local_};
  sight.unreached_by = std::move(unreached_by);
  sight.records = {self};
  bool heard = false;
  for (const auto& [id, node] : gossip_.refused()) {
    if (sight.others.size() == kTargetsMax) break;
    sight.others.push_back({.address = node.record.address, .id = id, .records = {node.record}});
    heard = true;
  }
  for (const auto& [address, target] : targets_) {
    NodeAnswer answer = target.answer;
    if (gossip_.refused().contains(answer.id)) continue;
    const bool udp = living(answer.id) != nullptr;
    heard = heard || udp;
    // If TCP and UDP both work or both fail, one probe is enough to report the result. If only one
    // of them works, the cause may be transient, so require the same result twice in a row.
    const bool plain = udp == (answer.tcp == NodeAnswer::Tcp::kAnswers);
    if (target.alike < (plain ? 1U : 2U) || udp != answer.udp) continue;
    if (udp) answer.clock = gossip_.clock_of(answer.id);
    if (address == advertise_ && !advertise_is_bound_) {
      sight.advertised = std::move(answer);
    } else if (!is_self(answer) && !view.electorate.removes(answer.id)) {
      if (const NodeRecord* const record = gossip_.find(answer.id))
        sight.records.push_back(*record);
      sight.others.push_back(std::move(answer));
    }
  }
  const bool alone = !heard && vacant_ticks_ > kReachAfterTicks;
  sight.doubted = alone || ticks_ < suspected_until_tick_ || !sight.unreached_by.empty();
  // Behind NAT, a healthy node may never reach its own advertised address. So ignore the result of
  // probing that address, unless there are other signs that this node is unreachable (`doubted`).
  if (!sight.doubted && !advertise_is_local_) sight.advertised.reset();
  for (const std::string& voter : view.electorate.voters) {
    const auto answers = [&](const NodeAnswer& each) { return each.id == voter; };
    const bool unknown = voter != self.id && gossip_.find(voter) == nullptr;
    if (unknown && ticks_ > kReachAfterTicks && std::ranges::none_of(sight.others, answers)) {
      sight.unheard.push_back(voter);
    }
  }
  for (const std::string& member : non_voters) {
    const bool is_reported = std::ranges::contains(sight.others, member, &NodeAnswer::id);
    if (living(member) == nullptr && ticks_ > kReachAfterTicks && !is_reported)
      sight.absent_non_voters.push_back(member);
  }
  Findings findings = network_findings(sight);
  std::erase_if(findings, [](const Finding& each) { return each.level == Finding::Level::kOk; });
  return findings;
}

}  // namespace azimuth
