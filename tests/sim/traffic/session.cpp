#include "tests/sim/traffic/session.h"

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/memory_watch.h"

namespace azimuth::sim {
namespace {

// A token of what is lost would have each connection ended.
constexpr unsigned kTokenUsesMax = 4;
constexpr std::size_t kFloodReplies = 1500;

}  // namespace

Session::Session(Simulation& simulation, Traffic& traffic, Promises promises, bool writes)
    : simulation_(simulation), traffic_(traffic), promises_(promises), writes_(writes) {
  promises_.session = simulation.history.add_session();
  reconnect();
  mind_patience();
}

// --- connections ---------------------------------------------------------------------------------

void Session::later(Time delay, std::function<void()> happen) {
  simulation_.scheduler.after(delay,
                              [weak = std::weak_ptr(connection_), happen = std::move(happen)] {
                                if (!weak.expired()) happen();
                              });
}

// With its token, or as one that has seen nothing yet.
void Session::connect() {
  using Kind = Request::Kind;
  Random& random = simulation_.random;
  machine_ = random.below(traffic_.proxies);
  connection_ = std::make_shared<Connection>(simulation_.tcp.make_socket({machine_, 0}),
                                             ReplyJudge(simulation_, machine_, promises_));
  connection_->socket->on_change = [this] { on_change(); };
  connection_->socket->connect({machine_, kClientPort});

  std::vector<Request> greeting;
  const auto set = [&](std::vector<std::string> words, Kind kind = Kind::kSetting) {
    greeting.push_back({kind, {}, std::move(words)});
  };
  set({"AZIMUTH", "ERRORS", random.chance(0.6) ? "on" : "off"});
  if (promises_.quorum) set({"AZIMUTH", "DURABILITY", "quorum"});
  if (promises_.bound_ms != 0)
    set({"AZIMUTH", "CONSISTENCY", "bounded-staleness", std::to_string(promises_.bound_ms)});
  if (promises_.strong) set({"AZIMUTH", "CONSISTENCY", "strong"});
  if (random.chance(0.2)) set({"HELLO", "3"});
  if (token_ && ++token_uses_ <= kTokenUsesMax) {
    set({"AZIMUTH", "TOKEN", *token_}, Kind::kTakeToken);
    simulation_.history.on_resumed(promises_.session);
  } else {
    simulation_.history.on_reborn(promises_.session);
  }
  send(std::move(greeting));
}

void Session::leave() {
  if (connection_) std::exchange(connection_, nullptr)->socket->close();
}

void Session::reconnect(Time delay_max) {
  leave();
  simulation_.scheduler.after(simulation_.random.between(0, delay_max), [this] { connect(); });
}

void Session::mind_patience() {
  simulation_.scheduler.after(seconds_of(1), [this] { mind_patience(); });
  if (!connection_ || connection_->unanswered.empty()) return;
  const Request& oldest = connection_->unanswered.front();
  if (simulation_.scheduler.now() - oldest.asked <= traffic_.patience) return;
  if (traffic_.must_answer) {
    simulation_.fail(
        machine_, "I7",
        "session " + std::to_string(promises_.session) + " never gets a reply to " + oldest.text());
  }
  reconnect();
}

// --- requests ------------------------------------------------------------------------------------

void Session::think() {
  Random& random = simulation_.random;
  later(random.chance(0.4) ? random.between(us(50), ms(2))
                           : random.mostly_little(ms(1), traffic_.think_max),
        [this] { act(); });
}

void Session::act() {
  Random& random = simulation_.random;
  // A `quorum` write or `strong` read is judged when its client reads the reply, so that client is
  // prompt.
  const bool may_dawdle = !promises_.quorum && !promises_.strong && random.chance(0.01);
  if (may_dawdle && traffic_.floods > 0) {
    --traffic_.floods;
    read_late(kFloodReplies, false);
  } else if (may_dawdle && traffic_.slow_reads > 0) {
    --traffic_.slow_reads;
    read_late(static_cast<std::size_t>(random.between(10, 35)), true);
  } else if (promises_.bound_ms == 0 && random.chance(traffic_.moving)) {
    send({{Request::Kind::kGiveToken, {}, {"AZIMUTH", "TOKEN"}}});
  } else {
    send(workload_.batch(writes_ && traffic_.writing));
    if (random.chance(0.01)) later(random.between(0, us(500)), [this] { reconnect(); });
  }
}

void Session::read_late(std::size_t replies, bool ever) {
  const Time how_long = simulation_.random.between(ms(100), seconds_of(3));
  simulation_.trace(machine_, "session " + std::to_string(promises_.session) + " does not read " +
                                  std::to_string(replies) + " replies");
  connection_->deaf_until = simulation_.scheduler.now() + how_long;
  later(how_long, [this, ever] { ever ? on_change() : reconnect(); });
  if (!ever) watch_memory(simulation_, machine_, connection_->deaf_until);
  send(workload_.large_reads(replies, writes_ && traffic_.writing));
  if (ever) send(workload_.batch(writes_ && traffic_.writing));
}

void Session::send(std::vector<Request> batch) {
  Connection& connection = *connection_;
  Random& random = simulation_.random;
  for (Request& request : batch) {
    request.asked = simulation_.scheduler.now();
    connection.judge.on_request(request, connection.unanswered.empty());
    connection.output += request.bytes();
    connection.unanswered.push_back(std::move(request));
  }
  if (random.chance(0.1)) {
    connection.held_back = random.below(connection.output.size());
    later(random.mostly_little(us(50), ms(100)), [this] {
      connection_->held_back = 0;
      flush();
    });
  }
  flush();
}

void Session::flush() {
  std::string& output = connection_->output;
  while (output.size() > connection_->held_back) {
    const std::size_t size = output.size() - connection_->held_back;
    const ssize_t written = connection_->socket->write({output.data(), size});
    if (written <= 0) return;
    output.erase(0, static_cast<std::size_t>(written));
  }
}

// --- replies -------------------------------------------------------------------------------------

void Session::on_change() {
  flush();
  if (simulation_.scheduler.now() < connection_->deaf_until) return;
  Socket& socket = *connection_->socket;
  connection_->input += socket.input();
  socket.consume(socket.input().size());
  take_replies();
  if (!connection_ || socket.why_no_input() == -EAGAIN) return;
  if (socket.was_accepted())
    simulation_.trace(machine_,
                      "session " + std::to_string(promises_.session) + " is disconnected");
  reconnect();
}

void Session::take_replies() {
  std::deque<Request>& unanswered = connection_->unanswered;
  std::string_view rest = connection_->input;
  resp::Value reply;
  for (resp::Parsed parsed; (parsed = resp::parse(rest, reply)) != resp::Parsed::kIncomplete;) {
    if (parsed == resp::Parsed::kGarbage || unanswered.empty()) {
      return simulation_.fail(machine_, "I7", "a client is sent what answers none of its requests");
    }
    if (!take(unanswered.front(), reply)) return reconnect(reply.is_error() ? ms(200) : us(200));
    unanswered.pop_front();
    if (unanswered.empty()) think();
  }
  connection_->input.erase(0, connection_->input.size() - rest.size());
}

bool Session::take(const Request& request, const resp::Value& reply) {
  connection_->judge.on_reply(request, reply);
  if (reply.is_error())
    return request.kind != Request::Kind::kSetting && request.kind != Request::Kind::kTakeToken;
  if (request.kind == Request::Kind::kSingle) served_at_ = simulation_.scheduler.now();
  if (request.kind != Request::Kind::kGiveToken) return true;
  token_ = reply.text;
  token_uses_ = 0;
  simulation_.history.on_token(promises_.session);
  return false;
}

}  // namespace azimuth::sim
