"""Runs random writes on a former primary and on its successor, and checks that the merge follows its rules (I3, I10 and
I11 in session/invariants.md).

The merge applies the former primary's unreplicated writes at the successor, and puts discarded values into a conflict
log.
"""
# load: 10 s, 60 % of a core
# checks: dev
# checks: tsan --only applications
# checks: release --server redis-6.0
# checks: release --server redis-8.0 --only applications
# checks: release --server valkey-9
# full: release --histories 5000
import argparse
import random

from applications import Applications
from histories import Histories, check_keys
from splits import BASIC_RIGHTS, MERGE_RIGHTS, Split, cluster_with_login, losers_of
from unit_judge import check_units

import harness
from harness import only_azimuth


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--histories", type=int, help="so many histories by --seed, instead of 200 fixed ones")


def merge(stage: harness.Stage, histories: Histories | Applications, before: int, after: int) -> tuple:
    """Runs `histories` before a split and on both of its sides, and then heals the split. Returns the data snapshots,
    the lines of the conflict log, and the merge status. Azimuth's Redis user has only the rights that the manual
    lists."""
    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        with cluster.wait_whole().client() as client:
            histories.play(client, "fork", before)
            snapshots = [histories.snapshot(client)]
        split = Split(cluster)
        with split.losing_side() as client:
            histories.play(client, "loser", after)
            snapshots.append(histories.snapshot(client))
        with split.winner.client() as client:
            histories.play(client, "winner", after)
            snapshots.append(histories.snapshot(client))
            status = split.heal()
            snapshots.append(histories.snapshot(client))
            assert not client.cmd("KEYS", "azimuth*")
        cluster.wait_same_data()
        return snapshots, losers_of(split.loser), status


@only_azimuth
def single_writes_are_merged_by_the_rules(stage: harness.Stage) -> None:
    count = stage.options.histories
    histories = Histories(stage.random if count else random.Random(1), count or 200)
    snapshots, losers, status = merge(stage, histories, 50, 30)
    check_keys(histories, snapshots, losers)
    assert status["set_aside"] == 0


@only_azimuth
def applications_keep_their_units_and_invariants(stage: harness.Stage) -> None:
    count = stage.options.histories
    applications = Applications(stage.random if count else random.Random(1), count or 200)
    snapshots, losers, status = merge(stage, applications, 8, 6)
    check_units(applications, snapshots, losers)
    assert status["set_aside"] > 0


if __name__ == "__main__":
    harness.run(__doc__, options)
