// A call is one request to one server, with its reply. A client's command makes one call, or one
// for each key or shard that it is split over. Owned by one worker.
//
// The "home server" is the primary that azimuth uses for logins and for commands without keys.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "proxy/data/recovery/scripts.h"
#include "proxy/shards/joins.h"
#include "router/route.h"
#include "router/slots.h"

namespace azimuth::shards {

// Decrements a count of outstanding requests. Aborts at 0, because an underflow would make the
// client wait for ever.
void count_down(std::unsigned_integral auto& outstanding) {
  AZIMUTH_CHECK(outstanding != 0);
  --outstanding;
}

class Pipeline;
struct Call;
struct Server;

// The kind of connection that a call takes. kOwn must stay last, because the values before it index
// an array of shared connections.
enum class Via : uint8_t {
  kShared,
  kBulk,  // Carries the kShared calls of heavy clients (data/connections/load.h).
  // A RESP3 connection that reports changes of the keys that were read on it (waiter.h).
  kNotifying,
  kQuestions,  // For azimuth's own queries, which must not wait behind a paused write (copies.h).
  kReplica,    // A READONLY connection to a replica (read_router.h).
  // Carries the kReplica calls of heavy clients, under the proofs of the kReplica connection.
  kReplicaBulk,
  // A connection for PUBLISH at the home server. It is abandoned soon after the home server
  // changes.
  kPublish,
  kOwn,  // A connection dedicated to one client.
};
constexpr bool is_bulk(Via via) { return via == Via::kBulk || via == Via::kReplicaBulk; }
constexpr bool leads_to_replica(Via via) {
  return via == Via::kReplica || via == Via::kReplicaBulk;
}

// A callback that receives a command's reply instead of the client. `last` is the command's last
// call.
using Then = std::function<void(const Call& last, std::string_view reply)>;

// The properties of a call that are set when its command creates it.
struct CallTerms {
  // As `slot`, this value lets the call go to any primary.
  static constexpr uint16_t kNoSlot = kSlotCount;

  const CommandRow* row = nullptr;
  // Combines the replies of a split command. Read from the command's last call.
  Join join = nullptr;
  uint32_t start_us = 0;
  uint32_t queued = 0;      // For a transaction, the number of replies that precede EXEC's reply.
  uint32_t scan_state = 0;  // For HSCAN, SSCAN and ZSCAN, the value of ScanRequest::state.
  uint16_t slot = kNoSlot;
  Via via = Via::kShared;
  bool last = true;     // This is the last call of its command.
  bool writes = false;  // The call must not be resent if it may have run (invariant I6).
  bool blocks = false;
  bool silent = false;     // The reply is dropped, as after CLIENT REPLY OFF.
  bool untracked = false;  // CLIENT CACHING NO is sent before the call (tracker.h).
  bool pinned = false;     // The call is sent once to `server`, and follows no redirect.
  bool keyless = false;    // The call may affect any slot of its shard.
  // The call is a PUBLISH. It goes to the home server, because clients subscribe there and the
  // reply counts only that server's subscribers.
  bool publishes = false;
  bool replica_may_answer = false;
  // The call has several keys. During a slot migration, a server may refuse the call but still
  // serve a later call for one of those keys.
  bool several_keys = false;
  // The call does not follow ASK, but waits until its whole slot has moved.
  bool awaits_move = false;
  // The reply is withheld until the shard's replicas have the data that the call read or wrote.
  bool held = false;
};

// The state of a call in progress. A call is "bounced" if it was refused or lost, and waits to be
// resent (retries.h).
struct CallProgress {
  enum class State : uint8_t { kSent, kBounced, kAnswered };

  Pipeline* pipeline = nullptr;  // null: nobody waits for the reply
  Call* next = nullptr;          // The next call in the pipeline.
  // The server that last got the call. If `asking` or `pinned` is set, the call must go there.
  Server* server = nullptr;
  // The time at which a server answered this `held` call, on the clock of monotonic_ns(); 0 until
  // then.
  uint64_t answered_ns = 0;
  State state = State::kSent;
  bool suspect = false;    // The call may have ended its last connection (redis/disposition.h).
  bool tried = false;      // The call was sent again although it was a suspect.
  bool reread = false;     // The `held` read was sent again because its primary was lost.
  bool asking = false;     // ASKING is sent before the call.
  bool migrating = false;  // The call got ASK or TRYAGAIN, so its slot is migrating key by key.
  // The blocked call was woken because its stream was gone. The stream may only have migrated.
  bool unblocked = false;
  // The call is likely to be refused again, so it is retried without the later calls for its slot.
  bool probing = false;
  bool refused = false;  // No server has accepted the call.
  // `reply` is an error from azimuth, which has given up on the call (data/recovery/loss.h).
  bool lost = false;
  // The call was rerouted from a replica to the primary, where it may be queued behind later calls.
  bool second_choice = false;
  bool unwanted = false;     // the replica's reply is dropped, and the primary asked
  bool slot_learnt = false;  // `slot` was taken from a redirect, because the keys were unknown.
};

struct Call : CallTerms, CallProgress {
  std::string request;
  std::string reply;
  // An error reply that looks like the server's refusal (such as -MOVED), but could be the return
  // value of the call's script. While this is set, the call is resent without its script. If the
  // server refuses that request too, the error was the server's.
  std::string doubted;
  // The scripts that the call runs by SHA, which must be loaded at the server first.
  std::vector<ScriptCache::Body> scripts;
  Then then;  // Only the callback of a command's last call is run.

  // Whether the reply goes to the client unchanged.
  bool plain() const { return last && join == nullptr && !then; }
  bool is_exec() const { return row->handling == Handling::kExec; }
  bool changes_data() const {
    return writes && (has_flag(*row, kWrite) || is_script(*row) || is_exec());
  }
  bool shows_data() const {
    return via != Via::kNotifying && (has_flag(*row, kReadonly) || is_exec());
  }
};

// One client's calls in the order of its requests, and the memory that they take.
class CallList {
 public:
  bool empty() const { return front_ == nullptr; }
  Call* front() const { return front_; }
  Call* back() const { return back_; }
  // Returns the first call that pass_open() has not passed, or null. All earlier calls are
  // answered.
  Call* open() const { return open_; }
  size_t request_bytes() const { return request_bytes_; }
  size_t reply_bytes() const { return reply_bytes_; }

  void push(Call& call) {
    (empty() ? front_ : back_->next) = &call;
    back_ = &call;
    if (open_ == nullptr) open_ = &call;
    request_bytes_ += sizeof(Call) + call.request.size();
  }
  void pass_open() { open_ = open_->next; }
  Call& pop() {
    request_bytes_ -= sizeof(Call) + front_->request.size();
    reply_bytes_ -= front_->reply.size();
    return *std::exchange(front_, front_->next);
  }
  void add_to_reply(Call& call, std::string_view bytes) {
    call.reply.append(bytes);
    reply_bytes_ += bytes.size();
  }
  void set_reply(Call& call, std::string_view reply) {
    reply_bytes_ += reply.size() - call.reply.size();
    call.reply = reply;
  }

 private:
  Call* front_ = nullptr;
  Call* back_ = nullptr;
  Call* open_ = nullptr;
  size_t request_bytes_ = 0;
  size_t reply_bytes_ = 0;
};

// Reuses finished calls together with their buffers, so that a request allocates nothing.
class CallPool {
 public:
  // Returns a blank call, which the caller must later pass to give().
  Call& take() {
    if (free_.empty()) return *new Call;
    Call* const call = free_.back().release();
    free_.pop_back();
    return *call;
  }
  void give(Call& call) {
    std::unique_ptr<Call> owned(&call);
    if (free_.size() >= kCallsMax || call.request.capacity() + call.reply.capacity() > kBytesMax) {
      return;
    }
    static_cast<CallTerms&>(call) = {};
    static_cast<CallProgress&>(call) = {};
    call.request.clear();
    call.reply.clear();
    call.doubted.clear();
    call.scripts.clear();
    call.then = nullptr;
    free_.push_back(std::move(owned));
  }

 private:
  static constexpr size_t kCallsMax = 8192;
  static constexpr size_t kBytesMax = 2048;

  std::vector<std::unique_ptr<Call>> free_;
};

}  // namespace azimuth::shards
