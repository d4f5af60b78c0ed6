#!/usr/bin/python3
"""Tests transactions that arrive in one piece, from MULTI to EXEC (invariants I6, I7 and I9).

Azimuth sends such transactions over a Redis connection that is shared with other clients.
"""
# checks: dev
# checks: release --server redis-6.0
# checks: release --server valkey-9
import os
import re

import harness
from cluster import Cluster
from fence import FENCE, refusals
from followed import Follower
from harness import RedisServer, Stage, needs, only_azimuth, wait_until
from resp import Client, encode
from scenario import Site, both

Command = list[str]
INCR = ["INCR", "n"]
shares = needs((6, 2))


def whole(*commands: Command) -> list[Command]:
    return [["MULTI"], *commands, ["EXEC"]]


def send(client: Client, *commands: Command) -> None:
    client.send_raw(b"".join(encode(each) for each in commands))


def begin_sharing(client: Client) -> None:
    """Runs two warm-up transactions, after which azimuth pipelines transactions on the shared connection.

    Azimuth sends the first on a dedicated connection, and the second on the shared one with nothing behind it.
    """
    for _ in range(2):
        assert client.pipeline(*whole(["DEL", "none"])) == ["OK", "QUEUED", [0]]


def paused_connection(admin: Client) -> bytes:
    """Waits until CLIENT PAUSE has blocked a connection at Redis, and returns that connection's client id."""
    found = wait_until(lambda: re.search(rb"id=(\d+) .* flags=\w*b", admin.cmd("CLIENT", "LIST")), what="the pause")
    return bytes(found[1])


def connections_of(redis: RedisServer, command: bytes) -> set[bytes]:
    with redis.connect() as admin:
        return {each[4] for each in admin.cmd("SLOWLOG", "GET", "128") if each[3][0] == command}


@shares
@only_azimuth
def transactions_travel_with_the_writes_or_the_reads(stage: Stage) -> None:
    redis = stage.redis("--slowlog-log-slower-than", "0")
    with stage.azimuth(redis).connect() as client:
        begin_sharing(client)
        assert client.cmd("DECR", "n") == -1 and client.cmd("STRLEN", "n") == 2
        assert client.pipeline(*whole(INCR))[-1] == [0]
        assert client.pipeline(*whole(["GET", "n"]))[-1] == [b"0"]
        assert client.pipeline(*whole(["INCRBY", "n", "1"], ["BLPOP", "none", "0"]))[-1] == [1, None]
    writes, reads = connections_of(redis, b"DECR"), connections_of(redis, b"STRLEN")
    assert connections_of(redis, b"INCR") == writes != reads == connections_of(redis, b"GET")
    assert connections_of(redis, b"INCRBY") - writes - reads


@shares
@only_azimuth
def no_write_of_another_client_waits_behind_a_transaction_that_reads_much(stage: Stage) -> None:
    redis = stage.redis("--slowlog-log-slower-than", "0")
    with stage.azimuth(redis).connect() as client:
        begin_sharing(client)
        assert client.pipeline(["DECR", "n"], *whole(["LRANGE", "none", "0", "-1"]))[-1] == [[]]
        assert client.pipeline(*whole(*[["HGET", "none", "field"]] * 5, INCR))[-1] == [None] * 5 + [0]
    for read in (b"LRANGE", b"HGET"):
        assert connections_of(redis, read) - connections_of(redis, b"DECR"), read


@both
def i7_a_refused_transaction_concerns_only_its_client(site: Site) -> None:
    user = ["ACL", "SETUSER", "app"]
    assert site.admin.cmd(*user, "on", ">pw", "~*", "+@all") == "OK"
    client, other = site.connect(), site.connect()
    assert client.cmd("AUTH", "app", "pw") == other.cmd("AUTH", "app", "pw") == "OK"
    changes = [([*user, "-" + name], [*user, "+" + name]) for name in ("multi", "incr", "exec")]
    changes += [(["CONFIG", "SET", name, "1"], ["CONFIG", "SET", name, "0"])
                for name in ("maxmemory", "min-replicas-to-write")]
    for refuse, allow in changes:
        begin_sharing(client)
        assert site.admin.cmd(*refuse) == "OK"
        commands = [*whole(["GET", "n"], INCR), ["GET", "n"], *whole(INCR, ["INCR"]), *whole(["LPOP", "n"])]
        send(client, *commands)
        assert other.say("DEL", "none") != "QUEUED"
        for _ in commands:
            client.hear()
        assert site.admin.cmd(*allow) == "OK"
        other.say("INCR", "n")


@both
def replies_of_any_size_and_protocol_pass_unchanged(site: Site) -> None:
    assert site.admin.cmd("SET", "large", "v" * 300_000) == "OK"
    for client in (site.connect(), site.connect(resp=3)):
        begin_sharing(client)
        commands = [*whole(["HSET", "h", "f", "v"], ["GET", "none"]), *whole(["HGETALL", "h"]), *whole(*[INCR] * 150),
                    *whole(["GET", "large"], INCR), *whole(*[INCR] * 300), *whole(), ["GET", "n"]] * 2
        send(client, *commands)
        for _ in commands:
            client.hear()


@shares
@only_azimuth
def i9_nobody_follows_into_a_transaction_that_the_next_server_cannot_end(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis, workers=1)
    with front.connect() as client, front.connect() as other:
        begin_sharing(client)
        redis.kill()
        wait_until(lambda: front.log().count(b"upstream_lost") > 1, what="azimuth misses Redis")
        send(client, *whole(INCR))
        other.send("INCR", "others")
        redis.options += ["--rename-command", "EXEC", "COMMIT"]
        redis.start()
        assert other.reply() == 1
        assert client.read_to_end(timeout=20) == b""
        assert other.cmd("GET", "n") is None
        assert other.pipeline(*whole(INCR))[2].startswith("ERR unknown command")


@shares
@only_azimuth
def i6_a_lost_transaction_is_not_repeated_and_stops_the_next(stage: Stage) -> None:
    redis = stage.redis()
    with stage.azimuth(redis).connect() as client, redis.connect() as admin:
        assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        begin_sharing(client)
        assert admin.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
        send(client, *whole(INCR, INCR), ["CLIENT", "GETNAME"], *whole(INCR))
        assert admin.pipeline(["CLIENT", "KILL", "ID", paused_connection(admin)], ["CLIENT", "UNPAUSE"]) == [1, "OK"]
        replies = [str(client.reply()).split()[0] for _ in range(8)]
        assert replies == ["OK", "QUEUED", "QUEUED", "UNCERTAIN", "None", "OK", "QUEUED", "CLUSTERDOWN"], replies
        assert client.cmd("GET", "n") is None


@shares
@only_azimuth
def a_second_loss_in_a_stopped_transaction_is_an_error_too(stage: Stage) -> None:
    redis = stage.redis()
    with stage.azimuth(redis).connect(timeout=20) as client, redis.connect() as admin:
        # WATCH and UNWATCH leave an idle dedicated connection for the transaction below. Azimuth could not open a new
        # one while Redis is paused.
        assert client.pipeline(["AZIMUTH", "ERRORS", "on"], ["WATCH", "n"], ["UNWATCH"]) == ["OK"] * 3
        assert admin.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
        send(client, INCR, *whole(INCR))
        admin.pipeline(["CLIENT", "KILL", "ID", paused_connection(admin)], ["CLIENT", "PAUSE", "20000", "ALL"])
        assert str(client.reply()).startswith("UNCERTAIN")
        redis.kill()
        redis.restart()
        assert str([client.reply() for _ in range(3)][-1]).startswith(("CLUSTERDOWN", "UNCERTAIN"))
        assert client.cmd("GET", "n") is None


@shares
@only_azimuth
def i6_a_lost_write_behind_a_refused_multi_is_not_repeated_and_stops_the_next(stage: Stage) -> None:
    redis = stage.redis(*"--user app on >pw ~* +@all -multi".split())
    with Follower(stage, [redis]).session("app", "pw", errors=True) as client, redis.connect() as admin:
        assert admin.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"
        send(client, ["MULTI"], INCR, ["CLIENT", "GETNAME"], *whole(INCR))
        assert str(client.reply()).startswith("NOPERM")
        assert admin.pipeline(["CLIENT", "KILL", "ID", paused_connection(admin)], ["CLIENT", "UNPAUSE"]) == [1, "OK"]
        assert str(client.reply()).startswith("UNCERTAIN")
        client.read_to_end(timeout=20)
        assert admin.cmd("GET", "n") is None


@shares
@only_azimuth
def i6_they_wait_while_redis_loads_and_run_once(stage: Stage) -> None:
    redis = stage.redis()
    # Loading the data may take longer than the 5 s for which azimuth lets a command wait by default.
    front = stage.azimuth(redis, settings=["cluster.hold_timeout_ms=60000"])
    with front.connect(timeout=60) as client:
        begin_sharing(client)
        client.pipeline(*[["SET", f"key{n}", os.urandom(1024)] for n in range(200)], ["SAVE"])
        redis.kill()
        redis.options += ["--key-load-delay", "8000", "--loading-process-events-interval-bytes", "1024"]
        redis.start(wait=False)
        wait_until(lambda: b"loading:1" in client.cmd("INFO", "persistence"), what="Redis loads")
        replies = client.pipeline(*whole(INCR), INCR, *whole(["GET", "n"]))
        assert replies == ["OK", "QUEUED", [1], 2, "OK", "QUEUED", [b"2"]], replies


@shares
@only_azimuth
def i6_they_wait_at_the_fence_and_run_once(stage: Stage) -> None:
    """The test sets the fence, a setting that makes the primary's Redis refuse writes.

    Azimuth resets that setting within a second. The refused transactions must then run exactly once.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        for node, key in ((primary, "async"), (replica, "quorum")):
            with node.client(timeout=30) as client, primary.redis.connect() as admin:
                assert client.cmd("AZIMUTH", "DURABILITY", key) == "OK"
                begin_sharing(client)
                assert admin.cmd(*FENCE) == "OK"
                replies = client.pipeline(*whole(["INCR", key]), ["GET", key], *whole(["GET", key], ["INCR", key]))
                assert replies == ["OK", "QUEUED", [1], b"1", "OK", "QUEUED", "QUEUED", [b"1", 2]], replies
        harness.staged(refusals(primary.redis) > 0, "the fence was down again before the transactions came")


if __name__ == "__main__":
    harness.run(__doc__)
