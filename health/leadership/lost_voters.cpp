// Checks an operator's command to declare voters lost for good, and picks new voters among the
// surviving nodes. The survivors then continue in a new era, a later range of epochs (era.h).
// lost_voters.md describes the protocol.
#include <algorithm>
#include <tuple>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/leadership/consensus/holding.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// How long to wait for the survivors' answers: twice the longest supported round trip.
constexpr Duration kSurveyTakes = milliseconds(1200);

std::string place_in_words(Position at) {
  return "offset " + std::to_string(at.offset) + " of epoch " + std::to_string(at.epoch);
}

// Returns a message that says which writes may be lost. `best` is the survivor with the most data.
// `its` is the reply from `best`. `led_last` is true if `best` was the last known primary.
// `last` is the reply that reports the old primary's most recent position (`leader_at`).
std::string what_is_missing(const std::string& best, const ProbeReply& its, const ProbeReply& last,
                            bool led_last) {
  const Holding holding = holding_in(its);
  std::string text = best;
  if (holding.is_placed())
    text += " has the most data, up to " + place_in_words(its.position) + ". ";
  else if (holding.is_unplaced())
    text += " has restarted with data of unknown age. ";
  else
    text += " has NO data, and neither has any other survivor. ";
  if (led_last && holding.is_placed() && !its.restarted && last.leader_at <= its.position) {
    return text +
           "It was the last primary that the survivors know of. Missing: only the writes of a "
           "later one, if the lost voters have elected one.";
  }
  if (last.leader_at == Position{})
    return text + "No survivor has heard a primary since it started, so any write may be missing.";
  text += "The old primary was last heard " + std::to_string(last.leader_heard_ms / 1000) +
          " s ago, at " + place_in_words(last.leader_at) + ". Missing: ";
  if (last.leader_at > its.position) {
    text += last.leader_at.epoch == its.position.epoch
                ? std::to_string(last.leader_at.offset - its.position.offset) + " bytes, and "
                : "an unknown part of that, and ";
  }
  return text + "whatever it has acknowledged since, even with `quorum`.";
}

}  // namespace

Objection find_lost(const Core& core, PodCount pods, std::string_view names, NodeSet& lost) {
  if (!core.in_group())
    return refusal(core.settings.node + " is in no cluster yet: ask another member");
  if (core.removed()) return refusal(taken_out(core, pods).text());
  if (!core.refused.empty()) return refusal(Why{WhyCode::kReleaseRefused, core.refused}.text());
  const Names& voters = core.state.electorate.voters;
  const std::string the_voters = "the voters are " + listed(voters);
  while (!names.empty()) {
    const std::string name(take_until(names, ' '));
    if (name.empty()) continue;
    NodeSet meant;
    for (const auto& [node, known] : core.peers)
      if (known.facts.region == name) meant.insert(node);
    if (core.settings.region == name) meant.insert(core.settings.node);
    if (core.is_self(name) || core.state.electorate.has(name) || core.peers.contains(name) ||
        core.remembers(name) || core.is_forgotten(name))
      meant = {name};
    if (meant.empty()) {
      return refusal("no member, witness or region " + name.substr(0, kNameBytesMax) +
                     " is known here; " + the_voters);
    }
    lost.merge(meant);
  }
  if (lost.contains(core.settings.node)) return refusal(core.settings.node + " is this very node");
  Names left = voters;
  std::erase_if(left, [&](const std::string& voter) { return lost.contains(voter); });
  if (left == voters) return refusal("none of these has a vote; " + the_voters);
  if (left.size() < core.state.electorate.majority()) return {};
  return refusal(listed(left) + " are still a majority of the voters, and can elect a primary " +
                 "without loss. If they are lost too, name them; else remove the lost ones with " +
                 "`azimuth member remove`");
}

void Survey::on_asked(Instant now, const ProbeReply& own) {
  if (now > asked_ + kSurveyTakes) since_ = now;
  asked_ = now;
  std::erase_if(answers_, [&](auto& one) { return one.second.at + kSurveyTakes < now; });
  answers_.insert_or_assign(core_.settings.node, Surveyed{own, now});
}

void Survey::on_reply(Instant now, std::string_view from, const ProbeReply& reply) {
  if (now <= asked_ + core_.times.lease && core_.peers.contains(from))
    answers_.insert_or_assign(std::string(from), Surveyed{reply, now});
}

Objection Survey::objection_to_loss(Instant now, const NodeSet& lost) const {
  for (const std::string& node : lost)
    if (answers_.contains(node)) return refusal(node + " still answers");
  if (now < since_ + kSurveyTakes) return not_yet("the other members are being asked");
  for (const auto& [node, said] : answers_) {
    if (era_of(said.reply.promised) > core_.era()) return not_yet(node + " has gone on already");
    if (said.reply.busy_ms > 0 && !said.reply.forgetful)
      return not_yet(node + " still hears a primary or an election, or has just started");
  }
  std::size_t answering = core_.settings.has_redis ? 1 : 0;
  Names silent;
  for (const auto& [node, known] : core_.peers) {
    if (lost.contains(node) && known.facts.alive) return not_yet(node + " is still heard");
    if (lost.contains(node) || !known.facts.member || core_.state.electorate.removes(node))
      continue;
    if (answers_.contains(node))
      ++answering;
    else if (known.facts.alive)
      return not_yet(node + " is heard, and does not say what it holds");
    else
      silent.push_back(node);
  }
  // Require a majority of the survivors, so that two separated groups cannot both continue.
  if (answering > silent.size()) return {};
  if (silent.empty()) return refusal("no member is left");
  return refusal("no majority of the other members answers: no word from " + listed(silent) +
                 ". Name those that are lost too");
}

// The new voters come from the region of the survivor with the most data. An ordinary election
// among them then picks that survivor. Members without a region are treated as one region. In that
// case no primary region is set, so only members with cluster.voter can vote.
Objection Survey::choose_survivors(Instant now, Electorate& next, std::string& outlook) const {
  const auto held = [&](const std::string& node) { return holding_in(answers_.at(node).reply); };
  Names members, unseen;
  ProbeReply last;
  for (const auto& [node, said] : answers_) {
    ProbeReply reply = said.reply;
    reply.leader_heard_ms += static_cast<std::uint64_t>((now - said.at).ms);
    if (std::tie(reply.leader_at, last.leader_heard_ms) >
        std::tie(last.leader_at, reply.leader_heard_ms))
      last = reply;
    const bool member = core_.has_redis(node);
    if (member && !reply.forgetful && held(node).answers()) members.push_back(node);
    if (member && (reply.forgetful || reply.unplaced)) unseen.push_back(node);
  }
  const auto can_vote = [&](const std::string& node) {
    return !core_.region_of(node).empty() ||
           (core_.is_self(node) ? core_.settings.wants_vote
                                : core_.peers.at(node).facts.wants_vote);
  };
  const auto rank = [&](const std::string& node) {
    const auto neighbours = std::ranges::count_if(members, [&](const std::string& other) {
      return core_.region_of(other) == core_.region_of(node);
    });
    const Holding its = held(node);
    return std::tuple(its.at_least, its.kind, can_vote(node), SIZE_MAX - place_rank(core_, node),
                      neighbours);
  };
  std::ranges::stable_sort(members, std::greater<>(), rank);
  if (members.empty()) return not_yet("no survivor's Redis is ready");
  const std::string best = members.front();
  if (!held(best).has_data() && !unseen.empty())
    return not_yet("waiting for the Redis of " + listed(unseen));
  if (!can_vote(best)) {
    return refusal(best + " has the most data, but no vote: give it cluster.voter = true or a " +
                   "node.region, and restart its azimuth");
  }

  next = core_.state.electorate;
  next.region = core_.region_of(best);
  if (next.region.size() > kRegionBytesMax)
    return refusal(best + " has the most data, but its node.region is longer than 63 bytes");
  next = with_room(core_, std::move(next));
  // Members of the region that are left out here become voters later, once they are in sync.
  next.voters.clear();
  for (const std::string& node : members) {
    const bool fit = core_.region_of(node) == next.region && held(node).kind == held(best).kind;
    if (fit && can_vote(node) && next.voters.size() < kVotersMax) next.voters.push_back(node);
  }
  std::ranges::sort(next.voters);
  next.epoch = next.version = core_.draw_era(core_.state.promised);

  const auto knows_later = [&](const auto& one) {
    return one.second.reply.accepted > core_.state.accepted;
  };
  outlook =
      what_is_missing(best, answers_.at(best).reply, last,
                      best == core_.state.leader && std::ranges::none_of(answers_, knows_later));
  std::erase(unseen, best);
  if (!unseen.empty()) outlook += " What " + listed(unseen) + " may hold is not known.";
  outlook += next.region.empty() ? " The new voters: "
                                 : " The region " + next.region + " gets the votes: ";
  outlook += listed(next.voters) + ".";
  return {};
}

}  // namespace azimuth::policy
