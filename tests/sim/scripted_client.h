// The parts from which a scenario scripts a client's conversation.
#pragma once

#include <cstdint>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "tests/sim/os/socket.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/keyspace.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {

// A client connection that a scenario drives step by step. It sends AZIMUTH ERRORS on, so that
// azimuth reports trouble with an error reply instead of disconnecting. Its methods advance the
// simulated time while they wait.
class ScriptedClient {
 public:
  using Command = std::vector<std::string>;

  // With kNone, the client does not ask for errors, so the scenario sends its very first request.
  enum class Greeting : std::uint8_t { kErrorsOn, kNone };

  ScriptedClient(Simulation& simulation, std::size_t machine,
                 Greeting greeting = Greeting::kErrorsOn)
      : simulation_(simulation), socket_(simulation.tcp.make_socket({machine, 0})) {
    socket_->connect({machine, kClientPort});
    if (greeting == Greeting::kErrorsOn) ask({{"AZIMUTH", "ERRORS", "on"}});
  }
  ~ScriptedClient() { socket_->close(); }
  ScriptedClient(const ScriptedClient&) = delete;
  ScriptedClient& operator=(const ScriptedClient&) = delete;

  void send(const std::vector<Command>& pipeline) {
    std::string output;
    for (const Command& command : pipeline) output += resp::command(command);
    unanswered_ += pipeline.size();
    const auto is_sent = [&] {
      const ssize_t written = socket_->connected() ? socket_->write(output) : 0;
      if (written > 0) output.erase(0, static_cast<std::size_t>(written));
      return output.empty();
    };
    simulation_.wait_for(seconds_of(1), is_sent, us(10));
  }

  // Waits until azimuth has read all that was sent.
  void await_read() {
    simulation_.wait_for(seconds_of(1), [this] { return socket_->is_read(); }, us(5));
  }

  // Waits up to `within` for all outstanding replies. Returns the bytes of the replies that have
  // arrived by then.
  std::string receive(Time within = seconds_of(5)) {
    std::string replies;
    const auto has_all = [&] {
      begun_ += socket_->input();
      socket_->consume(socket_->input().size());
      std::string_view rest = begun_;
      for (resp::Value reply; resp::parse(rest, reply) == resp::Parsed::kWhole;) --unanswered_;
      const std::size_t whole = begun_.size() - rest.size();
      replies.append(begun_, 0, whole);
      begun_.erase(0, whole);
      return unanswered_ == 0;
    };
    simulation_.wait_for(within, has_all, ms(1));
    simulation_.say(socket_->local().machine, "the scripted client gets " + replies);
    return replies;
  }

  std::string ask(const std::vector<Command>& pipeline) {
    send(pipeline);
    return receive();
  }

  // For a subscriber, whose input is not only replies. Waits up to `within` until the unread input
  // contains `text`, and reads none of it.
  bool hears(const std::string& text, Time within = seconds_of(5)) {
    const auto has_come = [&] { return socket_->input().find(text) != std::string_view::npos; };
    return simulation_.wait_for(within, has_come, us(100));
  }
  bool is_disconnected() { return socket_->why_no_input() != -EAGAIN; }

 private:
  Simulation& simulation_;
  std::shared_ptr<Socket> socket_;
  std::size_t unanswered_ = 0;
  std::string begun_;  // an unfinished reply, which may exceed the socket's buffer
};

// A write with a fresh id for the given key. The default is key 0, whose values are short.
struct ScriptedWrite {
  explicit ScriptedWrite(Simulation& simulation, std::size_t key = 0) : id(simulation.new_write()) {
    while (key_of(id) != key) id = simulation.new_write();
  }
  ScriptedClient::Command set() const {
    return {"SET", std::string(kKeyNames[key_of(id)]), value_of(id)};
  }
  static ScriptedClient::Command get(std::size_t key = 0) {
    return {"GET", std::string(kKeyNames[key])};
  }
  bool is_shown_in(const std::string& replies) const {
    return replies.find(resp::bulk(value_of(id))) != std::string::npos;
  }

  WriteId id;
};

// A transaction that consists of MULTI, two writes and EXEC.
struct ScriptedTransaction {
  explicit ScriptedTransaction(Simulation& simulation) : first(simulation), second(simulation) {
    simulation.ledger.on_transaction({{0, first.id}, {0, second.id}});
  }
  std::vector<ScriptedClient::Command> commands() const {
    return {{"MULTI"}, first.set(), second.set(), {"EXEC"}};
  }

  ScriptedWrite first, second;
};

constexpr std::string_view kCommitted = "+OK +QUEUED +QUEUED *2 +OK +OK";

// Checks the client's replies against `expected`, which lists the first word of each reply line.
inline void expect_replies(Simulation& simulation, ScriptedClient& client,
                           std::string_view expected) {
  std::istringstream lines(client.receive());
  std::string got;
  for (std::string line; std::getline(lines, line);)
    got.append(got.empty() ? "" : " ").append(line, 0, line.find_first_of(" \r"));
  if (got != expected)
    simulation.fail(0, "I7", "a client gets " + got + " instead of " + std::string(expected));
}

inline void expect_staged(Simulation& simulation, bool is_so, const std::string& what) {
  if (!is_so && simulation.going()) simulation.fail(0, "stage", "expected that " + what);
}

}  // namespace azimuth::sim
