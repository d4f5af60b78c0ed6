// Finds the replicas whose ACL users differ from their primary's, among servers that azimuth does
// not manage. A replica that was away may have missed a change, and a failover to it would undo
// that change. The rules are in README.md.
//
// Invariants: one replica is compared at a time. A difference counts only if two comparisons in a
// row show it, since a change reaches the servers one after the other. Pure.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "health/operations/findings.h"

namespace azimuth {

class ReplicaUsers {
 public:
  // The usual interval for each replica. It grows with their number, beyond ten.
  static constexpr Duration kCompareEvery = seconds(60);
  // The interval while a difference is unconfirmed, or has just become a problem.
  static constexpr Duration kCompareSoon = seconds(2);
  // The interval after a server has denied ACL LIST, since each denial goes into its ACL LOG.
  static constexpr Duration kRest = seconds(3600);

  // A replica that answers, and its primary.
  struct Pair {
    Endpoint replica, primary;
    bool returned = false;  // the replica has counted as gone (kServerGoneAfter)
    bool electable = true;  // false with cluster-replica-no-failover; INFO gives replica-priority
  };

  // Returns the requests for each server of wanted().
  static std::vector<std::string> questions();

  // Sets the names of the users that are left out (redis.unshared_users).
  void set_unshared(std::vector<std::string> names) { unshared_ = std::move(names); }
  // Forgets the replicas that `pairs` lacks, and begins a comparison if one is due.
  void on_tick(std::span<const Pair> pairs, Instant now);
  // Returns the servers whose replies the present comparison still awaits.
  std::vector<Endpoint> wanted() const;
  // `replies` answer questions(), in RESP2. They are empty if the server could not be asked.
  void on_replies(const Endpoint& server, std::span<const std::string> replies, Instant now);

  Findings findings() const;

 private:
  struct Replica {
    Pair pair;
    Instant due = {};
    Instant problem_since = kNever;
    bool was_alike = false;
    std::vector<std::string> differing = {};  // the users that differed in the last comparison
    std::optional<Finding> finding = {};
  };
  struct Comparison {
    Pair pair;
    std::vector<std::string> of_replica = {}, of_primary = {};  // empty while awaited
  };

  // These return the time until a replica's next comparison.
  Duration usual_interval() const;
  Duration conclude(Replica& replica, const Comparison& done, Instant now) const;
  Duration on_denied(Replica& replica, std::string_view error) const;

  std::vector<std::string> unshared_;
  std::map<std::string, Replica> replicas_;  // by address
  std::optional<Comparison> comparison_;
};

}  // namespace azimuth
