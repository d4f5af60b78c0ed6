#include "proxy/group/merges.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <memory>
#include <system_error>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/group/blocking_socket.h"
#include "proxy/merge/tail_file.h"

namespace azimuth {
namespace {

// How long a member stays out: to save its tail, and then for the merge, which can go on without
// it.
constexpr Duration kSaveWithin = seconds(60);
constexpr Duration kSaveWithinIfNeeded = seconds(5);
constexpr Duration kMergeWithin = seconds(10);
constexpr Duration kMergeWithinIfNeeded = seconds(1);

constexpr Duration kMergePoll = milliseconds(20);
// The n-th attempt in a row waits n steps, so the last one comes after about five minutes.
constexpr Duration kMergeRetryStep = milliseconds(250);
constexpr int kMergeAttemptsMax = 50;

bool is_quorum_only(const Settings& settings) {
  const auto has = [&](Durability durability) {
    return std::any_of(settings.listen.begin(), settings.listen.end(), [&](const auto& listener) {
      return listener.protocol != Protocol::kSentinel && listener.durability == durability;
    });
  };
  return has(Durability::kQuorum) && !has(Durability::kAsync);
}

// Whether `quorum` writes wait for this member.
bool is_needed(const Merges::Sight& sight) {
  const std::vector<Member>& members = sight.topology.members;
  const auto replicas = std::count_if(members.begin(), members.end(), [&](const Member& member) {
    return member.alive && member.readiness == Readiness::kReady &&
           member.id != sight.view.leader && sight.view.electorate.has(member.id);
  });
  return std::cmp_less(replicas + 1, sight.view.quorum_copies);
}

merge::Server server_at(const char* name, const RedisSettings& login, const std::stop_token& stop,
                        const std::function<int(RedisSocket&)>& open) {
  return {[=] { return std::make_unique<BlockingSocket>(name, stop, open); }, login.username,
          login.password};
}

}  // namespace

Merges::Merges(const Settings& settings, const std::optional<GroupState>& saved, PipeToPrimary pipe)
    : data_dir_(settings.node.data_dir),
      quorum_only_(is_quorum_only(settings)),
      pipe_(std::move(pipe)),
      pending_(settings.redis && !merge::pending_tails(data_dir_).empty()) {
  if (saved && saved->leader == saved->node && !saved->forks.empty() &&
      saved->forks.back().epoch == saved->accepted) {
    led_ = saved->forks.back();
  }
  if (pending_) progress_.update([](auto& report) { report.last.stage = merge::Stage::kWaiting; });
}

RedisOrder Merges::on_round(const RedisOrder& wanted, const Sight& sight) {
  // A hand-over orders the old primary to follow an epoch that has yet to begin, and leaves no
  // tail.
  const bool has_begun = !sight.forks.empty() && sight.forks.back().epoch == wanted.epoch;
  const LocalRedis& redis = sight.redis.pilot().facts();
  if (wanted.kind == OrderKind::kLead && has_begun) led_ = sight.forks.back();
  if (redis.done == OrderKind::kFollow) led_ = {};

  collect(sight.now);
  const bool holding =
      wanted.kind == OrderKind::kFollow && has_begun && !may_follow(wanted.epoch, sight);
  if (thread_.valid() && (job_epoch_ != wanted.epoch || (job_ == Job::kSave && !holding))) {
    stop_.request_stop();
  }
  const bool may_have_to_save = holding && rejoin_.saved == kNever && redis.alive;
  if (may_have_to_save && job_ == Job::kApply) stop_.request_stop();
  if (pending_ && has_begun && !may_have_to_save && may_start(sight.now)) start_applying(sight);
  return holding ? RedisOrder{OrderKind::kFence, wanted.epoch, wanted.leader, {}} : wanted;
}

Instant Merges::next_wakeup(Instant now) const {
  return thread_.valid() ? now + kMergePoll : kNever;
}

void Merges::close() {
  closed_ = true;
  stop_.request_stop();
  thread_ = {};
}

// --- when Redis may follow -----------------------------------------------------------------------

bool Merges::may_follow(std::uint64_t epoch, const Sight& sight) {
  if (rejoin_.epoch != epoch) {
    rejoin_ = {epoch};
    failures_ = 0;
    retry_at_ = sight.now;
  }
  if (!rejoin_.allowed) {
    rejoin_.allowed =
        rejoin_.saved == kNever ? has_nothing_to_save(sight) : has_waited_for_merge(sight);
  }
  return rejoin_.allowed;
}

// Starts to save the tail if there is one.
bool Merges::has_nothing_to_save(const Sight& sight) {
  const LocalRedis& redis = sight.redis.pilot().facts();
  const bool may_have_led = led_.epoch != 0 || epoch_of(sight.forks, redis.replid) != 0;
  if (!redis.run_id.empty() && (!redis.master || !may_have_led)) return true;
  // Only an offset that was measured behind the fence shows where the tail ends.
  const bool fenced = redis.done == OrderKind::kFence && redis.done_epoch == rejoin_.epoch;
  if (!fenced || !redis.alive || redis.loading) return false;

  const std::optional<merge::Split> split = merge::find_split(sight.forks, redis, led_);
  if (!split) {
    if (!redis.empty &&
        !position_of(sight.forks, redis.replid, redis.offset, redis.replid2, redis.second_offset)) {
      log_warning("merge_impossible", {{"epoch", led_.epoch},
                                       {"reason",
                                        "the data of this former primary has no place in the "
                                        "group's history, and will be overwritten"}});
    }
    return true;
  }
  rejoin_.found = earlier_of(rejoin_.found, sight.now);
  const bool will_merge =
      failures_ == 0 && !quorum_only_ && split->evidence != merge::Evidence::kNone;
  const Duration within = !will_merge && is_needed(sight) ? kSaveWithinIfNeeded : kSaveWithin;
  if (sight.now - rejoin_.found > within) {
    const std::string why = failures_ == 0 ? "saving the tail took too long" : last_error_;
    merge::report_failure(progress_, split->id(), why, "nowhere");
    return true;
  }
  if (may_start(sight.now)) start_saving(*split, sight);
  return false;
}

bool Merges::has_waited_for_merge(const Sight& sight) const {
  if (!pending_ || progress_.get().last.stage == merge::Stage::kConfirming) return true;
  return sight.now - rejoin_.saved > (is_needed(sight) ? kMergeWithinIfNeeded : kMergeWithin);
}

// --- the thread ----------------------------------------------------------------------------------

void Merges::start_saving(const merge::Split& split, const Sight& sight) {
  stop_ = {};
  merge::FormerPrimary loser{
      server_at("the local Redis", sight.redis.settings(), stop_.get_token(), sight.redis.opener()),
      sight.redis.pilot().facts().run_id, split, quorum_only_};
  start(Job::kSave, sight,
        [this, loser = std::move(loser)] { merge::save_tail(loser, data_dir_, progress_); });
}

void Merges::start_applying(const Sight& sight) {
  const std::uint64_t epoch = sight.forks.back().epoch;
  if (sight.topology.vacant() || sight.topology.epoch != epoch) return;
  const Member& leader = sight.topology.members[static_cast<std::size_t>(sight.topology.primary)];
  const Result<Endpoint> endpoint = parse_endpoint(leader.peer);
  const auto address = endpoint.ok() ? numeric_address(*endpoint) : std::nullopt;
  if (!address || sight.view.removed) return;

  const auto open = [this, to = *address, node = leader.id, epoch](RedisSocket& socket) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
      return -errno;
    }
    pipe_(ends[0], to, node, epoch);
    socket.adopt(ends[1]);
    return 0;
  };
  stop_ = {};
  merge::Primary primary{server_at("the primary", sight.redis.settings(), stop_.get_token(), open),
                         sight.forks, std::max<std::size_t>(sight.view.quorum_copies, 1) - 1};
  start(Job::kApply, sight,
        [this, primary = std::move(primary), last = failures_ >= kMergeAttemptsMax] {
          for (const auto& file : merge::pending_tails(data_dir_)) {
            merge::apply_tail(file, primary, last, progress_);
          }
        });
}

void Merges::start(Job job, const Sight& sight, std::function<void()> work) {
  job_ = job;
  job_epoch_ = sight.forks.back().epoch;
  try {
    thread_ = std::async(std::launch::async, [work = std::move(work)]() -> Outcome {
      try {
        work();
        return Done{};
      } catch (const std::exception& failure) {
        return system_fault(failure.what());
      }
    });
  } catch (const std::system_error& no_thread) {
    on_failure(sight.now, no_thread.what());
  }
}

void Merges::collect(Instant now) {
  if (!thread_.valid()) return;
  const bool ended = thread_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  merged_tail_ = progress_.get().whole;
  if (!ended) return;
  const Outcome outcome = thread_.get();
  pending_ = !merge::pending_tails(data_dir_).empty();
  if (outcome.ok()) {
    failures_ = 0;
    if (job_ == Job::kSave && job_epoch_ == rejoin_.epoch) rejoin_.saved = now;
    return;
  }
  if (!stop_.stop_requested()) on_failure(now, outcome.error().message);
  progress_.update([&](merge::MergeReport& report) {
    if (!report.last.under_way()) return;
    report.last.stage = pending_ ? merge::Stage::kWaiting : merge::Stage::kNone;
    report.last.reason = outcome.error().message;
  });
}

void Merges::on_failure(Instant now, const std::string& why) {
  if (std::exchange(last_error_, why) != why || failures_ == 0) {
    log_warning("merge_delayed", {{"reason", why}});
  }
  failures_ = std::min(failures_ + 1, kMergeAttemptsMax);
  retry_at_ = now + Duration{kMergeRetryStep.ms * failures_};
}

}  // namespace azimuth
