// What a member holds. One description serves voters, members without a vote and the coordinator,
// whichever message it was made from. "Who may win" in ../README.md defines the terms.
//
// Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "health/leadership/leadership_messages.h"

namespace azimuth {

struct Holding {
  // The order matters: each kind shows more of the data than the one before.
  enum class Kind : std::uint8_t {
    kWitness,   // the node has no Redis
    kAway,      // the node has not answered
    kDown,      // the node has answered, but its Redis cannot say what it holds
    kEmpty,     // Redis has no keys, and reports no offset
    kNoOffset,  // Redis has data without an offset, as after a restart from an AOF
    kPlaced,    // the data ends at `at_least`
  };
  Kind kind = Kind::kAway;
  Position at_least = {};      // the data is known to reach this position
  Position checkpoint = {};    // the last checkpoint in the data, if the member has reported it
  bool restarted = false;      // Redis has only the data from its disk
  bool keyless = false;        // Redis has no keys, although it may have a position
  bool holds_nothing = false;  // the member is known to have no data, even if it cannot answer

  // Only a Promise tells the rest.
  bool intact = false;             // Redis has lost no write that it acknowledged
  bool complete = false;           // Redis has restarted, but its files had all those writes
  bool from_aof = false;           // as in LoadedData
  Position counted_to = kNoLimit;  // no `quorum` write beyond this position relies on the member
  Position checkpoints_from = kNoLimit;  // as in MembersState
  std::uint64_t file_offset = 0;  // where an unplaced snapshot ends, in an unknown epoch; or 0

  bool answers() const { return kind >= Kind::kEmpty; }
  bool has_data() const { return kind >= Kind::kNoOffset; }
  bool is_unplaced() const { return kind == Kind::kNoOffset; }
  bool is_placed() const { return kind == Kind::kPlaced; }
  // Whether the data has a checkpoint instead of an offset, and no `quorum` write beyond it.
  bool ends_at_checkpoint() const { return is_unplaced() && checkpoint >= checkpoints_from; }
  // Whether this data is known to reach further than `other`.
  bool exceeds(const Holding& other) const;
};
using Holdings = std::map<std::string, Holding, std::less<>>;  // by member

Holding holding_in(const Promise& promise);
Holding holding_in(const ProbeReply& reply);

// What each node has last reported. Ballots may fail for hours because one member holds more than
// the voters. If it missed a ballot and were forgotten, a voter would win and erase its data.
class LastHoldings {
 public:
  // Records a report, and returns the record. A Redis that is down or loading reports no position.
  // Its files may still hold the data, so its earlier position is kept.
  Holding note(Instant now, std::string_view node, Holding holding);
  void forget(const std::function<bool(const std::string&)>& is_gone);

  // Returns what the node `self` knows without asking: its `own` data, and the recent reports.
  Holdings known_to(Instant now, const std::string& self, const Holding& own) const;

 private:
  struct Reported {
    Holding holding;
    Instant at{};
  };
  std::map<std::string, Reported, std::less<>> reported_;
};

}  // namespace azimuth
