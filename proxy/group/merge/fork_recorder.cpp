#include "proxy/group/merge/fork_recorder.h"

#include <algorithm>
#include <chrono>
#include <exception>
#include <system_error>

#include "conf/defects.h"
#include "health/leadership/loaded_data.h"
#include "health/replication/checkpoints.h"
#include "proxy/base/no_thread.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/merge/appended.h"
#include "proxy/merge/shared_end.h"

namespace azimuth {
namespace {

// Both times count from the moment at which this node learns of a fork.
constexpr Duration kReplicaRecordsAfter = seconds(1);
constexpr Duration kRecordToldWithin = seconds(2);

constexpr Duration kRecordRetryPause = seconds(1);
constexpr Duration kRecordPoll = milliseconds(5);
constexpr Duration kRecordPatience = seconds(15);

}  // namespace

ForkRecorder::ForkRecorder(const StateFile& directory, bool is_known)
    : records_(is_known ? directory.read(saved::kForks) : ""),
      file_(directory, saved::kForks, "merge_state_not_saved", Duration{}) {}

void ForkRecorder::on_round(Instant now, const GroupState& state, const merge::Origin& origin,
                            const Gossip& gossip, RedisControl& redis) {
  const LocalRedis& facts = redis.pilot().facts();
  file_.poll();
  if (forks_ != state.forks || origin_.epoch != origin.epoch) {
    forks_ = state.forks;
    origin_ = origin;
    on_forks(now, state, gossip);
  }
  collect(now);
  record_loaded(facts);
  if (records_.take_changed()) file_.replace(records_.text());
  if (forks_.empty() || thread_.valid() || now < retry_at_ || stop_.stop_requested()) return;
  if (const Reading reading = next_reading(now, state, facts)) start(now, redis, reading);
}

// Without checkpoints there is nothing to record, and the search would read the whole backlog.
void ForkRecorder::on_forks(Instant now, const GroupState& state, const Gossip& gossip) {
  forks_since_ = retry_at_ = now;
  std::vector<const NodeRecord*> nodes = gossip.nodes();
  nodes.push_back(&gossip.self());
  const bool has_checkpoints = checkpoint_needs(nodes, state.electorate.voters, true).wanted;
  records_.want(now, has_checkpoints ? forks_in(forks_, origin_) : std::vector<merge::ForkPoint>{});
  unread_ = records_.missing();
}

void ForkRecorder::record_loaded(const LocalRedis& facts) {
  if (!loaded_.end || !facts.alive) return;
  if (!facts.master || facts.run_id != loaded_.run_id) return loaded_.end.reset();
  if (facts.done != OrderKind::kLead || facts.done_epoch != origin_.epoch) return;
  if (loaded_.end->replid == origin_.replid && loaded_.end->offset == origin_.known.offset)
    records_.add({fork_at(origin_), *loaded_.end});
  loaded_.end.reset();
}

// Returns what the thread should do next, if anything.
ForkRecorder::Reading ForkRecorder::next_reading(Instant now, const GroupState& state,
                                                 const LocalRedis& facts) {
  if (!facts.alive || facts.loading) return {};
  // Only a Redis with the latest replication id is known to hold the cluster's history.
  if (facts.replid != forks_.back().replid) {
    if (!facts.master || facts.run_id == loaded_.run_id) return {};
    const LoadedData data = loaded_data(state, facts, {forks_.back()});
    if (!data.from_aof || data.checkpoint.replid.empty()) return {};
    loaded_ = {facts.run_id, {}};
    reading_.reset();
    return [run_id = facts.run_id, checkpoint = data.checkpoint](const merge::Server& server) {
      return merge::read_loaded_end(server, run_id, checkpoint);
    };
  }
  std::erase_if(unread_, [&](const auto& fork) { return fork.from_files != 0 || find(fork); });
  const bool is_due = facts.master || (facts.link_up && now - forks_since_ >= kReplicaRecordsAfter);
  if (unread_.empty() || !is_due) return {};
  reading_ = unread_.front();
  const std::uint64_t fork = reading_->offset - (defective(Defect::kForkRecordedShort) ? 1 : 0);
  return [replid = facts.replid, fork](const merge::Server& server) {
    return merge::read_shared_end(server, replid, fork);
  };
}

void ForkRecorder::start(Instant now, RedisControl& redis, const Reading& reading) {
  const merge::Server server =
      blocking_server("the local Redis", stop_.get_token(), redis.opener(), kRecordPatience,
                      redis.settings().username, redis.settings().password);
  try {
    thread_ = std::async(std::launch::async, reading, server);
  } catch (const std::system_error& no_thread) {
    log_no_thread("recording a failover", no_thread);
    retry_at_ = now + kRecordRetryPause;
  }
}

// A failure is not logged: others may make the record, and a merge says if it has to do without.
void ForkRecorder::collect(Instant now) {
  if (!thread_.valid() || thread_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout)
    return;
  try {
    const std::optional<merge::SharedEnd> shared = thread_.get();
    if (!reading_) loaded_.end = shared;
    if (reading_ && shared) records_.add({*reading_, *shared});
    std::erase(unread_, reading_);
  } catch (const std::exception&) {
    if (reading_) retry_at_ = now + kRecordRetryPause;
  }
}

bool ForkRecorder::awaits(Instant now, const merge::ForkPoint& fork) const {
  return now - forks_since_ < kRecordToldWithin &&
         std::ranges::count(records_.missing(), fork) != 0;
}

Instant ForkRecorder::next_wakeup(Instant now) const {
  if (stop_.stop_requested()) return kNever;
  const Instant poll = thread_.valid() ? now + kRecordPoll : kNever;
  return std::min({poll, records_.next_wakeup(), file_.next_wakeup(now)});
}

void ForkRecorder::close() {
  stop_.request_stop();
  thread_ = {};
}

}  // namespace azimuth
