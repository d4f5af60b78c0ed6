// The primary that a tail is merged into. It takes changes in batches, each in one transaction:
//
//   WATCH -> read the keys -> ROLE -> follow the stream that far -> plan -> MULTI ... EXEC
//
// Invariants:
//   - A plan has seen every write before its EXEC. For a key that is too busy for WATCH, or one of
//     too many, a script checks instead that what the plan overwrites still has the value that was
//     read.
//   - A unit is never divided among transactions (I11).
//   - A key changes only in a transaction that sets the merge's marker, so the stream tells a later
//     attempt, also at another primary, which keys and units are done (I6).
//   - Every transaction watches the marker, so one that an earlier attempt left on its way cannot
//     run in addition to its repetition.
//   - A key's losses are on disk before it changes, because it is not looked at again (I10).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "health/gossip/clock_sight.h"
#include "health/merge/batch.h"
#include "health/merge/split.h"
#include "proxy/merge/losers.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/spool.h"

namespace azimuth::merge {

class Winner {
 public:
  // `replid`: the primary's lineage. `touches` must track the tail's keys. All references must
  // outlive this object.
  Winner(const Server& server, const std::string& replid, const Split& split, Spool& spool,
         Touches& touches, BatchPlanner& planner, LosersFile& losers);

  // Before read_history(): tracks the winner's keys that the tail lacks, and returns their touches.
  // Nothing if they are too many.
  std::optional<std::vector<const Touch*>> track_other_keys();

  // Reads what the winner has written since the fork; call it once, before merge(). Unless the tail
  // is `timed`, all of that counts as later. Returns whether it goes by time instead.
  bool read_history(bool timed);
  // Reads what it has written since.
  void catch_up();
  // False if the backlog no longer reaches the end of the spool. Then nobody knows what the winner
  // has written, and all that differs goes to the file of losers.
  bool has_tail() const { return feed_ != nullptr; }
  // Why it has none, and what helps.
  const std::string& why_no_tail() const { return why_no_tail_; }
  // Units must be whole, unless they are filed. If it throws, some of the items may be done.
  void merge(Items items);
  // For a part of a unit that is a whole data set: finishes the keys that are the same on both
  // sides, and files the unit if there is a conflict.
  void compare(Items items);
  // The primary's replication offset.
  std::uint64_t offset();
  // How far its clock is ahead of this machine's.
  ClockSight::Ahead clock();

 private:
  void merge_unit(Items unit);
  bool attempt(Items items);
  void read(Items items, bool also_filed = false);
  void read_in(int db, std::span<Item* const> items, std::size_t received_before);
  void note(const Words& words, std::uint64_t end, Stamp stamp);
  bool commit(Items items);
  void finish(Item& item);
  const Touch& touch_of(const Item& item) {
    return touches_.track(item.change.db, item.change.key);
  }

  const Server& server_;
  const std::string& replid_;
  std::unique_ptr<Redis> redis_;
  std::unique_ptr<Feed> feed_;
  const std::string marker_;
  Spool& spool_;
  Touches& touches_;
  BatchPlanner& planner_;
  LosersFile& losers_;
  std::set<const Touch*> busy_;  // keys on which WATCH has kept failing
  std::string why_no_tail_;
  bool evicts_ = false;
};

// Waits for up to `seconds` until so many replicas hold all that the primary has by now.
bool is_replicated(const Server& server, const std::string& replid, const Split& split,
                   std::size_t replicas, int seconds);

}  // namespace azimuth::merge
