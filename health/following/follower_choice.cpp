// Which server of a followed group is the primary. README.md gives the reasons.
#include "conf/text.h"
#include "health/following/follower.h"

namespace azimuth {
namespace {

bool forks_from(const FollowedServer& later, const FollowedServer& earlier) {
  return !later.never_replicated && !later.state.replid2.empty() &&
         later.state.replid2 == earlier.state.replid;
}

bool long_refusing(const FollowedServer& server, Instant now) {
  return server.refusing_since != kNever && now - server.refusing_since >= Follower::kPatience;
}

std::string condition_of(const FollowedServer& server) {
  const std::string name = to_string(server.address);
  if (server.contact == Contact::kUnasked) return name + " has not answered yet";
  if (!server.answers()) return name + ": " + server.trouble;
  if (server.state.loading) return name + " is loading its data set";
  return name + (server.leads() ? " says that it is a primary" : " is a replica");
}

}  // namespace

const FollowedServer* Follower::choose_with_sentinels(Instant now) {
  const FollowedServer* const named = named_server();
  const std::optional<SentinelWord>& verdict = panel_.verdict();
  if (named == nullptr || !verdict) return nullptr;

  const bool stepped_down = named->answers() && named->state.role == RedisRole::kReplica;
  const FollowedServer* const current = incumbent();
  const bool confirmed = current != nullptr && current->is_same_process(*named);
  if (!panel_.calm() || stepped_down || named->contact == Contact::kDown) {
    unsettled_at_ = now;
    const FollowedServer* const promoted = only([&](const FollowedServer& each) {
      bool later = lineage_.starts().empty() ? forks_from(each, *named) : succeeds(each);
      if (current != nullptr && !(confirmed && panel_.failing_over()))
        later = later && forks_from(each, *current);
      return each.leads() && later && each.promoted_at && now - *each.promoted_at < kPatience;
    });
    if (promoted != nullptr) return promoted;
  }
  if (current != nullptr) {
    if (confirmed) {
      last_.named = verdict->primary.address;
      return current;
    }
    const bool ahead = last_.named == verdict->primary.address || forks_from(*current, *named);
    if (ahead && now - unsettled_at_ < kPatience) return current;
  }
  // A primary that has come back empty during its failover is about to be replaced.
  return named->leads() && !panel_.failing_over() ? named : nullptr;
}

const FollowedServer* Follower::choose_among_nodes(Instant now) const {
  if (any([](const FollowedServer& each) { return each.contact == Contact::kUnasked; })) {
    return nullptr;
  }
  const auto eligible = [this](const FollowedServer& each) {
    return each.leads() && !is_superseded(each);
  };
  const FollowedServer* current = incumbent();
  if (current != nullptr && (is_superseded(*current) || long_refusing(*current, now))) {
    current = nullptr;
  }
  if (current == nullptr) {
    const FollowedServer* const promoted =
        only([&](const FollowedServer& each) { return eligible(each) && succeeds(each); });
    if (promoted != nullptr) return promoted;
  }
  // Where histories tell nothing, as after two failovers between two looks, the replicas do.
  const bool last_resort = current == nullptr && long_vacant(now);
  const FollowedServer* const followed = only([&](const FollowedServer& each) {
    return eligible(each) && has_replica(each) && (last_resort || !is_abandoned(each));
  });
  if (current != nullptr) {
    const bool attended =
        has_replica(*current) || (current->answers() && !current->acknowledged.empty());
    return attended || followed == nullptr || forks_from(*current, *followed) ? current : followed;
  }
  if (followed != nullptr) return followed;

  const FollowedServer* const lone = only(eligible);
  if (lone == nullptr || long_vacant(now)) return lone;
  // A replica that holds another history may be promoted at any moment.
  const bool rivals = any([&](const FollowedServer& each) {
    return each.answers() && each.state.replid != lone->state.replid &&
           lineage_.knows(each.state.replid);
  });
  return rivals || lineage_.is_past(lone->state.replid) ? nullptr : lone;
}

// The server that holds the present history as its primary. Silence does not depose it, because a
// slow command looks the same; but only an answer brings it back.
const FollowedServer* Follower::incumbent() const {
  const FollowedServer* const last = primary();
  if (last != nullptr && last->contact != Contact::kDown &&
      last->state.role == RedisRole::kMaster && continues(*last)) {
    return last;
  }
  return only([this](const FollowedServer& each) { return each.leads() && continues(each); });
}

// Where the Sentinels' address for it cannot be reached, a listed node may be the same process.
const FollowedServer* Follower::named_server() const {
  const std::optional<SentinelWord>& verdict = panel_.verdict();
  if (!verdict) return nullptr;
  const SentinelWord::Server& named = verdict->primary;
  const FollowedServer* const by_id = only([&](const FollowedServer& each) {
    return each.listed && !named.run_id.empty() && each.state.run_id == named.run_id;
  });
  const FollowedServer* const by_address = find(named.address);
  const bool reached = by_address != nullptr && by_address->answers();
  return by_id != nullptr && (by_id->answers() || !reached) ? by_id : by_address;
}

// Redis takes a new replication id without a parent when it makes or frees its backlog.
bool Follower::continues(const FollowedServer& server) const {
  const RedisState& state = server.state;
  if (lineage_.starts().empty() || state.run_id != last_.run_id) return false;
  if (state.replid == lineage_.replid()) return true;
  return !state.run_id.empty() && state.replid2.empty() && !lineage_.knows(state.replid);
}

// A promoted replica, or the last primary after a restart from its snapshot.
bool Follower::succeeds(const FollowedServer& server) const {
  if (server.never_replicated && server.address != last_.address) return false;
  return lineage_.knows(server.state.replid2) && !lineage_.knows(server.state.replid);
}

// A later primary shows itself, or a replica shows that there is one.
bool Follower::is_superseded(const FollowedServer& server) const {
  return any([&](const FollowedServer& each) {
    return (each.leads() || each.replicates(each.state.replid)) && forks_from(each, server);
  });
}

// A replaced primary may keep its other replicas, so only its successor shows a failback.
bool Follower::is_abandoned(const FollowedServer& server) const {
  const FollowedServer* const successor = find(last_.address);
  return lineage_.is_past(server.state.replid) &&
         (successor == nullptr || !successor->replicates(server.state.replid));
}

bool Follower::has_replica(const FollowedServer& server) const {
  return any([&](const FollowedServer& each) { return each.replicates(server.state.replid); });
}

bool Follower::long_vacant(Instant now) const {
  return vacant_since_ && now - *vacant_since_ >= kPatience;
}

std::string Follower::why_vacant() const {
  if (!panel_.seats().empty()) {
    const FollowedServer* const named = named_server();
    if (named == nullptr) return panel_.why_no_verdict();
    if (panel_.failing_over()) return "Sentinel is replacing " + to_string(named->address);
    return "the Sentinels' primary " + condition_of(*named);
  }
  return joined(servers_, "; ", [this](const FollowedServer& each) {
    const bool replaced =
        each.leads() && (is_superseded(each) || lineage_.is_past(each.state.replid));
    return condition_of(each) + (replaced ? ", but has been replaced" : "");
  });
}

}  // namespace azimuth
