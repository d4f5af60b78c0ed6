// A former primary may hold writes that the cluster lacks. Background jobs save those writes to a
// file, and then "merge" them, which means applying them to the current primary. The file
// merge.reign describes the replication history that this node wrote as a primary.
#include "proxy/group/merge/merges.h"

#include <malloc.h>

#include <algorithm>
#include <chrono>
#include <system_error>

#include "conf/defects.h"
#include "conf/quoted.h"
#include "conf/split_epoch.h"
#include "health/leadership/group_state.h"
#include "health/leadership/loaded_data.h"
#include "proxy/base/log.h"
#include "proxy/base/no_thread.h"
#include "proxy/group/history/quorum_only_keeper.h"
#include "proxy/merge/tail_file.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

// A member with unreplicated writes (a "tail") delays following the primary until the tail is
// saved. kMergeWithin limits the further wait for the merge, which can also continue after the
// member follows. The shorter limit applies if `quorum` writes cannot complete without this member.
constexpr Duration kMergeWithin = seconds(10);
constexpr Duration kMergeWithinIfNeeded = seconds(1);

// How long to wait for another node to say which data the cluster's current history started from
// (the "origin", see merges.h). A timeout is needed because no node will answer if an older release
// began that history.
constexpr Duration kOriginWithin = seconds(3);
constexpr Duration kSnapshotRetryMax = seconds(60);
// Without a record of the fork, only the primary's backlog shows exactly where a tail begins in an
// AOF. If the primary cannot be reached for this long, the tail is saved without its help.
constexpr Duration kPrimaryReachedWithin = seconds(30);
constexpr Duration kPrimaryReachedWithinIfNeeded = seconds(3);

// Redis's replication backlog is enlarged only after a suspected network split has lasted this
// long. Members also disagree briefly about the primary at each start and switchover, which needs
// no larger backlog.
constexpr Duration kStretchAfter = seconds(1);

constexpr Duration kMergePoll = milliseconds(20);
constexpr Duration kPromotionShowsAfter = milliseconds(250);

constexpr const char* kReignNotSavedEvent = "merge_state_not_saved";

merge::Reign load_reign(const StateFile& directory) {
  if (const auto reign = merge::reign_from(directory.read(saved::kReign))) return *reign;
  if (directory.set_aside(saved::kReign)) {
    log_warning("merge_state_damaged",
                {{"file", directory.path_of(saved::kReign)},
                 {"effect", "writes that this node took during a split may not be merged"}});
  }
  return {};
}

// Whether `quorum` writes cannot complete without this member, because too few other voters are in
// sync.
bool is_needed(const Merges::Sight& sight) {
  const auto replicas = std::ranges::count_if(sight.topology.members, [&](const Member& member) {
    return member.alive && member.readiness == Readiness::kReady &&
           member.id != sight.view.leader && sight.view.electorate.has(member.id);
  });
  return std::cmp_less(replicas + 1, sight.view.quorum_copies);
}

// Whether a member that found its tail at the time `found` still tries to reach the primary.
bool awaits_primary(const Merges::Sight& sight, Instant found) {
  const bool hurries = sight.topology.vacant() || is_needed(sight);
  return sight.now - found < (hurries ? kPrimaryReachedWithinIfNeeded : kPrimaryReachedWithin);
}

// Whether a voter with a Redis is not following this node's primary, and so may follow another
// primary.
bool is_apart(const Merges::Sight& sight) {
  return std::ranges::any_of(sight.view.electorate.voters, [&](const std::string& id) {
    if (id == sight.gossip.self().id) return false;
    const NodeRecord* const node = sight.gossip.find(id);
    if (node == nullptr) return true;
    return node->member && (node->status != NodeStatus::kAlive || node->epoch != sight.view.epoch ||
                            node->leader != sight.view.leader || node->replid != sight.view.replid);
  });
}

std::vector<EpochStart> last_epochs(const merge::Split& split, const merge::Reign& reign) {
  if (reign.forks.empty() || reign.forks.back().epoch != split.epoch) return {{split.epoch, 0}};
  std::vector<EpochStart> starts;
  for (const Fork& fork : reign.forks) {
    if (starts.size() == merge::News::kEpochsMax) starts.erase(starts.begin());
    starts.push_back({fork.epoch, fork.begin});
  }
  return starts;
}

merge::ForkPoint fork_of(const merge::Split& split, const merge::Origin& origin) {
  if (split.evidence == merge::Evidence::kUnplaced) return fork_at(origin);
  return {split.shared_replid, split.fork};
}

LocalRedis facts_in(const Merges::Sight& sight) {
  LocalRedis facts = sight.redis.pilot().facts();
  facts.files_changed = sight.files_changed;
  return facts;
}

Finding kept_finding(const std::filesystem::path& file) {
  if (file.filename().string().starts_with("merge-" + std::string(merge::kChangedPrefix))) {
    return {Finding::Level::kWarning, "data_kept", file,
            file.string() + " holds the data of files that were changed while this member was " +
                "stopped; the cluster may lack it",
            "to replace all of the cluster's data by it, take a backup, and run `azimuth restore " +
                shell_word(file.string()) + " --yes` at a voter; then delete the file"};
  }
  return {Finding::Level::kWarning, "data_kept", file,
          file.string() + " holds this member's data from before it was overwritten",
          "start a separate Redis with a copy as its dump.rdb, take what the cluster lacks, and "
          "delete the file"};
}

bool has_ended(const auto& future) {
  return future.wait_for(std::chrono::seconds(0)) != std::future_status::timeout;
}

merge::Server server_at(const char* name, const RedisSettings& login, const std::stop_token& stop,
                        const Opener& open) {
  return blocking_server(name, stop, open, seconds(15), login.username, login.password);
}

}  // namespace

Merges::Merges(uv_loop_t* loop, const Settings& settings, const Membership& membership,
               PipeToPrimary pipe)
    : data_dir_(settings.node.data_dir),
      directory_(*membership.file),
      pipe_(std::move(pipe)),
      clock_records_(loop),
      reign_{{directory_, saved::kReign, kReignNotSavedEvent}, load_reign(directory_)},
      forks_(directory_, membership.saved.has_value()),
      custody_(membership.saved ? reign_.stored : merge::Reign{}),
      pending_(settings.redis && !merge::pending_tails(data_dir_).empty()) {
  apply(settings);
  const std::optional<GroupState>& saved = membership.saved;
  const bool led = saved && saved->leader == saved->node && !saved->forks.empty() &&
                   saved->forks.back().epoch == saved->accepted;
  if (led) custody_.on_lead(saved->forks);
  if (pending_) reign_.tails_at_start = merge::pending_tails(data_dir_);
  if (saved) notes_.text = directory_.read(saved::kPast);
  past_ = merge::past_from(notes_.text).value_or(past_);
  // `past_.ended` is the offset at which this node's writes as a primary ended, as saved at the
  // last shutdown. Keep that offset only in memory from now on. A value left in merge.past would be
  // wrong once Redis is a primary again.
  notes_.seen = std::exchange(past_.ended, {});
  // Nothing waits for merge.past, so it may lack a leader's last epoch. A new fork table does not
  // replace the history, though, because its origin may still have to be derived from the old one.
  const bool continues =
      led && !past_.history.empty() && epoch_of(saved->forks, past_.history.back().replid) != 0;
  if (continues || (saved && past_.history.empty())) past_.history = saved->forks;
  if (pending_) progress_.update([](auto& report) { report.last.stage = merge::Stage::kWaiting; });
}

void Merges::apply(const Settings& settings) {
  sides_.go_on = settings.cluster->partition == Partition::kMerge;
  sides_.watched = sides_.watched || sides_.go_on;
  settings_.quorum_only = has_only_quorum_listeners(settings);
  settings_.keys =
      defective(Defect::kMergedUnasked) ? std::vector<std::string>{"*"} : merged_keys(settings);
}

RedisOrder Merges::on_round(const RedisOrder& wanted, const Sight& sight) {
  // A switchover orders the old primary to follow an epoch that has not begun yet. A switchover
  // leaves no unreplicated writes, so that order is not held back.
  const bool has_begun = !sight.forks.empty() && sight.forks.back().epoch == wanted.epoch;
  const LocalRedis& redis = sight.redis.pilot().facts();
  reign_.file.poll();
  collect(sight.now);
  if (has_begun) keep_custody(wanted, sight);
  note_past(wanted, has_begun, sight);
  forks_.on_round(sight.now, sight.state, past_.origin, sight.gossip, sight.redis);
  sight.redis.pilot().keep_backlog_for_merges(settings_.keys && !settings_.keys->empty());
  if (sides_.watched && !closed_) prepare_for_merge(sight);
  // Retry the merge as soon as the local Redis follows the primary. The merge keeps a copy of the
  // primary's replication stream (the spool). A full resync restarts this Redis's backlog, so there
  // may be a gap between the spool and that backlog. The retry should close that gap soon, in case
  // this member is elected primary.
  const bool followed = std::exchange(rejoin_.follows, redis.done == OrderKind::kFollow);
  if (rejoin_.follows && !followed) retry_at_ = sight.now;
  const bool holding =
      wanted.kind == OrderKind::kFollow && has_begun && !may_follow(wanted.epoch, sight);
  if (!holding) rejoin_.stuck.clear();
  // With partition = "pause", the file merge.reign is not written until this node first has to
  // delay following a primary. Before that, group.state holds all that a restart needs. Skipping
  // merge.reign means that elections need not wait for another disk write.
  if (sides_.go_on || holding || !reign_.stored.forks.empty()) store_reign();
  if (thread_.valid() && (job_epoch_ != wanted.epoch || (job_ != Job::kApply && !holding))) {
    stop_.request_stop();
  }
  const bool may_have_to_save = holding && rejoin_.saved == kNever && redis.alive;
  if (may_have_to_save && job_ == Job::kApply) stop_.request_stop();
  if (pending_ && has_begun && !may_have_to_save && may_start(sight.now)) start_applying(sight);
  if (holding) return reign_.ordered = {OrderKind::kFence, wanted.epoch, wanted.leader, {}};
  // After a crash, merge.reign must describe the data that Redis holds. So Redis does not become a
  // primary or a replica until that file is saved.
  const bool begins = wanted.kind != OrderKind::kFence &&
                      (wanted.kind != reign_.ordered.kind || wanted.epoch != reign_.ordered.epoch);
  return reign_.ordered = begins && reign_.file.pending() ? wanted.withheld() : wanted;
}

Instant Merges::next_wakeup(Instant now) const {
  return std::min({reign_.file.next_wakeup(now), forks_.next_wakeup(now),
                   thread_.valid() ? now + kMergePoll : clock_records_.next_wakeup(now)});
}

void Merges::on_message(Instant now, std::string_view message) {
  news_.on_message(now, message);
  set_aside_.on_message(message);
  forks_.on_message(message);
  const std::optional<merge::Past> told = merge::past_from(message);
  if (!told) return;
  notes_.tells |= told->origin.epoch < past_.origin.epoch && !past_.history.empty();
  if (told->origin.epoch > past_.origin.epoch) past_.origin = told->origin;
}

std::string Merges::origin_to_tell(Instant now) {
  if (now < notes_.tell_at || !std::exchange(notes_.tells, false)) return {};
  notes_.tell_at = now + milliseconds(100);
  return to_text(merge::Past{{}, past_.origin});
}

void Merges::add_findings(Findings& all) const {
  if (const std::string id = report().last.id; !rejoin_.stuck.empty()) {
    all.push_back({Finding::Level::kProblem, "data_not_kept", id,
                   "this member keeps its data and does not follow: " + rejoin_.why +
                       "; no snapshot: " + rejoin_.stuck,
                   "make room, or give that data up by `azimuth conflicts --data-dir " +
                       shell_word(data_dir_.string()) + " --merge " + id + " --discard`"});
  }
  for (const std::filesystem::path& file : set_aside_.open_files()) {
    if (file.extension() == ".rdb") all.push_back(kept_finding(file));
  }
}

void Merges::close() {
  closed_ = true;
  clock_records_.close();
  forks_.close();
  stop_.request_stop();
  thread_ = {};
  if (!std::exchange(notes_.has_ended, false)) return;
  notes_.writer = {};
  past_.ended = notes_.seen;
  // A failed write is ignored on purpose. Without the saved end offset, a later merge falls back to
  // comparing the data.
  (void)directory_.replace(saved::kPast, to_text(past_));
}

// --- before a merge ------------------------------------------------------------------------------

void Merges::keep_custody(const RedisOrder& wanted, const Sight& sight) {
  if (sight.view.epoch == wanted.epoch) {
    custody_.observe(sight.forks, sight.view.leader, [&](const std::string& id) {
      const NodeRecord& self = sight.gossip.self();
      const NodeRecord* const node = id == self.id ? &self : sight.gossip.find(id);
      return node == nullptr ? std::string_view() : std::string_view(node->replid);
    });
  }
  if (sight.redis.pilot().facts().done == OrderKind::kFollow) custody_.on_follow();
  if (wanted.kind == OrderKind::kLead) custody_.on_lead(sight.forks);
}

void Merges::store_reign() {
  if (reign_.stored == custody_.reign()) return;
  reign_.stored = custody_.reign();
  reign_.file.replace(to_text(reign_.stored));
}

void Merges::note_past(const RedisOrder& wanted, bool has_begun, const Sight& sight) {
  const LocalRedis& redis = sight.redis.pilot().facts();
  const bool leads = redis.done == OrderKind::kLead;
  if (wanted.kind == OrderKind::kLead && !leads)
    notes_.claimed = merge::origin_of(wanted.epoch, past_.history, facts_in(sight), sight.state);
  if (has_begun) {
    const std::uint64_t first = sight.forks.front().epoch;
    if (past_.origin.epoch > first && past_.origin.epoch <= wanted.epoch) past_.origin = {};
    if (leads && notes_.claimed.epoch == first && past_.origin.epoch < first) {
      past_.origin = notes_.claimed;
      notes_.tells = true;
    }
    const bool is_joined = redis.done != OrderKind::kFence && redis.done_epoch == wanted.epoch;
    if (is_joined && past_.history != sight.forks) {
      past_.history = sight.forks;
      notes_.asked = kNever;  // so that it is saved at once, and not after the next poll of Redis
    }
  }
  const std::vector<Fork>& led = custody_.reign().forks;
  if (led.empty()) notes_.seen = {};
  if (!led.empty() && redis.replid == led.back().replid) notes_.seen = {redis.replid, redis.offset};
  notes_.has_ended =
      notes_.seen.offset != 0 && (redis.fenced || redis.replid != notes_.seen.replid);
  if (wanted.kind == OrderKind::kLead || (redis.alive && !redis.fenced)) notes_.fenced = {};
  const bool stands = redis.done == OrderKind::kFence && redis.done_epoch != 0 && !redis.spared;
  if (stands && notes_.fenced.replid != redis.replid) notes_.fenced = {redis.replid, redis.offset};
  // Do not wait for a running write of merge.past, because this thread must keep renewing the
  // primary's lease.
  if (notes_.writer.valid() && !has_ended(notes_.writer)) return;
  if (std::exchange(notes_.asked, redis.asked.at) == redis.asked.at) return;
  if (notes_.writer.valid() && !notes_.writer.get().ok()) notes_.text.clear();
  if (const std::string was = std::exchange(notes_.text, to_text(past_)); was == notes_.text)
    return;
  notes_.writer =
      std::async([this, text = notes_.text] { return directory_.replace(saved::kPast, text); });
}

// During a suspected network split, enlarges the backlog and timestamps the writes. Replicas
// enlarge their backlogs too, since any replica may be the primary when the split ends.
void Merges::prepare_for_merge(const Sight& sight) {
  const bool apart = sides_.go_on && (is_split_epoch(sight.view.epoch) || is_apart(sight));
  sides_.apart_since = apart ? earlier_of(sides_.apart_since, sight.now) : kNever;
  sight.redis.pilot().stretch_backlog(apart && sight.now - sides_.apart_since >= kStretchAfter);
  clock_records_.on_round(sight.now, apart, sight.view, sight.redis);
}

// --- when Redis may follow the primary -----------------------------------------------------------

bool Merges::may_follow(std::uint64_t epoch, const Sight& sight) {
  const LocalRedis& redis = sight.redis.pilot().facts();
  // If Redis is down, delay the order to follow the primary. Redis may restart with unreplicated
  // writes, and must be checked first. A Redis that is silent during a full resync is exempt, so
  // that the resync is not interrupted.
  if (!redis.alive && !redis.fenced && !redis.copying) return false;
  if (rejoin_.epoch != epoch || rejoin_.run_id != redis.run_id) {
    if (job_ != Job::kApply) stop_.request_stop();
    rejoin_ = {epoch, redis.run_id};
    failures_ = {};
    retry_at_ = sight.now;
  }
  if (!rejoin_.allowed) {
    rejoin_.allowed =
        rejoin_.saved == kNever ? has_nothing_to_save(sight) : has_waited_for_merge(sight);
  }
  return rejoin_.allowed;
}

// Asks the other nodes which data the cluster's history started from, and returns true while the
// answer is awaited. The question is needed only if the cluster's history (`sight.forks`) shares no
// replication id with this node's own history.
bool Merges::awaits_origin(const Sight& sight) {
  const auto is_shared = [&](const Fork& own) { return epoch_of(sight.forks, own.replid) != 0; };
  if (past_.origin.follows(past_.history) || std::ranges::any_of(past_.history, is_shared))
    return false;
  rejoin_.asked = earlier_of(rejoin_.asked, sight.now);
  notes_.tells = !past_.history.empty() && sight.now - rejoin_.asked < kOriginWithin;
  return notes_.tells;
}

// Starts saving Redis's unreplicated writes, if it finds any. Returns true if nothing needs saving.
bool Merges::has_nothing_to_save(const Sight& sight) {
  const LocalRedis redis = facts_in(sight);
  if (!redis.alive) return false;
  // There is nothing left to save during a restore, or after an interrupted full resync (`loading`
  // without `copying`). In both cases, Redis's former data has already been replaced.
  if (sight.state.restoring || (redis.loading && !redis.copying)) return true;
  // A primary's final offset is known only once that primary refuses writes (is fenced).
  const bool fenced = redis.done == OrderKind::kFence && redis.done_epoch == rejoin_.epoch;
  if (redis.master && !fenced) return false;
  const bool is_placed = epoch_of(sight.forks, redis.replid) != 0;
  const bool loads = redis.loading && !redis.only_prepares_aof;
  if (!is_placed && (loads || (!redis.empty && awaits_origin(sight)))) return false;
  const merge::Reign& reign = custody_.reign();
  // `split` says where the unreplicated writes lie in the replication stream. Do not recompute it
  // once this node has fallen back to saving a snapshot, because requesting a snapshot may make
  // Redis lose its replication position.
  std::optional<merge::Split>& split = rejoin_.split;
  if (rejoin_.given_up == kNever)
    split = find_unshared(sight.forks, redis, sight.state, reign, past_);
  if (!split && redis.empty && redis.offset == 0 && ends_in_split(reign.forks)) {
    log_warning("merge_impossible", {{"epoch", reign.forks.back().epoch},
                                     {"reason", "the data of this former primary is gone"}});
  }
  if (!split || is_discarded(*split)) return true;
  if (redis.loading || !redis.fenced) return false;
  rejoin_.found = earlier_of(rejoin_.found, sight.now);
  const LoadedData data = loaded_data(sight.state, redis);
  const bool reads_aof = data.log != LoadedData::Log::kNone && split->may_be_in_aof();
  if (reads_aof && awaits_primary(sight, rejoin_.found) && !opener_of_primary(sight)) return false;
  if (data.from_aof && forks_.awaits(sight.now, fork_of(*split, past_.origin))) return false;
  const bool will_merge = !failures_.any() && !settings_.quorum_only &&
                          (reads_aof || split->evidence != merge::Evidence::kNone);
  const merge::SaveEffort effort{sight.now - rejoin_.found, thread_.valid(), is_needed(sight),
                                 will_merge};
  if (redis.master && split->evidence == merge::Evidence::kUnplaced) {
    give_up_saving(sight.now, redis.files_changed
                                  ? "the local Redis has loaded files that somebody has changed"
                                  : "the local Redis holds data that the primary may lack");
  } else if (redis.master && effort.is_overdue()) {
    give_up_saving(sight.now,
                   failures_.any() ? last_error_ : "saving the unreplicated writes took too long");
  }
  if (may_start(sight.now)) start_saving(*split, sight);
  return false;
}

void Merges::give_up_saving(Instant now, const std::string& why) {
  if (rejoin_.given_up != kNever) return;
  rejoin_.given_up = retry_at_ = now;
  rejoin_.why = why;
  stop_.request_stop();
}

bool Merges::is_discarded(const merge::Split& split) {
  if (rejoin_.given_up == kNever || directory_.read({merge::kDiscardName}) != split.id())
    return false;
  (void)directory_.remove({merge::kDiscardName});
  merge::report_failure(progress_, split.id(), rejoin_.why + "; discarded by command", "nowhere");
  custody_.on_saved(split.end);
  return true;
}

bool Merges::has_waited_for_merge(const Sight& sight) const {
  if (!pending_ || progress_.get().last.stage == merge::Stage::kConfirming) return true;
  return sight.now - rejoin_.saved > (is_needed(sight) ? kMergeWithinIfNeeded : kMergeWithin);
}

// --- jobs on the background thread ---------------------------------------------------------------

bool Merges::has_saved(const merge::Split& split) const {
  const auto is_its_file = [&](const auto& file) { return file.stem() == "merge-" + split.id(); };
  return custody_.reign().saved > custody_.reign().saved_before ||
         std::ranges::any_of(reign_.tails_at_start, is_its_file);
}

// Returns nothing while this node has no way to the primary of the latest epoch.
std::optional<Opener> Merges::opener_of_primary(const Sight& sight) {
  const std::uint64_t epoch = sight.forks.back().epoch;
  if (sight.topology.vacant() || sight.topology.epoch != epoch) return std::nullopt;
  const Member& leader = sight.topology.members[static_cast<std::size_t>(sight.topology.primary)];
  const SocketAddress to = peer_address(leader.peer);
  if (to.size == 0 || sight.view.removed) return std::nullopt;
  return pipe_opener([this, to, node = leader.id, epoch](int fd) { pipe_(fd, to, node, epoch); });
}

// Starts the next job that saves the local Redis's unreplicated writes. A disconnected replica
// serves neither its backlog nor a snapshot, so it is promoted first. Redis refuses writes
// meanwhile, so the promotion changes neither Redis's data nor its position.
void Merges::start_saving(const merge::Split& split, const Sight& sight) {
  stop_ = {};
  job_end_ = split.end;
  merge::FormerPrimary loser{
      server_at("the local Redis", sight.redis.settings(), stop_.get_token(), sight.redis.opener()),
      sight.redis.pilot().facts().run_id,
      split,
      settings_.quorum_only,
      last_epochs(split, custody_.reign()),
      {sight.forks.back().epoch, sight.forks.back().begin},
      loaded_data(sight.state, sight.redis.pilot().facts(), custody_.reign().forks).checkpoint,
      notes_.seen.replid == split.replid ? notes_.seen.offset : 0,
      has_saved(split)};
  // A changed file may differ in any key, not only in those written since the origin.
  if (past_.origin.follows(custody_.reign().forks) && !sight.files_changed)
    loser.origin = past_.origin;
  if (notes_.fenced.replid == split.replid) loser.fenced_at = notes_.fenced.offset;
  loser.keys = settings_.keys;
  loser.recorded = forks_.find(fork_of(split, loser.origin));
  const std::optional<Opener> open = opener_of_primary(sight);
  if (open && (!failures_.any() || awaits_primary(sight, rejoin_.found))) {
    loser.primary = server_at("the primary", sight.redis.settings(), stop_.get_token(), *open);
    loser.primary_replid = sight.forks.back().replid;
  }
  if (!sight.redis.pilot().facts().master) {
    // Leave time for the promotion to show in Redis's reported state.
    retry_at_ = sight.now + kPromotionShowsAfter;
    start(Job::kPromote, sight,
          [loser] { merge::Redis(loser.server).ask({"REPLICAOF", "NO", "ONE"}); });
  } else if (rejoin_.given_up != kNever) {
    start(Job::kSnapshot, sight, [this, loser, why = rejoin_.why] {
      merge::keep_snapshot(loser, data_dir_, why, progress_);
    });
  } else {
    start(Job::kSave, sight, [this, loser] {
      merge::save_tail(loser, data_dir_, progress_);
      // Return freed memory to the system. The merge job that follows needs as much memory, but
      // could not reuse this memory if its thread gets another malloc arena.
      ::malloc_trim(0);
    });
  }
}

void Merges::start_applying(const Sight& sight) {
  // Do not merge into the primary of a network split's minority side, because that primary's own
  // data may be replaced later.
  if (is_split_epoch(sight.forks.back().epoch)) return;
  const std::optional<Opener> open = opener_of_primary(sight);
  if (!open) return;
  stop_ = {};
  merge::Primary primary{server_at("the primary", sight.redis.settings(), stop_.get_token(), *open),
                         sight.forks, std::max<std::size_t>(sight.view.quorum_copies, 1) - 1,
                         settings_.keys};
  start(Job::kApply, sight, [this, primary = std::move(primary), last = failures_.exhausted()] {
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
      } catch (const merge::LastingFailure& failure) {
        return make_error(ErrorCode::kRefused, Fault::kSelf, failure.what());
      } catch (const std::exception& failure) {
        return system_fault(failure.what());
      }
    });
  } catch (const std::system_error& no_thread) {
    on_failure(sight.now, why_no_thread(no_thread));
  }
}

void Merges::collect(Instant now) {
  if (!thread_.valid()) return;
  const bool ended = has_ended(thread_);
  news_.on_merged(now, progress_.get().merged);
  if (!ended) return;
  const Outcome outcome = thread_.get();
  const bool saves = job_ == Job::kSave || job_ == Job::kSnapshot;
  const bool is_for_rejoin = saves && job_epoch_ == rejoin_.epoch && rejoin_.found != kNever;
  pending_ = !merge::pending_tails(data_dir_).empty();
  set_aside_.recount();
  if (is_for_rejoin && outcome.ok() && rejoin_.split) set_aside_.on_saved(*rejoin_.split);
  if (outcome.ok()) {
    failures_ = {};
    if (saves) custody_.on_saved(job_end_);
    if (is_for_rejoin) rejoin_.saved = now;
    return;
  }
  const bool lasting = outcome.error().code == ErrorCode::kRefused;
  if (lasting && is_for_rejoin && job_ == Job::kSave && !rejoin_.allowed) {
    return give_up_saving(now, outcome.error().message);
  }
  if (!stop_.stop_requested()) on_failure(now, outcome.error().message);
  if (!stop_.stop_requested() && is_for_rejoin && job_ == Job::kSnapshot) {
    rejoin_.stuck = last_error_;
    retry_at_ = retry_at_ + std::min(now - rejoin_.given_up, kSnapshotRetryMax);
  }
  progress_.update([&](merge::MergeReport& report) {
    if (!report.last.under_way()) return;
    report.last.stage = pending_ ? merge::Stage::kWaiting : merge::Stage::kNone;
    report.last.reason = outcome.error().message;
  });
}

void Merges::on_failure(Instant now, const std::string& why) {
  if (std::exchange(last_error_, why) != why || !failures_.any()) {
    log_warning("merge_delayed", {{"reason", why}});
  }
  const merge::MergeStatus last = progress_.get().last;
  failures_.add(last.stage == merge::Stage::kMerging ? last.keys - last.keys_left : 0);
  retry_at_ = now + failures_.pause();
}

}  // namespace azimuth
