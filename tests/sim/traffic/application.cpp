#include "tests/sim/traffic/application.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

std::string text_of(const resp::Value& reply) {
  const std::string_view start = reply.text.substr(0, reply.is_error() ? 200 : 40);
  std::string text = {' ', reply.type};
  text.append(start.substr(0, start.find_first_of(reply.is_error() ? "\r" : ":\r")));
  for (const resp::Value& each : reply.elements) text += text_of(each);
  return text;
}

}  // namespace

Application::Application(Simulation& simulation, Traffic& traffic, Promises promises)
    : simulation_(simulation), traffic_(traffic), promises_(promises) {
  promises_.session = simulation.history.add_session();
  reconnect();
  mind_patience();
}

// --- connections ---------------------------------------------------------------------------------

void Application::later(Time delay, std::function<void()> happen) {
  simulation_.scheduler.after(delay,
                              [weak = std::weak_ptr(connection_), happen = std::move(happen)] {
                                if (!weak.expired()) happen();
                              });
}

void Application::connect() {
  machine_ = promises_.machine.value_or(simulation_.random.below(traffic_.proxies));
  connection_ = std::make_shared<Connection>(simulation_.tcp.make_socket({machine_, 0}),
                                             LossJudge(simulation_, machine_, promises_));
  Socket& socket = *connection_->socket;
  socket.on_change = [this] { on_change(); };
  socket.on_peer_write = [this, &socket](std::size_t bytes) {
    connection_->losses.on_written(bytes, socket.delivered());
  };
  socket.connect({machine_, kClientPort});
  const char* const errors = simulation_.random.chance(0.6) ? "on" : "off";
  send(greet({Request::Kind::kSetting, {}, {"AZIMUTH", "ERRORS", errors}}));
}

void Application::leave() {
  if (connection_) std::exchange(connection_, nullptr)->socket->close();
}

void Application::reconnect(Time delay_max) {
  leave();
  simulation_.scheduler.after(simulation_.random.between(0, delay_max), [this] { connect(); });
}

void Application::mind_patience() {
  simulation_.scheduler.after(seconds_of(1), [this] { mind_patience(); });
  if (!connection_ || connection_->unanswered.empty()) return;
  const Request& oldest = connection_->unanswered.front();
  if (simulation_.scheduler.now() - oldest.asked <= traffic_.patience) return;
  if (traffic_.must_answer || promises_.stays) {
    simulation_.fail(machine_, "I7", name() + " never gets a reply to " + oldest.text());
  }
  reconnect();
}

// --- requests ------------------------------------------------------------------------------------

void Application::think() {
  Random& random = simulation_.random;
  later(
      random.chance(0.4) ? random.between(us(50), ms(2)) : random.mostly_little(ms(1), think_max()),
      [this] { traffic_.hushed ? think() : act(); });
}

void Application::send(std::vector<Request> batch) {
  Connection& connection = *connection_;
  Random& random = simulation_.random;
  for (Request& request : batch) {
    request.asked = simulation_.scheduler.now();
    request.epoch = simulation_.epoch_at(machine_);
    on_request(request, connection.unanswered.empty());
    const std::string bytes = request.bytes();
    connection.output += bytes;
    request.end = connection.sent += bytes.size();
    connection.unanswered.push_back(std::move(request));
  }
  if (random.chance(0.1)) {
    connection.held_back = random.below(connection.output.size());
    // Half of the pauses fall between two requests, because azimuth defers only whole reads.
    if (connection.held_back % 2 == 0) {
      const auto cut = std::ranges::find_if(connection.unanswered, [&](const Request& each) {
        return connection.sent - each.end <= connection.held_back;
      });
      if (cut != connection.unanswered.end() && cut->end != connection.sent)
        connection.held_back = connection.sent - cut->end;
    }
    later(random.mostly_little(us(50), ms(100)), [this] {
      connection_->held_back = 0;
      flush();
    });
  }
  flush();
}

void Application::sometimes_leave() {
  Random& random = simulation_.random;
  if (random.chance(0.01)) later(random.between(0, us(500)), [this] { reconnect(); });
}

void Application::flush() {
  std::string& output = connection_->output;
  while (output.size() > connection_->held_back) {
    const std::size_t size = output.size() - connection_->held_back;
    const ssize_t written = connection_->socket->write({output.data(), size});
    if (written <= 0) return;
    output.erase(0, static_cast<std::size_t>(written));
  }
}

// --- replies -------------------------------------------------------------------------------------

void Application::on_change() {
  flush();
  if (simulation_.scheduler.now() < connection_->deaf_until) return;
  Socket& socket = *connection_->socket;
  connection_->input += socket.input();
  connection_->received += socket.input().size();
  socket.consume(socket.input().size());
  take_replies();
  if (!connection_ || socket.why_no_input() == -EAGAIN) return;
  if (socket.was_accepted()) {
    simulation_.trace(machine_, name() + " is disconnected");
    simulation_.on_failed(machine_, simulation_.scheduler.now(), "disconnected");
  }
  if (promises_.stays) {
    const std::deque<Request>& unanswered = connection_->unanswered;
    simulation_.fail(machine_, "I16",
                     name() + " is disconnected" +
                         (unanswered.empty() ? "" : " in " + unanswered.front().text()));
  }
  reconnect();
}

void Application::take_replies() {
  std::deque<Request>& unanswered = connection_->unanswered;
  std::string_view rest = connection_->input;
  resp::Value reply;
  for (resp::Parsed parsed; (parsed = resp::parse(rest, reply)) != resp::Parsed::kIncomplete;) {
    if (parsed == resp::Parsed::kWhole && take_push(reply)) {
      if (simulation_.verbose()) simulation_.say(machine_, name() + " is sent" + text_of(reply));
      continue;
    }
    if (parsed == resp::Parsed::kGarbage || unanswered.empty()) {
      return simulation_.fail(
          machine_, "I7", name() + " is sent what answers none of its requests:" + text_of(reply));
    }
    const Request& request = unanswered.front();
    const auto line = [&] { return name() + ": " + request.text() + " ->" + text_of(reply); };
    if (simulation_.verbose()) simulation_.say(machine_, line());
    if (!fits(request, reply))
      simulation_.fail(machine_, "I7", "no reply to this request: " + line());
    if (reply.is_error()) simulation_.on_failed(machine_, request.asked, reply.text);
    connection_->losses.on_reply(request, reply, connection_->received - rest.size());
    if (!goes_on(request, reply)) return reconnect(reply.is_error() ? ms(200) : us(200));
    unanswered.pop_front();
    if (unanswered.empty()) think();
  }
  connection_->input.erase(0, connection_->input.size() - rest.size());
}

}  // namespace azimuth::sim
