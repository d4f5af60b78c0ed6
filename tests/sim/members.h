// Operators who take nodes out of the group and let them in again: each asks one node, and
// again if that one restarts before it has answered.
//
// Invariants: a removal that was answered holds in its era until that node is to be let in again;
// an answer is given only when a majority of the new voters has the change on the disk. Owned by
// one simulation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "health/leadership/leadership_messages.h"
#include "tests/sim/node.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class World;

class Members {
 public:
  explicit Members(World& world) : world_(world) {}

  // Asks that machine; how it goes on shows in answered().
  std::uint64_t ask(std::size_t machine, Wish::Kind kind, const std::string& node);
  std::uint64_t remove(std::size_t machine, std::size_t whom);
  std::uint64_t add(std::size_t machine, std::size_t whom);
  // Empty: it is done. Else why not. Null: no answer yet, or never.
  const std::string* answer(std::uint64_t id) const;
  bool has_open_wishes() const { return !open_.empty(); }
  // One node is taken out or let in, somewhere.
  void any();
  // From now on whoever is out is let in again, and emptied if it would stay outside.
  void let_all_in();

  // That node, the leader, is about to say that a change is done.
  void on_done(std::size_t leader);
  // A node leads with a live lease.
  void on_lease(std::size_t leader);

 private:
  void empty(std::size_t machine);

  struct Asked {
    std::size_t machine = 0;
    Wish wish;
    Time until = 0;
    std::uint64_t boot = 0;  // of the process that was asked last
    Node::Answer answer = {};
    bool follows_adds = false;  // when that process was asked
  };
  // Whether each request to add the node of `wish` is older than `wish`, and has a definite answer.
  bool follows_adds(const Wish& wish);
  void ask_again(std::uint64_t id);
  void on_answer(const Asked& asked);

  World& world_;
  std::map<std::uint64_t, Asked> open_;
  std::map<std::uint64_t, OperationResult> answers_;
  std::map<std::string, std::uint64_t> out_;                // for certain, in that era
  std::map<std::string, std::vector<std::uint64_t>> adds_;  // of a node: all wishes to let it in
  std::uint64_t last_ = 0;
};

}  // namespace azimuth::sim
