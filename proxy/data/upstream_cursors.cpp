// The marks in the cursors of SCAN and its kin (session/scan_cursor.h). A scan is judged at the
// reply, because a request may wait or be sent again, and only then is its server certain.
#include "conf/defects.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// A cluster's topology names the process that answers. Elsewhere Redis may restart unnoticed, so
// each connection asks.
bool is_named(Backend& backend) {
  return backend.worker().process().link && !backend.topology().source;
}

// Whether a command of azimuth's may run on this client's own connection.
bool allows_question(const Client& client, bool resp3) {
  return !client.opaque && !client.nameless && !client.session.monitoring &&
         (resp3 || !client.session.subscribed);
}

}  // namespace

void Upstream::send_scan(Entry entry, const BlockRef& block, std::string_view bytes) {
  Client* const client = owner();
  if (!is_named(backend_) && !server_mark_ &&
      (client == nullptr || !entry.pinned || allows_question(*client, protocol_ == 3))) {
    server_mark_ = 0;
    send(own_entry(Topic::kProcess, worker_.now_us()), {},
         own_request(std::vector<std::string_view>{"INFO", "server"}));
    // INFO may have used up the client's CLIENT CACHING, and one more key is tracked at no harm.
    if (client != nullptr && client->session.tracking && client->session.extra().tracking.optin)
      send(own_entry(), {}, own_request(std::vector<std::string_view>{"CLIENT", "CACHING", "YES"}));
  }
  if (entry.scan_state() != 0) return send(entry, block, bytes);  // it is sent again
  const ScanRequest request = read_scan_request(bytes, !entry.is(CommandId::kScan));
  entry.set_scan_state(request.state);
  request.bytes.empty() ? send(entry, block, bytes) : send(entry, {}, request.bytes);
}

std::string Upstream::mark_cursor(const ScanHead& head) {
  const Topology& topology = backend_.topology();
  const uint32_t state = queue_.front().scan_state();
  // A connection may outlast its primary's lease, or be parked at a former primary. If it has not
  // noted the mark by then, it gives one that no later server has.
  if (is_named(backend_) && !topology.process.empty() && needs_lease_)
    server_mark_ = mark_of_primary(topology.process, topology.epoch);
  CursorMark server = server_mark_.value_or(is_named(backend_) ? mark_of_server("former") : 0);
  // When a name moves, the watch reaches the new address first.
  if (server == 0 && !leads_past(backend_.redis_address()))
    server = mark_of_server(topology.process);
  if (defective(Defect::kCursorBelieved) && state != 0) server = 0;
  return head.marked(state, state != 0 || topology.marks_cursors ? server : 0);
}

}  // namespace azimuth
