#include "proxy/group/topology_of.h"

#include <algorithm>
#include <bit>
#include <map>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/operations/power_cut.h"
#include "health/replication/read_leases.h"
#include "router/read_sample.h"

namespace azimuth {
namespace {

// All nodes that have not said goodbye, by id, self included.
std::vector<const NodeRecord*> nodes_of(const GroupSight& sight) {
  std::vector<const NodeRecord*> nodes = sight.others;
  std::erase_if(nodes, [](const NodeRecord* each) { return each->status == NodeStatus::kLeft; });
  nodes.insert(std::ranges::lower_bound(nodes, sight.self.id, {}, &NodeRecord::id), &sight.self);
  return nodes;
}

bool is_primary(const GroupView& view, std::string_view id) {
  return view.leader_ready && view.leader == id;
}

// Two groups of one name have met (GroupState::founding).
bool is_foreign(std::uint32_t own, const NodeRecord& record) {
  return own != 0 && record.founding != 0 && record.founding != own;
}

// Whether this group heeds what the record says of its node's health.
bool is_heeded(const GroupSight& sight, const NodeRecord& record) {
  return record.lives() && !is_foreign(sight.self.founding, record) &&
         !sight.view.electorate.removes(record.id);
}

// (With an earlier primary says nothing of this one.)
bool is_in_sync(const GroupSight& sight, const NodeRecord& record) {
  return record.readable && record.epoch == sight.view.epoch &&
         !is_foreign(sight.self.founding, record);
}

// (An older release names its port in any case, but lets nobody read there.)
bool is_detached(const GroupSight& sight, const NodeRecord& record) {
  // One that was elected, and never promoted, is in a later epoch than its Redis.
  const bool unpromoted = record.epoch > sight.view.epoch && !sight.forks.empty() &&
                          sight.forks.back().epoch == sight.view.epoch &&
                          sight.forks.back().replid == record.replid;
  return !record.readable && record.replica_port != 0 &&
         (record.epoch == sight.view.epoch || unpromoted) &&
         !is_foreign(sight.self.founding, record);
}

// Members miss the primary after a lease. Gossip takes several times as long to give up a node of
// another region.
bool is_region_cut_off(const GroupSight& sight) {
  if (sight.self.takes_part()) return false;
  bool any = false;
  for (const NodeRecord* each : sight.others) {
    if (!each->member || each->region != sight.self.region || !each->lives()) continue;
    if (!each->leader.empty()) return false;
    any = any || each->replica_port != 0;
  }
  return any;
}

// The inverse of release_number(). The result has no `text`.
ServerRelease release_of(std::uint32_t number) {
  using Kind = ServerRelease::Kind;
  ServerRelease release;
  release.kind =
      static_cast<Kind>(std::min(number >> 16, static_cast<std::uint32_t>(Kind::kOther)));
  release.major = number >> 8 & 0xFFU;
  release.minor = number & 0xFFU;
  return release;
}

// (Where one of them does not say, it is as it was before anybody did.)
bool answers_alike(const NodeRecord& one, const NodeRecord& other) {
  return one.release == 0 || other.release == 0 || one.release == other.release;
}

// This node's share: a power of two of them, so that it changes rarely.
std::uint32_t share_of_counted_reads(const NodeRecord& primary, std::size_t nodes) {
  if (!primary.counts_reads) return 0;
  const auto others = static_cast<std::uint32_t>(std::max<std::size_t>(nodes, 2) - 1);
  return kCountedReadsMax / std::bit_ceil(others);
}

NodeRole role_of(const GroupSight& sight) {
  if (sight.view.removed) return NodeRole::kRemoved;
  if (!sight.self.member) return sight.self.wants_vote ? NodeRole::kWitness : NodeRole::kSidecar;
  return sight.view.leading && is_primary(sight.view, sight.self.id) ? NodeRole::kPrimary
                                                                     : NodeRole::kReplica;
}

// A suspect in another region is declared dead only after many seconds. It has the benefit of the
// doubt only as a follower of a primary that is itself above suspicion.
bool is_shown_alive(const GroupSight& sight, const NodeRecord& record) {
  if (&record == &sight.self || record.status == NodeStatus::kAlive) return true;
  const std::string& leader = sight.view.leader;
  const auto leads = [&](const NodeRecord* each) {
    return each->id == leader && each->status == NodeStatus::kAlive;
  };
  return record.lives() && record.epoch == sight.view.epoch &&
         (leader == sight.self.id || std::ranges::any_of(sight.others, leads));
}

MemberStatus member_status(const GroupSight& sight, const NodeRecord& record,
                           const std::vector<std::string>& avoided) {
  const bool primary = is_primary(sight.view, record.id);
  MemberStatus member;
  member.id = record.id;
  member.zone = record.zone;
  member.region = record.region;
  // Its own lease may have run out before the others have noticed.
  const bool own = &record == &sight.self;
  member.role = own ? role_of(sight) : primary ? NodeRole::kPrimary : NodeRole::kReplica;
  member.alive = is_shown_alive(sight, record);
  member.aof_pending = is_in_sync(sight, record) && record.aof_pending;
  const bool synced = is_in_sync(sight, record) && !record.aof_pending;
  member.ready =
      member.alive && record.redis_ready && (member.role == NodeRole::kPrimary || synced);
  member.position = {record.epoch, record.offset};
  if (is_heeded(sight, record)) member.impairment = record.impairment;
  member.impairment.avoided = std::ranges::count(avoided, record.id) != 0;
  return member;
}

// Returns why I19 is not in force at this node, or "". A node without a readable Redis of its own
// may come to read at any replica of its region.
std::string why_reads_may_miss(const GroupSight& sight) {
  const std::vector<const NodeRecord*> nodes = nodes_of(sight);
  const auto leader = std::ranges::find(nodes, sight.view.leader, &NodeRecord::id);
  if (leader == nodes.end()) return "no primary is known";
  if ((*leader)->has_left) return "the cluster was dissolved";
  const NodeRecord& self = sight.self;
  const auto why_exempt = [&](const NodeRecord& node) {
    const bool votes = has_or_gets_vote(node, sight.view.electorate);
    return why_lease_exempt(node, votes || &node == *leader, **leader, sight.view.epoch);
  };
  std::string why = why_exempt(self);
  // A sidecar does not know which members have got the votes.
  const auto candidates = std::ranges::count_if(nodes, [&](const NodeRecord* each) {
    return each->member && each->wants_vote && each->region == self.region;
  });
  if (why.empty() && !self.member && static_cast<std::size_t>(candidates) > kVotersMax)
    return "more members want a vote than can have one";
  if (is_in_sync(sight, self) && answers_alike(**leader, self) && !self.hasty && !self.outdated)
    return why;
  for (const NodeRecord* each : nodes) {
    if (why.empty() && each->member && each->region == self.region && is_heeded(sight, *each))
      why = why_exempt(*each);
  }
  return why;
}

}  // namespace

std::vector<std::string> avoided_members(const GroupSight& sight) {
  std::vector<const NodeRecord*> impaired = nodes_of(sight);
  std::erase_if(impaired, [&](const NodeRecord* each) {
    return !each->impairment.avoided || !is_heeded(sight, *each);
  });
  std::vector<std::string> ids;
  for (const NodeRecord* each : impaired) {
    const NodeRecord* const worst = std::ranges::min(impaired, {}, [&](const NodeRecord* other) {
      return std::tuple(other->region != each->region, -other->impairment.percent, other->zone);
    });
    if (each->zone == worst->zone) ids.push_back(each->id);
  }
  return ids;
}

std::vector<std::string> non_voters(const GroupSight& sight) {
  const Electorate& electorate = sight.view.electorate;
  // A client node never learns of a removal.
  if (electorate.version == 0 || !sight.self.takes_part()) return {};
  std::vector<std::string> ids(sight.remembered.begin(), sight.remembered.end());
  std::erase_if(
      ids, [&](const std::string& id) { return electorate.has(id) || electorate.removes(id); });
  return ids;
}

bool has_or_gets_vote(const NodeRecord& node, const Electorate& electorate) {
  return electorate.has(node.id) || (node.wants_vote && electorate.voters.size() < kVotersMax);
}

Findings health_findings(const GroupSight& sight) {
  Findings all;
  for (const NodeRecord* each : nodes_of(sight)) {
    if (is_heeded(sight, *each)) add_record_findings(*each, all);
  }
  return all;
}

std::optional<Finding> power_cut_outlook(const GroupSight& sight, const policy::Core& core) {
  if (!sight.view.leader_ready || !core.in_group() || core.in_split() || core.removed())
    return std::nullopt;
  std::vector<const NodeRecord*> nodes = nodes_of(sight);
  std::erase_if(nodes, [&](const NodeRecord* each) { return !is_heeded(sight, *each); });
  return power_cut_finding(core.state, nodes, core.settings.force_after);
}

Topology topology_of(const GroupSight& sight) {
  Topology topology;
  topology.epoch = sight.view.epoch;
  topology.holding = sight.view.handing_over;
  topology.awaits_work = sight.view.awaits_work;
  topology.lossless_from = sight.view.lossless_from;
  topology.successor = sight.view.successor;
  topology.elected = sight.view.leading && !sight.view.leader_ready;
  // (The primary's own copy is one of the view's.)
  if (sight.view.leading)
    topology.quorum_replicas =
        static_cast<unsigned>(std::max<std::size_t>(sight.view.quorum_copies, 1) - 1);
  topology.removed = sight.view.electorate.removed;
  if (!sight.forks.empty() && sight.forks.back().epoch == sight.view.epoch) {
    for (const Fork& each : sight.forks) topology.starts.push_back({each.epoch, each.begin});
  }
  if (!sight.view.leader_ready || sight.view.leader.empty()) topology.why = sight.view.why.text();
  const std::vector<const NodeRecord*> nodes = nodes_of(sight);
  const auto leads = [&](const NodeRecord* each) { return is_primary(sight.view, each->id); };
  const auto primary = std::find_if(nodes.begin(), nodes.end(), leads);
  if (primary != nodes.end()) {
    topology.counted_reads = share_of_counted_reads(**primary, nodes.size());
    topology.region_cut_off = is_region_cut_off(sight);
    topology.process = sight.view.replid;
  }
  const std::vector<std::string> avoided = avoided_members(sight);
  for (const NodeRecord* record : nodes) {
    const bool own = record == &sight.self;
    if (!record->member || (!own && sight.view.electorate.removes(record->id))) continue;
    const auto index = static_cast<int>(topology.members.size());
    if (is_primary(sight.view, record->id)) topology.primary = index;
    if (own) topology.local = index;
    Member& member = topology.members.emplace_back();
    member.id = record->id;
    member.zone = record->zone;
    member.region = record->region;
    if (own) member.redis = sight.redis;
    member.peer = record->address;
    member.alive = own || record->status == NodeStatus::kAlive;
    // Positions change all the time, and a snapshot would be stale at once: they are not in it.
    if (is_in_sync(sight, *record)) member.readiness = Readiness::kReady;
    if (is_detached(sight, *record)) member.readiness = Readiness::kDetached;
    if (member.readiness != Readiness::kNotReady && index != topology.primary)
      member.replica_port = record->replica_port;
    const bool outdated = record->outdated && !topology.region_cut_off;
    member.answers_alike = primary == nodes.end()
                               ? !record->diverged
                               : (answers_alike(**primary, *record) && !record->hasty && !outdated);
    member.users_alike = record->users_alike;
    member.votes = record->wants_vote;
    member.impaired = std::ranges::count(avoided, record->id) != 0;
  }
  return topology;
}

std::vector<PeerNode> living_peers(const GroupSight& sight) {
  std::vector<PeerNode> peers;
  for (const NodeRecord* each : sight.others) {
    if (!each->lives() || is_foreign(sight.self.founding, *each)) continue;
    peers.push_back({each->id, each->address, each->boot});
  }
  return peers;
}

std::vector<DirectoryEntry> listed_peers(const GroupSight& sight) {
  const std::vector<std::string> avoided = avoided_members(sight);
  std::vector<DirectoryEntry> entries;
  for (const NodeRecord* each : sight.others) {
    if (each->listing.empty() || !each->lives() || is_foreign(sight.self.founding, *each)) continue;
    DirectoryEntry& entry = entries.emplace_back(decode_listing(each->listing));
    entry.id = each->id;
    entry.zone = each->zone;
    entry.region = each->region;
    entry.has_redis = each->member;
    entry.avoided = std::ranges::count(avoided, each->id) != 0;
  }
  return entries;
}

GroupView view_by_gossip(const std::vector<const NodeRecord*>& others, std::uint64_t known,
                         std::uint32_t founding) {
  GroupView view;
  view.epoch = known;
  const NodeRecord *behind = nullptr, *foreign = nullptr;
  bool hears_a_voter = false;
  const bool majority_leads = std::ranges::any_of(others, [&](const NodeRecord* each) {
    return each->status == NodeStatus::kAlive && each->leader == each->id &&
           !is_split_epoch(each->epoch) && !is_foreign(founding, *each);
  });
  for (const NodeRecord* each : others) {
    if (!each->lives() || !each->takes_part()) continue;
    if (is_foreign(founding, *each)) {
      foreign = each;
      continue;
    }
    hears_a_voter = hears_a_voter || each->wants_vote;
    if (each->leader.empty() || (majority_leads && is_split_epoch(each->epoch))) continue;
    if (each->epoch < view.epoch) {
      behind = each;
      continue;
    }
    view.epoch = each->epoch;
    view.leader = each->leader;
  }
  view.isolated = !hears_a_voter;
  const auto leader = std::find_if(others.begin(), others.end(), [&](const NodeRecord* each) {
    return each->id == view.leader && each->lives();
  });
  if (view.isolated && foreign != nullptr) {
    view.why = Why{WhyCode::kClusterReplaced, {foreign->id}};
  } else if (view.isolated) {
    view.why = Why{WhyCode::kNoVoterAnswers};
  } else if (view.leader.empty() && behind != nullptr) {
    view.why = Why{WhyCode::kOlderEpoch,
                   {behind->leader},
                   {std::to_string(behind->epoch), std::to_string(known)}};
  } else if (view.leader.empty()) {
    view.why = Why{WhyCode::kPrimaryUnknown};
  } else if (leader == others.end()) {
    view.why = Why{WhyCode::kPrimarySilent, {view.leader}};
    view.leader.clear();
  } else {
    const NodeRecord& record = **leader;
    view.replid = record.replid;
    view.leader_ready = record.epoch == view.epoch && record.leader == record.id && record.readable;
    if (view.leader_ready) view.lossless_from = record.lossless_from;
    if (!view.leader_ready) view.why = Why{WhyCode::kPromoting, {view.leader}};
  }
  return view;
}

std::vector<std::string> voters_by_gossip(const std::vector<const NodeRecord*>& others,
                                          std::uint32_t founding) {
  std::vector<std::string> voters;
  for (const NodeRecord* each : others)
    if (each->wants_vote && !is_foreign(founding, *each)) voters.push_back(each->id);
  return voters;
}

std::uint32_t founded_anew(const std::vector<const NodeRecord*>& others,
                           const std::vector<std::string>& voters, std::uint32_t founding) {
  std::map<std::uint32_t, std::size_t> moved;
  for (const NodeRecord* each : others) {
    const bool had_a_say = std::find(voters.begin(), voters.end(), each->id) != voters.end();
    if (!had_a_say || !each->lives() || !is_foreign(founding, *each)) continue;
    if (++moved[each->founding] > voters.size() / 2) return each->founding;
  }
  return 0;
}

void follow_history(std::vector<Fork>& forks, const NodeRecord& leader, std::uint64_t first) {
  if (!forks.empty() && forks.back().epoch == leader.epoch) return;
  // What led behind the epoch that it goes on from has no part in it.
  std::erase_if(forks, [&](const Fork& each) { return each.epoch > leader.after; });
  if (leader.after != 0 && (forks.empty() || forks.back().epoch != leader.after)) {
    // This node has missed that epoch's start. If nothing was lost since the last epoch that it
    // knows, any later offset can stand in for that start.
    const bool goes_on = !forks.empty() && is_lossless(forks.back().epoch, leader.lossless_from);
    if (!goes_on) forks.clear();
    forks.push_back({leader.after, {}, goes_on ? leader.begin : 0});
  }
  forks.push_back({leader.epoch, leader.replid, leader.begin});
  std::erase_if(forks, [&](const Fork& each) { return each.epoch < first; });
  while (forks.size() > kForksMax) forks.erase(forks.begin());
}

namespace {

// Adds what the leader needs to know of `node` in order to check a change of the cluster's values.
void add_for_values_check(const NodeRecord& node, config::Sight& sight) {
  sight.splits = sight.splits || (node.splits && sight.view.electorate.has(node.id));
  if (!node.member || sight.view.electorate.removes(node.id)) return;
  if (node.has_unmerged) sight.unmerged.push_back(node.id);
  sight.places.insert({node.id, node.zone, node.region});
}

}  // namespace

config::Sight config_sight(const NodeRecord& self, const std::vector<const NodeRecord*>& others,
                           const GroupView& view) {
  config::Sight sight{view, {}, false, {}};
  const bool leads = view.leader == self.id;
  if (leads) add_for_values_check(self, sight);
  for (const NodeRecord* each : others) {
    if (is_foreign(self.founding, *each)) continue;
    if (leads) add_for_values_check(*each, sight);
    if (each->status == NodeStatus::kLeft) continue;
    const bool out = view.electorate.removes(each->id);
    sight.has_outsiders = sight.has_outsiders || ((!each->member || out) && each->lives());
    sight.longest_lease = std::max(sight.longest_lease, milliseconds(each->lease_ms));
    if (each->id == view.leader) sight.members_differ = each->members_differ;
    const bool is_peer = !out && each->takes_part();
    if (!is_peer && (!leads || (out && !each->lives()))) continue;
    (is_peer ? sight.peers : sight.sidecars)
        .push_back({each->id, each->member, each->lives(), each->region != self.region,
                    each->readable && each->epoch == view.epoch, each->takes_values,
                    each->values_stamp});
  }
  return sight;
}

PeerFacts peer_facts(const NodeRecord& record) {
  PeerFacts facts;
  facts.alive = record.status == NodeStatus::kAlive;
  facts.member = record.member;
  facts.wants_vote = record.wants_vote;
  facts.has_state = record.has_state;
  facts.redis_ready = record.redis_ready;
  facts.redis_empty = record.redis_empty;
  facts.boot = record.boot;
  facts.epoch = record.epoch;
  facts.bootstrap_expect = record.bootstrap_expect;
  facts.zone = record.zone;
  facts.region = record.region;
  facts.release = release_of(record.release);
  facts.redis_loading = record.redis_loading;
  facts.keeps_nothing = record.keeps_nothing;
  facts.impaired = record.impairment.avoided;
  facts.slow_save = milliseconds(100 * std::int64_t{record.slow_save_tenths});
  return facts;
}

std::uint32_t release_number(const ServerRelease& release) {
  const auto kind = static_cast<std::uint32_t>(release.kind);
  return kind << 16 | std::min(release.major, 0xFFU) << 8 | std::min(release.minor, 0xFFU);
}

std::string release_text(std::uint32_t number) {
  const ServerRelease release = release_of(number);
  return (release.kind == ServerRelease::Kind::kValkey ? "Valkey " : "Redis ") +
         std::to_string(release.major) + "." + std::to_string(release.minor);
}

bool is_readable(const LocalRedis& local, const GroupView& view) {
  if (view.leading) return view.leader_ready;
  return local.alive && !local.loading && local.link_up && local.done == OrderKind::kFollow &&
         local.done_epoch == view.epoch && !local.diverged;
}

void describe(const GroupSight& sight, NodeReport& report) {
  const GroupView& view = sight.view;
  report.role = role_of(sight);
  report.epoch = view.epoch;
  report.primary.reset();
  if (view.leader_ready && !view.leader.empty()) report.primary = view.leader;
  report.isolated = view.isolated;
  report.why = view.why;
  if (is_split_epoch(view.epoch) && report.why.empty()) report.why = Why{WhyCode::kSplit};
  ClusterReport& cluster = report.cluster.emplace();
  cluster.voters = view.electorate.voters;
  cluster.removed = view.electorate.removed;
  cluster.primary_region = view.electorate.region;
  cluster.why_not_fresh = why_reads_may_miss(sight);
  const std::vector<std::string> avoided = avoided_members(sight);
  std::vector<std::string> unseen = non_voters(sight);
  unseen.insert(unseen.end(), view.electorate.voters.begin(), view.electorate.voters.end());
  for (const NodeRecord* record : nodes_of(sight)) {
    std::erase(unseen, record->id);
    if (record != &sight.self && view.electorate.removes(record->id)) continue;
    if (record->member) {
      report.members.push_back(member_status(sight, *record, avoided));
    } else if (record->wants_vote) {
      cluster.witnesses.push_back(
          {record->id, record->zone, record->region, is_shown_alive(sight, *record)});
    } else if (record != &sight.self && record->lives()) {
      ++cluster.sidecars;
    }
  }
  // Members that the saved state names, and that nobody has seen since: dead, and not forgotten.
  for (std::string& id : unseen) {
    MemberStatus& member = report.members.emplace_back();
    member.id = std::move(id);
    member.role = NodeRole::kUnknown;
  }
  std::ranges::sort(report.members, {}, &MemberStatus::id);
  const auto primary = std::ranges::find(report.members, NodeRole::kPrimary, &MemberStatus::role);
  const uint64_t head = primary != report.members.end() ? primary->position.offset : 0;
  for (MemberStatus& each : report.members) {
    each.lag_bytes = head > each.position.offset ? head - each.position.offset : 0;
  }
}

}  // namespace azimuth
