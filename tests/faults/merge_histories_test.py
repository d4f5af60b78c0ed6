"""Random histories on a former primary and on its successor are merged by the rules (I10)."""
# load: 8 s, 50 % of a core
# run: dev
# run: tsan
# run: release --server redis-6.0
# run: release --server redis-8.0
# run: release --server valkey-9
# full: release --histories 5000
import argparse
import random

from histories import Histories, check_merge
from splits import BASIC_RIGHTS, MERGE_RIGHTS, Split, cluster_with_login, losers_of

import harness
from harness import only_azimuth


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--histories", type=int, help="so many histories by --seed, instead of 200 fixed ones")


@only_azimuth
def random_histories_are_merged_by_the_rules(stage: harness.Stage) -> None:
    """With the login that the manual gives."""
    count = stage.options.histories
    histories = Histories(stage.random if count else random.Random(1), count or 200)
    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        with cluster.wait_whole().client() as client:
            histories.play(client, 50)
            fork = histories.snapshot(client)
        split = Split(cluster)
        with split.losing_side() as client:
            ours, loser = histories.play(client, 30), histories.snapshot(client)
        with split.winner.client() as client:
            theirs, winner = histories.play(client, 30), histories.snapshot(client)
            status = split.heal()
            result = histories.snapshot(client)
            assert not client.cmd("KEYS", "azimuth*")
        check_merge((fork, loser, winner, result), ours, theirs, losers_of(split.loser))
        assert status["set_aside"] == 0
        cluster.wait_same_data()


if __name__ == "__main__":
    harness.run(__doc__, options)
