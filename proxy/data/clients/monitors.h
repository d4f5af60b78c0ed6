// Makes MONITOR show the reads that replicas answer. A "monitor" is a client that has sent MONITOR.
// Its connection goes to the primary, which never sees those reads. So while there is a monitor,
// each node writes MONITOR's lines for its clients' reads at replicas (base/read_log.h), and the
// monitor's worker fetches the lines ten times a second.
//
// Invariants: reads go where they would go without a monitor. A client is shown lines only after
// Redis has accepted its MONITOR, and only between two of Redis's own lines. Owned by one worker.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/read_log.h"
#include "proxy/data/clients/parking.h"
#include "proxy/peer/questions.h"

namespace azimuth {

class Monitors {
 public:
  enum class Shown : uint8_t {
    kYes,
    kLater,  // the monitor cannot take the lines now, so they are kept
    kEnded,  // the client is no monitor
  };
  // Gives whole lines, perhaps none, to a monitor.
  using Show = Shown (*)(Worker& worker, Client& client, std::string_view lines);

  explicit Monitors(Worker& worker) : worker_(worker) {}

  // --- monitors
  // Call before MONITOR is sent on the client's own connection. Returns false if the client must
  // first wait, for at most a second, until the other nodes record their reads.
  bool add_or_wait(Client& client);
  // Adds a monitor whose lines are delivered through `show`.
  void add(const Client& client, Show show);
  void remove(const Client& client);
  // Sends each monitor the lines that have been collected so far.
  void deliver();
  // Called every 100 ms.
  void on_tick();

  // --- reads
  bool recording() const;
  // Records a request that a replica answers. Call only while recording().
  void record(ClientRef reader, std::string_view request);
  // Answers another node's request for MONITOR lines; see Answerer::Handler. Returns false if
  // `question` is another kind of request.
  bool answer(std::string_view question, const Answerer::Respond& respond);

 private:
  struct Monitor {
    ClientRef client;
    Show show = nullptr;
    std::string lines = {};  // lines that the monitor has not received yet
  };
  struct Source {
    PeerNode node;
    uint64_t cursor = 0;
    uint64_t due_ms = 0;  // when to ask the node next; UINT64_MAX while a request is pending
    bool tried = false, failing = false;
  };

  void list_nodes();
  void ask_nodes();
  void on_answer(const PeerNode& node, uint64_t cursor, const NodeAnswers& answers);
  void take(std::string_view node, const ReadLog::Excerpt& excerpt);
  void end_waits();

  Worker& worker_;
  std::vector<Monitor> monitors_;
  WaitList waiting_;     // clients that wait until the other nodes record their reads
  uint64_t cursor_ = 0;  // the read position in this node's log
  std::map<std::string, Source> sources_;  // the other nodes, by id
  bool listed_ = false;
  uint64_t list_at_ms_ = 0;
};

}  // namespace azimuth
