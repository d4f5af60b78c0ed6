"""Measures how often a read misses a write that another node has just acknowledged, and what preventing that costs.
It compares a plain replica with azimuth's default, `quorum` and `strong`.

    /usr/bin/python3 tests/bench/fresh_reads.py --azimuth build/release/azimuth [--before BINARY]

Needs root, and takes about a minute. README.md explains the rows.
"""
import argparse
import collections
import contextlib
import itertools
import os
import re
import sys
import time
from collections.abc import Callable, Sequence
from statistics import mean, median, quantiles
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import harness  # noqa: E402
import regions  # noqa: E402
from clients import build  # noqa: E402
from load import Loops, Repeater  # noqa: E402
from player import VALUE, Script, keys, play, step  # noqa: E402
from report import markdown_table  # noqa: E402
from resp import Client, RespError  # noqa: E402
from routes import MEMBER, MEMBERS, PRIMARY, SIDECAR, USER, Route, start_servers, through_cluster  # noqa: E402
from shipped import SHIPPED  # noqa: E402

ROUND_TRIP_MS, LATE_MS = 1, 15
THIRD = MEMBERS[2]
QUORUM, STRONG = ("AZIMUTH", "DURABILITY", "quorum"), ("AZIMUTH", "CONSISTENCY", "strong")
NUMBERS = itertools.count(1)


class Column:
    """One way to write and read, with its samples. `replica` is the Redis in the readers' zone."""

    def __init__(self, writes: Route, reads: Route, replica: harness.RedisServer, *greeting: Sequence[str]) -> None:
        self.writes, self.reads, self.replica, self.greeting = writes, reads, replica, greeting
        self.samples: dict[str, list[float]] = collections.defaultdict(list)

    def connect(self, route: Route, host: str) -> Client:
        with route.lines.hosts[host].net.inside():
            client = Client(route.address(host, ""))
        assert all(client.cmd(*command) == "OK" for command in self.greeting)
        return client

    def timed(self, name: str, client: Client, *command: object) -> Any:
        began = time.perf_counter()
        reply = client.cmd(*command)
        self.samples[name].append(1e3 * (time.perf_counter() - began))
        assert not isinstance(reply, RespError), reply
        return reply

    def gets_in_the_zone(self) -> int:
        with self.reads.lines.hosts[MEMBER].net.inside(), self.replica.connect() as direct:
            return sum(map(int, re.findall(rb"cmdstat_get:calls=(\d+)", direct.cmd("INFO", "commandstats"))))

    def chase(self, state: str, count: int) -> None:
        """Writes at one host and at once reads at another, `count` times for each pair. `state` names the samples."""
        pairs = (PRIMARY, MEMBER), (PRIMARY, SIDECAR), (MEMBER, THIRD)
        with contextlib.ExitStack() as stack:
            writers = {host: stack.enter_context(self.connect(self.writes, host)) for host in (PRIMARY, MEMBER)}
            readers = {host: stack.enter_context(self.connect(self.reads, host)) for _, host in pairs}
            for name, turns in ("warm-up", 5), (state, count):
                before = self.gets_in_the_zone()
                for writer, reader in pairs * turns:
                    number = next(NUMBERS)
                    self.timed(f"{name} SET {writer}", writers[writer], "SET", "k", number)
                    shown = self.timed(f"{name} GET {reader}", readers[reader], "GET", "k")
                    self.samples[f"{name} missed {writer}"].append(int(shown or 0) < number)
                self.samples[f"{name} local"].append((self.gets_in_the_zone() - before) / (2 * turns))

    def steady_readers(self) -> Loops:
        """Starts a reader at each member, so that both replicas keep their leases."""
        def at(host: str) -> Repeater:
            return Repeater(host, lambda: self.connect(self.reads, host), lambda client: client.cmd("GET", "k"), 0.05)
        return Loops(map(at, MEMBERS))

    def write_in_a_crowd(self, player: str) -> None:
        greeting = [step("once", command) for command in self.greeting]
        scripts = [Script([*greeting, step("timed", ["SET", key, VALUE])]) for key in keys("crowd", 40)]
        with self.steady_readers() as readers:
            self.samples["crowd"].append(play(player, self.writes, 0.6, MEMBER, scripts).median_us / 1e3)
            readers.stop()
        self.writes.settle()

    def switch_over(self, cluster: regions.Regions) -> None:
        writer = Repeater("writer", lambda: self.connect(self.writes, MEMBER),
                          lambda client: self.timed("moving", client, "SET", "k", 0), 0.001)
        with self.steady_readers() as readers, Loops([writer]) as writers:
            for successor in THIRD, PRIMARY:
                readers.progress(3)
                self.samples["moving"].clear()
                cluster.lead_by(successor)
                writers.progress()
                self.samples["pause"].append(max(self.samples["moving"]))
            writers.stop()
            readers.stop()


def share(samples: list[float]) -> str:
    return f"{100 * mean(samples):.1f} %"


def middle(samples: list[float]) -> str:
    return f"{median(samples):.2f}" if samples else ""


def middle_and_tail(samples: list[float]) -> str:
    return f"{middle(samples)} / {quantiles(samples, n=100, method='inclusive')[-1]:.2f}"


ROWS: list[tuple[str, str, Callable[[list[float]], str]]] = [
    ("reads that miss the write", f"healthy missed {PRIMARY}", share),
    (f"... if the replica is {LATE_MS} ms late", f"late missed {PRIMARY}", share),
    ("reads answered in the zone", "healthy local", share),
    ("read at a member", f"healthy GET {MEMBER}", middle_and_tail),
    ("read at a client node", f"healthy GET {SIDECAR}", middle_and_tail),
    ("write in the primary's zone", f"healthy SET {PRIMARY}", middle_and_tail),
    (f"... if one replica is {LATE_MS} ms late", f"late SET {PRIMARY}", middle_and_tail),
    ("write in another zone", f"healthy SET {MEMBER}", middle_and_tail),
    ("... by each of 40 clients", "crowd", middle),
    ("longest write in a switchover", "pause", middle),
]


def start_cluster(stack: contextlib.ExitStack, stage: harness.Stage, binary: str) -> regions.Regions:
    cluster = regions.Regions(stage, MEMBERS, (), [SIDECAR], between_zones=True, start=False, **SHIPPED.cluster(*USER))
    stack.callback(cluster.stop)
    for node in cluster.nodes:
        node.binary = binary
    cluster.up()
    for zone in MEMBERS:
        cluster.shape(zone, ROUND_TRIP_MS)
    return cluster


def through_azimuth(cluster: regions.Regions, *greeting: Sequence[str]) -> Column:
    return Column(through_cluster(cluster), through_cluster(cluster), cluster[MEMBER].redis, *greeting)


def with_plain_replicas(stage: harness.Stage, lines: regions.Lines) -> Column:
    (primary,), replicas = start_servers(stage, lines, "cluster", *SHIPPED.redis)
    writes = Route(lines, dict.fromkeys(lines.hosts, [primary.address]), [], len(replicas))
    writes.settle()
    nearest = {PRIMARY: primary, MEMBER: replicas[0], SIDECAR: replicas[0], THIRD: replicas[1]}
    reads = writes._replace(entries={host: [server.address] for host, server in nearest.items()})
    return Column(writes, reads, replicas[0])


@harness.only_azimuth
def fresh_reads(stage: harness.Stage) -> None:
    options, player = stage.options, build("player", harness.directory())
    with contextlib.ExitStack() as stack:
        cluster = start_cluster(stack, stage, stage.binary)
        plain = with_plain_replicas(stage, cluster)
        columns = {"a plain replica": plain, "default": through_azimuth(cluster),
                   "`quorum`": through_azimuth(cluster, QUORUM), "`strong`": through_azimuth(cluster, QUORUM, STRONG)}
        if options.before:
            columns["`quorum`, before"] = through_azimuth(start_cluster(stack, stage, options.before), QUORUM)
        turns = [*columns.values()] * options.rounds
        for column in turns:
            column.chase("healthy", 100)
        for column in turns:
            column.write_in_a_crowd(player)
        for column in turns[:2 * len(columns)]:
            if column is not plain and isinstance(column.writes.lines, regions.Regions):
                column.switch_over(column.writes.lines)
        for column in columns.values():
            column.writes.lines.shape_way(PRIMARY, MEMBER, ROUND_TRIP_MS / 2 + LATE_MS)
            column.chase("late", 50)
        rows = [[title, *(text_of(each.samples[name]) for each in columns.values())] for title, name, text_of in ROWS]
        print(markdown_table([["times in ms: median / p99", *columns], *rows]))
        stage.close(False)  # Stop the servers while the simulated links still exist.


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--before", metavar="BINARY", help="adds a column for `quorum` with another release")


if __name__ == "__main__":
    regions.run(__doc__, add_options)
