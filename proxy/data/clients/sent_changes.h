// Changes of users and settings that are on their way to the primary's Redis. Once Redis has made
// one, the cluster must hear of it (I12), even if its client has gone. Owned by one worker.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proxy/redis/entry.h"

namespace azimuth {

class SentChanges {
 public:
  using OnReply = std::function<void(const std::string& reply)>;

  // Registers a callback for the reply to this client's next change. The callback is never called
  // if the connection is lost.
  void expect(ClientRef client, uint64_t now_ms, OnReply on_reply) {
    std::erase_if(sent_, [&](const Sent& each) {
      return each.client == client || now_ms - each.at_ms > kReplyMsMax;
    });
    if (on_reply) sent_.push_back({client, now_ms, std::move(on_reply)});
  }
  void on_reply(ClientRef client, const std::string& reply) {
    const auto found = std::ranges::find(sent_, client, &Sent::client);
    if (found == sent_.end()) return;
    const OnReply on_reply = std::move(found->on_reply);
    sent_.erase(found);
    on_reply(reply);
  }

  // Returns true if the script should now be shared with the cluster. Returns false if it was
  // shared in the last few seconds, because libraries load their scripts again on each new
  // connection.
  bool share_script(const std::string& name, uint64_t now_ms) {
    if (now_ms - scripts_since_ms_ > kScriptsRememberedMs) forget_scripts(now_ms);
    return scripts_.insert(name).second;
  }
  void forget_scripts(uint64_t now_ms) {
    scripts_.clear();
    scripts_since_ms_ = now_ms;
  }

  // The scripts that have run since this worker last reported its script usage to the cluster's
  // leader.
  struct Uses {
    std::set<std::string, std::less<>> names;
    bool timer_set = false;
  };
  Uses& uses() { return uses_; }

 private:
  static constexpr uint64_t kReplyMsMax = 600'000;
  static constexpr uint64_t kScriptsRememberedMs = 10'000;
  struct Sent {
    ClientRef client;
    uint64_t at_ms;
    OnReply on_reply;
  };

  std::vector<Sent> sent_;
  std::set<std::string> scripts_;
  uint64_t scripts_since_ms_ = 0;
  Uses uses_;
};

}  // namespace azimuth
