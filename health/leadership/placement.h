// Where the primary is wanted (cluster.prefer): how nodes rank, and when the primary is to move to
// a better one.
//
// Invariants: a move goes to a node that ranks strictly better and has the same list, so moves
// cannot form a cycle, whatever the nodes' settings. Each attempt doubles the wait for the next, so
// a member that keeps failing costs ever fewer pauses. Pure; owned by Leadership.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"

namespace azimuth {

struct Preference {
  std::vector<std::string> names;  // of nodes, zones or regions, the best first
  Duration after = seconds(10);    // how long a member is fit before the primary moves to it

  // The index of the first name that the node bears, or names.size(). Lower is better.
  std::size_t rank(std::string_view node, std::string_view zone, std::string_view region) const;
  // The same for equal lists, and 0 only for an empty one.
  std::uint32_t digest() const;
};

class Placement {
 public:
  // The wait grows to at most 2^kDoublingsMax times Preference::after, and is back at its start
  // after twice that time without an attempt.
  static constexpr unsigned kDoublingsMax = 6;

  // A member that ranks better than the primary.
  struct Candidate {
    std::string id;
    std::size_t rank = 0;
    std::string obstacle;      // why it cannot take over now; empty: it can
    std::uint32_t digest = 0;  // of its own list
  };

  // Call regularly while this node is the primary and free to hand over. Returns the node to switch
  // over to now, which counts as an attempt, or nothing.
  std::string on_tick(Instant now, const Preference& preference, std::vector<Candidate> better);
  // Call instead at all other times.
  void on_rest();

  // An operator has made this node the primary, or has confirmed it: it stays until release().
  void pin() { pinned_ = true; }
  void release() { pinned_ = false; }
  // Why the primary is not where it is wanted, for people. Empty if it is.
  const std::string& why() const { return why_; }

 private:
  std::map<std::string, Instant> fit_since_;
  unsigned attempts_ = 0;
  Instant attempted_at_{};
  bool pinned_ = false;
  std::string why_;
};

}  // namespace azimuth
