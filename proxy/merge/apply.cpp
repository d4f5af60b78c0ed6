// Merges a tail file into the present primary (the winner). That file holds the unreplicated writes
// of a former primary (the loser). The fork is the point at which their histories diverged. A unit
// is a transaction or script with several writes. The spool is a copy of the winner's replication
// stream on disk.
#include "proxy/merge/apply.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>

#include "conf/key_patterns.h"
#include "conf/letters.h"
#include "health/merge/write_back.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/merge/losers_ledger.h"
#include "proxy/merge/save.h"
#include "proxy/merge/spool.h"
#include "proxy/merge/tail_file.h"
#include "proxy/merge/winner.h"

namespace azimuth::merge {
namespace {

// The limits of one batch. A batch runs as one transaction, which blocks the primary's clients. A
// batch may exceed these limits, because one key or one of the loser's transactions is never
// divided.
constexpr std::size_t kBatchKeysMax = 200;
constexpr std::size_t kBatchBytesMax = 512 * kKiB;
// Added to each write's size, to account for the time that Redis takes to run it.
constexpr std::size_t kBytesPerWrite = 256;
// The limits of one unit (a transaction or script). A larger unit would block the primary for about
// a second, so it goes to the conflict log.
constexpr std::size_t kUnitKeysMax = 120'000;
constexpr std::size_t kUnitBytesMax = 64 * kMiB;
// How long to wait for a quorum before other merges get their turn.
constexpr int kConfirmSeconds = 60;
constexpr std::int64_t kClocksAgreeMs = 100;

std::filesystem::path spool_path(std::filesystem::path tail) {
  return tail.replace_extension(".spool");
}

std::size_t weight_of(const Change& change) {
  std::size_t bytes = change.key.size();
  for (const Write& write : change.writes) {
    bytes += kBytesPerWrite + write.field.size() + (write.value ? write.value->size() : 0);
  }
  for (const KeyCommand& command : change.commands) bytes += command.text.size();
  return bytes;
}

// Makes the spare snapshot of the file `tail` a kept one if it is `needed`, and else deletes it.
void settle_spare_snapshot(std::filesystem::path tail, bool needed) {
  const std::filesystem::path spare = spare_snapshot_path(tail);
  if (!needed) std::filesystem::remove(spare);
  if (!std::filesystem::exists(spare)) return;
  std::filesystem::rename(spare, tail.replace_extension(".rdb"));
  drop_snapshots_before(tail);
}

class Applier {
 public:
  // Reads the whole file first, so that damage is found before anything is merged.
  Applier(const std::filesystem::path& file, const Primary& primary, Progress& progress)
      : data_dir_(file.parent_path()),
        spool_path_(spool_path(file)),
        primary_(primary),
        progress_(progress),
        reader_(file),
        split_(reader_.header().split),
        included_(is_included(split_, primary.forks)),
        next_(reader_.next()),
        touches_(Touches::of_winner(split_.id(), keys_by(primary.server))),
        planner_(touches_, marker_key(split_.id())),
        losers_(data_dir_, split_.id()),
        status_{Stage::kMerging, split_.id(), split_.end - split_.begin} {
    if (reader_.header().formerly_compared) losers_.set_formerly_compared(split_, primary.keys);
    TailReader keys(file);
    while (const std::optional<Change> change = keys.next()) {
      touches_.track(change->db, change->key);
      for (const Write& write : change->writes) {
        if (write.kind != Kind::kList || !write.value) continue;
        touches_.track_job(change->db, change->key, *write.value);
      }
      status_.keys_left = ++status_.keys;
    }
    // A unit that an earlier attempt put into the conflict log is not merged, even if its conflict
    // is gone.
    for (const auto& [unit, why] : losers_.units()) planner_.file(unit, why);
  }

  // Runs the merge. Returns "" on success, or else the reason why the remaining writes went to the
  // conflict log. Throws Failure if the caller should retry.
  std::string run(bool last_attempt) {
    publish();
    try {
      merge_all();
      return {};
    } catch (const Failure& failure) {
      if (!last_attempt && dynamic_cast<const LastingFailure*>(&failure) == nullptr) throw;
      set_rest_aside();
      doubt_additions();
      return failure.what();
    }
  }

  // Whether the conflict log and the primary's data show all that the loser has deleted.
  bool knows_deletions() const { return knows_deletions_; }

  // Waits for a quorum to hold the merged writes, and returns false on a timeout. The tail file
  // must be kept until a quorum has them. A failover before that could lose the merged writes. The
  // deposed primary would rescue only its own clients' writes, so this node would have to merge the
  // file again.
  bool confirm(bool last_attempt) {
    status_.stage = Stage::kConfirming;
    publish();
    if (!included_ && count(Verdict::kTaken) + count(Verdict::kMerged) == 0) return true;
    try {
      return is_replicated(primary_.server, primary_.forks.back().replid, split_, primary_.replicas,
                           kConfirmSeconds);
    } catch (const LastingFailure&) {
      // The primary has refused a command such as WAIT. Let the caller retry although the error
      // looks permanent, because a primary that has just stepped down gives such an error too.
      if (!last_attempt) throw;
      return true;  // this primary always refuses WAIT, so no confirmation will ever come
    }
  }

  void report(const std::string& failure) {
    account();
    progress_.update([&](MergeReport& report) {
      for (std::size_t i = 0; i < report.counts.size(); ++i) report.counts[i] += status_.counts[i];
      report.done += failure.empty() ? 1 : 0;
    });
    if (!failure.empty()) {
      return report_failure(progress_, status_.id, failure, data_dir_ / kLosersName);
    }
    log_event(warns_ ? LogLevel::kWarn : LogLevel::kInfo, "merge_done",
              {{"merge", status_.id},
               {"taken", count(Verdict::kTaken)},
               {"merged", count(Verdict::kMerged)},
               {"superseded", count(Verdict::kSuperseded)},
               {"set_aside", count(Verdict::kSetAside)},
               {"losers", losers_.lines()},
               {"ms", (clock_now() - began_).ms},
               {"replaced", status_.replaced},
               {"missing", status_.missing}});
    status_.stage = Stage::kDone;
    publish();
  }

 private:
  // Counts what all attempts have left in the conflict log, and records the tail's range for the
  // replicas that have inherited its writes. The merge is over, so a failure only gets logged.
  void account() {
    status_.missing = count(Verdict::kSetAside);
    warns_ = status_.missing != 0;
    try {
      const LosersTally tally = tally_losers(data_dir_, LosersLedger(data_dir_), status_.id);
      status_.replaced = tally.replaced;
      status_.missing = tally.open;
      warns_ = tally.warned != 0;
      record_inheritance(data_dir_, {{}, {{split_.replid, split_.begin, split_.end}}});
    } catch (const Failure& failure) {
      log_warning("conflicts_not_counted", {{"reason", failure.what()}});
    }
    publish();
  }

  void merge_all() {
    if (included_) {
      count(Verdict::kUnchanged) = std::exchange(status_.keys_left, 0);
      return;
    }
    const auto fork = is_from_files() ? split_.fork : fork_in(primary_.forks, split_);
    if (!fork)
      throw LastingFailure(
          "the cluster's history no longer includes the point where the histories diverge");
    Spool spool(spool_path_, primary_.forks, *fork);
    if (spool.notes().finished != 0) {
      status_.counts = spool.notes().counts;
      status_.keys_left = 0;
      return;
    }
    at_fork_ = *fork == split_.begin;
    Winner winner(primary_.server, primary_.forks.back().replid, split_, spool, touches_, planner_,
                  losers_);
    losers_.set_cache(winner.is_cache());
    merge_keys(winner);
    SpoolNotes notes = spool.notes();
    notes.finished = winner.offset();
    notes.counts = status_.counts;
    spool.set_notes(notes);
    if (at_fork_) tell_sessions({primary_.forks.back().epoch, notes.finished});
  }

  // Whether the cluster has begun a new history, by an election from files.
  bool is_from_files() const { return split_.evidence == Evidence::kUnplaced; }

  void merge_keys(Winner& winner) {
    const TailHeader& header = reader_.header();
    const bool lists_data = next_ && next_->maybe_same && header.doubtful_units == 0;
    const UnitId data_unit = lists_data ? next_->share.unit : 0;
    const bool scans = lists_data && !header.has_deletions;
    const auto others = scans ? winner.track_other_keys() : std::vector<OtherKey>();
    if (!is_from_files()) read_history(winner);
    knows_history_ = true;
    if (others) find_deletions(*others, data_unit);
    if (!others && data_unit != 0 && winner.has_tail()) planner_.file(data_unit, reason::kConflict);
    while (next_) {
      const std::size_t held = batch_.size();
      read_batch();
      if (data_unit != 0) {
        winner.compare(Items(batch_).subspan(held));
        settle(held);
      }
      if (const std::size_t whole = whole_units(); whole != 0) {
        winner.merge(Items(batch_).first(whole));
        settle(0);
      }
    }
    winner.catch_up();
    losers_.sync();
    if (!knows_deletions_)
      throw LastingFailure("the primary has keys that an unreplicated write may have deleted");
    if (primary_.keys && !winner.has_tail() && count(Verdict::kSetAside) != 0)
      throw LastingFailure(winner.why_no_tail());
    doubt_additions();
  }

  // `others` are the keys that only the winner has, if all of the loser's data is compared. The
  // loser has deleted those that the winner has not written since the fork, unless its data may be
  // older than the fork; `data_unit` is 0 then. A deletion may have shared a transaction with any
  // other write, so the whole unit counts as a conflict.
  void find_deletions(const std::vector<OtherKey>& others, UnitId data_unit) {
    for (const auto& [db, key, touch] : others) {
      if (sees_winners_writes_ && touch->written != 0) continue;
      if (!sees_winners_writes_ || data_unit == 0) return;
      planner_.file(data_unit, reason::kConflict);
      Change deletion;
      deletion.key = key;
      const std::string_view why = reason_to_withhold(deletion);
      losers_.add(db, key, split_.end,
                  {{Kind::kNone}, std::string(why.empty() ? reason::kConflict : why)}, data_unit);
      ++count(Verdict::kSetAside);
    }
    knows_deletions_ = true;
  }

  void read_history(Winner& winner) {
    const bool timed = reader_.header().timed;
    const bool by_time = winner.read_history(timed);
    sees_winners_writes_ = winner.has_tail();
    if (winner.has_tail()) may_have_merged_more_ = false;
    if (timed && !by_time && winner.has_tail()) {
      log_warning("merge_untimed", {{"merge", status_.id},
                                    {"reason", "the primary's writes have no time marks"},
                                    {"believed", "primary"}});
    }
    shift_ms_ = by_time ? clock_shift(winner.clock()) : 0;
  }

  void tell_sessions(Position at) {
    const std::vector<Position>& history = reader_.header().history;
    if (history.empty() || count(Verdict::kSetAside) != 0) return;
    progress_.update([&](MergeReport& report) { report.merged = {history, at, superseded_}; });
  }

  std::int64_t clock_shift(ClockSight::Ahead primary) const {
    if (std::abs(primary.by.ms) - primary.give_or_take.ms <= kClocksAgreeMs) return 0;
    log_warning("merge_clocks_differ",
                {{"merge", status_.id},
                 {"ahead_ms", -primary.by.ms},
                 {"believed", "primary"},
                 {"effect", "this side's times are corrected by that much"}});
    return primary.by.ms;
  }

  // Appends the next changes to what is left of the last batch.
  void read_batch() {
    std::size_t bytes = 0;
    for (std::size_t keys = 0; next_ && keys < kBatchKeysMax; ++keys, next_ = reader_.next()) {
      bytes += weight_of(*next_);
      if (keys != 0 && bytes > kBatchBytesMax) break;
      Change& change = batch_.emplace_back(Item{std::move(*next_)}).change;
      batch_bytes_ += weight_of(change);
      change.shift(shift_ms_);
      if (change.withheld.empty() && !planner_.was_merged(change))
        change.withheld = reason_to_withhold(change);
      if (!at_fork_ && change.withheld.empty()) losers_.take_pops(change);
    }
  }

  // Returns why `change` goes to the conflict log whatever the rules say, or "" if it may be
  // merged.
  std::string_view reason_to_withhold(const Change& change) const {
    if (primary_.keys && !selects(*primary_.keys, change.key)) return reason::kExcluded;
    if (knows_history_ && !sees_winners_writes_)
      return change.maybe_same ? reason::kUnverified : reason::kUnmerged;
    // Later writes are not merged without the ones in doubt, on which they may depend.
    const bool merges = primary_.keys && reader_.header().doubtful_units == 0;
    return merges ? std::string_view() : reason::kUnmerged;
  }

  // Returns how many items of the batch can be merged now. The remaining items begin a unit that is
  // not fully read yet. A unit that outgrows one transaction goes to the conflict log piece by
  // piece.
  std::size_t whole_units() {
    if (batch_.empty()) return 0;
    const UnitId first = batch_[0].change.share.unit, open = next_ ? next_->share.unit : 0;
    if (first == open && open != 0 &&
        (batch_.size() > kUnitKeysMax || batch_bytes_ > kUnitBytesMax)) {
      planner_.file(open, reason::kTooLarge);
      oversized_ = open;
    }
    if (first == oversized_) {
      for (Item& item : first_unit(batch_)) item.change.share.stands_alone = false;
    }
    if (open == 0 || open == oversized_) return batch_.size();
    const auto is_open = [&](const Item& item) { return item.change.share.unit == open; };
    return static_cast<std::size_t>(std::ranges::find_if(batch_, is_open) - batch_.begin());
  }

  // Counts the finished items from index `first` on, and removes them from the batch.
  void settle(std::size_t first) {
    const auto begin = batch_.begin() + static_cast<std::ptrdiff_t>(first);
    const auto is_done = [](const Item& item) { return item.done; };
    for (const Item& item : Items(batch_).subspan(first)) {
      if (!item.done) continue;
      --status_.keys_left;
      batch_bytes_ -= weight_of(item.change);
      ++count(item.plan.verdict);
      if (!item.plan.gives_nothing_up) superseded_.add(item.change.key);
    }
    batch_.erase(std::remove_if(begin, batch_.end(), is_done), batch_.end());
    publish();
  }

  void set_rest_aside() {
    if (!knows_history_) recall_earlier_attempts();
    do {
      read_batch();
      for (Item& item : batch_) {
        const Change& change = item.change;
        if (std::exchange(item.done, true)) continue;
        item.plan.verdict = planner_.was_merged(change) ? Verdict::kMerged : Verdict::kSetAside;
        if (item.plan.verdict == Verdict::kMerged) continue;
        if (change.share.unit != 0) planner_.file(change.share.unit, reason::kUnmerged);
        const UnitId unit = planner_.filed_with(change);
        losers_.add(change,
                    losses_of(change, unit != 0 ? planner_.filed_as(unit) : reason::kUnmerged),
                    unit);
      }
      settle(0);
    } while (next_);
    losers_.sync();
  }

  // Keeps `azimuth conflicts` from repeating an increment or a push that may have been merged by an
  // earlier attempt, or replicated (LosersLedger::may_be_in_data()).
  void doubt_additions() {
    const UnitId doubtful_units = reader_.header().doubtful_units;
    const bool may_be_merged = may_have_merged_more_ && !is_from_files();
    if (!may_be_merged && doubtful_units == 0) return;
    const auto is_doubted = [&](const Loser& loser) {
      const std::string& why = loser.loss.reason;
      if (why == reason::kUnmerged) return may_be_merged;
      const bool is_held = why == reason::kUnverified || why == reason::kQuorumListeners;
      return is_held && doubtful_units != 0 && loser.unit <= doubtful_units;
    };
    std::vector<WriteId> ids;
    const auto take = [&](const LoggedLine& line) {
      if (line.loser && is_doubted(*line.loser) && is_unsafe_to_repeat(line.loser->loss.write))
        ids.push_back(write_id(line));
    };
    LosersReader(data_dir_).each_line(take, '"' + status_.id + '"');
    record_settlement(data_dir_, Settlement::kRefused, ids);
  }

  // Learns from the spool file which changes earlier attempts have merged, so that these stay out
  // of the conflict log. Used when the primary's stream could not be read.
  void recall_earlier_attempts() {
    const std::optional<std::uint64_t> fork = fork_in(primary_.forks, split_);
    if (!fork) return;
    try {
      const Spool spool(spool_path_, primary_.forks, *fork);
      touches_.begin_in(spool.notes().first_db);
      spool.replay([&](const Words& words, std::uint64_t end) {
        if (has_rule(lower_case(words[0]))) touches_.add(words, end, kLatest);
      });
    } catch (const Failure&) {
      return;  // without the spool, every change goes to the conflict log
    }
  }

  std::uint64_t& count(Verdict verdict) {
    return status_.counts[static_cast<std::size_t>(verdict)];
  }

  void publish() {
    progress_.update([&](MergeReport& report) {
      report.last = status_;
      if (report.aof.id.empty() && reader_.header().is_exact_aof) report.aof = {status_.id, true};
      report.losers += losers_.added() - std::exchange(losers_published_, losers_.added());
    });
  }

  const Instant began_ = clock_now();
  const std::filesystem::path data_dir_, spool_path_;
  const Primary& primary_;
  Progress& progress_;
  TailReader reader_;
  const Split& split_;
  const bool included_;
  std::optional<Change> next_;
  std::vector<Item> batch_;
  std::size_t batch_bytes_ = 0;
  Touches touches_;
  BatchPlanner planner_;
  LosersFile losers_;
  std::uint64_t losers_published_ = 0;
  MergeStatus status_;
  bool warns_ = false;  // the merge has left writes that need an operator
  KeyFilter superseded_;
  // True if the saved writes begin exactly at the fork. Only then can list pops be merged by
  // position.
  bool at_fork_ = true;
  bool knows_history_ = false;
  bool knows_deletions_ = false;
  bool sees_winners_writes_ = false;  // the primary's backlog reaches back to the fork
  // An earlier attempt has run, and the primary's stream has not shown how far that attempt got.
  bool may_have_merged_more_ = std::filesystem::exists(spool_path_);
  std::int64_t shift_ms_ = 0;
  std::optional<UnitId> oversized_;
};

}  // namespace

void apply_tail(const std::filesystem::path& file, const Primary& primary, bool last_attempt,
                Progress& progress) {
  try {
    Applier applier(file, primary, progress);
    const std::string failure = applier.run(last_attempt);
    if (failure.empty() && !applier.confirm(last_attempt)) return;
    settle_spare_snapshot(file, !failure.empty() && !applier.knows_deletions());
    std::filesystem::remove(file);
    std::filesystem::remove(spool_path(file));
    applier.report(failure);
  } catch (const DamagedFile& damage) {
    const std::string kept = file.string() + ".damaged";
    settle_spare_snapshot(file, true);
    std::filesystem::rename(file, kept);
    std::filesystem::remove(spool_path(file));
    report_failure(progress, file.stem(), damage.what(), kept);
  }
}

}  // namespace azimuth::merge
