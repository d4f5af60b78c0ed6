// Restart scenarios whose outcome depends on the contents of the disks. scenarios() lists them.
#pragma once

#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void append_only(Plan& plan, Random& random);
void append_only_and_slow_copies(Plan& plan, Random& random);
void append_only_and_a_witness(Plan& plan, Random& random);
void append_only_and_strong_reads(Plan& plan, Random& random);
void append_only_and_a_distant_reader(Plan& plan, Random& random);
void always_synced(Plan& plan, Random& random);
void first_has_snapshots(Plan& plan, Random& random);
void snapshots_without_a_fence(Plan& plan, Random& random);
void snapshots_and_a_reader(Plan& plan, Random& random);
void one_and_a_reader_without_disks(Plan& plan, Random& random);
void founder_and_two_that_join(Plan& plan, Random& random);
void long_leases(Plan& plan, Random& random);

// These scenarios check that a Redis with older data never overwrites one with newer data.
void emptied_and_stopped(Stage& stage);
void leader_has_not_rewritten(Stage& stage);
void leader_is_killed_before_it_saves(Stage& stage);
void cut_off_one_outlives_the_others(Stage& stage);
void leader_gets_an_older_file(Stage& stage);
void founder_is_put_back(Stage& stage);
void voters_return_before_the_reader(Stage& stage);
void silent_one_has_the_only_copy(Stage& stage);
void silent_one_is_heard_again(Stage& stage);
void advice_is_followed(Stage& stage);
void removed_one_gets_other_data(Stage& stage);

void lease_is_lowered(Stage& stage);

// These scenarios test checkpoints, the replication positions that azimuth stores in Redis's data.
void leaders_file_is_shorter(Stage& stage);
void readers_file_is_longest(Stage& stage);
void emptied_leader_loses_its_file(Stage& stage);
void checkpoint_is_late(Stage& stage);
void power_cut_in_a_rolling_restart(Stage& stage);
void crash_without_checkpoints(Stage& stage);
void stop_without_checkpoints(Stage& stage);
void one_stays_away_after_a_stop(Stage& stage);
void idle_cluster_writes_nothing(Stage& stage);

// In these scenarios the cluster must recover without an operator.
void all_end_again_and_again(Stage& stage);
void one_is_away_and_redis_restarts(Stage& stage);
void one_copies_and_leader_dies(Stage& stage);
void restart_without_the_witness(Stage& stage);

}  // namespace azimuth::sim
