"""Tests that SCAN, HSCAN, SSCAN and ZSCAN miss no element when another Redis process answers their later pages.

Azimuth tags each scan cursor with a number that identifies the Redis process.
"""
# load: 7 s, 40 % of a core
# checks: dev --only single_redis service
import itertools
import os
import re
import socket
from collections.abc import Callable, Sequence

import harness
from cluster import Cluster
from followed import QUICK_SYNC, Follower, MockServer, ask, info, replicate, wait_in_sync
from harness import RedisServer, Stage, only_azimuth, wait_until
from node import Node
from redis_cluster import RedisCluster
from resp import Client, encode
from sharded import Sharded

NAMES = {b"element:%d" % number for number in range(1500)}
SCANS = (("SCAN",), ("HSCAN", "{k}hash"), ("SSCAN", "{k}set"), ("ZSCAN", "{k}zset"))
NO_INFO = ("--user", "reader", "on", ">secret", "~*", "+@read")


def fill(client: Client) -> None:
    pairs = [word for name in NAMES for word in (name, 1)]
    replies = client.pipeline(["MSET", *pairs], ["HSET", "{k}hash", *pairs], ["SADD", "{k}set", *NAMES],
                              ["ZADD", "{k}zset", *reversed(pairs)])
    assert replies == ["OK"] + [len(NAMES)] * 3, replies


def logged_in(client: Client, *login: str) -> Client:
    assert client.cmd("AUTH", *login) == "OK"
    return client


def mark_of(redis: RedisServer) -> int:
    """Returns the tag, from 0 to 62, that azimuth adds to scan cursors to identify this Redis process.

    This repeats the calculation of session/scan_cursor.h for a server that is not a member of a cluster.
    """
    digest = 0xcbf29ce484222325
    for byte in info(redis, "server")["run_id"].encode():
        digest = (digest ^ byte) * 0x100000001b3 % 2**64
    return digest % 16383 % 63


def restart_without(mark: int, redis: RedisServer) -> None:
    while mark_of(redis) == mark:
        redis.kill()
        redis.restart()


class Scans:
    """Runs SCAN, HSCAN, SSCAN and ZSCAN together. Each pipeline fetches the next page of every scan, and the clients
    take turns."""

    def __init__(self, bits: int = 31) -> None:
        self.bits = bits
        self.cursors: dict[tuple[str, ...], bytes] = {scan: b"0" for scan in SCANS}
        self.found: dict[tuple[str, ...], list[bytes]] = {scan: [] for scan in SCANS}

    def go_on(self, clients: Sequence[Client], pages: int, count: int = 100) -> "Scans":
        for client in itertools.islice(itertools.cycle(clients), pages):
            unfinished = list(self.cursors)
            replies = client.pipeline(*([*scan, self.cursors[scan], "COUNT", count] for scan in unfinished))
            for scan, reply in zip(unfinished, replies):
                assert isinstance(reply, list) and int(reply[0]) < 2**self.bits, reply
                self.found[scan] += [each for each in reply[1] if each in NAMES]
                self.cursors[scan] = reply[0]
                if reply[0] == b"0":
                    del self.cursors[scan]
            if not self.cursors:
                break
        return self

    def finish(self, clients: Sequence[Client], count: int = 100) -> int:
        """Runs the scans to their end, and checks that they missed no element. Returns the number of duplicates."""
        assert not self.go_on(clients, 200, count).cursors, f"no end: {self.cursors}"
        missed = {scan[0]: len(NAMES - set(found)) for scan, found in self.found.items()}
        assert not any(missed.values()), f"missed: {missed}"
        return sum(len(found) - len(NAMES) for found in self.found.values())


def scan_across(event: Callable[[], object], clients: Callable[[], Sequence[Client]], bits: int = 31) -> int:
    scans = Scans(bits).go_on(clients(), 7)
    event()
    return scans.finish(clients())


@only_azimuth
def at_any_node_through_a_switchover_and_a_failover(stage: Stage) -> None:
    """A scan may start over when the primary changes, but not when a sidecar restarts.

    The clients log in as a user who may not run INFO, the command that reports which Redis process is answering.
    """
    with Cluster(stage, sidecars=1, redis=NO_INFO) as cluster:
        sidecar = cluster.by_id("s1")
        fill(cluster.wait_whole().client())
        cluster.wait_same_data()

        def clients() -> list[Client]:
            cluster.wait_primary()
            return [logged_in(node.client(), "reader", "secret") for node in cluster.nodes if node.runs()]

        def restart_sidecar() -> None:
            sidecar.end()
            sidecar.start()

        def switch_over() -> None:
            leaving = cluster.wait_whole()
            cluster.switch_over(leaving)
            cluster.wait_primary(but=leaving)

        def fail_over() -> None:
            dying = cluster.wait_whole()
            dying.kill(redis=True)
            cluster.wait_primary(but=dying)

        before = cluster.agreed()
        assert scan_across(restart_sidecar, clients) == 0 or cluster.agreed() != before
        scan_across(switch_over, clients)
        scan_across(fail_over, clients)


@only_azimuth
def at_two_nodes_that_follow_a_failover(stage: Stage) -> None:
    """The scans alternate between two clients. Only one of them may run INFO, which identifies the Redis process."""
    primary, replica = (stage.redis(*QUICK_SYNC, *NO_INFO) for _ in range(2))
    restart_without(mark_of(primary), replica)
    replicate(primary, replica)
    nodes = [Follower(stage, [primary, replica]) for _ in range(2)]
    fill(primary.connect())
    wait_in_sync(primary, replica)
    for node in nodes:
        node.wait_primary(primary)

    def fail_over() -> None:
        primary.kill()
        assert ask(replica, "REPLICAOF", "NO", "ONE") == "OK"
        for each in nodes:
            each.wait_primary(replica)

    scan_across(fail_over, lambda: [nodes[0].client(), logged_in(nodes[1].client(), "reader", "secret")])


@only_azimuth
def after_a_restart_of_a_single_redis_for_which_azimuth_has_no_login(stage: Stage) -> None:
    """This test also covers RESP3, CLIENT TRACKING, and pages that are too large to arrive in one socket read."""
    redis = stage.redis("--requirepass", "secret")
    fronts = [stage.azimuth(redis, settings=["cluster.hold_timeout_ms=60000"]) for _ in range(2)]
    clients = [logged_in(front.connect(), "secret") for front in fronts]
    fill(clients[0])
    clients[0].cmd("MSET", *(word for number in range(300) for word in (b"%01000d" % number, 1)))
    assert ask(redis, "SAVE") == "OK"
    assert clients[1].cmd("HELLO", 3)
    with logged_in(fronts[1].connect(), "secret") as tracker:
        assert tracker.cmd("HELLO", 3) and tracker.cmd("CLIENT", "TRACKING", "ON", "OPTIN") == "OK"
        assert tracker.cmd("CLIENT", "CACHING", "YES") == "OK"
        assert int(tracker.cmd("SSCAN", "{k}set", 0)[0]) > 2**29, "the cursor has no mark"
        assert info(redis, "stats")["tracking_total_keys"] == "1"
    scans = Scans().go_on(clients, 7)
    restart_without(mark_of(redis), redis)
    scans.finish(clients, count=100_000)


@only_azimuth
def after_a_restart_of_a_single_redis_for_a_user_who_may_not_ask_info(stage: Stage) -> None:
    redis = stage.redis(*NO_INFO)
    node = Node(stage, redis, "[cluster]\nhold_timeout_ms = 60000\n")

    def clients() -> list[Client]:
        run_id = info(redis, "server")["run_id"]
        wait_until(lambda: node.status()["redis"]["run_id"] == run_id, what="azimuth has seen this process")
        return [logged_in(node.client(), "reader", "secret")]

    def restart() -> None:
        assert ask(redis, "SAVE") == "OK"
        restart_without(mark_of(redis), redis)

    try:
        fill(redis.connect())
        scan_across(restart, clients)
    finally:
        node.stop()


@only_azimuth
def when_a_shard_fails_over(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.of(stage, shards=1, replicas=1))
    fill(site.connect())
    scan_across(lambda: site.cluster.fail_over(0), lambda: [site.connect()], bits=53)


@only_azimuth
def a_cursor_of_any_origin_leads_to_an_end(stage: Stage) -> None:
    """A scan must end even if its cursor is invented, or is passed between plain commands, scripts and transactions."""
    client = stage.azimuth(stage.redis()).connect()
    fill(client)
    for made_up in (2**29, 2**31 - 1, 3 * 2**43, 2**45 + 2**40, 11 * 2**43 - 1, 2**52 + 2**45, 2**53, 2**64 - 1):
        scans = Scans(53)
        scans.cursors = {scan: b"%d" % made_up for scan in SCANS}
        assert not scans.go_on([client], 200).cursors, made_up
    cursor = client.cmd("SCAN", 0)[0]
    assert client.cmd("EVAL", "return tostring(tonumber(ARGV[1]))", 0, cursor) == cursor
    ways = itertools.cycle([
        lambda words: client.cmd(*words),
        lambda words: client.cmd("EVAL", "return redis.call(unpack(ARGV))", 0, *words),
        lambda words: client.cmd(*words),
        lambda words: client.pipeline(["MULTI"], words, ["EXEC"])[2][0]])
    cursor, found = next(ways)(["SSCAN", "{k}set", 0])
    while cursor != b"0":
        cursor, page = next(ways)(["SSCAN", "{k}set", cursor])
        found += page
        assert len(found) <= len(NAMES)
    assert set(found) == NAMES


def scan_at_two_nodes(stage: Stage, service: MockServer, bits: int = 31) -> None:
    nodes = [Node(stage, service.endpoint) for _ in range(2)]
    try:
        Scans(bits).finish([node.client() for node in nodes])
    finally:
        for node in nodes:
            node.stop()


class WideCursors(MockServer):
    """A mock service whose scan cursors have high bits set, like the cursors that azimuth has tagged.

    It sends the first 30 bytes of each page one by one, so that the cursor arrives in pieces.
    """

    HIGH = 2**45 + 2**40

    def __init__(self, stage: Stage, target: RedisServer) -> None:
        self.target = target
        super().__init__(stage)

    def serve(self, sock: socket.socket) -> None:
        with self.target.connect() as server:
            for request in self.requests(sock):
                if not request[0].endswith(b"SCAN"):
                    sock.sendall(server.raw(*request))
                    continue
                if 0 < int(request[-3]) < self.HIGH:
                    sock.sendall(b"-ERR invalid cursor\r\n")
                    continue
                cursor, page = server.cmd(*request[:-3], int(request[-3]) % self.HIGH, *request[-2:])
                reply = b"*2\r\n" + encode([int(cursor) and int(cursor) + self.HIGH])[4:] + encode(page)
                for piece in (*(reply[at:at + 1] for at in range(30)), reply[30:]):
                    sock.sendall(piece)


@only_azimuth
def a_service_keeps_its_own_large_cursors(stage: Stage) -> None:
    redis = stage.redis()
    fill(redis.connect())
    scan_at_two_nodes(stage, WideCursors(stage, redis), bits=53)


class Proxies(MockServer):
    """A mock service whose INFO reports a different run_id on each connection, although all reach the same Redis."""

    def __init__(self, stage: Stage, target: RedisServer) -> None:
        self.target = target
        super().__init__(stage)

    def serve(self, sock: socket.socket) -> None:
        run_id = b"run_id:" + os.urandom(20).hex().encode()
        with self.target.connect() as server:
            for request in self.requests(sock):
                sock.sendall(re.sub(rb"run_id:\w{40}", run_id, server.raw(*request)))


@only_azimuth
def a_scan_ends_at_a_service_with_many_run_ids(stage: Stage) -> None:
    redis = stage.redis()
    fill(redis.connect())
    scan_at_two_nodes(stage, Proxies(stage, redis))


if __name__ == "__main__":
    harness.run(__doc__)
