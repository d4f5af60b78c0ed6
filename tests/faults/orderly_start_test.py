"""Tests the start of a cluster that was stopped in order. The former primary leads without waiting for an AOF rewrite,
and members that load snapshots take no full copy."""
# load: 30 s, 40 % of a core
# full: release --server redis-8.8
# full: release --server valkey-9
import contextlib
import socket
import time
from collections.abc import Iterator

from disks import (AOF, FOR_EVER_US, OLD_RDB, Ledger, ask, boot, cut_power, force, owning_cluster,
                   shut_down, wait_checkpointed, wait_info, with_quorum)
from splits import open_values, wait_merge

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until

NO_PINGS = ("--repl-ping-replica-period", "3600")
PING_BYTES = 14


def offset_of(node: ClusterNode) -> int:
    return int(node.redis_info("master_repl_offset"))


def settle(cluster: Cluster, primary: ClusterNode) -> list[ClusterNode]:
    """Waits until all members hold the same, and returns the replicas."""
    wait_checkpointed(cluster.nodes, primary)
    wait_until(lambda: len({offset_of(node) for node in cluster.nodes}) == 1, what="equal offsets")
    return [node for node in cluster.nodes if node is not primary]


def check_resumed(cluster: Cluster, primary: ClusterNode) -> None:
    assert cluster.wait_primary() is primary
    with_quorum(primary, ["SET", "after", "the start"])
    for node in cluster.nodes:
        wait_until(lambda: ask(node, "GET", "after") == b"the start", what="the write arrives")
    assert primary.redis_info("sync_full") == "0", primary.redis.log()[-4000:].decode()


@contextlib.contextmanager
def endless_rewrites(cluster: Cluster) -> Iterator[None]:
    """Starts the members so that no rewrite ends, and kills them at the end of the `with` block."""
    for node in cluster.nodes:
        node.redis.command += ["--rdb-key-save-delay", FOR_EVER_US]
    try:
        boot(cluster.nodes)
        yield
    finally:
        cut_power(cluster.nodes)


@only_azimuth
def the_primary_leads_with_its_aof_while_the_replicas_rewrite_theirs(stage: Stage) -> None:
    with owning_cluster(stage, options=NO_PINGS) as cluster:
        primary = cluster.wait_whole()
        Ledger().write(primary)
        shut_down(settle(cluster, primary))
        wait_until(lambda: primary.status()["primary"] is None, what="the end of the lease")
        shut_down([primary])
        with endless_rewrites(cluster):
            assert cluster.wait_primary() is primary
            cluster.write(primary, "after", "the start")
            assert primary.redis_info("aof_enabled") == "1"


@only_azimuth
def own_servers_resume_from_their_snapshots_though_a_key_has_expired(stage: Stage) -> None:
    with owning_cluster(stage, options=("--appendonly", "no", *NO_PINGS)) as cluster:
        primary = cluster.wait_whole()
        expiry = int(time.time()) + 4
        with_quorum(primary, ["SET", "brief", 100, "EXAT", expiry], ["SET", "count", 1])
        shut_down([*settle(cluster, primary), primary])
        wait_until(lambda: time.time() > expiry, what="the key's time is over")
        boot(cluster.nodes)
        check_resumed(cluster, primary)
        assert [ask(primary, "INCR", key) for key in ("brief", "count")] == [1, 2]
        settle(cluster, primary)
        assert all(ask(node, "MGET", "brief", "count") == [b"1", b"2"] for node in cluster.nodes)


@only_azimuth
def a_primary_that_returns_too_late_keeps_its_last_write(stage: Stage) -> None:
    with owning_cluster(stage, options=NO_PINGS) as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "before", "the stop")
        replicas = settle(cluster, primary)
        shut_down(replicas)
        with primary.redis.connect() as client:
            assert client.pipeline(["CONFIG", "SET", "min-replicas-to-write", 0], ["SET", "only", "here"])[1] == "OK"
        shut_down([primary])
        boot(replicas)
        force(replicas[0], replicas[0])
        boot([primary])
        wait_merge(primary, "done")
        assert open_values(primary) == {"only": b"here"} and ask(replicas[0], "GET", "only") is None


@only_azimuth
def separate_servers_resume_from_their_snapshots_though_one_lacks_a_ping(stage: Stage) -> None:
    with Cluster(stage, redis=(*OLD_RDB, *NO_PINGS)) as cluster:
        primary = cluster.wait_whole()
        with_quorum(primary, ["SELECT", 3], ["SET", "before", "the stop"])
        first, second = settle(cluster, primary)
        end = offset_of(first)
        shut_down([first])
        ask(primary, "CONFIG", "SET", "repl-ping-replica-period", 2)
        wait_until(lambda: offset_of(second) > end, what="a ping")
        ask(primary, "CONFIG", "SET", "repl-ping-replica-period", 3600)
        harness.staged(offset_of(primary) == end + PING_BYTES, "there was more than one ping")
        shut_down([second, primary])
        boot([primary, first, second])
        check_resumed(cluster, primary)


@only_azimuth
def separate_servers_resume_though_the_leader_starts_before_its_redis(stage: Stage) -> None:
    """A member that followed the leader's last epoch in vain would cost the leader a fork."""
    with Cluster(stage, redis=(*OLD_RDB, *NO_PINGS)) as cluster:
        primary = cluster.wait_whole()
        with_quorum(primary, ["SET", "before", "the stop"])
        replicas = settle(cluster, primary)
        shut_down([*replicas, primary])
        failed = [len(node.events("ballot_failed")) for node in cluster.nodes]
        primary.start()
        boot(replicas)
        wait_until(lambda: [len(node.events("ballot_failed")) for node in cluster.nodes] != failed,
                   what="an election waits for the leader's Redis")
        assert [node.redis_info("role") for node in replicas] == ["master", "master"]
        primary.redis.restart()
        check_resumed(cluster, primary)


@only_azimuth
def separate_servers_resume_after_they_have_followed_a_leader_in_vain(stage: Stage) -> None:
    """A restarted leader of release 0.6.0 announces its last epoch, and its members may follow that."""
    with Cluster(stage, redis=(*OLD_RDB, *NO_PINGS)) as cluster:
        primary = cluster.wait_whole()
        with_quorum(primary, ["SET", "before", "the stop"])
        replicas = settle(cluster, primary)
        shut_down([*replicas, primary])
        with socket.socket() as refusing:
            refusing.bind(("127.0.0.1", 0))
            for node in replicas:
                node.redis.restart()
                assert ask(node, "REPLICAOF", *refusing.getsockname()) == "OK"
                node.start()
            boot([primary])
            check_resumed(cluster, primary)


@only_azimuth
def a_replica_that_lacks_a_write_or_has_changed_takes_a_copy(stage: Stage) -> None:
    with Cluster(stage, redis=(*OLD_RDB, *NO_PINGS)) as cluster:
        primary, ledger = cluster.wait_whole(), Ledger()
        first, second = settle(cluster, primary)
        shut_down([first])
        ledger.write(primary)
        shut_down([second, primary])
        second.redis.restart()
        ask(second, "CONFIG", "SET", "min-replicas-to-write", 0)
        assert ask(second, "DEL", ledger.keys[0]) == 1
        boot([primary, first])
        second.start()
        cluster.wait_whole()
        ledger.check(*cluster.nodes)


@only_azimuth
def the_tap_does_not_wait_for_a_child(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        primary = cluster.wait_whole()
        Ledger().write(primary)
        replicas = settle(cluster, primary)
        shut_down([*replicas, primary])
        primary.redis.restart()
        wait_info(primary, loading="0")
        ask(primary, "CONFIG", "SET", "rdb-key-save-delay", FOR_EVER_US)
        ask(primary, "BGREWRITEAOF")
        try:
            primary.start()
            # Without their servers the replicas only vote, so none of them can win instead.
            for node in replicas:
                node.start()
            assert cluster.wait_primary() is primary
            cluster.write(primary, "after", "the start")
        finally:
            cut_power(cluster.nodes)


if __name__ == "__main__":
    harness.run(__doc__)
