// Builds the status page's view of the current state. A "card" is the box that shows one node, and
// "vitals" are the state and load that a node reports about itself.
#include "proxy/live/picture.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <tuple>
#include <utility>

#include "conf/text.h"
#include "health/base/lookup.h"
#include "health/base/received_text.h"
#include "proxy/live/plain_words.h"

namespace azimuth::live {
namespace {

constexpr size_t kTroublesNamedMax = 3;
// The display name of each RefusalCause, in the order of that enum.
constexpr std::array<const char*, kRefusalCauseNames.size()> kRefusalWords = {
    "failed login", "denied command", "server error", "rejected connection"};

template <class Node>
Card card_for(const Node& node, NodeRole role, std::string state) {
  Card card;
  card.id = node.id;
  card.zone = node.zone;
  card.region = node.region;
  card.role = role;
  card.state = std::move(state);
  return card;
}

void set_state(Card& card, Tone tone, std::string state) {
  card.tone = tone;
  card.state = std::move(state);
}

void show_clients(Card& card, const Vitals& vitals) {
  if (!card.load) card.load = Load{};
  card.load->include(vitals.load);
  card.cpu_percent += vitals.cpu_percent;
}

void show_trouble(Card& card, const std::string& trouble) {
  if (trouble.empty()) return;
  card.note = in_plain_words(in_shell_words(trouble));
  if (card.tone == Tone::kGood) set_state(card, Tone::kWarning, "degraded");
}

void show_redis(Card& card, const Vitals& vitals) {
  card.server = vitals.server;
  if (vitals.activity != Activity::kGone) card.usage = vitals.usage;
  switch (vitals.activity) {
    case Activity::kServing:
      return;
    case Activity::kGone:
      return set_state(card, Tone::kBad, card.load ? "without its Redis" : "down");
    case Activity::kSilent:
      return set_state(card, Tone::kBad, "stuck");
    case Activity::kLoadingData:
      return set_state(card, Tone::kWarning, "loading its data");
    case Activity::kAwaitingCopy:
      return set_state(card, Tone::kWarning, "waiting for a copy");
    case Activity::kTakingCopy:
      set_state(card, Tone::kWarning, "copying");
      if (vitals.copy_percent > 0) {
        card.state += " (" + std::to_string(std::lround(vitals.copy_percent)) + " %)";
      }
  }
}

// A step explains why a replica is not in sync. Any other member works as usual during its step,
// so its card only gets a note.
void show_step(Card& card, const LongStep& step) {
  if (step.stage == StepStage::kNone) return;
  if (card.role == NodeRole::kReplica && card.tone != Tone::kGood &&
      step.stage != StepStage::kSave) {
    set_state(card, step.moves() ? Tone::kWarning : Tone::kBad, step.text());
  } else if (card.note.empty()) {
    card.note = "Its Redis is " + step.text() + ".";
  }
}

class Painter {
 public:
  Painter(Instant now, const NodeReport& node, Roster roster, const Collector& collector)
      : now_(now), node_(node), roster_(roster), collector_(collector) {}

  Picture paint() && {
    picture_.name = node_.id;
    if (node_.cluster) {
      add_cluster(*node_.cluster);
    } else if (node_.follow) {
      add_followed(*node_.follow);
    } else if (node_.shards) {
      add_shards(*node_.shards);
    } else if (node_.redis) {
      add_single(*node_.redis);
    }
    for (Card& card : picture_.cards) {
      if (card.load) picture_.total.include(*card.load);
      const auto polled = node_.usage.find(card.id);
      if (polled != node_.usage.end() && card.tone != Tone::kBad) card.usage = polled->second;
    }
    if (!node_.shards) sort_cards();
    judge();
    add_clients_view();
    if (node_.cluster) add_last_change(node_.cluster->history->records);
    if (node_.seen && !node_.seen->records.empty() && picture_.tone != Tone::kBad) {
      picture_.last_change = node_.seen->records.back();
      if (picture_.last_change->pause_ms) picture_.pause_ms = picture_.last_change->pause_ms;
    }
    return std::move(picture_);
  }

 private:
  const Vitals* vitals_of(const std::string& id) const {
    return id == node_.id ? &collector_.own_vitals() : collector_.vitals_of(now_, id);
  }
  // Returns the vitals of node `id`, or null if there are none from the current epoch.
  const Vitals* current_vitals_of(const std::string& id) const {
    const Vitals* const vitals = vitals_of(id);
    return vitals != nullptr && vitals->epoch == node_.epoch ? vitals : nullptr;
  }
  const Vitals* primary_vitals() const {
    return node_.primary ? current_vitals_of(*node_.primary) : nullptr;
  }
  bool primary_lives() const {
    return std::ranges::any_of(node_.members, [this](const MemberStatus& each) {
      return each.alive && each.id == node_.primary;
    });
  }

  Card& add_self(NodeRole role) {
    Card& card = picture_.cards.emplace_back(card_for(node_, role, "ready"));
    show_clients(card, collector_.own_vitals());
    if (!node_.ready) set_state(card, Tone::kWarning, "not ready");
    return card;
  }

  void add_single(const RedisFacts& redis) {
    add_self(NodeRole::kProxy).target = redis.address;
    Card& card = picture_.cards.emplace_back();
    card.id = redis.address;
    card.role = node_.role;
    card.state = "up";
    show_redis(card, collector_.own_vitals());
    show_trouble(card, redis.reason);
  }

  void add_followed(const FollowReport& follow) {
    if (!follow.name.empty()) picture_.name = follow.name;
    add_self(NodeRole::kProxy);
    for (const MemberStatus& member : node_.members) {
      Card& card = add_member(member);
      if (card.zone == node_.zone) card.region = node_.region;
      if (member.role == NodeRole::kPrimary && member.alive) {
        show_redis(card, collector_.own_vitals());
        if (node_.redis) show_trouble(card, node_.redis->reason);
      }
      for (const FollowReport::Polled& server : follow.servers) {
        if (server.address == member.id) show_trouble(card, server.trouble);
      }
    }
    for (const FollowReport::Polled& each : follow.sentinels) {
      if (!each.trouble.empty())
        picture_.notes.push_back("Sentinel " + each.address + ": " + each.trouble);
    }
    if (follow.holding) picture_.notes.emplace_back("writes are held for a failover");
  }

  void add_shards(const ShardsReport& report) {
    add_self(NodeRole::kProxy);
    std::string primary;
    for (const ShardsReport::Server& server : report.servers) {
      Card& card = picture_.cards.emplace_back();
      card.id = server.endpoint;
      card.zone = server.zone;
      card.role = server.role();
      card.state = "online";
      card.shard = server.shard;
      card.note = server.trouble;
      if (!server.trouble.empty()) set_state(card, Tone::kBad, "unavailable");
      if (server.primary) {
        primary = card.id;
        card.slots = slots_text(report.slots[server.shard]);
      } else if (server.trouble.empty()) {
        card.source = primary;
      }
    }
  }

  // Returns the lag of `member` as the primary has measured it. Without figures from the primary,
  // falls back to the difference of two gossiped offsets, which is less accurate.
  ReplicaLag best_lag(const MemberStatus& member) const {
    const Vitals* const primary = primary_vitals();
    if (primary == nullptr) return lag_of(member);
    const ReplicaLag* const measured = find_by(primary->lags, &ReplicaLag::id, member.id);
    return measured != nullptr ? *measured : ReplicaLag{};
  }

  Card& add_member(const MemberStatus& member) {
    Card& card = picture_.cards.emplace_back(card_for(member, member.role, "in sync"));
    if (!member.alive) {
      if (member.role != NodeRole::kPrimary) card.role = NodeRole::kMember;
      set_state(card, Tone::kBad, "down");
      card.note = "It has stopped, or cannot be reached from " + node_.id + ".";
    } else if (member.role == NodeRole::kPrimary) {
      card.state = "taking writes";
      if (!member.ready) set_state(card, Tone::kBad, "no writes");
    } else if (!primary_lives()) {
      set_state(card, Tone::kWarning, "waiting");
    } else {
      const ReplicaLag lag = best_lag(member);
      if (!member.ready) set_state(card, Tone::kWarning, "out of sync");
      if (member.position.offset != 0 && lag.too_far) set_state(card, Tone::kWarning, "lagging");
      if (member.ready || (member.position.offset != 0 && lag.bytes != 0)) card.lag = lag;
      if (member.ready) card.source = *node_.primary;
    }
    return card;
  }

  // Adds to `card` the state that a running node reports about itself.
  void add_own_account(Card& card) {
    const auto is_suspect = [&card](const NodeRecord* each) {
      return each->status == NodeStatus::kSuspect && each->id == card.id;
    };
    if (const Vitals* const vitals = vitals_of(card.id)) {
      show_clients(card, *vitals);
      show_redis(card, *vitals);
      show_step(card, vitals->step);
      show_trouble(card, vitals->trouble);
    } else {
      card.note = "No figures from this node yet. Older releases send none.";
    }
    const Vitals* const current = current_vitals_of(card.id);
    if (current != nullptr && primary_lives() && card.role == NodeRole::kReplica &&
        !current->source.empty()) {
      card.source = current->source;
      card.stream_rate = current->stream_rate;
      card.stream_wire_rate = current->stream_wire_rate;
    }
    if (std::any_of(roster_.begin(), roster_.end(), is_suspect)) {
      set_state(card, Tone::kBad, "not answering");
    }
  }

  void add_cluster(const ClusterReport& cluster) {
    picture_.name = cluster.name;
    for (const MemberStatus& member : node_.members) {
      Card& card = add_member(member);
      if (member.alive) add_own_account(card);
      if (member.impairment && card.tone == Tone::kGood) {
        set_state(card, Tone::kWarning, "impaired");
        card.note = evidence_of(member.impairment, member.id);
      }
      const NodeRecord* const seen = collector_.last_seen(member.id);
      // A member that has left the cluster has no zone in this node's status report. Show that
      // member in the zone where it was last seen.
      if (seen != nullptr && card.zone.empty()) {
        std::tie(card.zone, card.region) = std::tie(seen->zone, seen->region);
      }
      // A sidecar (a node that runs beside an application) has no list of voters. Without that
      // list, assume that a member is a voter if its gossip record has `wants_vote` set.
      const bool votes = cluster.voters.empty() ? seen != nullptr && seen->wants_vote
                                                : std::ranges::count(cluster.voters, card.id) > 0;
      card.may_lead = votes && card.role == NodeRole::kReplica && card.tone == Tone::kGood;
    }
    for (const WitnessStatus& witness : cluster.witnesses) {
      Card& card = picture_.cards.emplace_back(card_for(witness, NodeRole::kWitness, "voting"));
      witness.alive ? add_own_account(card) : set_state(card, Tone::kBad, "down");
    }
    add_setups(*cluster.setups);
    if (node_.role == NodeRole::kSidecar) add_self(NodeRole::kSidecar);
    add_sidecars();
    add_regions();
  }

  void add_setups(const NodeSetups& setups) {
    for (Card& card : picture_.cards) {
      const auto found = setups.find(card.id);
      if (found == setups.end()) continue;
      card.release = found->second.is_older() ? kOlderRelease : found->second.release;
    }
    picture_.setup = setup_facts(setups, static_cast<uint64_t>(now_.ms / 1000));
  }

  void add_regions() {
    std::map<std::string, Region> regions;
    for (const Card& card : picture_.cards) {
      if (card.region.empty()) continue;
      Region& region = regions[card.region];
      region.name = card.region;
      region.has_primary |= card.role == NodeRole::kPrimary;
      region.here = card.region == node_.region;
      if (card.lag) region.lag_ms = std::max(region.lag_ms.value_or(0), card.lag->ms);
    }
    for (const MemberStatus& member : node_.members) {
      const auto found = regions.find(member.region);
      if (found == regions.end() || found->second.here || !member.alive) continue;
      std::optional<int64_t>& least = found->second.round_trip_ms;
      if (member.round_trip_ms && (!least || *member.round_trip_ms < *least))
        least = member.round_trip_ms;
    }
    if (regions.size() < 2) return;
    for (auto& [name, region] : regions) picture_.regions.push_back(std::move(region));
  }

  void add_sidecars() {
    std::map<std::pair<std::string_view, std::string_view>, std::vector<const NodeRecord*>> zones;
    for (const NodeRecord* each : roster_) {
      if (is_sidecar(*each) && each->lives()) zones[{each->region, each->zone}].push_back(each);
    }
    for (const auto& [place, sidecars] : zones) {
      Card& card =
          picture_.cards.emplace_back(card_for(*sidecars.front(), NodeRole::kSidecar, "ready"));
      if (sidecars.size() > 1) card.id += " and " + std::to_string(sidecars.size() - 1) + " more";
      size_t counted = 0;
      for (const NodeRecord* each : sidecars) {
        const Vitals* const vitals = vitals_of(each->id);
        if (vitals == nullptr) continue;
        ++counted;
        show_clients(card, *vitals);
        if (!vitals->trouble.empty()) show_trouble(card, each->id + ": " + vitals->trouble);
      }
      if (!primary_lives()) set_state(card, Tone::kWarning, "waiting");
      if (counted == sidecars.size() || !card.note.empty()) continue;
      card.note =
          "Figures from " + std::to_string(counted) + " of " + std::to_string(sidecars.size());
    }
  }

  void sort_cards() {
    std::map<std::string, std::string> zone_of;
    for (const Card& card : picture_.cards) zone_of[card.id] = card.zone;
    const auto place = [&zone_of](const Card& card) {
      const bool fed_from_outside = !card.source.empty() && zone_of[card.source] != card.zone;
      const bool first = card.role == NodeRole::kProxy && !card.target.empty();
      return std::tuple(!first, card.zone.empty(), card.region, card.zone,
                        card.role != NodeRole::kPrimary, !fed_from_outside,
                        card.role != NodeRole::kReplica, to_string(card.role), card.id);
    };
    std::sort(picture_.cards.begin(), picture_.cards.end(),
              [&place](const Card& a, const Card& b) { return place(a) < place(b); });
  }

  // Sets the headline, tone and notes from this node's diagnosis and from the other nodes' figures.
  void judge() {
    Diagnosis diagnosis = diagnose(node_);
    std::vector<std::string>& notes = picture_.notes;
    picture_.notices = notices_of(diagnosis);
    notes.insert(notes.begin(), diagnosis.notes.begin(), diagnosis.notes.end());
    std::vector<std::string> troubled;
    for (const Card& card : picture_.cards) {
      if (card.tone == Tone::kGood || node_.shards) continue;
      if (card.id == node_.primary && card.role == NodeRole::kPrimary && card.tone == Tone::kBad) {
        diagnosis = {true, "Writes wait", "The primary " + card.id + " is " + card.state};
      }
      troubled.push_back(card.id + " is " + card.state);
    }
    if (node_.shards) {
      for (const auto& [server, trouble] : node_.shards->troubles) {
        troubled.emplace_back(server).append(": ").append(trouble);
      }
    }
    if (!troubled.empty() && !diagnosis.clients_suffer) notes.push_back(some_of(troubled));
    const Vitals* const primary = primary_vitals();
    if (primary != nullptr && primary->write_delay_us > 0) notes.emplace_back("writes are slowed");
    picture_.tone = diagnosis.clients_suffer                    ? Tone::kBad
                    : notes.empty() && picture_.notices.empty() ? Tone::kGood
                                                                : Tone::kWarning;
    picture_.service = std::move(diagnosis.service);
    picture_.headline = std::move(diagnosis.headline);
  }

  // Adds three figures about the clients of all nodes: the load rankings, how long writes paused in
  // the last change of primary, and how often clients were refused. Every sidecar contributes,
  // although a zone's sidecars share one card.
  void add_clients_view() {
    picture_.rankings = collector_.rankings(now_);
    std::vector<std::pair<std::string, const Vitals*>> nodes = {{node_.id, vitals_of(node_.id)}};
    for (const NodeRecord* each : roster_) {
      const Vitals* const vitals = vitals_of(each->id);
      if (each->id == node_.id || !each->lives() || vitals == nullptr) continue;
      nodes.emplace_back(each->id, vitals);
      if (!vitals->ranks) picture_.unranked.push_back(each->id);
    }
    Pause pause;
    for (const auto& [id, vitals] : nodes) pause = std::max(pause, vitals->pause);
    if (pause.epoch != 0 && pause.epoch == node_.epoch) picture_.pause_ms = pause.ms;
    for (size_t cause = 0; cause < kRefusalWords.size(); ++cause) {
      std::vector<std::string> refusing;
      uint64_t count = 0;
      for (const auto& [id, vitals] : nodes) {
        if (vitals->refusals[cause] != 0) refusing.push_back(id);
        count += vitals->refusals[cause];
      }
      if (count == 0) continue;
      picture_.notes.push_back("clients are refused at " + some_of(refusing) + ": " +
                               std::to_string(count) + " " + kRefusalWords[cause] +
                               (count == 1 ? "" : "s") + " in " + std::to_string(kRefusalSeconds) +
                               " s");
      picture_.tone = std::max(picture_.tone, Tone::kWarning);
    }
  }

  // A record's pause replaces the workers' figure, which misses the start of a long silence.
  void add_last_change(const std::vector<history::Record>& records) {
    for (const history::Record& each : records) {
      if (each.epoch != node_.epoch || each.kind == history::Kind::kMembers ||
          each.kind == history::Kind::kConfig || each.kind == history::Kind::kFounding)
        continue;
      picture_.last_change = each;
      picture_.pause_ms = each.pause_ms;
    }
    // During an outage, the outcome of an earlier change would be taken for the present one's.
    if (picture_.tone != Tone::kBad) return;
    picture_.last_change.reset();
    picture_.pause_ms.reset();
  }

  Instant now_;
  const NodeReport& node_;
  Roster roster_;
  const Collector& collector_;
  Picture picture_;
};

}  // namespace

std::string some_of(std::span<const std::string> ids) {
  if (ids.size() <= kTroublesNamedMax) return joined(ids);
  return joined(ids.first(kTroublesNamedMax)) + " and " +
         std::to_string(ids.size() - kTroublesNamedMax) + " more";
}

Picture picture_of(Instant now, const NodeReport& node, Roster roster, const Collector& collector) {
  return Painter(now, node, roster, collector).paint();
}

}  // namespace azimuth::live
