// The live status page of a running node: connects the pure parts of this folder to the clock, the
// log and the datagrams between nodes.
//
// Invariant: documents are cached, so they are not rebuilt for each viewer. Owned by the control
// thread.
#pragma once

#include <array>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/live/assets.h"
#include "proxy/live/collector.h"
#include "proxy/live/copy_watch.h"
#include "proxy/live/documents.h"

namespace azimuth {
class Messenger;
}

namespace azimuth::live {

class Site {
 public:
  // `node` is this node's id, and `report` returns its current state. `messenger` is null outside a
  // cluster. `messenger` and `samples` must outlive this object.
  Site(std::string node, std::function<NodeReport()> report, const LoadSamples& samples,
       Messenger* messenger);
  ~Site();
  Site(const Site&) = delete;
  Site& operator=(const Site&) = delete;

  // Call once a second.
  void on_tick(const NodeReport& node, std::span<const WorkerMetrics* const> workers);
  // Adds the findings that rest on other nodes' vitals: the primary's Redis refuses writes, no
  // replica has a copy of the data, or a replica lacks its read lease.
  void add_findings(NodeReport& node) const;
  // Adds the long steps that other members have reported. `node` must be in a cluster.
  void add_steps(NodeReport& node) const;
  // Call before this node leaves the cluster, so that the other nodes get its last events.
  void leave();
  // Serves / and /live/...; returns nothing for other paths.
  std::optional<Resource> serve(std::string_view path, Viewer viewer);

 private:
  struct Cached {
    std::string revision, text;
    const std::string& at(const std::string& wanted, const std::function<std::string()>& make);
  };

  Instant now() const;
  std::vector<const NodeRecord*> roster() const;
  void take_events();
  std::string history_revision() const;
  std::string events_revision() const;
  std::string changes_revision(const NodeReport& node) const;
  const std::string& present(Viewer viewer);

  const std::string node_;
  const std::function<NodeReport()> report_;
  Messenger* const messenger_;
  // The offset from the monotonic clock to Unix time. It is fixed at startup, so now() never jumps.
  const Duration day_;
  // The time at which this process started. It is part of the version string of /live/events, so
  // that a browser fetches the events again after the node restarts.
  const std::string started_;
  Collector collector_;
  CopyWatch copies_;
  Instant watched_until_;
  // The cached /live/now document in three variants: for a remote viewer, for a local viewer, and
  // for a viewer with the password.
  std::array<Cached, 3> present_;
  Cached history_, events_, changes_;
};

}  // namespace azimuth::live
