// Delays the replies to `quorum` writes and `strong` reads until enough voters (the members that
// elect the primary) have the data (redis/quorum_hold.h). Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "proxy/base/quorum_count.h"
#include "proxy/data/connections/server_connection.h"
#include "proxy/redis/position_stamps.h"
#include "proxy/redis/quorum_hold.h"
#include "proxy/redis/reply_intake.h"

namespace azimuth {

class Backend;
class Upstream;
struct Client;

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

  // Calls upstream.check_voters() when a shared connection may have heard the primary's offset.
  void await_offset(Upstream& upstream);
  // Call with each answer that the primary gives to a `tag` on a shared connection.
  void on_tag(const Entry& tag, std::string_view answer);
  // Returns the primary's present position, if one was asked for after `since_us` by the worker's
  // clock. That position covers every reply that had arrived by then.
  std::optional<Position> written_since(uint32_t since_us) const;

  // Logs, once a minute, that the primary does not say how many replicas a quorum takes.
  void warn_uncounted();

 private:
  void enlist(Upstream& upstream);

  Worker& worker_;
  Backend& backend_;
  QuorumCount::Seen seen_;
  std::vector<Upstream*> waiting_;
  uint64_t warned_ms_ = 0;
  // The latest tag, which is recorded only while a connection awaits one.
  struct {
    uint64_t wanted_until_ms = 0;
    uint32_t asked_us = 0;
    std::optional<Position> position;
  } tag_;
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
  // Queues a ROLE for the backlog of a shared connection, if batches may overlap.
  void ask_ahead(bool may_ask_role);
  // Handles the reply to the ROLE or WAIT. Returns nothing if the voters must first reach a
  // position.
  std::optional<Verdict> take_answer(const Entry& question, std::string_view answer);
  Verdict take_unstamped(const Entry& question, PositionStamps::Verdict verdict);
  bool in_time(uint32_t asked_us) const;
  // Whether the voters have reached the position of oldest().
  bool is_reached() { return oldest()->is_reached_by(safe_position().value_or(Position{})); }
  // Arranges a call of upstream.check_voters() when the voters may have reached that position.
  void await(Upstream& upstream);
  // Disconnects the client `arriving_for` if its withheld replies, including the partial one in
  // `intake`, exceed their limit.
  void bound(ReplyIntake& intake, ClientRef arriving_for);

  // --- replies that are too large to withhold until the question is answered (cluster.md)
  enum class Early : uint8_t { kReadOn, kWait, kRelease };
  // Call when more replies have been read. An offset that was asked earlier does not cover them.
  void on_more_replies();
  // Whether `bytes` of withheld replies take half the room that is left for `client`, which may be
  // null.
  bool is_crowded(size_t bytes, const Client* client) const;
  // Call while is_crowded(). With kWait, nothing more may be read, and upstream.check_voters() will
  // be called. kRelease says that a quorum has all that the replies so far have shown. kReadOn
  // leaves the replies to the question: there is no other way to ask, or the time is up.
  Early confirm_early(Upstream& upstream);
  // Call when the replies are released or no longer crowded.
  void end_early() { early_ = {}; }

 private:
  void ask_beside(Upstream& upstream);
  std::optional<Position> safe_position();
  std::optional<unsigned> quorum_count();
  void prompt_voters();

  Backend& backend_;
  const ServerIo& io_;
  uint32_t heard_us_ = 0;  // when replies were last read
  struct {
    uint64_t since_ms = 0;  // 0: the connection is not waiting
    uint64_t asked_ms = 0;  // 0: the offset has not been asked since `heard_us_`
    std::optional<Position> written;
  } early_;
};

}  // namespace azimuth
