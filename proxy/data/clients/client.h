// One client connection: its socket, its session, and what it has sent but not been answered.
//
// A waiting client is not read, so TCP passes the pressure on to it. Only a client with deferred
// reads is read a little further (router/read_deferral.h).
//
// Large because it is one packed record: an idle client takes about 0.4 KiB and no allocation, and
// parts of their own would cost padding and pointers. Owned by one worker, through Clients.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "proxy/base/buffer.h"
#include "proxy/base/scopes.h"
#include "proxy/data/connections/load.h"
#include "proxy/data/connections/role.h"
#include "proxy/net/wire.h"
#include "proxy/redis/blocked_command.h"
#include "proxy/redis/entry.h"
#include "proxy/redis/transaction_state.h"
#include "router/read_deferral.h"
#include "session/pubsub.h"
#include "session/request_framer.h"
#include "session/sentinel.h"
#include "session/session.h"

namespace azimuth {

class DedicatedUpstream;
class Front;
class Upstream;
class Worker;
struct Client;
struct Identity;
struct PreparedChange;
struct Ticket;
struct UserBatch;

// Why a client is parked (parking.h).
enum class Wait : uint8_t {
  kNone,
  // Its next request waits for:
  kDrain,      // all of its outstanding replies
  kOutput,     // the client itself, which has to read its replies
  kRoom,       // room in an upstream's queue
  kReplica,    // a replica: a connection to it, or its reaching the session's floor
  kEpoch,      // this node's learning of a token's epoch
  kPace,       // the end of its writes' delay (write_pace.h)
  kTurn,       // the loop's next turn
  kLoginRule,  // Redis's word on whether it needs AUTH (login_rule.h)
  kBearer,     // the check of its REST token, or its turn to have that checked
  kMonitors,   // the other nodes, which are to write MONITOR's lines (monitors.h)
  kBatch,      // the spreading of its pipelined changes of users
  kPublish,    // subscribers that are moving to another shard
  kSubscribe,  // an earlier SUBSCRIBE of its session (pending_subscriptions.h)
  // Its present command waits for:
  kAnswer,   // the answer to a question that was asked for it
  kBlocked,  // the reply to BLPOP or the like; the command ends if the client leaves
  // Nothing more is read:
  kLeaving,  // it is disconnected on a later tick (loss.h)
};

// Only park() changes it.
class WaitState {
 public:
  bool operator==(Wait reason) const { return reason_ == reason; }
  bool operator==(const WaitState&) const = default;

 private:
  friend Ticket park(Client& client, Wait reason);
  Wait reason_ : 8 = Wait::kNone;
  uint32_t number_ : 24 = 0;  // tells one wait from the next; it wraps
};

// The replies that one client is owed: how many, and by which connection.
//
// Invariant (I7): one connection owes them all, and it answers in order. So a request that must go
// elsewhere, or that azimuth answers itself, waits until nothing is owed.
class OwedReplies {
 public:
  uint32_t count() const { return count_; }
  bool any() const { return count_ != 0; }
  // Null if nothing is owed, or if Refusals or the client's shards::Pipeline keep the order.
  Upstream* upstream() const { return any() ? upstream_ : nullptr; }
  // The same, and afterwards the connection that answered last. That may close with this turn.
  Upstream* latest() const { return upstream_; }
  // Whether a request on `upstream` would keep the order.
  bool allows(const Upstream* upstream) const { return !any() || upstream_ == upstream; }

  // Aborts unless allows(upstream).
  void add(Upstream* upstream, uint32_t requests = 1) {
    AZIMUTH_CHECK(allows(upstream));
    upstream_ = upstream;
    count_ += requests;
  }
  // Aborts if fewer are owed. Redis cannot cause that: a reply is counted only for a queued
  // request, and a reply without a request ends its connection.
  void on_answered(uint32_t replies = 1) {
    AZIMUTH_CHECK(replies <= count_);
    count_ -= replies;
  }
  // Every request must follow, in order, so only reroute() calls this.
  void move_to(Upstream* upstream) { upstream_ = upstream; }
  // `upstream` has given all of its replies, and may close.
  void forget(const Upstream* upstream) {
    if (upstream_ == upstream) upstream_ = nullptr;
  }
  // The replies will never come, and the client is to be disconnected.
  void write_off() { *this = {}; }

 private:
  Upstream* upstream_ = nullptr;
  uint32_t count_ = 0;
};

inline constexpr uint8_t kNoSeat = UINT8_MAX;

// What CLIENT LIST counts for each client.
enum class Total : uint8_t { kCommands, kBytesIn, kBytesOut };
using Totals = std::array<uint32_t, 3>;

// Bytes that were received and not yet dispatched.
struct Input {
  std::string bytes;
  size_t offset = 0;     // the requests in front of it are dispatched
  bool scanned = false;  // `cursor` is at the end of `bytes`, inside a partial request
  RequestCursor cursor;
};

// A request that is too large to gather, and passes to the client's own connection piece by piece.
struct RequestStream {
  RequestCursor cursor;
  uint64_t heard_ms = 0;  // when the last piece came
};

// Requests that Redis has refused for now, and the replies behind them (refusals.h).
struct Refused {
  uint32_t since_us = 0;      // when the first of them came, by the worker's clock
  uint32_t refused_us = 0;    // when Redis first refused one, which may be a slow command later
  uint64_t due_ms = 0;        // when they are sent again; 0: replies are still to come
  Role role = Role::kWrites;  // of the connection that refused
  std::shared_ptr<const Identity> identity;  // likewise; null: it was the one that judges logins
  size_t bytes = 0;                          // of memory
  std::vector<Reply> replies;                // empty: they have been sent again
  // Copied from the client's own connection, which may close before a blocking command is resent.
  BlockedCommand blocked;
};

// The rest of a command, which runs when the answer to its question has come. If Redis is lost,
// `reply` is an error of azimuth's.
using Continuation = std::function<void(const std::string& reply)>;

// The state that most clients never need.
struct ClientExtra {
  // Of a command that waits for an answer (command/forwarding.h).
  Continuation then;  // takes Redis's reply
  std::string kept;   // the client's own request, as RESP
  // Answers for a request that is dispatched again, by who has asked what.
  std::map<std::pair<const Identity*, std::string>, std::string> heard;
  uint32_t heard_for = 0;                    // that request's number, by Total::kCommands
  std::shared_ptr<PreparedChange> prepared;  // what the leader says of an ACL or CONFIG command
  std::shared_ptr<UserBatch> batch;          // pipelined changes of users that are not spread yet
  // When it first changed users or settings of servers that azimuth does not control; 0: never.
  uint64_t configured_ms = 0;
  uint16_t reads_behind_loss = 0;  // of its socket, that may still bring such writes (loss.h)
  uint32_t untold_losses = 0;      // its uncertain writes whose errors are still queued
  uint64_t stranded_ms = 0;    // since when its read waits for a replica in a cut; 0: it does not
  bool awaited_lease = false;  // its next read has found its replica without a read lease
  bool lacks_lease = false;    // see Client::lacks_lease()
  // About the open transaction.
  std::string login_in_multi;   // its last AUTH or HELLO AUTH
  bool ask_after_exec = false;  // it may change the protocol or the name
  bool ask_name = false;        // it may change the name
  bool subscribes = false;      // it has a SUBSCRIBE or one of its kin, other than the following
  bool unsubscribes = false;    // it has an UNSUBSCRIBE that has one confirmation and no effect
  bool changes_users = false;   // it, or an earlier one, may change who can log in

  SentinelOpening sentinel_opening = SentinelOpening::kNone;
  Subscriptions subscriptions;
};

struct Client {
  Wire wire;
  Front* front = nullptr;
  Identity* identity = nullptr;
  DedicatedUpstream* dedicated = nullptr;  // its own connection, while it needs one
  std::unique_ptr<Input> input;
  std::unique_ptr<OutQueue> output;
  std::unique_ptr<RequestStream> stream;
  std::unique_ptr<ClientExtra> extra_;
  std::unique_ptr<Refused> refused;
  const char* span = nullptr;  // replies in the worker's receive block, to be sent this turn
  size_t unread = 0;           // bytes of `output` that OutputBufferLimit has counted
  uint64_t id = 0;
  uint64_t awaited = 0;  // the offset that the present read must reach, if it has `waited`
  ClientRef self;
  [[no_unique_address]] OwedReplies owed;  // the next member lies in its padding
  uint32_t span_size = 0;
  TransactionState transaction;
  uint32_t created_s = 0;
  uint32_t active_s = 0;
  uint32_t paced_bytes = 0;  // of writes that may go now, because their delay is over
  uint32_t batch = 0;        // the last BatchTag that it was part of
  ReadDeferral deferral;     // brings its reads back from the primary to a replica
  uint32_t sightings = 0;    // Replica::generation() when its floor last covered all it had seen
  WaitState wait;
  Session session;
  std::shared_ptr<Scope> scope;  // the floor that it shares with other connections, if any
  uint16_t last_command = UINT16_MAX;
  uint8_t listener = 0;    // index into Settings::listen
  uint8_t seat = kNoSeat;  // of the replica that it has read at since the primary last answered it
  uint8_t mixed_credit = 0;  // reads that are to go with the writes, since it pipelines both

  // The socket.
  bool reading : 1 = false;
  bool heard : 1 = false;       // it has sent something
  bool want_write : 1 = false;  // it was full
  bool bulky : 1 = false;       // a large body has just passed, so the next may be large, too
  bool hung_up : 1 = false;     // the client has closed its side; requests may still be unread
  bool eof : 1 = false;         // nothing more will be read, but replies are owed
  bool close_after_flush : 1 = false;
  bool closing : 1 = false;
  bool corked : 1 = false;       // its replies stay queued until Clients::uncork()
  bool translated : 1 = false;   // its front rewrites the replies
  bool wrote : 1 = false;        // it has sent a command that may write
  bool behind_loss : 1 = false;  // a write is uncertain, so those behind it must not run (loss.h)
  bool popped : 1 = false;       // its last blocking pop gave it an element (drain.h)
  // Membership in the lists of Clients.
  bool dirty : 1 = false;
  bool resuming : 1 = false;
  // Its own connection.
  bool opaque : 1 = false;          // SYNC, a transaction that subscribes: replies pass unread
  bool keep_dedicated : 1 = false;  // has state that azimuth does not track
  bool redirected_to : 1 = false;   // a CLIENT TRACKING has named it as its target
  bool nameless : 1 = false;        // may be logged in as another user than `identity` says
  bool undecided : 1 = false;       // it is not known yet whether AUTH is needed (login_rule.h)
  // Its floor (floors.h).
  bool tagged : 1 = true;       // covers all that the client has done at the primary
  bool joint : 1 = false;       // `scope` shares the notices of losses too, not only a floor
  bool unplaced : 1 = false;    // an outstanding reply will get no position
  bool lost_floor : 1 = false;  // a failover lost it, and the client has not been told
  bool superseded : 1 = false;  // a merge brought it back, but perhaps not all of its writes
  bool waited : 1 = false;      // the present read has waited for it once already
  bool stateless : 1 = false;   // it comes and goes with each request (Floors::begin_request)

  Totals totals{};  // the low 32 bits; Clients has the others
  Load load;        // whether it needs a bulk connection
  // SubscriptionBoard::latest() when its last input was read.
  uint32_t subscriptions_seen = 0;

  ClientExtra& extra() {
    if (!extra_) extra_ = std::make_unique<ClientExtra>();
    return *extra_;
  }
  // Whether its reads go to the primary because its replica has no read lease. The first request
  // after a drain decides this, also for the reads that follow it on its connection.
  bool lacks_lease() const { return extra_ && extra_->lacks_lease; }
  // Its own connection has state in Redis that must last from one command to the next.
  bool holds_state() const {
    return transaction.active() || session.subscribed || session.monitoring || session.tracking ||
           opaque || keep_dedicated || redirected_to;
  }
  bool takes_input() const { return wait == Wait::kNone || deferral.active(); }
  // It must keep its own connection: that has state, or may until a reply says otherwise.
  bool pinned() const { return holds_state() || transaction.ending(); }
  bool last_was(CommandId command) const { return last_command == static_cast<uint16_t>(command); }
  // Its present command goes on when an answer has come.
  bool awaits_answer() const { return wait == Wait::kAnswer || wait == Wait::kBlocked; }
  size_t output_size() const { return span_size + (output ? output->size() : 0); }
  // A request of its own has not been answered, or a reply has not left.
  bool is_owed() const {
    return owed.any() || output_size() != 0 || want_write || wait != Wait::kNone || resuming;
  }
};

}  // namespace azimuth
