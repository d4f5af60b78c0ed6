// One zone of `azimuth dev`: its ports, its directory, its azimuth and that one's redis-server.
//
// Invariants: a zone keeps its ports and its directory over restarts of its processes. More than
// one zone are a cluster, and share a key that was made here. Owned by the main thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"
#include "proxy/control/system/child.h"

namespace azimuth {

struct DevZone {
  std::string name;
  std::string directory;
  uint16_t listen_port = 0, admin_port = 0, peer_port = 0, rest_port = 0, redis_port = 0;
  std::string rest_password;
  Child azimuth;
  int starts = 0;
  Instant again_at = kNever;  // when to start its azimuth again
  int redis_pid = 0;          // as last reported; 0 after its end

  std::string log_file() const { return directory + "/azimuth.log"; }
  std::string settings_file() const { return directory + "/azimuth.toml"; }
};

using DevZones = std::vector<std::unique_ptr<DevZone>>;

// Whether nobody listens on that port of 127.0.0.1. (Binding with SO_REUSEPORT, as the listeners of
// azimuth do, would not tell.)
bool port_is_free(uint16_t port);
// One that nobody listens on, and that is not among `planned`.
std::optional<uint16_t> any_free_port(const std::vector<uint16_t>& planned);

// The zones of the cluster whose data are in that directory; 0: there is none. With fewer of them
// it would wait for the others, or go on without what only they have.
unsigned zones_kept_in(const std::string& directory);
// Chooses ports and makes directories. The error says which of the options cannot be had.
Result<DevZones> plan_zones(unsigned count, uint16_t base_port, const std::string& directory);
// All that these zones have been given; 0 for one that is not chosen yet.
std::vector<uint16_t> ports_of(const DevZones& zones);
// What the nodes need on the disk: their settings files, and a cluster's key.
Outcome write_settings(const DevZones& zones, const std::string& directory, bool keeps_data);

// The process of the redis-server that its azimuth runs; 0 if there is none at the moment.
int redis_process_of(const DevZone& zone);
// Waits a fraction of a second at most.
bool azimuth_answers(const DevZone& zone);
// Makes the ACL user of rest_token() through that zone. Azimuth gives it to the others and keeps
// it.
bool add_rest_user(const DevZone& zone);
std::string rest_token(const DevZone& zone);
// All members are in sync, as the first zone says: any one may be killed without a loss.
bool is_whole(const DevZones& zones);
// The epoch in which its azimuth says that it is the primary; 0 if it does not.
uint64_t epoch_led_by(const DevZone& zone);

}  // namespace azimuth
