// One connection's QuorumHold, and what it needs to know of the voters. At a near primary that
// comes from the control thread (voters.h), at a far one from its node, over the link. Owned by one
// Upstream.
#pragma once

#include <optional>
#include <string_view>

#include "proxy/data/server_io.h"
#include "proxy/redis/position_stamps.h"
#include "proxy/redis/quorum_hold.h"
#include "proxy/redis/reply_intake.h"

namespace azimuth {

class Backend;
class Upstream;

class QuorumWaiter : public QuorumHold {
 public:
  QuorumWaiter(Backend& backend, RequestQueue& queue, const ServerIo& io)
      : QuorumHold(queue), backend_(backend), io_(io) {}

  // Queues the question that is due(), or stalls. Returns null, or why its requests must be
  // refused: it has stalled for hold_timeout_ms, or this side of a split has no majority.
  const char* ask(Line line, bool may_ask_role, bool handing_over);
  // Nothing: the answer names a position, which is awaited() now.
  std::optional<Verdict> take_answer(const Entry& question, std::string_view answer);
  Verdict take_unstamped(const Entry& question, PositionStamps::Verdict verdict);
  bool in_time(const Entry& question) const;
  // Whether the voters have reached the awaited() position.
  bool is_reached() { return is_reached_by(safe_position().value_or(Position{})); }
  // Has upstream.check_voters() called when they may have.
  void await(Upstream& upstream);
  // Cuts clients until the withheld replies fit their limit, with the one that `intake` is reading.
  void bound(ReplyIntake& intake, ClientRef arriving_for);

 private:
  std::optional<Position> safe_position();
  std::optional<unsigned> quorum_count();
  void prompt_voters();

  Backend& backend_;
  const ServerIo& io_;
};

}  // namespace azimuth
