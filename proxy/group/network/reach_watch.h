// Finds out why nodes do not hear from each other, for `azimuth status`. It tries a handshake with
// the other members and witnesses, with the seeds while there is no primary, and at this node's own
// advertised address. Whether a node that gossip hears takes connections is for PortWatch to say.
//
// Invariants: a node that is well gets one handshake in each of its lives. A failure that may be a
// passing one counts from the second try in a row. At most kTargetsMax addresses are tried. Owned
// by the control thread.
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

// Whether a node that listens at `bind` is certain to be found at the numeric `advertise`.
bool listens_at(const Endpoint& bind, const Endpoint& advertise);

class ReachWatch {
 public:
  static constexpr std::size_t kTargetsMax = 32;

  // `messenger` and `ports` must outlive this object. `advertise` is numeric.
  ReachWatch(uv_loop_t* loop, const Settings& settings, const std::string& advertise,
             Messenger& messenger, const PortWatch& ports);

  // Call once a second. Null `certificates`: links use only the cluster key.
  void on_tick(Instant now, const GroupView& view, const std::vector<std::string>& seeds,
               const std::shared_ptr<const LinkCertificates>& certificates);
  // Gossip has heard a node with this node's id at `address`.
  void on_namesake(std::string address) { namesake_ = std::move(address); }
  void close();

  // Warnings and problems only. `unreached_by`: the nodes that say that they cannot connect here.
  Findings findings(const GroupView& view, std::vector<std::string> unreached_by) const;

 private:
  struct Target {
    std::string id;  // by gossip; empty for a seed that is not known yet
    std::unique_ptr<LinkProbe> probe;
    Instant began{};
    NodeAnswer answer;   // of the last try
    unsigned alike = 0;  // how many tries in a row had that outcome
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
  std::map<std::string, Target> targets_;  // by address
  std::string namesake_;                   // its address, while it answers there
  unsigned ticks_ = 0, vacant_ticks_ = 0;  // the latter in a row, without a primary
  std::uint32_t incarnation_ = 0;          // rises whenever this node has been suspected
  unsigned suspected_until_tick_ = 0;
  bool closed_ = false;
};

}  // namespace azimuth
