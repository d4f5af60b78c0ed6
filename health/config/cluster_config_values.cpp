// The part of ClusterConfig that handles the cluster's own values (values.h): using them, changing
// them at the leader, fetching them at a sidecar, and following cluster.initial_durability.
// cluster_values.md describes the protocol.
#include <utility>

#include "conf/cluster_values.h"
#include "conf/text.h"
#include "health/config/cluster_config.h"
#include "health/config/values_check.h"

namespace azimuth::config {
namespace {

constexpr Duration kValuesFetchAgainAfter = milliseconds(200);
constexpr Duration kInitialAgainAfter = seconds(1);
// For this long after an election, an unsafe change waits, since replicas are still connecting.
constexpr Duration kReplicasSyncWithin = seconds(3);
constexpr std::size_t kNodesNamedMax = 8;

// Returns a line such as "what: a, b and 3 more", or "" if there are no `nodes`.
std::string line_naming(const char* what, std::vector<std::string> nodes) {
  if (nodes.empty()) return {};
  const std::size_t more = nodes.size() - std::min(nodes.size(), kNodesNamedMax);
  nodes.resize(nodes.size() - more);
  return what + (": " + joined(nodes)) +
         (more == 0 ? "" : " and " + std::to_string(more) + " more");
}

// Whether a node that now has `initial` should ask the cluster for it. `recorded` is its own copy.
bool is_initial_edit(InitialDurability initial, const std::optional<InitialMemory>& memory,
                     const RecordedValues& recorded) {
  // A newer chart or sample file brings `async` where there was none, and nobody has chosen that.
  if (initial == InitialDurability::kAsync)
    return memory && memory->value == InitialDurability::kQuorum;
  if (initial != InitialDurability::kQuorum) return false;
  if (memory) return true;
  // A copy of the values without a memory was saved by 0.6.0, where the chart gave `quorum` to the
  // listeners. That must not end because of what the cluster had before the way back.
  const std::string* const durability = find_in(recorded.values, kDurabilityKey);
  const std::string async = values_of(InitialDurability::kAsync).at(kDurabilityKey);
  return durability != nullptr && (durability->empty() || recorded.initial == async);
}

}  // namespace

// --- at every node

void ClusterConfig::use_values(KnownValues values) {
  if (values == values_) return;
  values_ = std::move(values);
  values_stamp_ = values_.stamp();
  asked_stamps_.clear();
  out_.values_changed = true;
}

void ClusterConfig::use_recorded_values() {
  const Item* const item = record().find(values_name());
  const RecordedValues recorded = recorded_values(record());
  is_merge_tentative_ = recorded.is_merge_tentative;
  use_values({item != nullptr ? item->ordered : RecordVersion{}, recorded.usable()});
}

void ClusterConfig::on_in_force(RecordVersion version) {
  if (version == values_.version) stamp_in_force_ = values_stamp_;
}

// --- at a node that gets no record: a sidecar, or a member that was removed

// Asks for the values if gossip shows others than this node has. The stamps of the other voters
// count too, since a node of 0.6.0 may lead, or may have dropped the leader's stamp on the way.
void ClusterConfig::fetch_values(Instant now) {
  const Sight::Peer* const leader = find_peer(sight_.view.leader);
  if (leader == nullptr || fetching_ || now < fetch_at_) return;
  for (const Sight::Peer& peer : sight_.peers) {
    const std::uint32_t stamp = peer.values_stamp;
    const bool announces = peer.alive && peer.takes_values && (stamp != 0 || &peer == leader);
    if (!announces || stamp == values_stamp_ || asked_stamps_.contains(stamp)) continue;
    fetching_ = true;
    ask(leader->takes_values ? leader->id : peer.id, {Question::Kind::kValues, 0, {}, stamp});
    return;
  }
}

std::string ClusterConfig::answer_values() const {
  return leads() && !gathered_ ? std::string() : encode(ValuesAnswer{values_, leads()});
}

void ClusterConfig::on_values_answer(Instant now, const Asked& asked, std::string_view bytes) {
  fetching_ = false;
  const std::optional<ValuesAnswer> answer = decode_values_answer(bytes);
  if (!answer || (shared() && asked.node == sight_.view.leader && !answer->is_gathered)) {
    fetch_at_ = now + kValuesFetchAgainAfter;
    return;
  }
  // Only a leader that has gathered may take this node back, as that of a new cluster does.
  if (answer->is_gathered || answer->known.version > values_.version) use_values(answer->known);
  asked_stamps_.insert(static_cast<std::uint32_t>(asked.id));
}

// --- at the leader

void ClusterConfig::order_values(const RecordedValues& recorded) {
  const bool is_quorum =
      settings_under(recorded.values).listen.front().durability == Durability::kQuorum;
  const bool is_marked = record().find(quorum_marker()) != nullptr;
  if (is_quorum && !is_marked) order(quorum_marker(), "", false);
  if (!is_quorum && is_marked) {
    store_.record.erase(quorum_marker());
    store_.rewrite();
  }
  order(values_name(), encode(recorded), false);
  use_recorded_values();
}

// Lets the nodes use partition = "merge" once every later leader will know of it. Otherwise a node
// that is cut off could take writes which the majority neither expects nor merges. Call after
// tell_saved_changes().
void ClusterConfig::confirm_merge() {
  if (!is_merge_tentative_ || !gathered_) return;
  // An earlier leader's version may still be replaced, so it is first recorded again.
  const bool is_of_this_epoch = values_.version.epoch == sight_.view.epoch;
  if (is_of_this_epoch && !majority_has_saved(values_.version)) return;
  RecordedValues recorded = recorded_values(record());
  recorded.is_merge_tentative = !is_of_this_epoch;
  order_values(recorded);
  for (auto& [id, job] : jobs_) {
    if (job.request.values) job.record_version = values_.version;
  }
}

// Gives a new cluster the durability of its first leader. A record that the nodes have kept from an
// earlier cluster wins.
void ClusterConfig::found_values() {
  founded_ = {};
  if (!sight_.is_new || initial_ == InitialDurability::kNone) return;
  if (RecordedValues recorded = recorded_values(record());
      !recorded.values.contains(kDurabilityKey)) {
    recorded.take(own_request_id(), values_of(initial_), InitialChange{recorded.initial_count});
    order_values(recorded);
  }
  founded_ = values_.version;
}

// Checks and records a change, and opens its job. Returns a verdict instead if it records nothing.
std::optional<Verdict> ClusterConfig::begin_values(Instant now, std::uint64_t id,
                                                   const Request& request) {
  if (std::string why = why_no_job(); !why.empty()) return Verdict{Verdict::Kind::kWait, why};
  RecordedValues recorded = recorded_values(record());
  const ClusterValues& change = request.values->values;
  const ClusterValues due = recorded.due(id, change, request.initial);
  // The first leader of a repeated request may have ended before all voters had saved it.
  const bool is_repeated = is_in(id, recorded.requests);
  const ValuesCheck check =
      check_change(recorded.values, due, voter_without(values_.version).empty(), sight_);
  if (!check.refusal.empty()) {
    const bool may_pass = !check.is_lasting && now < leading_since_ + kReplicasSyncWithin;
    return Verdict{may_pass ? Verdict::Kind::kWait : Verdict::Kind::kRefused, check.refusal};
  }
  const bool needs_all = is_repeated ? id == recorded.awaits_all : check.needs_all_voters;
  if (needs_all) recorded.awaits_all = id;
  // Record even a change that sets nothing. An earlier leader's version may still be replaced, so
  // only one of this epoch proves that the values last.
  recorded.take(id, change, request.initial);
  order_values(recorded);
  Job& job = jobs_[id] = Job{request, now, 0, {Verdict::Kind::kDone, check.remark}};
  job.record_version = record().version();
  job.captured = now;
  job.needs_all_voters = needs_all;
  job.is_untold = !due.empty();
  return std::nullopt;
}

Verdict ClusterConfig::serve_values(Instant now, std::uint64_t id, const Request& request) {
  if (!jobs_.contains(id)) {
    if (std::optional<Verdict> verdict = begin_values(now, id, request)) return *verdict;
  }
  Job& job = jobs_.at(id);
  job.expires = now + kJobTimeout;
  tell_saved_changes();
  const auto waits = [&](std::string why) {
    return Verdict{Verdict::Kind::kWait, std::move(why), settings_.node};
  };
  if (is_merge_tentative_ || !has_spread(now, job))
    return waits("no majority was seen to have it on disk");
  if (const std::string voter = voter_without(job.record_version);
      job.needs_all_voters && !voter.empty())
    return waits(voter + " has not confirmed it, and could lead one side of a split without it");
  const Unconfirmed nodes = unconfirmed(job.record_version);
  if (nodes.has_living && now < job.captured + kValuesConfirmedWithin)
    return waits(line_naming("not confirmed yet by", nodes.silent));

  const auto is_replaced = [&](const auto& each) {
    const std::string* const value = find_in(values_.values, each.first);
    return value == nullptr || *value != each.second;
  };
  std::vector<std::string> lines{
      job.verdict.why,
      std::ranges::any_of(request.values->values, is_replaced) ? "a later change has replaced it"
                                                               : "",
      line_naming("not confirmed yet by", nodes.silent),
      line_naming("ignored by nodes of release 0.6.0 or older", nodes.older)};
  std::erase(lines, "");
  jobs_.erase(id);
  return {Verdict::Kind::kDone, joined(lines, "\n")};
}

// Returns another voter that is not known to have saved `version` and to use it, or "".
std::string ClusterConfig::voter_without(RecordVersion version) const {
  for (const std::string& voter : sight_.view.electorate.voters) {
    const Follower* const each = find_in(followers_, voter);
    const bool uses_it = each != nullptr && each->report && each->report->applied >= version;
    if (voter != settings_.node && !(uses_it && has_saved(voter, version))) return voter;
  }
  return {};
}

// Tells the changes in the record's order, so that the history ends with the value in force.
void ClusterConfig::tell_saved_changes() {
  std::map<RecordVersion, ValuesChange> saved;
  for (auto& [id, job] : jobs_) {
    if (!job.is_untold || !majority_has_saved(job.record_version)) continue;
    job.is_untold = false;
    saved.emplace(job.record_version, *job.request.values);
  }
  for (auto& each : saved) out_.values_set.push_back(std::move(each.second));
}

// Returns the nodes that are not known to use the values of `version`, or later ones.
ClusterConfig::Unconfirmed ClusterConfig::unconfirmed(RecordVersion version) const {
  Unconfirmed nodes;
  const auto add = [&](const Sight::Peer& peer, bool uses_them) {
    if (peer.takes_values && uses_them) return;
    (peer.takes_values ? nodes.silent : nodes.older).push_back(peer.id);
    nodes.has_living = nodes.has_living || (peer.takes_values && peer.alive);
  };
  for (const Sight::Peer& peer : sight_.peers) {
    const Follower* const each = find_in(followers_, peer.id);
    add(peer, each != nullptr && each->report && each->report->applied >= version);
  }
  for (const Sight::Peer& peer : sight_.sidecars) add(peer, peer.values_stamp == values_stamp_);
  // A voter that was stopped in an orderly way is not among the peers.
  for (const std::string& voter : sight_.view.electorate.voters) {
    if (voter != settings_.node && find_peer(voter) == nullptr) nodes.silent.push_back(voter);
  }
  return nodes;
}

// --- cluster.initial_durability, at a member or witness

std::uint64_t ClusterConfig::own_request_id() const {
  return hash_of(settings_.node + " values " + std::to_string(now_.ms) + ' ' +
                 std::to_string(sight_.view.epoch) + ' ' + std::to_string(values_stamp_));
}

// Notices an edit of the setting, and asks the leader for it until the leader has taken it.
void ClusterConfig::follow_initial(Instant now) {
  std::optional<InitialMemory>& memory = store_.initial;
  const bool is_none = initial_ == InitialDurability::kNone;
  // A node of a cluster without values saves nothing new.
  if (memory ? memory->value != initial_ : !is_none || values_stamp_ != 0) {
    const RecordedValues recorded = recorded_values(record());
    const bool is_edit = is_initial_edit(initial_, memory, recorded);
    memory = InitialMemory{initial_};
    if (is_edit) memory->owed = InitialChange{recorded.initial_count};
    store_.rewrite();
    if (initial_request_) pending_.erase(*initial_request_);
    initial_request_.reset();
    initial_wait_.clear();
  }
  if (!memory || !memory->owed || initial_request_ || now < initial_at_) return;
  if (!leads() && !follows()) return;
  Request edit{Request::Step::kCommit, {}};
  edit.values = {values_of(initial_), "cluster.initial_durability of " + settings_.node};
  edit.initial = memory->owed;
  initial_request_ = own_request_id();
  request(now, *initial_request_, std::move(edit), values_take_max());
}

void ClusterConfig::on_initial_verdict(Instant now, const Verdict& verdict) {
  initial_request_.reset();
  initial_at_ = now + kInitialAgainAfter;
  std::optional<InitialChange>& owed = store_.initial->owed;
  if (verdict.kind == Verdict::Kind::kDone) {
    initial_wait_.clear();
    owed.reset();
    return store_.rewrite();
  }
  initial_wait_ = verdict.why;
  if (verdict.kind != Verdict::Kind::kRefused || owed->durability_count) return;
  owed->durability_count = recorded_values(record()).durability_count;
  store_.rewrite();
}

}  // namespace azimuth::config
