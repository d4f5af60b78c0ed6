"""Tests that a write through one node becomes visible at the other nodes, even while their replicas lack it.

The primary's node announces its replication offset, and the other nodes stop reading at replicas that are behind it.
"""
# load: 7 s, 35 % of a core
import contextlib
import time

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, promptly, wait_until
from reading import is_told_of_loss, reads_next_door, replicas_of, route
from resp import Client

# This high limit keeps azimuth from avoiding a paused replica merely because it lags. A read then leaves the replica
# only if the replica is behind the offset that the read must see. These tests check that rule.
PATIENT = "[reads]\nlag_ms_max = 60000\n"


def readers_at(stack: contextlib.ExitStack, nodes: list[ClusterNode]) -> list[Client]:
    """Returns one client for each node, after waiting until that client's reads go to a replica."""
    readers = [stack.enter_context(node.client(timeout=20)) for node in nodes]
    for node, reader in zip(nodes, readers):
        reads_next_door(reader, reason="read-local" if node.member else "read-region")
    return readers


def hold(stack: contextlib.ExitStack, nodes: list[ClusterNode]) -> list[Client]:
    """Stops the nodes' Redis servers from applying writes. Returns a connection to each server."""
    held = [stack.enter_context(node.redis.connect()) for node in nodes]
    for each in held:
        assert each.cmd("CLIENT", "PAUSE", "60000", "WRITE") == "OK"
        stack.callback(each.cmd, "CLIENT", "UNPAUSE")
    return held


def write_until_announced(writer: Client, value: bytes, readers: list[Client]) -> None:
    """Repeats the write until the readers see it, because the datagram that announces it may be lost."""
    def announced() -> bool:
        assert writer.cmd("SET", "k", value) == "OK"
        return all(route(reader, "GET", "k")[1] == "behind-floor" for reader in readers)
    wait_until(announced, what="the announced offset at every node")


@only_azimuth
def members_sidecars_and_witnesses_read_what_their_replica_lacks(stage: Stage) -> None:
    with Cluster(stage, witnesses=1, sidecars=1, workers=2, text=PATIENT) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        writer = stack.enter_context(primary.client(timeout=20))
        assert writer.cmd("SET", "k", "old") == "OK"
        cluster.wait_same_data()
        others = [node for node in cluster.nodes if node is not primary]
        readers = readers_at(stack, others)
        with contextlib.ExitStack() as held:
            hold(held, replicas_of(cluster, primary))
            write_until_announced(writer, b"new", readers)
            assert [reader.cmd("GET", "k") for reader in readers] == [b"new"] * len(readers)
        readers_at(stack, others)


@only_azimuth
def a_floor_that_a_failover_loses_is_dropped_and_nobody_is_told(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, text=PATIENT) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        writer = stack.enter_context(primary.client(timeout=20))
        assert writer.cmd("SET", "k", "kept") == "OK"
        cluster.wait_same_data()
        others = [node for node in cluster.nodes if node is not primary]
        readers = readers_at(stack, others)
        with contextlib.ExitStack() as held:
            replicas = hold(held, replicas_of(cluster, primary))
            write_until_announced(writer, b"lost" * 1000, readers)
            primary.kill(redis=True)
            for each in replicas:
                # Closing the replication link makes the paused replica discard the writes that it has not applied yet.
                each.cmd("CLIENT", "KILL", "TYPE", "master")
        successor = cluster.wait_primary(but=primary)
        for node, reader in zip(others, readers):
            assert not is_told_of_loss(reader), node.id
            if node is not successor:
                reads_next_door(reader, reason="read-local" if node.member else "read-region")


@only_azimuth
def announcements_end_with_the_writes(stage: Stage) -> None:
    """An idle primary must stop announcing its replication offset.

    It normally sends about 30 datagrams a second, and announcements would add 280. The bound of 140 lies in between.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        began = time.monotonic()
        before = primary.status()["cluster"]["datagrams"]["sent"]
        time.sleep(1)
        sent = primary.status()["cluster"]["datagrams"]["sent"] - before
        promptly(sent < 140 * (time.monotonic() - began), f"an idle primary has sent {sent} datagrams")


if __name__ == "__main__":
    harness.run(__doc__)
