// Makes the records of forks (health/merge/fork_records.h) from the local Redis's backlog, and
// keeps them in the file merge.forks. The primary makes them at once. A replica makes those that
// nobody has told it: the primary may run an older release, or its backlog may begin too late.
// A Redis that has restarted from an AOF has no backlog. The end of its file is noted before it
// takes writes, and becomes the record if that Redis is elected.
//
// Invariants: no election and no order for Redis waits for this class's reading or saving. Owned by
// the control thread, which waits for other threads only in close() and in the destructor.
#pragma once

#include <functional>
#include <future>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "health/gossip/gossip.h"
#include "health/merge/fork_records.h"
#include "proxy/group/data_dir/background_file.h"
#include "proxy/group/redis/redis_control.h"
#include "proxy/merge/redis.h"

namespace azimuth {

class ForkRecorder {
 public:
  // `directory` must outlive this object. Its file is read only if `is_known`, which says that this
  // node has the saved state of a cluster.
  ForkRecorder(const StateFile& directory, bool is_known);

  // Call in each round of a node that has a Redis.
  void on_round(Instant now, const GroupState& state, const merge::Origin& origin,
                const Gossip& gossip, RedisControl& redis);
  void on_message(std::string_view message) { records_.on_message(message); }
  // Returns the merge datagrams that are due. Each is for all other nodes.
  std::vector<std::string> take_messages(Instant now) { return records_.take_messages(now); }
  Instant next_wakeup(Instant now) const;
  void close();

  std::optional<merge::SharedEnd> find(const merge::ForkPoint& fork) const {
    return records_.find(fork);
  }
  // Whether the record of `fork` is missing, but an answer may still bring it.
  bool awaits(Instant now, const merge::ForkPoint& fork) const;

 private:
  using Reading = std::function<std::optional<merge::SharedEnd>(const merge::Server&)>;

  void on_forks(Instant now, const GroupState& state, const Gossip& gossip);
  void record_loaded(const LocalRedis& facts);
  Reading next_reading(Instant now, const GroupState& state, const LocalRedis& facts);
  void start(Instant now, RedisControl& redis, const Reading& reading);
  void collect(Instant now);

  merge::ForkRecords records_;
  BackgroundFile file_;
  std::vector<Fork> forks_;
  merge::Origin origin_;
  Instant forks_since_{};                 // when `forks_` or `origin_` has last changed
  std::vector<merge::ForkPoint> unread_;  // the forks to look for in the backlog, in this order
  Instant retry_at_{};
  struct {
    std::string run_id;  // the last Redis process whose file was read
    std::optional<merge::SharedEnd> end;
  } loaded_;
  std::optional<merge::ForkPoint> reading_;  // what `thread_` looks for; unset for `loaded_`
  std::stop_source stop_;
  std::future<std::optional<merge::SharedEnd>> thread_;
};

}  // namespace azimuth
