// Runs the cluster's history (health/history) at this node: sends its datagrams, and keeps its
// file.
//
// Invariants: only the destructor waits for the disk. A damaged file counts as empty, and the other
// members then supply the facts. A client node keeps no file. Owned by the control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "health/config/values.h"
#include "health/history/observer.h"
#include "health/history/quorum_only.h"
#include "health/history/record.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/network/messenger.h"

namespace azimuth {

// Returns the time of day at `now`, within the range that the history can store.
std::int64_t history_unix_ms(Instant now);

class HistoryKeeper {
 public:
  // `directory` and `messenger` must outlive this object. `state` is what the node starts with.
  HistoryKeeper(const StateFile& directory, Messenger& messenger, const GroupState& state);
  ~HistoryKeeper();

  // Sets how much set-aside data at this member still needs an operator.
  void set_unresolved(SetAside open) { unresolved_ = open; }
  void state(std::int64_t unix_ms, const history::QuorumOnly& fact) {
    exchange_.state(unix_ms, fact);
  }
  // Records a change of the cluster's values, which this node has made as the primary of `epoch`.
  void state(Instant now, std::uint64_t epoch, const config::ValuesChange& change);
  // Call at the end of each round of the Group, and at least once a second.
  void on_round(const history::Observer::Sight& sight);
  // Takes the next `bytes` of the primary's replication stream, which end at `offset`.
  void on_stream(std::string_view replid, std::uint64_t offset, std::string_view bytes);
  void on_datagram(Instant now, const Envelope& envelope);

  // Never null. The same object is returned until the history changes.
  const std::shared_ptr<const history::Report>& report() const;

 private:
  bool is_unsaved() const;
  void state_unresolved(std::int64_t unix_ms);
  void send_due(Instant now);
  void save_if_due(Instant now);

  Messenger& messenger_;
  const bool takes_part_;  // false on a client node
  history::Exchange exchange_;
  history::Observer observer_;
  std::optional<SetAside> unresolved_;
  std::uint64_t epoch_ = 0;
  std::int64_t values_unix_ms_ = 0;  // the time of the last change of values that was stated here

  BackgroundFile file_;
  std::uint64_t saved_digest_;
  Instant save_at_ = kNever;
  mutable std::shared_ptr<const history::Report> report_;
};

}  // namespace azimuth
