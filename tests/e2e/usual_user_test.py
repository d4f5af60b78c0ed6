"""Tests users who may not run ROLE or INFO, the commands from which azimuth learns replication offsets.

Azimuth asks with its own login instead. Such users must still get reads at replicas, `quorum` writes, `strong` reads
and session tokens (invariants I3, I4, I9). faults/consistency_test.py tests this under load.

`--previous` is the binary of an earlier release that cannot ask on a user's behalf.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms. A
session token (AZIMUTH TOKEN) lets another connection see all that the session has written and read.
"""
# load: 25 s, 40 % of a core
# full: tsan
# full: release --server valkey-9
import argparse
import contextlib

import harness
from between import NOTE, BetweenAll
from cluster import Cluster, ClusterNode
from followed import Follower, ask, group, wait_in_sync
from harness import Stage, free_port, held, only_azimuth, wait_until
from holding import wait_reply, within_hold
from reading import USUAL_USERS, is_told_of_loss, lagging, lose_a_write, reads, reads_next_door, replicas_of, route
from resp import Client
from rest import Rest

HOLD_MS = 1000  # A short hold timeout, for tests that wait for it to expire.


def log_in(node: ClusterNode, user: str = "app", protocol: int = 2) -> Client:
    client = node.client(timeout=30)
    assert not isinstance(client.cmd("HELLO", protocol, "AUTH", user, "secret"), str)
    return client


def calls(server: harness.RedisServer, command: str, field: str = "calls") -> int:
    line = ask(server, "INFO", "commandstats").decode().partition(f"cmdstat_{command}:")[2].split("\r")[0]
    return int(dict(each.split("=") for each in line.split(","))[field]) if line else 0


@only_azimuth
def i4_they_read_their_own_writes_at_replicas(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, redis=USUAL_USERS) as cluster:
        primary = cluster.wait_whole()
        replicas = replicas_of(cluster, primary)
        # For these users azimuth sends HELLO in place of ROLE, and looks for the reply. This value resembles many such
        # replies, and must not be mistaken for one.
        large = b"$5\r\nproto\r\n" * 100_000
        for node, reason in ((replicas[0], "read-local"), (cluster.by_id("s1"), "read-region")):
            for user, protocol in (("app", 2), ("narrow", 3)):
                with log_in(node, user, protocol) as client:
                    assert client.cmd("SET", "k", large) == "OK"
                    reads_next_door(client, reason=reason)
                    assert client.pipeline(["GET", "k"], ["STRLEN", "k"]) == [large, len(large)]
                    with lagging(*(each.redis for each in replicas)):
                        for value in (b"1", b"2"):
                            assert client.cmd("SET", "k", value) == "OK"
                            held(client.cmd("GET", "k") == value, "its write is missing")
                        if user == "app":
                            assert client.pipeline(["MULTI"], ["INCR", "k"], ["EXEC"])[2] == [3]
                            held(client.cmd("GET", "k") == b"3", "its transaction is missing")
                    reads_next_door(client, reason=reason)
                    for command in ("ROLE", "INFO"):
                        held(str(client.cmd(command)).startswith("NOPERM"), f"I9: {user} may run {command}")
            assert not node.events("role_denied")
        # Azimuth must not keep trying ROLE as these users, because the denials would flood Redis's ACL LOG.
        assert all(calls(each.redis, "role", "rejected_calls") < 30 for each in cluster.members())


@only_azimuth
def i4_their_tokens_take_the_floor_to_another_node(stage: Stage) -> None:
    with Cluster(stage, redis=USUAL_USERS, regions=True, start=False) as cluster:
        ports = {node.id: free_port() for node in cluster.nodes}
        for node in cluster.nodes:
            node.more_text = f'[[listen]]\naddress = "127.0.0.1:{ports[node.id]}"\nprotocol = "rest"'
            node.start()
        here, there = replicas_of(cluster, cluster.wait_whole())
        with log_in(here) as writer, log_in(there) as reader:
            # A token must be available even on the user's first request, before azimuth has learnt that ROLE is denied.
            assert isinstance(writer.cmd("AZIMUTH", "TOKEN"), bytes)
            reads_next_door(reader)
            with lagging(there.redis):
                token = writer.pipeline(["SET", "k", "new"], ["AZIMUTH", "TOKEN"])[1]
                held(reader.pipeline(["AZIMUTH", "TOKEN", token], ["GET", "k"]) == ["OK", b"new"], "an old value")

        with contextlib.closing(Rest(ports[there.id], "narrow:secret")) as rest:
            def get() -> tuple[int, object]:
                return rest.get("/get/k", Upstash_Sync_Token=rest.headers["upstash-sync-token"])
            assert rest.get("/set/k/1") == (200, {"result": "OK"})
            before = calls(there.redis, "get")

            def read_there() -> bool:
                held(get() == (200, {"result": "1"}), "an old value by REST")
                return calls(there.redis, "get") > before
            wait_until(read_there, what="a read at the replica")
            with lagging(there.redis):
                assert rest.get("/set/k/2") == (200, {"result": "OK"})
                held(get() == (200, {"result": "2"}), "an old value by REST")


@only_azimuth
def i3_what_only_the_primary_has_is_confirmed_to_none_of_them(stage: Stage) -> None:
    """Azimuth must confirm `quorum` writes and `strong` reads without the command WAIT.

    These users may not run WAIT. Newer servers also answer it at once if it follows only a read.
    """
    text = f"hold_timeout_ms = {HOLD_MS}"
    with Cluster(stage, sidecars=1, text=text, redis=[each + " -wait" for each in USUAL_USERS]) as cluster:
        primary = cluster.wait_whole()
        clients = [log_in(node) for node in (primary, cluster.by_id("s1"))]
        for client in clients:
            assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["AZIMUTH", "CONSISTENCY", "strong"]) == [
                "OK", "OK"]
            replies = within_hold(client, ["SET", "k", 1], ["MULTI"], ["INCR", "k"], ["EXEC"], ["GET", "k"],
                                  hold_ms=HOLD_MS)
            assert replies == ["OK", "OK", "QUEUED", [2], b"2"], replies
        with lagging(*(each.redis for each in replicas_of(cluster, primary))):
            for command, error in ((["SET", "k", 3], "UNCERTAIN"), (["GET", "k"], "CLUSTERDOWN")):
                for client in clients:
                    client.send(*command)
                for client in clients:
                    held(str(client.reply()).startswith(error), f"{command} was confirmed")
        for client in clients:
            with client:
                wait_reply(lambda: client.cmd("GET", "k"), b"3")


@only_azimuth
def i4_a_lost_write_is_told_and_a_switchover_is_not(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, redis=USUAL_USERS) as cluster:
        old = cluster.wait_whole()
        with log_in(cluster.by_id("s1")) as client:
            assert client.cmd("SET", "k", "first") == "OK"
            reads_next_door(client, reason="read-region")
            cluster.switch_over(old)
            cluster.wait_primary(but=old)
            primary = cluster.wait_whole()
            held(client.cmd("GET", "k") == b"first", "a switchover loses nothing")
            lose_a_write(cluster, client, primary)
            held(is_told_of_loss(client), "the loss is not told")
        with log_in(cluster.by_id("s1")) as again:
            assert again.cmd("GET", "k") == b"kept"


@only_azimuth
def i4_a_replica_that_is_replaced_shows_them_nothing_else(stage: Stage) -> None:
    stranger = stage.redis("--repl-diskless-sync-delay", "0")
    assert ask(stranger, "SET", "k", "foreign") == "OK"
    with Cluster(stage, redis=USUAL_USERS) as cluster:
        near = replicas_of(cluster, cluster.wait_whole())[0]

        def restart() -> None:
            near.redis.kill()
            near.redis.restart()

        with log_in(near) as client:
            def local_again() -> bool:
                before = reads(near).get("read-local", 0)
                held(all(client.cmd("GET", "k") == b"own" for _ in range(50)), "a foreign or empty Redis was read")
                return reads(near).get("read-local", 0) >= before + 50
            assert client.cmd("SET", "k", "own") == "OK"
            for fault in (lambda: ask(near.redis, "CLIENT", "KILL", "USER", "default"), restart,
                          lambda: ask(near.redis, "REPLICAOF", stranger.host, stranger.port)):
                wait_until(local_again, 40, "local reads")
                fault()
            wait_until(lambda: local_again() and near.redis_info("master_port") != str(stranger.port), 40, "mended")


@only_azimuth
def a_node_that_cannot_ask_for_them_is_named_as_the_reason(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, redis=USUAL_USERS, start=False) as cluster:
        for node in cluster.members():
            node.binary = stage.options.previous or node.binary
        with BetweenAll(cluster, [] if stage.options.previous else [NOTE]):
            old, sidecar = cluster.wait_whole(), cluster.by_id("s1")
            with log_in(sidecar) as client:
                assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", "k", "v"]) == ["OK", "OK"]
                assert reads_next_door(client, reason="no-permission") == old.id
                assert "too old" in sidecar.events("role_denied")[0] and reads(sidecar)["no-permission"]
                cluster.switch_over(old)
                cluster.wait_primary(but=old)
                held(client.cmd("GET", "k") == b"v", "a switchover loses nothing")


@only_azimuth
@harness.only_plain
def i4_they_read_next_door_in_a_followed_group(stage: Stage) -> None:
    primary, replica = group(stage, 2, *USUAL_USERS, "--user azimuth on >own -@all +info")
    node = Follower(stage, [primary, replica], near=[replica], redis='username = "azimuth"\npassword = "own"')
    client = node.session("narrow", "secret")
    assert client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", "k", "kept"]) == ["OK", "OK"]
    assert client.cmd("AZIMUTH", "DURABILITY", "async") == "OK"
    assert reads_next_door(client, reason="read-region") == replica.endpoint
    with lagging(replica):
        assert client.cmd("SET", "other", "new") == "OK"
        held(client.cmd("GET", "other") == b"new", "its write is missing")
    wait_in_sync(primary, replica)

    assert ask(replica, "ACL", "SETUSER", "app", "off") == "OK"
    stranger = node.session("app", "secret")
    assert reads_next_door(stranger, reason="no-permission") == route(stranger, "SET", "k", "v")[0]

    nobody = stage.redis(start=False)
    assert ask(replica, "REPLICAOF", nobody.host, nobody.port) == "OK"
    assert client.cmd("SET", "k", "lost") == "OK"
    primary.kill()
    assert ask(replica, "REPLICAOF", "NO", "ONE") == "OK"
    node.wait_primary(replica)
    held(is_told_of_loss(client), "the loss is not told")
    assert node.session("narrow", "secret").cmd("GET", "k") == b"kept"


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--previous", help="an earlier release's binary")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
