// Which writes this node has to merge if its side of a split loses.
//
// Invariant: each write has one keeper, so none is merged twice (I6). That is the primary that took
// it. Once that member has followed a successor, it can no longer read its tail. That successor is
// then the keeper, and no primary of another branch of the history is. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/leadership/group_state.h"

namespace azimuth::merge {

// What this node led last. It is empty once its Redis has followed another.
struct Reign {
  std::vector<Fork> forks;  // the history then, which the winner's replaces in the node's state
  std::uint64_t since = 0;  // the first epoch whose writes it keeps
  // Offsets up to which its tail has been saved: at all, and before it led again.
  std::uint64_t saved = 0, saved_before = 0;

  friend bool operator==(const Reign&, const Reign&) = default;
};

// What the Redis that began a new fork table held of the table before.
struct Origin {
  static constexpr Position kRestored{UINT64_MAX, 0};  // a backup replaces all
  std::uint64_t epoch = 0;                             // the first of the new table
  std::string replid;                                  // the lineage of `known`
  Position known, likely;  // its AOF's mark; where it was last seen, if it led

  bool follows(const std::vector<Fork>& old) const {
    return !old.empty() && epoch > old.back().epoch;
  }
};

// The AOF of a primary had `bytes` when its stream was at `offset`.
struct AofSize {
  std::string replid;
  std::uint64_t offset = 0, bytes = 0;
  std::uint64_t base =
      0;  // its base file's part of them; Redis counts none that it made at its start
};

// What this node remembers beside its reign.
struct Past {
  std::vector<Fork> history;  // the table that its Redis last followed or led in
  Origin origin;              // the latest that it has heard of
  AofSize aof;                // as last seen while it led
};

// For a file or a datagram. Nothing if the text is damaged.
std::string to_text(const Reign& reign);
std::optional<Reign> reign_from(std::string_view text);
std::string to_text(const Past& past);
std::optional<Past> past_from(std::string_view text);

class Custody {
 public:
  // The lineage that a node's Redis has now; empty if it is not known.
  using ReplidOf = std::function<std::string_view(const std::string& node)>;

  explicit Custody(Reign saved) : reign_(std::move(saved)) {}

  // `leader` leads the last epoch of `forks`, which must not be empty.
  void observe(const std::vector<Fork>& forks, const std::string& leader,
               const ReplidOf& replid_of);
  // This node does.
  void on_lead(const std::vector<Fork>& forks);
  void on_follow() { reign_ = {}; }
  void on_saved(std::uint64_t offset) { reign_.saved = reign_.forks.empty() ? 0 : offset; }
  const Reign& reign() const { return reign_; }

 private:
  // The leader of one epoch.
  struct Keeper {
    std::string node, replid;
    // A majority has left its lineage here, so it may have saved what lies behind.
    std::uint64_t saves_from = UINT64_MAX;
    std::string heir = {};  // the lineage that it followed first; empty until then
  };

  // Whether the writes of `epoch` have passed to a lineage of this reign.
  bool has_passed_on(std::uint64_t epoch) const;

  Reign reign_;
  std::map<std::uint64_t, Keeper> keepers_;  // by epoch
};

}  // namespace azimuth::merge
