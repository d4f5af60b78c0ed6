// The rules of a merge for one key: from the loser's change and the winner's touch to the commands
// for the winner, and the values that are given up. rules.md has them as a table.
//
// Invariants: a write of the winner gives way only to a later write by a client to that same key or
// field (I3), and never if a unit made it (I11). Every value of the change is in the commands or
// among the losses (I10). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "health/merge/plan.h"

namespace azimuth::merge {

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
