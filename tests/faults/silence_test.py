"""Tests connections to Redis that silently stop working while new connections succeed, as when a NAT forgets them.
Azimuth must replace those connections, but must keep connections that are merely slow."""
# load: 55 s, 10 % of a core
import contextlib
import subprocess
import time
import types
from collections.abc import Iterator, Sequence
from typing import Any

import netns
from followed import Follower
from harness import Stage, only_azimuth, wait_until
from load import DISCONNECTED, reply_or_disconnect
from redis_cluster import RedisCluster
from resp import encode

FAR = "10.77.0.9"  # Azimuth treats this address as another machine's, because it is not a loopback address.
OPEN = ("--protected-mode", "no")


def nft(script: str) -> None:
    subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True, timeout=20)


def drop(*matches: str) -> None:
    nft("".join(f"add rule inet line in {match} drop\n" for match in matches))


@contextlib.contextmanager
def own_network() -> Iterator[None]:
    with contextlib.closing(netns.Namespace()) as net, net.inside():
        netns.ip("address", "add", f"{FAR}/32", "dev", "lo")
        nft("add table inet line\nadd chain inet line in { type filter hook input priority 0; }\n")
        yield


class Site:
    """An azimuth in one of its modes, and the Redis behind it."""

    def __init__(self, stage: Stage, mode: str, settings: Sequence[str] = ()) -> None:
        self.mode = mode
        # In front of a Redis Cluster, the test leaves `hold_timeout_ms` at its default, which is much longer than the
        # value in the other modes.
        if mode == "shards":
            self.redis = RedisCluster.of(stage, *OPEN, "--bind", "127.0.0.1", FAR, "--cluster-announce-ip", FAR,
                                         shards=1).primaries[0]
            self.front = stage.azimuth(types.SimpleNamespace(endpoint=f"cluster://{FAR}:{self.redis.port}"))
            self.connect = self.front.connect
        elif mode == "follow":
            self.redis = stage.redis(*OPEN, host=FAR)
            self.front = Follower(stage, [self.redis])
            self.connect = self.front.client
        else:
            self.redis = stage.redis(*OPEN, host=FAR)
            self.front = stage.azimuth(self.redis, settings=settings)
            self.connect = self.front.connect
        self.reader, self.writer, self.subscriber = (self.connect() for _ in range(3))
        assert self.writer.cmd("SET", "k", "v") == "OK" and self.reader.cmd("GET", "k") == b"v"
        assert self.subscriber.cmd("SUBSCRIBE", "news") == [b"subscribe", b"news", 1]

    def ask(self, *command: Any) -> Any:
        with self.redis.connect() as direct:
            return direct.cmd(*command)

    def flows(self) -> set[str]:
        """Returns the local ports of the connections to Redis that azimuth has open."""
        listed = subprocess.check_output(["ss", "-Htn", "state", "established", "dst", f"{FAR}:{self.redis.port}"],
                                         text=True, timeout=20)
        return {row.split()[2].rsplit(":", 1)[1] for row in listed.splitlines()}

    def forget_flows(self) -> None:
        """Drops Redis's packets on the existing connections from now on. Commands that azimuth sends still arrive and
        run."""
        self.forgotten = self.flows()
        ports = ", ".join(self.forgotten)
        drop(f"tcp sport {self.redis.port} tcp dport {{ {ports} }}")

    def logs_silence(self) -> bool:
        return "event=connection_silent" in str(self.front.log())

    def subscriber_hears(self) -> bool:
        self.ask("PUBLISH", "news", "again")
        return not self.subscriber.silent(0.05)


def sites(stage: Stage) -> list[Site]:
    return [Site(stage, mode) for mode in ("single", "follow", "shards")]


@only_azimuth
def forgotten_connections_are_replaced(stage: Stage) -> None:
    """Azimuth must retry a read without the client noticing, but must not retry a write that may have run (I6 in
    session/invariants.md)."""
    with own_network():
        everywhere = sites(stage)
        for site in everywhere:
            site.forget_flows()
            site.reader.send("GET", "k")
            site.writer.send("INCR", "n")
        for site in everywhere:
            assert site.reader.read() == b"v", site.mode
            assert (reply := reply_or_disconnect(site.writer)) in (1, DISCONNECTED), (site.mode, reply)
            # Wait until azimuth has replaced all dead connections. Azimuth detects each one separately, so without this
            # wait the next write could still be sent on a dead connection.
            wait_until(lambda: site.forgotten.isdisjoint(site.flows()), what=f"all are replaced, {site.mode}")
            assert site.connect().cmd("INCR", "n") == 2, site.mode
            assert site.logs_silence(), site.mode
            assert site.subscriber.read_to_end() == b"", site.mode


@only_azimuth
def a_write_that_was_given_up_cannot_arrive_later(stage: Stage) -> None:
    """The kernel goes on resending what a closed socket holds. After a cut, that write could undo newer ones."""
    size = 5000

    def is_under_way(port: int) -> bool:
        listed = subprocess.check_output(["ss", "-Htn", "state", "all", "dst", f"{FAR}:{port}"], text=True, timeout=20)
        return any(int(row.split()[2]) >= size for row in listed.splitlines())

    with own_network():
        old = stage.redis(*OPEN, "--repl-diskless-sync-delay", "0", host=FAR)
        heir = stage.redis("--replicaof", FAR, str(old.port))
        front = Follower(stage, [old, heir])
        writer = front.client()
        assert writer.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", "k", "v"]) == ["OK", "OK"]
        writer = front.client()
        assert writer.cmd("SET", "k", "v") == "OK"
        drop(f"tcp dport {old.port}")
        writer.send("SET", "k", "x" * size)
        wait_until(lambda: is_under_way(old.port), what="the write is sent")
        with heir.connect() as direct:
            assert direct.cmd("REPLICAOF", "NO", "ONE") == "OK"
        assert reply_or_disconnect(writer) == DISCONNECTED
        assert not is_under_way(old.port)


@only_azimuth
def a_frozen_redis_with_full_buffers_keeps_its_connections(stage: Stage) -> None:
    count = 100
    with own_network():
        # The freeze below must last longer than this timeout.
        site = Site(stage, "single", ["cluster.hold_timeout_ms=3000"])
        site.redis.freeze()
        site.writer.send_raw(encode(["APPEND", "long", "v" * 4000]) * count)
        site.reader.send("GET", "k")
        time.sleep(5)  # This is the duration of the freeze.
        site.redis.thaw()
        assert site.writer.read_n(count)[-1] == 4000 * count and site.reader.read() == b"v"
        wait_until(site.subscriber_hears, what="a message")
        assert not site.logs_silence()


@only_azimuth
def a_lossy_line_keeps_its_connections(stage: Stage) -> None:
    with own_network():
        everywhere = sites(stage)
        drop(f"ip daddr {FAR} numgen inc mod 10 == 0")
        for count in range(1, 150):
            for site in everywhere:
                assert site.writer.cmd("INCR", "n") == count, site.mode
        for site in everywhere:
            wait_until(site.subscriber_hears, what="a message")
            assert not site.logs_silence(), site.mode


if __name__ == "__main__":
    netns.run(__doc__)
