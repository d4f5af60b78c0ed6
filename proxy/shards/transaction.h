// A client's WATCH and MULTI. The shard is not known before the first key, so azimuth answers MULTI
// and +QUEUED itself, and sends the whole transaction at EXEC. The transaction uses a shared
// connection, and follows redirects like any other request. Only WATCH needs a dedicated
// connection. If that connection is lost or the slot moves, EXEC answers nil. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/shards/call.h"
#include "proxy/shards/commands.h"

namespace azimuth::shards {

class Transaction {
 public:
  explicit Transaction(ClientContext& context) : context_(context) {}

  bool open() const { return queue_.count != 0; }
  // Returns the number of commands queued after MULTI. Valid only while open().
  uint32_t queued() const { return queue_.count - 1; }
  bool watching() const { return watch_.server != nullptr; }
  size_t bytes_held() const { return queue_.requests.size(); }

  // Handles the command, or returns nullopt if it does not concern the transaction.
  std::optional<Step> take(const Command& command);
  // Refuses a request inside MULTI that is unknown (`row` is null), malformed or not supported over
  // REST.
  Step reject(const CommandRow* row, const Request& request);

 private:
  struct Queue {
    std::string requests;  // The encoded requests, starting with MULTI.
    uint32_t count = 0;
    std::vector<ScriptCache::Body> scripts;
    bool writes = false;
    bool several_keys = false;
    bool has_pubsub = false;  // a command such as PUBLISH is queued
    bool spoiled = false;     // A command was refused, so EXEC will fail.
  };
  struct Watch {
    Server* server = nullptr;
    uint32_t connections_lost = 0;  // ClientConnections::lost() at the first WATCH.
    bool asking = false;
    // The watched keys are on two servers, because their slot is migrating. Also set if the
    // connection ended just after its reply to WATCH.
    bool scattered = false;
  };

  Step begin(const Command& command);
  Step enqueue(const Command& command);
  Step spoil(std::string_view reply);
  Step watch(const Command& command);
  Step execute(const Command& command);
  Step end_with(std::string_view reply);
  std::string check_slot(std::span<const std::string_view> keys) const;
  void note_keys(std::span<const std::string_view> keys);
  bool watch_holds() const;
  void send_to_watched(Call& call, Then then);
  void clear();

  ClientContext& context_;
  Queue queue_;
  Watch watch_;
  // The first key that was watched, queued or named in a condition of EXEC. It determines the slot.
  std::optional<std::string> first_key_;
};

}  // namespace azimuth::shards
