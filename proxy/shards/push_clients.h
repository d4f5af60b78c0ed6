// The clients of a worker that subscribe, monitor or track keys. It takes their commands, empties
// their inboxes, and tells them when slots or servers have moved. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/shards/commands.h"
#include "proxy/shards/servers.h"

namespace azimuth::shards {

class Shards;

// What servers have sent a client unasked: messages, invalidations and MONITOR's lines.
//
// They leave only while no reply is kept for the client or has reached it in part. So none lands
// inside a reply, and no invalidation overtakes the value that it is about. While some wait, the
// client's next command waits too, so that this moment comes.
class Inbox {
 public:
  explicit Inbox(ClientContext& context) : context_(context) {}

  size_t bytes_held() const { return frames_.size() + overdue_.size(); }
  // Neither acts before deliver(), so connections may call them at any time.
  void add(std::string_view frames);
  void disconnect();

  // False: the frames must wait. May disconnect the client.
  bool deliver();

 private:
  void follow_protocol();

  ClientContext& context_;
  std::string frames_, overdue_;
  uint8_t protocol_ = 0;  // of `frames_`
  bool disconnects_ = false;
};

class PushClients {
 public:
  explicit PushClients(Shards& shards) : shards_(shards) {}

  // For a command outside MULTI. Nothing: it is none of those that this class serves.
  std::optional<Step> take(const Command& command);
  // Precedes each request of a client that has an inbox. Nothing: the request may go on.
  std::optional<Step> catch_up(ClientContext& context);
  // Precedes PUBLISH, which pauses when the home server changes, so that it overtakes no earlier
  // one.
  bool may_publish_or_wait(ClientContext& context);
  // Gives the client an inbox, if it has none.
  Inbox& enter(ClientContext& context);
  void leave(ClientContext& context);

  // Where PUBLISH goes; null while there is no such server.
  Server* home() const { return home_; }
  // The servers that own slots.
  const std::set<Server*, ServerOrder>& primaries() const { return primaries_; }

  // Its inbox is tried at the end of each turn, until it is empty.
  void mark_due(const ClientContext& context);
  void deliver();
  void follow_map();
  void on_tick();

 private:
  Server* find_home() const;

  Shards& shards_;
  std::map<uint64_t, ClientContext*> members_;  // by client id
  std::vector<ClientRef> due_;
  // As the members know them.
  Server* home_ = nullptr;
  std::set<Server*, ServerOrder> primaries_;
  std::vector<Server*> owners_;
  std::optional<uint32_t> version_;
  uint64_t publish_from_ms_ = 0;
};

}  // namespace azimuth::shards
