// An operator gives up voters that are lost for good, and the survivors go on in a new era. The
// protocol: lost_voters.md.
#include <algorithm>
#include <ranges>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// Two of the longest round trips that azimuth is made for.
constexpr Duration kSurveyTakes = milliseconds(1200);

// What a survivor's Redis is worth as the new primary; higher is better.
enum class Stock : std::uint8_t { kSilent, kEmpty, kOfUnknownAge, kPlaced };

Stock stock_of(const ProbeReply& reply) {
  if (reply.position != Position{}) return Stock::kPlaced;
  if (!reply.unplaced) return Stock::kEmpty;
  return reply.restarted ? Stock::kOfUnknownAge : Stock::kSilent;
}

std::string place_in_words(Position at) {
  return "offset " + std::to_string(at.offset) + " of epoch " + std::to_string(at.epoch);
}

// For people: what `best` holds, against the latest that any survivor has heard of a primary.
std::string what_is_missing(const std::string& best, const ProbeReply& its,
                            const ProbeReply& last) {
  std::string text = best;
  if (stock_of(its) == Stock::kPlaced)
    text += " has the most data, up to " + place_in_words(its.position) + ". ";
  else if (stock_of(its) == Stock::kOfUnknownAge)
    text += " has restarted with data of unknown age. ";
  else
    text += " has NO data, and neither has any other survivor. ";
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

// --- the operator's word -------------------------------------------------------------------------

// Called again and again under one id, until it has given an answer that is final.
void Leadership::Machine::on_loss_wish(Instant now, const Wish& wish) {
  const auto answer = [&](const Objection& said) {
    results.push_back({wish.id, said.standing == WishStanding::kDone, said.why, said.standing});
  };
  if (survey.granted_wish == wish.id) {
    if (view.leader_ready && era_of(view.epoch) == era()) return answer({WishStanding::kDone, {}});
    if (now < survey.granted_at + times.patience) return;
    return answer({WishStanding::kRefused, "the voters are now " + listed(state.electorate.voters) +
                                               ", and have no primary yet: " + view.why});
  }
  NodeSet lost;
  Objection flaw = find_lost(wish.node, lost);
  if (!flaw.why.empty()) return answer(flaw);
  ask_survivors(now);
  flaw = objection_to_loss(now, lost);
  if (!flaw.why.empty()) return answer(flaw);
  Electorate next;
  std::string outlook;
  flaw = choose_survivors(now, next, outlook);
  if (!flaw.why.empty()) return answer(flaw);
  // Such a node would go on counting from the new era's epochs, with the old voters.
  std::vector<std::string> older;
  for (const std::string& node : lost)
    if (peers.contains(node) && !peers.at(node).facts.knows_regions) older.push_back(node);
  if (!older.empty())
    outlook += " An older azimuth cannot give way: keep " + listed(older) + " away until upgraded.";
  if (wish.kind != Wish::Kind::kLoseConfirmed)
    return answer({WishStanding::kRefused, std::string(kNotConfirmed) + outlook});
  event("voters_lost", listed({lost.begin(), lost.end()}) + ". " + outlook);
  survey.granted_wish = wish.id;
  survey.granted_at = now;
  enter_era(now, next);
}

// `names`: of nodes or regions, with spaces between them.
Leadership::Machine::Objection Leadership::Machine::find_lost(std::string_view names,
                                                              NodeSet& lost) const {
  if (!in_group()) return refusal(settings.node + " is in no cluster yet: ask another member");
  if (removed()) return refusal(taken_out());
  const std::vector<std::string>& voters = state.electorate.voters;
  const std::string the_voters = "the voters are " + listed(voters);
  for (std::size_t at = 0; at < names.size();) {
    const std::string name(names.substr(at, names.find(' ', at) - at));
    at += name.size() + 1;
    if (name.empty()) continue;
    NodeSet meant;
    for (const auto& [node, known] : peers)
      if (known.facts.region == name) meant.insert(node);
    if (settings.region == name) meant.insert(settings.node);
    if (is_self(name) || state.electorate.has(name) || peers.contains(name)) meant = {name};
    if (meant.empty()) {
      return refusal("no member, witness or region " + name.substr(0, kNameBytesMax) +
                     " is known here; " + the_voters);
    }
    lost.merge(meant);
  }
  if (lost.contains(settings.node)) return refusal(settings.node + " is this very node");
  std::vector<std::string> left = voters;
  std::erase_if(left, [&](const std::string& voter) { return lost.contains(voter); });
  if (left == voters) return refusal("none of these has a vote; " + the_voters);
  if (left.size() < state.electorate.majority()) return {};
  return refusal(listed(left) + " are still a majority of the voters, and can elect a primary " +
                 "without loss. If they are lost too, name them; else `azimuth member remove` " +
                 "takes out those that are");
}

// A Probe changes nothing, so a word that is refused or not confirmed leaves no trace.
void Leadership::Machine::ask_survivors(Instant now) {
  if (now > survey.asked + kSurveyTakes) survey.since = now;
  survey.asked = now;
  std::erase_if(survey.answers, [&](auto& one) { return one.second.at + kSurveyTakes < now; });
  const Probe probe{state.accepted, 0};
  survey.answers.insert_or_assign(settings.node,
                                  Surveyed{reply_to(now, settings.node, probe), now});
  for (const std::string& voter : other_voters(state.electorate)) peer(voter);
  for (const auto& [node, known] : peers)
    if (!state.electorate.removes(node)) send(node, probe);
}

Leadership::Machine::Objection Leadership::Machine::objection_to_loss(Instant now,
                                                                      const NodeSet& lost) const {
  for (const std::string& node : lost)
    if (survey.answers.contains(node)) return refusal(node + " still answers");
  if (now < survey.since + kSurveyTakes) return not_yet("the other members are being asked");
  for (const auto& [node, said] : survey.answers) {
    if (era_of(said.reply.promised) > era()) return not_yet(node + " has gone on already");
    if (said.reply.busy_ms > 0 && !said.reply.forgetful)
      return not_yet(node + " still hears a primary or an election, or has just started");
  }
  std::size_t answering = settings.has_redis ? 1 : 0;
  std::vector<std::string> silent;
  for (const auto& [node, known] : peers) {
    if (lost.contains(node) && known.facts.alive) return not_yet(node + " is still heard");
    if (lost.contains(node) || !known.facts.member || state.electorate.removes(node)) continue;
    if (survey.answers.contains(node))
      ++answering;
    else if (known.facts.alive)
      return not_yet(node + " is heard, and does not say what it holds");
    else
      silent.push_back(node);
  }
  // Survivors that are cut off from each other are not both to go on.
  if (answering > silent.size()) return {};
  if (silent.empty()) return refusal("no member is left");
  return refusal("no majority of the other members answers: no word from " + listed(silent) +
                 ". Name those that are lost too");
}

// The new voters are the members of one region: that of the survivor with the most data, which the
// ordinary election among them then finds. Members without a region count as one; no primary region
// is named then, so only those with cluster.voter can vote.
Leadership::Machine::Objection Leadership::Machine::choose_survivors(Instant now, Electorate& next,
                                                                     std::string& outlook) const {
  const auto reply_of = [&](const std::string& node) -> const ProbeReply& {
    return survey.answers.at(node).reply;
  };
  std::vector<std::string> members, unseen;
  ProbeReply last;
  for (const auto& [node, said] : survey.answers) {
    ProbeReply reply = said.reply;
    reply.leader_heard_ms += static_cast<std::uint64_t>((now - said.at).ms);
    if (std::tie(reply.leader_at, last.leader_heard_ms) >
        std::tie(last.leader_at, reply.leader_heard_ms))
      last = reply;
    const auto found = peers.find(node);
    const bool member =
        is_self(node) ? settings.has_redis : found != peers.end() && found->second.facts.member;
    if (member && !reply.forgetful && stock_of(reply) != Stock::kSilent) members.push_back(node);
    if (member && (reply.forgetful || reply.unplaced)) unseen.push_back(node);
  }
  const auto can_vote = [&](const std::string& node) {
    return !region_of(node).empty() ||
           (is_self(node) ? settings.wants_vote : peers.at(node).facts.wants_vote);
  };
  const auto rank = [&](const std::string& node) {
    const auto neighbours = std::ranges::count_if(
        members, [&](const std::string& other) { return region_of(other) == region_of(node); });
    const ProbeReply& its = reply_of(node);
    return std::tuple(std::max(its.position, its.at_least), stock_of(its), can_vote(node),
                      SIZE_MAX - place_rank(node), neighbours);
  };
  std::ranges::stable_sort(members, std::greater<>(), rank);
  if (members.empty()) return not_yet("no survivor's Redis is ready");
  const std::string best = members.front();
  const Stock stock = stock_of(reply_of(best));
  if (stock == Stock::kEmpty && !unseen.empty())
    return not_yet("waiting for the Redis of " + listed(unseen));
  if (!can_vote(best)) {
    return refusal(best + " has the most data, but no vote: give it cluster.voter = true or a " +
                   "node.region, and restart its azimuth");
  }

  next = state.electorate;
  next.region = region_of(best);
  if (!state.electorate.has_room_for_region(next.region)) {
    return refusal(best +
                   " has the most data, and too many nodes are kept out to record its region");
  }
  // The others of the region get their votes once they are in sync.
  next.voters.clear();
  for (const std::string& node : members) {
    if (!is_self(node) && !peers.at(node).facts.knows_regions)
      return refusal(node + " runs an older azimuth: upgrade it first");
    const bool fit = region_of(node) == next.region && stock_of(reply_of(node)) == stock;
    if (fit && can_vote(node) && next.voters.size() < kVotersMax) next.voters.push_back(node);
  }
  std::ranges::sort(next.voters);
  next.epoch = next.version = draw_era(state.promised);

  outlook = what_is_missing(best, reply_of(best), last);
  std::erase(unseen, best);
  if (!unseen.empty()) outlook += " What " + listed(unseen) + " may hold is not known.";
  outlook += next.region.empty() ? " The new voters: "
                                 : " The region " + next.region + " gets the votes: ";
  outlook += listed(next.voters) + ".";
  return {};
}

// --- eras ----------------------------------------------------------------------------------------

// Differs between the nodes of one group; by the digest, also where they know of different ones.
std::uint64_t Leadership::Machine::draw_era(std::uint64_t after) const {
  std::vector<std::string> everybody{settings.node};
  for (const auto& [node, known] : peers) everybody.push_back(node);
  std::ranges::sort(everybody);
  const auto place = std::ranges::find(everybody, settings.node) - everybody.begin();
  return next_era(after, digest(everybody) + static_cast<std::uint64_t>(place));
}

// Sidecars never go back to an earlier epoch, and may have followed a group before this one. To
// pass an era of that group, the same voters begin a new one.
void Leadership::Machine::outrun_sidecars(Instant now) {
  const std::string_view reason =
      "sidecars have followed a later epoch, of a cluster before this one";
  if (followed != era_end(followed)) return re_elect(now, reason);
  Electorate same = state.electorate;
  same.epoch = same.version = draw_era(followed);
  end_lead(now, reason);
  enter_era(now, same);
}

// Nothing of an earlier era is taken from here on. A grant still runs out first, so two eras with
// the same voters follow each other like any two epochs.
void Leadership::Machine::enter_era(Instant now, const Electorate& electorate) {
  end_lead(now, "an operator has given up the voters");
  ballot.reset();
  pending.reset();
  search = {};
  search.next = now;
  ballots_failed = 0;
  absent_since.reset();
  why.clear();
  adopt(electorate);
  forget([&](const std::string& node) { return !alive(node); });
  state.promised = std::max(state.promised, era_of(electorate.version));
  state.promised_to.clear();
  dirty = true;
  see(state.promised);
  event("voters_replaced", "the voters are " + listed(electorate.voters));
}

// An electorate's era is that of its version. Its epoch would not do: an older release counts on
// from any epoch that it hears of, but never from another electorate's version.
bool Leadership::Machine::meets_era(Instant now, std::string_view from,
                                    const GroupMessage& message) {
  if (!in_group()) return true;
  const auto check = [&](const auto& got) {
    if constexpr (requires { got.electorate, got.founding; }) {
      if (is_foreign(from, got.founding)) return true;
      const std::uint64_t its = era_of(got.electorate.version);
      if (got.electorate.version != 0 && its < era_of(state.electorate.version)) return false;
      if (its > era()) enter_era(now, got.electorate);
      if constexpr (requires { got.epoch; }) return era_of(got.epoch) <= era();
    } else if constexpr (std::is_same_v<decltype(got), const SplitRenew&>) {
      return era_of(got.renew.epoch) <= era();
    }
    return true;
  };
  return std::visit(check, message);
}

// Every node of an era tells those that gossip shows behind it: survivors, and whoever returns.
void Leadership::Machine::era_progress(Instant now) {
  const std::uint64_t own = era_of(state.electorate.version);
  if (own == 0 || now < next_era_news) return;
  for (const auto& [node, known] : peers) {
    if (!known.facts.alive || !known.facts.has_state || known.facts.epoch >= own) continue;
    send(node, NewEra{state.electorate, state.founding});
    next_era_news = now + times.renew;
  }
}

}  // namespace azimuth
