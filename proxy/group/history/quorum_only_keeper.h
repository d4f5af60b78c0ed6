// Keeps the file `quorum.only`, which names this node's last term as long as that has had only
// `quorum` writes, and works the gate for `async` writes (health/history/quorum_only.md).
//
// Invariants: the gate of a term that the file may name opens only after the file has been
// rewritten, or a majority of the voters has been told. It never opens once on_round() has
// returned that term. Only the destructor waits for the disk. Owned by the control thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/settings.h"
#include "health/history/quorum_only.h"
#include "health/history/write_watch.h"
#include "health/leadership/leadership.h"
#include "proxy/base/lease.h"
#include "proxy/group/data_dir/background_file.h"

namespace azimuth {

// Whether all listeners for clients have `quorum` durability, and there is one.
bool has_only_quorum_listeners(const Settings& settings);

class QuorumOnlyKeeper {
 public:
  // All three must outlive this object.
  QuorumOnlyKeeper(const StateFile& directory, Leadership& leadership, Lease& lease);

  // Call in each round in which this node leads, before the workers get the lease. `view` is the
  // one that may be acted on.
  void lead(const GroupView& view);
  // Records that `epoch` may have a write without a quorum. `cause` is for the log. Does nothing
  // unless this process has begun that epoch with the record, and has promised no later one.
  void on_async(Instant now, std::uint64_t epoch, std::string_view cause);
  // The same for a client that is connected straight to the local Redis.
  void on_direct_client(Instant now);
  // Call when `partition` is "merge", which it may have become during the epoch.
  void on_splits_allowed(Instant now);
  // Takes the next `bytes` of this primary's replication stream, which end at `offset`. `loop_ms`
  // is the time by uv_now().
  void on_stream(std::uint64_t loop_ms, std::uint64_t offset, std::string_view bytes);

  // Call in each round, with the epoch that is promised on disk. Opens the gate if it may. Returns
  // the fact once, when its term is over.
  std::optional<history::QuorumOnly> on_round(std::uint64_t promised);
  Instant next_wakeup(Instant now) const;

 private:
  enum class Stage : std::uint8_t { kSettled, kOnlyQuorum, kRecording };

  void erase_term();
  void judge_saved_term();

  Leadership& leadership_;
  Lease& lease_;
  BackgroundFile file_;
  std::optional<history::Term> term_;  // what the file says, or is about to say
  // The Redis process of the term that was read from the file, until Redis has answered.
  std::string unwatched_run_id_;
  Position begin_;                 // of the last epoch that this process has led
  history::WriteWatch writes_;     // of that epoch, while no client awaits a quorum
  Stage stage_ = Stage::kSettled;  // of that epoch
};

}  // namespace azimuth
