// What a node must have to be of a cluster: its key, what it must not forget, an address that
// others reach. Looked at before anything is started. Owned by the control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "conf/settings.h"
#include "health/leadership/group_state.h"
#include "health/operations/leave.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

struct Membership {
  KeyList keys, former_keys;  // of the key file; kept from before a change of it
  std::unique_ptr<StateFile> file;
  std::optional<GroupState> saved;
  leave::State leave;
  std::string address;  // advertised, as a number
  Endpoint clients;     // where clients reach this node: so the primary's Redis names its replica
  std::uint64_t boot = 0;
  std::uint64_t redis_memory_bytes = 0;  // the memory that Redis may use; 0 if unknown
};
// An error is one of start-up, and says what to do.
Result<Membership> prepare_membership(const Settings& settings, const KeyList& keys);

// The numeric address that the setting `key` binds or announces (proxy/net/host_addresses.h). Both
// wait for the name server, so call them only at start-up.
Result<Endpoint> bound_endpoint(const Endpoint& listener, std::string_view key);
Result<Endpoint> announced_endpoint(const Endpoint& advertise, const Endpoint& listener,
                                    std::string_view key = "peer.advertise");

}  // namespace azimuth
