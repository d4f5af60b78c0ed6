// Changes of users and settings that are on their way to the primary's Redis. Once Redis has made
// one, the cluster must hear of it (I12), even if its client has gone. Owned by one worker.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "health/config/record.h"
#include "proxy/redis/entry.h"

namespace azimuth {

class SentChanges {
 public:
  using OnReply = std::function<void(const std::string& reply)>;

  // Expects the reply to this client's next change. That of a lost connection never comes.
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

  // Whether a script is to be shared now. Libraries load theirs on each new connection, so one that
  // was shared in the last seconds is not.
  bool share_script(const std::string& name, uint64_t now_ms) {
    if (now_ms - scripts_since_ms_ > kScriptsRememberedMs) forget_scripts(now_ms);
    return scripts_.insert(name).second;
  }
  void forget_scripts(uint64_t now_ms) {
    scripts_.clear();
    scripts_since_ms_ = now_ms;
  }

  // Counts an EVALSHA. The leader of `epoch` is to hear of a script's first and second in each
  // config::kScriptUseLasts. True: this is the first news since take_uses().
  bool note_use(std::string_view sha, uint64_t epoch, uint64_t now_ms) {
    const auto age_ms = static_cast<int64_t>(now_ms - uses_since_ms_);
    if (std::exchange(uses_epoch_, epoch) != epoch || age_ms > config::kScriptUseLasts.ms) {
      used_again_.clear();
      uses_since_ms_ = now_ms;
    }
    const auto found = used_again_.find(sha);
    const bool again = found != used_again_.end();
    if (again ? std::exchange(found->second, true)
              : sha.size() != kShaBytes || used_again_.size() >= kUsesMax) {
      return false;
    }
    if (!again) used_again_.emplace(sha, false);
    uses_.push_back(
        {again ? config::Kind::kScriptInUse : config::Kind::kScriptUsed, lower_case(sha)});
    return uses_.size() == 1;
  }
  std::vector<config::Name> take_uses() { return std::exchange(uses_, {}); }

 private:
  static constexpr size_t kShaBytes = 40;
  static constexpr size_t kUsesMax = 300;  // four times as many names fit into a change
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
  std::map<std::string, bool, std::less<>> used_again_;
  uint64_t uses_epoch_ = 0, uses_since_ms_ = 0;
  std::vector<config::Name> uses_;  // that the leader has not been told of
};

}  // namespace azimuth
