#include "tests/sim/defects.h"

#include <array>
#include <cstdio>
#include <optional>
#include <string_view>

#include "tests/sim/defect_switch.h"
#include "tests/sim/run.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {

namespace {

// A scenario shows its defect with any seed, or with so many that no row names one. The search
// begins at seed 1 and ends with this seed.
constexpr std::uint64_t kLastSeed = 60;

struct Row {
  Defect defect;
  const char* name;
  const char* scenario;
};

constexpr auto kRows = std::to_array<Row>({
    {Defect::kPromiseNotSaved, "promise_not_saved", "leader_dies"},
    {Defect::kLineagesCompared, "lineages_compared", "longer_history_of_an_old_epoch"},
    {Defect::kLeaseFromReply, "lease_from_reply", "grants_wait_in_the_socket"},
    {Defect::kVoteDuringLease, "vote_during_lease", "one_does_not_hear_the_leader"},
    {Defect::kNoWaitAfterBoot, "no_wait_after_boot", "one_is_deaf_and_one_restarts"},
    {Defect::kIntactIgnored, "intact_ignored", "one_lags_and_one_forgets"},
    {Defect::kLowestWins, "lowest_wins", "one_lags"},
    {Defect::kAnyDiskWins, "any_disk_wins", "emptied_and_stopped"},
    {Defect::kEmptyIsLost, "empty_is_lost", "emptied_and_stopped"},
    {Defect::kAnyLeaderAofWins, "any_leader_aof_wins", "leader_has_not_rewritten"},
    {Defect::kAnyLeaderAofWins, "older_leader_aof_wins", "leader_gets_an_older_file"},
    {Defect::kRestedSnapshotWins, "rested_snapshot_wins", "leader_is_killed_before_it_saves"},
    {Defect::kCheckpointsIgnored, "checkpoints_ignored", "leaders_file_is_shorter"},
    {Defect::kUncoveredIsSafe, "uncovered_is_safe", "checkpoint_is_late"},
    {Defect::kQuorumUseUnsaved, "quorum_use_unsaved", "first_quorum_write_is_the_last"},
    {Defect::kAnyAofIsSynced, "any_aof_is_synced", "unsynced_files_are_not_enough"},
    {Defect::kMissedWritesIgnored, "missed_writes_ignored", "long_absent_replica_returns"},
    {Defect::kConfirmedIgnored, "confirmed_ignored", "old_volume_returns"},
    {Defect::kAnyCheckpointTrusted, "any_checkpoint_trusted", "crash_without_checkpoints"},
    {Defect::kForceNamesLastLeader, "force_names_last_leader", "advice_is_followed"},
    {Defect::kReadersForgotten, "readers_forgotten", "voters_return_before_the_reader"},
    {Defect::kBehindStillCounted, "behind_still_counted", "silent_one_is_heard_again"},
    {Defect::kOwnLeaseCounted, "own_lease_counted", "lease_is_lowered"},
    {Defect::kAnyLeaderFollowed, "any_leader_followed", "founder_is_put_back"},
    {Defect::kFormerIdAdopted, "former_id_adopted", "removed_one_gets_other_data"},
    {Defect::kAnyFullSync, "any_full_sync", "redis_restarts_empty"},
    {Defect::kPromiseToAnyone, "promise_to_anyone", "two_coordinators"},
    {Defect::kFenceLiftedEarly, "fence_lifted_early", "leader_dies"},
    {Defect::kAmnesiacVotes, "amnesiac_votes", "disk_is_lost_after_a_promise"},
    {Defect::kTwoVotersAtOnce, "two_voters_at_once", "two_join"},
    {Defect::kHandOverWithoutTarget, "hand_over_without_target", "successor_lags"},
    {Defect::kTwoVotersAtOnce, "two_removed_at_once", "two_are_taken_out"},
    {Defect::kRemovedVoterCounts, "removed_voter_counts", "one_is_taken_out"},
    {Defect::kRemovalAnsweredEarly, "removal_answered_early", "removal_dies_with_its_leader"},
    {Defect::kQuorumByOwnView, "quorum_by_own_view", "two_want_no_vote_any_more"},
    {Defect::kAllAcksCount, "all_acks_count", "beside_one_that_does_not_vote"},
    {Defect::kWriteAfterLease, "write_after_lease", "leader_is_cut_off"},
    {Defect::kEpochsCompared, "epochs_compared", "followed_primary_loses_write"},
    {Defect::kTapOfAnotherProcess, "tap_of_another_process", "replica_restarts_unnoticed"},
    {Defect::kTooFewDirect, "too_few_direct", "one_of_the_direct_dies"},
    {Defect::kOwnSource, "own_source", "neighbours"},
    {Defect::kBehindFeeds, "behind_feeds", "source_lags"},
    {Defect::kFloorLostAtReconnect, "floor_lost_at_reconnect", "token_is_read_beside_laggards"},
    {Defect::kSplitOutranks, "split_outranks", "three_sides"},
    {Defect::kMostWritesWin, "most_writes_win", "two_against_two"},
    {Defect::kSidesShareEpoch, "sides_share_epoch", "three_sides"},
    {Defect::kSplitOverwrites, "split_overwrites", "one_changes_sides"},
    {Defect::kQuorumInSplit, "quorum_in_split", "two_against_two"},
    {Defect::kConfigNotSaved, "config_not_saved", "user_outlives_restarts"},
    {Defect::kConfigAnsweredEarly, "config_answered_early", "user_is_on_one_disk"},
    {Defect::kConfigNotGathered, "config_not_gathered", "one_lacks_a_user"},
    {Defect::kConfigNotRestored, "config_not_restored", "user_outlives_restarts"},
    {Defect::kReadsWithOldUsers, "reads_with_old_users", "one_lacks_a_user"},
    {Defect::kDriftIgnored, "drift_ignored", "revoked_user_meets_restart"},
    {Defect::kReadBeforeTag, "read_before_tag", "writer_reads_beside_laggards"},
    {Defect::kTagIgnored, "tag_ignored", "writer_reads_beside_laggards"},
    {Defect::kFloorNotShared, "floor_not_shared", "neighbour_reads_beside_laggards"},
    {Defect::kBystanderTold, "bystander_told", "bystander_awaits_lost_write"},
    {Defect::kNodeFloorIgnored, "node_floor_ignored", "stranger_reads_beside_laggard"},
    {Defect::kLossNotTold, "loss_not_told", "followed_primary_loses_write"},
    {Defect::kFarReadUntagged, "far_read_untagged", "read_at_primary_comes_first"},
    {Defect::kLostLinkRepeats, "lost_link_repeats", "link_breaks_behind_write"},
    {Defect::kHalfReplyKept, "half_reply_kept", "reply_breaks_off"},
    {Defect::kUncertainAsUnsent, "uncertain_as_unsent", "reply_to_write_is_lost"},
    {Defect::kSentBehindFirstTransaction, "sent_behind_first_transaction", "exec_is_renamed"},
    {Defect::kTransactionRepeated, "transaction_repeated", "shared_transaction_is_lost"},
    {Defect::kOutputUnbounded, "output_unbounded", "client_reads_nothing"},
    {Defect::kSentCallRepeats, "sent_call_repeats", "shards_reply_to_write_is_lost"},
    {Defect::kQueuedCountKept, "queued_count_kept", "transactions_follow_each_other"},
    {Defect::kAskingAnswered, "asking_answered", "read_follows_moved_key"},
    {Defect::kReplicaAsCurrent, "replica_as_current", "writer_reads_beside_shards_laggards"},
    {Defect::kOvertakingReadKept, "overtaking_read_kept", "read_passes_redirected_transaction"},
    {Defect::kLoginBehindOthers, "login_behind_others", "login_fails_behind_a_name"},
    {Defect::kLoginAmongPushes, "login_among_pushes", "login_fails_behind_a_push"},
    {Defect::kRepeatedAsAnother, "repeated_as_another", "select_is_refused"},
    {Defect::kRunsBehindUncertain, "runs_behind_uncertain", "write_waits_behind_lost_one"},
    {Defect::kQuestionRepeatedBare, "question_repeated_bare", "question_about_right_is_lost"},
    {Defect::kSubscribedTooLate, "subscribed_too_late", "successor_publishes_first"},
    {Defect::kSubscribedTooEarly, "subscribed_too_early", "switchovers_go_unnoticed"},
    {Defect::kSubscribeOvertaken, "subscribe_overtaken", "waiters_in_a_cluster"},
    {Defect::kConfirmationIgnored, "confirmation_ignored", "waiters_in_a_cluster"},
    {Defect::kTimeoutAnew, "timeout_anew", "switchovers_go_unnoticed"},
    {Defect::kDollarAnew, "dollar_anew", "habits_outlive_a_failover"},
    {Defect::kQueuedForgotten, "queued_forgotten", "switchovers_go_unnoticed"},
    {Defect::kWatchForgotten, "watch_forgotten", "switchovers_go_unnoticed"},
    {Defect::kCacheKept, "cache_kept", "switchovers_go_unnoticed"},
    {Defect::kCursorBelieved, "cursor_believed", "switchovers_go_unnoticed"},
    {Defect::kSourceUsersDropped, "source_users_dropped", "first_primary_dies"},
    {Defect::kRestoreNotCounted, "restore_not_counted", "primary_moves_during_restore"},
    {Defect::kFoundNotResealed, "found_not_resealed", "leave_follows_key_change"},
    {Defect::kSafeBeforeFirstCopy, "safe_before_first_copy", "backup_is_awaited"},
    {Defect::kSentUnsaved, "sent_unsaved", "one_disk_is_full_at_an_election"},
    {Defect::kLeaseNotDropped, "lease_not_dropped", "hand_overs"},
    {Defect::kLeadsWithoutUsers, "leads_without_users", "one_lacks_a_user"},
    {Defect::kStandbysNotAwaited, "standbys_not_awaited", "switchovers_go_unnoticed"},
    {Defect::kTailOverwritten, "tail_overwritten", "one_changes_sides"},
    {Defect::kPledgeIgnored, "pledge_ignored", "primary_leaves_alone"},
    {Defect::kReturnProvesNoLoss, "return_proves_no_loss", "leader_is_cut_off"},
    {Defect::kAsyncUseUntold, "async_use_untold", "async_write_before_the_power_cut"},
    {Defect::kAnyElectionKeeps, "any_election_keeps", "all_lose_their_last_second"},
    {Defect::kDoubtTooShort, "doubt_too_short", "aof_returns_late"},
    {Defect::kForkRecordedShort, "fork_recorded_short", "aof_returns_late"},
    {Defect::kMergedUnasked, "merged_unasked", "tail_is_set_aside"},
    {Defect::kReadLeaseNoMargin, "read_lease_no_margin", "holder_falls_behind"},
    {Defect::kReadLeaseFromGrant, "read_lease_from_grant", "holder_falls_behind"},
    {Defect::kOnlyNewestReadLease, "only_newest_read_lease", "holder_falls_behind"},
    {Defect::kRemoteLeaseIgnored, "remote_lease_ignored", "holder_falls_behind"},
    {Defect::kMissedQuorumIgnored, "missed_quorum_ignored", "sidecar_misses_quorum"},
    {Defect::kOpenConnectionsStay, "open_connections_stay", "open_connections_follow"},
});

// A group that only hangs has not shown what the defect does.
bool against_safety(std::string_view kind) {
  return kind.starts_with('I') || kind == "loss" || kind == "stale" || kind == "broken";
}

// Prints the first run that shows the defect. Returns false if none does.
bool catch_defect(const Row& row) {
  const Scenario* const scenario = scenario_named(row.scenario);
  for (std::uint64_t seed = 1; scenario != nullptr && seed <= kLastSeed; ++seed) {
    switch_on(row.defect);
    const std::optional<Failure> failure = run({.seed = seed, .scenario = scenario}).failure;
    switch_on(Defect::kNone);
    if (!failure || !against_safety(failure->kind)) continue;
    std::printf("%-24s caught by seed %llu of %s: %s: %s\n", row.name,
                static_cast<unsigned long long>(seed), row.scenario, failure->kind.c_str(),
                failure->what.c_str());
    return true;
  }
  std::printf("%-24s NOT CAUGHT: sim --defect %s --scenario %s 1 %llu\n", row.name, row.name,
              row.scenario, static_cast<unsigned long long>(kLastSeed));
  return false;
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
  for (const Row& row : kRows) {
    all = catch_defect(row) && all;
    std::fflush(stdout);
  }
  return all;
}

}  // namespace azimuth::sim
