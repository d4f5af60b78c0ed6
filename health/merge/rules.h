// The merge rules for one key (rules.md has them as a table). The inputs are the writes of the
// loser (a former primary) and of the winner (the present one). The outputs are commands for the
// winner, and losses: values to be filed in the conflict log. A unit is a transaction or script.
// Invariants: a write of the winner is overwritten only by a client's later write to the same key
// or field (I3), and never if it was part of a unit (I11). Every value of the loser's change ends
// up in the commands or among the losses (I10). Pure.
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
  // True if the write was superseded, but no client is known to have replaced its value since. For
  // example, both sides made an APPEND, or the key has expired at the winner.
  bool unreplaced = false;
};

// What the commands of one transaction add to a list or a stream.
struct Additions {
  std::int64_t left = 0, right = 0;
  EntryId last_entry;
};

// The key's present state on the winner. The caller must read this state first, and only then
// update the key's Touch (the summary of the winner's writes) from the replication stream. In that
// order, the Touch covers every write that is visible here.
struct Present {
  Kind type = Kind::kNone;
  std::int64_t expires_ms = 0;  // Unix time; 0: never
  std::int64_t now_ms = 0;
  std::map<Command, Reply> answers;  // the replies to an earlier plan's `reads`
  // True if the key is not protected by WATCH. The commands must then be correct despite concurrent
  // writes, as long as the reads in `Plan::guards` return the same replies.
  bool busy = false;
  bool has_field_ttls = false;  // the server supports TTLs on hash fields
  bool evicts = false;          // the server has evicted keys, so any key may vanish
  // What earlier units in the merge's current transaction will add to this list or stream. The
  // other fields do not include these additions, because the commands have not run yet. Unset if no
  // earlier unit writes the key.
  std::optional<Additions> ahead = {};
};

enum class Verdict : std::uint8_t {
  kUnchanged,   // the loser and the winner agree
  kTaken,       // the key gets the loser's state
  kMerged,      // the key combines the loser's and the winner's writes
  kSuperseded,  // the winner's state stands
  kSetAside,    // the change went to the conflict log instead of being merged
};

struct Plan {
  // The read commands that the plan depends on. If the plan is not `complete`, run them on the
  // winner and plan again.
  std::vector<Command> reads;
  std::vector<Command> guards;  // The reads whose replies must be unchanged when the commands run.
  std::vector<Command> commands;
  std::vector<Loss> losses;
  Additions additions;  // includes `Present::ahead`
  Verdict verdict = Verdict::kUnchanged;
  bool complete = true;
  // True if the change conflicts with a write of the winner. If the change belongs to a unit, that
  // whole unit must go to the conflict log (I11).
  bool conflict = false;
  bool gives_nothing_up = false;  // true only if all of the loser's writes surely survive

  // Adds `command` to `reads` and returns its reply. If there is no reply yet, returns an empty one
  // and clears `complete`.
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

// Plans the merge of one key. `marker` names a scratch key that the commands may overwrite. It also
// serves as a placeholder in lists, so it must not equal any list element.
Plan plan_merge(const Change& change, const Touch& winner, const Present& present,
                const std::string& marker);

// Adds to `plan` the commands that merge a Redis stream. `change` holds the losing side's commands.
void plan_stream(const Change& change, const Touch& winner, const Present& present, Plan& plan);

// Whether the key is gone on the loser, and the winner lacks it too or has replaced it since.
bool is_gone_on_both(const Change& change, const Touch& winner, const Present& present);

// Returns a plan that writes nothing and puts all of `change` into the conflict log.
Plan plan_filing(const Change& change, std::string_view why);

// Converts all of `change` to losses, ordered so that replaying them restores the change.
std::vector<Loss> losses_of(const Change& change, std::string_view why);

// Returns the commands that restore a value from the conflict log; the result is empty for an entry
// that must not be replayed, such as a flush. For a stream, only added entries are restored, and
// they get new ids.
std::vector<Command> restore_commands(const std::string& key, const Loss& loss);

}  // namespace azimuth::merge
