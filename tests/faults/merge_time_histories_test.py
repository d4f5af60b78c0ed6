"""Runs random writes on both sides of a split, and checks that the merge resolves conflicts by the time of each write
(I3, I10 and I11 in session/invariants.md)."""
# load: 12 s, 40 % of a core
# full: release --histories 5000
import argparse
import random

from applications import Applications
from histories import Histories, check_keys
from sides import MERGE, cast, split_off, wait_marked
from splits import losers_of, merge_of, wait_settled
from unit_judge import check_units

import harness
import netns
from harness import only_azimuth
from netns import PlacedCluster


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--histories", type=int, help="so many histories by --seed, instead of 200 fixed ones")


def merge(stage: harness.Stage, histories: Histories | Applications, before: int, after: int) -> tuple:
    """Runs `histories` on the two sides of a split in turn, and then heals the split. Returns the data snapshots, the
    lines of the conflict log, and the merge status. The side that is cut off is a replica, so the original primary
    leads the winning side throughout."""
    with PlacedCluster(stage, text=MERGE) as cluster:
        primary, replica, _ = cast(cluster)
        with primary.client() as client:
            histories.play(client, "fork", before)
            snapshots = [histories.snapshot(client)]
        with split_off(cluster, replica) as sides:
            for turn in range(5):
                with sides[turn % 2].client() as client:
                    histories.play(client, "winner" if turn % 2 else "loser", after)
                wait_marked(sides[turn % 2])
            for side in sides:
                with side.client() as client:
                    snapshots.append(histories.snapshot(client))
        with wait_settled(cluster).client() as client:
            snapshots.append(histories.snapshot(client))
            assert not client.cmd("KEYS", "azimuth*")
        assert not replica.events("merge_clocks_differ")
        return snapshots, losers_of(replica), merge_of(replica)


@only_azimuth
def single_writes_are_merged_by_time(stage: harness.Stage) -> None:
    count = stage.options.histories
    histories = Histories(stage.random if count else random.Random(2), count or 200)
    snapshots, losers, status = merge(stage, histories, 50, 15)
    check_keys(histories, snapshots, losers, by_time=True)
    assert status["set_aside"] == 0


@only_azimuth
def applications_keep_their_units_and_invariants(stage: harness.Stage) -> None:
    count = stage.options.histories
    applications = Applications(stage.random if count else random.Random(2), count or 200)
    snapshots, losers, status = merge(stage, applications, 8, 2)
    check_units(applications, snapshots, losers)
    assert status["set_aside"] > 0


if __name__ == "__main__":
    netns.run(__doc__, options)
