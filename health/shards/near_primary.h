// Chooses the "near primary" of a Redis Cluster. That server checks this node's logins and answers
// the commands that libraries send when they connect, in place of the home server, which is the
// same for all nodes and may be in a slow or lost zone. The rules are in README.md. Pure.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "conf/limits.h"
#include "router/shard_map.h"

namespace azimuth {

class NearPrimary {
 public:
  // A server counts as slow only if this many of its polls in a row were slow.
  static constexpr std::size_t kPollsCompared = 5;
  // A longer reply to ACL LIST is too costly to fetch every second. This is about 400 users.
  static constexpr std::size_t kUsersBytesMax = 64 * kKiB;
  // How long a server's list of users counts. It outlasts the replacement of a lost home server.
  static constexpr Duration kUsersValid = seconds(10);
  // How long no server is asked after one has denied ACL LIST, or has listed too many users.
  static constexpr Duration kRest = seconds(600);

  // `zone` is this node's zone, or empty if it has none.
  void set_zone(std::string zone) { zone_ = std::move(zone); }

  // Records that a poll of the slot map took `took` at `server`. About one poll a second counts.
  void on_poll(const Endpoint& server, Duration took, Instant now);
  // Call when the servers of compared() are asked for ACL LIST, which must be at the same time.
  void on_users_asked();
  // `reply` answers ACL LIST in RESP2, and may be an error. It is empty if `server` is unreachable.
  void on_users(const Endpoint& server, std::string_view reply, Instant now);
  // Chooses among `primaries`, preferring earlier ones. `home` is empty while there is none.
  void decide(const std::optional<ShardServer>& home, std::span<const ShardServer> primaries);

  // Returns the servers to ask for ACL LIST every second: none, or the home server and one other.
  std::vector<Endpoint> compared(Instant now) const;
  // Returns the near primary, or nothing if the home server is to be used.
  std::optional<ShardServer> chosen(Instant now) const;
  // Returns why a nearer primary than the home server is not used. Empty if there is no lasting
  // reason.
  std::string obstacle(Instant now) const;

 private:
  struct Polls {
    std::deque<Duration> took;  // the latest kPollsCompared, and never empty
    Instant next_at;
  };
  struct Users {
    std::string list;
    Instant valid_until;
    bool answered = false;  // since on_users_asked()
  };

  const ShardServer& nearest(const ShardServer& current,
                             std::span<const ShardServer> primaries) const;
  bool knows_users(Instant now) const;

  std::string zone_;
  std::map<std::string, Polls> polls_;  // by endpoint
  Endpoint home_;
  std::optional<ShardServer> candidate_;  // the nearest primary, unless that is the home server
  Users home_users_, candidate_users_;
  bool alike_ = false;  // the result of the last comparison of the two lists
  Instant rest_until_;
  std::string why_rest_;
};

}  // namespace azimuth
