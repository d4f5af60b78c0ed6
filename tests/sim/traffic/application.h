// An application's connection to azimuth, and the next one when that ends. It pipelines, sends in
// pieces, and leaves without a word. A subclass says what it asks, and judges the replies.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/os/socket.h"
#include "tests/sim/traffic/loss_judge.h"

namespace azimuth::sim {

// What all sessions of a run go by. It may change at any time.
struct Traffic {
  std::size_t proxies = 1;  // the machines from 0 on that run azimuth
  Time think_max = ms(300);
  bool writing = true;
  bool hushed = false;   // nobody begins anything
  double moving = 0.03;  // the share of its turns in which a session goes on at another node
  // How many more times one reads late, and how many times one floods azimuth and does not read.
  unsigned slow_reads = 0, floods = 0;
  // A session that waits longer goes elsewhere; or, if `must_answer`, the run has failed.
  Time patience = seconds_of(8);
  bool must_answer = false;
};

class Application {
 public:
  // It begins in a moment. `traffic` must outlive it.
  Application(Simulation& simulation, Traffic& traffic, Promises promises);
  virtual ~Application() { leave(); }
  Application(const Application&) = delete;
  Application& operator=(const Application&) = delete;

  // When it last got a reply with data that was no error.
  Time served_at() const { return served_at_; }

 protected:
  struct Connection {
    Connection(std::shared_ptr<Socket> its_socket, LossJudge its_losses)
        : socket(std::move(its_socket)), losses(std::move(its_losses)) {}
    std::shared_ptr<Socket> socket;
    LossJudge losses;
    std::deque<Request> unanswered;
    std::string input, output;
    std::uint64_t sent = 0, received = 0;  // bytes
    std::size_t held_back = 0;             // of the end of `output`
    Time deaf_until = 0;
  };

  // A new connection's requests, from `first` on.
  virtual std::vector<Request> greet(Request first) = 0;
  // Sends something. All earlier requests are answered.
  virtual void act() = 0;
  virtual Time think_max() const { return traffic_.think_max; }
  // `alone`: no earlier request is unanswered.
  virtual void on_request(const Request& request, bool alone) = 0;
  // False: the frame is a reply.
  virtual bool take_push(const resp::Value& /*frame*/) { return false; }
  // False: the reply cannot be that request's.
  virtual bool fits(const Request& request, const resp::Value& reply) = 0;
  // False: the connection is to end.
  virtual bool goes_on(const Request& request, const resp::Value& reply) = 0;

  std::string name() const { return "session " + std::to_string(promises_.session); }
  // `happen` is dropped if the connection has ended by then.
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

// Once all is well, each session must be served within this time.
constexpr Time kServedWithin = seconds_of(30);

template <class Sessions>
bool are_served(const Sessions& sessions, Time since) {
  return std::ranges::all_of(sessions,
                             [since](const Application& each) { return each.served_at() > since; });
}

}  // namespace azimuth::sim
