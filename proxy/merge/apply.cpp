#include "proxy/merge/apply.h"

#include <cstdlib>
#include <optional>
#include <string>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/merge/save.h"
#include "proxy/merge/spool.h"
#include "proxy/merge/tail_file.h"
#include "proxy/merge/winner.h"

namespace azimuth::merge {
namespace {

// A batch is one transaction, for which the primary's clients wait. A key is never split.
constexpr std::size_t kBatchKeysMax = 200;
constexpr std::size_t kBatchBytesMax = 512 * kKiB;
constexpr std::size_t kBytesPerWrite = 256;  // stands for its time in Redis
constexpr int kConfirmSeconds = 60;  // then other tails get their turn
constexpr std::int64_t kClocksAgreeMs = 100;

std::filesystem::path spool_path(std::filesystem::path tail) {
  return tail.replace_extension(".spool");
}

std::size_t weight_of(const Change& change) {
  std::size_t bytes = change.key.size();
  for (const Write& write : change.writes) {
    bytes += kBytesPerWrite + write.field.size() + (write.value ? write.value->size() : 0);
  }
  return bytes;
}

class Applier {
 public:
  // Reads the file once to its end, so that nothing of a damaged one is merged.
  Applier(const std::filesystem::path& file, const Primary& primary, Progress& progress)
      : data_dir_(file.parent_path()),
        spool_path_(spool_path(file)),
        primary_(primary),
        progress_(progress),
        reader_(file),
        split_(reader_.header().split),
        included_(is_included(split_, primary.forks)),
        next_(reader_.next()),
        touches_(Touches::of_winner(split_.id())),
        losers_(data_dir_, split_.id()),
        status_{Stage::kMerging, split_.id(), split_.end - split_.begin} {
    TailReader keys(file);
    while (const std::optional<Change> change = keys.next()) {
      touches_.track(change->db, change->key);
      status_.keys_left = ++status_.keys;
    }
  }

  // Returns why the tail was not merged; empty if it was.
  std::string run(bool last_attempt) {
    publish();
    try {
      merge_all();
      return {};
    } catch (const Failure& failure) {
      if (!last_attempt && dynamic_cast<const LastingFailure*>(&failure) == nullptr) throw;
      set_rest_aside();
      return failure.what();
    }
  }

  // Returns whether a quorum holds the tail's writes. Until then the file is needed: should the
  // primary be replaced, its own tail leaves these writes out.
  bool confirm(bool last_attempt) {
    status_.stage = Stage::kConfirming;
    publish();
    if (!included_ && count(Verdict::kTaken) + count(Verdict::kMerged) == 0) return true;
    try {
      return is_replicated(primary_.server, primary_.forks.back().replid, split_, primary_.replicas,
                           kConfirmSeconds);
    } catch (const LastingFailure&) {
      if (!last_attempt) throw;  // a primary that has just stepped down refuses WAIT, too
      return true;               // this one always does, so nobody will ever know more
    }
  }

  void report(const std::string& failure) {
    progress_.update([&](MergeReport& report) {
      for (std::size_t i = 0; i < report.counts.size(); ++i) report.counts[i] += status_.counts[i];
      report.done += failure.empty() ? 1 : 0;
    });
    if (!failure.empty()) {
      return report_failure(progress_, status_.id, failure, data_dir_ / kLosersName);
    }
    log_info("merge_done", {{"merge", status_.id},
                            {"taken", count(Verdict::kTaken)},
                            {"merged", count(Verdict::kMerged)},
                            {"superseded", count(Verdict::kSuperseded)},
                            {"set_aside", count(Verdict::kSetAside)},
                            {"losers", losers_.added()},
                            {"ms", (clock_now() - began_).ms}});
    status_.stage = Stage::kDone;
    publish();
  }

 private:
  void merge_all() {
    if (included_) {
      count(Verdict::kUnchanged) = std::exchange(status_.keys_left, 0);
      return;
    }
    const std::optional<std::uint64_t> fork = fork_in(primary_.forks, split_);
    if (!fork) throw LastingFailure("the group's history no longer leads through the fork");
    Spool spool(spool_path_, primary_.forks, *fork);
    if (spool.notes().finished != 0) {
      status_.counts = spool.notes().counts;
      status_.keys_left = 0;
      return;
    }
    Winner winner(primary_.server, primary_.forks.back().replid, split_, spool, touches_, losers_);
    merge_keys(winner, *fork == split_.begin);
    SpoolNotes notes = spool.notes();
    notes.finished = winner.offset();
    notes.counts = status_.counts;
    spool.set_notes(notes);
    if (*fork == split_.begin) tell_sessions({primary_.forks.back().epoch, notes.finished});
  }

  // Pops are carried over by position, which takes a tail that begins `at_fork`.
  void merge_keys(Winner& winner, bool at_fork) {
    const bool timed = reader_.header().timed;
    const bool by_time = winner.read_history(timed);
    if (timed && !by_time && winner.has_tail()) {
      log_warning("merge_untimed", {{"merge", status_.id},
                                    {"reason", "the primary's writes have no time marks"},
                                    {"believed", "primary"}});
    }
    const std::int64_t shift_ms = by_time ? clock_shift(winner.clock()) : 0;
    while (next_batch()) {
      for (Item& item : batch_) {
        item.change.shift(shift_ms);
        if (!at_fork) item.change.did.left.taken = item.change.did.right.taken = 0;
      }
      winner.merge(batch_);
    }
    winner.catch_up();
    losers_.sync();
    if (!winner.has_tail() && count(Verdict::kSetAside) != 0) {
      throw LastingFailure(
          "the primary's backlog no longer reaches the fork; raise cluster.backlog_outage_ms and "
          "backlog_bytes_max to merge after longer splits");
    }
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

  // Counts the batch that is done and reads the next one. Returns false at the end.
  bool next_batch() {
    for (const Item& item : batch_) {
      ++count(item.plan.verdict);
      if (!item.plan.gives_nothing_up) superseded_.add(item.change.key);
    }
    status_.keys_left -= batch_.size();
    batch_.clear();
    publish();
    for (std::size_t bytes = 0; next_ && batch_.size() < kBatchKeysMax; next_ = reader_.next()) {
      bytes += weight_of(*next_);
      if (!batch_.empty() && (bytes > kBatchBytesMax || next_->db != batch_[0].change.db)) break;
      batch_.push_back({std::move(*next_)});
    }
    return !batch_.empty();
  }

  void set_rest_aside() {
    do {
      for (Item& item : batch_) {
        const Change& change = item.change;
        if (item.done || touches_.track(change.db, change.key).merged) continue;
        item.plan.verdict = Verdict::kSetAside;
        losers_.add(change, losses_of(change, reason::kUnmerged));
      }
    } while (next_batch());
    losers_.sync();
  }

  std::uint64_t& count(Verdict verdict) {
    return status_.counts[static_cast<std::size_t>(verdict)];
  }

  void publish() {
    progress_.update([&](MergeReport& report) {
      report.last = status_;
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
  Touches touches_;
  LosersFile losers_;
  std::uint64_t losers_published_ = 0;
  MergeStatus status_;
  KeyFilter superseded_;
};

}  // namespace

void apply_tail(const std::filesystem::path& file, const Primary& primary, bool last_attempt,
                Progress& progress) {
  try {
    Applier applier(file, primary, progress);
    const std::string failure = applier.run(last_attempt);
    if (failure.empty() && !applier.confirm(last_attempt)) return;
    std::filesystem::remove(file);
    std::filesystem::remove(spool_path(file));
    applier.report(failure);
  } catch (const DamagedFile& damage) {
    const std::string kept = file.string() + ".damaged";
    std::filesystem::rename(file, kept);
    std::filesystem::remove(spool_path(file));
    report_failure(progress, file.stem(), damage.what(), kept);
  }
}

}  // namespace azimuth::merge
