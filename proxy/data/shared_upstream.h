// A connection that pipelines the commands of many clients.
//
// Invariant: a client that does not read its replies holds up nobody else for long. The connection
// retires and goes on at that client's pace, while the others' reads are asked again elsewhere.
// Owned by one worker.
#pragma once

#include <cstdint>

#include "proxy/data/upstream.h"

namespace azimuth {

class SharedUpstream : public Upstream {
 public:
  SharedUpstream(Backend& backend, Identity& identity, Role role)
      : Upstream(backend, &identity, role) {}

  void check_front_reads() override;
  void retarget() override;
  void on_tick(uint64_t now_ms) override;

 protected:
  bool wanted() const override;
  // Asks again on other connections what every client but `staying` is owed here.
  void move_others(const Client& staying);
  // At a replica: the primary is asked for what the client is owed, or for everything.
  void fall_back(const Client& client);
  void fall_back_after_loss();

 private:
  void return_to_replica();

  // Since when reads wait here although the connector fails fast; 0: none do.
  uint64_t spared_since_ms_ = 0;
  // Since when a request that cannot be moved has been stuck behind a slow reader; 0: none is.
  uint64_t stuck_since_ms_ = 0;
};

}  // namespace azimuth
