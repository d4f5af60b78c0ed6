"""Cuts a primary and its clients off from the other members, using network namespaces. After the partition has
healed, each acknowledged write must be in the data, or by default open in the conflict log (I10 and I20 in
session/invariants.md)."""
# load: 55 s, 25 % of a core
# full: release --rounds 20
import itertools
import signal
import time

from disks import wait_checkpointed, wait_written
from splits import MERGE_ALL, Bookkeeper, ask, losers_of, next_checkpoint, read_books, refusals_in, wait_settled

import netns
from harness import held, only_azimuth, wait_until
from load import Loops
from netns import PlacedCluster


def options(parser):
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault strikes")


def replaced(cluster, primary):
    cluster.wait_primary(but=primary, among=[node for node in cluster.nodes if node is not primary])


def unplugged(stage, cluster, primary):
    cluster.unplug(primary)
    replaced(cluster, primary)
    cluster.plug_in(primary)


def one_way(cluster, primary, direction):
    pairs = [(primary, node)[::direction] for node in cluster.nodes if node is not primary]
    for pair in pairs:
        cluster.cut(*pair)
    replaced(cluster, primary)
    for pair in pairs:
        cluster.mend(*pair)


def unheard(stage, cluster, primary):
    one_way(cluster, primary, 1)


def deaf(stage, cluster, primary):
    one_way(cluster, primary, -1)


def flapping(stage, cluster, primary):
    for _ in range(3):
        cluster.unplug(primary)
        time.sleep(stage.random.uniform(0.3, 1.6))  # This is the duration of the partition.
        cluster.plug_in(primary)
        time.sleep(stage.random.uniform(0.0, 0.4))  # The network stays up only for this short time.


def frozen(stage, cluster, primary):
    for process in (primary.process, primary.redis.process):
        process.send_signal(signal.SIGSTOP)
    replaced(cluster, primary)
    for process in (primary.process, primary.redis.process):
        process.send_signal(signal.SIGCONT)


def audit(cluster, prefix, acknowledged, *options):
    """Checks that each acknowledged write is either in the data or in a conflict log. Returns the logs' lines.
    `options` are passed to `azimuth conflicts`."""
    keys, fields, elements, count = ask(wait_settled(cluster), *read_books(prefix))
    lines = [line for node in cluster.nodes for line in losers_of(node, "--key", prefix + "*", *options)
             if line["reason"] != "inherited"]
    for found, filed in ((keys, {line["key"].encode() for line in lines}),
                         (fields, {line["field"].encode() for line in lines}),
                         (elements, {line["value"] for line in lines})):
        missing = acknowledged - set(found) - filed
        held(not missing, f"{prefix} acknowledged, and neither there nor in the file: {sorted(missing)[:10]}")
        held(not filed & set(found), f"{prefix} both there and in the file: {sorted(filed & set(found))[:10]}")
    assert len(keys) == len(fields) == len(elements) == int(count), prefix
    return lines


def strike(stage, cluster, faults):
    """Runs each fault under writers. Yields the prefix of their keys, and their acknowledged tokens."""
    for turn, fault in itertools.product(range(stage.options.rounds), faults):
        primary, prefix = cluster.wait_whole(), f"{fault.__name__}{turn}:"
        with Loops(Bookkeeper(node, prefix) for node in cluster.nodes) as writers:
            writers.progress(1)
            fault(stage, cluster, primary)
            wait_settled(cluster)
            writers.stop()
        yield prefix, {token for writer in writers.clients for token in writer.acknowledged}


@only_azimuth
def by_default_each_missing_write_is_open(stage):
    with PlacedCluster(stage) as cluster:
        lines = [line for prefix, acknowledged in strike(stage, cluster, (unplugged, flapping))
                 for line in audit(cluster, prefix, acknowledged, "--open")]
        assert {line["reason"] for line in lines} == {"unmerged"}, lines[:3]


@only_azimuth
def no_acknowledged_write_disappears(stage):
    with PlacedCluster(stage, text=MERGE_ALL) as cluster:
        total = 0
        for prefix, acknowledged in strike(stage, cluster, (unplugged, unheard, deaf, flapping, frozen)):
            lines = audit(cluster, prefix, acknowledged)
            assert not lines, (lines[:3], [node.events("merge_failed") for node in cluster.nodes])
            total += len(acknowledged)
        merges = [line for node in cluster.nodes for line in node.events("merge_done")]
        taken = sum(int(line.split("taken=")[1].split()[0]) for line in merges)
        print(f"       {total} transactions acknowledged; {len(merges)} merges brought back {taken}", flush=True)
        assert taken > 0, "no fault left a tail"


@only_azimuth
def a_session_reads_its_merged_write_or_is_told(stage):
    with PlacedCluster(stage, text=MERGE_ALL) as cluster:
        for superseded in (False, True):
            primary = wait_settled(cluster)
            merges = len(primary.events("merge_done"))
            with primary.client() as client:
                client.cmd("SET", "k", "shared")
                cluster.unplug(primary)
                assert client.cmd("SET", "k", "mine") == "OK"
                replaced(cluster, primary)
                if superseded:
                    cluster.write(next(node for node in cluster.nodes if node is not primary), "k", "later")
                cluster.plug_in(primary)
                wait_until(lambda: len(primary.events("merge_done")) > merges, 60, "merged")
                wait_settled(cluster)
                if superseded:
                    assert client.cmd("GET", "k").startswith("TRYAGAIN azimuth: ")
                assert client.cmd("GET", "k") == (b"later" if superseded else b"mine")


@only_azimuth
def a_tail_is_merged_from_an_append_only_file(stage):
    with PlacedCluster(stage, text=MERGE_ALL, redis=("--appendonly", "yes")) as cluster:
        primary = wait_settled(cluster)
        ask(primary, "MSET own shared same shared")
        wait_checkpointed(cluster.nodes, primary)
        cluster.unplug(primary)
        replaced(cluster, primary)
        wait_until(lambda: writes_behind_fence(primary, ["SET", "own", "mine"]), 60, "a tail")
        wait_until(lambda: writes_behind_fence(primary, *next_checkpoint(primary)), 60, "its checkpoint")
        wait_written([primary])
        cluster.write(next(node for node in cluster.nodes if node is not primary), "new", "later")
        primary.kill(redis=True)
        primary.redis.restart()
        cluster.plug_in(primary.start())
        assert ask(wait_settled(cluster), "MGET own new") == [[b"mine", b"later"]]
        assert not losers_of(primary)


def writes_behind_fence(node, *commands):
    """Simulates writes in the last moment of a primary's lease. Azimuth has already made the node's Redis refuse writes
    through min-replicas-to-write, so this function lifts that setting briefly. Returns whether all writes succeeded."""
    with node.redis.connect() as client:
        fence = ["CONFIG", "SET", "min-replicas-to-write"]
        return not refusals_in(client.pipeline([*fence, 0], *commands, [*fence, 999999]))


if __name__ == "__main__":
    netns.run(__doc__, options)
