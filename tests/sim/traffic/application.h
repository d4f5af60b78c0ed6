// A simulated client of azimuth, which reconnects whenever its connection ends. It pipelines, sends
// requests in pieces, and sometimes disconnects abruptly. A subclass chooses the requests and
// checks the replies.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/os/socket.h"
#include "tests/sim/traffic/loss_judge.h"

namespace azimuth::sim {

// The parameters that all simulated clients (sessions) of a run share. The values may change at any
// time.
struct Traffic {
  std::size_t proxies = 1;  // Machines 0 to `proxies` - 1 run azimuth.
  Time think_max = ms(300);
  bool writing = true;
  bool hushed = false;   // While true, sessions start no new batch of requests.
  double moving = 0.03;  // The probability that a session's next action is to move to another node.
  // How many more times in this run a session may read its replies late (`slow_reads`), or flood
  // azimuth with requests and never read (`floods`).
  unsigned slow_reads = 0, floods = 0;
  // The clients' reply timeout. A session that waits longer for a reply reconnects. If
  // `must_answer` is set, the timeout also fails the run.
  Time patience = seconds_of(8);
  bool must_answer = false;
};

class Application {
 public:
  // The client connects after a short random delay. `traffic` must outlive the client.
  Application(Simulation& simulation, Traffic& traffic, Promises promises);
  virtual ~Application() { leave(); }
  Application(const Application&) = delete;
  Application& operator=(const Application&) = delete;

  // Returns the time at which the client last got a successful reply with data.
  Time served_at() const { return served_at_; }

 protected:
  struct Connection {
    Connection(std::shared_ptr<Socket> its_socket, LossJudge its_losses)
        : socket(std::move(its_socket)), losses(std::move(its_losses)) {}
    std::shared_ptr<Socket> socket;
    LossJudge losses;
    std::deque<Request> unanswered;
    std::string input, output;
    std::uint64_t sent = 0, received = 0;  // byte counts since the connection opened
    std::size_t held_back = 0;             // how many bytes at the end of `output` are delayed
    Time deaf_until = 0;
  };

  // Returns the opening requests of a new connection, beginning with `first`.
  virtual std::vector<Request> greet(Request first) = 0;
  // Sends the next requests. Called only when all earlier requests have been answered.
  virtual void act() = 0;
  virtual Time think_max() const { return traffic_.think_max; }
  // Called before a request is sent. `alone` is true if all earlier requests have been answered.
  virtual void on_request(const Request& request, bool alone) = 0;
  // Handles `frame` if it is a push. Returns false if it is an ordinary reply.
  virtual bool take_push(const resp::Value& /*frame*/) { return false; }
  // Returns whether `reply` is a possible reply to `request`.
  virtual bool fits(const Request& request, const resp::Value& reply) = 0;
  // Returns whether the client keeps its connection after this reply.
  virtual bool goes_on(const Request& request, const resp::Value& reply) = 0;

  std::string name() const { return "session " + std::to_string(promises_.session); }
  // Runs `happen` after `delay`, unless the connection has ended by then.
  void later(Time delay, std::function<void()> happen);
  void reconnect(Time delay_max = ms(60));
  void send(std::vector<Request> batch);
  void sometimes_leave();
  void on_change();

  Simulation& simulation_;
  Traffic& traffic_;
  Promises promises_;
  std::size_t machine_ = 0;
  std::shared_ptr<Connection> connection_;
  Time served_at_ = 0;

 private:
  void connect();
  void leave();
  void mind_patience();
  void think();
  void flush();
  void take_replies();
};

// After all faults have ended, each session must get a successful reply within this time.
constexpr Time kServedWithin = seconds_of(30);

template <class Sessions>
bool are_served(const Sessions& sessions, Time since) {
  return std::ranges::all_of(sessions,
                             [since](const Application& each) { return each.served_at() > since; });
}

}  // namespace azimuth::sim
