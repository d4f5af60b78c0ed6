// Who holds what the primary has written: as its node, this hears of the voters' copies and tells
// the workers how much is safe; as another member's, it tells the primary's node of its own.
//
//   worker --await()--> leader --TellApplied--> voters
//   worker <--safe----- leader <--HasApplied--- each time that their taps have pushed more
//
// Voters speak only while they are asked to, so that nobody pays for `quorum` who does not use it.
// A datagram may be lost: while somebody waits, they are asked again, and answer at once. Owned by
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
  // Returns how much of the history that enough members hold may be acknowledged.
  using Limit = std::function<Position(Position copied)>;

  Copies(Applied& safe, Send send, Limit limit = std::identity{})
      : safe_(safe), send_(std::move(send)), limit_(std::move(limit)) {}

  // --- as the primary's node
  // `view` says whose copies count; the local Redis had written `offset` when it was last asked.
  void lead(const GroupView& view, const std::string& self, std::uint64_t offset);
  void on_written(std::uint64_t offset);
  // Takes each member's latest Grant, which comes a few times a second. A member that is not
  // `whole` may have lost the writes that it reported earlier, so those reports stop counting.
  void on_grants(const std::vector<ReplicaProgress>& replicas);
  // `quorum` writes are under way. Returns the voters that have never said how far they are: those
  // of a release that does not know the question, whose Grants have to do.
  std::vector<std::string> await();
  // Tells the workers what is safe. Call it when the limit has risen.
  void publish();

  // --- as another member's node
  // The local Redis has applied that much of what `leader` writes.
  void on_applied(Instant now, const std::string& leader, Position applied);
  // A local Redis that is down or loading may lose data, so its last offset is no longer reported.
  void on_redis(const LocalRedis& redis);
  // Whether the primary's node wants to hear of each new offset.
  bool asked(Instant now) const { return now < asked_until_; }

  // True: the message was for this, and nothing else follows from it.
  bool on_message(Instant now, const std::string& from, const GroupMessage& message);

 private:
  Applied& safe_;
  Send send_;
  Limit limit_;
  SafeOffset offset_;
  std::vector<std::string> voters_;  // that are asked: those that count, but for this node
  std::set<std::string, std::less<>> talking_;  // those that have answered
  Position applied_;
  Instant asked_until_{};
};

}  // namespace azimuth
