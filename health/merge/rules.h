// The rules of a merge for one key: from the loser's change and the winner's touch to the commands
// for the winner, and the values that are given up. rules.md has them as a table.
//
// Invariants: a write of the winner gives way only to a later write by a client to that same key or
// field (I3), and never if a unit made it (I11). Every value of the change is in the commands or
// among the losses (I10). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/merge/change.h"

namespace azimuth::merge {

struct Loss {
  Write write;
  std::string reason;
  bool of_winner = false;
};

// What the commands of one transaction add to a list or a stream.
struct Additions {
  std::int64_t left = 0, right = 0;
  EntryId last_entry;
};

// The key on the winner. All of it must have been read before the end of what its Touch covers.
struct Present {
  Kind type = Kind::kNone;
  std::int64_t expires_ms = 0;  // Unix time; 0: never
  std::int64_t now_ms = 0;
  std::map<Command, Reply> answers;  // to an earlier plan's `reads`
  // WATCH will not guard the key. The commands must then be right whatever is written meanwhile, as
  // long as the plan's guards give the same answers.
  bool busy = false;
  bool has_field_ttls = false;  // the server knows them
  bool evicts = false;          // it has evicted keys, so it promises to keep none
  // If earlier units of the same transaction write the key, too.
  std::optional<Additions> ahead = {};
};

enum class Verdict : std::uint8_t {
  kUnchanged,   // both sides agree
  kTaken,       // the key gets the loser's state
  kMerged,      // it gets something of both
  kSuperseded,  // the winner's state stands
  kSetAside,    // the rules were not applied
};

struct Plan {
  // What the plan rests on. If it is not `complete`, ask these and plan again.
  std::vector<Command> reads;
  std::vector<Command> guards;  // those reads that must still hold when the commands run
  std::vector<Command> commands;
  std::vector<Loss> losses;
  Additions additions;  // with those `ahead`
  Verdict verdict = Verdict::kUnchanged;
  bool complete = true;
  bool conflict = false;          // a unit that has this change must be filed (I11)
  bool gives_nothing_up = false;  // surely so

  // The answer to `command`, which is empty until it has been asked.
  const Reply& read(const Present& present, const Command& command) {
    static const Reply kUnanswered;
    reads.push_back(command);
    const auto found = present.answers.find(command);
    complete = complete && found != present.answers.end();
    return found == present.answers.end() ? kUnanswered : found->second;
  }
  const Reply& guard(const Present& present, const Command& command) {
    guards.push_back(command);
    return read(present, command);
  }
  void lose(Write write, std::string_view why) {
    losses.push_back({std::move(write), std::string(why)});
  }
};

// `marker` names a key that the commands may overwrite, and is no element of any list.
Plan plan_merge(const Change& change, const Touch& winner, const Present& present,
                const std::string& marker);

// Adds to `plan` the commands that merge a Redis stream. `change` holds the losing side's commands.
void plan_stream(const Change& change, const Touch& winner, const Present& present, Plan& plan);

// The plan that only files a change.
Plan plan_filing(const Change& change, std::string_view why);

// All of a change as losses, in an order that restores it.
std::vector<Loss> losses_of(const Change& change, std::string_view why);

// The commands that bring a loss back. There are none for a flush and the like, and of a stream
// only entries return, under new ids.
std::vector<Command> restore_commands(const std::string& key, const Loss& loss);

}  // namespace azimuth::merge
