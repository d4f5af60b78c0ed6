// A Plan holds the choices that `azimuth init` or `join` has made for this machine. settings_text()
// turns it into a settings file. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "conf/url.h"
#include "health/config/redis_conf.h"
#include "health/config/startup.h"
#include "health/operations/direct_clients.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// Where a node's files are.
struct Paths {
  std::string folder, data_dir;  // both are absolute paths

  std::string settings() const { return folder + "/azimuth.toml"; }
  std::string key() const { return folder + "/cluster.key"; }
  std::string password() const { return folder + "/redis.password"; }
  std::string source_password() const { return folder + "/source.password"; }
};

struct RedisChoice {
  // The address of an existing Redis. If unset, azimuth runs `program`.
  std::optional<Endpoint> address;
  std::string program;
  Login login;
  bool closed = false;                  // true if this Redis requires a login
  std::vector<std::string> lines = {};  // extra redis.conf lines to pass to `program`
  // Those of kLazyFreeSettings that are `no` at an existing Redis.
  std::vector<std::string> lazy_free_off = {};
  RedisSettings link = {};  // only the TLS settings are used
  // An existing Redis's directives `bind`, `dir` and `tls-*`, which say how clients can reach it.
  RedisConf access = {};
  // Unset if Redis refuses CLIENT LIST.
  std::optional<DirectClients::ByHost> sentinel_connections = DirectClients::ByHost();
};

// Describes the Redis from which the new member will replicate. The new member's own Redis must
// have a matching start-up configuration.
struct Model {
  std::string name;  // "the primary" or "the source" (--from), for messages; empty if none
  config::Startup startup;
};

// The certificate of this machine's TLS listeners, as --tls-cert and --tls-key name it.
struct Certificate {
  struct File {
    std::string given;  // an absolute path
    std::string used;   // where the node reads it: `given`, or a copy in Paths::folder
  };
  File chain, key;
};

// What the members of a cluster have alike. `init` chooses it, and `join` copies it.
struct ClusterTerms {
  std::string cluster;
  SecretKey key;
  PeerSettings links;               // only `plaintext` and the certificates' paths are used
  std::vector<Listener> listeners;  // if there are any, they replace `clients`
  std::optional<Listener> dns;
  SentinelPort sentinel;
  std::string admin_password;  // empty if there is none
  std::vector<std::string> admin_hosts = {"localhost"};
  // The TOML lines that `join` has copied from a member and that have no field here, by table.
  std::map<std::string, std::string> copied;
  // For --sentinel-conf, which makes its own listeners: the lines of that member's client port
  // without TLS, and whether other machines need TLS there, and a client certificate.
  std::string client_lines;
  bool tls_only = false, certificates_only = false;
  Login sentinel_login;  // what clients must give at a Sentinel listener
};

struct Plan : ClusterTerms {
  Paths paths;
  std::string id, zone, region;
  RedisChoice redis;
  Model model;
  Endpoint clients, peer, advertise, admin;
  // `advertise` with its host resolved to an IP address. It is unset if the name does not resolve.
  std::optional<Endpoint> announced;
  std::vector<Endpoint> seeds;              // empty for the cluster's first node
  std::map<std::string, Endpoint> seed_of;  // each seed's address, by node id
  bool founds = false;                      // true if this node is to create the cluster
  bool reader = false;                      // true if this node joins as a non-voting replica
  std::optional<Url> source;  // the external Redis from which the new cluster copies (--from)
  InitialDurability initial_durability = InitialDurability::kNone;
  std::optional<Certificate> certificate;
  bool daily_backups = false;  // true if azimuth-backup.timer is to be enabled
};

// Returns the settings file for `plan`, as TOML. The passwords of the admin port and of Sentinel
// listeners are written inline. The cluster key and Redis's passwords are referred to by their
// files in `plan.paths`.
std::string settings_text(const Plan& plan);
// Lets only this machine's clients reach the client port.
void keep_clients_local(Plan& plan);

}  // namespace azimuth::setup
