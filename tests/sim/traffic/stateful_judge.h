// Checks the replies on one connection of a StatefulSession, a client that uses commands such as
// AUTH, SELECT, WATCH and SUBSCRIBE. The judge derives the connection's state in Redis from the
// replies alone, and checks each RESP frame against that state. The outcomes of writes go to the
// Ledger, which compares them with what Redis has run. The rules (invariants I7, I9 and I16) are:
//
// - Only the right password logs in.
// - A command succeeds only if the user may run it, and is denied only if the user may not.
// - A read shows a value from its own database.
// - No transaction runs after a watched key has changed.
// - BLPOP gets the element that it has popped, or waits for its whole timeout.
// - Messages come from the subscribed channel, in order and once each.
// - A tracked key that has changed is invalidated.
// - XREAD gets new entries, without a gap.
// - A subscriber misses no message, unless it set AZIMUTH ERRORS on and lacks Promises::hears_all.
//   A demoted server may still send it later ones, but it must then be disconnected.
// - With Promises::stays, no error reveals that the primary has moved.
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
    WriteId value = 0;  // the key's value when WATCH was answered
  };
  // The connection's state as of the last reply.
  struct State {
    Context context;
    bool resp3 = false, tracking = false;
    std::optional<Watch> watch;
    std::optional<std::size_t> channel;
  };

  // `machine` runs the azimuth that the client is connected to.
  StatefulJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), promises_(promises) {}

  const State& state() const { return state_; }
  // The subscriber has missed a message at a demoted server, and is not served until it reconnects.
  bool awaits_disconnect() const { return awaits_disconnect_; }
  void on_request(const Request& request, bool alone);
  // Handles a pub/sub message or an invalidation. Returns false for any other frame.
  bool on_push(const resp::Value& frame);
  // This and the functions below return false if `reply` is not a possible reply to `request`.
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
  WriteId first_missed(Time until);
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
  // The index in ItemStore::messages() of the next message that the subscriber must get. Right
  // after SUBSCRIBE, a message with a lower index may arrive first, which is fine.
  std::size_t next_message_ = 0;
  bool awaits_disconnect_ = false;
  bool hears_errors_ = false;
  bool has_loaded_ = false;  // whether this connection has loaded kSetScript
  std::vector<Request> queued_;
  // The writes whose expected user and database are not known yet, because they were pipelined
  // behind a login or SELECT that may still fail. They are in request order, with an entry of 0 in
  // the place of each unanswered login or SELECT.
  std::deque<WriteId> unsettled_;
  std::vector<WriteId> unanswered_;
  std::map<ItemStore::Key, WriteId> written_;
  std::map<ItemStore::Key, std::set<WriteId>>
      cached_;  // the values read from each tracked key since its last invalidation
  // Whether the client has sent WATCH, even if the WATCH failed. Only then is nil a valid reply to
  // EXEC. The nil is accepted even if the watched key has not changed, because EXEC also gets nil
  // after azimuth has lost its connection to Redis.
  bool sent_watch_ = false;
  bool first_of_batch_ = false;  // whether the next reply is the first of its batch
};

}  // namespace azimuth::sim
