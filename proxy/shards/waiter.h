// Runs a search (search.h) whose keys are in several slots. Blocking at two servers could take an
// element from both, so the waiter blocks at none: it looks at all keys, takes from one at a time,
// and sleeps until KeyNotifier wakes it. It also looks twice a second, because no notification
// comes if its connection was lost or the user may not turn tracking on. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/shards/call.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/search.h"

namespace azimuth::shards {

class ShardConnection;
struct Account;

class Waiter {
 public:
  static Step begin(const Command& command);
  Waiter(ClientContext& context, const CommandRow& row, Search search);

  bool reads_streams() const { return search_.reads_streams(); }
  // One of its keys may have changed.
  void ring();
  // CLIENT UNBLOCK. A look that is under way may still find an element. False: it has ended.
  bool unblock(bool with_error);
  // Leaves the KeyNotifier, without an answer.
  void stop();

 private:
  enum class State : uint8_t { kLooking, kAsleep, kDone };
  using Next = void (Waiter::*)(std::string_view reply);

  void ask_each(const CommandRow& row, Via via, const std::function<std::string(size_t)>& request,
                Join join, Next next);
  void start();
  void on_last_ids(std::string_view replies);
  void look();
  void on_looked(std::string_view replies);
  void on_streams(std::string_view reply);
  void take_from(size_t index);
  void sleep();
  void on_alarm();
  void finish(std::string_view reply);

  ClientContext& context_;
  const CommandRow& row_;
  Search search_;
  std::vector<bool> worth_a_try_;  // by key
  uint64_t deadline_ms_;
  uint64_t alarm_ms_ = 0;
  State state_ = State::kLooking;
  bool fails_ = false;  // at the deadline, by CLIENT UNBLOCK ERROR
  bool rung_ = false;   // while it was looking
  bool tried_ = false;  // Redis has seen its request, and so judged syntax and rights
};

// Wakes waiters when one of their keys changes. A kNotifying connection has CLIENT TRACKING on, so
// its server reports the next change of each key that was read on it.
class KeyNotifier {
 public:
  // Makes a new connection report changes.
  void attach(ShardConnection& connection);

  void enter(const Account& account, const std::string& key, Waiter& waiter);
  // The next waiter for a queue is woken, since it may hold more elements.
  void leave(const Account& account, const std::string& key, Waiter& waiter);

 private:
  using Line = std::list<Waiter*>;  // the longest waiting first

  void on_invalidation(const Account& account, std::string_view frame);

  std::map<std::pair<const Account*, std::string>, Line> lines_;
};

}  // namespace azimuth::shards
