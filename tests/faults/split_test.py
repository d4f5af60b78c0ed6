"""Tests the setting partition = "merge", with which every side of a network split accepts writes. When the split heals,
no write may be lost or merged twice (I3 and I10 in session/invariants.md)."""
# load: 55 s, 25 % of a core
# full: release --seconds 30
import contextlib
import itertools
import time

from sides import MERGE, cast, parted, primary_of, wait_healed
from splits import Bookkeeper, losers_of, read_books, run_all

import netns
from harness import held, only_azimuth, wait_until
from load import DISCONNECTED, Loops, reply_or_disconnect
from netns import PlacedCluster
from resp import Closed, RespError


def options(parser):
    parser.add_argument("--seconds", type=float, default=0.5, help="how long the sides write")


class Books(Loops):
    """Runs a writing client (a Bookkeeper) at each node. On leaving the `with` block, checks that each acknowledged
    transaction is in the data exactly once."""

    def __init__(self, cluster):
        super().__init__(Bookkeeper(node, pause=0.02, contends=True) for node in cluster.nodes)
        self.cluster = cluster

    def __enter__(self):
        self.progress(5)
        return self

    def __exit__(self, failure, *_):
        try:
            if not failure:
                self.stop()
                self.audit({token for writer in self.clients for token in writer.acknowledged})
        finally:
            super().__exit__()

    def audit(self, acknowledged):
        with wait_healed(self.cluster).redis.connect(timeout=60) as client:
            keys, fields, elements, count = run_all(client, "MULTI", *read_books(), "EXEC")[-1]
        missing = acknowledged - set(keys)
        held(not missing, f"{len(missing)} acknowledged writes are missing: {sorted(missing)[:10]}")
        held(sorted(keys) == sorted(fields) == sorted(elements) and len(keys) == int(count),
             f"{len(keys)} keys, {len(fields)} fields, {len(elements)} elements, counted {count}")
        filed = [line for node in self.cluster.members() for line in losers_of(node) if line["reason"] != "inherited"]
        assert {line["key"] for line in filed} <= {"last"}, filed[:5]
        print(f"       {len(acknowledged)} transactions acknowledged, {int(count)} counted", flush=True)


def answer(node, *commands):
    """Runs `commands` at `node`, and returns the last reply. Retries after TRYAGAIN or a disconnect, which is how
    azimuth tells a session that its writes were lost."""
    def replied():
        with contextlib.suppress(Closed), node.client(timeout=60) as client:
            reply = client.pipeline(["AZIMUTH", "SESSION", "connection"], *[each.split() for each in commands])[-1]
            return "TRYAGAIN" not in str(reply) and [reply]
    return wait_until(replied, 60, "an answer")[0]


def is_refused(reply):
    assert isinstance(reply, RespError), reply
    return reply.startswith("CLUSTERDOWN azimuth: this side of a split has no majority")


def check_refusals(node):
    for commands in (["AZIMUTH DURABILITY quorum", "SET refused 1"], ["AZIMUTH CONSISTENCY strong", "GET count"],
                     ["AZIMUTH DURABILITY quorum", "MULTI", "SET refused 1", "EXEC"]):
        wait_until(lambda: is_refused(answer(node, *commands)), 60, f"{commands} is refused because of the split")
    assert answer(node, "GET refused") is None
    assert "\nazimuth_split 1\n" in node.get("/metrics")[1]


@only_azimuth
def one_against_two(stage):
    with PlacedCluster(stage, text=MERGE) as cluster:
        sidecar = cluster.add("s1", member=False).start()
        cluster.wait_whole()
        with Books(cluster) as books:
            for place in (0, 1):  # Cut off the primary in the first round, and a replica in the second.
                majority = cast(cluster)
                alone = majority.pop(place)
                with parted(cluster, [alone, sidecar], majority):
                    primary_of(cluster, [alone, sidecar])
                    primary = primary_of(cluster, majority, split=False)
                    wait_until(lambda: answer(primary, "AZIMUTH DURABILITY quorum", f"SADD safe {place}") in (0, 1), 60,
                               "a quorum write")
                    books.progress(5)
                    assert "no majority" in answer(alone, "AZIMUTH SWITCHOVER")
                    check_refusals(alone)
                    check_refusals(sidecar)
                    time.sleep(stage.options.seconds)  # This is the duration of the split.
                wait_until(lambda: all(map(alone.events, ("split_began", "split_ended", "merge_done"))), 60, "logged")
        wait_until(lambda: answer(sidecar, "AZIMUTH CONSISTENCY strong", "SCARD safe") == 2, 60, "a strong read")


@only_azimuth
def two_against_two(stage):
    with PlacedCluster(stage, members=4, text=MERGE) as cluster:
        members = cast(cluster)
        sides = members[:2], members[2:]
        with Books(cluster) as books, parted(cluster, *sides):
            for side in sides:
                primary_of(cluster, side)
            books.progress(5)
            for node in members:
                check_refusals(node)
            for here, there in itertools.permutations(sides):
                token = answer(here[0], "SET last mine", "AZIMUTH TOKEN")
                with there[0].client(timeout=60) as client:
                    assert client.cmd("AZIMUTH", "SESSION", "connection") == "OK"
                    replies = [client.cmd("AZIMUTH", "TOKEN", token), reply_or_disconnect(client, "GET", "last")]
                # The read-your-writes token stands for a write on the other side of the split, so the read must not
                # succeed. This side either does not know the token's replication position, or treats the write as lost.
                assert "TRYAGAIN" in str(replies) or replies == ["OK", DISCONNECTED], replies
            time.sleep(stage.options.seconds)  # This is the duration of the split.


@only_azimuth
def three_sides_a_witness_and_a_restart(stage):
    with PlacedCluster(stage, text=MERGE) as cluster:
        cluster.wait_whole()
        witness = cluster.add("w1", member=False, voter=True).start()
        wait_until(lambda: all("w1" in node.status()["cluster"]["voters"] for node in cluster.nodes), 60, "w1 votes")
        first, second, third = cast(cluster)
        sides = [first], [second, witness], [third]
        with Books(cluster) as books, parted(cluster, *sides):
            for side in sides:
                primary_of(cluster, side)
            books.progress(5)
            third.kill()
            third.start()
            books.progress(5)
            time.sleep(stage.options.seconds)  # This is the duration of the split.


@only_azimuth
def a_side_replaces_its_primary(stage):
    with PlacedCluster(stage, members=4, text=MERGE) as cluster:
        members = cast(cluster)
        side = members[2:]
        with Books(cluster) as books, parted(cluster, members[:2], side):
            first = primary_of(cluster, side)
            books.progress(5)
            first.end()
            primary_of(cluster, [node for node in side if node is not first])
            first.start()
            primary_of(cluster, side)
            books.progress(5)


if __name__ == "__main__":
    netns.run(__doc__, options)
