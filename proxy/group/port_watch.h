// Finds the voting members that this node hears by gossip and cannot connect to by TCP. It only
// connects, which the other machine's kernel answers: so a node that is merely busy is reached.
//
// Invariants: each such member is tried every two seconds, and is unreached after three failures in
// a row. Nodes of a release that would log each attempt are not tried. Owned by the control thread.
#pragma once

#include <uv.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/gossip.h"
#include "proxy/group/redis_socket.h"

namespace azimuth {

class PortWatch {
 public:
  // Call with each change of another node's record.
  void on_node(const NodeRecord& record);
  // Begins and ends attempts. Returns true if there is something to tell leadership.
  bool on_round(uv_loop_t* loop, Instant now);
  Instant next_wakeup() const;
  void close() { targets_.clear(); }

  std::vector<std::string> unreached() const;
  // Whether each member has been reached once, or is unreached.
  bool all_tried() const;

 private:
  struct Target {
    std::string address;
    std::uint64_t boot = 0;
    std::unique_ptr<RedisSocket> socket = {};  // of the attempt under way
    Instant due{};                             // the end of that attempt, or the start of the next
    bool connected = false;                    // by that attempt
    bool ever_connected = false;
    unsigned failures = 0;
  };
  static void begin_attempt(uv_loop_t* loop, Target& target);

  std::map<std::string, Target> targets_;  // by node id
  bool changed_ = false;
};

}  // namespace azimuth
