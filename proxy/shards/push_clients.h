// Manages the clients of a worker that subscribe, monitor or track keys. PushClients runs those
// commands, delivers the clients' push frames, and updates their subscriptions and tracking when
// slots or servers have moved. Owned by one worker.
//
// The "home server" is the primary that azimuth uses for logins and for commands without keys.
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

// Buffers a client's push frames: messages, invalidations and MONITOR lines.
//
// Frames are delivered only while no reply is buffered or partly written. So no frame lands inside
// a reply, and no invalidation overtakes the value that it invalidates. While frames wait, the
// client's next command waits too, so that the pipeline drains.
class Inbox {
 public:
  explicit Inbox(ClientContext& context) : context_(context) {}

  size_t bytes_held() const { return frames_.size() + overdue_.size(); }
  // add() and disconnect() take effect only in deliver(), so connections may call them at any time.
  void add(std::string_view frames);
  void disconnect();

  // Writes the frames to the client. Returns false if they must wait. May disconnect the client.
  bool deliver();

 private:
  void follow_protocol();

  ClientContext& context_;
  std::string frames_, overdue_;
  uint8_t protocol_ = 0;  // The RESP version of `frames_`.
  bool disconnects_ = false;
};

class PushClients {
 public:
  explicit PushClients(Shards& shards) : shards_(shards) {}

  // Runs a subscription, MONITOR or tracking command outside MULTI. Returns nullopt for other
  // commands.
  std::optional<Step> take(const Command& command);
  // Delivers waiting frames. Call before each request of a client with an inbox. Returns nullopt if
  // the request may proceed.
  std::optional<Step> catch_up(ClientContext& context);
  // Call before PUBLISH. Just after the home server has changed, makes the client wait and returns
  // false, so that the message cannot overtake an earlier one.
  bool may_publish_or_wait(ClientContext& context);
  // Gives the client an inbox, if it has none.
  Inbox& enter(ClientContext& context);
  void leave(ClientContext& context);

  // Returns the home server, to which PUBLISH is sent, or null while there is none.
  Server* home() const { return home_; }
  // The servers that own slots.
  const std::set<Server*, ServerOrder>& primaries() const { return primaries_; }

  // Tries to deliver the client's inbox after each loop iteration, until the inbox is empty.
  void mark_due(const ClientContext& context);
  void deliver();
  void follow_map();
  void on_tick();

 private:
  Server* find_home() const;

  Shards& shards_;
  std::map<uint64_t, ClientContext*> members_;  // The clients that have an inbox, by client id.
  std::vector<ClientRef> due_;
  // The cluster's layout as last reported to the clients in `members_`.
  Server* home_ = nullptr;
  std::set<Server*, ServerOrder> primaries_;
  std::vector<Server*> owners_;
  std::optional<uint32_t> version_;
  uint64_t publish_from_ms_ = 0;
};

}  // namespace azimuth::shards
