#include "health/config/values_check.h"

#include <algorithm>
#include <format>
#include <vector>

#include "conf/cluster_values.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "health/config/values.h"

namespace azimuth::config {
namespace {

using NodeIds = std::vector<std::string>;

// Returns the voters that are dead, or that have stopped and so are not among the peers.
NodeIds absent_voters(const Sight& sight) {
  NodeIds absent = sight.view.electorate.voters;
  std::erase_if(absent, [&](const std::string& id) {
    const Sight::Peer* const peer = find_by(sight.peers, &Sight::Peer::id, id);
    return id == sight.view.leader || (peer != nullptr && peer->alive);
  });
  return absent;
}

// Returns the members that are not in sync. A voter that has stopped may be one.
NodeIds members_behind(const Sight& sight) {
  NodeIds behind = absent_voters(sight);
  for (const Sight::Peer& peer : sight.peers) {
    if (!peer.member) std::erase(behind, peer.id);
    if (peer.member && !(peer.alive && peer.in_sync)) add_once(behind, peer.id);
  }
  return behind;
}

// `requests` says what would wait for the copies.
std::string why_too_few_copies(const Sight& sight, const char* requests) {
  const auto is_copy = [&](const Sight::Peer& peer) {
    return peer.member && peer.alive && peer.in_sync && is_in(peer.id, sight.view.counted);
  };
  const auto copies = static_cast<std::size_t>(std::ranges::count_if(sight.peers, is_copy)) + 1;
  if (copies >= sight.view.quorum_copies) return {};
  const NodeIds behind = members_behind(sight);
  return std::format("{} would fail now: they need {} copies, and only {} in sync. {}", requests,
                     sight.view.quorum_copies,
                     copies == 1 ? "the primary's is" : std::format("{} are", copies),
                     behind.empty() ? "Try again when `azimuth status` shows enough in sync"
                                    : "Bring " + joined(behind) + " back in sync first");
}

std::string why_no_pause(const Sight& sight) {
  if (!sight.unmerged.empty()) {
    return "`pause` would leave writes of a split unmerged at " + joined(sight.unmerged) +
           ". Wait until `azimuth status` shows that they are merged";
  }
  const NodeIds behind = members_behind(sight);
  if (behind.empty()) return {};
  return "`pause` could lose writes of a split while a member is not in sync. Bring " +
         joined(behind) + " back in sync first, or run `azimuth member remove`";
}

std::string why_voters_lack(const Sight& sight) {
  const NodeIds absent = absent_voters(sight);
  if (absent.empty()) return {};
  return "with partition = \"merge\", a voter that misses this change could lead one side of a "
         "split without it. Bring " +
         joined(absent) + " back first, or run `azimuth member remove`";
}

std::string remark_on_places(const std::vector<std::string>& prefer, const Sight& sight) {
  NodeIds unknown;
  for (const std::string& name : prefer) {
    if (!sight.places.contains(name)) unknown.push_back(printable(name));
  }
  return unknown.empty() ? "" : "no member has the id, zone or region " + joined(unknown, " or ");
}

}  // namespace

ValuesCheck check_change(const ClusterValues& present, const ClusterValues& change,
                         bool is_everywhere, const Sight& sight) {
  ClusterValues wanted = change;
  wanted.insert(present.begin(), present.end());
  if (const Outcome valid = check_cluster_values(wanted); !valid.ok())
    return {.refusal = valid.error().message, .is_lasting = true};

  const azimuth::Settings before = settings_under(present), after = settings_under(wanted);
  const ListenSettings &was = before.listen.front(), &is = after.listen.front();
  const bool to_quorum = is.durability == Durability::kQuorum && was.durability != is.durability;
  const bool to_strong =
      is.consistency == Consistency::kStrong && was.consistency != is.consistency;
  const bool merged = before.cluster->partition == Partition::kMerge;
  const bool moves_partition = before.cluster->partition != after.cluster->partition;

  // An operator may repeat a change to `quorum` that was uncertain, and will trust the second OK.
  const bool repeats_quorum =
      !is_everywhere && change.contains(kDurabilityKey) && is.durability == Durability::kQuorum;

  ValuesCheck check;
  check.needs_all_voters =
      (merged || sight.splits) && (to_quorum || repeats_quorum || moves_partition);
  if (to_quorum || to_strong)
    check.refusal = why_too_few_copies(sight, to_quorum ? "`quorum` writes" : "`strong` reads");
  if (check.refusal.empty() && merged && moves_partition) check.refusal = why_no_pause(sight);
  if (check.refusal.empty() && check.needs_all_voters) check.refusal = why_voters_lack(sight);
  if (change.contains("cluster.prefer"))
    check.remark = remark_on_places(after.cluster->prefer, sight);
  return check;
}

}  // namespace azimuth::config
