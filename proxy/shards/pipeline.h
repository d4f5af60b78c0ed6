// One client's outstanding calls, in the order of its requests. They travel on several connections
// at once, and each reply waits here until all earlier replies have gone to the client (invariant
// I7).
//
// Callbacks from connections only record what has happened. Replies are written to the client in
// advance(), at the end of the event loop's iteration, through the worker's Output. Owned by one
// worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/data/clients/clients.h"
#include "proxy/data/clients/drain.h"
#include "proxy/shards/call.h"
#include "proxy/shards/connection_pool.h"
#include "proxy/shards/read_router.h"
#include "proxy/shards/retries.h"
#include "router/extra_commands.h"
#include "router/route.h"

namespace azimuth::shards {

// Keeps one client's calls for a slot from overtaking each other. Owned by its Pipeline.
//
// While a slot moves, a call with several keys may get TRYAGAIN although later calls succeed. So
// such a call sets a fence: later calls for its slot wait, unless both calls only read. A read at a
// replica also makes later calls wait, except reads that a replica may answer.
class SlotFences {
 public:
  SlotFences(ReadRouter& router, const Client& client) : router_(router), client_(client) {}

  bool admits(uint16_t slot, bool writes, bool replica_may_answer) const {
    if (reads_at_replica(slot) && (!replica_may_answer || spoiled(slot))) return false;
    return ((writes_ | (writes ? reads_ : 0)) & bit(slot)) == 0;
  }
  void fence(const Call& call) { (call.writes ? writes_ : reads_) |= bit(call.slot); }
  // Fences every slot, for a call whose slot is unknown.
  void fence_all() { writes_ = UINT64_MAX; }
  bool all_fenced() const { return writes_ == UINT64_MAX; }
  void lift() { reads_ = writes_ = 0; }

  // Whether calls for `slot` are outstanding at a replica. kNoSlot means any slot.
  bool reads_at_replica(uint16_t slot) const {
    return at_replicas_ != 0 && (slot == Call::kNoSlot || underway(slot).at_replica != 0);
  }
  // Causes the slot's outstanding replica reads to be repeated at the primary.
  void spoil(uint16_t slot) { underway(slot).spoiled = true; }
  bool spoiled(uint16_t slot) const { return underway(slot).spoiled; }
  // Count the outstanding calls of each slot. A call to a replica counts until its reply arrives. A
  // call to a primary counts until the client has the reply.
  void enter(const Call& call) {
    if (!router_.on()) return;
    if (call.via != Via::kReplica) return void(++underway(call.slot).at_primary);
    ++underway(call.slot).at_replica;
    ++at_replicas_;
  }
  void leave(const Call& call) {
    if (!router_.on() || call.row == nullptr) return;
    Underway& calls = underway(call.slot);
    if (call.via != Via::kReplica) {
      count_down(calls.at_primary);
    } else if (call.state == Call::State::kSent) {
      count_down(at_replicas_);
      AZIMUTH_CHECK(calls.at_replica != 0);
      if (--calls.at_replica == 0) calls.spoiled = false;
    }
  }

 private:
  static uint64_t bit(uint16_t slot) { return uint64_t{1} << (slot % 64); }
  Underway& underway(uint16_t slot) const { return router_.underway(client_, slot); }

  ReadRouter& router_;
  const Client& client_;
  // The slots that reads have fenced, as one bit for each slot number modulo 64.
  uint64_t reads_ = 0;
  uint64_t writes_ = 0;
  uint32_t at_replicas_ = 0;
};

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
  // True if no reply is buffered here, and no reply is partly written to the client.
  bool between_replies() const { return calls_.reply_bytes() == 0 && !torn_; }
  // Whether there are outstanding calls, and all of them are PUBLISH.
  bool only_publishes() const { return !empty() && calls_.back()->publishes; }
  // Whether any call has had to wait for replication since the pipeline was last empty.
  bool awaits_copies() const { return awaits_copies_; }

  // --- running a command
  // Each `_or_wait` method returns true if the command may go on, and otherwise makes the client
  // wait. Use room_or_wait() before a command's first call.
  bool room_or_wait();
  // Waits if SlotFences holds back calls for `slot`. Use before making a call with keys.
  bool unfenced_or_wait(uint16_t slot, bool writes, bool replica_may_answer = false);
  // Keeps `rows` alive while calls point into it. `rows` describes the commands learnt from the
  // server, and is replaced when the server restarts. It may be null. Use before making a call for
  // such a command.
  bool keeps_rows_or_wait(const ExtraCommands* rows);
  // Returns a new call, which the caller completes and passes to send().
  Call& make(const CommandRow& row, uint16_t slot, std::string_view request);
  void send(Call& call);
  // Hands a call of this pipeline to a connection. Used by send(), and for each retry.
  void launch(Call& call);
  // Queues a locally generated reply behind the replies to earlier commands.
  void answer(std::string_view reply);
  // Ends a command that has set the client's wait to kAnswer or kBlocked.
  void finish(std::string_view reply);
  // Call during shutdown for a client in Wait::kBlocked, to inspect or end its wait.
  WaitFound end_wait(EndWait how);

  // --- called by connections
  void on_piece(Call& call, std::string_view bytes);
  // Reports that the call's reply is complete. For a transaction, `queue_error` is the first error
  // that Redis gave while queuing the commands. Otherwise it is empty.
  void on_reply(Call& call, std::string_view queue_error);
  void on_lost(Call& call, bool may_have_run);
  // Reports that the call has failed because the server refused the connection's login.
  void on_shut_out(Call& call, const ShardConnection& connection);
  // Whether more of this call's reply should be read now (invariant I8).
  bool has_room_for(const Call& call) const;

  // Delivers the replies that are next in order, and resends refused or lost calls whose retry is
  // due.
  void advance();
  // Schedules advance() for the end of this loop iteration.
  void mark_dirty();
  // Reports that the client has gone. The outstanding calls are dropped when the pipeline is
  // destroyed.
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
  uint32_t sent_ = 0;     // The number of calls that await a server's reply.
  uint32_t version_ = 0;  // Servers::version() when the first outstanding call was sent.
  // How much of the front call's reply the client has, while `torn_` is set.
  size_t passed_bytes_ = 0;
  bool torn_ = false;  // the client has got part of the front call's reply
  bool awaits_copies_ = false;
  bool dirty_ = false;
  bool gone_ = false;
};

// Collects the replies that one client gets in a loop iteration, so that they leave in one write
// and without an allocation. All pipelines of a worker share one Output, which that worker owns.
class Output {
 public:
  explicit Output(Clients& clients) : clients_(clients) {}

  // Buffers a reply. Call flush() before anything else is written to any client. Both methods may
  // disconnect the client.
  void add(Client& client, std::string_view reply) {
    if (used_ + reply.size() > kBlockBytes) flush();
    if (reply.size() > kBlockBytes) return clients_.reply(client, reply);
    if (!block_.unique()) block_ = BlockRef(Block::make(kBlockBytes));
    std::memcpy(block_->data() + used_, reply.data(), reply.size());
    used_ += reply.size();
    client_ = &client;
  }
  void flush() {
    if (used_ != 0) clients_.deliver(*client_, block_, {block_->data(), std::exchange(used_, 0)});
    clients_.flush();
  }

  // Returns the combined reply of a split command whose calls run from `first` to `last`. The
  // result is valid until the next join().
  std::string_view join(const Call& first, const Call& last) {
    parts_.clear();
    for (const Call* each = &first; each != &last; each = each->next)
      parts_.emplace_back(each->reply);
    parts_.emplace_back(last.reply);
    joined_.clear();
    last.join(parts_, joined_);
    return joined_;
  }
  // Frees the buffers of join(), which may have grown large.
  void trim() {
    std::string().swap(joined_);
    std::vector<std::string_view>().swap(parts_);
  }

 private:
  static constexpr size_t kBlockBytes = 64 * kKiB;

  Clients& clients_;
  Client* client_ = nullptr;
  BlockRef block_;
  size_t used_ = 0;
  std::vector<std::string_view> parts_;
  std::string joined_;
};

}  // namespace azimuth::shards
