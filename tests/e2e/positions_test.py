"""Tests a failover that comes after a write's reply, but before azimuth has learnt the write's replication offset.

Later reads must not silently miss that write (invariant I4).
"""
# checks: dev
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import harness
from cluster import Cluster
from followed import Follower, ServiceEndpoint, ask, group, wait_in_sync
from harness import RedisServer, Stage, needs, only_azimuth, wait_until
from resp import Client

LOST = "TRYAGAIN azimuth: something"


class Interrupted(ServiceEndpoint):
    """A relay that calls `interruption` with a command's name before it forwards the command.

    The relay does so for each GET, and for the command that follows `SET k lost`. That following command is azimuth's
    request for the SET's replication offset.
    """

    def __init__(self, stage: Stage, target: RedisServer, interruption: Callable[[bytes], object]) -> None:
        self.interruption = interruption
        super().__init__(stage, target)

    def before(self, request: list[bytes], previous: list[bytes]) -> None:
        if request[0] == b"GET" or previous == [b"SET", b"k", b"lost"]:
            self.interruption(request[0])


def library(name: str) -> str:
    return f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)"


def follow_nobody(stage: Stage, server: RedisServer) -> None:
    nobody = stage.redis(start=False)
    assert ask(server, "REPLICAOF", nobody.host, nobody.port) == "OK"


def before_the_loss(stage: Stage, node: Follower, primary: RedisServer, replica: RedisServer) -> Client:
    """Returns a client that has made one replicated write. Stops replication, so a failover loses all later writes."""
    client: Client = node.session(errors=True)
    assert client.cmd("SET", "k", "kept") == "OK" and client.cmd("AZIMUTH", "TOKEN")
    wait_in_sync(primary, replica)
    follow_nobody(stage, replica)
    return client


@only_azimuth
def the_next_read_is_under_way_on_another_connection(stage: Stage) -> None:
    a, b = group(stage, 2)
    reading, over = threading.Event(), threading.Event()

    def stall(command: bytes) -> None:
        if command == b"GET":
            reading.set()
        over.wait(60)

    client = before_the_loss(stage, Follower(stage, [Interrupted(stage, a, stall), b]), a, b)
    assert client.cmd("SET", "k", "lost") == "OK"
    client.send("GET", "k")
    assert reading.wait(60) and ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    told = client.read()
    over.set()
    assert str(told).startswith(LOST), told
    assert client.cmd("GET", "k") == b"kept"


@only_azimuth
def the_primary_is_demoted_between_the_write_and_the_question(stage: Stage) -> None:
    a, b = group(stage, 2)

    def demote(command: bytes) -> None:
        if command != b"GET":
            follow_nobody(stage, a)

    service = Interrupted(stage, a, demote)
    node = Follower(stage, [service])
    client = before_the_loss(stage, node, a, b)
    assert client.cmd("SET", "k", "lost") == "OK"
    node.wait_not_ready("is a replica")
    assert ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    service.target = b
    told = client.cmd("GET", "k")
    assert str(told).startswith(LOST), told
    assert client.cmd("GET", "k") == b"kept"


@only_azimuth
@needs((7, 0))
def the_write_is_on_a_connection_that_cannot_ask(stage: Stage) -> None:
    a, b = group(stage, 2)
    node = Follower(stage, [a, b], near=[b])
    spared, loader, subscriber = (node.session(errors=True) for _ in range(3))
    assert spared.cmd("FUNCTION", "LOAD", library("kept")) == b"kept"
    wait_until(lambda: b.endpoint.encode() in spared.cmd("AZIMUTH", "ROUTE", "GET", "k"), what="its position is known")
    wait_in_sync(a, b)
    follow_nobody(stage, b)
    assert loader.cmd("FUNCTION", "LOAD", library("lost")) == b"lost"
    assert subscriber.pipeline(["SUBSCRIBE", "news"], ["UNSUBSCRIBE"], ["SET", "k", "lost"])[2] == "OK"
    a.kill()
    assert ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    node.wait_primary(b)
    assert spared.cmd("FCALL", "kept", 0) == 1
    told = [loader.cmd("FCALL", "lost", 0), subscriber.cmd("GET", "k")]
    assert all(str(each).startswith(LOST) for each in told), told


@only_azimuth
@needs((7, 0))
def a_switchover_is_no_loss_for_such_writes(stage: Stage) -> None:
    over = threading.Event()

    def load(client: Client) -> None:
        while not over.is_set():
            assert client.cmd("FUNCTION", "LOAD", "REPLACE", library("kept")) == b"kept"

    with Cluster(stage) as cluster, ThreadPoolExecutor() as threads:
        primary = cluster.wait_whole()
        loads = [threads.submit(load, node.client()) for node in cluster.nodes]
        try:
            for _ in range(3):
                cluster.switch_over(primary)
                primary = cluster.wait_whole()
        finally:
            over.set()
        for each in loads:
            each.result()


if __name__ == "__main__":
    harness.run(__doc__)
