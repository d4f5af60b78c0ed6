// The admin listener. It serves status pages by GET and HEAD, and runs operations such as a
// switchover by POST.
//
// Invariants: if admin.password is set, every path but /healthz and /readyz requires it. Otherwise
// anyone who can connect may run operations, unless admin.protect_operations is set. A POST from a
// web page is refused, except a switchover that the status page requests with the password. Backups
// and restores require the password or a local client. Owned by the thread of its loop.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "proxy/backup/jobs.h"
#include "proxy/control/admin/http_server.h"
#include "proxy/control/admin/status.h"

namespace azimuth {

using AdminResponse = HttpResponse;

// Remembers when `azimuth backup` last succeeded at this node. A member also saves the time in its
// data_dir, so that it survives a restart. Owned by the control thread, but any thread may call the
// function that recorder() returns.
class LastBackup {
 public:
  // The last backup's time in Unix seconds; 0 if there is none. Only the first call reads the file.
  int64_t unix_s(const Settings& settings);
  // Returns a function that saves the current time as the last backup's time. That function blocks,
  // so run it off the event loop.
  std::function<void()> recorder(const Settings& settings);

 private:
  static constexpr int64_t kUnread = -1;
  std::atomic<int64_t> unix_s_{kUnread};
};

class AdminServer {
 public:
  // Answers a GET or HEAD request. `path` begins with '/' and excludes the query.
  using Handler = std::function<AdminResponse(std::string_view path)>;
  // Answers a POST request. Returns nullopt if `path` does not accept POST.
  using Action =
      std::function<std::optional<AdminResponse>(std::string_view path, std::string_view query)>;

  // The state behind POST /transfer. After that request, the connection stops speaking HTTP and is
  // handed to a backup or restore job (proxy/backup).
  struct Transfers {
    // Supplies the facts about this node that a backup or restore job needs. If unset, /transfer is
    // disabled.
    std::function<backup::Surroundings()> surroundings;
    LastBackup last_backup;  // must outlive `jobs`
    backup::Jobs jobs;
  };

  // Returns whether a POST with this Authorization header may run. Used only if
  // admin.protect_operations is set.
  using MayOperate = std::function<bool(std::string_view authorization)>;

  AdminServer(uv_loop_t* loop, Handler handler, HttpLimits limits = {}, Action action = {},
              MayOperate may_operate = {});

  Transfers& transfers() { return transfers_; }
  // Replaces the settings. The new ones apply from the next request on.
  void set_settings(const AdminSettings& settings) { settings_ = settings; }
  bool has_password() const { return !settings_.password.empty(); }
  // Whether the current request came from this machine (admin_login.h). Valid only inside a
  // Handler.
  bool asked_locally() const { return asked_locally_; }

  Outcome listen(const Endpoint& endpoint) { return server_.listen(endpoint); }
  const Endpoint& bound() const { return server_.bound(); }
  // Ends all transfers and closes the listener. Safe to call twice.
  void close() {
    transfers_.jobs.close();
    server_.close();
  }

 private:
  AdminSettings settings_;
  bool asked_locally_ = false;
  Transfers transfers_;
  HttpServer server_;
};

// Returns the percent-decoded value of the parameter `name` in a query such as "to=b1&x=y", or ""
// if the query has no such parameter. Pure.
std::string query_value(std::string_view query, std::string_view name);

// Serves /tables, /status, /metrics, /healthz, /readyz, /readyz/reads and /readyz/synced, and
// returns 404 for any other path. /healthz does not depend on Redis, because a Redis that is down
// is no reason to restart azimuth.
AdminResponse admin_page(std::string_view path, const NodeReport& node, WorkerMetricsView workers);

}  // namespace azimuth
