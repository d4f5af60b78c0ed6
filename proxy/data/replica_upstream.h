// A connection for reads at a replica (replica.h).
//
// Invariants: no reply reaches a client before the gate in front of it has opened (I4). Whenever
// the replica fails, the primary is asked for what is outstanding, and clients notice nothing.
// Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/data/replica.h"
#include "proxy/data/shared_upstream.h"
#include "proxy/redis/read_gates.h"

namespace azimuth {

class ReplicaUpstream final : public SharedUpstream {
 public:
  ReplicaUpstream(Backend& backend, Identity& identity, uint8_t seat)
      : SharedUpstream(backend, identity, Role::kReplica), seat_(seat) {}

  uint8_t seat() const { return seat_; }
  const ReadGates& gates() const { return gates_; }
  // See ReadGates::require.
  void require(uint64_t offset, bool any);
  // Only a read of which a copy is kept may come here.
  bool can_retain(size_t bytes) const { return queue_.has_room_for_copy(bytes); }
  // Gives up a replica that is silent, and connects again when that is due.
  void tend();
  // The seat has gone to another replica. A reply that has begun is finished first.
  void leave();

  void flush() override;
  void on_redis_back() override {}
  void retarget() override {}
  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void note_sent(const Entry& entry) override;
  Moment moment_for(const Entry&) override { return {.from_replica = true}; }
  void take_answer(const Entry& question, const std::string& text) override;
  void judge_error(const std::string& error) override;
  void move_others(const Client& staying) override;
  void lost(std::string_view why, bool planned) override;

  void check_gate(std::string_view role);
  void place_reads(std::string_view role);
  void sample_reads();
  void move_to_primary(Client& client);
  bool in_reply() const { return intake_.frame() == ReplyIntake::Frame::kReply; }

  const uint8_t seat_;
  // The replica that was dialed. Its answers are judged by this even if the seat has changed hands.
  Replica::Place place_;
  ReadGates gates_{queue_};
};

}  // namespace azimuth
