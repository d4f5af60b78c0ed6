// Keeps, for each fork in the cluster's fork table, what it takes to find that fork in a former
// primary's append-only file (a SharedEnd). A member makes such a record from its own backlog, just
// after an election, or from its own file if it is elected from that. Every member saves the
// records, and asks the others for those that it lacks.
//
// Invariants: a record describes the past, so it is the same whoever makes it, and never becomes
// wrong. At most kRecordsMax are kept. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/limits.h"
#include "health/merge/aof_tail.h"
#include "health/merge/split.h"

namespace azimuth::merge {

// The offset at which the cluster's history leaves the replication id `replid`.
struct ForkPoint {
  std::string replid;
  std::uint64_t offset = 0;
  // Not 0 if this epoch began with an election from files. The fork then lies somewhere behind the
  // checkpoint that names `offset`.
  std::uint64_t from_files = 0;

  friend bool operator==(const ForkPoint&, const ForkPoint&) = default;
};

inline ForkPoint fork_at(const Origin& origin) {
  return {origin.replid, origin.known.offset, origin.epoch};
}
// Returns the forks in the table `forks`, the latest first. The fork at `origin` is among them
// while the table begins there.
std::vector<ForkPoint> forks_in(const std::vector<Fork>& forks, const Origin& origin);

struct ForkRecord {
  ForkPoint fork;
  SharedEnd shared;  // has `rest`
};

class ForkRecords {
 public:
  // More than the table has, because a split's minority side may know forks that are dropped later.
  static constexpr std::size_t kRecordsMax = 2 * kForksMax;

  // `saved` is an earlier result of text(). Whatever follows damage in it is dropped.
  explicit ForkRecords(std::string_view saved);

  // Call whenever the result of forks_in() changes. Only wanted records are taken from others.
  void want(Instant now, std::vector<ForkPoint> forks);
  // Returns the wanted forks that have no record.
  std::vector<ForkPoint> missing() const;
  std::optional<SharedEnd> find(const ForkPoint& fork) const;

  // Takes a record that this member has made, and tells the others.
  void add(const ForkRecord& record);
  // Takes any merge datagram, and ignores those of other kinds.
  void on_message(std::string_view message);
  // Returns the datagrams that are due. Each is for all other nodes.
  std::vector<std::string> take_messages(Instant now);
  // Returns the time of the next question, or kNever. Questions get rarer, up to one a minute.
  Instant next_wakeup() const { return ask_at_; }

  // Whether a record was added since the last call, so that text() should be saved.
  bool take_changed();
  std::string text() const;

 private:
  void keep(const ForkRecord& record);

  std::vector<ForkRecord> records_;  // in the order of their arrival
  std::vector<ForkPoint> wanted_, to_tell_;
  Instant ask_at_ = kNever;
  Duration ask_pause_{};
  bool changed_ = false;
};

}  // namespace azimuth::merge
