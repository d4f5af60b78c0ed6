"""Random histories on both sides of a split are merged by time (I10)."""
# load: 12 s, 50 % of a core
# run: release
# full: release --histories 5000
import argparse
import collections
import random

from histories import Histories, check_merge
from sides import MERGE, cast, split_off, wait_marked
from splits import losers_of, merge_of, wait_settled

import harness
import netns
from harness import only_azimuth
from netns import PlacedCluster


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--histories", type=int, help="so many histories by --seed, instead of 200 fixed ones")


@only_azimuth
def random_histories_are_merged_by_time(stage: harness.Stage) -> None:
    """A replica goes on, so the winner is a primary that never stopped."""
    count = stage.options.histories
    histories = Histories(stage.random if count else random.Random(2), count or 200)
    with PlacedCluster(stage, text=MERGE) as cluster:
        primary, replica, _ = cast(cluster)
        with primary.client() as client:
            histories.play(client, 50)
            states = [histories.snapshot(client)]
        done: tuple[dict, dict] = collections.defaultdict(list), collections.defaultdict(list)
        with split_off(cluster, replica) as sides:
            for turn in range(5):
                with sides[turn % 2].client() as client:
                    for key, writes in histories.play(client, 15).items():
                        done[turn % 2][key] += writes
                wait_marked(sides[turn % 2])
            for side in sides:
                with side.client() as client:
                    states.append(histories.snapshot(client))
        with wait_settled(cluster).client() as client:
            states.append(histories.snapshot(client))
            assert not client.cmd("KEYS", "azimuth*")
        check_merge(states, *done, losers_of(replica), by_time=True)
        assert merge_of(replica)["set_aside"] == 0 and not replica.events("merge_clocks_differ")


if __name__ == "__main__":
    netns.run(__doc__, options)
