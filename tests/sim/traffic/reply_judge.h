// I7, watched from outside: each reply of one connection must be one that its request can have.
// What the replies say of data goes on to the History (I4) and the Ledger (I6).
#pragma once

#include <map>
#include <optional>
#include <string>

#include "tests/sim/traffic/request.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {

// What a connection has been promised.
struct Promises {
  std::size_t session = 0;     // in the History
  std::uint32_t bound_ms = 0;  // of its reads' staleness; 0: they are `causal`
  bool quorum = false;
  bool strong = false;        // its reads, on top of `causal`
  bool order_by_key = false;  // its writes keep their order for each key, and not all together
  // I16. It is not disconnected, and gets no error that a single Redis would not give.
  bool stays = false;
  bool hears_all = false;                   // while it stays subscribed, it misses no message
  std::optional<std::size_t> machine = {};  // where all this holds; nothing: at any
};

// Whether an error that any command may get says that the command did not run.
bool says_not_run(std::string_view error);

// The writes of one connection run in their order.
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
  // `machine`: of the azimuth that the connection leads to.
  ReplyJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), promises_(promises) {}

  // `alone`: no earlier request is unanswered.
  void on_request(const Request& request, bool alone);
  // This and the functions below return false if the reply cannot be that request's.
  bool on_reply(const Request& request, const resp::Value& reply);

 private:
  bool fits(const Request& request, const resp::Value& reply);
  bool take_error(const Request& request, std::string_view error);
  bool take_step(const Request& request, const Step& step, const resp::Value& reply);
  void take_ack(const Step& step);
  void take_notice();

  Simulation& simulation_;
  const std::size_t machine_;
  const Promises promises_;
  std::vector<WriteId> unanswered_;
  WriteOrder order_{promises_};
  Time active_at_ = 0;  // when it last got a reply that is no error, or had a write under way
};

}  // namespace azimuth::sim
