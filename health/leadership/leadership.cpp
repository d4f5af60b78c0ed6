#include "health/leadership/leadership.h"

#include <utility>

#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

Outcome refused_if(std::string why) {
  if (why.empty()) return Done{};
  return make_error(ErrorCode::kRefused, Fault::kClient, std::move(why));
}

}  // namespace

// Runs after every input, and does all that can follow from the input.
void Leadership::Machine::settle(Instant now) {
  consensus.lease_progress(now);
  tree_progress(now);
  consensus.send_rounds(now);
  move_progress(now);
  if (const std::string failure = consensus.hand_over_progress(now); !failure.empty())
    on_hand_over_failed(failure);
  consensus.restore_progress();
  if (policies.restorer) send_all(policies.restorer->take_questions(now));
  membership_progress(now);
  consensus.election_progress(now);
  consensus.bootstrap_progress(now, [&](policy::Names& voters, std::string& forced) {
    return policies.founding.plan(policies.pods, voters, forced);
  });
  consensus.conclude(now);
  for (const Event& each : policies.advice.take_warnings(now))
    consensus.event(each.name, each.text, each.level);
  if (core.removed() && !core.view.removed)
    consensus.event("taken_out", policy::taken_out(core, policies.pods));
  if (!core.removed() && core.view.removed) consensus.event("taken_in", settings.node);
  consensus.publish(now);
}

void Leadership::Machine::send_all(policy::Sends sends) {
  for (LeadershipOutbox::Send& each : sends) consensus.send(each.to, std::move(each.message));
}

void Leadership::Machine::tree_progress(Instant now) {
  if (!core.leading(now) || !core.lead->ready || core.in_split()) return;
  const TreeSight sight = policy::tree_sight(core, now, wished.has_value());
  for (const TreeChange& moved : policies.tree.update(now, sight)) {
    const auto name = [&](const std::string& node) { return node.empty() ? settings.node : node; };
    consensus.event("tunnel_source", moved.node + " from " + name(moved.from) + " to " +
                                         name(moved.to) + ": " + moved.why);
    ++source_changes;
    consensus.ask_again(now, moved.node);
  }
}

void Leadership::Machine::move_progress(Instant now) {
  policies.successors.note_offset(now);
  const std::optional<policy::Move> move = policies.mover.wanted_move(now, wished.has_value());
  if (!move) return;
  if (!move->event.name.empty()) consensus.event(move->event.name, move->event.text);
  if (move->cause == policy::Move::Cause::kCutOff)
    return consensus.stand_aside(now, move->event.text);
  if (const std::string why = begin_hand_over(now, {move->to}); !why.empty())
    consensus.event("hand_over_failed", "to " + move->to + ": " + why);
}

// If `plan` names nobody, the best successor is chosen.
std::string Leadership::Machine::begin_hand_over(Instant now, Transfer plan,
                                                 policy::Successors::Need need) {
  const auto [to, obstacle] = policies.successors.choose(now, plan.to, need);
  if (to.empty()) return obstacle;
  plan.named = !plan.to.empty();
  plan.to = to;
  consensus.transfer(now, plan);
  hands_over_for.reset();
  const std::string older = policy::why_too_old(policy::too_old_for(core, to), to);
  consensus.event("hand_over",
                  "from " + settings.node + " to " + to + (older.empty() ? "" : "; " + older));
  return {};
}

void Leadership::Machine::membership_progress(Instant now) {
  if (!core.leads_undisturbed(now)) {
    wished.reset();  // the node that asked will ask again
    return consensus.withdraw_change();
  }
  if (members_progress(now)) return;
  consensus.readmit(now);
  if (!core.may_propose()) return;
  if (!core.change) {
    if (auto next = policies.voter_changes.wanted(core, now))
      consensus.propose(now, std::move(*next));
  }
  if (core.change && policies.voter_changes.gives_up(core, now)) consensus.withdraw_change();
  consensus.complete_change(now);
}

// --- inputs --------------------------------------------------------------------------------------

Leadership::Leadership(LeadershipSettings settings, std::optional<GroupState> saved,
                       std::uint64_t boot, Instant now)
    : machine_(std::make_unique<Machine>(std::move(settings),
                                         std::move(saved).value_or(GroupState{}), boot, now)) {
  machine_->consensus.start(now, machine_->policies);
  machine_->settle(now);
}
Leadership::~Leadership() = default;

void Leadership::on_tick(Instant now, std::uint64_t random) {
  machine_->consensus.on_random(random);
  machine_->settle(now);
}

void Leadership::on_message(Instant now, std::string_view from, const GroupMessage& message,
                            std::uint64_t random) {
  Machine& m = *machine_;
  m.consensus.on_random(random);
  if (!m.consensus.on_message(now, from, message)) return;
  if (const auto* got = std::get_if<Wish>(&message)) m.on_wish(now, from, *got);
  if (const auto* got = std::get_if<WishResult>(&message)) m.on_result(*got);
  if (const auto* got = std::get_if<Unreached>(&message))
    m.policies.successors.on_unreached(now, from, *got);
  if (const auto* got = std::get_if<ProbeReply>(&message); got && !m.core.foreign.contains(from)) {
    m.policies.survey.on_reply(now, from, *got);
    if (m.policies.restorer) m.policies.restorer->on_reply(from, *got);
  }
  m.settle(now);
}

void Leadership::on_peer(Instant now, std::string_view node, const PeerFacts& facts) {
  if (machine_->core.is_self(node)) return;
  machine_->consensus.on_peer(now, node, facts);
  machine_->settle(now);
}

void Leadership::on_pods(Instant now, PodCount count) {
  if (std::exchange(machine_->policies.pods, count) != count) machine_->settle(now);
}

void Leadership::on_redis(Instant now, const LocalRedis& facts) {
  machine_->consensus.on_redis(now, facts);
  machine_->settle(now);
}

void Leadership::on_drained(Instant now) {
  machine_->consensus.on_drained(now);
  machine_->settle(now);
}

void Leadership::on_reach(Instant now, std::vector<std::string> unreached, bool all_tried) {
  machine_->consensus.on_reach(all_tried);
  machine_->send_all(machine_->policies.successors.on_reach(std::move(unreached)));
  machine_->settle(now);
}

void Leadership::on_other_key(Instant now, bool heard) {
  if (std::exchange(machine_->policies.advice.hears_other_key, heard) != heard)
    machine_->settle(now);
}

void Leadership::on_source(Instant now, std::uint64_t epoch, std::string_view source) {
  machine_->consensus.on_source(epoch, source);
  machine_->settle(now);
}

void Leadership::set_tunnel_tree(Instant now, bool wanted) {
  machine_->settings.tunnel_tree = wanted;
  machine_->settle(now);
}

void Leadership::set_preference(Instant now, Preference preference) {
  if (preference.names != machine_->settings.prefer.names)
    machine_->policies.mover.placement.release();
  machine_->settings.prefer = std::move(preference);
  machine_->settle(now);
}

void Leadership::on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes) {
  // A copy of nothing, as when a group begins, is not worth waiting for a nearer source.
  if (machine_->core.lead && !machine_->core.redis.empty)
    machine_->policies.tree.on_copy_wanted(now, node, dataset_bytes);
  machine_->settle(now);
}

void Leadership::on_followed(Instant now, std::uint64_t epoch) {
  if (machine_->consensus.on_followed(epoch)) machine_->settle(now);
}

void Leadership::on_leaving(Instant now) {
  machine_->consensus.on_leaving();
  machine_->settle(now);
}

void Leadership::on_rest(Instant now) { machine_->consensus.on_rest(now); }
void Leadership::set_pledge(std::uint64_t epoch) { machine_->consensus.set_pledge(epoch); }

void Leadership::ask_again(Instant now, std::string_view node) {
  machine_->consensus.ask_again(now, std::string(node));
}

// --- an operator's commands ----------------------------------------------------------------------

void Leadership::ask(Instant now, const Wish& wish) {
  Machine& m = *machine_;
  if (wish.gives_up_voters())
    m.on_loss_wish(now, wish);
  else if (!m.passes_on(wish))
    m.on_wish(now, m.settings.node, wish);
  m.settle(now);
}

Outcome Leadership::switch_over(Instant now, std::string_view to) {
  Machine& m = *machine_;
  const Wish wish{Wish::Kind::kSwitchOver, ++m.next_wish, std::string(to)};
  std::string why = m.passes_on(wish) ? "" : m.switch_by_hand(now, m.settings.node, wish);
  m.settle(now);
  return refused_if(std::move(why));
}

Outcome Leadership::force(Instant now, std::string_view node) {
  Machine& m = *machine_;
  std::string why = m.begin_force(now, {Wish::Kind::kForce, ++m.next_wish, std::string(node)});
  m.settle(now);
  return refused_if(std::move(why));
}

void Leadership::change_members(Instant now, Wish::Kind kind, std::string_view node,
                                std::uint64_t id) {
  ask(now, {kind, id, std::string(node)});
}

Outcome Leadership::begin_restore(Instant now) {
  Machine& m = *machine_;
  if (std::string why = policy::why_no_restore(m.core, now); !why.empty())
    return refused_if(std::move(why));
  m.consensus.begin_restore();
  m.policies.restorer.emplace(m.core, ++m.next_wish);
  m.settle(now);
  return Done{};
}

void Leadership::commit_restore(Instant now, std::string_view replid) {
  if (!machine_->policies.restorer) return;
  machine_->consensus.commit_restore(replid);
  machine_->policies.restorer->on_loaded(now);
  machine_->settle(now);
}

void Leadership::end_restore(Instant now) {
  machine_->consensus.end_restore();
  machine_->policies.restorer.reset();
  machine_->settle(now);
}

// --- outputs -------------------------------------------------------------------------------------

LeadershipOutbox Leadership::take_outbox() {
  LeadershipOutbox out = machine_->consensus.take_outbox();
  out.results = std::exchange(machine_->results, {});
  return out;
}

Instant Leadership::next_wakeup() const { return machine_->consensus.wakeup(); }
const GroupView& Leadership::view() const { return machine_->core.view; }
const GroupState& Leadership::state() const { return machine_->core.state; }
bool Leadership::knows(std::string_view node) const { return machine_->core.peers.contains(node); }
const Preference& Leadership::preference() const { return machine_->settings.prefer; }
const std::string& Leadership::placing() const { return machine_->policies.mover.placement.why(); }
std::uint64_t Leadership::source_changes() const { return machine_->source_changes; }

RestoreProgress Leadership::restore_progress(Instant now) const {
  if (const auto& restorer = machine_->policies.restorer) return restorer->progress(now);
  return {RestoreProgress::Stage::kFailed, "no restore is under way"};
}

bool Leadership::wants_vote() const {
  const ConsensusState& core = machine_->core;
  const std::string& self = core.settings.node;
  return policy::is_to_vote(core, self) ||
         (policy::is_outside(core, self) && core.state.electorate.has(self));
}

std::vector<std::string> Leadership::unreached_by(std::string_view node) const {
  return machine_->policies.successors.unreached_by(node);
}

std::set<std::string> Leadership::too_old() const {
  const policy::Names& nodes = machine_->policies.advice.too_old;
  return {nodes.begin(), nodes.end()};
}

std::set<std::string> Leadership::copied_elsewhere() const {
  return machine_->core.lead ? machine_->policies.tree.copied_elsewhere() : std::set<std::string>();
}

std::vector<ReplicaProgress> Leadership::replicas() const {
  std::vector<ReplicaProgress> told;
  const ConsensusState& core = machine_->core;
  if (!core.lead) return told;
  for (const auto& [node, known] : core.peers) {
    if (!known.grant || !known.grant->has_redis || core.state.electorate.removes(node)) continue;
    const Grant& grant = *known.grant;
    told.push_back({node, grant.in_sync, grant.intact, grant.offset, known.heard,
                    core.state.electorate.has(node)});
  }
  return told;
}

std::vector<std::pair<std::string, std::string>> Leadership::sources() const {
  std::vector<std::pair<std::string, std::string>> told;
  const ConsensusState& core = machine_->core;
  if (!core.lead) return told;
  for (const auto& [node, known] : core.peers) {
    if (!known.grant || !known.grant->in_sync || core.state.electorate.removes(node)) continue;
    const std::string& source = known.grant->source;
    told.emplace_back(node, source.empty() ? core.settings.node : source);
  }
  return told;
}

}  // namespace azimuth
