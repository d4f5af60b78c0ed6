// A connection for reads at a replica (replica.h). A "gate" is a ROLE before a batch of reads, and
// opens if the replica is fresh enough. For a user who may not run ROLE, azimuth runs ROLE under
// its own login, and that reply is a Stamp.
//
// Invariants: no reply reaches a client before the gate in front of it has opened (I4). Whenever
// the replica fails, the outstanding reads are resent to the primary, and clients notice nothing. A
// Stamp is taken only after the reads have run, and replicas.md explains why that is safe. Owned by
// one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/connections/upstream.h"
#include "proxy/data/replicas/replica.h"
#include "proxy/peer/lease_note.h"
#include "proxy/redis/position_tags.h"

namespace azimuth {

class ReplicaUpstream final : public Upstream {
 public:
  ReplicaUpstream(Backend& backend, Identity& identity, uint8_t seat)
      : Upstream(backend, &identity, Role::kReplica, seat) {}

  const ReadGates& gates() const { return gates_; }
  // See ReadGates::require.
  void require(uint64_t offset, bool any, bool detached = false);
  // Call after require() at a remote replica: the batch's gate also checks that member's read
  // lease.
  void require_lease() { batch_needs_lease_ = true; }
  // Asks for the replica's offset. A remote replica's node is also asked for the primary's offsets
  // at known times, which show how stale the replica is (peer/proof_note.h).
  void ask_state();
  // Prepares for reads: connects, or asks for the replica's state if that is unknown. Returns the
  // time in milliseconds at which that step began; Replica::on_news() is called when it ends.
  // Returns nothing if no step is under way, or if the last attempt failed and `insist` is false.
  std::optional<uint64_t> prepare(bool insist);
  // Whether the replica's reported offsets hold for the process behind this connection. Always true
  // if the user may run ROLE; otherwise a Stamp has to confirm it.
  bool vouched() const { return !queue_.has_stand_in() || vouched_series_ != 0; }
  // The offset that the connected Redis process had applied according to the last Stamp.
  std::optional<uint64_t> stamped_offset() const { return stamped_offset_; }
  // Whether this user cannot read at the replica. That is so if the replica refuses the login,
  // gives the user other rights than the primary does, or lets neither the user nor azimuth ask for
  // its offset.
  bool denied() const { return denied_; }
  // Gives up a replica that is silent, and connects again when that is due.
  void tend();
  // Call when another replica has been chosen in this one's place. A reply that has begun is
  // finished first. Its client, or a slow reader, gets its later replies here until the epoch ends.
  void leave();

  void flush() override;
  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void on_stream_note(std::string_view note) override;
  void on_stream_hold() override;
  void take_answer(const Entry& question, const std::string& text) override;
  void take_unstamped(const Entry& question, PositionStamps::Verdict verdict,
                      const std::string& text) override;
  const char* consume_next(const BlockRef& block, const char* p, const char* end) override;
  void judge_error(const std::string& error) override;
  void lost(std::string_view why, bool planned) override;

  void compare_rights();
  void begin_reads();
  // Checks a gate's reply. Returns the replica's offset if the replica follows the expected
  // primary.
  std::optional<uint64_t> check_gate(std::string_view role);
  void check_lease(ReadLease lease, uint64_t applied);
  bool needs_gate();
  void vouch(uint64_t applied, uint32_t asked_us);
  void doubt();
  void seek_vouching(uint64_t now_ms);
  void place_reads(std::string_view role);
  void sample_reads();
  bool load_missing_script();
  bool in_reply() const { return intake_.frame() == ReplyIntake::Frame::kReply; }

  // The replica that was dialed. Replies are checked against `place_` even if another replica has
  // been chosen since.
  Replica::Place place_;
  ReadGates gates_{queue_};
  LeaseQuestions lease_questions_;
  bool batch_needs_lease_ = false;
  std::shared_ptr<void> comparison_;  // a pending Judge::compare_rights()
  bool denied_ = false;
  bool failed_ = false;           // the last connection, or attempt to connect, has failed
  uint64_t wanted_since_ms_ = 0;  // since when a read has wanted a connection; 0 if none has
  uint64_t state_asked_ms_ = 0;   // when ask_state() last ran on this connection; 0 if never
  bool state_owed_ = false;
  bool load_denied_ = false;  // the user may not SCRIPT LOAD
  uint64_t sampled_end_ = 0;  // the place in the queue up to which reads have been sampled

  // The remaining fields are used only for a user who needs Stamps.
  // When a Stamp first showed the replica following this epoch's primary; 0 if none has.
  uint64_t following_since_ms_ = 0;
  uint64_t primary_asked_ms_ = 0;
  std::optional<uint64_t> stamped_offset_;
  uint64_t stamped_series_ = 0;  // the Stamp::series of `stamped_offset_`
  uint64_t gated_series_ = 0;    // the Stamp::series at the last gate's reply; 0 if none yet
  uint64_t vouched_series_ = 0;  // the Stamp::series that made vouched() true; 0 if none
  uint32_t gate_asked_us_ = 0;   // when the last gate that opened was queued
  // Replies to reads without a gate are accepted only while Stamp::series still has this value.
  uint64_t ungated_series_ = 0;
  uint64_t ungated_end_ = 0;  // reads before this queue offset may lack a gate
};

}  // namespace azimuth
