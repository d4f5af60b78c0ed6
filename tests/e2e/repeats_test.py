#!/usr/bin/python3
"""Tests that no request is repeated without end, and that a request on which Redis closes the connection harms no other
client's read. Redis does that here because a reply exceeds one of its limits. Tests in all modes are named MODE_WHAT.
"""
# load: 30 s, 25 % of a core
import contextlib
import os
import pathlib
import signal
import time
from collections.abc import Callable, Sequence

import harness
import rest
from cluster import Cluster
from followed import Follower, ask, info
from harness import RedisServer, Stage, needs, only_azimuth, promptly, wait_until
from load import reply_or_disconnect
from modes import MODES, Mode, add_test, in_mode
from reading import reads_next_door, replicas_of
from redis_cluster import RedisCluster
from resp import Client, RespError, encode
from sharded import Sharded

LIMIT = ("--client-output-buffer-limit", "normal 1mb 0 0")
BIG = b"x" * 3_000_000
LONG_HOLD_MS = 30000
LONG_HOLD = f"cluster.hold_timeout_ms={LONG_HOLD_MS}"
RUNS_MAX = 3  # one at a replica, and two at the primary
Connect = Callable[[], Client]


def runs(servers: Sequence[RedisServer], command: str) -> int:
    lines = (info(each, "commandstats").get(f"cmdstat_{command}", "calls=0") for each in servers)
    return sum(int(line.split(",")[0].removeprefix("calls=")) for line in lines)


def fill(connect: Connect) -> None:
    with connect() as client:
        assert client.pipeline(["SET", "{k}big", BIG], ["SET", "{k}small", "value"]) == ["OK", "OK"]


def ask_among_others(connect: Connect, servers: Sequence[RedisServer], *commands: Sequence[str]) -> bytes:
    """Sends `commands`, which ask for too much, in one batch with other clients' reads. Those must be answered.

    Returns what the sender of `commands` gets before it is disconnected.
    """
    with contextlib.ExitStack() as stack:
        greedy, *others = (stack.enter_context(connect()) for _ in range(7))
        for client in (greedy, *others):
            assert client.cmd("STRLEN", "{k}small") == 5
        # The pause lets the requests gather on the shared connections.
        for server in servers:
            assert ask(server, "CLIENT", "PAUSE", 200) == "OK"
        greedy.send_raw(b"".join(map(encode, commands)))
        for client in others:
            client.send("STRLEN", "{k}small")
        assert [reply_or_disconnect(client) for client in others] == [5] * len(others)
        told: bytes = greedy.read_to_end(timeout=20)
        assert [client.cmd("STRLEN", "{k}small") for client in others] == [5] * len(others)
    return told


def check_oversized_get(connect: Connect, servers: Sequence[RedisServer]) -> None:
    before = runs(servers, "get")
    assert ask_among_others(connect, servers, ["GET", "{k}big"]) == b""
    assert 1 <= runs(servers, "get") - before <= RUNS_MAX


def an_oversized_read_disconnects_only_its_client(mode: Mode) -> None:
    check_oversized_get(mode.connect, mode.servers)


def a_close_by_a_replica_costs_a_slow_read_a_try(mode: Mode) -> None:
    """GETRANGE lacks Redis's flag `fast`. Azimuth cannot tell the close from the end of that server."""
    def runs_at_primaries() -> int:
        return runs([each for each in mode.servers if info(each, "replication")["role"] == "master"], "getrange")

    with mode.connect() as client:
        def is_read_at_a_replica() -> bool:
            before = runs_at_primaries()
            return client.cmd("GETRANGE", "{k}big", 0, 0) == b"x" and runs_at_primaries() == before

        wait_until(lambda: len(mode.servers) == 1 or is_read_at_a_replica(), what="reads at a replica")
        before, since = runs(mode.servers, "getrange"), time.monotonic()
        client.send("GETRANGE", "{k}big", 0, -1)
        assert client.read_to_end(timeout=20) == b""
    count = runs(mode.servers, "getrange") - before
    promptly(count <= 2, f"{count} runs, as if the replica had been silent", since)


def an_oversized_transaction_disconnects_only_its_client(mode: Mode) -> None:
    with mode.connect() as client:
        for _ in range(2):  # Transactions share a connection once Redis has executed one.
            assert client.pipeline(["MULTI"], ["STRLEN", "{k}small"], ["EXEC"])[2] == [5]
    before = runs(mode.servers, "get")
    told = ask_among_others(mode.connect, mode.servers, ["MULTI"], ["GET", "{k}big"], ["EXEC"])
    assert b"+OK\r\n+QUEUED\r\n".startswith(told), told[:100]
    assert 1 <= runs(mode.servers, "get") - before <= RUNS_MAX


def an_oversized_read_gets_an_error_if_its_client_asks(mode: Mode) -> None:
    before = runs(mode.servers, "get")
    with mode.connect() as client:
        assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        assert client.cmd("GET", "{k}big").startswith("UNCERTAIN ")
        assert client.pipeline(["INCR", "{k}count"], ["STRLEN", "{k}small"]) == [1, 5]
    assert 1 <= runs(mode.servers, "get") - before <= RUNS_MAX


def an_oversized_entry_ends_a_blocked_xread(mode: Mode) -> None:
    before = runs(mode.servers, "xread")
    with mode.connect() as reader, mode.connect() as writer:
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "stream", "0")
        wait_until(lambda: any(int(info(each, "clients")["blocked_clients"]) for each in mode.servers), what="blocked")
        assert writer.cmd("XADD", "stream", "1-1", "field", BIG) == b"1-1"
        assert reader.read_to_end(timeout=20) == b""
    # On a slow machine, a close can come too late to be blamed on the XREAD. The general bound applies then.
    assert runs(mode.servers, "xread") - before <= 9


IN_ALL_MODES = (an_oversized_read_disconnects_only_its_client, an_oversized_transaction_disconnects_only_its_client,
                a_close_by_a_replica_costs_a_slow_read_a_try,
                an_oversized_read_gets_an_error_if_its_client_asks, an_oversized_entry_ends_a_blocked_xread)


def add_in_mode(name: str, check: Callable[[Mode], None]) -> None:
    def body(stage: Stage) -> None:
        with in_mode(name, stage, *LIMIT, last=check is IN_ALL_MODES[-1]) as mode:
            fill(mode.connect)
            check(mode)
    add_test(f"{name}_{check.__name__}", body)


for each_mode in MODES:
    for each_check in IN_ALL_MODES:
        add_in_mode(each_mode, each_check)


@only_azimuth
def slow_reads_outlast_a_silent_replica_and_a_close_by_the_primary(stage: Stage) -> None:
    with Cluster(stage, redis=LIMIT) as cluster:
        primary = cluster.wait_whole()
        fill(primary.client)
        cluster.wait_same_data()
        node = replicas_of(cluster, primary)[0]
        with node.client() as greedy, node.client() as other:
            for client in (greedy, other):
                reads_next_door(client)
            for server in (primary.redis, node.redis):
                assert ask(server, "CLIENT", "PAUSE", 300) == "OK"
            greedy.send("GETRANGE", "{k}big", 0, -1)
            assert other.cmd("GETRANGE", "{k}small", 0, -1) == b"value"
            assert greedy.read_to_end(timeout=20) == b""


@only_azimuth
def at_the_primarys_node_and_at_a_sidecar(stage: Stage) -> None:
    with Cluster(stage, members=1, sidecars=1, redis=LIMIT) as cluster:
        primary = cluster.wait_whole()
        fill(primary.client)
        for node in (primary, cluster.by_id("s1")):
            check_oversized_get(node.client, [primary.redis])


def read_across_a_crash(connect: Connect, server: RedisServer, watches: bool = False) -> object:
    """Returns the reply to a read during which Redis dies and restarts.

    Redis dies during a BGSAVE. Its child keeps the older connections open, so those end later than the newer ones.
    The read is on a newer one, a bulk connection, and must not spend its last try on an older one.
    A client that `watches` a key has an older connection of its own, too.
    """
    def port_that_ran(command: bytes) -> int:
        address = next(entry[4] for entry in ask(server, "SLOWLOG", "GET", 1000) if entry[3][0] == command)
        return int(address.rsplit(b":", 1)[1])

    def is_idle(port: int) -> bool:
        """Whether the server's end of that connection is established, and has no unread bytes."""
        rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:])
        idle = (f"{server.port:04X}", f"{port:04X}", "01", "00000000")
        return any((row[1][-4:], row[2][-4:], row[3], row[4][-8:]) == idle for row in rows)

    fill(server.connect)
    for setting in (("slowlog-log-slower-than", 0), ("slowlog-max-len", 1000)):
        assert ask(server, "CONFIG", "SET", *setting) == "OK"
    with connect() as client:
        assert client.cmd("HLEN", "{k}none") == 0
        older = [port_that_ran(b"HLEN")]
        if watches:
            assert client.cmd("WATCH", "{k}none") == "OK"
            older.append(port_that_ran(b"WATCH"))
        for command in (["SAVE"], ["CONFIG", "SET", "rdb-key-save-delay", 60_000_000], ["BGSAVE"]):
            assert not isinstance(ask(server, *command), RespError)
        wait_until(lambda: client.cmd("GET", "{k}big") == BIG and port_that_ran(b"GET") not in older,
                   what="a bulk connection")
        newer = port_that_ran(b"GET")
        try:
            server.freeze()
            client.send("GETRANGE", "{k}small", 0, -1)
            wait_until(lambda: not is_idle(newer), what="the read is sent")
            server.process.kill()
            wait_until(lambda: not all(map(is_idle, older)), what="azimuth tries an older connection")
        finally:
            os.killpg(server.process.pid, signal.SIGKILL)
        server.kill()
        server.restart()
        return reply_or_disconnect(client)


@only_azimuth
def single_one_crash_costs_a_read_one_try(stage: Stage) -> None:
    redis = stage.redis()
    assert read_across_a_crash(stage.azimuth(redis, settings=[LONG_HOLD]).connect, redis) == b"value"


@only_azimuth
def cluster_one_crash_costs_a_read_one_try(stage: Stage) -> None:
    for through_sidecar in (False, True):
        with Cluster(stage, members=1, sidecars=1, workers=1, text=f"hold_timeout_ms = {LONG_HOLD_MS}\n") as cluster:
            primary = cluster.wait_whole()
            node = cluster.by_id("s1") if through_sidecar else primary
            assert read_across_a_crash(node.client, primary.redis) == b"value"


@only_azimuth
def following_one_crash_costs_a_read_one_try(stage: Stage) -> None:
    """A followed server that restarts may have lost what the session read. The read lasts until it is told that."""
    redis = stage.redis()
    follower = Follower(stage, [redis], hold_ms=LONG_HOLD_MS)
    follower.wait_primary(redis)
    reply = read_across_a_crash(lambda: follower.session(errors=True), redis)
    assert str(reply).startswith("TRYAGAIN") and "lost in a failover" in str(reply), reply


@only_azimuth
def shards_one_crash_costs_a_read_one_try(stage: Stage) -> None:
    for watches in (False, True):
        shards = RedisCluster.of(stage, shards=1)
        site = Sharded(stage, shards, settings=[LONG_HOLD], workers=1)
        assert read_across_a_crash(site.front.connect, shards.nodes[0], watches) == b"value"


@only_azimuth
def an_open_transaction_is_not_replayed_without_end(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        primary = cluster.wait_whole()
        with primary.client() as client, primary.redis.connect() as admin:
            def in_multi() -> list[bytes]:
                lines = admin.cmd("CLIENT", "LIST").splitlines()
                return [line.split()[0].removeprefix(b"id=") for line in lines if b" multi=1 " in line]

            assert client.pipeline(["MULTI"], ["INCR", "count"]) == ["OK", "QUEUED"]
            for _ in range(8):
                assert admin.cmd("CLIENT", "KILL", "ID", wait_until(in_multi, what="a replay")[0]) == 1
            assert client.read_to_end(timeout=20) == b""
            assert admin.cmd("GET", "count") is None


@only_azimuth
@needs((7, 0))
def a_read_that_gets_its_connection_evicted(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis)
    fill(redis.connect)
    # Redis evicts a client only after it has filled the socket's buffer, so the value must be much larger than that.
    size = ask(redis, "SETRANGE", "huge", 40_000_000, "x")
    assert ask(redis, "CONFIG", "SET", "maxmemory-clients", "1mb") == "OK"
    assert len(ask_among_others(front.connect, [redis], ["GET", "huge"])) < size
    assert runs([redis], "get") <= 2


@only_azimuth
def replies_that_are_too_large_only_together(stage: Stage) -> None:
    redis = stage.redis(*LIMIT)
    front = stage.azimuth(redis)
    value = BIG[:400_000]
    assert ask(redis, "SET", "k", value) == "OK"
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(front.connect()) for _ in range(8)]
        assert [client.cmd("EXISTS", "k") for client in clients] == [1] * len(clients)
        assert ask(redis, "CLIENT", "PAUSE", 200) == "OK"
        for client in clients:
            client.send("GET", "k")
        assert [reply_or_disconnect(client) == value for client in clients] == [True] * len(clients)


@only_azimuth
def reads_need_no_connection_of_their_own_at_maxclients(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis)
    with contextlib.ExitStack() as stack:
        admin = stack.enter_context(redis.connect())
        clients = [stack.enter_context(front.connect()) for _ in range(40)]
        assert [client.cmd("GET", "k") for client in clients] == [None] * len(clients)
        assert admin.cmd("CONFIG", "SET", "maxclients", 12) == "OK"
        # Redis pauses while the reads arrive, and then closes their connection.
        admin.send_raw(encode(["CLIENT", "PAUSE", 300]) + encode(["CLIENT", "KILL", "TYPE", "normal"]))
        assert admin.reply() == "OK"
        for client in clients:
            client.send("GET", "k")
        assert [reply_or_disconnect(client) for client in clients] == [None] * len(clients)
        assert admin.reply() >= 1


@only_azimuth
def an_oversized_read_disconnects_nobody_else_when_connections_are_short(stage: Stage) -> None:
    redis = stage.redis(*LIMIT)
    front = stage.azimuth(redis, workers=1)
    with contextlib.ExitStack() as stack:
        admin = stack.enter_context(redis.connect())
        *others, greedy = (stack.enter_context(front.connect()) for _ in range(60))
        assert [client.cmd("GET", "k") for client in (*others, greedy)] == [None] * 60
        assert admin.pipeline(["SET", "big", BIG], ["CONFIG", "SET", "maxclients", 40]) == ["OK", "OK"]
        assert admin.cmd("CLIENT", "PAUSE", 300) == "OK"
        for client in others:
            client.send("GET", "k")
        greedy.send("GET", "big")
        assert [reply_or_disconnect(client) for client in others] == [None] * len(others)
        assert greedy.read_to_end(timeout=20) == b""


@only_azimuth
def an_oversized_read_over_rest(stage: Stage) -> None:
    site = rest.Single(stage, *LIMIT)
    assert site.direct.cmd("SET", "big", BIG) == "OK"
    with contextlib.closing(site.client()) as client:
        answer = client.get("/get/big")
        assert answer is None or answer[0] >= 400, answer[0]
    assert site.calls("get") == 2
    with contextlib.closing(site.client()) as client:
        assert client.get("/strlen/big") == (200, {"result": len(BIG)})


if __name__ == "__main__":
    harness.run(__doc__)
