// A connection that polls a Redis or a Sentinel. Each poll is a "round" of pipelined requests.
// PolledServer resolves the name, connects, logs in, and starts over after any failure.
//
// Invariants: at most one round is in progress, and its replies have a size limit. A host name is
// looked up at each connect and once a second, and a change of address causes a reconnect. Owned by
// the control thread. A hook must not destroy this object.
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
    // The server counts as silent if a connect or a round takes longer than this.
    Duration timeout;
    // The size limit of a reply. Changing it has no effect on an existing PolledServer.
    std::size_t reply_bytes_max = 1 * kMiB;
    // Optional. Returns true if `error` should count as a normal reply. Any other error in reply to
    // a round's first request is reported through on_trouble.
    bool (*is_answer)(std::string_view error) = nullptr;
    // Optional. A thorough round whose replies exceed this size delays the next one in proportion,
    // up to ten seconds.
    std::size_t thorough_bytes_per_s = 0;
  };
  struct Round {
    std::vector<std::string> replies;
    bool thorough = false;
    Duration took = {};  // from the first request to the last reply
  };
  struct Hooks {
    // Returns the requests of a round. `thorough` asks for the detailed set of requests, and is
    // true on a new connection, and then once a second.
    std::function<std::vector<std::string>(const Endpoint& asked, bool thorough)> questions;
    std::function<void(const PolledServer&, const Round&)> on_round;
    std::function<void(const PolledServer&, Contact, const std::string& why)> on_trouble = {};
  };

  // `access` must outlive this object, and is read at each connect.
  PolledServer(uv_loop_t* loop, Endpoint endpoint, const Access& access, Hooks hooks);

  // Starts a round unless one is in progress. Also handles lookups, reconnects and timeouts.
  void poll();
  // Like poll(), but starts a round only if the detailed ("thorough") set of requests is due, which
  // is once a second.
  void poll_thoroughly() { !idle() || now() >= thorough_at_ ? poll() : resolve(); }
  // Checks the host name, and reconnects if its address has changed. poll() does this too.
  void resolve();
  // Makes the next round send the detailed ("thorough") set of requests.
  void look_closer() { thorough_at_ = {}; }
  // Reconnects, because the same address may lead to another server by now. Does nothing if the
  // connection is busy or was just made.
  void look_elsewhere();

  const Endpoint& endpoint() const { return endpoint_; }
  const SocketAddress& address() const { return client_.address(); }
  // Whether the server is connected, with no round in progress.
  bool idle() const { return phase_ == Phase::kIdle; }
  // Whether the host name has several addresses, and not all of them have failed yet.
  bool has_untried_address() const {
    return addresses_.size() > 1 && attempts_ < addresses_.size();
  }
  // Whether the server supports RESET, or needs no login.
  bool can_log_out() const { return can_log_out_; }
  // Whether the last failure was that the server closed or reset the connection, or sent something
  // other than a reply. A TLS port does that to a client without TLS.
  bool may_want_tls() const { return may_want_tls_; }
  // Whether the last attempt to connect was refused, so that the machine is up and the server is
  // not.
  bool was_refused() const { return was_refused_; }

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
  Duration thorough_interval() const;
  void on_lost(std::string_view why, int error);
  void fail(Contact contact, const std::string& why, bool like_tls_port = false);

  uv_loop_t* loop_;
  const Endpoint endpoint_;
  const Access& access_;
  const Hooks hooks_;
  RedisClient client_;

  std::optional<WatchedName> name_;       // resolves the host name; unset for a numeric address
  std::vector<SocketAddress> addresses_;  // the result of the last successful lookup
  std::size_t attempts_ = 0;              // selects the entry of `addresses_` to dial

  Phase phase_ = Phase::kApart;
  Instant phase_since_, dialed_at_, retry_at_, thorough_at_;
  Backoff backoff_{milliseconds(20), milliseconds(500)};
  bool may_want_tls_ = false;
  bool was_refused_ = false;
  bool has_answered_ = false;  // a round has completed on the current connection
  bool can_log_out_ = true;

  Round round_;
  std::size_t asked_ = 0;
};

}  // namespace azimuth
