// A connection for reads at a replica (replica.h).
//
// Invariants: no reply reaches a client before the gate in front of it has opened (I4). Whenever
// the replica fails, the primary is asked for what is outstanding, and clients notice nothing.
// With stamps, a gate is asked after its reads have run; replicas.md says what is known before.
// Owned by one worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/data/replica.h"
#include "proxy/data/upstream.h"
#include "proxy/redis/position_tags.h"

namespace azimuth {

class ReplicaUpstream final : public Upstream {
 public:
  ReplicaUpstream(Backend& backend, Identity& identity, uint8_t seat)
      : Upstream(backend, &identity, Role::kReplica, seat) {}

  const ReadGates& gates() const { return gates_; }
  // See ReadGates::require.
  void require(uint64_t offset, bool any, bool detached = false);
  // Asks how far the replica is, and another node's member for its proofs (peer/proof_note.h).
  void ask_state();
  // Connects, or asks for the state if that is not known. Returns since when one of these is under
  // way; Replica::on_news() follows. Nothing: neither is, or the last attempt has failed and the
  // caller does not `insist`.
  std::optional<uint64_t> prepare(bool insist);
  // False while stamps have not shown that what is known of the replica holds for this process.
  bool vouched() const { return !queue_.has_stand_in() || vouched_series_ != 0; }
  // What the last stamp has shown this very process to have applied.
  std::optional<uint64_t> stamped_offset() const { return stamped_offset_; }
  // The replica refuses the user's login or has other rights, or nobody may ask it for its
  // position.
  bool denied() const { return denied_; }
  // Gives up a replica that is silent, and connects again when that is due.
  void tend();
  // The seat has gone to another replica. A reply that has begun is finished first.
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
  // Returns what the replica has applied, if it follows the epoch's primary.
  std::optional<uint64_t> check_gate(std::string_view role);
  bool needs_gate();
  void vouch(uint64_t applied, uint32_t asked_us);
  void doubt();
  void seek_vouching(uint64_t now_ms);
  void place_reads(std::string_view role);
  void sample_reads();
  bool load_missing_script();
  bool in_reply() const { return intake_.frame() == ReplyIntake::Frame::kReply; }

  // The replica that was dialed. Its answers are judged by this even if the seat has changed hands.
  Replica::Place place_;
  ReadGates gates_{queue_};
  std::shared_ptr<void> comparison_;  // of a followed replica's rights (judge.h)
  bool denied_ = false;
  bool failed_ = false;           // the last connection, or the attempt at one
  uint64_t wanted_since_ms_ = 0;  // by a read, while there is no connection; else 0
  uint64_t state_asked_ms_ = 0;   // on this connection; 0: never
  bool state_owed_ = false;
  bool load_denied_ = false;  // the user may not SCRIPT LOAD
  uint64_t sampled_end_ = 0;  // the place in the queue up to which reads have been sampled

  // With stamps.
  uint64_t following_since_ms_ = 0;  // when one first showed this epoch's port; 0: not yet
  uint64_t primary_asked_ms_ = 0;
  std::optional<uint64_t> stamped_offset_;
  uint64_t stamped_series_ = 0;  // of that stamp
  uint64_t gated_series_ = 0;    // at the last answer to a gate; 0: none yet
  uint64_t vouched_series_ = 0;  // 0: not vouched()
  uint32_t gate_asked_us_ = 0;   // of the last gate that opened
  uint64_t ungated_series_ = 0;  // the series that must still last when ungated reads are answered
  uint64_t ungated_end_ = 0;     // the place in the queue up to which there may be such reads
};

}  // namespace azimuth
