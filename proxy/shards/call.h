// A call is one request to one server, with its reply. A client's command makes one call, or one
// for each key or shard that it is split over. Owned by one worker.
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
#include "proxy/data/scripts.h"
#include "proxy/shards/joins.h"
#include "router/route.h"
#include "router/slots.h"

namespace azimuth::shards {

// Lowers a count of outstanding requests. One that wrapped would make its client wait for ever.
void count_down(std::unsigned_integral auto& outstanding) {
  AZIMUTH_CHECK(outstanding != 0);
  --outstanding;
}

class Pipeline;
struct Call;
struct Server;

// The kind of connection that a call takes. kOwn stays last: the others are shared.
enum class Via : uint8_t {
  kShared,
  kNotifying,  // RESP3, and reports changes of the keys that were read on it (waiter.h)
  kQuestions,  // azimuth's own to a primary, which must not wait behind a paused write (copies.h)
  kReplica,    // to a replica, with READONLY (read_router.h)
  kPublish,    // to the home server, and given up soon after that has changed
  kOwn,        // the client's own
};

// Takes a command's reply in the client's place. `last` is the command's last call.
using Then = std::function<void(const Call& last, std::string_view reply)>;

// What the command says of its call.
struct CallTerms {
  static constexpr uint16_t kNoSlot = kSlotCount;  // any primary will do

  const CommandRow* row = nullptr;
  Join join = nullptr;  // of a split command's last call
  uint32_t start_us = 0;
  uint32_t queued = 0;      // of a transaction: the replies in front of EXEC's
  uint32_t scan_state = 0;  // of HSCAN and its kin: ScanRequest::state
  uint16_t slot = kNoSlot;
  Via via = Via::kShared;
  bool last = true;     // the command has no further call
  bool writes = false;  // it must not be sent again if it may have run (I6)
  bool blocks = false;
  bool silent = false;     // CLIENT REPLY OFF
  bool untracked = false;  // CLIENT CACHING NO goes in front of it (tracker.h)
  bool pinned = false;     // it goes to `server`, once, and is not redirected
  bool keyless = false;    // it may concern any slot of its shard
  bool publishes = false;  // it goes to the home server, where subscribers are counted
  bool replica_may_answer = false;
  bool several_keys = false;  // a slot that moves may turn it away, yet serve one of those keys
  bool awaits_move = false;   // it follows no ASK, but waits until its whole slot has moved
  bool held = false;  // its reply waits until the shard's replicas have what it saw
};

// What has become of the call so far.
struct CallProgress {
  enum class State : uint8_t { kSent, kBounced, kAnswered };

  Pipeline* pipeline = nullptr;  // null: nobody waits for the reply
  Call* next = nullptr;          // in the pipeline
  Server* server = nullptr;      // where it went last; with `asking` or `pinned`, where it must go
  uint64_t answered_ns = 0;      // of a held call, by monotonic_ns(); 0: no server has answered it
  State state = State::kSent;
  uint8_t stalls = 0;          // how many primaries it may have stalled (redis/disposition.h)
  bool asking = false;         // ASKING goes in front of it
  bool migrating = false;      // it has met a slot that moves key by key
  bool unblocked = false;      // it was woken because its stream had gone, perhaps only elsewhere
  bool probing = false;        // it may well be refused again, so it is tried alone of its slot
  bool refused = false;        // it has not reached a server that would run it
  bool lost = false;           // `reply` is azimuth's error about a loss (data/loss.h)
  bool second_choice = false;  // it came from a replica, so later calls may be in front of it
  bool unwanted = false;       // the replica's reply is dropped, and the primary asked
  bool slot_learnt = false;    // from a redirect, because its keys were not known
};

struct Call : CallTerms, CallProgress {
  std::string request;
  std::string reply;
  // A refusal that the script may have returned itself. Meanwhile the call asks without its script.
  std::string doubted;
  std::vector<ScriptCache::Body> scripts;  // that it runs by name, so the server must have them
  Then then;                               // of a command's last call

  // Its reply goes to the client as it is.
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
  // All calls in front of this one are answered. Null: all are.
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

// Finished calls keep their buffers, so that a request allocates nothing.
class CallPool {
 public:
  // The call must come back through give().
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
