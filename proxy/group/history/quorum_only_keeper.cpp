#include "proxy/group/history/quorum_only_keeper.h"

#include <algorithm>
#include <format>
#include <sstream>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

// A write that appears in the stream so long after the last `quorum` request is taken for a direct
// client's. A slower script looks the same, which only leaves a doubt.
constexpr std::uint64_t kQuorumWriteRunsWithinMs = 3000;
constexpr const char* kQuorumOnlyNotSavedEvent = "quorum_only_not_saved";

}  // namespace

bool has_only_quorum_listeners(const Settings& settings) {
  const auto has = [&](Durability durability) {
    return std::ranges::any_of(settings.listen, [&](const auto& listener) {
      return listener.protocol != Protocol::kSentinel && listener.durability == durability;
    });
  };
  return has(Durability::kQuorum) && !has(Durability::kAsync);
}

QuorumOnlyKeeper::QuorumOnlyKeeper(const StateFile& directory, Leadership& leadership, Lease& lease)
    : leadership_(leadership),
      lease_(lease),
      file_(directory, saved::kQuorumOnly, kQuorumOnlyNotSavedEvent, Duration{}) {
  std::istringstream text(directory.read(saved::kQuorumOnly));
  history::Term term{.primary = leadership.core().settings.node};
  if (text >> term.epoch >> term.lineage >> unwatched_run_id_ &&
      term.lineage.size() == history::kLineageBytes)
    term_ = std::move(term);
}

void QuorumOnlyKeeper::lead(const GroupView& view) {
  const ConsensusState& core = leadership_.core();
  if (view.epoch != begin_.epoch) {
    begin_ = {view.epoch, 0};
    stage_ = core.knows_only_quorum(view.epoch) ? Stage::kOnlyQuorum : Stage::kSettled;
    stage_ == Stage::kOnlyQuorum ? lease_.async.close(view.epoch) : lease_.async.open(view.epoch);
    // An epoch that goes on after a restart needs no gate: the Renews of its lease tell the voters.
    if (term_ && term_->epoch == view.epoch) erase_term();
  }
  const Fork* const fork = core.fork_of(view.epoch);
  if (stage_ != Stage::kOnlyQuorum || term_ || !view.leader_ready || fork == nullptr) return;
  begin_.offset = fork->begin;
  writes_ = history::WriteWatch(begin_);
  term_ = {view.epoch, history::lineage_of(fork->replid), core.settings.node};
  file_.replace(std::format("{} {} {}\n", term_->epoch, term_->lineage, core.state.intact_run_id));
}

void QuorumOnlyKeeper::erase_term() {
  term_.reset();
  unwatched_run_id_.clear();
  file_.replace("none\n");
}

// Nobody has looked for direct clients of a Redis that has outlived its node. An operator may even
// have lifted its fence meanwhile.
void QuorumOnlyKeeper::judge_saved_term() {
  const LocalRedis& redis = leadership_.core().redis;
  if (unwatched_run_id_.empty() || !redis.alive || redis.run_id.empty()) return;
  if (std::exchange(unwatched_run_id_, {}) == redis.run_id) erase_term();
}

void QuorumOnlyKeeper::on_async(Instant now, std::uint64_t epoch, std::string_view cause) {
  if (stage_ != Stage::kOnlyQuorum || epoch != begin_.epoch) return;
  stage_ = Stage::kRecording;
  if (!defective(Defect::kAsyncUseUntold)) erase_term();
  leadership_.on_async_write(now, epoch);
  log_info("writes_without_quorum",
           {{"epoch", epoch},
            {"cause", cause},
            {"effect", "if this primary crashes, the history cannot rule out a lost write"}});
}

void QuorumOnlyKeeper::on_direct_client(Instant now) {
  on_async(now, begin_.epoch, "a client may be connected straight to Redis");
}

void QuorumOnlyKeeper::on_splits_allowed(Instant now) {
  on_async(now, begin_.epoch, "each side of a split may now take writes");
}

void QuorumOnlyKeeper::on_stream(std::uint64_t loop_ms, std::uint64_t offset,
                                 std::string_view bytes) {
  if (stage_ != Stage::kOnlyQuorum || !term_) return;
  const std::uint64_t awaited_ms = lease_.copies_awaited_ms.load();
  if (awaited_ms != 0 && loop_ms < awaited_ms + kQuorumWriteRunsWithinMs) return;
  writes_.on_stream(clock_now(), offset, bytes);
  if (!writes_.marks().empty())
    on_async(clock_now(), begin_.epoch,
             "Redis has run a write for which no client awaits a quorum");
}

std::optional<history::QuorumOnly> QuorumOnlyKeeper::on_round(std::uint64_t promised) {
  file_.poll();
  if (promised > begin_.epoch) stage_ = Stage::kSettled;
  const bool is_saved = !file_.pending() && !file_.failed();
  if (stage_ == Stage::kRecording && (is_saved || leadership_.core().has_told_async())) {
    stage_ = Stage::kSettled;
    lease_.async.open(begin_.epoch);
  }
  judge_saved_term();
  if (!term_ || promised <= term_->epoch || !unwatched_run_id_.empty()) return std::nullopt;
  history::QuorumOnly ended{*term_};
  term_.reset();
  return ended;
}

Instant QuorumOnlyKeeper::next_wakeup(Instant now) const {
  return stage_ == Stage::kRecording ? file_.next_wakeup(now) : kNever;
}

}  // namespace azimuth
