// The servers at which one client has written, which its next WAIT must cover. Only those servers
// take memory, however many the cluster has. Times are nanoseconds of monotonic_ns(). Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "proxy/shards/servers.h"
#include "proxy/shards/write_fate.h"

namespace azimuth::shards {

class WrittenServers {
 public:
  // The client's writes at one server.
  struct Written {
    Server* server = nullptr;
    std::uint32_t index = 0;  // Server::index, copied so that a search touches no Server
    std::uint16_t slot = 0;   // the slot of the last write
    bool confirmed = true;    // a WAIT has found all these writes at a replica
    WriteSpan span = {};      // the time span of the writes since the last confirmation
  };

  void add(Server& server, std::uint16_t slot, std::uint64_t now_ns) {
    const auto index = static_cast<std::uint32_t>(server.index);
    auto entry = std::ranges::lower_bound(entries_, index, {}, &Written::index);
    if (entry == entries_.end() || entry->index != index) entry = entries_.emplace(entry);
    const std::uint64_t first_ns = entry->confirmed ? now_ns : entry->span.first_ns;
    *entry = {&server, index, slot, false, {first_ns, now_ns}};
  }
  void confirm_all() {
    for (Written& each : entries_) each.confirmed = true;
  }
  void forget_if(const auto& predicate) { std::erase_if(entries_, predicate); }

  // Returns one entry for each server, in the order of Server::index.
  const std::vector<Written>& all() const { return entries_; }

 private:
  std::vector<Written> entries_;
};

}  // namespace azimuth::shards
