// An application's connection to azimuth, and the next one when that ends. It pipelines, sends in
// pieces, reads late or never, leaves without a word, and moves to other nodes with a token.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/os/socket.h"
#include "tests/sim/traffic/reply_judge.h"

namespace azimuth::sim {

// What all sessions of a run go by. It may change at any time.
struct Traffic {
  std::size_t proxies = 1;  // the machines from 0 on that run azimuth
  Time think_max = ms(300);
  bool writing = true;
  double moving = 0.03;  // the share of its turns in which a session goes on at another node
  // How many more times one reads late, and how many times one floods azimuth and does not read.
  unsigned slow_reads = 0, floods = 0;
  // A session that waits longer goes elsewhere; or, if `must_answer`, the run has failed.
  Time patience = seconds_of(8);
  bool must_answer = false;
};

class Session {
 public:
  // It begins in a moment. `traffic` must outlive it.
  Session(Simulation& simulation, Traffic& traffic, Promises promises, bool writes);
  ~Session() { leave(); }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // When it last got a reply with data that was no error.
  Time served_at() const { return served_at_; }

 private:
  struct Connection {
    Connection(std::shared_ptr<Socket> its_socket, ReplyJudge its_judge)
        : socket(std::move(its_socket)), judge(std::move(its_judge)) {}
    std::shared_ptr<Socket> socket;
    ReplyJudge judge;
    std::deque<Request> unanswered;
    std::string input, output;
    std::size_t held_back = 0;  // of the end of `output`
    Time deaf_until = 0;
  };

  // `happen` is dropped if the connection has ended by then.
  void later(Time delay, std::function<void()> happen);
  void connect();
  void leave();
  void reconnect(Time delay_max = ms(60));
  void mind_patience();

  void think();
  void act();
  void read_late(std::size_t replies, bool ever);
  void send(std::vector<Request> batch);

  void on_change();
  void flush();
  void take_replies();
  // False: the connection is to end.
  bool take(const Request& request, const resp::Value& reply);

  Simulation& simulation_;
  Traffic& traffic_;
  Promises promises_;
  const bool writes_;
  Workload workload_{simulation_};
  std::size_t machine_ = 0;
  std::shared_ptr<Connection> connection_;
  std::optional<std::string> token_;
  unsigned token_uses_ = 0;
  Time served_at_ = 0;
};

}  // namespace azimuth::sim
