"""A followed primary acknowledges a write, and is replaced before it has told the write's position (I4)."""
# run: dev
import threading
from collections.abc import Callable

import harness
from followed import Follower, ServiceEndpoint, ask, group, wait_in_sync
from harness import RedisServer, Stage, only_azimuth
from resp import Client

LOST = "TRYAGAIN azimuth: something"


class Interrupted(ServiceEndpoint):
    """Calls `interruption` in front of each GET, and of whatever follows the write that is to be lost."""

    def __init__(self, stage: Stage, target: RedisServer, interruption: Callable[[bytes], object]) -> None:
        self.interruption = interruption
        super().__init__(stage, target)

    def before(self, request: list[bytes], previous: list[bytes]) -> None:
        if request[0] == b"GET" or previous == [b"SET", b"k", b"lost"]:
            self.interruption(request[0])


def follow_nobody(stage: Stage, server: RedisServer) -> None:
    nobody = stage.redis(start=False)
    assert ask(server, "REPLICAOF", nobody.host, nobody.port) == "OK"


def lose_a_write(stage: Stage, node: Follower, primary: RedisServer, replica: RedisServer) -> Client:
    client: Client = node.session()
    assert client.cmd("SET", "k", "kept") == "OK" and client.cmd("AZIMUTH", "TOKEN")
    wait_in_sync(primary, replica)
    follow_nobody(stage, replica)
    assert client.cmd("SET", "k", "lost") == "OK"
    return client


@only_azimuth
def the_next_read_is_under_way_on_another_connection(stage: Stage) -> None:
    a, b = group(stage, 2)
    reading, over = threading.Event(), threading.Event()

    def stall(command: bytes) -> None:
        if command == b"GET":
            reading.set()
        over.wait(60)

    client = lose_a_write(stage, Follower(stage, [Interrupted(stage, a, stall), b]), a, b)
    client.send("GET", "k")
    assert reading.wait(60) and ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    told = client.read()
    over.set()
    assert str(told).startswith(LOST), told
    assert client.cmd("GET", "k") == b"kept"


@only_azimuth
def the_primary_is_demoted_between_the_write_and_the_question(stage: Stage) -> None:
    a, b = group(stage, 2)
    service = Interrupted(stage, a, lambda command: command == b"GET" or follow_nobody(stage, a))
    node = Follower(stage, [service])
    client = lose_a_write(stage, node, a, b)
    node.wait_not_ready("is a replica")
    assert ask(b, "REPLICAOF", "NO", "ONE") == "OK"
    service.target = b
    told = client.cmd("GET", "k")
    assert str(told).startswith(LOST), told
    assert client.cmd("GET", "k") == b"kept"


if __name__ == "__main__":
    harness.run(__doc__)
