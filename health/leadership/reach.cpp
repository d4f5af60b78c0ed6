// Members that others hear by UDP and cannot reach by TCP. Such a member could lead, but the others
// could neither write to it nor replicate from it.
//
// Every rule compares two members by how many nodes miss them. So a node that reaches nobody counts
// against nobody, and the primary's moves cannot form a cycle.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// These follow from how often connections are tried: every two seconds
// (proxy/group/network/port_watch.h).
constexpr Duration kReportLasts = seconds(6);
constexpr Duration kAllHaveTried = seconds(3);

// An attempt to make way may fail, and then has cost the primary's own clients up to three leases.
constexpr Duration kMakesWayEvery = seconds(60);

}  // namespace

void Leadership::on_reach(Instant now, std::vector<std::string> unreached, bool all_tried) {
  Machine& m = *machine_;
  unreached.resize(std::min(unreached.size(), kVotersMax));
  const std::vector<std::string> before = std::exchange(m.reach.unreached, std::move(unreached));
  const std::vector<std::string>& nodes = m.reach.unreached;
  m.reach.all_tried = all_tried;
  const bool is_news = !nodes.empty() || !before.empty();
  for (const auto& [node, known] : m.peers) {
    // A node cannot notice by itself that it is unreached, so it is told even if it has no vote.
    const bool named = std::ranges::count(nodes, node) + std::ranges::count(before, node) != 0;
    const bool listens = known.facts.alive && known.facts.tries_tcp;
    if (is_news && listens && (known.facts.wants_vote || named)) m.send(node, Unreached{nodes});
  }
  m.settle(now);
}

std::vector<std::string> Leadership::unreached_by(std::string_view node) const {
  return machine_->unreached_by(node);
}

void Leadership::Machine::on_unreached(Instant now, std::string_view from, const Unreached& told) {
  Peer* const known = peer(from);
  if (known == nullptr) return;
  known->unreached = told.nodes;
  known->unreached_until = now + kReportLasts;
}

std::vector<std::string> Leadership::Machine::unreached_by(std::string_view node) const {
  std::vector<std::string> nodes;
  if (!leaving && std::ranges::count(reach.unreached, node) != 0) nodes.push_back(settings.node);
  for (const auto& [other, known] : peers) {
    if (std::ranges::count(known.unreached, node) == 0 || last_now >= known.unreached_until)
      continue;
    if (known.facts.alive && !state.electorate.removes(other)) nodes.push_back(other);
  }
  std::ranges::sort(nodes);
  return nodes;
}

std::map<std::string, std::size_t> Leadership::Machine::unreached_counts(
    const Electorate& electorate) const {
  std::map<std::string, std::size_t> counts;
  for (const std::string& voter : electorate.voters) {
    if (const std::size_t count = unreached_by(voter).size(); count != 0) counts[voter] = count;
  }
  return counts;
}

// A primary that shuts down hands over all the same: successor() ranks such a member last.
std::string Leadership::Machine::why_unreached(const std::string& node) const {
  const std::vector<std::string> nodes = unreached_by(node);
  if (leaving || nodes.size() <= unreached_by(settings.node).size()) return {};
  return listed(nodes) + " cannot reach " + node +
         " by TCP, and could not write if it led: open its peer port for TCP";
}

// Whether an election without this primary would find a better one, as far as it can tell: a
// majority misses it, vouches for its own data and is not too far behind (choice.h).
bool Leadership::Machine::others_can_elect(const std::vector<std::string>& cut_off) const {
  std::size_t voters = 0;
  bool better = false;
  for (const std::string& node : cut_off) {
    const std::optional<Grant>& grant = peers.find(node)->second.grant;
    if (!grant || !state.electorate.has(node) || !grant->granted) continue;
    if (grant->has_redis && !grant->intact) continue;
    ++voters;
    better = better || (grant->has_redis && grant->offset + kElectionLagBytesMax >= redis.offset &&
                        unreached_by(node).size() < cut_off.size());
  }
  return better && voters >= state.electorate.majority();
}

// The primary hands over if it can. Replicas that cannot reach it mostly cannot catch up, though.
// Then it stands aside as if it had been cut off, and its last writes are merged afterwards.
void Leadership::Machine::reach_progress(Instant now) {
  std::vector<std::string> cut_off =
      lead ? unreached_by(settings.node) : std::vector<std::string>{};
  // A node that datagrams do not reach either is in a partition, which unseats nobody.
  std::erase_if(cut_off, [&](const std::string& node) {
    const Peer* const known = peer(node);
    return known == nullptr || !known->grant || now - known->heard > times.lease;
  });
  if (cut_off.empty() || in_split()) {
    reach.move_at = kNever;
    reach.offered = kLongAgo;
    return;
  }
  if (reach.move_at == kNever) reach.move_at = now + kAllHaveTried;
  if (now < reach.move_at || !is_free_to_move(now)) return;
  const std::string cause = listed(cut_off) + " cannot reach " + settings.node + " by TCP";
  if (now >= reach.offered + kMakesWayEvery) {
    std::string obstacle;
    const std::string to = successor(now, &obstacle);
    if (!to.empty() && unreached_by(to).size() < cut_off.size() && begin_hand_over(now, to).ok()) {
      reach.offered = now;
      return event("primary_unreached", cause);
    }
  }
  if (now < reach.stood_aside + kMakesWayEvery || !others_can_elect(cut_off)) return;
  event("primary_unreached", cause);
  reach.stood_aside = now;
  end_lead(now, cause);
  resting_until = now + times.grant + times.lease + times.lease;
}

}  // namespace azimuth
