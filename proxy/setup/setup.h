// The setup commands. `azimuth init` creates a cluster, `azimuth token` prints the token that lets
// another machine join, and `azimuth join` adds this machine to the token's cluster.
//
// Invariants: everything that can be checked is checked before a file is written. If the node then
// fails before it is part of a cluster, it is stopped and its files are removed. Owned by the main
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "proxy/setup/ports.h"
#include "proxy/setup/production.h"
#include "proxy/setup/redis_choice.h"

namespace azimuth::setup {

// The advice for a Sentinel port that is in use.
inline constexpr const char* kStopSentinel =
    "stop this machine's Sentinel, whose place azimuth takes";

// The options for taking the place of this machine's Sentinel.
struct SentinelOptions {
  std::string file;                 // its sentinel.conf; all other options need this one
  std::string user, password_file;  // the applications' login at the Sentinel
  std::string tls_server_name;      // a name in Redis's certificate
  bool no_password = false;         // serve other machines although Redis has no password
};

// The command-line options. An empty string means that the value is detected or has a default.
struct Options {
  std::string folder;  // --dir: the folder for the node's files
  std::string name, zone, region, advertise;
  // The port for clients. The port for other nodes is base_port + 1000, and the admin port is
  // base_port + 3000.
  std::uint16_t base_port = kUsualBasePort;
  RedisOptions redis;
  SentinelOptions move;
  ProductionOptions production;
  bool no_start = false;
  bool force = false;            // go on even if the local Redis lacks something, such as a module
  std::string cluster = "main";  // for `init`: the cluster's name
  std::string sentinel;          // for `init`: the Sentinel master name, as "NAME" or "NAME:PORT"
  std::string from;              // for `init`: the address or URL of a Redis to copy from
  InitialDurability durability = InitialDurability::kNone;  // for `init`: the cluster's
  // For `join`: the token. If empty, it comes from AZIMUTH_TOKEN or standard input. "-" means
  // standard input.
  std::string token;
  bool reader = false;                 // for `join`: become a non-voting replica
  std::string config_file;             // for `token`: the member's settings file
  std::vector<std::string> overrides;  // for `token`: KEY=VALUE overrides, as for --set
};

// Each returns the exit code, or throws a Refusal. Without systemd, `init` and `join` run the node
// in the foreground, and return only after it has exited.
int run_init(const Options& given);
int run_join(const Options& given);
int run_token(const Options& options);

}  // namespace azimuth::setup
