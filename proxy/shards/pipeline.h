// One client's outstanding calls, in the order of its requests. They travel on several connections
// at once, and each reply waits here until those in front of it have left (I7).
//
// A call that a server turns away has *bounced*. Until it is answered the client sends nothing new,
// and it is sent again only when all other calls are back, so that a slot's calls run in order.
//
// Connections only record what has happened. All that reaches the client happens in advance(), at
// the end of the turn. Owned by one worker.
//
//   pipeline.cpp         calls out, replies in order
//   pipeline_retry.cpp   redirects and losses
//   pipeline_copies.cpp  reads at replicas, and replies that wait for them
//   newer.cpp            commands outside the table, and state on own connections
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/data/client.h"
#include "proxy/shards/connection_pool.h"
#include "router/extra_commands.h"
#include "router/route.h"

namespace azimuth::shards {

class Tracker;

// The requests by which a client has prepared HIMPORT's fieldsets, by the fieldsets' names.
using Fieldsets = std::map<std::string, std::string>;
// About the memory that they take.
size_t bytes_of(const Fieldsets& fieldsets);

class Pipeline {
 public:
  Pipeline(Shards& shards, Client& client) : shards_(shards), client_(client) {}
  ~Pipeline();
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  bool empty() const { return front_ == nullptr; }
  size_t bytes_held() const { return request_bytes_ + reply_bytes_ + kept_.fieldset_bytes; }
  // No reply is kept here, or has reached the client in part.
  bool between_replies() const { return reply_bytes_ == 0 && !torn_; }
  // Valid after room_or_wait() or follow_login().
  Account& account() const { return *account_; }
  // Takes the account of the client's present login. Nothing may be outstanding.
  void follow_login();
  bool shares_connections() const { return !alone_ && tracker_ == nullptr; }
  // Its last call is a PUBLISH, and so are all in front of that.
  bool only_publishes() const { return !empty() && back_->publishes; }
  // Some of its calls for the slot are at a replica. kNoSlot stands for any.
  bool reads_at_replica(uint16_t slot) const;

  // --- a command: each `_or_wait` returns true if it may go on, and else makes the client wait
  // Must precede a command's first call.
  bool room_or_wait();
  // Must precede a call with keys. While a slot moves, a call with several keys may be told to try
  // again although later ones succeed. So it sets a fence, which only a read behind a read passes.
  // Reads at a replica are a fence for all but another read that a replica may answer.
  bool unfenced_or_wait(uint16_t slot, bool writes, bool replica_may_answer = false);
  void fence(const Call& call) { (call.writes ? write_fences_ : read_fences_) |= bit(call.slot); }
  // For a call whose slot is not known.
  void fence_all() { write_fences_ = UINT64_MAX; }
  bool all_fenced() const { return write_fences_ == UINT64_MAX; }
  // Must precede a call with a row of this set (may be null), which a server's restart replaces.
  bool keeps_rows_or_wait(const ExtraCommands* rows);
  // The caller fills the call in, and passes it to send().
  Call& make(const CommandRow& row, uint16_t slot, std::string_view request);
  void send(Call& call);
  // A reply of azimuth's own, which takes its turn.
  void answer(std::string_view reply);
  // Ends a command that has set the client's wait to kAnswer or kBlocked.
  void finish(std::string_view reply);

  // --- the client's own connections, which return to the pool when nothing is outstanding
  // Borrows one if need be. Null: the server is away.
  ShardConnection* own_connection(Server& server);
  const std::vector<ShardConnection*>& own_connections() const { return own_connections_; }
  // While there is a tracker, all calls take them, and they stay. There must be none yet.
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }
  // They stay while they hold state, such as watched keys.
  void keep_own_connections(bool keep) { kept_.connections = keep; }
  // Redis forgets their state.
  void close_own_connections();
  // Counts those that have ended.
  uint32_t own_connections_lost() const { return own_connections_lost_; }
  // The client reads too slowly to share connections. Its later calls take its own.
  void go_alone();
  // All later calls take them, they stay, and nobody else ever gets them; over REST, until nothing
  // is outstanding. Nothing may be outstanding now.
  void keep_apart() { alone_ = kept_.apart = true; }
  bool apart() const { return kept_.apart; }
  const Fieldsets& fieldsets() const { return kept_.fieldsets; }
  // Each own connection has them from now on. The one to `informed` has them already.
  void set_fieldsets(const Fieldsets& fieldsets, const Server& informed);

  // --- called by connections
  void on_piece(Call& call, std::string_view bytes);
  // `queue_error`: why a transaction's command was not queued; else empty.
  void on_reply(Call& call, std::string_view queue_error);
  void on_lost(Call& call, bool may_have_run);
  // The connection's server has refused the login.
  void on_shut_out(Call& call, const ShardConnection& connection);
  void on_own_connection_lost(ShardConnection& connection);
  // Whether more of this call's reply should be read now (I8).
  bool has_room_for(const Call& call) const;

  // Passes on the replies whose turn has come, and sends bounced calls again if they are due.
  void advance();
  // Has advance() called at the end of the turn.
  void mark_dirty();
  // The client has gone. Its calls are given up when the object is destroyed.
  void abandon();

 private:
  static uint64_t bit(uint16_t slot) { return uint64_t{1} << (slot % 64); }
  bool is_torn(const Call& call) const { return torn_ && &call == front_; }
  void append(Call& call);
  void launch(Call& call);
  void pass_command(Call& last);
  void pass_partial();
  void drop_through(const Call& last);
  void on_empty();

  // pipeline_retry.cpp
  void on_error(Call& call, std::string_view queue_error);
  void set_reply(Call& call, std::string_view reply);
  bool refuses_past_hold(Server& server, Transient refusal);
  bool fails_at_once(const Call& call) const;
  void fail(Call& call, const std::string& why);
  void bounce(Call& call);
  void give_up(Call& call, std::string_view reply, ErrorKind kind);
  void retry();
  void give_up_overtaken();
  void resend();

  // newer.cpp. False: the call cannot go to that slot.
  bool learn_slot(Call& call, uint16_t slot);

  // pipeline_copies.cpp
  void enter_underway(const Call& call);
  void leave_underway(const Call& call);
  bool drops_piece(Call& call);
  void on_replica_reply(Call& call);
  void ask_primary(Call& call, Reason why);
  bool needs_copies(const Call& call) const;
  void raise_floor(const Call& call);
  void on_primary_reply(Call& call);
  bool release(Call& call);

  Shards& shards_;
  Client& client_;
  std::shared_ptr<Account> account_;
  std::vector<ShardConnection*> own_connections_;
  Tracker* tracker_ = nullptr;

  // What lasts when nothing is outstanding.
  struct Kept {
    std::shared_ptr<const ExtraCommands> rows;
    Fieldsets fieldsets;
    size_t fieldset_bytes = 0;
    bool connections = false;  // keep_own_connections()
    bool apart = false;        // keep_apart()
  } kept_;

  Call* front_ = nullptr;
  Call* back_ = nullptr;
  Call* open_ = nullptr;  // all calls in front of it are answered
  size_t request_bytes_ = 0;
  size_t reply_bytes_ = 0;
  uint64_t read_fences_ = 0;  // a bit for each slot, modulo 64
  uint64_t write_fences_ = 0;
  uint32_t sent_ = 0;
  uint32_t bounced_ = 0;
  uint32_t at_replicas_ = 0;  // of those that are sent
  uint32_t version_ = 0;      // of Servers, when the first outstanding call left
  uint32_t own_connections_lost_ = 0;

  struct Trouble {
    uint64_t since_ms = 0;  // when a call bounced and none has been answered since; 0: no such call
    uint64_t due_ms = 0;    // of the next try
    uint32_t tries = 0;
  } trouble_;
  bool redirected_ = false;  // a call has bounced or was lost since the pipeline was last empty
  size_t passed_bytes_ = 0;  // of the front call's reply, while it is torn
  bool torn_ = false;        // the client has got part of the front call's reply
  bool alone_ = false;
  bool dirty_ = false;
  bool gone_ = false;
};

}  // namespace azimuth::shards
