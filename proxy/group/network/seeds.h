// Resolves the configured seeds (the nodes to contact first) to numeric addresses.
//
// Invariants: lookups never block, and run one at a time. An address is kept until its name
// resolves to another. Names are looked up repeatedly, so that a rescheduled pod is found again.
// Lookups are frequent while this node knows no other node, and rare otherwise. Owned by one
// thread, which calls on_tick() at next_wakeup().
#pragma once

#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "proxy/net/name_lookup.h"

namespace azimuth {

class Seeds {
 public:
  // `own` is this node's advertised address, which is left out of addresses().
  Seeds(const std::vector<Endpoint>& endpoints, std::string own);

  // `alone` means that no other node is known. Returns true if addresses() has changed.
  bool on_tick(Instant now, bool alone);
  Instant next_wakeup() const { return next_; }
  const std::vector<std::string>& addresses() const { return addresses_; }
  // Lists the configured seeds for messages, as in "a:7380 (unknown name), 10.0.0.1:7380".
  std::string text() const;

 private:
  struct Seed {
    Endpoint endpoint;
    std::vector<std::string> addresses = {};
    std::string error = {};  // why the last lookup failed; empty if it succeeded
  };

  bool take(const NameLookup::Answer& answer);
  bool gather();

  std::vector<Seed> seeds_;
  std::vector<std::size_t> names_;  // indices in `seeds_` of the seeds given as host names
  const std::string own_;
  std::vector<std::string> addresses_;
  NameLookup lookup_;
  std::size_t at_ = 0;  // the index in `names_` of the current or next lookup
  Instant next_ = kNever;
};

}  // namespace azimuth
