"""Measures workloads other than plain GET and SET, such as transactions and blocking pops. The results through azimuth
and through HAProxy are given as ratios to direct access.

    /usr/bin/python3 tests/bench/workloads.py --azimuth build/release/azimuth [--modes cluster] [--rows pops logins]

Needs root, and takes under two minutes. results.md explains the rows.

A route is one way for clients to reach Redis: directly, through HAProxy, or through azimuth.
"""
import argparse
import concurrent.futures
import functools
import os
import pathlib
import random
import resource
import statistics
import sys
from collections.abc import Callable
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import harness  # noqa: E402
import regions  # noqa: E402
from clients import build  # noqa: E402
from player import VALUE, Script, keys, play, step  # noqa: E402
from routes import MEMBER, MODES, PRIMARY, SIDECAR, Route, started  # noqa: E402
from values import Values  # noqa: E402

# The number of documents that the workload `loading` sends in one pipeline.
PIPELINE = 50


@functools.cache
def documents() -> list[tuple[str, str, str]]:
    """Returns SET commands for JSON documents. Azimuth compresses the traffic between nodes. Together the documents
    exceed the compression window, so sending them repeatedly does not make them compress better."""
    values = Values()
    return [values.document() for _ in range(16_000)]


def document_bytes() -> float:
    return statistics.fmean(len(value) for _, _, value in documents())


def transactions(_: str) -> list[Script]:
    return [Script([step("timed", ["MULTI"], ["INCR", key], ["EXPIRE", key, 60], ["EXEC"])], key)
            for key in keys("hits", 100)]


def pops(_: str) -> list[Script]:
    """Returns the scripts of workers that pop a job and then push a new one. A queue has ten workers but only five
    jobs, so about half of the workers are blocked at any time."""
    turn = os.urandom(4).hex()
    return [Script([step("once", ["LPUSH", queue, VALUE])] * (worker % 2)
                   + [step("timed", ["BRPOP", queue, 0]), step("plain", ["LPUSH", queue, VALUE])], queue)
            for queue in (f"{{{tag}}}:{turn}" for tag in keys("jobs", 10)) for worker in range(10)]


def logins(_: str) -> list[Script]:
    return [Script([step("plain", ["SELECT", 0]), step("timed", ["GET", key])], key, reconnects=True)
            for key in keys("page", 32)]


def read_after_write(_: str) -> list[Script]:
    return [Script([step("plain", ["SET", "own", VALUE]), step("timed", ["GET", "own"])])]


def megabyte_a_second() -> list[Script]:
    steps = [step("timed", each) for each in documents()]
    # Start at a random document. The documents of the previous run may still be in azimuth's compression window, and
    # sending the same ones again would make them compress unrealistically well.
    first = random.randrange(len(steps))
    return [Script(steps[first:] + steps[:first], period_us=round(document_bytes()))]


def quorum(route: str) -> list[Script]:
    pairs = [command for key in keys("order", 10) for command in (["SET", key, VALUE], ["GET", key])]
    if route == "azimuth":
        return [Script([step("once", ["AZIMUTH", "DURABILITY", "quorum"]), step("timed", *pairs)])]
    return [Script([step("timed", *pairs, ["WAIT", 1, 0])])]


def loading(_: str) -> list[Script]:
    steps = [step("timed", *documents()[at:at + PIPELINE]) for at in range(0, len(documents()), PIPELINE)]
    return [Script(steps[client::8]) for client in range(8)]


def mixed(_: str) -> list[Script]:
    return [Script([step("timed", ["SET", key, VALUE])] + [step("timed", ["GET", key])] * 9, key)
            for key in keys("profile", 50)]


class Turn(NamedTuple):
    """One run of a workload on a route. `steps`, `rate` and `median_us` cover only the timed steps."""
    steps: int
    rate: int
    median_us: int
    threads_us: list[float]  # CPU time of each thread of the servers and proxies
    client_share: float  # The share of one core that the clients used.


class Workload(NamedTuple):
    title: str
    scripts: Callable[[str], list[Script]]  # Takes the route's name, and returns the clients' scripts.
    figure: Callable[[Turn], float] = lambda turn: turn.rate
    host: str = MEMBER
    background: Callable[[], list[Script]] | None = None  # Background clients, which run on the primary's host.


IN_ALL_MODES = {
    "mixed": Workload("50 clients read nine times and write once: requests/s", mixed),
    "transactions": Workload("100 clients send MULTI…EXEC: transactions/s", transactions),
    "pops": Workload("100 workers in BRPOP: jobs/s", pops),
    "logins": Workload("32 clients connect and log in for each request: requests/s", logins)}
WORKLOADS = IN_ALL_MODES | {
    "reads": Workload("GET after SET at a client node, under 1 MB/s of writes: us", read_after_write,
                      lambda turn: turn.median_us, SIDECAR, megabyte_a_second),
    "quorum": Workload("a `quorum` pipeline of 10 SETs and 10 GETs: us", quorum, lambda turn: turn.median_us),
    "loading": Workload("loading JSON: MB for a second of the busiest thread", loading,
                        lambda turn: turn.steps * PIPELINE * document_bytes() / max(turn.threads_us), PRIMARY)}


def threads_us(pids: list[int]) -> dict[pathlib.Path, float]:
    return {path: int(path.read_text().split()[0]) / 1e3
            for pid in pids for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")}


def clients_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def take_turn(player: str, workload: Workload, name: str, route: Route, seconds: float) -> Turn:
    parts = {workload.host: workload.scripts(name)} | ({PRIMARY: workload.background()} if workload.background else {})
    before, clients_before_s = threads_us(route.pids), clients_cpu_s()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        played, *_ = threads.map(functools.partial(play, player, route, seconds), parts, parts.values())
    route.settle()
    spent = [now - before.get(thread, 0) for thread, now in threads_us(route.pids).items()]
    return Turn(played.steps, played.rate, played.median_us, spent, (clients_cpu_s() - clients_before_s) / seconds)


def show(workload: Workload, rounds: list[dict[str, Turn]]) -> None:
    cells = [workload.title, f"{statistics.median(workload.figure(each['direct']) for each in rounds):,.0f}"]
    for name in ("HAProxy", "azimuth"):
        ratios = [workload.figure(each[name]) / workload.figure(each["direct"]) for each in rounds]
        cells.append(f"{statistics.median(ratios):.2f} [{min(ratios):.2f}, {max(ratios):.2f}]")
    cells.append(f"{100 * max(turn.client_share for each in rounds for turn in each.values()):.0f} %")
    print(f"| {' | '.join(cells)} |", flush=True)


@harness.only_azimuth
def workloads(stage: harness.Stage) -> None:
    options, player = stage.options, build("player", harness.directory())
    for mode in options.modes:
        chosen = [WORKLOADS[row] for row in options.rows if mode == "cluster" or row in IN_ALL_MODES]
        if not chosen:
            continue
        with started(stage, mode, options.round_trip_ms) as routes:
            print(f"\n| {MODES[mode]} | direct | HAProxy to direct | azimuth to direct | clients' CPU |")
            print("|" + " --- |" * 5)
            for workload in chosen:
                show(workload, [{name: take_turn(player, workload, name, route, options.seconds)
                                 for name, route in routes.items()} for _ in range(options.rounds)])


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rows", nargs="+", choices=WORKLOADS, default=WORKLOADS)
    parser.add_argument("--modes", nargs="+", choices=MODES, default=MODES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=0.6, help="of each turn")
    parser.add_argument("--round-trip-ms", type=float, default=1, help="between zones")


if __name__ == "__main__":
    regions.run(__doc__, add_options)
