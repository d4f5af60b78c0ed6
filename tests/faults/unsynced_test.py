"""Real power cuts: all members lose what their file systems had not synced, under `quorum` writes.

The cluster returns without a person. With `appendfsync always` it has every acknowledged write.
"""
# load: 30 s, 15 % of a core
# checks: release
# full: release --rounds 32
# full: release --rounds 16 --server redis-6.0
# full: release --rounds 16 --server redis-8.8
# full: release --rounds 16 --server valkey-9
import argparse
import contextlib
import itertools
import time
from collections.abc import Iterator, Sequence

from disks import boot, cut_power, owning_cluster, wait_appending, wait_marked
from loop_disk import LoopDisk, enter_mount_namespace

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, held, only_azimuth
from load import Loops, Repeater
from resp import Client

ALWAYS = ("--appendfsync", "always")
# A Redis that outlived a killed test would keep its loop device.
ENDS_WITH_ITS_NODE = ["setpriv", "--pdeathsig", "KILL"]


def rounds_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=2)


class Rack:
    """Members with a disk each, and the writes that they have acknowledged."""

    def __init__(self, stage: Stage, cluster: Cluster, disks: dict[ClusterNode, LoopDisk]) -> None:
        self.random, self.cluster, self.disks = stage.random, cluster, disks
        self.serials = itertools.count()
        self.acknowledged: dict[bytes, float] = {}  # when, by key

    def write(self, client: Client) -> bool:
        """A transaction, so that a file may end inside one. Its value ends in zeros."""
        key = b"key:%d" % next(self.serials)
        replies = client.pipeline(["MULTI"], ["SET", key, bytes(100)], ["INCR", "count"], ["EXEC"])
        if isinstance(replies[-1], list):
            self.acknowledged[key] = time.monotonic()
        return key in self.acknowledged

    def writers(self) -> Loops:
        return Loops([Repeater(node.id, lambda at=node: at.client(timeout=60), self.write, 0.03, reconnects=True)
                      for node in self.cluster.nodes])

    def cut(self, nodes: Sequence[ClusterNode]) -> None:
        cut_power(nodes)
        for node in nodes:
            self.disks[node].lose_power()
        for node in nodes:
            self.disks[node].recover()

    def come_back(self) -> set[bytes]:
        """Returns the acknowledged keys that the cluster has then."""
        boot(self.random.sample(self.cluster.nodes, 3))
        with self.cluster.wait_whole(60).redis.connect() as client:
            keys, count = client.pipeline(["MULTI"], ["KEYS", "key:*"], ["GET", "count"], ["EXEC"])[-1]
        held(len(keys) == int(count or 0), f"half a transaction: {len(keys)} keys, and a count of {count}")
        return set(keys) & set(self.acknowledged)


@contextlib.contextmanager
def new_rack(stage: Stage, options: Sequence[str]) -> Iterator[Rack]:
    enter_mount_namespace()
    with contextlib.ExitStack() as stack, owning_cluster(stage, options=options, start=False,
                                                         listen='durability = "quorum"\n') as cluster:
        disks = {node: stack.enter_context(contextlib.closing(LoopDisk(node.data_dir))) for node in cluster.nodes}
        for node in cluster.nodes:
            node.redis.command[:0] = ENDS_WITH_ITS_NODE
            node.start()
        cluster.wait_whole()
        wait_appending(cluster.nodes)
        yield Rack(stage, cluster, disks)


def lost_in_a_cut(stage: Stage, options: Sequence[str]) -> int:
    with new_rack(stage, options) as rack:
        nodes = rack.cluster.nodes
        with rack.writers() as writers:
            writers.progress(5)
            wait_marked(nodes, rack.cluster.wait_whole())
            writers.progress(stage.random.randint(1, 30))
            rack.cut(nodes)
            writers.stop()
        lost = len(rack.acknowledged) - len(rack.come_back())
        torn = sum(len(node.events("aof_trimmed")) for node in nodes)
        print(f"       {lost} of {len(rack.acknowledged)} writes lost, {torn} files torn", flush=True)
        return lost


@only_azimuth
def the_cluster_returns_unaided(stage: Stage) -> None:
    for _ in range(stage.options.rounds):
        lost_in_a_cut(stage, ())


@only_azimuth
def with_always_no_acknowledged_write_is_lost(stage: Stage) -> None:
    for _ in range(stage.options.rounds):
        held(lost_in_a_cut(stage, ALWAYS) == 0, "acknowledged writes are lost")


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
