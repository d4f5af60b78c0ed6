// Runs a command such as BLPOP (a "search", see below) whose keys are in several slots. Blocking at
// two servers could take an element from both, so the waiter blocks at none: it looks at all keys,
// takes from one at a time, and sleeps until KeyNotifier wakes it. The waiter also polls twice a
// second, because no notification comes if KeyNotifier's connection was lost or the user may not
// run CLIENT TRACKING. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "proxy/shards/call.h"
#include "proxy/shards/commands.h"
#include "router/command_table.h"

namespace azimuth::shards {

// --- searches -----------------------------------------------------------------------------------
// A search is a command that looks at several keys for elements: BLPOP and its kin take from the
// first key that has any, XREAD and XREADGROUP read all streams. The pure struct Search translates
// such a command into non-blocking requests for single keys.

bool is_search(const CommandRow& row);

struct Search {
  // Parses a command for which is_search(row) is true. `keys` comes from find_keys(). On failure,
  // the error's message is the complete reply for the client.
  static Result<Search> parse(const CommandRow& row, std::span<const std::string_view> args,
                              std::span<const std::string_view> keys);

  bool reads_streams() const { return !ids.empty(); }
  // Returns the non-blocking request for keys[index] alone.
  std::string request(size_t index) const;
  // Converts the reply to request(index) into the original command's reply. Returns nullopt if the
  // key has no element. Streams use join_lists() instead.
  std::optional<std::string> result(size_t index, std::string_view reply) const;

  std::vector<std::string> keys;
  std::vector<std::string> ids;  // For streams, the entry id for each key.
  // The arguments that request() puts before and after the key.
  std::vector<std::string> before, after;
  // How long the command blocks. 0 means for ever, and nullopt means that it does not block.
  std::optional<uint64_t> timeout_ms;
  bool names_key = true;  // The reply to request() already contains the key's name.
};

// --- waiting ------------------------------------------------------------------------------------

class ShardConnection;
struct Account;

class Waiter {
 public:
  static Step begin(const Command& command);
  Waiter(ClientContext& context, const CommandRow& row, Search search);

  bool reads_streams() const { return search_.reads_streams(); }
  // Wakes the waiter, because one of its keys may have changed.
  void ring();
  // Implements CLIENT UNBLOCK. A check of the keys that is already in progress may still find an
  // element. Returns false if the wait has already ended.
  bool unblock(bool with_error);
  // Unregisters from the KeyNotifier without answering the client.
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
  std::vector<bool> worth_a_try_;  // For each key, whether to try popping from it.
  uint64_t deadline_ms_;
  uint64_t alarm_ms_ = 0;
  State state_ = State::kLooking;
  bool fails_ = false;  // CLIENT UNBLOCK ERROR was called, so the wait ends with an error.
  bool rung_ = false;   // ring() was called during the current check of the keys.
  bool tried_ = false;  // Redis has seen a pop request, and so has checked syntax and rights.
};

// Wakes waiters when one of their keys changes. A kNotifying connection has CLIENT TRACKING on, so
// its server reports the next change of each key that was read on it.
class KeyNotifier {
 public:
  // Makes a new connection report changes.
  void attach(ShardConnection& connection);

  void enter(const Account& account, const std::string& key, Waiter& waiter);
  // Unregisters the waiter. If it was first in line, wakes the next one, since the key may hold
  // more elements.
  void leave(const Account& account, const std::string& key, Waiter& waiter);

 private:
  using Line = std::list<Waiter*>;  // The waiters for one key, oldest first.

  void on_invalidation(const Account& account, std::string_view frame);

  std::map<std::pair<const Account*, std::string>, Line> lines_;
};

}  // namespace azimuth::shards
