// Delays the replies to `quorum` writes and `strong` reads until enough voters (the members that
// elect the primary) have the data (redis/quorum_hold.h). Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "proxy/base/quorum_count.h"
#include "proxy/data/server_connection.h"
#include "proxy/redis/position_stamps.h"
#include "proxy/redis/quorum_hold.h"
#include "proxy/redis/reply_intake.h"

namespace azimuth {

class Backend;
class Upstream;

// What a worker knows about the voters of this node's own primary, and which of the worker's
// connections are waiting for the voters of a local or remote primary.
class Voters {
 public:
  explicit Voters(Backend& backend);

  // Returns the highest position that a quorum of voters has reached, or nothing without a cluster.
  std::optional<Position> safe();
  // Returns how many replicas a quorum takes, or nothing until the control thread has published
  // that number. A change is passed on to all connections and links.
  std::optional<unsigned> count();
  // Makes the voters report their progress without delay, for a while.
  void prompt();

  // Calls upstream.check_voters() when the voters may have reached `offset`.
  void await(Upstream& upstream, uint64_t offset);
  void forget(Upstream& upstream) { std::erase(waiting_, &upstream); }
  void on_progress();

  // Logs, once a minute, that the primary does not say how many replicas a quorum takes.
  void warn_uncounted();

 private:
  Worker& worker_;
  Backend& backend_;
  QuorumCount::Seen seen_;
  std::vector<Upstream*> waiting_;
  uint64_t warned_ms_ = 0;
};

// One Upstream's QuorumHold, and what it needs to know of the voters. For a local primary, the
// voters' progress comes from the control thread through Voters. For a remote primary, it comes
// over the link.
class QuorumWaiter : public QuorumHold {
 public:
  QuorumWaiter(Backend& backend, RequestQueue& queue, const ServerIo& io)
      : QuorumHold(queue), backend_(backend), io_(io) {}

  // Queues the ROLE or WAIT that is due(), or stalls if neither is possible. Returns null, or the
  // reason to refuse the requests: the stall has lasted hold_timeout_ms, or this side of a network
  // split has no majority.
  const char* ask(Line line, bool may_ask_role, bool handing_over);
  // Handles the reply to the ROLE or WAIT. Returns nothing if the voters must first reach a
  // position, which awaited() then holds.
  std::optional<Verdict> take_answer(const Entry& question, std::string_view answer);
  Verdict take_unstamped(const Entry& question, PositionStamps::Verdict verdict);
  bool in_time(const Entry& question) const;
  // Whether the voters have reached the awaited() position.
  bool is_reached() { return is_reached_by(safe_position().value_or(Position{})); }
  // Arranges a call of upstream.check_voters() when the voters may have reached awaited().
  void await(Upstream& upstream);
  // Disconnects the client `arriving_for` if its withheld replies, including the partial one in
  // `intake`, exceed their limit.
  void bound(ReplyIntake& intake, ClientRef arriving_for);

 private:
  std::optional<Position> safe_position();
  std::optional<unsigned> quorum_count();
  void prompt_voters();

  Backend& backend_;
  const ServerIo& io_;
};

}  // namespace azimuth
