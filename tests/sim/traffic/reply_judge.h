// Checks for one connection that each reply is a possible reply to its request (invariant I7). The
// results are passed on to two other checkers: the History detects stale reads, and the Ledger
// checks that each write ran as its client was told.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "tests/sim/traffic/request.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {

// The guarantees that azimuth must give one client, against which its replies are checked.
struct Promises {
  std::size_t session = 0;  // the session's index in the History
  // The maximum staleness of the client's reads. 0 selects `causal` consistency instead, in which a
  // read must show everything that the session has written or read.
  std::uint32_t bound_ms = 0;
  bool quorum = false;
  // Whether the client asks for `strong` consistency. Its reads must then also pass all checks for
  // `causal` reads.
  bool strong = false;
  bool order_by_key = false;  // Writes keep their order only per key.
  // The client is never disconnected, and gets no error that a single Redis would not give (I16).
  bool stays = false;
  bool hears_all = false;  // The client misses no message while it stays subscribed.
  // The machine that the client must connect to, or nullopt for any machine.
  std::optional<std::size_t> machine = {};
};

// Whether `error` is one of the general refusals, such as LOADING, which mean that the command did
// not run.
bool says_not_run(std::string_view error);

// Checks that the writes of one connection run in the order in which they were sent.
class WriteOrder {
 public:
  explicit WriteOrder(const Promises& promises) : by_key_(promises.order_by_key) {}
  void on_acked(Simulation& simulation, std::size_t machine, const Step& step);

 private:
  const bool by_key_;
  std::map<std::size_t, WriteId> last_;
};

class ReplyJudge {
 public:
  // `machine` runs the azimuth that the client is connected to.
  ReplyJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), promises_(promises) {}

  // Call before `request` is sent. `alone` is true if all earlier requests have been answered.
  void on_request(const Request& request, bool alone);
  // Call when the client begins to read its replies late. A guarantee that it inherits is then no
  // longer checked on this connection, since it would be held against a later state of the cluster.
  void on_dawdling() { has_dawdled_ = true; }
  // This and the functions below return false if `reply` is not a possible reply to `request`.
  bool on_reply(const Request& request, const resp::Value& reply);

 private:
  bool fits(const Request& request, const resp::Value& reply);
  bool take_error(const Request& request, std::string_view error);
  bool take_step(const Request& request, const Step& step, const resp::Value& reply);
  void take_ack(const Request& request, const Step& step);
  void take_notice();

  Simulation& simulation_;
  const std::size_t machine_;
  const Promises promises_;
  std::vector<WriteId> unanswered_;
  WriteOrder order_{promises_};
  // The time of the last reply that may have involved data: a successful reply, or any reply while
  // a write was unanswered. If this is before Simulation::kept_until, the client has seen nothing
  // that a failover could lose.
  Time active_at_ = 0;
  bool has_dawdled_ = false;
};

}  // namespace azimuth::sim
