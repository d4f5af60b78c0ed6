// The primary that a tail is merged into. It takes changes in batches, each in one transaction:
//
//   WATCH -> read the keys -> ROLE -> follow the stream that far -> plan -> MULTI ... EXEC
//
// Invariants:
//   - A plan has seen every write before its EXEC. For a key that is too busy for WATCH, a script
//     checks instead that what the plan overwrites still has the value that was read.
//   - A key changes only in a transaction that sets the merge's marker, so the stream tells a later
//     attempt, also at another primary, which keys are done (I6).
//   - Every transaction watches the marker, so one that an earlier attempt left on its way cannot
//     run in addition to its repetition.
//   - A key's losses are on disk before it changes, because it is not looked at again (I10).
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "health/clock_sight.h"
#include "health/merge/rules.h"
#include "health/merge/split.h"
#include "proxy/merge/losers.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/spool.h"

namespace azimuth::merge {

// One key on its way into the winner.
struct Item {
  Change change;
  Present present = {};
  Plan plan = {};
  bool done = false;  // then `plan.verdict` says how
};

class Winner {
 public:
  // `replid`: the primary's lineage. `touches` must track the tail's keys. All references must
  // outlive this object.
  Winner(const Server& server, const std::string& replid, const Split& split, Spool& spool,
         Touches& touches, LosersFile& losers);

  // Reads what the winner has written since the fork; call it once, before merge(). Unless the tail
  // is `timed`, all of that counts as later. Returns whether it goes by time instead.
  bool read_history(bool timed);
  // Reads what it has written since.
  void catch_up();
  // False if the backlog no longer reaches the end of the spool. Then nobody knows what the winner
  // has written, and all that differs goes to the file of losers.
  bool has_tail() const { return feed_ != nullptr; }
  // All items must be of one database. If it throws, some of them may be done.
  void merge(std::span<Item> items);
  // The primary's replication offset.
  std::uint64_t offset();
  // How far its clock is ahead of this machine's.
  ClockSight::Ahead clock();

 private:
  using Items = std::vector<Item*>;

  void merge_alone(Item& item);
  bool attempt(std::span<Item> items);
  void read(const Items& items);
  void note(const Words& words, std::uint64_t end, Stamp stamp);
  bool plan(const Items& items);
  bool commit(const Items& items);

  const Server& server_;
  const std::string& replid_;
  Redis redis_;
  std::unique_ptr<Feed> feed_;
  const std::string marker_;
  Spool& spool_;
  Touches& touches_;
  LosersFile& losers_;
};

// Waits for up to `seconds` until so many replicas hold all that the primary has by now.
bool is_replicated(const Server& server, const std::string& replid, const Split& split,
                   std::size_t replicas, int seconds);

}  // namespace azimuth::merge
