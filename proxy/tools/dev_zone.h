// One zone of `azimuth dev`: its ports, its directory, its azimuth and its redis-server.
//
// Invariants: a zone keeps its ports and its directory over restarts of its processes. Two or more
// zones form a cluster, and share a generated cluster key. Owned by the main thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/control/system/child.h"

namespace azimuth {

struct DevZone {
  std::string name;
  std::string directory;
  uint16_t listen_port = 0, admin_port = 0, peer_port = 0, rest_port = 0, redis_port = 0;
  std::string rest_password;
  Child azimuth;
  int starts = 0;
  Instant again_at = kNever;  // when to restart the zone's azimuth after it has died
  int redis_pid = 0;          // the last known PID of the zone's Redis, or 0 if it has exited

  std::string log_file() const { return directory + "/azimuth.log"; }
  std::string settings_file() const { return directory + "/azimuth.toml"; }
};

using DevZones = std::vector<std::unique_ptr<DevZone>>;

// Whether `port` is free on 127.0.0.1. The test binds without SO_REUSEPORT, which would hide
// another azimuth's listener.
bool port_is_free(uint16_t port);
// Returns a free port that is not in `planned`, or nullopt if there is none.
std::optional<uint16_t> any_free_port(const std::vector<uint16_t>& planned);

// Returns the number of zones whose data an earlier run left in `directory`, or 0. The caller must
// not start fewer zones than that, because the cluster would wait for the missing zones, or lose
// data that only they hold.
unsigned zones_kept_in(const std::string& directory);
// Chooses ports and makes directories. The error says which port or directory is unavailable.
Result<DevZones> plan_zones(unsigned count, uint16_t base_port, const std::string& directory);
// Returns all ports assigned to `zones`. A port that is not chosen yet appears as 0.
std::vector<uint16_t> ports_of(const DevZones& zones);
// Writes each zone's settings file. For a cluster, also creates the key file if it is missing.
Outcome write_settings(const DevZones& zones, const std::string& directory, bool keeps_data,
                       InitialDurability durability);

// Returns the PID of the zone's redis-server, or 0 if it is not running.
int redis_process_of(const DevZone& zone);
// Whether the zone's azimuth reports ready on /readyz. Blocks for at most 300 ms.
bool azimuth_answers(const DevZone& zone);
// Creates the ACL user for REST clients, who log in with rest_token(). Returns true on success. It
// is enough to call this for one zone, because azimuth persists the user and copies it to the other
// zones.
bool add_rest_user(const DevZone& zone);
std::string rest_token(const DevZone& zone);
// Whether the first zone reports all members as in sync. Any one member can then be killed without
// losing data.
bool is_whole(const DevZones& zones);
// Whether each zone reports that its client port has `durability`.
bool has_durability(const DevZones& zones, InitialDurability durability);
// Returns the current epoch if the zone's azimuth reports itself as the primary, and otherwise 0.
uint64_t epoch_led_by(const DevZone& zone);

}  // namespace azimuth
