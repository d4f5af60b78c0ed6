#!/usr/bin/python3
"""Tests that whoever subscribes and then reads gets the value or the message, as with one Redis (I4).

The simulator's scenarios `waiters_*` stage a SUBSCRIBE that is slow on its way.
"""
# load: 12 s, 25 % of a core
# checks: release --server redis-8.8 --only a_wrong_password
import contextlib
import signal
import time

import harness
from cluster import Cluster
from harness import RedisServer, Stage, freeze, in_time, needs, only_azimuth, promptly, test, wait_until
from modes import add_test, in_mode
from reading import lagging, reads_next_door, replicas_of
from resp import Client


def confirmation(channel: str, count: int) -> list[object]:
    return [b"subscribe", channel.encode(), count]


def role_of(server: RedisServer) -> bytes:
    with server.connect() as direct:
        return bytes(direct.cmd("ROLE")[0])


def gets_at(server: RedisServer) -> int:
    with server.connect() as direct:
        calls = direct.cmd("INFO", "commandstats").partition(b"cmdstat_get:calls=")[2]
    return int(calls.partition(b",")[0] or 0)


def add_lagging_replica(name: str) -> None:
    def body(stage: Stage) -> None:
        with in_mode(name, stage, last=True) as mode, mode.connect() as reader, mode.connect() as subscriber:
            replicas = [server for server in mode.servers if role_of(server) == b"slave"]
            primaries = [server for server in mode.servers if server not in replicas]
            assert reader.cmd("SET", "result", "pending") == "OK"

            def read_at_a_replica() -> bool:
                before = sum(map(gets_at, replicas))
                return reader.cmd("GET", "result") == b"pending" and sum(map(gets_at, replicas)) > before
            wait_until(read_at_a_replica, what="a replica answers")
            with lagging(*replicas), contextlib.ExitStack() as stack:
                # The worker writes past this node. Over shards, all primaries but one answer MOVED.
                workers = [stack.enter_context(server.connect()) for server in primaries]
                assert "OK" in [worker.cmd("SET", "result", "done") for worker in workers]
                assert subscriber.cmd("SUBSCRIBE", "result") == confirmation("result", 1)
                assert reader.cmd("GET", "result") == b"done"
    add_test(f"i4_{name}_a_read_behind_a_confirmation_sees_all_that_came_before", body, ((6, 2),))


for each_mode in ("cluster", "following", "shards"):
    add_lagging_replica(each_mode)


@only_azimuth
def reads_stay_local_while_others_subscribe(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        for node, reason in ((replicas_of(cluster, primary)[0], "read-local"), (cluster.nodes[-1], "read-region")):
            with node.client() as reader, node.client() as subscriber:
                reads_next_door(reader, reason=reason)
                began, before = time.monotonic(), gets_at(primary.redis)
                for number in range(1, 41):
                    subscriber.send("SUBSCRIBE", f"result:{number}")
                    assert reader.cmd("GET", "k") is None
                    assert subscriber.read() == confirmation(f"result:{number}", number)
                at_primary = gets_at(primary.redis) - before
                promptly(at_primary <= 4, f"{at_primary} of 40 reads at {node.id} went to the primary", since=began)


@test
def a_publish_does_not_overtake_a_subscribe(stage: Stage) -> None:
    """Each subscriber needs a new connection to Redis, while PUBLISH has one already."""
    redis = stage.redis()
    address = redis.address if stage.direct else stage.azimuth(redis, workers=1).address
    with Client(address) as publisher, contextlib.ExitStack() as stack:
        assert publisher.cmd("PUBLISH", "nobody", "hello") == 0
        subscribers = [stack.enter_context(Client(address)) for _ in range(12)]
        assert all(subscriber.cmd("PING") == "PONG" for subscriber in subscribers)
        for subscriber in subscribers:
            subscriber.send("SUBSCRIBE", "news")
        heard = publisher.cmd("PUBLISH", "news", "hello")
        promptly(heard == len(subscribers), f"only {heard} had subscribed")


@only_azimuth
def commands_that_arrive_together_keep_their_order(stage: Stage) -> None:
    """A connection with many small requests receives through io_uring, and a quiet one through epoll."""
    front = stage.azimuth(stage.redis(), workers=1)
    with Client(front.address) as publisher, Client(front.address) as subscriber:
        assert publisher.cmd("PUBLISH", "nobody", "hello") == 0
        for number in range(1, 21):
            assert subscriber.cmd("SUBSCRIBE", f"result:{number}") == confirmation(f"result:{number}", number)
        freeze(front.process)
        subscriber.send("SUBSCRIBE", "news")
        publisher.send("PUBLISH", "news", "hello")
        front.process.send_signal(signal.SIGCONT)
        promptly(publisher.read() == 1, "PUBLISH came first")


@only_azimuth
def a_subscribe_that_gets_no_connection_holds_nobody_up(stage: Stage) -> None:
    redis = stage.redis()
    address = stage.azimuth(redis, workers=1).address
    with redis.connect() as admin, Client(address) as reader, contextlib.ExitStack() as stack:
        assert reader.cmd("GET", "k") is None
        assert admin.cmd("CONFIG", "SET", "maxclients", 1) == "OK"

        def unconfirmed_subscriber() -> Client | None:
            """The first subscribers may get a spare connection."""
            subscriber = stack.enter_context(Client(address))
            subscriber.send("SUBSCRIBE", "result")
            assert reader.cmd("GET", "k") is None
            return subscriber if admin.cmd("PUBSUB", "NUMSUB", "result")[1] < next(counted) else None
        counted = iter(range(1, 100))
        subscriber = wait_until(unconfirmed_subscriber, what="a SUBSCRIBE finds no connection")
        assert admin.cmd("CONFIG", "SET", "maxclients", 1000) == "OK"
        in_time(subscriber.read() == confirmation("result", 1), "the read has waited until the SUBSCRIBE failed")


@only_azimuth
@needs(redis=(6, 2))
def a_wrong_password_is_answered_although_a_push_is_due(stage: Stage) -> None:
    """From 7.2 on, Redis does not answer a failed login while it has other output for the connection."""
    redis = stage.redis("--user", "app", "on", ">right", "~*", "+@all")
    address = stage.azimuth(redis, workers=1).address
    for login in (["AUTH", "app", "wrong"], ["HELLO", "3", "AUTH", "app", "wrong"]):
        with Client(address, resp=3) as tracker, redis.connect() as writer:
            assert tracker.pipeline(["CLIENT", "TRACKING", "ON"], ["GET", "k"])[0] == "OK"
            assert writer.cmd("PING") == "PONG"
            redis.freeze()
            writer.send("SET", "k", "new")
            tracker.send(*login)
            assert tracker.silent(0.1)
            redis.thaw()
            assert tracker.reply().startswith("WRONGPASS")
            assert tracker.push() == [b"invalidate", [b"k"]]
            assert tracker.pipeline(["AUTH", "app", "right"], ["ACL", "WHOAMI"]) == ["OK", b"app"]


if __name__ == "__main__":
    harness.run(__doc__)
