// Which workers have nothing in flight any more, in the hand-over that is under way. One that names
// a successor has a step in front of that: the workers say when their subscribers stand by there.
//
// Invariants: what a worker has said of an earlier step, or of a hand-over that was given up, does
// not count for this one. Pure; owned by the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "proxy/base/open_work.h"
#include "router/topology.h"

namespace azimuth {

class QuietWorkers {
 public:
  // A step begins, and nobody is quiet yet. `announces`: it is the one in front of the pause.
  void begin(std::size_t workers, bool announces = false) {
    ++hand_over_;
    quiet_.assign(workers, false);
    work_.assign(workers, {});
    announces_ = announces;
  }
  bool announces() const { return announces_; }
  // What the workers are to go by in this step.
  std::shared_ptr<const Topology> shown(std::shared_ptr<const Topology> topology) const {
    if (!announces_ || !topology->holding) return topology;
    auto unheld = std::make_shared<Topology>(*topology);
    unheld->holding = false;
    return unheld;
  }
  // Of the last step, under way or not; workers say it with their word.
  std::uint64_t hand_over() const { return hand_over_; }
  // Whether it counts.
  bool say(unsigned worker, std::uint64_t hand_over) {
    if (hand_over != hand_over_ || worker >= quiet_.size()) return false;
    quiet_[worker] = true;
    work_[worker] = {};
    return true;
  }
  void say_busy(unsigned worker, std::uint64_t hand_over, const OpenWork& work) {
    if (hand_over == hand_over_ && worker < work_.size()) work_[worker] = work;
  }
  OpenWork oldest_work() const {
    OpenWork oldest;
    for (const OpenWork& each : work_) oldest.keep_older(each);
    return oldest;
  }
  bool is_quiet(std::size_t worker) const { return quiet_[worker]; }

 private:
  std::uint64_t hand_over_ = 0;
  std::vector<bool> quiet_;
  std::vector<OpenWork> work_;
  bool announces_ = false;
};

}  // namespace azimuth
