"""What tests of reads at replicas have in common: where a read goes, and how a write gets lost."""
import contextlib
import re
import time
import os
import signal
from collections.abc import Callable

from harness import Late, promptly, staged, wait_until
from holding import HOLD_MS
from resp import Client, Closed

# Options of redis-server: an application's usual rights, which include neither ROLE nor INFO.
USUAL_USERS = ("--user app on >secret ~* +@all -@dangerous", "--user narrow on >secret ~* +@read +@write +@connection")


def words(reply):
    return [each.decode() if isinstance(each, bytes) else each for each in reply]


def route(client, *command):
    """(node, reason) of AZIMUTH ROUTE."""
    told = client.cmd("AZIMUTH", "ROUTE", *command)
    told = words([each for pair in told.items() for each in pair] if isinstance(told, dict) else told)
    told = dict(zip(told[::2], told[1::2]))
    return told["node"], told["reason"]


def reads(node):
    return node.status()["counters"]["reads"]


def replicas_of(cluster, primary):
    return [node for node in cluster.members() if node is not primary]


def unpause_replica(direct: Client) -> None:
    """Redis 7.0 has a fault of its own: if a paused replica's link closes in the same turn as the pause ends, it keeps
    the postponed command's flag, and applies nothing ever again although it reconnects. No test can go on from there."""
    def link_and_offset(*then: list[str]) -> tuple[bytes, list[bytes]]:
        link, info, *_ = direct.pipeline(["CLIENT", "LIST", "TYPE", "master"], ["INFO", "replication"], *then)
        return (link, re.findall(rb"slave_repl_offset:\d+", info)) if isinstance(link, bytes) else (b"", [])

    for _ in range(3):  # a server that was stopped needs some turns to read what has gathered
        direct.cmd("PING")
    (link, offset), (link_now, offset_now) = link_and_offset(["CLIENT", "UNPAUSE"]), link_and_offset()
    same_link = link.partition(b" fd=")[0] == link_now.partition(b" fd=")[0]
    staged(b"flags=Mb" not in link or same_link or offset != offset_now, "a replica lost its link as its pause ended")


@contextlib.contextmanager
def lagging(*servers):
    """These servers answer reads, and apply no write."""
    with contextlib.ExitStack() as stack:
        for server in servers:
            direct = stack.enter_context(server.connect())
            assert direct.cmd("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
            stack.callback(unpause_replica, direct)
        yield


def reads_next_door(client, key="k", reason="read-local"):
    """The session's reads have come to be local; the node at which they are served."""
    def local():
        client.cmd("GET", key)
        node, told = route(client, "GET", key)
        return node if told == reason else None
    return wait_until(local, what="local reads")


def whole_pipeline_counts(client: Client, key: str, primary_info: Callable[[str], dict[str, str]]) -> None:
    """The primary counts each read of one pipeline that a replica has answered. A primary that seems busy is not
    told, so it may take another."""
    def hits() -> int:
        return int(primary_info("stats")["keyspace_hits"])

    def counted() -> bool:
        goal, asked = hits() + 200, primary_info("commandstats").get("cmdstat_get")
        assert None not in client.pipeline(*[["GET", key]] * 200)
        with contextlib.suppress(Late):
            return wait_until(lambda: hits() >= goal, 3) and primary_info("commandstats").get("cmdstat_get") == asked
        return False
    wait_until(counted, what="all reads count at the primary")


def reads_the_past(client, key="k", value=b"old"):
    """It is served by the replica that lags: nothing that it has seen forbids it. (A replica that is silent for a
    moment, on a busy machine, is not read either.)"""
    asked = time.monotonic()
    got = client.cmd("GET", key)
    assert isinstance(got, bytes), got
    promptly(got == value, f"{got!r} is not from the replica that lags", since=asked)


def lose_a_write(cluster, client, primary, seen_by=(), meanwhile=None, repeated_by=(), then=None):
    """The primary dies with a write of `client`'s that it has acknowledged, `seen_by` have read, and nobody has.
    `meanwhile`: done while there is no primary, which must be over within the hold time. `repeated_by`: clients that
    lose the same write. `then`: done just before the primary dies."""
    client.cmd("SET", "k", "kept")
    cluster.wait_same_data()
    others = replicas_of(cluster, primary)
    for node in others:
        os.kill(node.redis.process.pid, signal.SIGSTOP)
    with primary.redis.connect() as direct:
        # What is on its way to them would reach them yet. (Its own azimuth's tap, of port 0, comes back.)
        direct.cmd("CLIENT", "KILL", "TYPE", "replica")
        wait_until(lambda: [port for _, port, _ in direct.cmd("ROLE")[2]] == [b"0"], what="its tap alone")
    for each in (client, *repeated_by):
        assert each.cmd("SET", "k", "lost") == "OK"
    for each in seen_by:
        assert each.cmd("GET", "k") == b"lost"
    if then:
        then()
    primary.redis.kill()
    if meanwhile:
        wait_until(lambda: all(node.status()["primary"] is None for node in others), what="no primary")
        meanwhile()
    for node in others:
        os.kill(node.redis.process.pid, signal.SIGCONT)
    cluster.wait_primary(but=primary, seconds=HOLD_MS / 1000 if meanwhile else 30)


def is_told_of_loss(client):
    """After lose_a_write: whether a read ends its connection. If not, it has read what was kept."""
    try:
        value = client.cmd("GET", "k")
    except Closed:
        return True
    assert value == b"kept", value
    return False
