#!/usr/bin/python3
"""Tests a primary that is busy with a slow command, and a read that ends the Redis that runs it.

Redis answers nobody during a slow command. Once a script has run for five seconds, Redis refuses other commands with
BUSY, and accepts SCRIPT KILL.
"""
# load: 105 s, 20 % of a core
# checks: release
import contextlib
import resource
from collections.abc import Iterator

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, held, in_time, only_azimuth, staged, wait_until
from reading import reads_next_door, replicas_of
from resp import Client

ENDLESS = "while true do end"
# Longer than cluster.hold_timeout_ms plus the timeouts of a connection that stalls and of the one that replaces it.
LONG_S = 10


def wait_busy(server: RedisServer) -> None:
    with server.connect() as direct:
        wait_until(lambda: str(direct.cmd("ROLE")).startswith("BUSY"), what="Redis says BUSY")


@contextlib.contextmanager
def sleeping(node: ClusterNode, seconds: int) -> Iterator[Client]:
    """The node's Redis is in a slow command that is no script. Yields that command's client, and awaits its reply."""
    with node.redis.connect(timeout=seconds + 20) as direct, node.redis.connect() as probe:
        def is_silent() -> bool:
            probe.send("PING")
            return bool(probe.silent(0.3) or probe.read() != "PONG")

        direct.send("DEBUG", "SLEEP", seconds)
        wait_until(is_silent, what="Redis is silent")
        yield direct
        assert direct.read() == "OK"


def assert_still_leads(cluster: Cluster, primary: ClusterNode, epoch: int) -> None:
    cluster.check_lease()
    held(cluster.agreed() == (epoch, primary.id), primary.events("re_election"))


@only_azimuth
def a_long_script_runs_once_and_is_acknowledged(stage: Stage) -> None:
    """Its `quorum` write is confirmed, although the script outlasts the hold timeout. The script ends by the clock, or
    by its CPU time on a server whose TIME stands still in scripts."""
    script = """redis.call('INCR', KEYS[1])
        local function s() return tonumber(redis.call('INFO', 'cpu'):match('used_cpu_user:(%S+)')) end
        local ends, ends_at = s() + 7, redis.call('TIME')[1] + 12
        while s() < ends and tonumber(redis.call('TIME')[1]) < ends_at do end return redis.call('GET', KEYS[1])"""
    with Cluster(stage, listen='durability = "quorum"\n', errors=True) as cluster:
        primary = cluster.wait_whole()
        epoch = primary.status()["epoch"]
        node = replicas_of(cluster, primary)[0]
        cluster.write(node, "n", "0")
        with node.client(timeout=60) as client, node.client() as other:
            client.send("EVAL", script, 1, "n")
            wait_busy(primary.redis)
            refusal = other.cmd("INCR", "n")
            held(str(refusal).startswith("BUSY "), refusal)
            reply = client.read()
            held(reply == b"1", reply)
            assert other.cmd("INCR", "n") == 2
        assert_still_leads(cluster, primary, epoch)


@only_azimuth
def a_new_connection_can_kill_a_script(stage: Stage) -> None:
    """It can at every kind of node, and every node stays ready, so a Kubernetes Service still leads there."""
    with Cluster(stage, sidecars=1, redis=("--lua-time-limit", "10")) as cluster:
        primary = cluster.wait_whole()
        epoch = primary.status()["epoch"]
        replica, sidecar = replicas_of(cluster, primary)[0], cluster.by_id("s1")
        with primary.client() as admin:
            assert admin.cmd("ACL", "SETUSER", "operator", "on", ">secret", "~*", "+@all") == "OK"
        for node, level in ((primary, "causal"), (replica, "strong"), (sidecar, "causal")):
            with replica.client() as stuck:
                stuck.send("EVAL", ENDLESS, 0)
                wait_busy(primary.redis)
                # What a node knows of the need to log in is good for one second.
                assert stuck.silent(1.5)
                for each in cluster.nodes:
                    assert each.get("/readyz/synced" if each.member else "/readyz")[0] == 200, each.id
                with node.client() as operator:
                    assert operator.cmd("AUTH", "operator", "secret") == "OK"
                    assert operator.cmd("AZIMUTH", "CONSISTENCY", level) == "OK"
                    refusal = operator.cmd("SET", "k", "v")
                    held(str(refusal).startswith("BUSY "), refusal)
                    reply = operator.cmd("SCRIPT", "KILL")
                    held(reply == "OK", reply)
                assert "killed" in stuck.read()
        assert_still_leads(cluster, primary, epoch)


@only_azimuth
def clients_wait_for_a_slow_command(stage: Stage) -> None:
    """Nobody is disconnected or refused: no client from before it, and none that connects meanwhile."""
    with Cluster(stage, sidecars=1) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        epoch = primary.status()["epoch"]
        nodes = (primary, replicas_of(cluster, primary)[0], cluster.by_id("s1"))

        def connect() -> list[Client]:
            return [stack.enter_context(node.client(timeout=LONG_S + 20)) for node in nodes]

        early, late, confirmed = connect(), connect(), connect()
        for client in confirmed:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        for client in early + late + confirmed:
            assert client.cmd("SET", "n", 0) == "OK"
        with sleeping(primary, LONG_S) as sleeper:
            for client in early + confirmed:
                client.send("INCR", "n")
            staged(sleeper.silent(1.5), "Redis has woken too early")
            # By now azimuth opens new connections for new requests.
            late += connect()
            for client in late:
                client.send("INCR", "n")
        replies = [client.reply() for client in early + late + confirmed]
        held(set(replies) == set(range(1, len(replies) + 1)), replies)
        assert_still_leads(cluster, primary, epoch)


@only_azimuth
def a_primary_that_stays_busy_is_replaced_and_its_successor_gets_longer(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        first = cluster.wait_whole()
        others = replicas_of(cluster, first)
        with sleeping(first, 34):
            second = cluster.wait_primary(but=first, among=others, seconds=50)
        cluster.check_lease()
        assert "its Redis was busy for longer than" in first.log()
        in_time(cluster.wait_whole() is second, "the primary has changed again")
        epoch = second.status()["epoch"]
        with sleeping(second, 34):
            pass
        assert_still_leads(cluster, second, epoch)
        # A frozen Redis gets none of that time.
        second.redis.freeze()
        cluster.wait_primary(but=second, among=replicas_of(cluster, second))
        assert second.events("redis_stands_still")


def limit_memory(server: RedisServer) -> None:
    """Makes Redis die, without a core file, if it needs 32 MiB more than now."""
    pid = server.process.pid
    most = (harness.memory_kib(pid, "VmSize") + 32 * 1024) * 1024
    resource.prlimit(pid, resource.RLIMIT_CORE, (0, 0))
    resource.prlimit(pid, resource.RLIMIT_AS, (most, most))


def send_a_fatal_read(cluster: Cluster, node: ClusterNode, reason: str, member_bytes: int) -> None:
    with node.client(timeout=60) as client:
        assert client.cmd("SADD", "set", "x" * member_bytes) == 1
        cluster.wait_same_data()
        reads_next_door(client, reason=reason)
        for each in cluster.members():
            limit_memory(each.redis)
        client.send("SRANDMEMBER", "set", -(500_000_000 // member_bytes))
        assert client.read_to_end() == b""
    survivors = [each for each in cluster.members() if each.redis_role() != "down"]
    staged(len(survivors) < 3, "the read has ended no server")
    held(survivors, "one read has ended every server")
    with survivors[0].redis.connect() as direct:
        assert direct.cmd("SCARD", "set") == 1


@only_azimuth
def one_read_does_not_end_every_server(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        send_a_fatal_read(cluster, replicas_of(cluster, cluster.wait_whole())[0], "read-local", 4_000_000)


@only_azimuth
def nor_does_one_that_takes_long_to_end_another_node_s_replica(stage: Stage) -> None:
    """Azimuth has given the replica up as silent before the replica dies."""
    with Cluster(stage, sidecars=1) as cluster:
        cluster.wait_whole()
        send_a_fatal_read(cluster, cluster.by_id("s1"), "read-region", 10)


if __name__ == "__main__":
    harness.run(__doc__)
