// Finds the members and witnesses that this node hears by gossip but cannot connect to by TCP. The
// test is a bare connect, which only the two kernels handle. So the connect succeeds even if either
// process is busy or frozen.
//
// Invariants: each node is tried every two seconds, and counts as "unreached" after three failures
// in a row. Nodes of older releases are not tried, because they would log each attempt. Owned by
// the control thread.
#pragma once

#include <uv.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/gossip.h"
#include "proxy/group/redis/redis_socket.h"

namespace azimuth {

class PortWatch {
 public:
  // Call with each change of another node's record.
  void on_node(const NodeRecord& record);
  // Starts and finishes connection attempts. Returns true if the results may have changed.
  bool on_round(uv_loop_t* loop, Instant now, const Gossip& gossip);
  Instant next_wakeup() const;
  void close() { targets_.clear(); }

  bool watches(const std::string& node) const { return targets_.contains(node); }
  // Returns the errno of the last connect to `node` if at least three in a row have failed.
  // Otherwise returns 0.
  int error_of(const std::string& node) const;
  // Returns the ids of the unreached nodes, with voting members first.
  std::vector<std::string> unreached() const;
  // Whether there is a first result for every voting member: either a connect has succeeded, or the
  // member has counted as unreached.
  bool all_tried() const;

 private:
  struct Target {
    std::string address;
    std::uint64_t boot = 0;
    bool may_lead = false;
    std::unique_ptr<RedisSocket> socket = {};  // set while an attempt is in progress
    Instant due{};       // the current attempt's deadline, or the start of the next attempt
    int outcome = 0;     // the current attempt's result so far: an errno, or 0
    int error = 0;       // the value that error_of() returns
    bool tried = false;  // the node has been reached once, or has counted as unreached
    int failures = 0;    // the number of consecutive failures
  };
  static void begin_attempt(uv_loop_t* loop, Target& target);

  std::map<std::string, Target> targets_;  // the watched nodes, by node id
  bool changed_ = false;
};

}  // namespace azimuth
