"""Measures what one write costs in a cluster of three zones, beside plain replication: sends, wake-ups and CPU time.
Then it compares an idle cluster with Redis and Sentinel.

    /usr/bin/python3 tests/bench/write_cost.py --azimuth build/release/azimuth [--record]

Needs root, and takes about two and a half minutes. README.md gives the method.
"""
import argparse
import concurrent.futures
import contextlib
import os
import statistics
import sys
import time
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import costs  # noqa: E402
import harness  # noqa: E402
import regions  # noqa: E402
import results  # noqa: E402
from clients import build  # noqa: E402
from costs import RARE_READS_PER_S, WRITES_PER_S, Cost, SlowClock  # noqa: E402
from player import Script, play, step  # noqa: E402
from report import markdown_table  # noqa: E402
from resp import Client  # noqa: E402
from routes import MEMBER, MEMBERS, USER, Route, pids_of, start_servers, through_cluster  # noqa: E402
from shipped import BARE, SETUPS, SHIPPED, Setup  # noqa: E402

ROUND_TRIP_MS = 1
REPLICAS = MEMBERS[1:]
# The clients of each kind in real time, so that a round trip does not limit the rate. On the slow clock, one is enough.
CLIENTS = 10
# The effects of readers and of `quorum` writes end within this time.
PAUSE_S = 2.5


class Row(NamedTuple):
    title: str
    writes_per_s: int
    reads_per_s: int = 0  # in each replica's zone
    quorum: bool = False


ALONE = Row("no readers", WRITES_PER_S)
RARE_READERS = Row("rare readers", WRITES_PER_S, RARE_READS_PER_S)
# Rows without readers come first, and `quorum` last, because both have effects that outlast their turn.
ROWS = {SHIPPED: [ALONE, RARE_READERS, Row("nine reads to one write, with those reads", 400, 1800),
                  Row("`quorum`, rare readers", 400, RARE_READS_PER_S, quorum=True)],
        BARE: [ALONE, RARE_READERS]}


class System(NamedTuple):
    writes: Route
    reads: Route
    clock: SlowClock
    is_plain: bool

    def writer(self, row: Row, number: int) -> list[bytes]:
        wait = [["WAIT", 1, 0]] if row.quorum and self.is_plain else []
        greeting = [step("once", ["AZIMUTH", "DURABILITY", "quorum"])] if row.quorum and not self.is_plain else []
        return greeting + [step("timed", ["SET", f"key:{number}:{key}", os.urandom(50).hex()], *wait)
                           for key in range(row.writes_per_s)]

    def cost(self, player: str, row: Row, seconds: float) -> Cost:
        """Plays `row` for `seconds` on the servers' clock, and returns the cost of one write."""
        factor = self.clock.factor

        def periods_us(rate: int) -> list[int]:
            clients = CLIENTS if factor == 1 and rate > RARE_READS_PER_S else 1
            return [clients * factor * 1_000_000 // rate] * clients

        writers = [Script(self.writer(row, number), period_us=period_us)
                   for number, period_us in enumerate(periods_us(row.writes_per_s))]
        parts = [(self.writes, MEMBER, writers)]
        if row.reads_per_s:
            readers = [Script([step("timed", ["GET", "read"])], period_us=each) for each in periods_us(row.reads_per_s)]
            parts += [(self.reads, host, readers) for host in REPLICAS]
        with costs.metered(self.writes.pids, self.clock) as cost, concurrent.futures.ThreadPoolExecutor() as threads:
            played = [threads.submit(play, player, route, seconds * factor, host, scripts)
                      for route, host, scripts in parts]
            writes, *_ = [each.result().steps for each in played]
        if writes < 0.95 * row.writes_per_s * seconds:
            print(f"(noisy: only {writes} of {row.writes_per_s * seconds:.0f} writes in the row '{row.title}')")
        return cost.per(writes)


def start(stack: contextlib.ExitStack, stage: harness.Stage, setup: Setup) -> tuple[System, System]:
    """Starts plain replication and a cluster on the same hosts."""
    plain_clock, clock = SlowClock(stage), SlowClock(stage)
    with clock.attached():
        cluster = stack.enter_context(regions.Regions(stage, MEMBERS, between_zones=True,
                                                      **setup.cluster(*USER, *costs.REDIS_OPTIONS)))
    stack.callback(stage.close, False)  # Stop the plain servers while the simulated links still exist.
    with plain_clock.attached():
        (primary,), replicas = start_servers(stage, cluster, "cluster", *setup.redis, *costs.REDIS_OPTIONS)
    for zone in MEMBERS:
        cluster.shape(zone, ROUND_TRIP_MS)
    direct = Route(cluster, {MEMBER: [primary.address]}, pids_of([primary, *replicas]), len(replicas))
    nearest = direct._replace(entries={host: [each.address] for host, each in zip(REPLICAS, replicas)})
    azimuth = through_cluster(cluster)
    for route in direct, azimuth:
        with cluster.hosts[MEMBER].net.inside(), Client(route.address(MEMBER, "")) as client:
            assert client.cmd("SET", "read", os.urandom(50).hex()) == "OK"
        route.settle()
    return System(direct, nearest, plain_clock, True), System(azimuth, azimuth, clock, False)


def rows_of(stage: harness.Stage, player: str, setup: Setup) -> list[list[str]]:
    options, rows = stage.options, ROWS[setup]
    with contextlib.ExitStack() as stack:
        systems = start(stack, stage, setup)
        time.sleep(PAUSE_S)
        cpu = [[[each.cost(player, row, options.seconds).cpu_us for each in systems] for _ in range(options.rounds)]
               for row in rows]
        time.sleep(PAUSE_S)
        for each in systems:
            each.clock.slow_down(options.slowdown)
        for zone in MEMBERS:  # The one writer could not keep its rate across a round trip on the slow clock.
            systems[0].writes.lines.shape(zone, 0)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            counts = list(threads.map(lambda each: [each.cost(player, row, options.seconds) for row in rows], systems))
    table = []
    for row, rounds, plain, ours in zip(rows, cpu, *counts):
        ratios = [ours_us / plain_us for plain_us, ours_us in rounds]
        table.append([f"{setup.title}: {row.title}", f"{ours.sends:.1f} / {plain.sends:.1f}",
                      f"{ours.wake_ups:.1f} / {plain.wake_ups:.1f}",
                      " / ".join(f"{statistics.median(each):.0f}" for each in reversed(list(zip(*rounds)))),
                      f"{statistics.median(ratios):.2f} [{min(ratios):.2f}, {max(ratios):.2f}]"])
    return table


def idle_table(stage: harness.Stage) -> str:
    ours, plain = costs.idle_costs(stage, 1, 10 * stage.options.seconds, SHIPPED.unix, SHIPPED.redis)
    figures = [("wake-ups", ours.wake_ups, plain.wake_ups), ("CPU, us", ours.cpu_us, plain.cpu_us)]
    return markdown_table([["an idle second", "three members", "three servers and three Sentinels", "ratio"],
                           *([name, f"{a:,.0f}", f"{b:,.0f}", f"{a / b:.2f}"] for name, a, b in figures)])


@harness.only_azimuth
def write_cost(stage: harness.Stage) -> None:
    player = build("player", harness.directory())
    rows = [row for name in stage.options.setups for row in rows_of(stage, player, SETUPS[name])]
    head = ["one write: azimuth / plain replication", "sends", "wake-ups", "CPU, us", "CPU to plain replication"]
    results.show(stage.options, "write_cost", markdown_table([head, *rows]) + "\n\n" + idle_table(stage))


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--rounds", type=int, default=5, help="for the CPU time")
    parser.add_argument("--seconds", type=float, default=1, help="of each turn, on the servers' clock")
    parser.add_argument("--slowdown", type=int, default=10, help="of the servers' clock, for the counts")
    results.add_record_option(parser)


if __name__ == "__main__":
    regions.run(__doc__, add_options)
