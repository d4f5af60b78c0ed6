// The live status page of a running node: connects the pure parts of this folder to the clock, the
// log and the group's datagrams.
//
// Invariant: documents are cached, so a further viewer costs only their bytes. Owned by the control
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
#include "proxy/live/documents.h"

namespace azimuth {
class Messenger;
}

namespace azimuth::live {

class Site {
 public:
  // `report` describes this node, whose id is `node`. `messenger` is null outside a cluster;
  // otherwise it outlives this object, as `samples` do.
  Site(std::string node, std::function<NodeReport()> report, const LoadSamples& samples,
       Messenger* messenger);
  ~Site();
  Site(const Site&) = delete;
  Site& operator=(const Site&) = delete;

  // Call once a second.
  void on_tick(const NodeReport& node, std::span<const WorkerMetrics* const> workers);
  // Adds a finding if the primary is another node, and has said that its Redis refuses writes.
  void add_primary_finding(NodeReport& node) const;
  // Call before the node leaves its group.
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
  const std::string& present(Viewer viewer);

  const std::string node_;
  const std::function<NodeReport()> report_;
  Messenger* const messenger_;
  const Duration day_;         // fixed at the start: now() is close to Unix time, and never jumps
  const std::string started_;  // keeps this process's revisions apart from an earlier one's
  Collector collector_;
  Instant watched_until_;
  std::array<Cached, 3> present_;  // for a stranger, a local viewer, and one with the password
  Cached history_, events_;
};

}  // namespace azimuth::live
