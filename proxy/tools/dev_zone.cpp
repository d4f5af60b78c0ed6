// Sets up and queries the zones of `azimuth dev`. Each "zone" simulates an availability zone with
// one azimuth child process, which runs its own redis-server.
#include "proxy/tools/dev_zone.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <list>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "conf/text.h"
#include "proxy/base/random.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/group/status/report.h"
#include "proxy/net/files.h"
#include "proxy/net/socket.h"
#include "proxy/tools/dev.h"
#include "proxy/tools/status_client.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// A zone's other ports lie at these distances from its client port. The default client port 6380
// thus gives the admin port 9380, which `azimuth status` uses by default.
constexpr unsigned kAdminPortDistance = 3000;
constexpr unsigned kPeerPortDistance = 1000;  // client port 6380 gives peer port 7380
constexpr unsigned kRestPortDistance = 2000;  // client port 6380 gives REST port 8380
constexpr uint32_t kAskMsMax = 300;
constexpr uint32_t kAddUserMsMax = 5000;
const std::string kRestUser = "rest";

std::string at(uint16_t port) { return "127.0.0.1:" + std::to_string(port); }

std::string zone_name(unsigned number) { return "zone-" + std::to_string(number); }

// Where a zone's azimuth keeps its state.
std::string state_directory(const std::string& zone_directory) {
  return zone_directory + "/azimuth";
}

// Returns a listening socket, or a negative value if `port` is taken.
int listen_on_loopback(uint16_t port) {
  const auto address = numeric_address(tcp_endpoint("127.0.0.1", port));
  return listen_on(address.value_or(SocketAddress()), 0, false);
}

// Returns listen_port + distance, or 0 if that port is taken or out of range.
uint16_t port_beside(uint16_t listen_port, unsigned distance) {
  const auto wanted = static_cast<uint16_t>(listen_port + distance);
  return listen_port + distance <= 65535 && port_is_free(wanted) ? wanted : 0;
}

// Writes `text` to a file that only the current user can read.
Outcome write_text(const std::string& path, const std::string& text) {
  const OwnedFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  if (file.fd >= 0 && ::fchmod(file.fd, 0600) == 0 && write_all(file.fd, text)) return Done{};
  return system_fault("cannot write " + path + ": " + std::strerror(errno));
}

// Returns the secret stored in `path`. If there is none, generates one from `bytes` random bytes
// and saves it.
Result<std::string> secret_in(const std::string& path, size_t bytes) {
  std::string secret;
  if (std::ifstream(path) >> secret) return secret;
  secret = random_hex(bytes);
  if (const Outcome written = write_text(path, secret + "\n"); !written.ok())
    return written.error();
  return secret;
}

std::string settings_text(const DevZone& zone, const std::string& seeds, size_t members,
                          const std::string& key_file, bool keeps_data,
                          InitialDurability durability) {
  std::string text;
  const auto line = [&text](std::string_view key, const std::string& value) {
    text.append(key).append(" = ").append(value).append("\n");
  };
  const auto quoted = [](std::string_view value) { return azimuth::quoted(value); };
  text += "# Written by azimuth dev at each start.\n[node]\n";
  line("id", quoted(zone.name));
  line("zone", quoted(zone.name));
  line("region", quoted("local"));
  line("data_dir", quoted(state_directory(zone.directory)));
  text += "\n[redis]\n";
  line("address", quoted(at(zone.redis_port)));
  line("command", R"(["redis-server", "--dir", )" + quoted(zone.directory) +
                      (keeps_data ? "]" : R"(, "--save", ""])"));
  const auto listen_at = [&](uint16_t port) {
    text += "\n[[listen]]\n";
    line("address", quoted(at(port)));
    if (members == 1 && durability != InitialDurability::kAsync)
      line("durability", quoted(name_of(kInitialDurabilityNames, durability)));
  };
  listen_at(zone.listen_port);
  listen_at(zone.rest_port);
  line("protocol", quoted("rest"));
  text += "\n[admin]\n";
  line("address", quoted(at(zone.admin_port)));
  if (members == 1) return text;
  text += "\n[peer]\n";
  line("address", quoted(at(zone.peer_port)));
  text += "\n[cluster]\n";
  line("name", quoted("dev"));
  line("seeds", "[" + seeds + "]");
  line("bootstrap_expect", std::to_string(members));
  line("key_file", quoted(key_file));
  line("initial_durability", quoted(name_of(kInitialDurabilityNames, durability)));
  return text;
}

// Returns the zone's /status, or a JSON null if its azimuth does not answer.
Json status_of_zone(const DevZone& zone) {
  if (!zone.azimuth.running()) return {};
  return fetch_status(tcp_endpoint("127.0.0.1", zone.admin_port), kAskMsMax).value_or(Json());
}

}  // namespace

bool port_is_free(uint16_t port) { return OwnedFd(listen_on_loopback(port)).fd >= 0; }

std::optional<uint16_t> any_free_port(const std::vector<uint16_t>& planned) {
  std::list<OwnedFd> tried;  // keep rejected sockets open, so that the kernel picks a new port
  while (tried.emplace_back(listen_on_loopback(0)).fd >= 0) {
    const uint16_t port = local_address(tried.back().fd).port();
    if (std::ranges::find(planned, port) == planned.end()) return port;
  }
  return std::nullopt;
}

unsigned zones_kept_in(const std::string& directory) {
  unsigned kept = 0;
  for (unsigned number = 1; number <= kDevZonesMax; ++number) {
    std::error_code ignored;
    const std::string state = state_directory(directory + "/" + zone_name(number));
    if (std::filesystem::exists(state, ignored)) kept = number;
  }
  return kept;
}

Result<DevZones> plan_zones(unsigned count, uint16_t base_port, const std::string& directory) {
  DevZones zones;
  for (unsigned i = 0; i < count; ++i) {
    auto zone = std::make_unique<DevZone>();
    zone->name = zone_name(i + 1);
    zone->directory = directory + "/" + zone->name;
    if (base_port + i > 65535) {
      return system_fault("there is no port " + std::to_string(base_port + i) +
                          "; choose a lower one: azimuth dev --base-port PORT");
    }
    zone->listen_port = static_cast<uint16_t>(base_port + i);
    if (!port_is_free(zone->listen_port)) {
      return system_fault("something listens on port " + std::to_string(zone->listen_port) +
                          " already; choose another one: azimuth dev --base-port PORT");
    }
    zone->admin_port = port_beside(zone->listen_port, kAdminPortDistance);
    zone->peer_port = port_beside(zone->listen_port, kPeerPortDistance);
    zone->rest_port = port_beside(zone->listen_port, kRestPortDistance);
    std::error_code failed;
    std::filesystem::create_directories(zone->directory, failed);
    if (failed) return system_fault("cannot make " + zone->directory + ": " + failed.message());
    // The REST password must not be guessable, because any web page can send requests to localhost.
    // It is saved in the data directory, so that a later run with the same --dir keeps the
    // password.
    const Result<std::string> password = secret_in(directory + "/rest.password", 16);
    if (!password.ok()) return password.error();
    zone->rest_password = *password;
    zones.push_back(std::move(zone));
  }
  for (const auto& zone : zones) {
    for (uint16_t* port :
         {&zone->admin_port, &zone->peer_port, &zone->rest_port, &zone->redis_port}) {
      if (*port == 0) *port = any_free_port(ports_of(zones)).value_or(0);
      if (*port == 0) return system_fault("no port is free");
    }
  }
  return zones;
}

std::vector<uint16_t> ports_of(const DevZones& zones) {
  std::vector<uint16_t> ports;
  for (const auto& zone : zones) {
    ports.insert(ports.end(), {zone->listen_port, zone->admin_port, zone->peer_port,
                               zone->rest_port, zone->redis_port});
  }
  return ports;
}

Outcome write_settings(const DevZones& zones, const std::string& directory, bool keeps_data,
                       InitialDurability durability) {
  const std::string key_file = directory + "/cluster.key";
  if (zones.size() > 1) {
    if (const Result<std::string> key = secret_in(key_file, 32); !key.ok()) return key.error();
  }
  const std::string seeds =
      joined(zones, ", ", [](const auto& zone) { return azimuth::quoted(at(zone->peer_port)); });
  for (const auto& zone : zones) {
    Outcome written =
        write_text(zone->settings_file(),
                   settings_text(*zone, seeds, zones.size(), key_file, keeps_data, durability));
    if (!written.ok()) return written;
  }
  return Done{};
}

// redis.pid may be stale, so check that the process is a live child of the zone's azimuth.
// /proc/PID/stat has the PID, name, state and parent PID: "4711 (redis-server) S 4710 ...".
int redis_process_of(const DevZone& zone) {
  int pid = 0;
  std::ifstream(state_directory(zone.directory) + "/redis/redis.pid") >> pid;
  std::string stat;
  std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/stat"), stat);
  const size_t state = stat.rfind(") ");
  const std::string parent = " " + std::to_string(zone.azimuth.pid()) + " ";
  if (state == stat.npos || stat.compare(state + 3, parent.size(), parent) != 0) return 0;
  return stat[state + 2] == 'Z' ? 0 : pid;
}

bool azimuth_answers(const DevZone& zone) {
  const Endpoint admin = tcp_endpoint("127.0.0.1", zone.admin_port);
  const auto reply = http_request(admin, "GET", "/readyz", kAskMsMax);
  return reply.ok() && reply->status == 200;
}

// A reply such as NOAUTH counts as success. A fresh Redis requires no password, so such a reply
// means that this Redis has kept its users from an earlier run of `azimuth dev`. That run has
// already created the REST user.
bool add_rest_user(const DevZone& zone) {
  const std::string password = ">" + zone.rest_password;
  std::vector<std::string_view> words = {"ACL",    "SETUSER", kRestUser, "on",
                                         password, "~*",      "+@all",   "&*"};
  const auto ask = [&] {
    const Endpoint clients = tcp_endpoint("127.0.0.1", zone.listen_port);
    return ask_briefly(clients, encode_request(words), "\n", kAddUserMsMax).value_or("");
  };
  std::string reply = ask();
  // Redis 6.0 rejects the channel rule "&*", so after an error try again without that rule.
  words.pop_back();
  if (reply.starts_with("-ERR")) reply = ask();
  return reply.starts_with("+OK") || reply.starts_with("-NO");
}

std::string rest_token(const DevZone& zone) { return kRestUser + ":" + zone.rest_password; }

bool is_whole(const DevZones& zones) {
  const Json members = member(status_of_zone(*zones.front()), "members");
  const auto is_ready = [](const Json& each) { return is_true(each, "ready"); };
  return std::count_if(members.begin(), members.end(), is_ready) == std::ssize(zones);
}

bool has_durability(const DevZones& zones, InitialDurability durability) {
  return std::ranges::all_of(zones, [durability](const auto& zone) {
    const Json by_address = member(status_of_zone(*zone), "durability");
    return text_of(by_address, at(zone->listen_port).c_str()) ==
           name_of(kInitialDurabilityNames, durability);
  });
}

uint64_t epoch_led_by(const DevZone& zone) {
  const Json status = status_of_zone(zone);
  return says(status, "role", NodeRole::kPrimary) ? status.value("epoch", uint64_t{0}) : 0;
}

}  // namespace azimuth
