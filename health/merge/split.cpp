// Finds the tail: the writes of a former primary (the loser) that the present primary lacks. The
// fork is the replication offset at which their histories diverged. A fork table lists each epoch's
// replication id and first offset.
#include "health/merge/split.h"

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/leadership/loaded_data.h"
#include "health/merge/command.h"
#include "health/redis/stream_ping.h"

namespace azimuth::merge {
namespace {

// Returns the offset at which the data would end without a final checkpoint. `end` is the real end,
// under the replication id `replid`. If the last command did not store a checkpoint, the result is
// `end`. The command is recognized by its length, because a Redis that has loaded a snapshot has no
// backlog to read.
std::uint64_t before_checkpoint(const LocalRedis& redis, const std::string& replid,
                                std::uint64_t end) {
  for (const Checkpoint& each : redis.checkpoints) {
    const std::string text = to_text(each);
    const auto fills = [&](const Command& stores, int database) {
      const std::uint64_t rest = end - each.offset - encode(stores).size();
      const std::uint64_t select = encode({"SELECT", std::to_string(database)}).size();
      return rest == 0 || rest == kStreamPingBytes || rest == select ||
             rest == select + kStreamPingBytes;
    };
    // The length of SELECT depends on whether the key's database has one digit or two.
    const Command key = set_checkpoint_key(text);
    if (each.replid == replid && (fills(load_checkpoint_library(text), 0) || fills(key, 1) ||
                                  fills(key, kCheckpointDatabaseMax))) {
      return each.offset;
    }
  }
  return end;
}

// Whether `redis` holds a client's write beyond the offset `fork`. Its data ends at the offset
// `end` of `replid`. One PING and one checkpoint after `fork` do not count as writes.
bool writes_beyond(std::uint64_t fork, const LocalRedis& redis, const std::string& replid,
                   std::uint64_t end) {
  const auto is_at_fork = [&](std::uint64_t at) {
    return at >= fork && at - fork <= kStreamPingBytes;
  };
  return end > fork && !is_at_fork(end) && !is_at_fork(before_checkpoint(redis, replid, end));
}

Position place_in(const std::vector<Fork>& history, const std::string& replid,
                  std::uint64_t offset) {
  return position_of(history, replid, offset, {}, -1).value_or(Position{});
}

// Determines the replication id and end offset of the data in `redis`, and the evidence for them.
std::optional<Split> place_data(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign) {
  const Fork led = reign.forks.empty() ? Fork{} : reign.forks.back();
  const auto ends_at = [&](std::uint64_t end, Evidence evidence) {
    return Split{.epoch = led.epoch, .replid = led.replid, .end = end, .evidence = evidence};
  };
  if (led.epoch != 0 && redis.replid == led.replid)
    return ends_at(redis.offset, Evidence::kProcess);
  if (const std::uint64_t epoch = epoch_of(forks, redis.replid); epoch != 0) {
    return Split{.epoch = epoch, .replid = redis.replid, .end = redis.offset};
  }
  if (led.epoch == 0) return std::nullopt;
  const LoadedData data = loaded_data({}, redis, reign.forks);
  // Only an AOF can show the writes that have left a Redis empty.
  if (redis.empty && !(data.from_aof && data.checkpoint.replid == led.replid)) return std::nullopt;
  if (data.source == LoadedData::Source::kSnapshot) {
    if (data.replid == led.replid) return ends_at(data.offset, Evidence::kSnapshot);
    if (reach_of(forks, data.replid) >= data.offset) return std::nullopt;
    return ends_at(0, Evidence::kNone);
  }
  return ends_at(data.checkpoint.replid == led.replid ? data.checkpoint.offset : 0, Evidence::kLog);
}

// Sets `split.fork` to where the loser's history diverges from `forks`, and `split.begin` to the
// first offset that this node must merge. Returns false if they cannot be determined.
bool place_fork(Split& split, const std::vector<Fork>& forks, const Reign& reign) {
  if (const auto reach = reach_of(forks, split.replid)) {
    split.shared_replid = split.replid;
    split.shared_end = split.end;
    split.begin = split.fork = *reach;
    return true;
  }
  std::uint64_t kept = UINT64_MAX, left = UINT64_MAX;
  for (auto own = reign.forks.rbegin(); own != reign.forks.rend(); ++own) {
    if (own->epoch >= reign.since) kept = std::min(kept, own->begin);
    if (const auto reach = reach_of(forks, own->replid)) {
      split.shared_replid = own->replid;
      split.shared_end = left;
      split.fork = std::min(left, *reach);
      split.begin = std::max(split.fork, kept);
      return true;
    }
    left = std::min(left, own->begin);
  }
  // The two fork tables have no replication id in common, which happens after many elections. If
  // the loser's last epochs began without a majority, take their start as the fork. Their writes
  // can then at least go to the conflict log.
  for (auto own = reign.forks.rbegin(); own != reign.forks.rend(); ++own) {
    if (!is_split_epoch(own->epoch)) break;
    split.begin = split.fork = own->begin;
  }
  return is_split_epoch(split.epoch);
}

// Whether data without a position can still be this group's, because its file gives none: a log, or
// a snapshot that a restarted Redis has saved under its own id.
bool is_groups(const LoadedData& data, const LocalRedis& redis, const GroupState& state,
               const std::vector<Fork>& history) {
  const bool is_foreign =
      !redis.checkpoints.empty() &&
      std::ranges::count(redis.checkpoints, state.founding, &Checkpoint::founding) == 0;
  if (is_foreign || history.empty()) return false;
  // A replica takes no writes, and any earlier ones were saved before it became a replica.
  return data.source == LoadedData::Source::kLog ||
         (data.fresh && (!data.written || !redis.master));
}

// Describes a member's data in terms of `history`, the fork table that the member knew before the
// cluster began a new table.
struct OldData {
  const std::vector<Fork>& history;
  const LocalRedis& redis;
  const LoadedData& data;
  const Split& held;  // the data ends at the offset `held.begin` of `held.replid`
  bool has_position;  // if false, `held` gives only the data's last checkpoint
  bool led;
};

// Whether `old` may hold writes that the first primary of the new fork table lacked. `origin` says
// how much that primary held.
bool exceeds(const OldData& old, const Origin& origin, const GroupState& state) {
  const auto& [history, redis, data, held, has_position, led] = old;
  const Position checkpoint = place_in(history, data.checkpoint.replid, data.checkpoint.offset);
  if (!has_position) {
    if (led)
      return !data.fresh || origin.replid != history.back().replid || checkpoint >= origin.known;
    if (data.fresh || data.log == LoadedData::Log::kNone) return checkpoint > origin.known;
    const Position at_most =
        std::min(state.members.checkpoints_from, {history.back().epoch, UINT64_MAX});
    return checkpoint > origin.known || at_most > origin.at_best();
  }
  if (led && epoch_of(history, origin.replid) == 0) return true;
  if (held.replid != origin.replid)
    return place_in(history, held.replid, held.begin - std::min(held.begin, kStreamPingBytes)) >
           origin.known;
  // Compare a restarted replica by its checkpoint, not by its snapshot's offset. Pings advance that
  // offset too, so the replica could seem to be ahead without holding any further write.
  if (!led && data.fresh && !data.same_process) return checkpoint > origin.known;
  return writes_beyond(origin.known.offset, redis, held.replid, held.begin);
}

std::string text_of(const std::vector<Fork>& forks, const auto&... fields) {
  RecordWriter write;
  write(fields...);
  for (const Fork& fork : forks) write(fork.epoch, fork.replid, fork.begin);
  return encode(write.record);
}

bool read_text(std::string_view text, std::vector<Fork>& forks, auto&... fields) {
  Words record;
  if (parse_command(text, record) != text.size()) return false;
  RecordReader read(record);
  read(fields...);
  while (!read.at_end()) {
    Fork& fork = forks.emplace_back();
    read(fork.epoch, fork.replid, fork.begin);
  }
  return read.ok();
}

}  // namespace

std::optional<std::uint64_t> reach_of(const std::vector<Fork>& forks, const std::string& replid) {
  const std::uint64_t epoch = epoch_of(forks, replid);
  if (epoch == 0) return std::nullopt;
  std::uint64_t reach = UINT64_MAX;
  for (const Fork& fork : forks) {
    if (fork.epoch > epoch) reach = std::min(reach, fork.begin);
  }
  return reach;
}

std::optional<Split> find_split(const std::vector<Fork>& forks, const LocalRedis& redis,
                                const Reign& reign) {
  std::optional<Split> split = redis.master ? place_data(forks, redis, reign) : std::nullopt;
  if (!split || !place_fork(*split, forks, reign)) return std::nullopt;
  split->saved = reign.saved_before;
  split->begin = std::max(split->begin, reign.saved_before);
  if (split->evidence == Evidence::kProcess
          ? split->end > split->begin
          : writes_beyond(split->begin, redis, split->replid, split->end)) {
    return split;
  }
  // This primary accepted no writes itself. But it may have replicated writes from an earlier
  // primary that the cluster lacks, and these must still go to the conflict log.
  const bool is_unsaved = split->end == split->begin && split->end > reign.saved_before;
  if (is_unsaved && split->inherits() && split->evidence == Evidence::kProcess) return split;
  if (split->evidence < Evidence::kLog || split->begin == UINT64_MAX) return std::nullopt;
  split->end = split->begin;
  split->evidence = Evidence::kNone;
  return split;
}

std::optional<Split> find_unshared(const std::vector<Fork>& forks, const LocalRedis& redis,
                                   const GroupState& state, const Reign& reign, const Past& past) {
  // Neither an offset nor a checkpoint says what a changed file holds.
  if (redis.files_changed && !redis.empty) {
    return Split{.replid = std::string(kChangedPrefix) + redis.run_id,
                 .evidence = Evidence::kUnplaced};
  }
  if (std::optional<Split> tail = find_split(forks, redis, reign)) return tail;
  if (!redis.master && reign.saved > reign.saved_before) return std::nullopt;
  const std::vector<Fork>& history = reign.forks.empty() ? past.history : reign.forks;
  const auto is_known = [&](const std::string& replid) {
    return epoch_of(forks, replid) != 0 || epoch_of(history, replid) != 0;
  };
  std::optional<Split> unplaced;
  if (!redis.empty) unplaced = {.replid = redis.run_id, .evidence = Evidence::kUnplaced};

  const LoadedData data =
      loaded_data(state, redis, epoch_of(forks, redis.replid) != 0 ? forks : history);
  const bool has_position = is_known(data.replid);
  Split held{.replid = data.replid, .begin = data.offset, .end = data.offset};
  if (!has_position) {
    // Data that is not this group's must be saved as `unplaced`, unless Redis is a replica, which
    // only holds a copy of some primary's data. A parked Redis holds its own file.
    if (redis.empty || !is_groups(data, redis, state, history))
      return redis.master || data.parked ? unplaced : std::nullopt;
    // Any number of writes may follow a stale checkpoint, even beyond the fork. So the data must be
    // saved if the cluster has left this member's history, in whichever epoch.
    const bool is_stale = data.log != LoadedData::Log::kNone && !data.fresh;
    Split left{.replid = history.back().replid};
    if (is_stale && place_fork(left, forks, {history}) && left.fork != UINT64_MAX) return unplaced;
    // A snapshot keeps counting the stream's offsets under another id.
    const std::uint64_t end = std::max(data.checkpoint.offset, data.offset);
    held = {.replid = data.checkpoint.replid, .begin = end, .end = end};
  } else if (redis.master) {
    held.end = redis.offset;
  }

  const bool led = redis.master && !reign.forks.empty();
  held.fork = held.begin;
  if (Split shared = held; is_known(held.replid) && place_fork(shared, forks, {history})) {
    const std::uint64_t fork = std::max(shared.fork, reign.saved_before);
    if (writes_beyond(fork, redis, held.replid, held.begin)) held.fork = fork;
  } else if (const Origin& origin = past.origin; !origin.follows(history)) {
    if (led) return unplaced;  // A former primary may have writes that it never replicated.
  } else if (origin.known != Origin::kRestored &&
             exceeds({history, redis, data, held, has_position, led}, origin, state)) {
    if (unplaced && has_position && held.replid == origin.replid) {
      unplaced->shared_replid = held.replid;
      unplaced->fork = origin.known.offset;
      unplaced->shared_end = held.end;
    }
    return unplaced;
  }
  held.evidence = Evidence::kCopied;
  return held.fork < held.end ? std::optional(held) : std::nullopt;
}

Origin origin_of(std::uint64_t epoch, const std::vector<Fork>& history, const LocalRedis& redis,
                 const GroupState& state) {
  if (state.restoring) return {epoch, {}, Origin::kRestored};
  // If the cluster writes no checkpoints, it is unknown how far the AOF reaches. The exception is a
  // primary that shut down cleanly (`rested`): its AOF holds all writes of its epoch.
  const LoadedData data = loaded_data(state, redis, history);
  const bool rested = data.log == LoadedData::Log::kFilled && !history.empty() &&
                      history.back().epoch == state.rested && !redis.files_changed;
  if (rested && state.members.checkpoints_from == kNoLimit)
    return {epoch, history.back().replid, {state.rested, UINT64_MAX}, true};
  // Otherwise a stale checkpoint shows that the file is older than the shutdown.
  const Checkpoint& last = data.checkpoint;
  return {epoch, last.replid, place_in(history, last.replid, last.offset), rested && data.fresh};
}

std::optional<std::uint64_t> fork_in(const std::vector<Fork>& forks, const Split& split) {
  if (const auto reach = reach_of(forks, split.replid)) {
    return *reach <= split.begin ? reach : std::nullopt;
  }
  const auto reach = reach_of(forks, split.shared_replid);
  // Since the tail was saved, the cluster may have elected a primary that had more of the shared
  // replication stream. Its history may then include the tail's first writes. Return nothing in
  // that case, so that they are not applied twice.
  if (!reach || std::min(*reach, split.shared_end) > split.begin) return std::nullopt;
  return std::min(*reach, split.shared_end);
}

bool is_included(const Split& split, const std::vector<Fork>& forks) {
  // An AOF gives only a lower bound for the tail's end.
  if (split.evidence >= Evidence::kLog) return false;
  return !fork_in(forks, split) && reach_of(forks, split.replid) >= split.end;
}

// --- custody -------------------------------------------------------------------------------------

std::string to_text(const Reign& reign) {
  return text_of(reign.forks, reign.since, reign.saved, reign.saved_before);
}

std::optional<Reign> reign_from(std::string_view text) {
  Reign reign;
  const bool ok = read_text(text, reign.forks, reign.since, reign.saved, reign.saved_before);
  return ok ? std::optional(reign) : std::nullopt;
}

// Encodes `past`. The text begins with the word "past", which distinguishes it from the messages of
// news.h. The two zeros replace two AOF sizes, which azimuth 0.4.0 stored and still expects. In
// that release `ended` had another meaning, so past_from() discards `ended` if it finds a real
// size.
std::string to_text(const Past& past) {
  const auto& [history, origin, ended] = past;
  return text_of(history, std::string("past"), origin.epoch, origin.replid, origin.known,
                 origin.at_best(), ended.replid, ended.offset, 0, 0);
}

std::optional<Past> past_from(std::string_view text) {
  Past past;
  auto& [history, origin, ended] = past;
  std::string title;
  Position second;
  std::uint64_t aof_bytes = 0, base_bytes = 0;
  const bool ok = read_text(text, history, title, origin.epoch, origin.replid, origin.known, second,
                            ended.replid, ended.offset, aof_bytes, base_bytes);
  origin.rested = second.offset == UINT64_MAX;
  if (aof_bytes != 0) ended = {};
  return ok && title == "past" ? std::optional(past) : std::nullopt;
}

void Custody::observe(const std::vector<Fork>& forks, const std::string& leader,
                      const ReplidOf& replid_of) {
  const Fork& last = forks.back();
  if (!leader.empty() && !keepers_.contains(last.epoch)) {
    keepers_.emplace(last.epoch, Keeper{leader, last.replid});
    std::erase_if(keepers_, [&](const auto& keeper) {
      return std::ranges::count(forks, keeper.first, &Fork::epoch) == 0;
    });
  }
  for (auto& [epoch, keeper] : keepers_) {
    if (!keeper.heir.empty()) continue;
    const std::uint64_t reach = reach_of(forks, keeper.replid).value_or(UINT64_MAX);
    if (!is_split_epoch(last.epoch)) keeper.saves_from = std::min(keeper.saves_from, reach);
    // Check whether the former leader now replicates from a later primary. An unchanged replication
    // id does not count even if it belongs to a later epoch: the same Redis was just elected again.
    const std::string_view now = replid_of(keeper.node);
    const bool follows = now != keeper.replid && epoch_of(forks, now) > epoch;
    if (follows && reach <= keeper.saves_from) keeper.heir = now;
  }
}

void Custody::on_lead(const std::vector<Fork>& forks) {
  if (reign_.forks.empty() || reign_.forks.back().replid != forks.back().replid) {
    // This node leads under a new replication id. If its Redis continues the old history, it still
    // holds the writes that were saved for an earlier merge. Keep `saved` then, so that those
    // writes are not merged twice.
    const bool goes_on = !reign_.forks.empty() && reign_.saved <= forks.back().begin &&
                         epoch_of(forks, reign_.forks.back().replid) != 0;
    const std::uint64_t saved = goes_on ? reign_.saved : 0;
    reign_ = {forks, forks.back().epoch, saved, saved};
  } else if (reign_.forks.back() != forks.back()) {
    // The same Redis leads again in a new epoch. Append that epoch and keep the older ones, since
    // another primary's history may diverge in one of them.
    reign_.saved_before = reign_.saved;
    if (reign_.forks.size() >= 2 * kForksMax) reign_.forks.pop_back();
    reign_.forks.push_back(forks.back());
  }
  for (auto fork = reign_.forks.rbegin(); fork != reign_.forks.rend(); ++fork) {
    if (fork->epoch >= reign_.since) continue;
    if (fork->replid != forks.back().replid && !has_passed_on(fork->epoch)) break;
    reign_.since = fork->epoch;
  }
}

bool Custody::has_passed_on(std::uint64_t epoch) const {
  const auto found = keepers_.find(epoch);
  return found != keepers_.end() && epoch_of(reign_.forks, found->second.heir) > epoch;
}

}  // namespace azimuth::merge
