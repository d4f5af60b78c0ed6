"""Tests the consistency that an application gets with the default settings (invariant I4).

All connections to a node see each other's writes, and a read after a pub/sub message sees the writes that preceded the
message. Some tests put each member in its own region. Within a region the primary announces its replication offset to
the other nodes, which would keep reads fresh even if the tested mechanism were broken.

A session is a group of client connections that see each other's writes.
"""
# load: 25 s, 30 % of a core
# checks: tsan --only i4_a_read_behind_a_message
import contextlib
import re
import time
from typing import Any

import harness
from cluster import Cluster
from followed import Follower, ask, group, wait_in_sync
from harness import Stage, free_port, held, needs, only_azimuth, wait_until
from reading import is_told_of_loss, lagging, lose_a_write, reads, reads_next_door, replicas_of, route
from redis_cluster import RedisCluster
from resp import Client, encode
from rest import Rest
from sharded import Sharded

EVENTS = ("--notify-keyspace-events", "K$")
USER = ("--user", "app", "on", ">secret", "~*", "&*", "+@all", "-@dangerous")


def alone(client: Client) -> Client:
    """Gives the client its own session, so that its reads do not depend on the node's other connections."""
    assert client.cmd("AZIMUTH", "SESSION", "connection") == "OK"
    return client


def subscribe(client: Client, *command: str) -> Client:
    client.send(*command)
    assert client.read()[0] == command[0].lower().encode()
    return client


def send_apart(node: Any, client: Client, *pieces: bytes) -> None:
    """Sends each piece once the node has read the one before. No other client of the node may send meanwhile."""
    def received() -> int:
        return int(node.status()["counters"]["clients"]["bytes_in"])

    for piece in pieces:
        goal = received() + len(piece)
        client.send_raw(piece)
        wait_until(lambda: received() >= goal, what="the node reads the piece")


@only_azimuth
@needs((6, 2))
def i4_all_connections_to_a_node_read_each_others_writes(stage: Stage) -> None:
    with Cluster(stage, workers=2, redis=USER, regions=True, start=False) as cluster:
        ports = {node.id: free_port() for node in cluster.nodes}
        for node in cluster.nodes:
            node.more_text = f'[[listen]]\naddress = "127.0.0.1:{ports[node.id]}"\nprotocol = "rest"'
            node.start()
        near = replicas_of(cluster, cluster.wait_whole())[0]
        with near.client() as one, near.client() as app, contextlib.closing(Rest(ports[near.id], "app:secret")) as rest:
            assert app.cmd("AUTH", "app", "secret") == "OK"
            writes = (lambda value: one.cmd("SET", "k", value), lambda value: app.cmd("SET", "k", value),
                      lambda value: rest.get(f"/set/k/{value}"))
            gets = (lambda: one.cmd("GET", "k").decode(), lambda: app.cmd("GET", "k").decode(),
                    lambda: rest.get("/get/k")[1]["result"])
            for writer, write in enumerate(writes):
                for reader, get in enumerate(gets):
                    reads_next_door(one)
                    reads_next_door(app)
                    with lagging(near.redis):
                        write(f"{writer}-{reader}")
                        held(get() == f"{writer}-{reader}", f"reader {reader} misses the write of {writer}")


@only_azimuth
@needs((6, 2))
def a_read_does_not_wait_for_another_clients_write_under_way(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as writer, near.client() as reader:
            assert writer.cmd("SET", "k", "old") == "OK"
            with lagging(primary.redis):
                writer.send("SET", "k", "new")
                wait_until(lambda: b"blocked_clients:1" in ask(primary.redis, "INFO", "clients"), what="a paused SET")
                reads_next_door(reader)
                assert reader.cmd("GET", "k") == b"old"
            assert writer.read() == "OK"
            held(reader.cmd("GET", "k") == b"new", "an old value")


@only_azimuth
@needs((6, 2))
def a_connection_that_is_never_idle_returns_to_its_replica(stage: Stage) -> None:
    """Reads must return to the replica even while an earlier read of the connection is outstanding at the primary.

    That is the normal state for a multiplexing client library. The test pauses the primary to produce it.
    """
    with Cluster(stage, regions=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as other, near.client() as reader:
            def second_read_is_local() -> bool:
                reads_next_door(reader)
                with lagging(near.redis):
                    assert other.cmd("SET", "k", "v") == "OK"
                    assert ask(primary.redis, "CLIENT", "PAUSE", 300) == "OK"
                    before = sum(reads(near).values())
                    reader.send("GET", "k")
                    wait_until(lambda: sum(reads(near).values()) > before, what="the first read is on its way")
                # Azimuth has diverted the first read to the primary. Wait until it stops diverting later reads.
                time.sleep(0.05)
                local = reads(near).get("read-local", 0)
                reader.send("GET", "k")
                assert [reader.read(), reader.read()] == [b"v", b"v"]
                return bool(reads(near).get("read-local", 0) > local)
            wait_until(second_read_is_local, what="a read that does not follow the one in front")


@only_azimuth
@needs((6, 2))
def reads_behind_a_write_in_flight_are_local_and_delay_no_write(stage: Stage) -> None:
    """The primary is paused, so the first INCR stays in flight while the other requests arrive."""
    incr, get = encode(["INCR", "k"]), encode(["GET", "k"])
    with Cluster(stage, regions=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as client:
            def count(reason: str) -> int:
                return int(reads(near).get(reason, 0))

            def read_locally() -> None:
                before = count("read-local")
                wait_until(lambda: client.cmd("GET", "none") is None and count("read-local") > before,
                           what="a local read")

            def reads_see_the_write() -> None:
                written = b"%d" % client.read()
                held(client.read_n(2) == [written] * 2, "a read shows another write than the one in front")

            def both_are_local() -> bool:
                read_locally()
                before = count("read-local")
                with lagging(primary.redis):
                    send_apart(near, client, incr, get, get)
                reads_see_the_write()
                return count("read-local") == before + 2
            wait_until(both_are_local, what="reads that do not follow the write")

            # A second write takes the reads to the primary before any reply has come, however the bytes are divided.
            for pieces in ((incr + get + get + incr,), (incr, get, get, incr), (incr, get, get[:9], get[9:] + incr)):
                read_locally()
                followers = count("write-in-flight")
                with lagging(primary.redis):
                    send_apart(near, client, *pieces)
                    wait_until(lambda: count("write-in-flight") >= followers + 2, what="the reads follow the write")
                reads_see_the_write()
                assert isinstance(client.read(), int)

            for level in ("causal", "eventual"):
                assert client.cmd("AZIMUTH", "CONSISTENCY", level) == "OK"
                read_locally()
                with lagging(near.redis):
                    with lagging(primary.redis):
                        send_apart(near, client, incr, get, get)
                    reads_see_the_write()


@only_azimuth
@needs((6, 2))
def deferred_reads_stay_behind_a_write_that_redis_refuses_for_now(stage: Stage) -> None:
    """The primary answers -NOREPLICAS until its node has put the setting right. More requests arrive meanwhile."""
    incr, get = encode(["INCR", "k"]), encode(["GET", "k"])
    with Cluster(stage, regions=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]

        def incrs(counter: str) -> int:
            found = re.search(rf"\b{counter}=(\d+)", primary.redis_info("cmdstat_incr") or "")
            return int(found[1]) if found else 0

        with near.client() as client, primary.redis.connect() as direct:
            for _ in range(3):
                reads_next_door(client)
                client.cmd("GET", "k")
                ran, refused = incrs("calls"), incrs("rejected_calls")
                with lagging(primary.redis):
                    send_apart(near, client, incr, get)
                    assert direct.cmd("CONFIG", "SET", "min-replicas-to-write", 9) == "OK"
                # Until the node has the refusal, a second write may rightly overtake the first (I7).
                wait_until(lambda: incrs("calls") > ran or incrs("rejected_calls") >= refused + 2,
                           what="the node has repeated the write, or it has run")
                client.send_raw(incr + get)
                first = client.read()
                assert client.read_n(3) == [b"%d" % first, first + 1, b"%d" % (first + 1)]


@only_azimuth
def i4_each_writer_is_told_of_its_loss_and_no_bystander(stage: Stage) -> None:
    with Cluster(stage, workers=2, sidecars=1) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        nodes = (replicas_of(cluster, primary)[0], cluster.by_id("s1"))
        writers, bystanders = ([stack.enter_context(node.client(timeout=30)) for node in nodes * 2] for _ in range(2))
        for client in bystanders:
            assert client.cmd("GET", "k") is None
        lose_a_write(cluster, writers[0], primary, repeated_by=writers[1:])
        held(not any(is_told_of_loss(client) for client in bystanders), "a bystander was told")
        held(all(is_told_of_loss(client) for client in writers), "a writer was not told")


@only_azimuth
@needs((6, 2))
def i4_a_read_behind_a_message_sees_what_was_written_before_it(stage: Stage) -> None:
    with Cluster(stage, workers=2, redis=(*EVENTS, *USER), regions=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with primary.client() as writer, alone(near.client()) as reader:
            for protocol, command in ((2, ("SUBSCRIBE", "changed")), (3, ("SUBSCRIBE", "changed")),
                                      (2, ("PSUBSCRIBE", "__keyspace@0__:*"))):
                reads_next_door(reader)
                with near.client() as subscriber:
                    subscriber.cmd("HELLO", protocol, "AUTH", "app", "secret")
                    subscribe(subscriber, *command)
                    for value in (b"%d-%d" % (protocol, each) for each in range(2)):
                        reads_next_door(reader)
                        with lagging(near.redis):
                            writer.pipeline(["SET", "k", value], ["PUBLISH", "changed", "k"])
                            subscriber.read()
                            reason = route(reader, "GET", "k")[1]
                            held(reader.cmd("GET", "k") == value, f"an old value after {command}")
                    # The message came with the primary's replication offset. The reason "write-in-flight" would mean
                    # that the node still had to ask the primary for that offset.
                    harness.promptly(reason != "write-in-flight", reason)


@only_azimuth
@needs((6, 2))
def i4_the_same_behind_an_invalidation(stage: Stage) -> None:
    """A read after an invalidation must see the write that caused the invalidation.

    The client first receives a pub/sub message. Azimuth must not reuse that message's older replication offset.
    """
    with Cluster(stage, regions=True) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with primary.client() as writer, alone(near.client()) as reader, near.client() as cache, near.client() as other:
            reads_next_door(reader)
            cache_id = cache.cmd("HELLO", 3)[b"id"]
            assert other.cmd("CLIENT", "TRACKING", "on", "BCAST", "REDIRECT", cache_id) == "OK"
            subscribe(cache, "SUBSCRIBE", "news")
            assert writer.cmd("PUBLISH", "news", "m") == 1 and cache.read()[0] == b"message"
            reads_next_door(reader)
            with lagging(near.redis):
                assert writer.cmd("SET", "k", "new") == "OK" and cache.read()[0] == b"invalidate"
                held(reader.cmd("GET", "k") == b"new", "an old value")


@only_azimuth
@needs((6, 2))
def i4_the_same_in_a_followed_group(stage: Stage) -> None:
    primary, near = group(stage, 2, *EVENTS)
    node = Follower(stage, (primary, near), near=[near])
    node.wait_primary(primary)
    reader = node.session()
    reads_next_door(reader, reason="read-region")
    with subscribe(node.client(), "SUBSCRIBE", "__keyspace@0__:k") as subscriber:
        for value in (b"1", b"2"):
            wait_in_sync(primary, near)
            reads_next_door(reader, reason="read-region")
            with lagging(near):
                assert ask(primary, "SET", "k", value) == "OK"
                subscriber.read()
                held(reader.cmd("GET", "k") == value, "an old value")


@only_azimuth
@needs((6, 2))
def i4_the_same_over_shards(stage: Stage) -> None:
    cluster = RedisCluster.shared(replicas=1)
    site = Sharded(stage, cluster, near=[shard.replicas[0] for shard in cluster.shards])
    reader, subscriber = site.connect(), subscribe(site.connect(), "SUBSCRIBE", "changed")
    for key in site.keys:
        shard = cluster.shard_of(key)
        shard.primary.do("SET", key, "old")
        shard.wait_in_sync()
        reads_next_door(reader, key, "read-region")
        with lagging(shard.replicas[0]):
            shard.primary.do("SET", key, "new")
            shard.primary.do("PUBLISH", "changed", key)
            subscriber.read()
            held(reader.cmd("GET", key) == b"new", "an old value")


if __name__ == "__main__":
    harness.run(__doc__)
