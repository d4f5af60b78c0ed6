// One change of primary among servers that azimuth does not manage, and what it has cost. This is
// the only place that decides such an outcome. README.md gives the proofs.
//
// Invariant: "nothing lost" and `lacked_bytes` need a proof, so a missing poll never leads to them.
// Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "health/history/record.h"
#include "health/history/server_info.h"

namespace azimuth::history {

// A primary, from the moment at which this node has it as the primary and has seen it lead.
struct SeenTerm {
  std::string id, name;
  ServerInfo info;            // from the last poll at which it led in this term
  std::uint64_t reached = 0;  // the highest offset of `info.replid` that any server has shown
};

class SeenChange {
 public:
  // `record` has all but the outcome. `heir` is from the first poll that counts for the new
  // primary. `others` has the names of all other servers but the former primary, by id.
  SeenChange(Record record, SeenTerm former, ServerInfo heir,
             std::map<std::string, std::string> others, Instant now);

  // Takes the latest state of any of the servers.
  void on_info(const std::string& id, const ServerInfo& info);
  // Ends the wait for further evidence.
  void end() { waits_ = false; }

  Instant since() const { return since_; }
  bool is_pending() const { return waits_ && !is_proven() && !is_hopeless(); }
  Record record() const;

 private:
  enum class Former : std::uint8_t { kAway, kContinues, kCopied, kRestarted };

  bool heir_continues() const;
  std::uint64_t lacked_bytes() const;
  bool is_whole(const ServerInfo& info) const;
  bool has_continued(const ServerInfo& info) const;
  bool is_proven() const;
  bool is_hopeless() const;
  bool started_empty() const;
  std::string known_words() const;
  std::string doubt_words() const;

  Record record_;
  SeenTerm former_;
  ServerInfo heir_;
  std::map<std::string, std::string> others_;  // those that may have led in between
  Instant since_;
  Former state_ = Former::kAway;  // what the former primary has done since the change
  bool waits_ = true;
};

}  // namespace azimuth::history
