// `azimuth init`, `azimuth join` and `azimuth token`.
//
// Invariants: everything that can be checked is checked before a file is written. If the node then
// fails before it is part of a cluster, it is stopped and its files are removed. Owned by the main
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "proxy/setup/redis_choice.h"

namespace azimuth::setup {

inline constexpr std::uint16_t kUsualBasePort = 6380;

// An empty text means: find it out.
struct Options {
  std::string folder;  // --dir
  std::string name, zone, region, advertise;
  // Of clients. Nodes meet 1,000 above it, and the admin port is 3,000 above.
  std::uint16_t base_port = kUsualBasePort;
  RedisOptions redis;
  bool no_start = false;
  bool force = false;                  // although this machine's Redis lacks something
  std::string cluster = "main";        // init
  std::string sentinel;                // init: "NAME" or "NAME:PORT"
  std::string from;                    // init: a source's address or URL
  std::string token;                   // join; empty or "-": AZIMUTH_TOKEN or standard input
  bool reader = false;                 // join
  std::string config_file;             // token
  std::vector<std::string> overrides;  // token: as of --set
};

// Each returns the exit code, or throws a Refusal. Without systemd, `init` and `join` return when
// the node ends.
int run_init(const Options& options);
int run_join(const Options& options);
int run_token(const Options& options);

}  // namespace azimuth::setup
