// Handles a transaction that is sent from MULTI to EXEC as one request on a shared connection
// (data/transactions.md). Interprets its replies, and decides when other clients' requests may
// follow. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/redis/request_queue.h"

namespace azimuth {

// What the replies to a transaction say, up to the beginning of EXEC's reply.
struct TransactionHead {
  enum class Outcome : uint8_t {
    kUnfinished,  // too few bytes have come to tell
    kExecuted,
    kAborted,   // nothing has run
    kNotBegun,  // MULTI was refused, so the commands have run one by one
    kLeftOpen,  // EXEC was refused, and Redis may go on queueing commands
  };
  Outcome outcome = Outcome::kUnfinished;
  std::string_view error;  // the first error, with its line end; empty if there is none
  uint32_t refused = 0;    // the index of that error's command; 0 is MULTI
};
// `bytes` begin with MULTI's reply. `commands` counts MULTI and EXEC, too.
TransactionHead read_transaction_head(std::string_view bytes, uint32_t commands);

// Returns the error if the command or transaction has failed as a whole, and empty otherwise. The
// result points into `reply`.
std::string_view error_in(const Entry& entry, std::string_view reply);
inline std::string_view error_in(const Reply& reply) { return error_in(reply.entry, reply.text); }
// Returns the reply that fails the request with `error`. A transaction gets the error at its EXEC.
std::string failing_with(const Entry& entry, std::string error);
// The id of the transaction's command at `index`; that of EXEC if `request` is empty.
uint16_t command_in_transaction(std::string_view request, uint32_t index);

// EXEC may be renamed at one server and not at another. So on each socket, clients' requests after
// the first transaction wait until the server has shown that EXEC works.
class ExecCheck {
 public:
  void on_queued() { pending_ = !passed_; }
  void on_passed() {
    passed_ = true;
    pending_ = false;
  }
  // Whether a transaction may be holding later requests back.
  bool pending() const { return pending_; }
  // Returns the byte offset in the queue up to which requests may be sent. Call only while
  // pending(). Clears pending() if no transaction is queued.
  uint64_t send_limit(RequestQueue& queue);

 private:
  bool passed_ = false;
  bool pending_ = true;  // a new socket may find transactions in the queue
};

}  // namespace azimuth
