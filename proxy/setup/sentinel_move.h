// Lets `azimuth init` or `join` take the place of this machine's Sentinel (--sentinel-conf).
//
// Invariants: no Sentinel is contacted, and its file is only read. Clients need the same login and
// certificates at azimuth as at the Sentinel and at Redis. The functions block, and throw errors as
// Refusal. Owned by the main thread.
#pragma once

#include <string>

#include "proxy/setup/home.h"
#include "proxy/setup/sentinel_conf.h"
#include "proxy/setup/setup.h"

namespace azimuth::setup {

class SentinelMove {
 public:
  // Reads the Sentinel's file. Set `founds` for `init`, which must run beside the primary.
  SentinelMove(const Options& given, bool founds);

  // The given options, with defaults from the file: Redis's address, login and TLS, and the address
  // to advertise.
  const Options& options() const { return options_; }
  // Gives `plan` its listeners and the Sentinel's login. `plan.redis` must have been chosen.
  void adapt(Plan& plan) const;
  // Throws if the node with these `settings` must not start yet. Running Sentinels are checked
  // last, so that an operator can mend all else before stopping any.
  void check(const Plan& plan, const Settings& settings, const Home& home) const;
  // The options that `join` needs on the other machines, each after a space.
  std::string join_options() const;

 private:
  Options options_;
  RedisConf conf_;
  Monitored group_;
};

}  // namespace azimuth::setup
