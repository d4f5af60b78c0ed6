"""Measures the clients that shared connections could put at a disadvantage: the neighbours of a heavy client, and a
client with one busy connection. Each runs directly, through HAProxy and through azimuth.

    /usr/bin/python3 tests/bench/fairness.py --azimuth build/release/azimuth [--only neighbours]

Needs root, and takes about three minutes. README.md explains the rows.
"""
import argparse
import concurrent.futures
import functools
import json
import os
import re
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from statistics import median
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import harness  # noqa: E402
import node_modules  # noqa: E402
import regions  # noqa: E402
from clients import build  # noqa: E402
from player import VALUE, Script, keys, play, step  # noqa: E402
from resp import Client, encode  # noqa: E402
from routes import MEMBER, PRIMARY, Address, Route, started  # noqa: E402

ROUND_TRIP_MS = 1
# A sidecar in a zone without a replica, so that its reads cross a line too.
LONE_ZONE, LONE_SIDECAR = "z4", "z4s"
SHORT_SCRIPT = "local n = 0 for i = 1, 20000 do n = n + i end return redis.call('INCR', KEYS[1])"


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


def print_head(*cells: str) -> None:
    print()
    print_row(*cells)
    print_row(*["---"] * len(cells))


def medians(rounds: Iterable[Sequence[float]]) -> list[float]:
    """Returns the median of each figure over the rounds."""
    return [median(figure) for figure in zip(*rounds)]


class Neighbourhood(NamedTuple):
    title: str
    host: str
    pipeline: Sequence[Sequence[object]]  # The heavy client repeats this.
    small: Sequence[object]  # The request of the other clients.


def neighbours_turn(player: str, row: Neighbourhood, route: Route, seconds: float) -> list[float]:
    """Returns the neighbours' median and p99, and the median time of the heavy client's pipeline, in ms."""
    heavy = [Script([step("timed", *row.pipeline)])]
    # With so many clients, requests keep arriving at the same rate while earlier ones wait for up to a second.
    others = [Script([step("timed", row.small)], period_us=1_000_000)] * 200
    with concurrent.futures.ThreadPoolExecutor() as threads:
        of_heavy, of_others = threads.map(functools.partial(play, player, route, seconds, row.host), (heavy, others))
    route.settle()
    return [of_others.median_us / 1e3, of_others.p99_us / 1e3, of_heavy.median_us / 1e3]


@harness.only_azimuth
def neighbours_of_a_heavy_client(stage: harness.Stage) -> None:
    options, player = stage.options, build("player", harness.directory())
    rows = [Neighbourhood("an import that fills the line", LONE_SIDECAR,
                          [["SET", key, os.urandom(10_000)] for key in keys("import", 500)], ["INCR", "n"]),
            Neighbourhood("GETs of 5 MB that fill the line", LONE_SIDECAR, [["GET", "large"]], ["GET", "n"]),
            Neighbourhood("a long pipeline of short scripts", PRIMARY,
                          [["EVAL", SHORT_SCRIPT, 1, VALUE]] * 3000, ["EVAL", SHORT_SCRIPT, 1, "n"])]
    with started(stage, "cluster", ROUND_TRIP_MS, LONE_SIDECAR) as routes:
        for route in routes.values():
            with route.lines.hosts[PRIMARY].net.inside(), Client(route.address(PRIMARY, "")) as client:
                assert client.cmd("SET", "large", os.urandom(5_000_000)) == "OK"
            route.settle()
        routes["direct"].lines.shape(LONE_ZONE, ROUND_TRIP_MS, mbit=50, queue_ms=10)
        print_head("small requests: median, p99 (the heavy client's pipeline), in ms", *routes)
        for row in rows:
            rounds = [[neighbours_turn(player, row, route, options.heavy_seconds) for route in routes.values()]
                      for _ in range(options.rounds)]
            print_row(f"beside {row.title}",
                      *("{:.1f}, {:.1f} ({:,.0f})".format(*medians(turns)) for turns in zip(*rounds)))


# Sends requests on one connection at a rate, for some seconds, without waiting for replies. The first request and
# every tenth after it is a SET, and the others are GETs. Returns the time of each in ms.
BusyClient = Callable[[Address, int, float], list[float]]


def evenly_spaced(address: Address, rate: int, seconds: float) -> list[float]:
    requests = [encode(["GET", f"k{number}"] if number % 10 else ["SET", f"w{number}", VALUE])
                for number in range(1000)]
    total = round(rate * seconds)
    sent: list[float] = []
    answered: list[float] = []
    with Client(address) as client:
        assert client.cmd("PING") == "PONG"
        began = time.monotonic()
        while len(answered) < total:
            wait_s = max(0, began + len(sent) / rate - time.monotonic())
            if len(sent) == total or select.select([client.sock], [], [], wait_s)[0]:
                replies = client.sock.recv(65536)
                assert replies and b"\n-" not in replies, replies
                answered += [time.monotonic()] * replies.count(b"\n")  # The keys that are read do not exist.
            else:
                request = requests[len(sent) % len(requests)]
                sent.append(time.monotonic())
                client.send_raw(request)
    return [1e3 * (end - start) for start, end in zip(sent, answered)]


def ioredis(modules: str, address: Address, rate: int, seconds: float) -> list[float]:
    command = ["node", os.path.join(HERE, "busy_connection.mjs"), modules, *map(str, (*address, rate, seconds))]
    return list(json.loads(subprocess.check_output(command, timeout=seconds + 30)))


def gets_in_the_zone(route: Route) -> int:
    """Returns how many GETs azimuth's replica in the clients' zone has run."""
    assert isinstance(route.lines, regions.Regions)
    calls = re.match(r"calls=(\d+)", route.lines[MEMBER].redis_info("cmdstat_get") or "")
    return int(calls[1]) if calls else 0


def busy_turn(client: BusyClient, route: Route, rate: int, seconds: float) -> list[float]:
    """Returns the median GET and the median SET in ms, and the percentage of the GETs that stayed in the zone."""
    before = gets_in_the_zone(route)
    with route.lines.hosts[MEMBER].net.inside():
        took_ms = client(route.address(MEMBER, ""), rate, seconds)
    gets = [ms for number, ms in enumerate(took_ms) if number % 10]
    return [median(gets), median(took_ms[::10]), 100 * (gets_in_the_zone(route) - before) / len(gets)]


@harness.only_azimuth
def one_busy_connection(stage: harness.Stage) -> None:
    options = stage.options
    modules = os.path.abspath(node_modules.modules_directory(options))
    clients: dict[str, BusyClient] = {"evenly spaced": evenly_spaced}
    if why := node_modules.install(modules):
        print(f"ioredis is left out: {why}")
    else:
        clients["ioredis"] = functools.partial(ioredis, modules)
    with started(stage, "cluster", ROUND_TRIP_MS) as routes:
        print_head("one connection: median GET, median SET, in ms (local reads)", *routes)
        for name, client in clients.items():
            for rate in options.rates:
                rounds = [[busy_turn(client, route, rate, options.busy_seconds) for route in routes.values()]
                          for _ in range(options.rounds)]
                print_row(f"{name}, {rate:,} requests/s",
                          *("{:.2f}, {:.2f} ({:.0f} %)".format(*medians(turns)) for turns in zip(*rounds)))


def add_options(parser: argparse.ArgumentParser) -> None:
    node_modules.add_options(parser)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--heavy-seconds", type=float, default=4.5, help="of each turn beside a heavy client")
    parser.add_argument("--busy-seconds", type=float, default=1.5, help="of each turn of the busy connection")
    parser.add_argument("--rates", nargs="+", type=int, default=[200, 1000, 3000, 10_000], help="requests a second")


if __name__ == "__main__":
    regions.run(__doc__, add_options)
