"""Tests replicas that fail to apply a replicated write (I15 in session/invariants.md). Such a replica must get no reads
until it has done a full resync. Azimuth must not start a resync that the replica could not load."""
# load: 20 s, 25 % of a core
# checks: release --server valkey-9
import contextlib
import json
import subprocess
from collections.abc import Iterator
from typing import Any

from tally import compile_module

import harness
from cluster import Cluster, ClusterNode
from followed import QUICK_SYNC, Follower, ask, info, replicate, wait_in_sync
from harness import RedisServer, Stage, only_azimuth, wait_until
from redis_cluster import RedisCluster
from resp import Client
from sharded import Sharded

NO_FLUSHALL = ("--rename-command", "FLUSHALL", "")


@contextlib.contextmanager
def unequal(stage: Stage, usual: tuple[str, ...],
            odd: tuple[str, ...]) -> Iterator[tuple[Cluster, ClusterNode, ClusterNode]]:
    """Yields a cluster, its primary, and a replica whose Redis has the options `odd` instead of `usual`."""
    with Cluster(stage, redis=usual, start=False) as cluster:
        replica = cluster.nodes[-1]
        replica.redis.kill()
        replica.redis.options[len(replica.redis.options) - len(usual):] = odd
        replica.redis.restart()
        for node in cluster.nodes:
            node.start()
        primary = cluster.lead_by("a1")
        cluster.write(primary, "k", "old")
        cluster.wait_same_data()
        yield cluster, primary, replica


def diverged(findings: list[dict[str, str]]) -> str:
    return "\n".join(each["text"] for each in findings if each["name"] == "diverged")


def shown(node: Any) -> str:
    return diverged(node.status().get("findings", []))


def read_eventually(node: ClusterNode) -> Any:
    with node.client() as client:
        assert client.cmd("AZIMUTH", "CONSISTENCY", "eventual") == "OK"
        return client.cmd("GET", "k")


def flush_database_20(primary: ClusterNode) -> None:
    with primary.client() as client:
        assert client.pipeline(["SELECT", 20], ["SET", "k", "of 20"], ["FLUSHDB"]) == ["OK"] * 3


@only_azimuth
def i15_a_member_with_a_disabled_command_copies_again(stage: Stage) -> None:
    with unequal(stage, (), NO_FLUSHALL) as (cluster, primary, replica):
        with primary.client() as client:
            assert client.cmd("FLUSHALL") == "OK"
        wait_until(lambda: replica.events("redis_diverged"), what="the failure is noticed")
        wait_until(lambda: read_eventually(replica) is None, what="the old value is not read")
        cluster.wait_same_data()
        cluster.wait_whole()
        wait_until(lambda: not shown(primary) and not shown(replica), what="the finding is gone")
        assert [node for node in cluster.nodes if node.events("redis_diverged")] == [replica]


@only_azimuth
def i15_a_member_that_cannot_load_a_copy_keeps_its_data_and_stays_out(stage: Stage) -> None:
    def stays_out() -> None:
        wait_until(lambda: all("`databases 32`" in shown(node) for node in cluster.nodes), what="the cause is named")
        wait_until(lambda: info(replica.redis).get("master_link_status") == "up", what="it replicates")
        cluster.write(primary, "later", stage.random.random())
        wait_until(lambda: ask(replica.redis, "GET", "later") == ask(primary.redis, "GET", "later"), what="it keeps up")
        assert not next(each for each in replica.status()["members"] if each["id"] == replica.id)["ready"]
        assert read_eventually(replica) == b"old" and ask(replica.redis, "GET", "k") is None

    def restart_from_its_snapshot(*options: str) -> None:
        assert ask(replica.redis, "SAVE") == "OK"
        replica.redis.kill()
        replica.redis.options += ["--replicaof", "127.0.0.1", str(harness.free_port()), *options]
        replica.redis.restart()

    with unequal(stage, ("--databases", "32"), ()) as (cluster, primary, replica):
        copies = primary.redis_info("sync_full")
        flush_database_20(primary)
        stays_out()
        with primary.client() as client:
            wait_until(lambda: client.pipeline(["INCR", "n"], ["WAIT", 2, 300])[1] == 1, what="it counts as no copy")
        doctor = subprocess.run([stage.binary, "doctor", "--json", primary.file], capture_output=True, timeout=60)
        assert replica.id in diverged(json.loads(doctor.stdout)), doctor
        assert ask(replica.redis, "CONFIG", "RESETSTAT") == "OK"
        replica.kill()
        replica.start()
        stays_out()
        restart_from_its_snapshot()
        stays_out()
        assert primary.redis_info("sync_full") == copies
        restart_from_its_snapshot("--databases", "32")
        cluster.wait_same_data()
        cluster.wait_whole()


@only_azimuth
@harness.needs(redis=(7, 0))
def i15_a_write_that_fails_while_azimuth_is_away_counts(stage: Stage) -> None:
    with unequal(stage, ("--databases", "32"), ()) as (_, primary, replica):
        assert ask(replica.redis, "CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
        assert ask(primary.redis, "SET", "paused", "here") == "OK"
        flush_database_20(primary)
        end = int(primary.redis_info("master_repl_offset"))
        wait_until(lambda: int(replica.redis_info("slave_read_repl_offset")) >= end, what="the write has arrived")
        harness.freeze(replica.process)
        assert ask(replica.redis, "CLIENT", "UNPAUSE") == "OK"
        wait_until(lambda: replica.redis_info("unexpected_error_replies") != "0", what="the write fails")
        replica.kill()
        replica.start()
        wait_until(lambda: shown(replica), what="the failure is noticed")


@only_azimuth
@harness.needs(redis=(6, 2))
def i15_a_missing_module_counts_and_a_modules_own_error_does_not(stage: Stage) -> None:
    with unequal(stage, ("--loadmodule", compile_module()), ()) as (cluster, primary, replica):
        healthy = cluster.by_id("b1")
        with primary.client() as client:
            assert client.cmd("TALLY.EACH", -1).startswith("ERR no such number")
        wait_until(lambda: healthy.redis_info("unexpected_error_replies") == "1", what="the error is counted")
        polls = calls(healthy.redis, "role")
        wait_until(lambda: calls(healthy.redis, "role") >= polls + 3, what="azimuth has looked")
        wait_until(lambda: "lacks a module" in shown(replica), what="the cause is named")
        assert not healthy.events("redis_diverged")

        # Create a key of the module's type, which the replica cannot load. After its restart the replica needs a full
        # resync, and azimuth must leave it with its old data instead.
        with primary.client() as client:
            assert client.cmd("TALLY.BUMP", "tally") == 1
        assert ask(replica.redis, "SAVE") == "OK"
        replica.redis.kill()
        replica.redis.restart()
        wait_until(lambda: calls(replica.redis, "role") >= 30, what="azimuth has looked")
        assert replica.redis_role() == "master" and ask(replica.redis, "GET", "k") == b"old"


def calls(server: RedisServer, command: str) -> int:
    return int(info(server, "commandstats").get(f"cmdstat_{command}", "calls=0").split(",")[0].removeprefix("calls="))


def is_read(replica: RedisServer, client: Client) -> bool:
    before = calls(replica, "strlen")
    return client.cmd("STRLEN", "k") >= 0 and calls(replica, "strlen") > before


def check_is_left_until_it_copies(front: Any, client: Client, primary: RedisServer, replica: RedisServer) -> None:
    """Checks that a diverged replica gets no reads until its next full resync. `replica` must lack FLUSHALL, and is not
    managed by azimuth."""
    assert client.cmd("SET", "k", "old") == "OK"
    wait_until(lambda: is_read(replica, client), what="a read at the replica")
    assert client.cmd("FLUSHALL") == "OK"
    wait_until(lambda: replica.endpoint in shown(front), what="the failure is noticed")
    wait_until(lambda: client.cmd("GET", "k") is None, what="the old value is not read")
    assert client.cmd("SET", "other", "new") == "OK"
    wait_in_sync(primary, replica)
    assert not any(is_read(replica, client) for _ in range(20))
    # Force a full resync, by changing the primary's replication id and disconnecting the replica.
    assert ask(primary, "DEBUG", "CHANGE-REPL-ID") == "OK" and ask(primary, "CLIENT", "KILL", "TYPE", "replica") == 1
    wait_until(lambda: not shown(front), what="the copy is noticed")
    assert ask(replica, "DBSIZE") == 1


@only_azimuth
def i15_a_followed_replica_is_left_until_it_copies(stage: Stage) -> None:
    primary, replica = stage.redis(*QUICK_SYNC, "--enable-debug-command", "local"), stage.redis(*NO_FLUSHALL)
    replicate(primary, replica)
    node = Follower(stage, [primary, replica], near=[replica])
    node.wait_primary(primary)
    check_is_left_until_it_copies(node, node.session(), primary, replica)
    client = node.session()
    wait_until(lambda: is_read(replica, client), what="a read at the replica")


@only_azimuth
def i15_a_shards_replica_is_left_until_it_copies(stage: Stage) -> None:
    cluster = RedisCluster.of(stage, "--enable-debug-command", "local", shards=1, replicas=1)
    primary, replica = cluster.nodes
    replica.kill()
    replica.options += NO_FLUSHALL
    replica.restart()
    wait_in_sync(primary, replica)
    site = Sharded(stage, cluster, near=[replica])
    client = site.connect()
    check_is_left_until_it_copies(site, client, primary, replica)
    assert client.cmd("SET", "k", "new") == "OK"
    wait_until(lambda: is_read(replica, client), what="a read at the replica")


if __name__ == "__main__":
    harness.run(__doc__)
