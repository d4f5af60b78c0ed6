// The marks in the cursors of SCAN and its kin (session/scan_cursor.h). A scan is judged at the
// reply, because a request may wait or be sent again, and only then is its server certain.
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// A cluster's topology names the process that answers. Elsewhere Redis may restart unnoticed, so
// each connection asks.
bool is_named(Backend& backend) {
  return backend.worker().process().link && !backend.topology().source;
}

}  // namespace

void Upstream::send_scan(Entry entry, const BlockRef& block, std::string_view bytes) {
  // A client's own state, such as CLIENT CACHING, allows no command in front.
  if (!is_named(backend_) && !server_mark_ && !entry.pinned) {
    server_mark_ = 0;
    send(own_entry(Topic::kProcess, worker_.now_us()), {},
         own_request(std::vector<std::string_view>{"INFO", "server"}));
  }
  const ScanRequest request = read_scan_request(bytes, !entry.is(CommandId::kScan));
  const CursorMark wide = worker_.process().wide_cursors_mark;
  if (request.mark == 0 || (wide != 0 && request.mark != wide)) return send(entry, block, bytes);
  entry.set_cursor_mark(request.needs());
  send(entry, {}, request.bytes);
}

void Upstream::take_process(const std::string& info) {
  server_mark_ = mark_of_server(info_value(info, "run_id"));
  if (info.starts_with("-BUSY")) server_mark_.reset();
}

std::string Upstream::mark_cursor(const ScanHead& head) {
  const Topology& topology = backend_.topology();
  const CursorMark needed = queue_.front().cursor_mark();
  // A connection may outlast its primary's lease, or be parked at a former primary. If it has not
  // noted the mark by then, it gives one that no later server has.
  if (is_named(backend_) && !topology.process.empty() && needs_lease_)
    server_mark_ = mark_of_server(topology.process);
  CursorMark server = server_mark_.value_or(is_named(backend_) ? mark_of_server("former") : 0);
  // When a name moves, the watch reaches the new address first.
  if (server == 0 && !leads_past(backend_.redis_address()))
    server = mark_of_server(topology.process);
  if (needed == 0 && !topology.marks_cursors) server = 0;
  std::atomic<CursorMark>& wide = worker_.process().wide_cursors_mark;
  if (server != 0 && (head.wide() || wide != 0)) wide = server;
  return head.marked(needed, server);
}

}  // namespace azimuth
