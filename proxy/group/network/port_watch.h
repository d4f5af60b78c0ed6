// Finds the members and witnesses that this node hears by gossip and cannot connect to by TCP. It
// only connects, which the other machine's kernel answers, and this machine's kernel says whether
// that worked: so a node is reached though either process is busy or frozen.
//
// Invariants: each such node is tried every two seconds, and is unreached after three failures in a
// row. Nodes of a release that would log each attempt are not tried. Owned by the control thread.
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
  // Begins and ends attempts. Returns true if there is something to tell leadership.
  bool on_round(uv_loop_t* loop, Instant now, const Gossip& gossip);
  Instant next_wakeup() const;
  void close() { targets_.clear(); }

  bool watches(const std::string& node) const { return targets_.contains(node); }
  // The errno of the last attempt if `node` is unreached; 0 otherwise.
  int error_of(const std::string& node) const;
  // Voting members come first.
  std::vector<std::string> unreached() const;
  // Whether each voting member has been reached once, or is unreached.
  bool all_tried() const;

 private:
  struct Target {
    std::string address;
    std::uint64_t boot = 0;
    bool may_lead = false;
    std::unique_ptr<RedisSocket> socket = {};  // of the attempt under way
    Instant due{};                             // the end of that attempt, or the start of the next
    int outcome = 0;                           // of that attempt so far: an errno, or 0
    int error = 0;                             // as error_of()
    bool tried = false;                        // as all_tried()
    int failures = 0;                          // in a row
  };
  static void begin_attempt(uv_loop_t* loop, Target& target);

  std::map<std::string, Target> targets_;  // by node id
  bool changed_ = false;
};

}  // namespace azimuth
