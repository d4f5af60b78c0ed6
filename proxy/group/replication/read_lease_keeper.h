// Gives the rules of read leases (health/replication/read_leases.h) their datagrams, timers and
// clock, and publishes this member's lease to the workers. Owned by the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "health/gossip/gossip.h"
#include "health/replication/lease_lack.h"
#include "health/replication/read_leases.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/read_lease_board.h"
#include "proxy/group/replication/proofs.h"

namespace azimuth {

class ReadLeaseKeeper {
 public:
  struct Hooks {
    std::function<void()> on_limit;  // the result of limit() may have risen
    std::function<void()> on_news;   // the reads that wait for this member's lease can go on
    std::function<bool(const std::string& node)> is_avoided;  // whether `node` is impaired
  };

  // All references must outlive this object. `view` is the view that this node has published.
  ReadLeaseKeeper(uv_loop_t* loop, const GroupView& view, const Gossip& gossip,
                  Messenger& messenger, Proofs& proofs, ReadLeaseBoard& board, Hooks hooks);
  void close();
  // Returns true if the message was handled here, and the caller need not process it.
  bool on_message(Instant now, const std::string& from, const GroupMessage& message);

  // --- as the primary's node
  LeaseGrantor& grantor() { return grantor_; }
  const LeaseGrantor& grantor() const { return grantor_; }
  // Like LeaseGrantor::limit(), and schedules Hooks::on_limit if the result is held back.
  Position limit(Position copied);

  // --- as a replica's node
  // Call when the view or gossip has changed, before the workers get the new topology.
  void on_view();
  // Starts or prolongs the renewals.
  void want();
  // Call when the local Redis has reached `applied`, before that is reported to the leader.
  void on_applied(Position applied);
  LeaseLack lack(Instant now) const { return lack_.lack(now); }

 private:
  void on_question(Instant now, const std::string& node, const AskReadLease& question);
  void answer(const std::string& node, std::uint64_t asked_ms, Instant arrived, Position written);
  void renew();
  void publish();

  const GroupView& view_;
  const Gossip& gossip_;
  Messenger& messenger_;
  Proofs& proofs_;
  ReadLeaseBoard& board_;
  const Hooks hooks_;
  const Instant started_;
  LeaseGrantor grantor_;
  LeaseHolder holder_;
  LeaseLackWatch lack_;
  Timer limit_timer_, renewal_timer_;
};

}  // namespace azimuth
