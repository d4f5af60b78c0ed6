#include "tests/sim/traffic/writers.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kUnansweredWritesMax = 100;

}  // namespace

void Writers::send(Key key, std::uint64_t bytes) {
  const auto [machine, quorum] = key;
  Connection& connection = connections_[key];
  if (!connection.socket) {
    connection.socket = simulation_.tcp.make_socket({machine, 0});
    connection.socket->on_change = [this, key] { serve(key); };
    connection.socket->connect({machine, kClientPort});
    if (quorum) {
      connection.output = resp::command({"AZIMUTH", "DURABILITY", *quorum ? "quorum" : "async"});
      connection.unanswered.emplace_back();
    }
  }
  if (connection.unanswered.size() >= kUnansweredWritesMax) return;
  const WriteId id = simulation_.new_write();
  const std::string value = std::to_string(id) + " " + std::to_string(bytes);
  connection.output += resp::command({"SET", std::string(kWritersKey), value});
  connection.unanswered.push_back({id, simulation_.scheduler.now()});
  serve(key);
}

void Writers::serve(Key key) {
  const auto [machine, quorum] = key;
  Connection& connection = connections_.at(key);
  Socket& socket = *connection.socket;
  while (socket.connected() && !connection.output.empty()) {
    const ssize_t written = socket.write(connection.output);
    if (written <= 0) break;
    connection.output.erase(0, static_cast<std::size_t>(written));
  }
  connection.input += socket.input();
  socket.consume(socket.input().size());
  std::string_view rest = connection.input;
  bool ends = socket.why_no_input() != -EAGAIN;
  for (resp::Value reply; resp::parse(rest, reply) == resp::Parsed::kWhole;) {
    if (connection.unanswered.empty())
      return simulation_.fail(machine, "I7", "a writer is sent what answers none of its requests");
    const auto [id, sent_at] = connection.unanswered.front();
    connection.unanswered.pop_front();
    ends = ends || (id == 0 && reply.is_error());
    if (reply.is_error()) simulation_.on_failed(machine, sent_at, reply.text);
    if (id == 0 && ends) break;
    if (id == 0 || reply.is_error() || !simulation_.ledger.on_acked(machine, id)) continue;
    if (quorum) {
      simulation_.on_acked(simulation_.ledger.machine_of(id), id, *quorum);
    } else {
      simulation_.on_inherited_ack(machine, id, sent_at);
    }
    simulation_.history.on_acked_at(machine, id);
  }
  connection.input.erase(0, connection.input.size() - rest.size());
  if (!ends) return;
  if (socket.was_accepted())
    simulation_.on_failed(machine, simulation_.scheduler.now(), "disconnected");
  connections_.erase(key);
}

}  // namespace azimuth::sim
