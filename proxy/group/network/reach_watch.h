// Finds out why nodes do not hear from each other, for `azimuth status`. ReachWatch tries a TCP
// link handshake with the other members and witnesses, and with this node's own advertised address.
// While there is no primary, it also tries the seeds. PortWatch decides whether a live node accepts
// TCP connections.
//
// Invariants: ReachWatch makes only one handshake with a healthy node, until that node restarts. A
// failure that may be transient counts only if it occurs twice in a row. At most kTargetsMax
// addresses are tried. Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "conf/settings.h"
#include "health/leadership/leadership.h"
#include "health/operations/findings.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/group/network/port_watch.h"

namespace azimuth {

// Whether connections to the numeric address `advertise` are certain to reach a socket on this
// machine that is bound to `bind`.
bool listens_at(const Endpoint& bind, const Endpoint& advertise);

class ReachWatch {
 public:
  static constexpr std::size_t kTargetsMax = 32;

  // `messenger` and `ports` must outlive this object. `advertise` is this node's advertised
  // address, in numeric form.
  ReachWatch(uv_loop_t* loop, const Settings& settings, const std::string& advertise,
             Messenger& messenger, const PortWatch& ports);

  // Call once a second. `certificates` is null if links use only the cluster key.
  void on_tick(Instant now, const GroupView& view, const std::vector<std::string>& seeds,
               const std::shared_ptr<const LinkCertificates>& certificates);
  // Call when gossip has found another node with this node's id at `address`.
  void on_namesake(std::string address) { namesake_ = std::move(address); }
  void close();

  // Returns the network warnings and problems that the probes have found. `unreached_by` lists the
  // nodes that report that they cannot connect to this node. `non_voters` lists the members without
  // a vote, running or not.
  Findings findings(const GroupView& view, std::vector<std::string> unreached_by,
                    const std::vector<std::string>& non_voters) const;

 private:
  struct Target {
    std::string id;  // the node's id from gossip; empty for a seed that is not known yet
    std::unique_ptr<LinkProbe> probe;
    Instant began{};
    NodeAnswer answer;   // the result of the last probe
    unsigned alike = 0;  // how many probes in a row had the same result as `answer`
  };

  std::map<std::string, std::string> wanted(const GroupView& view,
                                            const std::vector<std::string>& seeds) const;
  void start(Instant now, const std::string& address, Target& target,
             const std::shared_ptr<const LinkCertificates>& certificates);
  void finish(Target& target, NodeAnswer answer);
  const NodeRecord* living(const std::string& id) const;
  bool is_self(const NodeAnswer& answer) const { return answer.boot == gossip_.self().boot; }

  uv_loop_t* const loop_;
  Messenger& messenger_;
  const Gossip& gossip_;
  const PortWatch& ports_;
  const std::string cluster_, advertise_;
  const bool plaintext_;
  bool advertise_is_local_ = true, advertise_is_bound_ = true;
  std::map<std::string, Target> targets_;  // the nodes and seeds to probe, by address
  // The address of another node that uses this node's id. It is cleared once that node stops
  // answering.
  std::string namesake_;
  // `vacant_ticks_` counts consecutive ticks without a primary.
  unsigned ticks_ = 0, vacant_ticks_ = 0;
  // This node's gossip incarnation at the last tick. A change shows that another node has suspected
  // this one of being dead.
  std::uint32_t incarnation_ = 0;
  unsigned suspected_until_tick_ = 0;
  bool closed_ = false;
};

}  // namespace azimuth
