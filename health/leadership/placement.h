// When the primary may move by itself: the wait for a preferred member (cluster.prefer), and the
// one back-off of all automatic moves.
//
// Invariants: a move for cluster.prefer goes to a node that ranks strictly better and has the same
// list, so such moves cannot form a cycle. Each attempt, for any cause, doubles the next wait, so a
// member that keeps failing costs ever fewer pauses. Pure; owned by Leadership.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/leadership/leadership_types.h"

namespace azimuth {

class Placement {
 public:
  // A wait grows to at most 2^kDoublingsMax times its first length, and is back at that length
  // after twice the longest wait without an attempt.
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

  // A move for any other cause starts at once, and the wait comes after the attempt.
  void pause_after_attempt(Instant now, Duration first);
  bool is_paused(Instant now) const { return now < paused_until_; }
  void reset_back_off() { attempts_ = 0, paused_until_ = {}; }

  // An operator has made this node the primary, or has confirmed it: it stays until release().
  void pin() { pinned_ = true; }
  void release() { pinned_ = false; }
  // Why the primary is not where it is wanted, for people. Empty if it is.
  const std::string& why() const { return why_; }

 private:
  Duration next_wait(Instant now, Duration first);
  void count_attempt(Instant now);

  std::map<std::string, Instant> fit_since_;
  unsigned attempts_ = 0;
  Instant attempted_at_{}, paused_until_{};
  bool pinned_ = false;
  std::string why_;
};

}  // namespace azimuth
