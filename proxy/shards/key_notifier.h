// Wakes waiters when one of their keys changes. A kNotifying connection has CLIENT TRACKING on, so
// its server reports the next change of each key that was read on it. Owned by one worker.
#pragma once

#include <list>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace azimuth::shards {

class ShardConnection;
class Waiter;
struct Account;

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
