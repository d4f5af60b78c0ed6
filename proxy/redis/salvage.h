// Finds the requests that may be sent a second time (disposition.h): after their connection was
// lost, or after Redis refused them without running them.
//
// Invariant (I6): a write that may have run is never among them. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/redis/request_queue.h"

namespace azimuth {

// A request that has left its queue. Either `bytes` are to be sent again, or the entry is
// answered().
struct Salvaged {
  Entry entry;
  std::string bytes;
  bool lost = false;        // the entry got its error from this loss, and not earlier
  bool unfinished = false;  // `bytes` are only what has arrived of the request so far
};

struct SalvageRules {
  bool transactions = false;  // a transaction that was not executed may be sent again
  bool last_streams = false;  // the last request has not arrived whole from its client
  bool handed_over = false;   // a switchover ends the connection, which counts against no request
  uint32_t now_us = 0;
  // False at a replica, which is given up for many reasons that have nothing to do with a request.
  bool at_primary = true;
  bool shared = false;               // after a break, each suspect gets a connection of its own
  uint64_t unheard_ms = UINT64_MAX;  // time since Redis last sent something on this connection
  // How long a primary may be silent before the cluster replaces it. Unset if azimuth does not
  // decide on failovers.
  std::optional<uint64_t> silence_ms_max = {};
  // Whether a client reads at the primary only because its replica has no read lease.
  std::function<bool(ClientRef)> lacks_lease = [](ClientRef) { return false; };
};

// Empties the queue of a lost connection. Returns the clients' requests in their order.
std::vector<Salvaged> salvage(RequestQueue& queue, const SalvageRules& rules);

// `replies` answer all outstanding requests of one client, and some are refusals. Returns the index
// from which every request can be sent again in order; replies.size() if none can. A transaction is
// sent again whole or not at all.
size_t first_to_resend(std::span<const Reply> replies,
                       const std::function<bool(const Reply&)>& is_refusal);

// Returns the EVAL, EVALSHA or FCALL `request` with an empty script. A server refuses the result
// whenever it would refuse the original, but an accepted empty script runs nothing.
std::string without_script(std::string_view request);

// The part of an open transaction that the client has had replies to. If Redis refuses a later
// command, the transaction can only be tried again from its MULTI.
class TransactionLog {
 public:
  explicit TransactionLog(CopyBudget& budget) : copies_(budget) {}
  TransactionLog(const TransactionLog&) = delete;
  TransactionLog& operator=(const TransactionLog&) = delete;
  ~TransactionLog() { clear(); }
  void swap(TransactionLog& other) noexcept;

  // Call when the client has got the reply to the oldest request of `queue`. `type` is the reply's
  // first byte. The log takes over the queue's copy, so it needs no further room in the budget.
  void note(RequestQueue& queue, char type);
  void clear();
  // Whether a transaction is open, and the log holds all of its answered commands.
  bool complete() const { return !entries_.empty(); }
  size_t bytes_held() const { return entries_.capacity() * sizeof(Entry) + copies_.bytes_held(); }
  // Empties the log and returns its requests for replay. The entries are silent, because the client
  // must not get their replies twice. The MULTI gets `must_pass`, because the client believes that
  // its commands are queued.
  std::vector<Reply> take();

 private:
  std::vector<Entry> entries_;
  RequestCopies copies_;
};

}  // namespace azimuth
