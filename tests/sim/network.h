// The network between nodes: which pairs can talk, how long it takes, what it does to datagrams.
//
// Invariants: cuts are directed; what was under way when a cut fell still arrives, as on a real
// wire. Between regions and on a sick line, a lost packet of a connection comes late, and one of a
// datagram never. Owned by one simulation.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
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

// What is wrong with the line between some machines and all others, in both directions.
struct SickLine {
  std::set<std::size_t> inside;
  Time delay = 0;   // one way
  Time jitter = 0;  // added to it, at most
  double loss = 0;
  Time cut_for = 0, cut_every = 0;
  bool drops_large = false;           // packets near the MTU vanish, and no ICMP message says so
  std::int64_t bytes_per_second = 0;  // 0: no limit
  Time busy_until[2] = {};            // with such a limit: inwards and outwards

  bool parts(std::size_t a, std::size_t b) const {
    return inside.contains(a) != inside.contains(b);
  }
};

class Network {
 public:
  static constexpr int kMtu = 1500;

  Network(Scheduler& scheduler, Random& random, std::size_t nodes)
      : scheduler_(scheduler), random_(random), cut_(nodes, std::vector<bool>(nodes, false)) {}

  NetworkWeather weather;
  std::vector<std::string> regions;  // by node; empty: all are in one

  void cut(std::size_t from, std::size_t to, bool is_cut) { cut_[from][to] = is_cut; }
  // Its datagrams are lost, and its connections go on.
  void mute(std::size_t node) { muted_.insert(node); }
  // The same for the datagrams that are sent to it.
  void deafen(std::size_t node) { deaf_.insert(node); }
  // Returns a number for cure().
  std::uint64_t sicken(SickLine line) {
    sick_[++sickened_] = std::move(line);
    return sickened_;
  }
  void cure(std::uint64_t number) { sick_.erase(number); }
  void heal() {
    sick_.clear();
    muted_.clear();
    deaf_.clear();
    for (auto& row : cut_) row.assign(row.size(), false);
  }
  bool is_far(std::size_t from, std::size_t to) const {
    return from < regions.size() && to < regions.size() && regions[from] != regions[to];
  }
  // Whether a packet with a payload of `bytes` can pass now.
  bool open(std::size_t from, std::size_t to, std::size_t bytes = 0) const {
    for (const auto& [number, line] : sick_) {
      if (!line.parts(from, to)) continue;
      if (line.drops_large && bytes > kSmallPayloadBytesMax) return false;
      if (line.cut_every > 0 && scheduler_.now() % line.cut_every < line.cut_for) return false;
    }
    return !cut_[from][to];
  }
  // Puts `bytes` into the queue of a thin line, if there is one. Returns how long they wait.
  Time queue(std::size_t from, std::size_t to, std::size_t bytes) {
    for (auto& [number, line] : sick_) {
      if (line.bytes_per_second == 0 || !line.parts(from, to)) continue;
      Time& busy_until = line.busy_until[line.inside.count(from)];
      busy_until = std::max(busy_until, scheduler_.now()) +
                   seconds_of(static_cast<std::int64_t>(bytes)) / line.bytes_per_second;
      return busy_until - scheduler_.now();
    }
    return 0;
  }
  Time delay() { return weather.delay + random_.mostly_little(0, weather.jitter); }
  // Over TCP, which sends a lost packet again and doubles its wait with each loss in a row. The
  // caller keeps the order, so that one loss delays all that is behind it.
  Time delay(std::size_t from, std::size_t to) {
    Time taken = travel(from, to);
    for (int losses = 0; losses < kLossesInRowMax && loses(from, to); ++losses)
      taken += ((is_far(from, to) ? weather.far_round_trip : 0) + kRetransmitLeast) << losses;
    return taken;
  }
  // A connection that is cut ends after this long, as in proxy/peer/link_timeouts.h.
  Time silence_max(std::size_t from, std::size_t to) const {
    return std::max(seconds_of(2), is_far(from, to) ? 5 * weather.far_round_trip : 0);
  }

  void send(std::size_t from, std::size_t to, const std::string& bytes,
            const std::function<void(const std::string&)>& deliver) {
    if (!open(from, to, bytes.size()) || muted_.contains(from) || deaf_.contains(to)) return;
    if (random_.chance(weather.loss) || loses(from, to)) return;
    const int copies = random_.chance(weather.duplicate) ? 2 : 1;
    for (int copy = 0; copy < copies; ++copy) {
      Time late = travel(from, to) + std::min(queue(from, to, bytes.size()), kRouterQueueMax);
      if (random_.chance(weather.straggle)) late += random_.between(0, ms(1000));
      scheduler_.after(late, [bytes, deliver] { deliver(bytes); });
    }
  }

 private:
  static constexpr Time kRetransmitLeast = ms(200);  // Linux's
  static constexpr int kLossesInRowMax = 4;          // 12 s on the longest line
  static constexpr std::size_t kSmallPayloadBytesMax = 1372;  // for a real MTU of 1400
  // The rest of a thin line's queue is in the senders' TCP buffers, which a datagram passes.
  static constexpr Time kRouterQueueMax = ms(150);

  Time travel(std::size_t from, std::size_t to) {
    Time taken = delay() + (is_far(from, to) ? weather.far_round_trip / 2 : 0);
    for (const auto& [number, line] : sick_) {
      if (line.parts(from, to)) taken += line.delay + random_.between(0, line.jitter);
    }
    return taken;
  }
  bool loses(std::size_t from, std::size_t to) {
    for (const auto& [number, line] : sick_) {
      if (line.parts(from, to) && random_.chance(line.loss)) return true;
    }
    return is_far(from, to) && weather.far_loss > 0 && random_.chance(weather.far_loss);
  }

  Scheduler& scheduler_;
  Random& random_;
  std::vector<std::vector<bool>> cut_;
  std::set<std::size_t> muted_, deaf_;
  std::map<std::uint64_t, SickLine> sick_;
  std::uint64_t sickened_ = 0;
};

}  // namespace azimuth::sim
