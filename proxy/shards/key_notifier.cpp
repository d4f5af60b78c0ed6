#include "proxy/shards/key_notifier.h"

#include <array>

#include "proxy/shards/shard_connection.h"
#include "proxy/shards/waiter.h"

namespace azimuth::shards {

void KeyNotifier::attach(ShardConnection& connection) {
  connection.say(own_request(std::array<std::string_view, 3>{"CLIENT", "TRACKING", "ON"}));
  connection.on_push = [this, &connection](std::string_view frame) {
    on_invalidation(connection.account(), frame);
  };
}

void KeyNotifier::enter(const Account& account, const std::string& key, Waiter& waiter) {
  lines_[{&account, key}].push_back(&waiter);
}

void KeyNotifier::leave(const Account& account, const std::string& key, Waiter& waiter) {
  const auto found = lines_.find({&account, key});
  if (found == lines_.end()) return;
  Line& line = found->second;
  const bool was_first = line.front() == &waiter;
  line.remove(&waiter);
  if (line.empty()) {
    lines_.erase(found);
  } else if (was_first) {
    line.front()->ring();
  }
}

// An element of a queue is for one waiter, an entry of a stream for all.
void KeyNotifier::on_invalidation(const Account& account, std::string_view frame) {
  ReplyReader reader(frame);
  ReplyElement element;
  if (!reader.next(element) || !reader.skip() || !reader.next(element)) return;
  while (reader.next(element)) {
    const auto found = lines_.find({&account, std::string(element.text)});
    if (found == lines_.end()) continue;
    for (Waiter* each : found->second) {
      each->ring();
      if (!each->reads_streams()) break;
    }
  }
}

}  // namespace azimuth::shards
