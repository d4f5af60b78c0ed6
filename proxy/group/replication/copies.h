// Tracks how far the voters have replicated, for `quorum` writes. On the primary's node, this class
// collects the voters' offsets, and tells the workers the safe offset, which enough voters hold. On
// other members, it reports the local offset to the primary's node.
//
//   worker --await()--> leader --TellApplied--> voters
//   worker <--safe----- leader <--HasApplied--- voters, whenever a voter's offset advances
//
// Voters report only on request, so clusters without `quorum` writes pay nothing. Datagrams may be
// lost, so the request is repeated while a write waits, and voters answer it at once. A "tap" is
// azimuth's replication connection to its local Redis, which shows that Redis's offset. Owned by
// the control thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "conf/position.h"
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"
#include "health/redis/local_redis.h"
#include "health/replication/safe_offset.h"
#include "proxy/base/applied.h"

namespace azimuth {

class Copies {
 public:
  using Send = std::function<void(const std::string& node, const GroupMessage& message)>;
  // Given the position that enough members hold, returns the position that may be acknowledged.
  using Limit = std::function<Position(Position copied)>;

  Copies(Applied& safe, Send send, Limit limit = std::identity{})
      : safe_(safe), send_(std::move(send)), limit_(std::move(limit)) {}

  // --- as the primary's node
  //
  // Sets the epoch and the quorum rules. `view` says which members count for the quorum. `offset`
  // is the local Redis's last known offset.
  void lead(const GroupView& view, const std::string& self, std::uint64_t offset);
  void on_written(std::uint64_t offset);
  // Takes each member's latest Grant (its answer to a lease renewal), which comes a few times a
  // second. If ReplicaProgress::whole is false, the member may have lost the writes that it
  // reported earlier, so those reports stop counting.
  void on_grants(const std::vector<ReplicaProgress>& replicas);
  // Asks the voters to report their offsets, because `quorum` writes are waiting. Returns the
  // voters that have never answered. Older releases ignore TellApplied, and report only in their
  // Grants.
  std::vector<std::string> await();
  // Publishes the safe offset to the workers. Call when the result of the Limit callback has risen.
  void publish();

  // --- as another member's node
  //
  // Call when the local Redis has applied the writes of `leader` up to `applied`.
  void on_applied(Instant now, const std::string& leader, Position applied);
  // Call with the local Redis's state. A Redis that is down or loading may lose data, so this node
  // then stops reporting that Redis's last offset.
  void on_redis(const LocalRedis& redis);
  // Whether the primary's node has asked this node to report each new replication offset.
  bool asked(Instant now) const { return now < asked_until_; }

  // Returns true if the message was handled here, and the caller need not process it.
  bool on_message(Instant now, const std::string& from, const GroupMessage& message);

 private:
  Applied& safe_;
  Send send_;
  Limit limit_;
  SafeOffset offset_;
  bool allows_quorum_ = false;                  // as in GroupView
  std::vector<std::string> voters_;             // the other voters that count for the quorum
  std::set<std::string, std::less<>> talking_;  // the voters that have reported an offset
  Position applied_;
  Instant asked_until_{};
};

}  // namespace azimuth
