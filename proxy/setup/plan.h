// What `azimuth init` or `join` has decided for this machine, and the settings file that says so.
// Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "conf/url.h"
#include "health/config/startup.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// Where a node's files are.
struct Paths {
  std::string folder, data_dir;  // absolute

  std::string settings() const { return folder + "/azimuth.toml"; }
  std::string key() const { return folder + "/cluster.key"; }
  std::string password() const { return folder + "/redis.password"; }
  std::string source_password() const { return folder + "/source.password"; }
};

struct RedisChoice {
  std::optional<Endpoint> address;  // of an existing Redis; none: azimuth runs `program`
  std::string program;
  Login login;
  bool closed = false;                  // it serves nobody who has not logged in
  std::vector<std::string> lines = {};  // of redis.conf, for `program`
};

// The Redis that this member's will copy.
struct Model {
  std::string name;  // "the primary"; empty: there is none
  config::Startup startup;
};

struct Plan : ClusterTerms {
  Paths paths;
  std::string id, zone, region;
  RedisChoice redis;
  Model model;
  Endpoint clients, peer, advertise, admin;
  std::vector<Endpoint> seeds;              // none at the first node
  std::map<std::string, Endpoint> seed_of;  // by node id
  bool founds = false;                      // the cluster does not exist yet
  bool reader = false;                      // it wants no vote
  std::optional<Url> source;                // that the new cluster copies from
};

// Holds no secret but the admin password. For the others it names the files of `plan.paths`.
std::string settings_text(const Plan& plan);

}  // namespace azimuth::setup
