// The admin listener: a few pages over HttpServer, by GET and HEAD, and what an operator may ask a
// node to do, by POST.
//
// Invariants: with a password, only /healthz and /readyz answer without it. Without one, who
// reaches the address is an operator, unless admin.protect_operations is set. Nothing is done for a
// web page, except a switchover that the status page asks for with the password. Data passes only
// with the password, or on this machine. Owned by the thread of its loop.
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
  // Called for each request with a path that begins with '/', without the query.
  using Handler = std::function<AdminResponse(std::string_view path)>;
  // Called for each POST; nothing: that path takes none.
  using Action =
      std::function<std::optional<AdminResponse>(std::string_view path, std::string_view query)>;

  // POST /transfer hands its connection to a backup or a restore (proxy/backup).
  struct Transfers {
    std::function<backup::Surroundings()> surroundings;  // unset: there is no such path
    LastBackup last_backup;                              // must outlive `jobs`
    backup::Jobs jobs;
  };

  // Under admin.protect_operations: whether a POST with this Authorization header gets its Action.
  using MayOperate = std::function<bool(std::string_view authorization)>;

  AdminServer(uv_loop_t* loop, Handler handler, HttpLimits limits = {}, Action action = {},
              MayOperate may_operate = {});

  Transfers& transfers() { return transfers_; }
  // Applies from the next request on.
  void set_settings(const AdminSettings& settings) { settings_ = settings; }
  bool has_password() const { return !settings_.password.empty(); }
  // Inside a Handler: the request was made on this machine (admin_login.h).
  bool asked_locally() const { return asked_locally_; }

  Outcome listen(const Endpoint& endpoint) { return server_.listen(endpoint); }
  const Endpoint& bound() const { return server_.bound(); }
  // Idempotent.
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

// The value of `name` in a query such as "to=b1&x=y", percent signs decoded; empty if there is
// none. Pure.
std::string query_value(std::string_view query, std::string_view name);

// The pages: /tables /status /metrics /healthz /readyz /readyz/synced; 404 for anything else.
// /healthz is 200 as long as this thread turns: a Redis that is away is no reason to restart
// azimuth.
AdminResponse admin_page(std::string_view path, const NodeReport& node, WorkerMetricsView workers);

}  // namespace azimuth
