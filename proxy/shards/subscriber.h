// A client's subscriptions and its MONITOR, as the client sees them. Each server knows only some of
// the subscriptions (feeds.h), so azimuth writes the confirmations and their counts. Owned by one
// worker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/shards/commands.h"
#include "proxy/shards/feeds.h"

namespace azimuth::shards {

class Subscriber {
 public:
  explicit Subscriber(ClientContext& context) : context_(context), feeds_(context) {}

  // Whether the command is MONITOR, or any variant of SUBSCRIBE or UNSUBSCRIBE.
  static bool serves(const CommandRow& row);
  Step take(const Command& command);
  // Answers the commands that Redis treats differently for a monitor or a RESP2 subscriber. Returns
  // nullopt for other commands.
  std::optional<Step> intercept(const Command& command);

  int count(Interest::Kind kind) const { return counts_[static_cast<size_t>(kind)]; }
  bool monitors() const { return count(Interest::Kind::kMonitor) != 0; }
  bool subscribed() const { return confirmed_.size() > (monitors() ? 1U : 0U); }
  size_t bytes_held() const { return bytes_ + pending_.early.size() + feeds_.bytes_held(); }
  Feeds& feeds() { return feeds_; }
  // Call when the client leaves.
  void close();

  // --- called by Feeds
  // Passes a message to the client. `frame` is in RESP3.
  void on_message(const Interest& interest, std::string_view frame);
  // Ends the pending command. `error` is a complete error reply, or empty on success.
  void on_changed(std::string_view error);

 private:
  // The command that the client waits for.
  struct Pending {
    Interest::Kind kind = Interest::Kind::kChannel;
    bool subscribes = false;
    std::vector<Interest> interests;
    std::string early;    // Messages that are held until the confirmations are written.
    uint64_t number = 0;  // From PendingSubscriptions::add(); 0 if nobody waits for the command.
  };

  void release_session();
  void record(const Interest& interest);
  std::string confirmation(const Interest* interest) const;

  ClientContext& context_;
  Feeds feeds_;
  std::set<Interest> confirmed_;
  std::array<int, Interest::kKinds> counts_{};
  size_t bytes_ = 0;
  Pending pending_;
};

}  // namespace azimuth::shards
