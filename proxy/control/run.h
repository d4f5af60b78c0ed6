// Runs a node from start to exit: opens the listeners, starts the workers, and acts as the control
// thread until the workers have drained their clients. Called once, on the main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "proxy/control/reload/file_watch.h"
#include "proxy/net/tls_context.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// The exit codes tell whether a restart can help. kExitFault means that the cause lies in the
// environment, so a restart may succeed. Examples are an address or data_dir in use, a name that
// does not resolve yet, and a missing file. kExitMistake means that the command line or the
// settings are wrong, so a restart would fail again.
inline constexpr int kExitFault = 1;
inline constexpr int kExitMistake = 2;

struct RunOptions {
  std::string config_file;             // reloaded on SIGHUP; empty if there is no file
  std::vector<std::string> overrides;  // --set and its shorthand flags, in order
  Settings settings;                   // the parsed file, with the overrides applied
  std::shared_ptr<const LinkCertificates> certificates;  // loaded from the peer.tls_* files
  TlsContexts tls;              // loaded from the listen.tls_* and redis.tls_* files
  std::optional<KeyList> keys;  // the cluster keys, loaded from cluster.key_file
  // The stat() signatures of the files that hold secrets. They were taken before the files were
  // read, so that any later change is noticed.
  FileSignatures stamps;
  // True under `azimuth wrap`, where azimuth takes the place of a plain redis-server. Redis then
  // keeps its data in the directory that it would use without azimuth.
  bool stands_in = false;
  std::optional<Endpoint> spare_admin;  // fallback address if admin.address cannot be bound
};

// Runs the node until SIGTERM or SIGINT. Then drains the clients, stops any Redis that it started,
// and returns 0. If start-up fails, prints the reason on standard error and returns kExitFault.
int run_proxy(const RunOptions& options);

}  // namespace azimuth
