#include "health/following/replica_users.h"

#include <algorithm>
#include <cstdint>

#include "health/base/lookup.h"
#include "health/config/redis_replies.h"
#include "health/following/follower.h"
#include "health/operations/followed_findings.h"
#include "health/operations/source_survey.h"
#include "health/redis/redis_state.h"
#include "session/info_fields.h"
#include "session/own_command.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

// A comparison opens two connections, and every sidecar makes its own. So their rate must neither
// grow with the cluster, nor stay high while a problem lasts.
constexpr std::int64_t kSecondsPerReplica = 6;
constexpr std::int64_t kProblemAgePerInterval = 10;

// One server's replies to ReplicaUsers::questions().
struct ServerUsers {
  explicit ServerUsers(std::span<const std::string> replies) {
    const std::string& info = replies[0];
    RedisState state;
    apply_info(state, info);
    release = state.release();
    const std::uint64_t loads = config::successes(info, "acl|load");
    edits = loads + config::successes(info, "acl|setuser");
    deletions = loads + config::successes(info, "acl|deluser");
    electable = info_value(info, "slave_priority") != "0";

    std::vector<std::string> lines;
    ReplyReader reader(replies[1]);
    for (ReplyElement line; reader.next(line);) lines.emplace_back(line.text);
    users = read_users(lines);
  }

  bool admits(const std::string& name) const {
    return users.contains(name) && !is_in("off", users.at(name));
  }

  UserRules users;
  ServerRelease release;
  // How many commands of this process may have changed a user, or deleted one. Redis 6 counts none.
  std::uint64_t edits = 0, deletions = 0;
  bool electable = true;
};

// Each process of Redis 7.0 lists single commands in its own order, and a user has the flag
// sanitize-payload or not depending on how it was made.
std::vector<std::string> in_any_order(std::vector<std::string> rules) {
  for (std::string& rule : rules) {
    if (rule.starts_with('(')) rule.erase(0, 1);
    if (rule.ends_with(')')) rule.pop_back();
  }
  std::erase(rules, "sanitize-payload");
  std::ranges::sort(rules);
  return rules;
}

// Different releases describe the same rights in other words, so only the passwords count then.
bool is_same_user(const std::string& name, const ServerUsers& one, const ServerUsers& other) {
  const auto& ours = one.users.at(name);
  const auto& theirs = other.users.at(name);
  if (one.release.kind == other.release.kind && one.release.major == other.release.major &&
      one.release.minor == other.release.minor)
    return in_any_order(ours) == in_any_order(theirs);
  return accepts_logins(ours, theirs) && accepts_logins(theirs, ours);
}

// Returns the users that differ. Each has true if one server has run more commands of the kind that
// would explain the difference, so that the other has probably missed one.
std::map<std::string, bool> differing_users(const ServerUsers& replica,
                                            const ServerUsers& primary) {
  const bool missed_edit = primary.edits > replica.edits;
  std::map<std::string, bool> found;
  for (const auto& [name, rules] : replica.users) {
    if (!replica.admits(name)) continue;
    if (!primary.users.contains(name)) {
      found[name] = primary.deletions > replica.deletions;
    } else if (!primary.admits(name) || !is_same_user(name, replica, primary)) {
      found[name] = missed_edit;
    }
  }
  // After a failover, the primary may be the server that has missed a deletion.
  for (const auto& [name, rules] : primary.users) {
    if (primary.admits(name) && !replica.admits(name))
      found[name] = missed_edit || replica.deletions > primary.deletions;
  }
  return found;
}

}  // namespace

std::vector<std::string> ReplicaUsers::questions() {
  return {own_request({"INFO", "all"}), own_request({"ACL", "LIST"})};
}

void ReplicaUsers::on_tick(std::span<const Pair> pairs, Instant now) {
  auto known = std::exchange(replicas_, {});
  Replica* next = nullptr;
  for (const Pair& pair : pairs) {
    const std::string name = to_string(pair.replica);
    replicas_.insert(known.extract(name));
    Replica& replica = replicas_[name];
    if (replica.pair.primary != pair.primary) replica.due = pair.returned ? Instant() : now;
    replica.pair = pair;
    if (replica.due <= now && (next == nullptr || replica.due < next->due)) next = &replica;
  }
  if (comparison_) {
    const Replica* const compared = find_in(replicas_, to_string(comparison_->pair.replica));
    if (compared != nullptr && compared->pair.primary == comparison_->pair.primary) return;
    // The next comparison waits for a tick, so that it takes no reply that was meant for this one.
    return comparison_.reset();
  }
  if (next != nullptr) comparison_ = Comparison{next->pair};
}

std::vector<Endpoint> ReplicaUsers::wanted() const {
  std::vector<Endpoint> servers;
  if (comparison_ && comparison_->of_replica.empty()) servers.push_back(comparison_->pair.replica);
  if (comparison_ && comparison_->of_primary.empty()) servers.push_back(comparison_->pair.primary);
  return servers;
}

void ReplicaUsers::on_replies(const Endpoint& server, std::span<const std::string> replies,
                              Instant now) {
  if (!comparison_ || !is_in(server, wanted())) return;
  Replica& replica = replicas_.at(to_string(comparison_->pair.replica));
  const std::string_view list = replies.size() == 2 ? replies[1] : std::string_view();
  if (list.starts_with('*')) {
    (server == replica.pair.replica ? comparison_->of_replica : comparison_->of_primary)
        .assign(replies.begin(), replies.end());
    if (!wanted().empty()) return;
    replica.due = now + conclude(replica, *comparison_, now);
  } else if (list.starts_with("-NOPERM") || lacks_command(list)) {
    replica.due = now + on_denied(replica, list.substr(1, list.find('\r') - 1));
  } else {
    replica.due = now + usual_interval();
  }
  comparison_.reset();
}

Duration ReplicaUsers::usual_interval() const {
  return std::max(kCompareEvery, seconds(kSecondsPerReplica * std::ssize(replicas_)));
}

Duration ReplicaUsers::conclude(Replica& replica, const Comparison& done, Instant now) const {
  const ServerUsers own(done.of_replica), primary(done.of_primary);
  std::map<std::string, bool> found = differing_users(own, primary);
  for (const std::string& name : unshared_) found.erase(name);
  const std::vector<std::string> before = std::exchange(replica.differing, {});
  replica.was_alike = replica.was_alike || found.empty();
  replica.finding.reset();

  std::vector<std::string> confirmed;
  bool missed = false;
  for (const auto& [name, missed_change] : found) {
    replica.differing.push_back(name);
    if (!std::ranges::binary_search(before, name)) continue;
    confirmed.push_back(name);
    missed = missed || missed_change || (replica.pair.returned && !replica.was_alike);
  }
  const bool electable = replica.pair.electable && own.electable;
  if (!confirmed.empty() && (missed || electable)) {
    replica.finding = replica_users_differ(to_string(replica.pair.replica),
                                           to_string(replica.pair.primary), confirmed);
    if (missed && electable) replica.finding->level = Finding::Level::kProblem;
  }
  replica.problem_since = missed && electable ? earlier_of(replica.problem_since, now) : kNever;
  if (confirmed.size() < found.size()) return kCompareSoon;
  if (replica.problem_since == kNever) return usual_interval();
  return std::clamp(milliseconds((now - replica.problem_since).ms / kProblemAgePerInterval),
                    kCompareSoon, kCompareEvery);
}

// Only a replica that was gone is worth a warning. If any other has missed a change, the client was
// told so.
Duration ReplicaUsers::on_denied(Replica& replica, std::string_view error) const {
  replica.finding.reset();
  if (!replica.pair.returned || replica.was_alike) return kRest;
  replica.finding = replica_users_unknown(to_string(replica.pair.replica), error);
  return usual_interval();
}

Findings ReplicaUsers::findings() const {
  Findings all;
  for (const auto& [name, replica] : replicas_) {
    if (replica.finding) all.push_back(*replica.finding);
  }
  return all;
}

}  // namespace azimuth
