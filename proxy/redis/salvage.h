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
  bool lost = false;  // it is this loss that has answered the entry
};

struct SalvageRules {
  bool transactions = false;  // one that was not executed may be sent again
  bool last_streams = false;  // the last request has not arrived whole from its client
  uint32_t now_us = 0;
  bool at_primary = true;  // a slow read that a replica has run is yet to be tried at the primary
  uint64_t unheard_ms = UINT64_MAX;  // since Redis last sent something on this connection
  // The silence for which the cluster replaces a primary. Unset where others decide that.
  std::optional<uint64_t> silence_ms_max = {};
};

// Empties the queue of a lost connection. Returns the clients' requests in their order.
std::vector<Salvaged> salvage(RequestQueue& queue, const SalvageRules& rules);

// `replies` answer all outstanding requests of one client, and some are refusals. Returns the index
// from which every request can be sent again in order; replies.size() if none can. A transaction is
// sent again whole or not at all.
size_t first_to_resend(std::span<const Reply> replies,
                       const std::function<bool(const Reply&)>& is_refusal);

// The EVAL, EVALSHA or FCALL `request` with an empty script. A server refuses that for the same
// reasons, and otherwise has nothing to run.
std::string without_script(std::string_view request);

// The part of an open transaction that the client has had replies to. If Redis refuses a later
// command, the transaction can only be tried again from its MULTI.
class TransactionLog {
 public:
  // The client has got a reply of `type` to `request` (empty if no copy was kept).
  void note(const Entry& entry, char type, std::string_view request);
  void clear();
  // False: no transaction is open, or a part of it is missing.
  bool complete() const { return !entries_.empty(); }
  size_t bytes_held() const { return entries_.capacity() * sizeof(Entry) + bytes_.capacity(); }
  // Empties the log. The entries are silent, because the client must not get their replies twice.
  // The MULTI must pass, because the client takes its commands for queued.
  std::vector<Reply> take();

 private:
  std::vector<Entry> entries_;
  std::string bytes_;
};

}  // namespace azimuth
