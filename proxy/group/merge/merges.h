// Keeps a member's Redis from being overwritten while it holds writes that the cluster lacks. These
// writes are called the tail. This class saves the tail to a file, and then merges it into the
// primary or sets it aside, as the settings say. That runs on a temporary thread (proxy/merge).
//
// When a Redis with a tail is ordered to follow a primary, it is first fenced, so that it refuses
// writes. Redis follows once its tail is saved and merged. If the merge takes too long, Redis
// follows without waiting for it. If the tail cannot be saved, Redis follows after a snapshot, or
// after an operator discards the data.
//
// The fork table lists the offset at which each epoch began. The table's origin names the data that
// the table started from. The file merge.reign describes the replication history that this node
// wrote as a primary.
//
// Invariants: this class only delays an order for Redis, and keeps Redis fenced meanwhile. The
// member keeps its vote during that delay. Redis does not begin to lead or follow, and no job
// starts, while merge.reign is being saved. A saved tail is merged into the current primary, even
// after this node has rejoined or restarted. Owned by the control thread, which waits for other
// threads only in close() and in the destructor.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/merge/attempts.h"
#include "health/merge/news.h"
#include "health/merge/split.h"
#include "health/operations/findings.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/membership.h"
#include "proxy/group/merge/clock_record_feed.h"
#include "proxy/group/merge/fork_recorder.h"
#include "proxy/group/merge/set_aside_watch.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/group/redis/redis_control.h"
#include "proxy/merge/apply.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/save.h"
#include "router/topology.h"

namespace azimuth {

class Merges {
 public:
  // Connects the socket `fd` to the Redis of `node`, the primary of `epoch`. Closes `fd` on
  // failure. Called on the merging thread.
  using PipeToPrimary = std::function<void(int fd, const SocketAddress& address,
                                           const std::string& node, std::uint64_t epoch)>;
  // The state of the Group that on_round() works from.
  struct Sight {
    Instant now;
    RedisControl& redis;
    const GroupView& view;
    const std::vector<Fork>& forks;
    const Topology& topology;
    const Gossip& gossip;
    const GroupState& state;
    bool files_changed;  // as in LocalRedis
  };

  // `membership` must outlive this object.
  Merges(uv_loop_t* loop, const Settings& settings, const Membership& membership,
         PipeToPrimary pipe);

  // Call in each Group::run_round(). `wanted` is Leadership's order for the local Redis (lead,
  // follow or fence). Returns the order to carry out now, which is either `wanted`, or a fence
  // while `wanted` has to wait.
  RedisOrder on_round(const RedisOrder& wanted, const Sight& sight);
  // Call with each chunk of the local Redis's replication stream. `bytes` end at `offset`.
  void on_written(std::uint64_t offset, std::string_view bytes) {
    clock_records_.on_written(offset, bytes);
  }
  // Whether writes are being timestamped for a merge. A write's timestamp is the time of its
  // on_written() call, so the caller should not delay those calls.
  bool times_writes() const { return clock_records_.wanted(); }
  // Takes reloaded settings. A running job keeps the former ones.
  void apply(const Settings& settings);
  Instant next_wakeup(Instant now) const;
  merge::MergeReport report() const { return progress_.get(); }
  // Whether this node has saved unreplicated writes (a tail) that are still to be merged.
  bool pending() const { return pending_; }
  merge::News& news() { return news_; }
  ForkRecorder& forks() { return forks_; }
  SetAsideWatch& set_aside() { return set_aside_; }
  // on_message() handles another node's merge datagram. origin_to_tell() returns a datagram that
  // tells all other nodes the origin of the fork table, or an empty string if none is due.
  void on_message(Instant now, std::string_view message);
  std::string origin_to_tell(Instant now);
  // Adds warnings about unmerged data that an operator must deal with.
  void add_findings(Findings& all) const;
  void close();
  // Returns the time at which the running save of merge.reign began, or kNever if none is running.
  Instant saving_since() const { return reign_.file.since(); }

 private:
  // The local Redis's progress towards following the primary of `epoch`.
  struct Rejoin {
    std::uint64_t epoch = 0;
    std::string run_id = {};
    bool allowed = false, follows = false;
    Instant asked = kNever;  // when this node first asked for the origin of the fork table
    Instant found = kNever, saved = kNever;  // when the tail was found, and when it was saved
    std::optional<merge::Split> split = {};  // where the tail lies in the replication stream
    Instant given_up = kNever;               // when saving the tail was given up
    std::string why = {};                    // why saving the tail was given up
    std::string stuck = {};                  // why saving a snapshot instead has failed too
  };
  // The working state for keeping `past_` and the file merge.past up to date.
  struct Notes {
    // The origin that this node will record if its coming epoch as the primary starts a new fork
    // table.
    merge::Origin claimed;
    Instant asked{}, tell_at{};
    // True if this node should broadcast what it knows of the fork table's origin. A node that
    // knows a later origin replies with that origin, so the broadcast also serves as a request.
    bool tells = false;
    merge::StreamEnd seen;    // the last offset seen of this node's writes as a primary
    bool has_ended = false;   // Redis adds no more writes to the history in `seen`
    merge::StreamEnd fenced;  // where that history stood when Redis began to refuse writes
    std::string text;         // the content of merge.past
    std::future<Outcome> writer;
  };
  enum class Job : std::uint8_t { kPromote, kSave, kSnapshot, kApply };

  void keep_custody(const RedisOrder& wanted, const Sight& sight);
  void store_reign();
  void note_past(const RedisOrder& wanted, bool has_begun, const Sight& sight);
  bool awaits_origin(const Sight& sight);
  void prepare_for_merge(const Sight& sight);
  bool may_follow(std::uint64_t epoch, const Sight& sight);
  bool has_nothing_to_save(const Sight& sight);
  void give_up_saving(Instant now, const std::string& why);
  bool is_discarded(const merge::Split& split);
  bool has_waited_for_merge(const Sight& sight) const;
  bool has_saved(const merge::Split& split) const;
  std::optional<Opener> opener_of_primary(const Sight& sight);
  void start_saving(const merge::Split& split, const Sight& sight);
  void start_applying(const Sight& sight);
  void start(Job job, const Sight& sight, std::function<void()> work);
  void collect(Instant now);
  void on_failure(Instant now, const std::string& why);
  bool may_start(Instant now) const {
    return !closed_ && !thread_.valid() && !reign_.file.pending() && now >= retry_at_;
  }

  const std::filesystem::path data_dir_;
  const StateFile& directory_;
  struct {
    bool quorum_only = false;                      // see FormerPrimary::quorum_only
    std::optional<std::vector<std::string>> keys;  // see merge::Primary::keys
  } settings_;
  struct {
    // True with the setting partition = "merge", which lets each side of a split take writes.
    bool go_on = false;
    bool watched = false;  // `go_on` is or was true, so preparations may have to be undone
    Instant apart_since = kNever;
  } sides_;
  const PipeToPrimary pipe_;
  ClockRecordFeed clock_records_;
  merge::Progress progress_;
  merge::News news_;
  SetAsideWatch set_aside_{data_dir_};
  struct {
    BackgroundFile file;
    merge::Reign stored;      // the value last passed to `file`
    RedisOrder ordered = {};  // the last result of on_round(), which `file` describes
    // The tail files at this node's start. A crash may have kept `file` from recording the last.
    std::vector<std::filesystem::path> tails_at_start = {};
  } reign_;
  ForkRecorder forks_;
  merge::Custody custody_;
  merge::Past past_;
  Notes notes_;
  Rejoin rejoin_;
  bool pending_ = false;  // data_dir holds saved tails that are not merged yet
  bool closed_ = false;

  Job job_ = Job::kSave;
  std::uint64_t job_epoch_ = 0;
  std::uint64_t job_end_ = 0;  // the end offset of the tail that is being saved
  merge::FailedAttempts failures_;
  std::string last_error_;
  Instant retry_at_{};
  std::stop_source stop_;
  // The result of the running job. The error kRefused means that a retry would fail in the same
  // way.
  std::future<Outcome> thread_;
};

}  // namespace azimuth
