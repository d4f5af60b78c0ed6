"""Tests azimuth in front of a single Redis whose host name changes its address. Clients must move if the new address is
another server, and stay if it is the same server or a dead address."""
# load: 15 s, 10 % of a core
import contextlib
import random
import time
import types
from collections.abc import Callable, Iterator
from typing import Any

import netns
from followed import Follower, ask, info
from harness import Stage, only_azimuth, wait_until
from resp import Client

OPEN = ("--protected-mode", "no")


class Named:
    """Two Redis servers with the same port at different addresses, and an azimuth that connects to the host name
    primary.test. At first that name resolves to the server `old`."""

    def __init__(self, stage: Stage, point_at: Callable[..., None]) -> None:
        self.point_at = point_at
        self.old = stage.redis(*OPEN, "--bind", "127.0.0.2", "127.0.0.4", host="127.0.0.2")
        self.new = stage.redis(*OPEN, host="127.0.0.3", start=False)
        self.new.port = self.old.port
        self.new.start()
        point_at(self.old.host)
        self.front = stage.azimuth(types.SimpleNamespace(endpoint=f"primary.test:{self.old.port}"), workers=2)
        self.wait_logged(b"event=redis_up", 1)

    def client(self, *command: Any) -> Client:
        client: Client = self.front.connect()
        client.cmd(*command)
        return client

    def wait_logged(self, text: bytes, times: int) -> None:
        wait_until(lambda: self.front.log().count(text) >= times, what=text.decode())


@contextlib.contextmanager
def named(stage: Stage) -> Iterator[Named]:
    with contextlib.closing(netns.Namespace()) as net, net.inside(), netns.own_hosts_file() as point_at:
        yield Named(stage, point_at)


@only_azimuth
def connected_clients_follow_while_the_old_server_takes_writes(stage: Stage) -> None:
    """No write may run twice. Once a write has run at the new server, no later one may run at the old server (I6 and I7
    in session/invariants.md)."""
    with named(stage) as site:
        writer, subscriber, watcher = site.client("PING"), site.client("SUBSCRIBE", "news"), site.client("WATCH", "w")
        # This makes azimuth answer a failed write with an error instead of a disconnect, so every write gets a reply.
        assert writer.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        site.point_at(site.new.host)
        replies: list[Any] = []

        def has_moved() -> bool:
            replies.extend(writer.pipeline(*(["RPUSH", "list", len(replies) + n] for n in range(20))))
            return bool(ask(site.new, "LLEN", "list") > 100)
        wait_until(has_moved, what="writes at the new server")
        ran = [int(each) for server in (site.old, site.new) for each in ask(server, "LRANGE", "list", 0, -1)]
        assert ran == sorted(set(ran))
        assert {number for number, reply in enumerate(replies) if isinstance(reply, int)} <= set(ran)

        assert subscriber.read_to_end() == b""
        wait_until(lambda: info(site.old, "clients")["connected_clients"] == "1", what="the old server is left")
        assert watcher.pipeline(["MULTI"], ["SET", "w", "1"], ["EXEC"]) == ["OK", "QUEUED", None]


@only_azimuth
def writes_pass_again_after_a_failover(stage: Stage) -> None:
    with named(stage) as site:
        client = site.client("SET", "k", "1")
        ask(site.old, "REPLICAOF", site.new.host, site.new.port)
        site.point_at(site.new.host)
        wait_until(lambda: client.cmd("SET", "k", "2") == "OK", what="a write")
        assert ask(site.new, "GET", "k") == b"2"


@only_azimuth
def nobody_is_moved_to_the_same_redis_or_to_a_dead_address(stage: Stage) -> None:
    with named(stage) as site:
        blocked = site.client("PING")
        blocked.send("BLPOP", "q", "0")
        site.point_at("127.0.0.4")
        site.wait_logged(b"event=redis_up", 2)
        site.point_at("127.0.0.5")
        site.wait_logged(b"event=redis_down", 1)
        assert site.client("PING").cmd("RPUSH", "q", "1") == 1 and blocked.read() == [b"q", b"1"]
        assert b"event=redis_moved" not in site.front.log()


@only_azimuth
def a_followed_name_that_rotates_moves_nobody(stage: Stage) -> None:
    with named(stage) as site:
        node = Follower(stage, [f"primary.test:{site.old.port}"])
        blocked = node.session()
        blocked.send("BLPOP", "q", "0")
        wait_until(lambda: info(site.old, "clients")["blocked_clients"] == "1", what="blocked")
        for _ in range(200):
            site.point_at(random.choice(("127.0.0.4", site.old.host)))
            time.sleep(0.02)  # The name keeps this address only briefly.
        assert node.session().cmd("RPUSH", "q", "1") == 1 and blocked.read() == [b"q", b"1"]
        assert node.status()["epoch"] == 1


if __name__ == "__main__":
    netns.run(__doc__)
