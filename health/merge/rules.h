// The rules of a merge for one key: from the loser's change and the winner's touch to the commands
// for the winner, and the values that are given up. session/guarantees.md has them as a table.
//
// Invariants: no command overwrites what the winner wrote with the same or a higher stamp. Every
// value of the change is in the commands or among the losses (I10). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/change.h"

namespace azimuth::merge {

// Why a value is in the file of losers; examples/merging.md explains each.
namespace reason {
inline constexpr std::string_view kSuperseded = "superseded";
inline constexpr std::string_view kRenumbered = "renumbered";
inline constexpr std::string_view kNotCarried = "not-carried";
inline constexpr std::string_view kUnacknowledged = "unacknowledged";
inline constexpr std::string_view kUnverified = "unverified";
inline constexpr std::string_view kUnmerged = "unmerged";
inline constexpr std::string_view kInherited = "inherited";
inline constexpr std::string_view kRefused = "refused";
inline constexpr std::string_view kTooLarge = "too-large";
}  // namespace reason

struct Loss {
  Write write;
  std::string reason;
  bool of_winner = false;
};

// The key on the winner. All of it must have been read before the end of what its Touch covers.
struct Present {
  Kind type = Kind::kNone;
  std::int64_t expires_ms = 0;  // Unix time; 0: never
  std::int64_t now_ms = 0;
  std::map<Command, Reply> answers;  // to an earlier plan's `reads`
  // Clients write the key so often that WATCH never holds. The commands must then be right whatever
  // is written meanwhile, as long as the plan's guards give the same answers.
  bool busy = false;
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
  bool complete = true;
  std::vector<Command> guards;  // for a busy key: those reads that must still hold
  std::vector<Command> commands;
  std::vector<Loss> losses;
  Verdict verdict = Verdict::kUnchanged;
  bool gives_nothing_up = false;  // surely so
};

// `marker` names a key that the commands may overwrite, and is no element of any list.
Plan plan_merge(const Change& change, const Touch& winner, const Present& present,
                const std::string& marker);

// All of a change as losses, in an order that restores it.
std::vector<Loss> losses_of(const Change& change, std::string_view why);

// The commands that bring a loss back. There are none for a flush and the like, and of a stream
// only entries return, under new ids.
std::vector<Command> restore_commands(const std::string& key, const Loss& loss);

}  // namespace azimuth::merge
