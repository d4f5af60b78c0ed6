"""Tests that checkpoints decide the election after a crash of all members, unless the checkpoints are stale.

A checkpoint is a replication position that the primary's azimuth writes into the data, so that a Redis which restarts
from its files shows how recent they are. It is stored in one of two forms: as a function library or as a key.
"""
# load: 30 s, 20 % of a core
# full: release --server redis-6.0
# full: release --server redis-8.8
# full: release --server valkey-9
import pathlib
from typing import Any

from disks import (AOF, AWAITS_ALL, UNBUFFERED_AOF, Ledger, advised, boot, checkpoint_of, copy_of, cut_power, force,
                   members_file, put_back, shut_down, wait_checkpointed, with_quorum)
from kept import in_snapshot

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, held, needs, only_azimuth, wait_until


def ask(node: ClusterNode, *command: Any) -> Any:
    with node.redis.connect() as client:
        return client.cmd(*command)


def lose_the_end_of_the_primary(cluster: Cluster, *writes: list[str]) -> ClusterNode:
    """Runs `writes` and then crashes all members, in such a way that only the last member's files keep those writes.
    The first member must be the primary. Returns the primary that is elected after the restart."""
    a, b, _ = cluster.nodes
    wait_checkpointed(cluster.nodes, a)
    older = copy_of(a.redis.dir)
    b.kill()
    with_quorum(a, *writes)
    cut_power(cluster.nodes)
    put_back(older, a.redis.dir)
    boot(cluster.nodes)
    return cluster.wait_whole()


@only_azimuth
def i18_one_file_is_enough_for_the_very_last_write(stage: Stage) -> None:
    with Cluster(stage, redis=(*AOF, "--appendfsync", "always"), text=AWAITS_ALL) as cluster:
        cluster.lead_by("a1")
        primary = lose_the_end_of_the_primary(cluster, ["FLUSHALL"], ["SET", "key", "value"])
        held(ask(primary, "KEYS", "*") == [b"key"], f"{primary.id} lacks the write")


@only_azimuth
def i5_deletions_stay_when_memory_is_full(stage: Stage) -> None:
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        with_quorum(cluster.lead_by("a1"), ["MSET", "gone", 1, "kept", 1])
        assert ask(cluster.nodes[0], "CONFIG", "SET", "maxmemory", 1) == "OK"
        primary = lose_the_end_of_the_primary(cluster, ["DEL", "gone"])
        held(ask(primary, "KEYS", "*") == [b"kept"], f"{primary.id} has the deleted key")
        if isinstance(ask(primary, "FUNCTION", "LIST"), list):
            wait_until(lambda: b"db15" not in ask(primary, "INFO", "keyspace"), what="the library replaces the key")


@only_azimuth
def i18_the_key_leaves_an_applications_database_and_still_decides(stage: Stage) -> None:
    with Cluster(stage, redis=(*AOF, "--appendfsync", "always"), text=AWAITS_ALL) as cluster:
        a = cluster.lead_by("a1")
        if isinstance(ask(a, "FUNCTION", "LIST"), list):
            assert ask(a, "ACL", "SETUSER", "default", "-function|list", "-function|load") == "OK"
        with_quorum(a, ["SET", "key", "old"])
        wait_until(lambda: b"db15:keys=1," in ask(a, "INFO", "keyspace"), what="the key")
        with a.client() as application:
            assert application.pipeline(["SELECT", 15], ["HSET", "user", "name", "x"]) == ["OK", 1]
            wait_until(lambda: application.cmd("KEYS", "*") == [b"user"], what="the key has left")
            assert application.cmd("FLUSHDB") == "OK"
        primary = lose_the_end_of_the_primary(cluster, ["SET", "key", "new"])
        held(ask(primary, "GET", "key") == b"new", f"{primary.id} lacks the write")
        with_quorum(primary, ["SET", "key", "newer"])
        assert b"db15" not in ask(primary, "INFO", "keyspace")


@only_azimuth
@needs(redis=(6, 2))
def a_pause_of_writes_delays_no_strong_read_and_misleads_no_election(stage: Stage) -> None:
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        a, b, c = cluster.nodes
        cluster.lead_by(a.id)

        def read_during_pause(node: ClusterNode) -> None:
            wait_checkpointed([a, node], a)
            with a.redis.connect() as direct, node.client() as reader:
                # The transaction leaves no room for a checkpoint between the write and the pause.
                count, _ = direct.pipeline(["MULTI"], ["INCR", "n"], ["CLIENT", "PAUSE", 600_000, "WRITE"], ["EXEC"])[3]
                assert reader.pipeline(["AZIMUTH", "CONSISTENCY", "strong"], ["GET", "n"]) == ["OK", b"%d" % count]
            assert "checkpoints_from" not in members_file(a)

        read_during_pause(b)
        assert ask(a, "CLIENT", "UNPAUSE") == "OK"
        wait_until(lambda: "checkpoints_from" in members_file(a), what="checkpoints are trusted again")
        b.kill()
        read_during_pause(c)
        cut_power([a, c])  # The Redis of b is left running. It knows its offset, but lacks what the read has shown.
        boot([a, c])
        b.start()
        wait_until(lambda: cluster.agreed() or "unknown age" in str(a.status()) and advised(a), 30, "a decision")
        if not cluster.agreed():
            force(a, a)
        held(ask(cluster.wait_whole(), "GET", "n") == b"2", "the primary lacks what a `strong` read has shown")


@only_azimuth
def an_idle_cluster_writes_nothing(stage: Stage) -> None:
    with Cluster(stage, redis=(*AOF, "--repl-ping-replica-period", "1")) as cluster:
        primary = cluster.wait_whole()
        wait_checkpointed(cluster.nodes, primary)
        with_quorum(primary, ["SET", "key", "value"])
        last, offsets = checkpoint_of(primary), set()

        def has_pinged_twice() -> bool:
            with_quorum(primary, ["GET", "key"])
            offsets.add(primary.redis_info("master_repl_offset"))
            return len(offsets) > 2
        wait_until(has_pinged_twice, what="pings")
        assert checkpoint_of(primary) == last


def write_without_checkpoints(cluster: Cluster) -> Ledger:
    """Uses an ACL rule to keep azimuth from writing checkpoints, and then writes keys while the second member's azimuth
    is down. That member thus has less data than the others, but the same checkpoint. Returns a Ledger that lists the
    written keys."""
    a, b, _ = cluster.nodes
    wait_checkpointed(cluster.nodes, cluster.lead_by(a.id))
    assert ask(a, "ACL", "SETUSER", "default", "-function", "resetkeys", "~written:*") == "OK"
    b.kill()
    ledger = Ledger()
    ledger.write(a)
    assert "checkpoints_from" not in members_file(a)
    return ledger


@only_azimuth
@needs(redis=(7, 0))
def i5_stale_checkpoints_decide_no_election(stage: Stage) -> None:
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        ledger = write_without_checkpoints(cluster)
        a, b, c = cluster.nodes
        wait_until(lambda: "no_checkpoints" in str(a.status()), what="a finding")
        cut_power([a, c])  # The Redis of b is left running, so it still knows its replication offset.
        boot([a, c])
        b.start()
        wait_until(lambda: cluster.agreed() or "unknown age" in str(a.status()) and advised(a), 30, "a decision")
        held(not cluster.agreed(), "a primary was elected by stale checkpoints")
        force(a, a)
        ledger.check(cluster.wait_whole())


@only_azimuth
@needs(redis=(7, 0))
def an_orderly_stop_needs_no_checkpoints(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        ledger = write_without_checkpoints(cluster)
        a, b, c = cluster.nodes
        b.redis.kill()
        shut_down([c, a])
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


@only_azimuth
@needs(redis=(7, 0))
def i5_without_checkpoints_a_shortened_file_is_not_trusted_after_an_orderly_stop(stage: Stage) -> None:
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        ledger = write_without_checkpoints(cluster)
        a, b, c = cluster.nodes
        b.redis.kill()
        shut_down([c, a])
        file, = pathlib.Path(a.redis.dir).glob("appendonlydir/*.incr.aof")
        file.write_bytes(file.read_bytes().split(ledger.keys[10])[0])
        boot(cluster.nodes)
        wait_until(lambda: cluster.agreed() or "unknown age" in str(a.status()) and advised(a), 30, "a decision")
        held(not cluster.agreed(), "a shortened file has won")
        force(a, a)
        assert in_snapshot(c, f"EXISTS {ledger.keys[-1].decode()}") == 1


if __name__ == "__main__":
    harness.run(__doc__)
