// The network between nodes: which pairs can talk, how long it takes, what it does to datagrams.
//
// Invariants: cuts are directed; what was under way when a cut fell still arrives, as on a real
// wire. Between regions a lost packet of a connection comes late, and one of a datagram never.
// Owned by one simulation.
#pragma once

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/random.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

struct NetworkWeather {
  Time delay = us(300);   // one way
  Time jitter = us(300);  // added to it, at most
  double loss = 0;
  double duplicate = 0;
  double straggle = 0;  // of the datagrams are late by up to a second
  // Between two regions, on top of the above.
  Time far_round_trip = 0;
  double far_loss = 0;
};

class Network {
 public:
  Network(Scheduler& scheduler, Random& random, std::size_t nodes)
      : scheduler_(scheduler), random_(random), cut_(nodes, std::vector<bool>(nodes, false)) {}

  NetworkWeather weather;
  std::vector<std::string> regions;  // by node; empty: all are in one

  void cut(std::size_t from, std::size_t to, bool is_cut) { cut_[from][to] = is_cut; }
  // Its datagrams are lost, and its connections go on.
  void mute(std::size_t node) { muted_.insert(node); }
  void heal() {
    muted_.clear();
    for (auto& row : cut_) row.assign(row.size(), false);
  }
  bool is_far(std::size_t from, std::size_t to) const {
    return from < regions.size() && to < regions.size() && regions[from] != regions[to];
  }
  bool open(std::size_t from, std::size_t to) const { return !cut_[from][to]; }
  Time delay() { return weather.delay + random_.mostly_little(0, weather.jitter); }
  // Over TCP, which sends a lost packet again and doubles its wait with each loss in a row. The
  // caller keeps the order, so that one loss delays all that is behind it.
  Time delay(std::size_t from, std::size_t to) {
    Time taken = travel(from, to);
    for (int losses = 0; losses < kLossesInRowMax && loses_afar(from, to); ++losses)
      taken += (weather.far_round_trip + kRetransmitLeast) << losses;
    return taken;
  }
  // A connection that is cut ends after this long, as in proxy/peer/link_timeouts.h.
  Time silence_max(std::size_t from, std::size_t to) const {
    return std::max(seconds_of(2), is_far(from, to) ? 5 * weather.far_round_trip : 0);
  }

  void send(std::size_t from, std::size_t to, const std::string& bytes,
            const std::function<void(const std::string&)>& deliver) {
    if (!open(from, to) || muted_.contains(from)) return;
    if (random_.chance(weather.loss) || loses_afar(from, to)) return;
    const int copies = random_.chance(weather.duplicate) ? 2 : 1;
    for (int copy = 0; copy < copies; ++copy) {
      Time late = travel(from, to);
      if (random_.chance(weather.straggle)) late += random_.between(0, ms(1000));
      scheduler_.after(late, [bytes, deliver] { deliver(bytes); });
    }
  }

 private:
  static constexpr Time kRetransmitLeast = ms(200);  // Linux's
  static constexpr int kLossesInRowMax = 4;          // 12 s on the longest line

  Time travel(std::size_t from, std::size_t to) {
    return delay() + (is_far(from, to) ? weather.far_round_trip / 2 : 0);
  }
  bool loses_afar(std::size_t from, std::size_t to) {
    return is_far(from, to) && weather.far_loss > 0 && random_.chance(weather.far_loss);
  }

  Scheduler& scheduler_;
  Random& random_;
  std::vector<std::vector<bool>> cut_;
  std::set<std::size_t> muted_;
};

}  // namespace azimuth::sim
