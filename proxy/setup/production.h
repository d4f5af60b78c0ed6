// The options of `azimuth init` and `join` that make a member ready for production: the admin port,
// the Sentinel's password, TLS, maxmemory, daily backups and the machine's own settings.
//
// Invariants: without an option, nothing is opened and nothing is changed. The machine and Redis
// are changed only once the node is a member, so a failed setup has nothing of that to undo. Errors
// are thrown as Refusal. The functions block, and run on the main thread.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/setup/certificate.h"

namespace azimuth::setup {

// An empty string means that the option was not given.
struct ProductionOptions {
  CertificateOptions tls;
  bool prepare_host = false;
  // The rest is for `init`. `join` gets it from the cluster.
  std::string admin;  // "HOST" or "HOST:PORT"
  bool sentinel_auth = false;
  std::string maxmemory;  // a size with a unit, or a percentage of this machine's memory
  bool daily_backups = false;
};
struct Options;

// Throws if the options are faulty, contradict each other, or need what this machine lacks.
void check_production(const Options& options, const Home& home);
// Adds the options of `init` to `plan`, whose Redis and Sentinel port must have been chosen.
void plan_production(const ProductionOptions& options, const Home& home, Plan& plan);
// Returns the options that `join` needs on the other machines, each after a space.
std::string production_join_options(const ProductionOptions& options);

// Does what is left once the files are written, and says what it has done. Unless the node
// `is_member`, it only says what the operator must do later. Returns false if maxmemory or the
// backups could not be set up.
bool finish_production(const ProductionOptions& options, const Home& home, const Plan& plan,
                       const Settings& settings, bool is_member);

}  // namespace azimuth::setup
