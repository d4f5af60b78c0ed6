// One client's outstanding calls, in the order of its requests. They travel on several connections
// at once, and each reply waits here until those in front of it have left (I7).
//
// Connections only record what has happened. All that reaches the client happens in advance(), at
// the end of the turn. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "proxy/shards/connection_pool.h"
#include "proxy/shards/retries.h"
#include "proxy/shards/slot_fences.h"
#include "router/extra_commands.h"
#include "router/route.h"

namespace azimuth::shards {

class Pipeline {
 public:
  Pipeline(Shards& shards, Client& client);
  ~Pipeline();
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  ClientConnections& connections() { return connections_; }
  const ClientConnections& connections() const { return connections_; }
  Account& account() const { return connections_.account(); }
  SlotFences& fences() { return fences_; }
  bool empty() const { return calls_.empty(); }
  size_t bytes_held() const {
    return calls_.request_bytes() + calls_.reply_bytes() + connections_.fieldset_bytes();
  }
  // No reply is kept here, or has reached the client in part.
  bool between_replies() const { return calls_.reply_bytes() == 0 && !torn_; }
  // Its last call is a PUBLISH, and so are all in front of that.
  bool only_publishes() const { return !empty() && calls_.back()->publishes; }

  // --- a command: each `_or_wait` returns true if it may go on, and else makes the client wait
  // Must precede a command's first call.
  bool room_or_wait();
  // Must precede a call with keys (slot_fences.h).
  bool unfenced_or_wait(uint16_t slot, bool writes, bool replica_may_answer = false);
  // Must precede a call with a row of this set (may be null), which a server's restart replaces.
  bool keeps_rows_or_wait(const ExtraCommands* rows);
  // The caller fills the call in, and passes it to send().
  Call& make(const CommandRow& row, uint16_t slot, std::string_view request);
  void send(Call& call);
  // Hands a call of this pipeline to a connection: at first by send(), and again if it bounces.
  void launch(Call& call);
  // A reply of azimuth's own, which takes its turn.
  void answer(std::string_view reply);
  // Ends a command that has set the client's wait to kAnswer or kBlocked.
  void finish(std::string_view reply);

  // --- called by connections
  void on_piece(Call& call, std::string_view bytes);
  // `queue_error`: why a transaction's command was not queued; else empty.
  void on_reply(Call& call, std::string_view queue_error);
  void on_lost(Call& call, bool may_have_run);
  // The connection's server has refused the login.
  void on_shut_out(Call& call, const ShardConnection& connection);
  // Whether more of this call's reply should be read now (I8).
  bool has_room_for(const Call& call) const;

  // Passes on the replies whose turn has come, and sends bounced calls again if they are due.
  void advance();
  // Has advance() called at the end of the turn.
  void mark_dirty();
  // The client has gone. Its calls are given up when the object is destroyed.
  void abandon();

 private:
  bool is_torn(const Call& call) const { return torn_ && &call == calls_.front(); }
  void append(Call& call);
  void on_replica_reply(Call& call);
  void ask_primary(Call& call, Reason why);
  void pass_command(Call& last);
  void pass_partial();

  Shards& shards_;
  Client& client_;
  CallList calls_;
  ClientConnections connections_;
  SlotFences fences_;
  Retries retries_;
  std::shared_ptr<const ExtraCommands> rows_;
  uint32_t sent_ = 0;        // calls that are at a server
  uint32_t version_ = 0;     // of Servers, when the first outstanding call left
  size_t passed_bytes_ = 0;  // of the front call's reply, while it is torn
  bool torn_ = false;        // the client has got part of the front call's reply
  bool dirty_ = false;
  bool gone_ = false;
};

}  // namespace azimuth::shards
