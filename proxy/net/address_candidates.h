// The addresses still to try for an endpoint, one for each connection attempt. When they run out,
// or after a connection has succeeded, a host name is resolved again, so a server that moves is
// found.
//
// Invariants: it never blocks. A lookup that finishes after its attempt was cancelled serves the
// next attempt. Owned by one thread, which calls poll() regularly while resolving() is true.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "proxy/net/name_lookup.h"
#include "proxy/net/socket.h"

namespace azimuth {

class AddressCandidates {
 public:
  // Makes `address` the next one to try.
  void add(const SocketAddress& address) { untried_.push_back(address); }

  // Begins an attempt. Returns true if take() has an address now; otherwise wait for poll().
  bool prepare(const Endpoint& endpoint) {
    if (!untried_.empty()) return true;
    if (const auto address = numeric_address(endpoint)) {
      add(*address);
      return true;
    }
    lookup_.start(endpoint);
    attempt_waits_ = true;
    return false;
  }

  // Returns the lookup's answer, once, if an attempt is waiting for it. Unless the answer has no
  // addresses, the attempt continues with take().
  std::optional<NameLookup::Answer> poll() {
    std::optional<NameLookup::Answer> answer = lookup_.fetch();
    if (!answer) return std::nullopt;
    untried_.assign(answer->addresses.rbegin(), answer->addresses.rend());
    if (!std::exchange(attempt_waits_, false)) return std::nullopt;
    return answer;
  }
  bool resolving() const { return lookup_.running(); }

  // Removes and returns the next address. There must be one.
  SocketAddress take() {
    const SocketAddress address = untried_.back();
    untried_.pop_back();
    return address;
  }
  void cancel_attempt() { attempt_waits_ = false; }
  void on_connected() { untried_.clear(); }

 private:
  NameLookup lookup_;
  bool attempt_waits_ = false;
  std::vector<SocketAddress> untried_;  // the next one is at the back
};

}  // namespace azimuth
