"""Tests realistic power cuts under `quorum` writes: all members lose the data that their file systems had not synced.

The power is cut under steady load, or during a failover, a switchover, an AOF rewrite, a full resync or a rolling
restart. The cluster must recover without an operator. It must have every acknowledged write that is on any disk, except
possibly the very last writes on that disk. With `appendfsync always` it must have all acknowledged writes, even if one
disk is lost.
"""
# load: 50 s, 15 % of a core
# checks: release
# full: release --rounds 32
# full: release --rounds 16 --server redis-6.0
# full: release --rounds 16 --server redis-8.8
# full: release --rounds 16 --server valkey-9
import argparse
import contextlib
import itertools
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

from disks import AOF, advised, boot, cut_power, force, owning_cluster, wait_appending, why, with_quorum
from loop_disk import LoopDisk, enter_mount_namespace

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, held, only_azimuth, wait_until
from load import Loops, Repeater
from resp import Client

ALWAYS = ("--appendfsync", "always")
SLOW_SAVES = ("--rdb-key-save-delay", "1000")  # These options make a snapshot take 1 ms for each key.
BALLAST_KEYS = 700
# This command prefix makes Redis die together with its azimuth. Otherwise Redis could outlive a killed test and keep
# the loop device in use.
ENDS_WITH_ITS_NODE = ["setpriv", "--pdeathsig", "KILL"]


def rounds_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=1)


class Rack:
    """A cluster whose members each have a LoopDisk, and a record of the writes that the cluster has acknowledged."""

    def __init__(self, stage: Stage, cluster: Cluster, disks: dict[ClusterNode, LoopDisk]) -> None:
        self.random, self.cluster, self.disks = stage.random, cluster, disks
        self.serials = itertools.count()
        # Maps each key to the times at which its write was sent and acknowledged, on the clock of time.monotonic().
        self.acknowledged: dict[bytes, tuple[float, float]] = {}

    def write(self, client: Client) -> bool:
        """Writes a new key, and returns whether the write was acknowledged. It uses a transaction, so that a power cut
        may leave half a transaction in the AOF. The value consists of zero bytes, which resemble a damaged end of the
        file."""
        key, sent = b"key:%d" % next(self.serials), time.monotonic()
        replies = client.pipeline(["MULTI"], ["SET", key, bytes(100)], ["INCR", "count"], ["EXEC"])
        if isinstance(replies[-1], list):
            self.acknowledged[key] = sent, time.monotonic()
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
        """Restarts the stopped members in random order, and waits until the cluster is healthy. Returns the
        acknowledged keys that the primary still has."""
        boot([node for node in self.random.sample(self.cluster.nodes, 3) if not node.runs()])
        with self.cluster.wait_whole(60).redis.connect() as client:
            keys, count = client.pipeline(["MULTI"], ["KEYS", "key:*"], ["GET", "count"], ["EXEC"])[-1]
        held(len(keys) == int(count or 0), f"half a transaction: {len(keys)} keys, and a count of {count}")
        return set(keys) & set(self.acknowledged)


@contextlib.contextmanager
def new_rack(stage: Stage, options: Sequence[str], durability: str = "quorum") -> Iterator[Rack]:
    enter_mount_namespace()
    with contextlib.ExitStack() as stack, owning_cluster(stage, options=options, start=False,
                                                         listen=f'durability = "{durability}"\n') as cluster:
        disks = {node: stack.enter_context(contextlib.closing(LoopDisk(node.data_dir))) for node in cluster.nodes}
        for node in cluster.nodes:
            node.redis.command[:0] = ENDS_WITH_ITS_NODE
            node.start()
        cluster.wait_whole()
        wait_appending(cluster.nodes)
        yield Rack(stage, cluster, disks)


def on_disk(stage: Stage, node: ClusterNode) -> set[bytes]:
    """Returns the keys that a plain redis-server loads from a copy of the node's files."""
    plain = RedisServer(start=False)
    shutil.copytree(node.redis.dir, plain.dir, dirs_exist_ok=True, ignore=shutil.ignore_patterns("redis.*"))
    if subprocess.run([stage.binary, "trim-aof", plain.dir], capture_output=True).returncode == 0:
        plain.options += AOF
    with plain.start(), plain.connect() as client:
        return set(client.cmd("KEYS", "key:*"))


def wait_synced(node: ClusterNode) -> None:
    wait_until(lambda: node.get("/readyz/synced")[0] == 200, 60, f"{node.id} is in sync")


# A Moment sets up the situation in which the power is cut. It is given the members, with the primary first.
Moment = Callable[[Rack, list[ClusterNode]], None]


def steady_load(rack: Rack, nodes: list[ClusterNode]) -> None:
    pass


def failover(rack: Rack, nodes: list[ClusterNode]) -> None:
    rack.cut(nodes[:1])


def switchover(rack: Rack, nodes: list[ClusterNode]) -> None:
    rack.cluster.switch_over(nodes[0], nodes[1].id)


def rewrite(rack: Rack, nodes: list[ClusterNode]) -> None:
    for node in rack.random.sample(nodes, rack.random.randint(1, 3)):
        with node.redis.connect() as client:
            client.cmd("BGREWRITEAOF")


def full_copy(rack: Rack, nodes: list[ClusterNode]) -> None:
    rack.cut([nodes[1]])
    boot([nodes[1]])


def failover_after_full_copy(rack: Rack, nodes: list[ClusterNode]) -> None:
    full_copy(rack, nodes)
    wait_synced(nodes[1])
    failover(rack, nodes)


def rolling_restart(rack: Rack, nodes: list[ClusterNode]) -> None:
    for node in nodes[::-1][:rack.random.randint(2, 3)]:
        node.end()
        wait_synced(node.start())


MOMENTS = [steady_load, failover, switchover, rewrite, full_copy, failover_after_full_copy, rolling_restart]


def moments(stage: Stage) -> Iterator[Moment]:
    return itertools.islice(itertools.cycle(stage.random.sample(MOMENTS, len(MOMENTS))), stage.options.rounds)


@contextlib.contextmanager
def after_a_cut(stage: Stage, moment: Moment, *options: str) -> Iterator[Rack]:
    with new_rack(stage, [*SLOW_SAVES, *options]) as rack:
        primary = rack.cluster.wait_whole()
        nodes = sorted(rack.cluster.nodes, key=lambda node: node is not primary)
        with_quorum(primary, *[["SET", f"ballast:{number}", 1] for number in range(BALLAST_KEYS)])
        with rack.writers() as writers:
            writers.progress(40)
            moment(rack, nodes)
            time.sleep(stage.random.uniform(0, 2.5))  # The cluster must survive a cut at any moment.
            rack.cut(nodes)
            writers.stop()
        print(f"       {moment.__name__}: {len(rack.acknowledged)} writes", flush=True)
        yield rack


@only_azimuth
def the_cluster_returns_with_all_that_a_disk_holds(stage: Stage) -> None:
    """The election compares the disks by the replication positions that azimuth writes into the data. A file may end
    after a write W but before the position that covers W, and then W may be lost.

    Azimuth writes that position before it acknowledges W. So the test requires W only if the same disk also has a write
    that was sent after W was acknowledged.
    """
    for moment in moments(stage):
        with after_a_cut(stage, moment) as rack:
            times, due = rack.acknowledged, set()
            for node in rack.cluster.nodes:
                keys = on_disk(stage, node) & set(times)
                last_sent = max((times[key][0] for key in keys), default=0.0)
                due |= {key for key in keys if times[key][1] < last_sent}
            lost = due - rack.come_back()
            held(not lost, f"{len(lost)} of {len(due)} writes on the disks are lost")


def check_all_return(rack: Rack) -> None:
    lost = set(rack.acknowledged) - rack.come_back()
    held(not lost, f"{len(lost)} acknowledged writes are lost")


@only_azimuth
def with_always_no_acknowledged_write_is_lost(stage: Stage) -> None:
    for moment in moments(stage):
        with after_a_cut(stage, moment, *ALWAYS) as rack:
            check_all_return(rack)


@only_azimuth
def with_always_the_files_of_one_redis_may_be_lost_too(stage: Stage) -> None:
    for moment in moments(stage):
        with after_a_cut(stage, moment, *ALWAYS) as rack:
            shutil.rmtree(stage.random.choice(rack.cluster.nodes).redis.dir)
            check_all_return(rack)


@only_azimuth
def with_always_one_whole_disk_may_be_lost_too(stage: Stage) -> None:
    """The voter that lost its disk has forgotten its votes, so the other two may refuse to elect a primary by
    themselves. The test then forces the election that their status recommends, which must lose no write."""
    for moment in moments(stage):
        with after_a_cut(stage, moment, *ALWAYS) as rack:
            emptied, *others = stage.random.sample(rack.cluster.nodes, 3)
            # Errors are ignored because the directory is a mount point, which can be emptied but not removed.
            shutil.rmtree(emptied.data_dir, ignore_errors=True)
            boot(others)
            both = f"the Redis of {' and '.join(sorted(node.id for node in others))} has restarted"
            winner = wait_until(lambda: rack.cluster.agreed() or next(
                (advised(node) for node in others if both in why(node)), None), 60, "a primary or advice")
            if isinstance(winner, str):
                force(others[0], rack.cluster.by_id(winner))
            check_all_return(rack)


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
