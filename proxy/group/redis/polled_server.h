// A connection over which a followed server or a Sentinel is asked round after round: it resolves
// the name, connects, logs in, and starts over when any of that fails.
//
// Invariants: at most one round is open, and its replies are bounded. A name is looked up at each
// connect and once a second, and the connection moves when the name does. Owned by the control
// thread, and not to be destroyed by one of its hooks.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/limits.h"
#include "health/base/backoff.h"
#include "health/following/sentinel_panel.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/net/name_lookup.h"

namespace azimuth {

class PolledServer {
 public:
  struct Access {
    std::string username, password;
    std::function<TlsTarget(const Endpoint&)> tls;
    Duration timeout;  // for a connect or a round; then the server counts as silent
    std::size_t reply_bytes_max = 1 * kMiB;  // read only when the server is constructed
    // An error for a round's first question is trouble, unless this says that it is an answer.
    bool (*is_answer)(std::string_view error) = nullptr;
  };
  struct Round {
    std::vector<std::string> replies;
    bool thorough = false;
  };
  struct Hooks {
    // The requests of a round. It is thorough on a new connection, and then once a second.
    std::function<std::vector<std::string>(const Endpoint& asked, bool thorough)> questions;
    std::function<void(const PolledServer&, const Round&)> on_round;
    std::function<void(const PolledServer&, Contact, const std::string& why)> on_trouble = {};
  };

  // `access` must outlive it, and is read at each connect.
  PolledServer(uv_loop_t* loop, Endpoint endpoint, const Access& access, Hooks hooks);

  // Begins a round unless one is open, and does whatever else is due.
  void poll();
  // As poll(), but it begins only thorough rounds.
  void poll_thoroughly() { !idle() || now() >= thorough_at_ ? poll() : resolve(); }
  // The part of poll() that follows the name.
  void resolve();
  // Makes the next round a thorough one.
  void look_closer() { thorough_at_ = {}; }
  // Replaces a connection that is not new: behind one address there may be another server by now.
  void look_elsewhere();

  const Endpoint& endpoint() const { return endpoint_; }
  const SocketAddress& address() const { return client_.address(); }
  // It is connected, and no round is open.
  bool idle() const { return phase_ == Phase::kIdle; }
  // Its name has several addresses, and not all of them have failed yet.
  bool has_untried_address() const {
    return addresses_.size() > 1 && attempts_ < addresses_.size();
  }
  // It needs no login, or knows RESET.
  bool can_log_out() const { return can_log_out_; }

 private:
  enum class Phase : std::uint8_t {
    kApart,
    kConnecting,
    kLogin,
    kReset,
    kLoginAgain,
    kAsking,
    kIdle
  };

  Instant now() const { return {static_cast<std::int64_t>(uv_now(loop_))}; }
  void enter(Phase phase);
  void connect();
  void on_open();
  void log_in(Phase phase);
  void ask();
  void on_reply(std::string reply);
  void on_lost(std::string_view why, int error);
  void fail(Contact contact, const std::string& why);

  uv_loop_t* loop_;
  const Endpoint endpoint_;
  const Access& access_;
  const Hooks hooks_;
  RedisClient client_;

  std::optional<WatchedName> name_;       // nothing for a numeric address
  std::vector<SocketAddress> addresses_;  // of the last lookup that succeeded
  std::size_t attempts_ = 0;              // selects one of them

  Phase phase_ = Phase::kApart;
  Instant phase_since_, dialed_at_, retry_at_, thorough_at_;
  Backoff backoff_{milliseconds(20), milliseconds(500)};
  bool has_answered_ = false;  // on this connection
  bool can_log_out_ = true;

  Round round_;
  std::size_t asked_ = 0;
};

}  // namespace azimuth
