// Watches a primary with its replicas, whose failover azimuth does not manage: followed servers, or
// one shard of a Redis Cluster. Turns this node's polls into records of failovers and restarts.
//
// Invariants: a record needs a poll in which the chosen server leads, as another process or with
// another history than the last primary. So silence alone makes none. At most one record is
// pending, and for at most kPendingFor. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "health/history/seen_change.h"
#include "health/history/seen_records.h"

namespace azimuth::history {

class PrimaryObserver {
 public:
  static constexpr Duration kPendingFor = seconds(60);

  struct Server {
    std::string id;         // stays the same across restarts: a node id, or else the address
    std::string name;       // the address
    bool diverged = false;  // it has failed to apply a write
  };
  struct Roster {
    std::vector<Server> servers;
    std::string primary = {};  // the id of the server that this node has chosen; empty if none
    std::string slots = {};    // as in Record
  };

  // A restarted primary counts once it has led for `serves_after`.
  explicit PrimaryObserver(Duration serves_after = {}) : serves_after_(serves_after) {}

  void set_roster(const Roster& roster, Instant now);
  // These ignore an id that is not in the roster. A poll fails `timeout` after it was sent, or
  // sooner.
  void on_poll(const std::string& id, const Poll& poll);
  void on_failed_poll(const std::string& id, Duration timeout, Instant now);
  // Brings `records` up to date. Call after the functions above, and at least once a second.
  void decide(Instant now, std::int64_t unix_ms, SeenRecords& records);
  // Ends the pending record, if there is one.
  void end(SeenRecords& records);

  // Returns the ids of the servers whose INFO is needed within a second. That is none while nothing
  // changes.
  std::vector<std::string> wanted(Instant now) const;
  // Whether the chosen server is not the last one that was seen to lead.
  bool awaits_primary() const { return !chosen_.empty() && (!term_ || chosen_ != term_->id); }

 private:
  struct Polled {
    Server server;
    std::optional<ServerInfo> info;
    bool failing = false;   // its last poll has failed
    bool diverged = false;  // as of its last poll as a replica
    // The first of the polls in a row at which this process has led.
    std::optional<ServerInfo> began;
    bool began_is_timely = false;  // the process was not leading shortly before `began`
  };
  struct Term : SeenTerm {
    Instant since, answered_at;
    std::optional<Instant> silent_since = {};  // when its polls began to fail
    bool silence_is_timely = false;            // it had answered shortly before
  };

  void update_term(const std::string& id, const Polled& polled, const Poll& poll);
  bool holds_term(const Polled& polled) const;
  std::optional<Kind> kind_of_change(const Polled& chosen) const;
  void begin_change(Kind kind, const Polled& chosen, Instant now, std::int64_t unix_ms);

  Duration serves_after_;
  std::map<std::string, Polled> servers_;  // by id
  std::string chosen_, slots_;
  std::optional<Term> term_;
  std::optional<SeenChange> change_;
  std::uint64_t change_number_ = 0;  // names the record of `change_` in SeenRecords
  Instant eager_until_;              // all servers are wanted until then
};

}  // namespace azimuth::history
