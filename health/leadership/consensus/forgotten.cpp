// Keeps out the removed nodes whose names had to leave the electorate for lack of room, and shares
// the record of those names with the other nodes (../removed_nodes.md).
#include <algorithm>
#include <ranges>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// Nobody confirms the record, so it is sent again and again. The pause doubles up to this length.
constexpr Duration kTellPauseMax = seconds(600);

}  // namespace

bool ConsensusState::is_forgotten(std::string_view node) const {
  return removal_of(state.members.removals, node).is_forgotten && !state.electorate.has(node) &&
         !state.electorate.removes(node);
}

void Consensus::record_removals(Instant now, const Electorate& before, const std::string& added) {
  const Electorate& present = state.electorate;
  const auto note = [&](const std::string& node, bool forgotten) {
    note_removal(state.members.removals, {node, present.epoch, present.version, forgotten});
  };
  if (!added.empty()) note(added, false);
  for (const std::string& node : present.removed)
    if (!before.removes(node)) note(node, false);
  for (const std::string& node : before.removed) {
    if (present.removes(node) || node == added) continue;
    note(node, true);
    event("member_forgotten", node);
  }
  tell_removals_from(now);
  sort_out_forgotten(now);
}

void Consensus::on_removals(Instant now, std::string_view from, const Removals& told) {
  if (!in_group() || is_foreign(from, told.founding)) return;
  for (const Removal& entry : told.entries)
    if (note_removal(state.members.removals, entry)) tell_removals_from(now + times.renew);
}

// Moves nodes between `peers` and `returned`, after the record or the electorate has changed.
void Consensus::sort_out_forgotten(Instant now) {
  std::vector<Removal>& record = state.members.removals;
  if (record.empty()) return;
  // A later electorate that names the node overrules the record. A leader of release 0.6.0 makes
  // such changes without an entry.
  const Electorate& present = state.electorate;
  for (const std::vector<std::string>* names : {&present.voters, &present.removed}) {
    for (const std::string& node : *names) {
      if (removal_of(record, node).is_forgotten)
        note_removal(record, {node, present.epoch, present.version, false});
    }
  }
  for (const auto& [node, known] : peers)
    if (is_forgotten(node) && known.facts.alive) returned.insert_or_assign(node, known.facts);
  std::erase_if(peers, [&](const auto& one) { return is_forgotten(one.first); });
  for (const auto& [node, facts] : returned)
    if (!is_forgotten(node)) note_peer(now, node, facts);
  std::erase_if(returned, [&](const auto& one) { return !is_forgotten(one.first); });
}

void Consensus::tell_removals_from(Instant when) {
  telling_ = {earlier_of(telling_.next, when), times.lease};
}

// A follower tells only its leader. Any other node tells everybody.
void Consensus::tell_removals(Instant now) {
  if (now < telling_.next) return;
  const std::vector<Removal>& record = state.members.removals;
  telling_.next = record.empty() ? kNever : now + telling_.pause;
  telling_.pause = std::min(telling_.pause + telling_.pause, kTellPauseMax);
  for (const auto& [node, known] : peers) {
    const bool listens = known.facts.alive && known.facts.has_state && known.facts.takes_part();
    if (!listens || state.electorate.removes(node) || (follows(now) && node != state.leader))
      continue;
    for (const auto& part : record | std::views::chunk(Removals::kEntriesMax))
      send(node, Removals{state.founding, {part.begin(), part.end()}});
  }
}

}  // namespace azimuth
