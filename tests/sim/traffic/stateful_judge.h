// I7, I9 and I16 for one connection of a stateful session. From the replies alone it follows the
// state that redis-server would have for that connection, and holds each frame against that state.
// What the replies say of writes goes on to the Ledger (I6, I9).
//
// Invariants that it checks: only the right password logs in. A command succeeds only if the user
// may run it, and is denied only if not. A read shows a value of its own database. No transaction
// runs after a watched key has changed. BLPOP gets the element that it has popped, or waits for its
// whole timeout. Messages are those of the subscribed channel, in their order and once each. A
// tracked key that has changed is invalidated. XREAD gets new entries, without a gap. A subscriber
// misses no message, unless it has asked for errors. Where that is promised, even such a one misses
// none, and no error shows that the primary has moved.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/traffic/item_store.h"
#include "tests/sim/traffic/reply_judge.h"

namespace azimuth::sim {

class StatefulJudge {
 public:
  struct Watch {
    ItemStore::Key key;
    WriteId value = 0;  // when WATCH was answered
  };
  // After the last reply.
  struct State {
    Context context;
    bool resp3 = false, tracking = false;
    std::optional<Watch> watch;
    std::optional<std::size_t> channel;
  };

  // `machine`: of the azimuth that the connection leads to.
  StatefulJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), promises_(promises) {}

  const State& state() const { return state_; }
  void on_request(const Request& request, bool alone);
  // False: the frame is no message and no invalidation.
  bool on_push(const resp::Value& frame);
  // This and the functions below return false if the reply cannot be that request's.
  bool on_reply(const Request& request, const resp::Value& reply);

 private:
  bool fits(const Request& request, const resp::Value& reply);
  bool take_error(const Request& request, std::string_view error);
  bool take_exec(const Request& request, const resp::Value& reply);
  bool take_data(const Request& request, const resp::Value& reply);
  bool take_value(const Request& request, const resp::Value& reply);
  bool take_entries(const Request& request, const resp::Value& reply);
  bool take_setting(const Request& request, const resp::Value& reply);
  bool take_login(const Request& request, const resp::Value& reply);
  bool take_confirmation(const Request& request, const resp::Value& reply);

  void take_message(const resp::Value& frame);
  void take_ack(const Step& step);
  void refuse(const Request& request);
  void check_heard(Time until);
  void check_watch(WriteId write);
  void check_cache(const Request& request);
  void settle();
  bool allows(const Request& request) const;
  bool has_timed_out(const Request& request) const;
  bool is_nil(const resp::Value& reply) const;
  void fail(std::string_view kind, const Request& request, const std::string& what);

  Simulation& simulation_;
  const std::size_t machine_;
  const Promises promises_;
  WriteOrder order_{promises_};
  State state_;
  WriteId last_message_ = 0;
  std::size_t next_message_ = 0;  // of the channel; the first that it gets may be an earlier one
  bool hears_errors_ = false;
  bool has_loaded_ = false;       // kSetScript
  std::vector<Request> queued_;
  // The writes whose context is not known yet. 0 stands for a login or a SELECT.
  std::deque<WriteId> unsettled_;
  std::vector<WriteId> unanswered_;
  std::map<ItemStore::Key, WriteId> written_;
  std::map<ItemStore::Key, std::set<WriteId>>
      cached_;  // all that it has read since an invalidation
  // After a loss EXEC answers nil to whoever has sent WATCH, whatever the reply to that was.
  bool sent_watch_ = false;
  bool first_of_batch_ = false;  // the next reply's request
};

}  // namespace azimuth::sim
