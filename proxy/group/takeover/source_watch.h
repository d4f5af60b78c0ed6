// Polls the source (the external Redis that is being migrated) for its state and its users. After a
// takeover, SourceWatch fences the source, which makes the source refuse writes.
//
// Invariant: fencing is the only change that this class makes to the source. Owned by the control
// thread. A hook must not destroy this object.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/startup.h"
#include "health/operations/source_survey.h"
#include "health/redis/redis_state.h"
#include "proxy/base/reply_parser.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

inline constexpr std::size_t kSourceReplyBytesMax = 64 * kMiB;  // large enough for CLIENT LIST

// Returns the login, TLS settings and limits for polling a Redis during a takeover.
PolledServer::Access takeover_access(const RedisSettings& login, const TlsContexts& tls);
std::string question_of(const std::vector<std::string>& words);
ParsedReply parsed_reply(std::string_view bytes);
UserRules users_in(std::string_view acl_list);

class SourceWatch {
 public:
  struct Hooks {
    std::function<void()> on_news;
    // Asked when a round begins. If it is not 0, the round also lists the source's clients, and
    // ends in on_end() with that number and the reply to CLIENT LIST. `again`: it is not the first
    // for that number.
    std::function<std::uint64_t()> wants_end;
    std::function<void(std::uint64_t attempt, const ParsedReply& clients, bool again)> on_end;
  };

  SourceWatch(uv_loop_t* loop, const RedisSettings& source, const TlsContexts& tls, Hooks hooks);
  void set_login(const RedisSettings& source);
  // Sends the next batch of requests to the source, unless the last batch is still unanswered.
  void poll() { source_.poll(); }

  // Why the source does not answer, and what to do; empty while it does.
  const std::string& trouble() const { return trouble_; }
  // As of its last answer. The address has size 0 before the first.
  const RedisState& state() const { return state_; }
  const SocketAddress& address() const { return address_; }
  // Compares the local Redis with what the source has last told of its start.
  void compare(const config::Startup& local);
  const config::Differences& differences() const { return differences_; }
  // It has the fence of a cluster's member, or of a source that was taken over from.
  bool fenced() const { return fenced_; }
  // The local ports of this process's connections to it.
  std::vector<std::uint16_t> own_ports() const;
  // The source's ACL users. The result is empty until the source has answered ACL LIST.
  const UserRules& users() const { return users_; }

  // The next round fences the source. The result is its error, or empty; nothing until it answers.
  void fence() { wants_fence_ = true; }
  const std::optional<std::string>& fence_result() const { return fence_result_; }

 private:
  std::vector<std::string> source_questions(bool thorough);
  void on_source(const PolledServer::Round& round);
  void on_source_trouble(Contact contact, const std::string& why);

  const Hooks hooks_;
  const bool tls_;
  PolledServer::Access access_;
  PolledServer source_;

  std::string trouble_ = "it has not answered yet";
  RedisState state_;
  SocketAddress address_;
  config::Startup startup_;
  config::Differences differences_;
  std::string startup_sign_;
  bool wants_startup_ = true;
  bool fenced_ = false;
  std::uint64_t asked_for_ = 0;  // what wants_end() said for the open round
  std::uint64_t listed_for_ = 0;
  bool wants_fence_ = false, asks_fence_ = false;
  std::optional<std::string> fence_result_;
  UserRules users_;
};

}  // namespace azimuth
