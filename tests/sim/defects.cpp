#include "tests/sim/defects.h"

#include <array>
#include <cstdio>
#include <string_view>

#include "tests/sim/defect_switch.h"
#include "tests/sim/run.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {

namespace {

// A defect must be caught within so many runs of its scenario.
constexpr std::uint64_t kRunsMost = 100;

struct Row {
  Defect defect;
  const char* name;
  const char* scenario;  // or a mode
  std::uint64_t first;   // the seed that last caught it, so that there is nothing to look for
  bool stateful = false;
};

constexpr auto kRows = std::to_array<Row>({
    {Defect::kPromiseNotSaved, "promise_not_saved", "leader_dies", 1},
    {Defect::kLineagesCompared, "lineages_compared", "longer_history_of_an_old_epoch", 1},
    {Defect::kLeaseFromReply, "lease_from_reply", "grants_wait_in_the_socket", 1},
    {Defect::kVoteDuringLease, "vote_during_lease", "one_does_not_hear_the_leader", 1},
    {Defect::kNoWaitAfterBoot, "no_wait_after_boot", "one_is_deaf_and_one_restarts", 1},
    {Defect::kIntactIgnored, "intact_ignored", "one_lags_and_one_forgets", 1},
    {Defect::kLowestWins, "lowest_wins", "one_lags", 1},
    {Defect::kAnyDiskWins, "any_disk_wins", "emptied_and_stopped", 4},
    {Defect::kEmptyIsLost, "empty_is_lost", "emptied_and_stopped", 1},
    {Defect::kAnyLeaderAofWins, "any_leader_aof_wins", "leader_has_not_rewritten", 1},
    {Defect::kAnyLeaderAofWins, "older_leader_aof_wins", "leader_gets_an_older_file", 1},
    {Defect::kRestedSnapshotWins, "rested_snapshot_wins", "leader_is_killed_before_it_saves", 1},
    {Defect::kCheckpointsIgnored, "checkpoints_ignored", "leaders_file_is_shorter", 1},
    {Defect::kUncoveredIsSafe, "uncovered_is_safe", "checkpoint_is_late", 1},
    {Defect::kQuorumUseUnsaved, "quorum_use_unsaved", "first_quorum_write_is_the_last", 100},
    {Defect::kAnyAofIsSynced, "any_aof_is_synced", "unsynced_files_are_not_enough", 1},
    {Defect::kAnyCheckpointTrusted, "any_checkpoint_trusted", "crash_without_checkpoints", 1},
    {Defect::kForceNamesLastLeader, "force_names_last_leader", "advice_is_followed", 1},
    {Defect::kReadersForgotten, "readers_forgotten", "voters_return_before_the_reader", 1},
    {Defect::kBehindStillCounted, "behind_still_counted", "silent_one_is_heard_again", 100},
    {Defect::kOwnLeaseCounted, "own_lease_counted", "lease_is_lowered", 1},
    {Defect::kAnyLeaderFollowed, "any_leader_followed", "founder_is_put_back", 1},
    {Defect::kFormerIdAdopted, "former_id_adopted", "removed_one_gets_other_data", 1},
    {Defect::kAnyFullSync, "any_full_sync", "redis_restarts_empty", 4},
    {Defect::kPromiseToAnyone, "promise_to_anyone", "two_coordinators", 1},
    {Defect::kFenceLiftedEarly, "fence_lifted_early", "leader_dies", 1},
    {Defect::kAmnesiacVotes, "amnesiac_votes", "disk_is_lost_after_a_promise", 1},
    {Defect::kTwoVotersAtOnce, "two_voters_at_once", "two_join", 4},
    {Defect::kHandOverWithoutTarget, "hand_over_without_target", "hand_overs", 3},
    {Defect::kTwoVotersAtOnce, "two_removed_at_once", "two_are_taken_out", 1},
    {Defect::kRemovedVoterCounts, "removed_voter_counts", "one_is_taken_out", 1},
    {Defect::kRemovalAnsweredEarly, "removal_answered_early", "removal_dies_with_its_leader", 1},
    {Defect::kQuorumByOwnView, "quorum_by_own_view", "two_want_no_vote_any_more", 100},
    {Defect::kAllAcksCount, "all_acks_count", "beside_one_that_does_not_vote", 1},
    {Defect::kWriteAfterLease, "write_after_lease", "leader_is_cut_off", 1},
    {Defect::kEpochsCompared, "epochs_compared", "leader_is_cut_off", 2},
    {Defect::kTapOfAnotherProcess, "tap_of_another_process", "replicas_restart", 27},
    {Defect::kTooFewDirect, "too_few_direct", "one_of_the_direct_dies", 1},
    {Defect::kOwnSource, "own_source", "neighbours", 1},
    {Defect::kBehindFeeds, "behind_feeds", "source_lags", 100},
    {Defect::kFloorLostAtReconnect, "floor_lost_at_reconnect", "sessions_move_to_one_that_lags", 15},
    {Defect::kSplitOutranks, "split_outranks", "three_sides", 2},
    {Defect::kMostWritesWin, "most_writes_win", "two_against_two", 3},
    {Defect::kSidesShareEpoch, "sides_share_epoch", "three_sides", 1},
    {Defect::kSplitOverwrites, "split_overwrites", "one_changes_sides", 3},
    {Defect::kQuorumInSplit, "quorum_in_split", "two_against_two", 1},
    {Defect::kConfigNotSaved, "config_not_saved", "users_and_restarts", 100},
    {Defect::kConfigAnsweredEarly, "config_answered_early", "user_is_on_one_disk", 1},
    {Defect::kConfigNotGathered, "config_not_gathered", "one_lacks_a_user", 1},
    {Defect::kConfigNotRestored, "config_not_restored", "users_and_restarts", 100},
    {Defect::kReadsWithOldUsers, "reads_with_old_users", "one_lacks_a_user", 1},
    {Defect::kDriftIgnored, "drift_ignored", "user_is_changed_directly", 3},
    {Defect::kReadBeforeTag, "read_before_tag", "reads_alternate", 7},
    {Defect::kTagIgnored, "tag_ignored", "reads_next_door", 3},
    {Defect::kFloorNotShared, "floor_not_shared", "following", 100},
    {Defect::kBystanderTold, "bystander_told", "announced_writes_are_lost", 1},
    {Defect::kNodeFloorIgnored, "node_floor_ignored", "replicas_are_slow", 3},
    {Defect::kLossNotTold, "loss_not_told", "following", 2},
    {Defect::kFarReadUntagged, "far_read_untagged", "reads_alternate", 12},
    {Defect::kLostLinkRepeats, "lost_link_repeats", "cluster", 3},
    {Defect::kHalfReplyKept, "half_reply_kept", "single", 1},
    {Defect::kUncertainAsUnsent, "uncertain_as_unsent", "single", 3},
    {Defect::kSentBehindFirstTransaction, "sent_behind_first_transaction", "exec_is_renamed", 1},
    {Defect::kTransactionRepeated, "transaction_repeated", "shared_transaction_is_lost", 1},
    {Defect::kOutputUnbounded, "output_unbounded", "single", 225},
    {Defect::kSentCallRepeats, "sent_call_repeats", "shards", 1},
    {Defect::kQueuedCountKept, "queued_count_kept", "shards", 3},
    {Defect::kAskingAnswered, "asking_answered", "shards", 100},
    {Defect::kReplicaAsCurrent, "replica_as_current", "shards", 1},
    {Defect::kOvertakingReadKept, "overtaking_read_kept", "read_passes_redirected_transaction", 1},
    {Defect::kLoginBehindOthers, "login_behind_others", "single", 30, true},
    {Defect::kLoginAmongPushes, "login_among_pushes", "login_fails_behind_a_push", 1},
    {Defect::kRepeatedAsAnother, "repeated_as_another", "single", 100, true},
    {Defect::kRunsBehindUncertain, "runs_behind_uncertain", "single", 100, true},
    {Defect::kQuestionRepeatedBare, "question_repeated_bare", "single", 1, true},
    {Defect::kSubscribedTooLate, "subscribed_too_late", "subscribers_are_late", 8},
    {Defect::kSubscribedTooEarly, "subscribed_too_early", "switchovers_go_unnoticed", 1},
    {Defect::kSubscribeOvertaken, "subscribe_overtaken", "waiters_in_a_cluster", 1},
    {Defect::kConfirmationIgnored, "confirmation_ignored", "waiters_in_a_cluster", 1},
    {Defect::kTimeoutAnew, "timeout_anew", "switchovers_go_unnoticed", 1},
    {Defect::kDollarAnew, "dollar_anew", "habits_outlive_a_failover", 1},
    {Defect::kQueuedForgotten, "queued_forgotten", "switchovers_go_unnoticed", 1},
    {Defect::kWatchForgotten, "watch_forgotten", "switchovers_go_unnoticed", 1},
    {Defect::kCacheKept, "cache_kept", "switchovers_go_unnoticed", 2},
    {Defect::kCursorBelieved, "cursor_believed", "switchovers_go_unnoticed", 1},
    {Defect::kSourceUsersDropped, "source_users_dropped", "first_primary_dies", 1},
    {Defect::kRestoreNotCounted, "restore_not_counted", "primary_moves_during_restore", 100},
    {Defect::kFoundNotResealed, "found_not_resealed", "leave_follows_key_change", 1},
    {Defect::kSafeBeforeFirstCopy, "safe_before_first_copy", "backup_is_read_at_once", 4},
    {Defect::kSentUnsaved, "sent_unsaved", "full_disk_at_an_election", 5},
    {Defect::kLeaseNotDropped, "lease_not_dropped", "hand_overs", 1},
    {Defect::kLeadsWithoutUsers, "leads_without_users", "one_lacks_a_user", 1},
    {Defect::kStandbysNotAwaited, "standbys_not_awaited", "switchovers_go_unnoticed", 1},
    {Defect::kTailOverwritten, "tail_overwritten", "one_changes_sides", 1},
    {Defect::kPledgeIgnored, "pledge_ignored", "primary_leaves_alone", 1},
    {Defect::kReturnProvesNoLoss, "return_proves_no_loss", "leader_is_cut_off", 1},
    {Defect::kMergedUnasked, "merged_unasked", "tail_is_set_aside", 1},
    {Defect::kReadLeaseNoMargin, "read_lease_no_margin", "holder_falls_behind", 1},
    {Defect::kReadLeaseFromGrant, "read_lease_from_grant", "holder_falls_behind", 2},
    {Defect::kOnlyNewestReadLease, "only_newest_read_lease", "holder_falls_behind", 1},
    {Defect::kRemoteLeaseIgnored, "remote_lease_ignored", "holder_falls_behind", 1},
});

// A group that only hangs has not shown what the defect does.
bool against_safety(std::string_view kind) {
  return kind.starts_with('I') || kind == "loss" || kind == "broken";
}

// The failure that a run with this seed shows; empty: none.
std::string shown_by(const Row& row, std::uint64_t seed) {
  RunOptions options;
  options.seed = seed;
  options.stateful = row.stateful;
  options.scenario = scenario_named(row.scenario);
  for (const Mode mode : {Mode::kSingle, Mode::kFollowing, Mode::kShards}) {
    if (name_of(kModeNames, mode) == row.scenario) options.mode = mode;
  }
  const RunResult result = run(options);
  if (!result.failure || !against_safety(result.failure->kind)) return {};
  return result.failure->kind + ": " + result.failure->what;
}

bool catch_defect(const Row& row) {
  switch_on(row.defect);
  std::string failure = shown_by(row, row.first);
  std::uint64_t seed = row.first;
  std::uint64_t runs = 1;
  for (; failure.empty() && runs < kRunsMost; ++runs) {
    seed = runs == row.first ? kRunsMost : runs;
    failure = shown_by(row, seed);
  }
  switch_on(Defect::kNone);
  if (failure.empty()) {
    const bool staged = scenario_named(row.scenario) != nullptr;
    std::printf("%-24s NOT CAUGHT in %llu runs: sim --defect %s --%s %s%s 1 %llu\n", row.name,
                static_cast<unsigned long long>(runs), row.name, staged ? "scenario" : "mode",
                row.scenario, staged ? "" : " --seeds", static_cast<unsigned long long>(runs));
  } else {
    std::printf("%-24s caught by run %llu, seed %llu of %s: %s\n", row.name,
                static_cast<unsigned long long>(runs), static_cast<unsigned long long>(seed),
                row.scenario, failure.c_str());
  }
  std::fflush(stdout);
  return !failure.empty();
}

}  // namespace

bool switch_on_by_name(const char* name) {
  for (const Row& row : kRows) {
    if (std::string_view(row.name) != name) continue;
    switch_on(row.defect);
    return true;
  }
  return false;
}

bool catch_all_defects() {
  bool all = true;
  for (const Row& row : kRows) all = catch_defect(row) && all;
  return all;
}

}  // namespace azimuth::sim
