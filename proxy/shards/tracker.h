// A client's CLIENT TRACKING. While tracking is on, the client has a dedicated connection to each
// server that it uses, with tracking enabled there. If a connection is lost or a slot moves,
// changes may go unreported, so the client is told to drop its whole cache, as after FLUSHALL.
//
// A RESP2 connection cannot carry invalidations: with REDIRECT, they arrive on a second, RESP3
// connection to the same server (a feed). Owned by one worker.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/shards/commands.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/shard_connection.h"
#include "session/client_command.h"

namespace azimuth::shards {

class Tracker final : private ConnectionListener {
 public:
  explicit Tracker(ClientContext& context) : context_(context) {}

  const TrackingState& state() const { return state_; }
  // Runs CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. Returns nullopt for other commands,
  // and for the last three while tracking is off, since Redis can then answer them.
  std::optional<Step> take(const Command& command);
  // Call after each request. `row` is null for an unknown command.
  void end_request(const CommandRow* row);

  // --- called by the pipeline
  // Turns tracking on for a newly borrowed connection. Returns false if the server is unreachable.
  bool attach(ShardConnection& connection);
  // Whether OPTIN or OPTOUT excludes the current command's keys from tracking.
  bool skips(const CommandRow& row) const;

  void on_slots_moved();
  // A slot's move invalidates the client's cache at once, but replies still in flight may refill
  // the cache. So this invalidates it a second time, once those replies are delivered. Returns
  // false until then, and the client's next command must wait.
  bool settle();
  void on_tick();

 private:
  struct Tracked {
    ShardConnection* connection = nullptr;
    ShardConnection* feed = nullptr;
    bool asked = false;
    bool confirmed = false;
  };
  // The client that REDIRECT names.
  struct Recipient {
    Worker* worker = nullptr;
    ClientRef client;
  };

  Step ask_right(const Command& command);
  void find_recipient(const std::vector<std::string>& words);
  void apply(const TrackingState& wanted, Recipient recipient);
  Step set_caching(const Command& command);
  void turn_on(Tracked& tracked);
  void invalidate(std::string_view frame);
  void on_recipient_gone(uint64_t id);

  void on_frame(ShardConnection& connection, std::string_view frame) override;
  void on_closed(ShardConnection& connection) override;
  bool holds_calls(const ShardConnection& connection) const override;

  ClientContext& context_;
  TrackingState state_;
  std::string verb_;  // The name of the CLIENT command, which may have been renamed.
  Recipient recipient_;
  std::map<const Server*, Tracked, ServerOrder> tracked_;
  bool caching_ = false;    // CLIENT CACHING applies to the next command
  bool starting_ = false;   // CLIENT TRACKING has not been answered
  bool unsettled_ = false;  // The second invalidation of settle() is still due.
  bool broken_ = false;     // The client that REDIRECT names has disconnected.
};

}  // namespace azimuth::shards
