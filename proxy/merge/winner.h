// Writes a former primary's unreplicated writes (its tail) to the present primary, the winner. The
// changes are applied in batches, each in one transaction:
//
//   WATCH -> read the keys -> ROLE -> follow the stream that far -> plan -> MULTI ... EXEC
//
// A unit is one of the former primary's transactions or scripts. The marker is a temporary key
// named after the merge. The spool is a copy of the winner's replication stream on disk.
//
// Invariants:
//   - A plan takes into account every write to its keys before its EXEC. WATCH normally ensures
//     that. If a key is written too often, or there are too many keys to watch, a script checks
//     instead that the values to be overwritten are still those that were read.
//   - A unit is never divided among transactions (I11).
//   - Every transaction sets the marker. So the replication stream shows a later attempt which keys
//     and units are already merged, even after a failover (I6).
//   - Every transaction also watches the marker. So if an earlier attempt's transaction is still in
//     flight, that transaction and its retry cannot both run.
//   - The values that a merge gives up are synced to the conflict log before their key changes,
//     because a later attempt skips the keys that are already merged (I10).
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

struct OtherKey {
  int db = 0;
  std::string key;
  const Touch* touch = nullptr;  // what the winner has written to the key since the fork
};

class Winner {
 public:
  // `replid` is the primary's replication id. `touches` must track the keys to be merged. All
  // references must outlive this object.
  Winner(const Server& server, const std::string& replid, const Split& split, Spool& spool,
         Touches& touches, BatchPlanner& planner, LosersFile& losers);

  // Also tracks the primary's keys that are not being merged, and returns them. Returns nothing if
  // there are too many. Call this before read_history().
  std::optional<std::vector<OtherKey>> track_other_keys();

  // Reads the primary's writes since the histories diverged. Call this at most once, before
  // merge(). `timed` says whether the writes to be merged have timestamps. Returns true if the
  // writes of both primaries are ordered by time, and false if all the present primary's writes
  // count as later.
  bool read_history(bool timed);
  // Reads the primary's new writes, up to its present offset.
  void catch_up();
  // False if the primary's backlog no longer reaches back to the end of the spool. The primary's
  // writes are then unknown, so the caller must withhold every change.
  bool has_tail() const { return feed_ != nullptr; }
  // If has_tail() is false, returns the cause and the remedy, for the operator.
  const std::string& why_no_tail() const { return why_no_tail_; }
  // Merges `items`. Each unit must be complete, unless it is already bound for the conflict log.
  // After an exception, some items may be done.
  void merge(Items items);
  // Compares `items` with the primary's keys, without writing to the primary. This is used when the
  // former primary's backlog is lost, so that its whole data set is merged as one unit. Sets `done`
  // on the items whose values the primary already has. One conflict sends the unit to the conflict
  // log.
  void compare(Items items);
  // Whether the primary's policy lets it evict any key.
  bool is_cache();
  // The primary's replication offset.
  std::uint64_t offset();
  // Measures how far the primary's clock is ahead of this machine's.
  ClockSight::Ahead clock();

 private:
  void merge_unit(Items unit);
  bool attempt(Items items);
  void read(Items items, bool also_filed = false);
  void read_in(int db, std::span<Item* const> items, std::size_t received_before);
  void note(const Words& words, std::uint64_t end, Timestamp timestamp);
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
  std::string why_no_tail_ = "the primary was elected from its files, so its writes are unknown";
  bool evicts_ = false;
};

// Waits up to `seconds` until `replicas` replicas hold all the primary's writes so far. Returns
// false on a timeout.
bool is_replicated(const Server& server, const std::string& replid, const Split& split,
                   std::size_t replicas, int seconds);

}  // namespace azimuth::merge
