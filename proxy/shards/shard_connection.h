// One connection to one server of the cluster, for one account. It writes calls in the
// order in which they were queued, and hands each reply to the call's pipeline.
//
// It never reconnects: when it ends, its calls return to their pipelines, which know where the
// slots are by then. Owned by one worker, through ConnectionPool.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/data/server_connection.h"
#include "proxy/shards/call.h"
#include "proxy/shards/copies.h"

namespace azimuth::shards {

class ClientConnections;
class ShardConnection;
class Shards;
struct Account;

// A request that no server refuses, and whose reply is a map.
inline constexpr std::string_view kFeedHello = "*2\r\n$5\r\nhellO\r\n$1\r\n3\r\n";

// Hears a connection that belongs to one client. It may close the connection in either callback.
class ConnectionListener {
 public:
  // A whole frame that answers no call: a push, the reply to say(), or anything on a feed.
  virtual void on_frame(ShardConnection& connection, std::string_view frame) = 0;
  virtual void on_closed(ShardConnection& connection) = 0;
  // A frame exceeds limits.client_output_bytes_max, so the connection is about to close.
  virtual void on_frame_too_large(size_t /*bytes*/) {}
  // The connection writes no call yet. The next say() makes it ask again.
  virtual bool holds_calls(const ShardConnection&) const { return false; }

 protected:
  ~ConnectionListener() = default;
};

class ShardConnection final : public ServerConnection {
 public:
  ShardConnection(Shards& shards, std::shared_ptr<Account> account, Server& server, Via via);

  Account& account() const { return *account_; }
  Server& server() const { return server_; }
  Via via() const { return via_; }
  // Redis's id for the connection; 0 unless it is ready.
  uint64_t client_id() const { return connector_.client_id(); }
  // The reply with which the server has refused the login; else empty.
  std::string_view refusal() const { return connector_.refusal(); }
  // The home server refuses that login, too, so its clients have to log in again.
  bool login_expired() const { return !refusal().empty() && !refused_only_here_; }
  // A feed speaks RESP3, carries no calls, and stays until its listener closes it.
  bool is_feed() const { return listener != nullptr && borrower == nullptr; }
  size_t outstanding() const { return unsent_.size() + sent_.size(); }
  size_t bytes_held() const { return sizeof *this + out_.bytes_held() + aside_.capacity(); }
  uint64_t made_ms() const { return made_ms_; }
  // When the server last sent something, or the connection was made or left its idle state.
  uint64_t heard_ms() const { return heard_ms_; }
  // The server has moved since. Whatever still answers on this connection may be another server.
  bool is_at_former_address() const { return made_ms_ < server_.moved_ms; }
  // The server has owed a reply for longer than a healthy one does.
  bool is_late(uint64_t now_ms) const;

  // Neither writes or fails at once: that happens in flush(), at the end of the turn.
  void send(Call& call);
  // A request of azimuth's own with one reply. It goes in front of the calls that are not written
  // yet. `then` gets the reply, or an empty text if the connection ends first.
  using OnReply = std::function<void(std::string_view reply)>;
  void say(std::string_view request, OnReply then = nullptr);
  void flush() override;
  // Makes a feed that of another account, as which the caller logs in next. False: it is not ready,
  // or a listener's login or the lack of a password is in the way.
  bool pass_to(const std::shared_ptr<Account>& account);

  // Reads again if the client that it has paused for has room now.
  void check_pause();
  void on_tick(uint64_t now_ms);
  // The object stays until the end of the turn.
  void close();

  // What Copies knows of the server of a kReplica connection.
  struct Replica {
    const Server* primary = nullptr;  // with which it is compared
    uint64_t since_ns = 0;            // when that began
    Proof proof;
    std::shared_ptr<void> comparison;  // of the user's rights (data/judge.h)
    uint64_t compare_at_ms = 0;
    bool readable = false;  // READONLY is in force, and the rights are the primary's
    bool denied = false;    // the last READONLY or INFO was refused
    bool asking = false;
  };
  std::unique_ptr<Replica> replica;
  std::function<void(std::string_view frame)> on_push;  // gets whole RESP3 pushes
  ClientConnections* borrower = nullptr;                // of a kOwn connection that is not idle
  ConnectionListener* listener = nullptr;
  bool single_use = false;  // it is not lent again

 private:
  void dial();
  void mark_dirty() override;
  void start_handshake() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void renew_login();
  void await_secret(const std::string& why) override;
  bool takes_login_reply(std::string_view frame);
  void settle_refusal();
  void stage(Call& call);
  void drop_abandoned();
  void on_readable() override;
  const char* consume(const char* p, const char* end);
  const char* consume_aside(const char* p, const char* end);
  void finish_front();
  void finish_said(std::string_view reply);
  bool has_calls() const { return outstanding() != said_.asked - said_.answered; }
  void fail(std::string_view why) override;

  Shards& shards_;
  std::shared_ptr<Account> account_;
  Server& server_;
  const Via via_;
  const uint64_t made_ms_;
  bool has_written_ = false;  // it has carried a write
  uint64_t paused_ms_ = 0;    // when it first paused for a slow client
  uint64_t refused_ms_ = 0;   // since when it waits for the home server's verdict on the login
  bool refused_only_here_ = false;

  Ring<Call*> unsent_;
  Ring<Call*> sent_;  // in `out_` or beyond, so they may have run; null stands for say()
  struct Said {
    uint64_t asked = 0, answered = 0;
    uint64_t login = 0;                               // `asked` at the last renew_login()
    std::list<std::pair<uint64_t, OnReply>> hearers;  // by the count of `asked`
  } said_;
  OutQueue out_{OutQueue::kLongTailBytes};
  std::set<std::weak_ptr<const std::string>, std::owner_less<>>
      scripts_;  // loaded by this connection

  ReplyCursor cursor_;
  std::string aside_;        // a partial frame that is not the front call's own reply
  uint32_t queued_ = 0;      // replies to the front call that came in front of its EXEC's
  std::string queue_error_;  // the first error among those
};

}  // namespace azimuth::shards
