"""Floods a primary with writes, cuts its zone off, and counts the acknowledged writes that have reached no replica.
Plain Redis gets the same flood, both at its own top speed and at azimuth's.

    /usr/bin/python3 tests/bench/flood.py --azimuth build/release/azimuth [--before BINARY] [--record]

Needs root, and takes about two minutes. README.md gives the method.
"""
import argparse
import collections
import contextlib
import copy
import fcntl
import itertools
import math
import os
import selectors
import socket
import statistics
import struct
import sys
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import followed  # noqa: E402
import harness  # noqa: E402
import netns  # noqa: E402
import results  # noqa: E402
from harness import Stage  # noqa: E402
from report import markdown_table  # noqa: E402
from resp import Client, encode  # noqa: E402
from shipped import SETUPS, Setup  # noqa: E402
from values import Values  # noqa: E402

CLIENTS, SETS_PER_PIPELINE, PIPELINES = 32, 250, 64
OTHER = "the other release"
SIOCSIFFLAGS = 0x8914
# The replicas have applied all that reached their zones once their counters have stood still for this long.
SETTLED_S = 0.5


class Group(NamedTuple):
    connect: Callable[[], Client]  # to the primary's host
    home: netns.Place  # of the primary
    replicas: list[netns.PlacedRedis]


class Cut(NamedTuple):
    mb_per_s: float
    lost_mb: float


@contextlib.contextmanager
def with_azimuth(stage: Stage, setup: Setup) -> Iterator[Group]:
    with netns.PlacedCluster(stage, workers=stage.options.workers or 1, **setup.cluster()) as cluster:
        primary = cluster.wait_whole()
        yield Group(primary.client, primary.place, [node.redis for node in cluster.nodes if node is not primary])


@contextlib.contextmanager
def with_plain_redis(setup: Setup) -> Iterator[Group]:
    with contextlib.ExitStack() as stack:
        hub = stack.enter_context(contextlib.closing(netns.new_hub()))
        servers = []
        for index in range(3):
            place = netns.Place(hub, index)
            stack.callback(place.net.close)
            servers.append(stack.enter_context(netns.PlacedRedis(
                place, "--protected-mode", "no", *followed.QUICK_SYNC, *setup.redis, host=place.address)))
        followed.replicate(*servers)
        yield Group(servers[0].connect, servers[0].place, servers[1:])


def make_pipelines() -> list[bytes]:
    """Returns pipelines of JSON documents that each end with INCR. Together they exceed the compression's window."""
    values = Values()
    return [b"".join(encode(values.document()) for _ in range(SETS_PER_PIPELINE)) + encode(["INCR", "pipelines"])
            for _ in range(PIPELINES)]


def flood(sockets: list[socket.socket], pipelines: list[bytes], seconds: float, per_s_max: float) -> tuple[float, int]:
    """Lets each socket send one pipeline after another. Returns how many pipelines were acknowledged, including parts
    of pipelines, and the highest reply to an INCR."""
    turns, idle = itertools.cycle(pipelines), collections.deque(sockets)
    unsent: dict[socket.socket, memoryview] = {}
    received: dict[socket.socket, bytes] = {}
    began, sent, replies, highest = time.monotonic(), 0, 0, 0
    with selectors.DefaultSelector() as selector:
        while (elapsed := time.monotonic() - began) < seconds:
            while idle and sent / per_s_max <= elapsed:
                sock, sent = idle.popleft(), sent + 1
                sock.setblocking(False)
                unsent[sock], received[sock] = memoryview(next(turns)), b""
                selector.register(sock, selectors.EVENT_WRITE, sock)
            for key, _ in selector.select(0.002):
                sock = key.data
                if unsent[sock]:
                    unsent[sock] = unsent[sock][sock.send(unsent[sock]):]
                    if not unsent[sock]:
                        selector.modify(sock, selectors.EVENT_READ, sock)
                    continue
                more = sock.recv(65536)
                assert more and b"-" not in more, f"a writer got {more[-200:]!r}"
                received[sock] += more
                replies += more.count(b"\n")
                if received[sock].count(b"\n") > SETS_PER_PIPELINE:
                    highest = max(highest, int(received[sock].rpartition(b":")[2]))
                    selector.unregister(sock)
                    idle.append(sock)
    return replies / (SETS_PER_PIPELINE + 1), highest


def highest_count(replicas: list[netns.PlacedRedis]) -> int:
    before = None
    while (counts := [int(followed.ask(each, "GET", "pipelines") or 0) for each in replicas]) != before:
        before = counts
        time.sleep(SETTLED_S)
    return max(counts)


def cut_under_flood(started: contextlib.AbstractContextManager[Group], pipelines: list[bytes], seconds: float,
                    mb_per_s_max: float = math.inf) -> Cut:
    mb = statistics.fmean(map(len, pipelines)) / 1e6
    with started as group, contextlib.ExitStack() as stack:
        with group.home.hub.inside():
            switch = stack.enter_context(socket.socket())
        sockets = [stack.enter_context(group.connect()).sock for _ in range(CLIENTS)]
        acknowledged, highest = flood(sockets, pipelines, seconds, mb_per_s_max / mb)
        # Take the cable down at once. In the time that `ip link` needs to start, the replicas would catch up.
        fcntl.ioctl(switch, SIOCSIFFLAGS, struct.pack("16sH22x", group.home.cable.encode(), 0))
        lost = max(0, highest - highest_count(group.replicas))
    return Cut(acknowledged * mb / seconds, lost * mb)


def rows_of(stage: Stage, setup: Setup, pipelines: list[bytes]) -> Iterator[list[str]]:
    options, before = stage.options, copy.copy(stage)
    before.binary = options.before
    cuts = collections.defaultdict(list)
    for _ in range(options.rounds):
        ours = cut_under_flood(with_azimuth(stage, setup), pipelines, options.seconds)
        cuts["azimuth"].append(ours)
        if options.before:
            cuts[OTHER].append(cut_under_flood(with_azimuth(before, setup), pipelines, options.seconds))
        for name, limit in ("plain Redis at azimuth's rate", ours.mb_per_s), ("plain Redis at top speed", math.inf):
            cuts[name].append(cut_under_flood(with_plain_redis(setup), pipelines, options.seconds, limit))
    for name, each in cuts.items():
        rates, losses = zip(*each)
        yield [f"{setup.title}: {name}", f"{statistics.median(rates):.0f} [{min(rates):.0f}, {max(rates):.0f}]",
               f"{statistics.median(losses):.1f}", f"{max(losses):.1f}"]


@harness.only_azimuth
def cuts_under_a_flood(stage: Stage) -> None:
    pipelines = make_pipelines()
    rows = [row for name in stage.options.setups for row in rows_of(stage, SETUPS[name], pipelines)]
    head = ["a cut under a flood", "acknowledged, MB/s", "lost, MB: median", "worst"]
    others = [row for row in rows if row[0].endswith(OTHER)]
    results.show(stage.options, "flood", markdown_table([head, *(row for row in rows if row not in others)]))
    if others:
        print(markdown_table([head, *others]))


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.5, help="of the flood before each cut")
    parser.add_argument("--before", metavar="BINARY", help="another release, whose rows are printed but not recorded")
    results.add_record_option(parser)


if __name__ == "__main__":
    netns.run(__doc__, add_options)
