#!/usr/bin/python3
"""Tests a node's graceful shutdown.

The node must deliver every reply that Redis has already sent. Clients that found it by Sentinel or DNS must get time to
move to another node.
"""
# load: 25 s, 15 % of a core
# checks: dev --only over_shards over_sidecar
import contextlib
import functools
import socket
from collections.abc import Iterator
from typing import Any

import harness
from cluster import Cluster
from followed import Follower, ask, group, info
from harness import RedisServer, Stage, free_port, held, in_time, only_azimuth, staged, wait_until
from modes import add_test
from redis_cluster import RedisCluster
from resp import Client, Closed, encode
from sharded import Sharded

PATIENT = "limits.drain_timeout_ms=600000"
PATIENT_TEXT = PATIENT.replace("limits.", "[limits]\n")
WITHOUT_UNBLOCK = ("--user", "app", "on", ">app", "~*", "+@all", "-@admin")
# This script pushes jobs after a busy loop, during which the test stops azimuth. Redis pops the jobs for the blocked
# clients right after the script, before azimuth can cancel their BLPOPs.
PUSH_SLOWLY = """
redis.log(redis.LOG_WARNING, 'pushing')
for _ = 1, 2e7 do end
return redis.call('RPUSH', KEYS[1], unpack(ARGV))"""


@contextlib.contextmanager
def node_in(mode: str, stage: Stage) -> Iterator[tuple[Any, Any, RedisServer]]:
    """Yields the process to stop, a function that connects to it, and the Redis that has the key q."""
    if mode == "single":
        redis = stage.redis(*WITHOUT_UNBLOCK)
        front = stage.azimuth(redis, workers=2, settings=[PATIENT])
        yield front.process, front.connect, redis
    elif mode == "following":
        if harness.tls:
            raise harness.Skipped("Follower cannot speak TLS")
        servers = group(stage, 2, *WITHOUT_UNBLOCK)
        follower = Follower(stage, servers, text=PATIENT_TEXT)
        follower.wait_primary(servers[0])
        yield follower.process, follower.client, servers[0]
    elif mode == "shards":
        shards = RedisCluster.of(stage, *WITHOUT_UNBLOCK)
        front = Sharded(stage, shards, settings=[PATIENT]).front
        yield front.process, front.connect, shards.shard_of("q").primary
    else:
        with Cluster(stage, 1, sidecars=1, workers=2, redis=WITHOUT_UNBLOCK, text=PATIENT_TEXT) as cluster:
            primary, sidecar = cluster.wait_whole(), cluster.nodes[1]
            yield (sidecar if mode == "sidecar" else primary).process, sidecar.client, primary.redis


def wait_blocked(redis: RedisServer, count: int) -> None:
    wait_until(lambda: int(info(redis, "clients")["blocked_clients"]) == count, what=f"{count} are blocked")


def every_popped_job_is_handed_over(mode: str, stage: Stage) -> None:
    """Stops azimuth while Redis is about to pop four jobs for eight blocked workers. All four jobs must arrive.

    Every second worker logs in as a user who may not run CLIENT UNBLOCK.
    """
    with node_in(mode, stage) as (process, connect, redis), redis.connect() as producer:
        workers = [connect() for _ in range(8)]
        for index, worker in enumerate(workers):
            assert index % 2 == 0 or worker.cmd("AUTH", "app", "app") == "OK"
            worker.send("BLPOP", "q", 0)
            wait_blocked(redis, index + 1)
        producer.send("EVAL", PUSH_SLOWLY, 1, "q", *range(4))
        wait_until(lambda: b"pushing" in redis.log(), what="the script runs")
        process.terminate()
        staged(workers[0].silent(0.001), "the jobs arrived before the signal")
        for job, worker in enumerate(workers[:4]):
            assert worker.read() == [b"q", b"%d" % job]
            worker.close()
        assert [worker.read_to_end() for worker in workers[4:]] == [b""] * 4
        assert process.wait(60) == 0


for each in ("single", "following", "shards", "sidecar", "only_member"):
    add_test(f"every_popped_job_is_handed_over_{each}", functools.partial(every_popped_job_is_handed_over, each))


@only_azimuth
def no_kind_of_wait_holds_up_the_stop(stage: Stage) -> None:
    single = stage.azimuth(stage.redis(*WITHOUT_UNBLOCK), settings=[PATIENT])
    sharded = Sharded(stage, RedisCluster.of(stage, *WITHOUT_UNBLOCK), settings=[PATIENT]).front
    clients = []
    for front in (single, sharded):
        for user in ("default", "app"):
            for command in ("BLPOP a 0", "BLPOP a b 0", "XREAD BLOCK 0 STREAMS s $", "WAIT 9 0"):
                clients.append(front.connect(timeout=60))
                assert clients[-1].pipeline(["AUTH", user, "app"], ["SET", "k", "v"]) == ["OK", "OK"]
                clients[-1].send(*command.split())
        with front.connect() as admin:
            wait_until(lambda: admin.cmd("CLIENT", "LIST").count(b"flags=b") == 8, what="all are blocked")
        front.process.terminate()
    assert [client.read_to_end() for client in clients] == [b""] * 16
    assert single.process.wait(60) == sharded.process.wait(60) == 0


@only_azimuth
def a_popped_job_can_be_recorded_on_another_connection(stage: Stage) -> None:
    """A stopping node keeps other connections open for a while after a job was popped.

    Celery needs this, because it records each popped job on a second connection, and loses the job if that fails.
    """
    front = stage.azimuth(stage.redis(), workers=2)
    with front.connect() as worker, front.connect() as idle, front.connect() as recorder:
        idle.send("BLPOP", "empty", 0)
        assert recorder.cmd("RPUSH", "q", 1) == 1 and worker.cmd("BLPOP", "q", 0) == [b"q", b"1"]
        assert worker.cmd("PING") == "PONG"
        front.process.terminate()
        assert idle.read_to_end() == b""
        try:
            in_time(recorder.silent(0.3), "the other connection stays")
            assert recorder.pipeline(["SADD", "taken", 1], ["WAIT", 1, 150]) == [1, 0]
            worker.send("BLPOP", "empty", 0)
            assert worker.read_to_end() == b""
        except (OSError, Closed):
            in_time(False, "the job was recorded within two seconds")
    assert front.process.wait(60) == 0


@only_azimuth
def clients_without_a_job_get_no_more_time(stage: Stage) -> None:
    """If no job was popped, a stopping node disconnects idle clients at once. A WAIT of 500 ms serves as the timer."""
    redis = stage.redis(*WITHOUT_UNBLOCK)
    front = stage.azimuth(redis, workers=1, settings=[PATIENT])
    with front.connect() as idle, front.connect() as reader, front.connect() as waiter:
        assert reader.cmd("AUTH", "app", "app") == "OK" and idle.cmd("BLPOP", "q", 0.01) is None
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
        wait_blocked(redis, 1)
        waiter.send_raw(encode(["PING"]) + encode(["WAIT", 1, 500]))
        assert waiter.read() == "PONG"
        front.process.terminate()
        assert idle.read_to_end() == reader.read_to_end() == b""
        in_time(waiter.silent(0.001), "the others were disconnected first")
    assert front.process.wait(60) == 0


@only_azimuth
@harness.needs(redis=(6, 2))
def a_paused_pop_ends_without_harm_to_redis(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis)
    with front.connect() as worker:
        assert worker.cmd("RPUSH", "q", "job") == 1 and ask(redis, "CLIENT", "PAUSE", 600000, "WRITE") == "OK"
        worker.send("BLPOP", "q", 0)
        wait_blocked(redis, 1)
        front.stop()
        assert worker.read_to_end() == b"" and ask(redis, "LLEN", "q") == 1


@only_azimuth
@harness.only_plain
def requests_that_come_too_late_cost_no_reply(stage: Stage) -> None:
    """A stopping node must deliver a large reply in full, even if the client has sent another request meanwhile.

    If azimuth closed the socket with that request unread, the kernel would reset it and discard the unsent bytes.
    """
    redis, value = stage.redis(), b"x" * 500_000
    front = stage.azimuth(redis, settings=[PATIENT])
    with front.connect() as client, front.connect() as idle:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        assert client.cmd("RPUSH", "q", value) == 1 and idle.cmd("PING") == "PONG"
        redis.freeze()
        client.send("LPOP", "q")
        front.process.terminate()
        assert idle.read_to_end() == b""
        client.send_raw(encode(["PING"]))
        redis.thaw()
        with contextlib.suppress(harness.Late):
            # Give a faulty azimuth time to close the socket too early. It is fine if this wait times out.
            wait_until(lambda: front.process.poll() is not None, 0.3)
        held(client.read() == value, "the reply is whole")
    assert front.process.wait(60) == 0


@only_azimuth
@harness.only_plain
def a_reply_in_the_kernel_survives_a_later_request(stage: Stage) -> None:
    value = b"x" * 500_000
    front = stage.azimuth(stage.redis(), workers=1, settings=[PATIENT])
    with front.connect() as client, front.connect() as idle:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        assert client.cmd("RPUSH", "q", value) == 1
        client.send("LPOP", "q")
        wait_until(lambda: idle.cmd("LLEN", "q") == 0, what="it is popped")
        front.process.terminate()
        assert idle.read_to_end() == b""
        with contextlib.suppress(harness.Late):
            # Give a faulty azimuth time to close the socket too early. It is fine if this wait times out.
            wait_until(lambda: front.process.poll() is not None, 0.3)
        client.send("PING")
        held(client.read() == value, "the reply is whole")
    assert front.process.wait(60) == 0


def masters_named_at(port: int) -> set[int]:
    """Asks the Sentinel listener at `port` for the master from many source addresses. Returns the ports it names."""
    named = set()
    for host in range(1, 30):
        with Client(("127.0.0.1", port)) as client:
            client.sock.close()
            client.sock = socket.create_connection(("127.0.0.1", port), 60, (f"127.9.0.{host}", 0))
            reply = client.cmd("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            named |= {int(reply[1])} if isinstance(reply, list) else set()
    return named


@only_azimuth
def a_sentinel_names_another_node_before_it_disconnects_its_clients(stage: Stage) -> None:
    """The first round stops a replica's node, and the second round stops the primary's node."""
    with Cluster(stage, start=False) as cluster:
        ports = {node: free_port() for node in cluster.nodes}
        for node, port in ports.items():
            node.more_text = f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "sentinel"'
            node.start()
        for leads in (False, True):
            primary = cluster.wait_whole()
            node = next(each for each in ports if (each is primary) == leads)
            wait_until(lambda: len(masters_named_at(ports[node])) == 3, what="it knows that all nodes serve")
            with node.client() as client, Client(("127.0.0.1", ports[node])) as subscriber:
                assert subscriber.cmd("SUBSCRIBE", "+switch-master")[2] == 1 and client.cmd("SET", "n", 0) == "OK"
                node.process.terminate()
                try:
                    _, _, old, _, new = subscriber.read()[2].split()
                    in_time(int(old) == node.listen_port != int(new), f"the only switch is from {old!r} to {new!r}")
                    assert node.listen_port not in masters_named_at(ports[node])
                    cluster.wait_primary(but=node, among=[each for each in ports if each is not node])
                    assert client.cmd("INCR", "n") == 1
                except (OSError, Closed):
                    in_time(False, "the client was served after it was told to move")
            assert node.process.wait(60) == 0
            node.start()


if __name__ == "__main__":
    harness.run(__doc__)
