// Keeps a member's Redis from being overwritten while it holds writes that the group lacks, and
// runs their merge (proxy/merge) on a thread that exists only meanwhile.
//
//   ordered to follow -> fenced -> tail saved -> merged, or the wait is over  -> follows
//                               -> saving given up -> a snapshot, or discarded -> follows
//
// Invariants: it only ever replaces an order by a fence, so the member keeps its vote. Redis does
// not begin to lead or follow, and no job starts, while merge.reign is being saved. A saved tail is
// merged into whoever leads, also after this node has rejoined or restarted. Owned by the control
// thread, which waits for other ones only in close() and when it is destroyed.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/merge/news.h"
#include "health/merge/split.h"
#include "health/operations/findings.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/membership.h"
#include "proxy/group/merge/time_marks.h"
#include "proxy/group/redis/redis_control.h"
#include "proxy/merge/apply.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/save.h"
#include "router/topology.h"

namespace azimuth {

class Merges {
 public:
  // Joins the socket `fd` to the Redis of `node`, which leads `epoch`, or closes it. It is called
  // on the merging thread.
  using PipeToPrimary = std::function<void(int fd, const SocketAddress& address,
                                           const std::string& node, std::uint64_t epoch)>;
  // What the group knows at one moment.
  struct Sight {
    Instant now;
    RedisControl& redis;
    const GroupView& view;
    const std::vector<Fork>& forks;
    const Topology& topology;
    const Gossip& gossip;
    const GroupState& state;
  };

  // `membership` must outlive this object.
  Merges(uv_loop_t* loop, const Settings& settings, const Membership& membership,
         PipeToPrimary pipe);

  // Call in every round. Returns the order that Redis is to get in place of `wanted`.
  RedisOrder on_round(const RedisOrder& wanted, const Sight& sight);
  // The tap has read `bytes`, which end at `offset`.
  void on_written(std::uint64_t offset, std::string_view bytes) {
    marks_.on_written(offset, bytes);
  }
  // Whether the time of each on_written() is recorded.
  bool times_writes() const { return marks_.wanted(); }
  void set_keys(std::vector<std::string> keys) { keys_ = std::move(keys); }
  Instant next_wakeup(Instant now) const;
  merge::MergeReport report() const { return progress_.get(); }
  // This node has a tail that is still to be merged.
  bool pending() const { return pending_; }
  merge::News& news() { return news_; }
  // Another node's datagram, and one for all others (or an empty one).
  void on_message(Instant now, std::string_view message);
  std::string origin_to_tell(Instant now);
  // Data that waits for an operator.
  void add_findings(Findings& all) const;
  void close();
  // When the running save of merge.reign began; kNever if there is none.
  Instant saving_since() const { return reign_.file.since(); }

 private:
  // The way of the local Redis into one epoch.
  struct Rejoin {
    std::uint64_t epoch = 0;
    std::string run_id = {};
    bool allowed = false, follows = false;
    Instant asked = kNever;                  // for the origin of the fork table
    Instant found = kNever, saved = kNever;  // its tail
    std::optional<merge::Split> split = {};  // ... and where that lies
    Instant given_up = kNever;               // saving it
    std::string why = {};                    // ... was given up
    std::string stuck = {};                  // why there is no snapshot either
  };
  // What keeps `past_` up to date.
  struct Notes {
    merge::Origin claimed;  // if the epoch that this node is about to lead begins a table
    Instant asked{}, tell_at{};
    bool tells = false;      // the origin, which also asks for a later one
    merge::StreamEnd seen;   // of the lineage that it led
    bool has_ended = false;  // that Redis takes no more writes
    std::string text;        // as it is on disk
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
  const bool quorum_only_;
  const bool sides_go_on_;  // partition = "merge"
  const PipeToPrimary pipe_;
  std::vector<std::string> keys_;  // merge.keys; a reload changes it, so a job takes a copy
  TimeMarks marks_;
  Instant apart_since_ = kNever;
  merge::Progress progress_;
  merge::News news_;
  struct {
    BackgroundFile file;
    merge::Reign stored;      // as last given to that file
    RedisOrder ordered = {};  // the last result of on_round(), which that file describes
  } reign_;
  merge::Custody custody_;
  merge::Past past_;
  Notes notes_;
  Rejoin rejoin_;
  bool pending_ = false;  // there are tail files
  bool closed_ = false;

  Job job_ = Job::kSave;
  std::uint64_t job_epoch_ = 0;
  std::uint64_t job_end_ = 0;  // of the tail that is being saved
  int failures_ = 0;           // in a row
  std::string last_error_;
  Instant retry_at_{};
  std::stop_source stop_;
  std::future<Outcome> thread_;  // kRefused: another attempt would fail in the same way
};

}  // namespace azimuth
