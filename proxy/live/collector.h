// Collects the data for the status page. Each node keeps a journal of its own load and events. The
// Collector merges all nodes' journals into one load history and one event timeline, and answers
// other nodes' queries for the local journal. README.md says when queries are sent.
//
// Invariants: each sample and event of a node counts once, whether datagrams are lost, late or
// repeated. Nodes' clocks need not agree. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/gossip/gossip.h"
#include "proxy/live/journal.h"
#include "proxy/live/messages.h"

namespace azimuth::live {

// Each second, at most this many queries go to the cluster's members. The same limit applies
// separately to sidecars (nodes that run beside an application). The answers arrive on the same
// socket as the messages that renew leases, so they must not fill that socket's buffer.
inline constexpr size_t kQueriesMax = 24;
inline constexpr size_t kSidecarsAskedMax = 10 * kQueriesMax;

// The other nodes, as gossip knows them.
using Roster = std::span<const NodeRecord* const>;

inline bool is_sidecar(const NodeRecord& node) { return !node.member && !node.wants_vote; }

class Collector {
 public:
  using Send = std::function<void(std::string_view address, std::string_view message)>;

  // `boot` identifies this process, and must match this node's gossip record.
  Collector(uint64_t boot, Send send) : boot_(boot), send_(std::move(send)) {}

  // These three methods add this node's own figures and events to its Journal.
  void record(const NodeReport& node, const Reading& reading);
  void observe(const NodeReport& node) { journal_.observe(node); }
  void note(const Event& event);
  // Sets the callback that ranks this node's clients, keys and commands by load. `rank` is called
  // only while some node's status page is open.
  void rank_by(std::function<Rankings()> rank) { rank_ = std::move(rank); }

  // Sends the queries that are due. Call once a second. `watched` says that this node's status page
  // is open.
  void poll(Instant now, Roster roster, bool watched);
  // Asks `node` only for its current state (Vitals). Sends at most one query per kSlot, however
  // often it is called.
  void poll_vitals(Instant now, const NodeRecord& node);
  void on_message(Instant now, std::string_view address, std::string_view sender,
                  std::string_view message);
  // Call before this node stops. Sends the members the journal entries that they have not read yet.
  void say_farewell(Instant now);

  const Vitals& own_vitals() const { return journal_.vitals(); }
  // Returns the Vitals of node `id`, or null if that node has not answered recently.
  const Vitals* vitals_of(Instant now, std::string_view id) const;
  // Returns the combined rankings of this node and all nodes that have answered recently.
  Rankings rankings(Instant now) const;
  // Returns the gossip record that node `id` had when it was last polled, or null if there is none.
  const NodeRecord* last_seen(std::string_view id) const;

  const History& history() const { return history_; }
  // Returns the last time slot of the history that all nodes have had time to report.
  int64_t settled_slot(Instant now) const;
  // Counts the samples that arrived late, for a slot at or before settled_slot().
  uint64_t late_samples() const { return late_samples_; }
  const Timeline& timeline() const { return timeline_; }

 private:
  struct Source {
    NodeRecord node;
    Cursor read;
    Instant asked, heard;
    unsigned unanswered = 0;
    // The offset that converts the remote node's timestamps to local time.
    std::optional<Duration> clock_shift;
    Vitals vitals;
    Rankings rankings;
    Instant ranked;
    std::optional<Query> its_query;  // the last query that the remote node sent to this node
  };

  Source& source_for(const NodeRecord& node);
  const Rankings& own_rankings(Instant now) const;
  void ask_longest_waiting(Instant now, std::vector<Source*> due);
  void ask(Instant now, Source& source, Cursor after);
  void take(Instant now, Source& source, Excerpt excerpt);
  void add_sample(Instant now, int64_t slot, const Load& load);

  uint64_t boot_;
  Send send_;
  Journal journal_;
  std::map<std::string, Source, std::less<>> sources_;
  Duration round_;  // how long it takes to ask every node once
  History history_;
  uint64_t late_samples_ = 0;
  Timeline timeline_;
  bool watched_ = false;
  std::function<Rankings()> rank_;
  mutable Rankings own_rankings_;
  mutable Instant own_rankings_until_;
};

}  // namespace azimuth::live
