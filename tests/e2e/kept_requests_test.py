#!/usr/bin/python3
"""Tests that a request is repeated whatever its size, until the budget for copies ends (I6, I8 and I16).

A request of 5 kB arrives whole. One of 200 kB arrives in pieces, and streams through a connection of its own. The
writes are APPENDs, so a reply shows how often the write has run.
"""
# load: 10 s, 30 % of a core
# checks: dev
import contextlib
import re
from collections.abc import Iterator
from typing import Any

import harness
from budget import MIB, SMALL_SETTINGS, SMALL_SHARE
from cluster import Cluster
from fence import FENCE, refusals
from followed import Follower, group
from harness import RedisServer, Stage, held, only_azimuth, staged, wait_until
from load import reply_or_disconnect
from node import get_page
from resp import Client, Closed, encode

SIZES = (5_000, 200_000)


def value_of(size: int) -> bytes:
    """Returns a value in which a lost, repeated or misplaced piece shows."""
    return b"".join(b"%09d," % number for number in range(size // 10))


def rejected(admin: Client, command: str) -> int:
    found = re.search(rf"cmdstat_{command}:.*rejected_calls=(\d+)", admin.cmd("INFO", "commandstats").decode())
    return int(found[1]) if found else 0


def bytes_of(admin_port: int, side: str, direction: str) -> int:
    found = re.search(rf'{side}_bytes_total.direction="{direction}". (\d+)', get_page(admin_port, "/metrics")[1])
    return int(found[1]) if found else 0


def expect(client: Client, *replies: Any) -> None:
    got = [reply_or_disconnect(client) for _ in replies]
    held(got == list(replies), f"expected {replies}, got {got}")


@contextlib.contextmanager
def loading(redis: RedisServer) -> Iterator[Client]:
    """Restarts Redis, which then answers -LOADING until the block ends. Yields a direct connection."""
    with redis.connect() as admin:
        admin.pipeline(*[["SET", f"key{number}", value_of(1100)] for number in range(3000)])
        assert admin.cmd("SAVE") == "OK"
    redis.kill()
    redis.options += ["--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024"]
    redis.start(wait=False)

    def refuses() -> bool:
        try:
            with redis.connect() as probe:
                return str(probe.cmd("GET", "key1")).startswith("LOADING")
        except (OSError, Closed):
            return False
    wait_until(refuses, what="LOADING")
    with redis.connect() as admin:
        yield admin
        assert admin.cmd("CONFIG", "SET", "key-load-delay", 0) == "OK"


def send_until_refused(admin: Client, client: Client, *commands: list[Any]) -> None:
    """Sends `commands`, and waits until Redis has refused another command like the last one."""
    before = rejected(admin, commands[-1][0].lower())
    client.send_raw(b"".join(map(encode, commands)))
    wait_until(lambda: rejected(admin, commands[-1][0].lower()) > before, what="a refusal")


@only_azimuth
def large_requests_wait_while_redis_loads(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis, settings=["cluster.hold_timeout_ms=60000"])
    with contextlib.ExitStack() as stack:
        small, large, huge, script, reader = (stack.enter_context(front.connect(timeout=60)) for _ in range(5))
        assert small.cmd("PING") == "PONG"
        with loading(redis) as admin:
            send_until_refused(admin, small, ["APPEND", "small", value_of(5_000)])
            send_until_refused(admin, large, ["RPUSH", "large", value_of(200_000)])
            send_until_refused(admin, huge, ["LPUSH", "huge", value_of(1_000_000)])
            appends = "return redis.call('APPEND', 's', ARGV[1])"
            send_until_refused(admin, script, ["EVAL", appends, 0, value_of(40_000)])
            send_until_refused(admin, reader, ["EXISTS", "key1", value_of(200_000)])
        for client, reply in ((small, 5_000), (large, 1), (huge, 1), (script, 40_000), (reader, 1)):
            expect(client, reply)
        assert small.cmd("LRANGE", "huge", 0, -1) == [value_of(1_000_000)]


@only_azimuth
def i6_a_large_script_that_says_loading_runs_once(stage: Stage) -> None:
    """Redis is loading when the upload begins, and has loaded when it ends."""
    redis, text = stage.redis(), "LOADING Redis is loading the dataset in memory"
    request = encode(["EVAL", f"redis.call('INCR', 'n'); return redis.error_reply('{text}')", 0, value_of(200_000)])
    with stage.azimuth(redis, settings=["cluster.hold_timeout_ms=60000"]).connect() as client:
        assert client.cmd("PING") == "PONG"
        with loading(redis) as admin:
            client.send_raw(request[:100_000])
            wait_until(lambda: re.search(rb"qbuf=\d{5}", admin.cmd("CLIENT", "LIST")), what="Redis has the first half")
        with redis.connect() as direct:
            wait_until(lambda: direct.cmd("PING") == "PONG", what="Redis has loaded")
        client.send_raw(request[100_000:])
        assert client.read() == text
        assert client.cmd("GET", "n") == b"1"


@only_azimuth
def i8_the_budget_ends_only_for_those_who_use_it_up(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis, workers=1, settings=["cluster.hold_timeout_ms=60000", *SMALL_SETTINGS])
    with contextlib.ExitStack() as stack:
        first, other, small, large = (stack.enter_context(front.connect(timeout=60)) for _ in range(4))
        assert small.cmd("PING") == "PONG"
        with loading(redis) as admin:
            # No client gets more than half of the budget, with one request or with many.
            assert str(other.cmd("APPEND", "never", b"v" * SMALL_SHARE)).startswith("LOADING")
            replies = other.pipeline(["SET", "never", "v"], *[["INFO", "everything"]] * 3000)
            assert str(replies[0]).startswith("LOADING"), replies[0]
            send_until_refused(admin, first, ["SET", "first", b"v" * (3 * MIB)])
            # The next one gets only half of the rest.
            assert str(other.cmd("APPEND", "never", b"v" * (3 * MIB))).startswith("LOADING")
            send_until_refused(admin, small, ["LPUSH", "small", value_of(5_000)])
            send_until_refused(admin, large, ["RPUSH", "large", value_of(200_000)])
        for client, reply in ((first, "OK"), (small, 1), (large, 1)):
            expect(client, reply)
        assert other.cmd("EXISTS", "never") == 0


@only_azimuth
def large_writes_wait_for_a_fenced_primary(stage: Stage) -> None:
    """Somebody raises the fence, which the cluster takes down again within a second."""
    with Cluster(stage) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        admin = stack.enter_context(primary.redis.connect())
        writers = [(stack.enter_context(node.client(timeout=60)), durability, size)
                   for node in (primary, replica) for durability in ("async", "quorum") for size in (*SIZES, 1_000_000)]
        for client, durability, _ in writers:
            assert client.cmd("AZIMUTH", "DURABILITY", durability) == "OK"
        for number, (client, _, size) in enumerate(writers):
            assert admin.cmd(*FENCE) == "OK"
            client.send("APPEND", number, value_of(size))
        for number, (client, _, size) in enumerate(writers):
            expect(client, size)
            assert admin.cmd("GET", number) == value_of(size)
        staged(refusals(primary.redis) >= len(writers), "the fence refused too little")


@only_azimuth
def a_large_transaction_waits_for_a_fenced_primary(stage: Stage) -> None:
    """The first write is refused while the second is still arriving."""
    redis, _ = servers = group(stage, 2)
    node = Follower(stage, servers, hold_ms=60_000)
    with node.session(errors=True) as client, node.session(errors=True) as stalls, redis.connect() as admin:
        assert client.pipeline(["MULTI"], ["APPEND", "k", value_of(200_000)]) == ["OK", "QUEUED"]
        assert admin.cmd(*FENCE) == "OK"
        last = encode(["APPEND", "k", value_of(200_000)])
        client.send_raw(encode(["APPEND", "k", value_of(5_000)]) + last[:100_000])
        wait_until(lambda: refusals(redis), what="a refusal")
        client.send_raw(last[100_000:] + encode(["EXEC"]))
        # A client that awaits the first reply before it finishes the second request gets the refusal.
        assert stalls.cmd("MULTI") == "OK"
        stalls.send_raw(encode(["SET", "never", "v"]) + last[:100_000])
        assert str(stalls.read()).startswith("NOREPLICAS")
        assert admin.cmd("CONFIG", "SET", "min-replicas-to-write", 0) == "OK"
        expect(client, "QUEUED", "QUEUED", [200_000, 205_000, 405_000])


@only_azimuth
def a_client_that_is_to_be_disconnected_may_finish_its_large_request(stage: Stage) -> None:
    """A lost MULTI ends the connection after the outstanding replies. One of those is for a request still arriving."""
    redis = stage.redis()
    node = Follower(stage, [redis], hold_ms=60_000)
    node.wait_primary(redis)
    with node.session(errors=True) as client, redis.connect() as admin:
        uncertain, cut_off = ([["MULTI"], ["APPEND", key, value_of(200_000)], ["EXEC"]] for key in ("a", "b"))
        assert client.pipeline(*uncertain) == ["OK", "QUEUED", [200_000]]
        redis.freeze()
        admin.send("CLIENT", "KILL", "TYPE", "normal")
        two = b"".join(map(encode, uncertain + cut_off))
        client.send_raw(two[:-100_000])
        all_sent = len(two) // 2 + len(two) - 100_000
        wait_until(lambda: bytes_of(node.admin_port(), "client", "in") >= all_sent, what="azimuth has read all")
        redis.thaw()
        assert [str(client.read()).split()[0] for _ in range(4)] == ["UNCERTAIN"] * 3 + ["OK"]
        client.send_raw(two[-100_000:])
        assert client.read_to_end(timeout=20) in (b"+QUEUED\r\n", b"")  # a reset may drop the reply
        with redis.connect() as judge:
            assert judge.cmd("EXISTS", "b") == 0


@only_azimuth
def a_client_that_is_to_be_disconnected_begins_no_large_request(stage: Stage) -> None:
    """A failover disconnects a client that has changed a setting. Its large request waits for an earlier reply."""
    primary, replica = servers = group(stage, 2)
    node = Follower(stage, servers, hold_ms=60_000)
    node.wait_primary(primary)
    with node.session(errors=True) as client, replica.connect() as admin:
        assert client.cmd("CONFIG", "SET", "slowlog-max-len", 99) == "OK"
        primary.kill()
        wait_until(lambda: node.status()["primary"] != primary.endpoint, what="there is no primary")
        before = bytes_of(node.admin_port(), "client", "in")
        large = encode(["SET", "large", value_of(200_000)])
        client.send_raw(encode(["SET", "small", "v"]) + large[:1000])
        wait_until(lambda: bytes_of(node.admin_port(), "client", "in") > before, what="azimuth has read the requests")
        assert admin.cmd("REPLICAOF", "NO", "ONE") == "OK"
        assert client.read_to_end(timeout=20).count(b"\n") == 1  # without waiting for the rest of `large`


@only_azimuth
def i6_of_large_interrupted_requests_only_the_reads_are_repeated(stage: Stage) -> None:
    """Redis has been sent all requests, and has answered none, when it is killed."""
    redis = stage.redis()
    front = stage.azimuth(redis, errors=True, admin=True, settings=["cluster.hold_timeout_ms=60000"])

    def sent() -> int:
        return bytes_of(front.admin_port, "upstream", "out")

    with contextlib.ExitStack() as stack:
        readers, writers = ([stack.enter_context(front.connect(timeout=60)) for _ in SIZES] for _ in range(2))
        for client in readers + writers:
            assert client.cmd("PING") == "PONG"
        with redis.connect() as admin:
            assert admin.cmd("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
            for writer, size in zip(writers, SIZES):
                writer.send("APPEND", "k", value_of(size))
            wait_until(lambda: b"blocked_clients:2" in admin.cmd("INFO", "clients"), what="the writes have arrived")
        # The large read's connection must be open before Redis is frozen.
        read = encode(["EXISTS", value_of(SIZES[1])])
        before = sent()
        readers[1].send_raw(read[:100_000])
        wait_until(lambda: sent() >= before + 100_000, what="the large read has begun")
        redis.freeze()
        readers[1].send_raw(read[100_000:])
        readers[0].send("EXISTS", value_of(SIZES[0]))
        wait_until(lambda: sent() >= before + sum(SIZES), what="the reads are sent")
        redis.process.kill()
        redis.process.wait(20)
        redis.start()
        for reader, writer in zip(readers, writers):
            expect(reader, 0)
            assert str(writer.read()).startswith("UNCERTAIN")
        assert readers[0].cmd("EXISTS", "k") == 0


@only_azimuth
def i16_large_requests_outlast_a_switchover_and_a_failover(stage: Stage) -> None:
    """At each node, clients are in the middle of a write, inside a transaction, or blocked."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        for way in ("switchover", "failover"):
            with contextlib.ExitStack() as stack:
                cases = []
                for node, size in ((node, size) for node in cluster.nodes for size in SIZES):
                    half, inside, blocked = (stack.enter_context(node.client(timeout=60)) for _ in range(3))
                    key, value = f"{way}-{node.id}-{size}", value_of(size)
                    write = encode(["APPEND", key, value])
                    half.send_raw(write[:-1000])
                    queued = inside.pipeline(["MULTI"], *[["APPEND", f"{key}-t", value]] * 20)
                    assert queued == ["OK"] + ["QUEUED"] * 20
                    blocked.send("XREAD", "BLOCK", 0, "STREAMS", way, value[:5_000], 0, 0)
                    cases.append((half, inside, blocked, key, size, write[-1000:]))
                with primary.redis.connect() as admin:
                    wait_until(lambda: len(re.findall(rb" qbuf=\d{6} ", admin.cmd("CLIENT", "LIST"))) == 3
                               and b"blocked_clients:6" in admin.cmd("INFO", "clients"), what="all have arrived")
                cluster.switch_over(primary) if way == "switchover" else primary.redis.kill()
                primary = cluster.wait_primary(but=primary)
                cluster.write(primary, "written", way)
                with primary.client() as judge:
                    assert judge.cmd("XADD", way, "1-1", "f", "v") == b"1-1"
                    for half, inside, blocked, key, size, rest in cases:
                        half.send_raw(rest)
                        expect(half, size)
                        inside.send("EXEC")
                        expect(inside, [size * count for count in range(1, 21)])
                        expect(blocked, [[way.encode(), [[b"1-1", [b"f", b"v"]]]]])
                        assert judge.cmd("MGET", key, f"{key}-t") == [value_of(size), value_of(size) * 20]
            if way == "switchover":
                primary = cluster.wait_whole()


if __name__ == "__main__":
    harness.run(__doc__)
