// One node's part in finding impaired members: those that are alive, but slow to reach or losing
// packets. A voter probes the voters and members of its region. The network path to a probed node
// is "doubtful" if at least 5 % of the recent probes are late or lost. While any path is doubtful,
// all voters probe quickly and report their counts of bad probes (tallies). A member judges itself
// from those reports.
//
// Invariants: while all is well, a node sends two or three probes a second, however many nodes
// there are. A datagram that does not decode changes nothing. Pure; owned by the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/base/event.h"
#include "health/gossip/node_record.h"
#include "health/impairment/own_transfers.h"
#include "health/impairment/path.h"
#include "health/impairment/verdict.h"

namespace azimuth::impairment {

struct Message {
  enum class Kind : std::uint8_t { kProbe, kAnswer, kReport };
  Kind kind = Kind::kProbe;
  std::uint16_t number = 0;  // identifies a probe; the answer repeats it
  bool large = false;        // the sender pads the probe or answer with zeros, to fill a packet
  bool doubtful = false;     // in a report: one of the sender's own paths is doubtful
  Tallies tallies = {};      // in a report: the results of the sender's probes
  Usual usual = {};          // in an answer: the sender's baseline for this path

  friend bool operator==(const Message&, const Message&) = default;
};
std::string encode(const Message& message);
std::optional<Message> decode(std::string_view bytes);

class Prober {
 public:
  // The maximum number of probed nodes; voters come first. A report on them fits into one datagram.
  static constexpr std::size_t kTargetsMax = 16;

  struct Outbox {
    struct Send {
      std::string to;  // a node id
      Message message;
    };
    std::vector<Send> sends;
    std::vector<Event> events;
  };

  // Call whenever the records or the voters may have changed. `others` are the nodes of this
  // cluster, including dead ones. With no `voters`, the node only answers probes.
  void set_nodes(const NodeRecord& self, std::vector<const NodeRecord*> others,
                 const std::vector<std::string>& voters);
  // Passes on the setting cluster.avoid_impaired, which says whether the cluster should avoid this
  // node while it is impaired.
  void set_avoided(bool avoided) { avoided_ = avoided; }
  // The caller reports this member's transfers here, so that they do not make it impaired.
  OwnTransfers& transfers() { return transfers_; }
  void on_message(Instant now, std::string_view from, const Message& message);
  void on_tick(Instant now);
  // While all is well, makes the next probe due now if it is due soon (health/base/beat.h). The
  // beat must come from this node's own timer, or the probes would miss the other node's stalls.
  void on_beat(Instant now);

  Instant next_wakeup() const { return targets_.empty() && !impairment_ ? kNever : next_tick_; }
  [[nodiscard]] Outbox take_outbox() { return std::exchange(outbox_, {}); }
  // Returns whether and how this node is impaired. The caller puts that into the node's gossip
  // record.
  Impairment impairment() const {
    return {impairment_.percent, impairment_.cause, avoided_ && impairment_};
  }

 private:
  struct Target {
    std::string zone, address;
    std::uint64_t boot = 0;
    bool alive = false, votes = false;
    Path path;
    Tallies report;  // the probe results that this target last reported
    Instant report_ends{};
  };

  void probe(Instant now, const std::string& id, Path& path, bool large);
  void probe_one(Instant now);
  void probe_all(Instant now, bool doubtful);
  int excused_seconds(Instant now) const;
  void judge_self(Instant now);

  std::string id_, zone_;
  bool member_ = false, votes_ = false, avoided_ = true;
  std::map<std::string, Target, std::less<>> targets_;
  OwnTransfers transfers_;
  Outbox outbox_;

  std::uint16_t number_ = 0;
  std::size_t turn_ = 0, large_turn_ = 0;  // round-robin counters that pick probe_one()'s target
  Instant next_tick_{}, next_large_{}, next_report_{}, quick_until_{};

  Impairment impairment_;
  Instant accused_since_ = kNever;  // since when judge() has continuously found this node impaired
  Instant impaired_until_{}, next_evidence_{};
};

}  // namespace azimuth::impairment
