// With these notes, a node that reads at another member's replica asks for that member's read lease
// (health/replication/read_leases.md). A question precedes each batch of reads that needs a lease.
// The member answers at once, so the answer arrives before Redis's reply to the batch's gate.
//
// Invariant: a batch is judged by the answer to its own question. Older releases ignore the
// question, and count as exempt. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "conf/read_lease.h"

namespace azimuth {

// Returns the epoch that a question names, or nothing for any other note.
std::optional<std::uint64_t> decode_lease_question(std::string_view note);
std::string lease_answer(ReadLease lease);

// The open questions of one stream of reads.
class LeaseQuestions {
 public:
  // Returns the note to send, once all reads of the batch have begun. `gates_owed` counts the
  // unanswered gates, including the batch's own. `provable` says whether that gate shows how far
  // the replica was before the reads. If not, a lease counts as refused.
  std::string ask(std::uint64_t epoch, std::uint64_t gates_owed, bool provable);
  // Returns true if `note` was an answer.
  bool on_note(std::string_view note);
  // Call for each gate's reply. Returns the lease for its batch, or nothing if none was asked for.
  std::optional<ReadLease> on_gate();
  // Call when the stream has ended.
  void clear() { open_.clear(); }

 private:
  struct Open {
    std::uint64_t gate = 0;
    bool provable = false;
    std::optional<ReadLease> answer;
  };
  std::deque<Open> open_;
  std::uint64_t gates_answered_ = 0;
};

}  // namespace azimuth
