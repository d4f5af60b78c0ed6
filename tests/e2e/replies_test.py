#!/usr/bin/python3
"""Tests replies that are withheld, refused, or cut off in the middle (invariants I6 and I7).

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
# checks: dev
import os
import re
import select
import socket
import threading

import harness
from budget import SMALL_SHARE, SMALL_TABLE
from cluster import Cluster
from fence import FENCE, refusals
from harness import only_azimuth, wait_until
from node import Node
from resp import encode

MIB = 1 << 20


def send(client, *commands):
    client.send_raw(b"".join(encode(each) for each in commands))


class Scissors:
    """A TCP relay in front of a Redis. When a reply contains "CUT", it closes the connection right after that word."""

    def __init__(self, redis):
        self.redis = redis
        self.listener = socket.create_server(("127.0.0.1", harness.free_port()))
        self.endpoint = "%s:%d" % self.listener.getsockname()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        try:
            while True:
                threading.Thread(target=self.carry, args=(self.listener.accept()[0],), daemon=True).start()
        except OSError:
            self.listener.close()

    def carry(self, near):
        try:
            with near, socket.create_connection(self.redis.address) as far:
                while True:
                    source = select.select([near, far], [], [])[0][0]
                    data = source.recv(MIB)
                    before, cut, _ = data.partition(b"CUT") if source is far else (data, b"", b"")
                    (near if source is far else far).sendall(before + cut)
                    if cut or not data:
                        return
        except OSError:
            pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)


@only_azimuth
def a_withheld_reply_that_is_cut_off_ends_as_any_loss(stage):
    with Scissors(stage.redis()) as scissors:
        front = stage.azimuth(scissors)
        with front.connect() as plain, front.connect() as told:
            assert told.cmd("AZIMUTH", "ERRORS", "on") == "OK"
            assert plain.cmd("RPUSH", "l", "a CUT b", "a CUT b", "last") == 3
            for client in (plain, told):
                assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            plain.send("LPOP", "l")
            assert plain.read_to_end(timeout=20) == b""
            assert told.cmd("LPOP", "l").startswith("UNCERTAIN")
            assert told.cmd("LLEN", "l") == 1


@only_azimuth
def a_subscriber_with_half_a_message_is_disconnected(stage):
    """Azimuth must disconnect a subscriber that has received only part of a message.

    If azimuth restored the subscription, the client would parse later messages as the rest of the truncated one.
    """
    with Cluster(stage, members=1, redis=("--client-output-buffer-limit", "pubsub 0 0 0")) as cluster:
        node = cluster.wait_whole()
        with node.client(timeout=20) as client, node.redis.connect() as admin:
            assert client.cmd("SUBSCRIBE", "news")[2] == 1
            assert admin.cmd("PUBLISH", "news", b"x" * 64 * MIB) == 1
            assert client.sock.recv(1) == b"*"
            assert admin.cmd("CLIENT", "KILL", "TYPE", "pubsub") == 1
            assert len(client.read_to_end(timeout=20)) < 64 * MIB


@only_azimuth
def a_permission_check_counts_as_an_error_only_if_it_refuses(stage):
    node = Node(stage, stage.redis())
    with node.client() as client:
        # Older servers lack the last three subcommands.
        replies = [client.cmd("CLIENT", *words.split())
                   for words in ("SETNAME a", "REPLY ON", "NO-EVICT OFF", "SETINFO LIB-NAME a", "SETINFO LIB-VER 1")]
        assert replies[:2] == ["OK", "OK"], replies
        assert node.status()["counters"]["errors"]["redis"] == sum(each != "OK" for each in replies), replies
    node.stop()


@only_azimuth
def one_error_counts_once(stage):
    node = Node(stage, stage.redis())
    with node.client() as client:
        assert client.cmd("SUBSCRIBE", "a")[2] == 1
        assert client.cmd("GET", "k").startswith("ERR")
        for count, channel in enumerate("bcd", 2):
            assert client.cmd("SUBSCRIBE", channel)[2] == count
        assert node.status()["counters"]["errors"]["redis"] == 1
    node.stop()


@only_azimuth
def a_strong_session_can_subscribe(stage):
    with Cluster(stage, members=1, listen='consistency = "strong"\n') as cluster:
        node = cluster.wait_whole()
        with node.client() as client, node.client() as publisher:
            assert client.cmd("SUBSCRIBE", "news") == [b"subscribe", b"news", 1]
            assert client.cmd("PING") == [b"pong", b""]
            assert publisher.cmd("PUBLISH", "news", "x") == 1
            assert client.reply() == [b"message", b"news", b"x"]


def transaction(key, value):
    return [["MULTI"], ["LLEN", key], ["RPUSH", key, str(value)], ["EXEC"]]


@only_azimuth
def refused_transactions_run_once_and_whole(stage):
    """The test sets the fence, a setting that makes the primary's Redis refuse writes.

    Azimuth resets that setting within a second. The refused transactions must then run exactly once.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        for node, key in ((primary, "async"), (replica, "quorum")):
            with node.client(timeout=30) as client, primary.redis.connect() as admin:
                assert client.cmd("AZIMUTH", "DURABILITY", key) == "OK"
                assert admin.cmd(*FENCE) == "OK"
                replies = client.pipeline(*transaction(key, 0), *transaction(key, 1))
                # Now send the commands one by one. FENCE makes Redis refuse writes just before RPUSH in the first
                # round, and just before EXEC in the second.
                for value in (2, 3):
                    for index, command in enumerate(transaction(key, value)):
                        if index == value:
                            assert admin.cmd(*FENCE) == "OK"
                        replies.append(client.cmd(*command))
                assert replies == [each for n in range(4) for each in ("OK", "QUEUED", "QUEUED", [n, n + 1])], replies
                assert client.cmd("LRANGE", key, "0", "-1") == [b"0", b"1", b"2", b"3"]
        assert refusals(primary.redis) > 0


@only_azimuth
def transactions_wait_while_redis_loads(stage):
    redis = stage.redis()
    # Loading the data may take longer than the default hold timeout of 5 s.
    front = stage.azimuth(redis, settings=["cluster.hold_timeout_ms=60000"])
    with front.connect(timeout=60) as client, front.connect(timeout=60) as watcher, front.connect() as hasty:
        client.pipeline(*[["SET", f"key{n}", os.urandom(1024)] for n in range(400)], ["SAVE"])
        sha = client.cmd("SCRIPT", "LOAD", "return 11")
        redis.kill()
        redis.options += ["--key-load-delay", "8000", "--loading-process-events-interval-bytes", "1024"]
        redis.start(wait=False)
        wait_until(lambda: b"loading:1" in client.cmd("INFO", "persistence"), what="Redis loads")
        send(client, ["MULTI"], ["INCR", "n"], ["EVALSHA", sha, "0"], ["EXEC"])
        send(watcher, ["WATCH", "w"], ["GET", "w"])
        # Azimuth must not retry a transaction that follows a WATCH. Redis drops the WATCH when it aborts the
        # transaction, so the retry would run unguarded.
        assert hasty.pipeline(["WATCH", "n"], ["MULTI"], ["INCR", "n"], ["EXEC"])[3].startswith("EXECABORT")
        assert [client.reply() for _ in range(4)] == ["OK", "QUEUED", "QUEUED", [1, 11]]
        assert [watcher.reply() for _ in range(2)] == ["OK", None]
        assert client.cmd("SET", "w", "changed") == "OK"
        assert watcher.pipeline(["MULTI"], ["INCR", "n"], ["EXEC"])[2] is None


@only_azimuth
def a_transaction_that_cannot_be_begun_again_ends_its_connection(stage):
    """To retry a transaction that Redis has refused, azimuth first sends DISCARD. This user may not run DISCARD."""
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        with node.redis.connect() as admin:
            assert admin.cmd("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-discard") == "OK"

            # This check is retried, because azimuth may undo FENCE (which makes Redis refuse writes) before the SET
            # arrives.
            def disconnected():
                with node.client(timeout=20) as client:
                    assert client.pipeline(["AUTH", "app", "pw"], ["MULTI"]) == ["OK", "OK"]
                    assert admin.cmd(*FENCE) == "OK"
                    client.send("SET", "k", "v")
                    return client.sock.recv(100) == b""
            wait_until(disconnected, what="the end of the connection")
            assert admin.cmd("GET", "k") is None


@only_azimuth
def a_transaction_does_not_run_without_its_large_command(stage):
    """The command exceeds the budget for copies, so azimuth cannot resend the transaction after losing its connection.

    It must disconnect the client, even though this client has asked for errors instead of disconnects.
    """
    with Cluster(stage, members=1, errors=True, text=SMALL_TABLE) as cluster:
        node = cluster.wait_whole()
        with node.client(timeout=20) as client, node.redis.connect() as admin:
            # MULTI gives the client a dedicated connection to Redis. CLIENT PAUSE blocks that
            # connection at the first SET.
            assert client.pipeline(["CLIENT", "SETNAME", "victim"], ["MULTI"]) == ["OK", "OK"]
            assert admin.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
            send(client, ["SET", "a", "1"], ["SET", "b", "v" * SMALL_SHARE])
            paused = rb"id=(\d+) .* name=victim .* (qbuf|argv-mem)=419\d{4}"
            found = wait_until(lambda: re.search(paused, admin.cmd("CLIENT", "LIST")), what="all is sent")
            assert admin.pipeline(["CLIENT", "KILL", "ID", found[1]], ["CLIENT", "UNPAUSE"]) == [1, "OK"]
            assert b"QUEUED" not in client.read_to_end(timeout=20)
            assert admin.cmd("EXISTS", "a", "b") == 0


@only_azimuth
def i6_a_script_that_says_loading_runs_once(stage):
    with stage.azimuth(stage.redis()).connect(timeout=20) as client:
        script = "redis.call('INCR', 'n'); return redis.error_reply('LOADING the cache')"
        assert client.cmd("EVAL", script, "0") == "LOADING the cache"
        assert client.cmd("GET", "n") == b"1"


@only_azimuth
def an_open_transaction_ends_with_its_primary_only_if_it_is_large(stage):
    """A small open transaction moves to the new primary in a switchover.

    If one exceeds the budget for copies, azimuth disconnects that client, as a stopping redis-server would.
    """
    with Cluster(stage, text=SMALL_TABLE) as cluster:
        primary = cluster.wait_whole()
        with primary.client(timeout=20) as small, primary.client(timeout=20) as large:
            for client, value in ((small, "v"), (large, "v" * SMALL_SHARE)):
                assert client.pipeline(["MULTI"], ["RPUSH", "list", value]) == ["OK", "QUEUED"]
            cluster.switch_over(primary)
            assert large.read_to_end(timeout=20) == b""
            assert small.cmd("EXEC") == [1]


if __name__ == "__main__":
    harness.run(__doc__)
