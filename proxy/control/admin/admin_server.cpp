#include "proxy/control/admin/admin_server.h"

#include <algorithm>
#include <ctime>
#include <fstream>
#include <utility>

#include "conf/text.h"
#include "proxy/backup/draft_file.h"
#include "proxy/base/log.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/control/admin/history_text.h"
#include "session/info_fields.h"

namespace azimuth {

namespace {

HttpResponse perform(const AdminServer::Action& action, const HttpRequest& request,
                     bool has_password) {
  if (request.method == rest::Method::kPost && action && request.path.starts_with('/')) {
    // Refuse POSTs from web pages, except for the switchover button on our own status page. A
    // correct password is not enough, because a browser also attaches its cached password to a form
    // that a foreign site submits here (cross-site request forgery).
    const bool is_button = has_password && request.from_own_page && request.path == "/switchover";
    if (request.from_page && !is_button) return {.status = 403, .body = "Not for web pages.\n"};
    if (auto done = action(request.path, request.query)) {
      std::string node;
      for (const char* name : {"to", "force", "add", "remove", "lost", "move", "reset"}) {
        const std::string value = query_value(request.query, name);
        if (!value.empty()) node = std::string(name) + " " + value;
      }
      log_info("admin_command",
               {{"addr", request.peer}, {"command", "POST " + request.path}, {"subject", node}});
      return std::move(*done);
    }
  }
  return {.status = 405, .body = "Only GET and HEAD.\n", .headers = {{"Allow", "GET, HEAD"}}};
}

HttpResponse begin_transfer(AdminServer::Transfers& transfers, const HttpRequest& request,
                            bool has_password) {
  if (!has_password && !is_local_request(request.peer, request.host)) {
    return {.status = 403,
            .body =
                "this node has no admin.password, so it takes this only on its own machine, by a "
                "loopback address or a UNIX socket\n"};
  }
  if (!transfers.jobs.has_room()) {
    return {.status = 503, .body = "too many backups and restores are under way at this node\n"};
  }
  return {.take_over = [&transfers, peer = request.peer](int fd) {
    transfers.jobs.start(fd, peer, transfers.surroundings());
  }};
}

HttpResponse answer(const AdminServer::Handler& handler, const AdminServer::Action& action,
                    const AdminServer::MayOperate& may_operate, AdminServer::Transfers& transfers,
                    const HttpRequest& request, const AdminSettings& settings) {
  const std::string& password = settings.password;
  const bool is_probe = request.path == "/healthz" || request.path.starts_with("/readyz");
  if (!is_probe && !is_known_host(settings, request.host)) {
    return {.status = 403, .body = "This Host is not in admin.hosts.\n"};
  }
  if (!is_probe && !password.empty() && !proves_password(request.authorization, password)) {
    // A request without credentials is not logged as a failed login. A browser always sends such a
    // request first, and asks its user for the password only after the 401.
    if (!request.authorization.empty()) log_warning("admin_login_failed", {{"addr", request.peer}});
    return {.status = 401,
            .body = "This needs admin.password, with any user name.\n",
            .headers = {{"WWW-Authenticate", R"(Basic realm="azimuth", charset="UTF-8")"}}};
  }
  if (request.method == rest::Method::kPost && request.path == "/transfer" &&
      transfers.surroundings && !request.from_page) {
    return begin_transfer(transfers, request, !password.empty());
  }
  if (request.method == rest::Method::kPost && settings.protect_operations && password.empty() &&
      !may_operate(request.authorization)) {
    log_warning("admin_login_failed", {{"addr", request.peer}});
    return {.status = 403,
            .body =
                "this needs the cluster key (admin.protect_operations): run azimuth's command on a "
                "node of the cluster, with sudo or with --config FILE\n"};
  }
  if (request.method != rest::Method::kGet && request.method != rest::Method::kHead) {
    return perform(action, request, !password.empty());
  }
  if (!request.path.starts_with('/')) return {.status = 404, .body = "Not found.\n"};
  HttpResponse response = handler(request.path);
  // This policy forbids our pages to load anything from other sites, and forbids any page to embed
  // them in a frame.
  response.headers.emplace_back("Content-Security-Policy",
                                "default-src 'none'; style-src 'self' 'unsafe-inline'; "
                                "script-src 'self'; connect-src 'self'; img-src 'self'; "
                                "base-uri 'none'; "
                                "frame-ancestors 'none'");
  return response;
}

// Returns true if the node is a cluster member whose Redis is neither the primary nor in sync with
// the primary. Until `azimuth takeover` is run, a cluster may replicate from an external Redis,
// configured in [source]. A complete copy of that Redis also counts as being in sync.
bool lacks_copy(const NodeReport& node) {
  if (node.cluster && node.cluster->source && node.cluster->source->copied) return false;
  const auto own_copy = [&](const MemberStatus& each) { return each.id == node.id && each.ready; };
  return node.cluster && node.redis && std::ranges::none_of(node.members, own_copy);
}

AdminResponse readiness_page(const NodeReport& node, bool needs_copy) {
  if (!node.ready)
    return {.status = 503, .body = "not ready: " + node.not_ready_reason.text() + "\n"};
  if (needs_copy && lacks_copy(node)) {
    const bool rewrites = std::ranges::any_of(node.members, [&](const MemberStatus& each) {
      return each.id == node.id && each.aof_pending;
    });
    return {.status = 503,
            .body = rewrites ? "not ready: its Redis has not written its append-only file yet\n"
                             : "not ready: its Redis is not in sync with the primary\n"};
  }
  for (const MemberStatus& each : node.members) {
    if (!needs_copy || each.not_counted.empty()) continue;
    return {.status = 503, .body = "not ready: " + each.not_counted + "\n"};
  }
  return {.body = "ready\n"};
}

// Returns the path of the file that stores the last backup's time. Returns "" unless the node is a
// cluster member with a Redis.
std::string last_backup_file(const Settings& settings) {
  return settings.cluster && settings.redis ? settings.node.data_dir + "/backup.time" : "";
}

// Saves the time of the last backup in `file`. Errors are ignored on purpose: at worst, a restarted
// node reports its last backup as older than it really is.
void save_backup_time(const std::string& file, int64_t unix_s) {
  try {
    backup::DraftFile draft(std::filesystem::absolute(file));
    draft.append(std::to_string(unix_s) + "\n");
    draft.publish();
  } catch (const std::exception&) {
    return;
  }
}

}  // namespace

int64_t LastBackup::unix_s(const Settings& settings) {
  if (int64_t known = unix_s_; known == kUnread) {
    int64_t saved = 0;
    std::ifstream(last_backup_file(settings)) >> saved;
    unix_s_.compare_exchange_strong(known, std::max<int64_t>(saved, 0));
  }
  return unix_s_;
}

std::function<void()> LastBackup::recorder(const Settings& settings) {
  return [this, file = last_backup_file(settings)] {
    const int64_t now_s = std::time(nullptr);
    if (!file.empty()) save_backup_time(file, now_s);
    unix_s_ = now_s;
  };
}

AdminServer::AdminServer(uv_loop_t* loop, Handler handler, HttpLimits limits, Action action,
                         MayOperate may_operate)
    : server_(
          loop,
          [this, handler = std::move(handler), action = std::move(action),
           may_operate = std::move(may_operate)](const HttpRequest& request) {
            asked_locally_ = is_local_request(request.peer, request.host);
            return answer(handler, action, may_operate, transfers_, request, settings_);
          },
          limits) {}

std::string query_value(std::string_view query, std::string_view name) {
  return percent_decoded(named_part(query, name, '&'));
}

AdminResponse admin_page(std::string_view path, const NodeReport& node, WorkerMetricsView workers) {
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz/reads" && node.ready_for_reads && !node.ready)
    return {.body = "reads only\n"};
  if (path == "/readyz" || path == "/readyz/reads") return readiness_page(node, false);
  if (path == "/readyz/synced") return readiness_page(node, true);
  if (path == "/status") return {200, "application/json", status_json(node, workers) + "\n"};
  if (path == "/history" && node.changes() != nullptr)
    return {200, "application/json", one_line(history_document(*node.changes())) + "\n"};
  if (path == "/metrics") return {200, kPrometheusContentType, prometheus_text(node, workers)};
  if (path == "/tables") return {200, "text/html; charset=utf-8", status_page(node, workers)};
  return {.status = 404,
          .body = "Not found. There are / /tables /status /metrics /healthz /readyz\n"};
}

}  // namespace azimuth
