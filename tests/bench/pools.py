"""Measures where the reads of an application's connection pool are answered, and how long they take. Azimuth has its
default settings, and the load does not saturate the cores.

Every node has a pool that sends nine reads for each write. One node is measured, with and without a subscriber there.
The subscriber's messages are published at the primary's node. `--before BINARY` measures another release too. The two
releases then alternate in short runs, called turns.

Needs root. Each of the four parts takes under a minute; `--only WORD` chooses among them. Not part of CI.

    /usr/bin/python3 tests/bench/pools.py --azimuth build/release/azimuth [--before BINARY]
"""
import argparse
import collections
import contextlib
import functools
import itertools
import os
import pathlib
import random
import sched
import selectors
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import regions  # noqa: E402
from harness import Stage, only_azimuth  # noqa: E402
from machine import cpu_ns, median_interval, ratio_text  # noqa: E402
from netns import PlacedNode  # noqa: E402
from reading import reads  # noqa: E402
from resp import Client, RespError  # noqa: E402
from shipped import SHIPPED  # noqa: E402

KEYS, VALUE = 1000, "x" * 100
POOL = 20  # connections at each node


class Row(NamedTuple):
    """The workload at the measured node. Rates are per second."""
    name: str
    write_share: float = 0.1
    messages: int = 0
    pings: int = 0
    at_primary: bool = False


class Layout(NamedTuple):
    """The placement of the nodes on sites, which are joined by simulated links. A node's name gives its site: "eu1" is
    at the site "eu". If `zones` is set, the sites are zones of one region."""
    voters: Sequence[str]
    readers: Sequence[str]
    round_trip_ms: float
    zones: bool
    turn_s: float
    rows: Sequence[Row]


ZONES = Layout(["a1", "b1", "c1"], [], 2, True, 1, [
    Row("reads at the primary", at_primary=True), Row("default"), Row("1,000 messages a second", messages=1000)])
FAR = Layout(["eu1"], ["ap1"], 250, False, 3, [
    Row("no subscriber"), Row("a subscriber sends 10 PINGs a second", pings=10),
    Row("10 messages a second", messages=10), Row("1,000 messages a second", messages=1000),
    Row("... and the pool only reads", write_share=0, messages=1000)])


class Figures:
    """The results for the measured node, collected over all turns."""

    def __init__(self) -> None:
        # Latencies in ms, keyed by the command's name. The key "message" holds the delivery times of published
        # messages.
        self.ms: dict[str, list[float]] = collections.defaultdict(list)
        self.elsewhere = 0  # The number of GETs that ran at a Redis other than the nearest.
        self.reasons: collections.Counter[str] = collections.Counter()
        # For each turn, the CPU time of all azimuth processes divided by the requests at all nodes.
        self.cpu_us: list[float] = []
        self.idle: list[float] = []  # For each turn, the idle share of the machine's cores.

    def median(self, kind: str) -> float:
        return statistics.median(self.ms[kind])


def uptime_and_idle_s() -> tuple[float, float]:
    """Returns the machine's uptime and the mean idle time per core, in seconds."""
    uptime_s, idle_s = map(float, pathlib.Path("/proc/uptime").read_text().split())
    return uptime_s, idle_s / (os.cpu_count() or 1)


class Traffic(contextlib.ExitStack):
    """Runs all clients of one cluster in one thread. The measured node's clients read with GET and all others with
    MGET, so each Redis's count of GET calls shows where the measured node's reads were answered."""

    def __init__(self, world: regions.Regions, measured: PlacedNode, row: Row, rate: float) -> None:
        super().__init__()
        self.world, self.measured, self.row, self.pause_s = world, measured, row, POOL / rate
        # Use select(), because epoll would round the pauses between requests up to whole milliseconds.
        self.selector = self.enter_context(selectors.SelectSelector())
        # The scheduler gets a delay function that does nothing. By default it would call time.sleep(0) after each
        # action, and play() already does all the waiting in select().
        self.timers = sched.scheduler(time.monotonic, lambda _: None)
        self.asked: dict[Client, tuple[str, float]] = {}
        self.end, self.owed, self.requests = 0.0, 0, 0
        self.figures = Figures()
        self.pools = {self.connect(node, self.on_reply): node for node in world.nodes for _ in range(POOL)}
        if row.at_primary:
            for client in (client for client, node in self.pools.items() if node is measured):
                assert client.cmd("AZIMUTH", "CONSISTENCY", "bounded-staleness", 1, "writes") == "OK"
        if row.messages or row.pings:
            self.publisher = self.connect(world.nodes[0], lambda *_: None)
            self.subscriber = self.connect(measured, self.on_push)
            self.subscriber.cmd("SUBSCRIBE", "news")

    def connect(self, node: PlacedNode, on_reply: Callable[[Client, Any], None]) -> Client:
        client: Client = self.enter_context(node.client(timeout=30))
        self.selector.register(client.sock, selectors.EVENT_READ, (client, on_reply))
        return client

    def later(self, at: float, action: Callable[[], None]) -> None:
        if at < self.end:
            self.timers.enterabs(at, 0, action)

    def think(self, client: Client) -> None:
        self.later(time.monotonic() + random.expovariate(1 / self.pause_s), functools.partial(self.ask, client))

    def ask(self, client: Client) -> None:
        here, key = self.pools[client] is self.measured, f"key:{random.randrange(KEYS)}"
        writes = random.random() < (self.row.write_share if here else 0.1)
        command = ["SET", key, VALUE] if writes else ["GET", key] if here else ["MGET", key]
        self.asked[client] = command[0], time.monotonic()
        self.send(client, *command)

    def send(self, client: Client, *command: object) -> None:
        self.owed += 1
        client.send(*command)

    def on_reply(self, client: Client, _: Any) -> None:
        verb, began = self.asked[client]
        if self.pools[client] is self.measured:
            self.figures.ms[verb].append((time.monotonic() - began) * 1e3)
        self.requests += 1
        self.think(client)

    def publish(self) -> None:
        self.owed += 1  # The subscriber's message is expected in addition to the reply to PUBLISH.
        self.send(self.publisher, "PUBLISH", "news", time.monotonic())

    def on_push(self, _: Client, push: Any) -> None:
        if push[0] == b"message":
            self.figures.ms["message"].append((time.monotonic() - float(push[2])) * 1e3)

    def repeat(self, action: Callable[[], None], rate: int, due: float) -> None:
        def again() -> None:
            action()
            self.repeat(action, rate, due + 1 / rate)
        if rate:
            self.later(due, again)

    def play(self, seconds: float, figures: Figures) -> None:
        """Sends requests for `seconds`, then waits for all replies and messages."""
        now = time.monotonic()
        self.end, self.requests, self.figures = now + seconds, 0, figures
        for client in self.pools:
            self.think(client)
        self.repeat(self.publish, self.row.messages, now)
        self.repeat(lambda: self.send(self.subscriber, "PING"), self.row.pings, now)
        while (pause := self.timers.run(blocking=False)) is not None or self.owed:
            ready = self.selector.select(30 if pause is None else pause)
            assert ready or pause is not None, f"{self.owed} replies or messages do not come"
            for key, _ in ready:
                self.receive(*key.data)

    def receive(self, client: Client, on_reply: Callable[[Client, Any], None]) -> None:
        while True:
            reply = client.read()
            assert not isinstance(reply, RespError), reply
            self.owed -= 1
            on_reply(client, reply)
            if not client.buf:
                return

    def counts(self) -> tuple[int, collections.Counter[str]]:
        others = [node for node in self.world.members() if node.place.zone != self.measured.place.zone]
        stats = [node.redis_info("cmdstat_get") or "calls=0" for node in others]
        gets = sum(int(each.split(",")[0].removeprefix("calls=")) for each in stats)
        return gets, collections.Counter(reads(self.measured))

    def spent_us(self) -> float:
        return sum(cpu_ns(node.process.pid) for node in self.world.nodes) / 1e3

    def measure(self, seconds: float, figures: Figures) -> None:
        self.play(seconds / 5, Figures())
        (gets, reasons), spent_us, (uptime_s, idle_s) = self.counts(), self.spent_us(), uptime_and_idle_s()
        self.play(seconds, figures)
        uptime_after_s, idle_after_s = uptime_and_idle_s()
        figures.idle.append((idle_after_s - idle_s) / (uptime_after_s - uptime_s))
        figures.cpu_us.append((self.spent_us() - spent_us) / self.requests)
        gets_after, reasons_after = self.counts()
        figures.elsewhere += gets_after - gets
        figures.reasons += reasons_after - reasons


@contextlib.contextmanager
def started(stage: Stage, binary: str, layout: Layout, sidecars: Sequence[str]) -> Iterator[regions.Regions]:
    with regions.Regions(stage, layout.voters, layout.readers, sidecars, start=False,
                         workers=stage.options.workers or 1, **SHIPPED.cluster()) as world:
        for node in world.nodes:
            node.binary = binary
            if layout.zones:
                node.place.zone = node.place.zone[0], "r1"
        for one, other in itertools.combinations(world.sites, 2):
            world.shape(one, layout.round_trip_ms, to=other)
        world.up()
        with world.nodes[0].client() as client:
            client.pipeline(*(["SET", f"key:{number}", VALUE] for number in range(KEYS)))
        world.wait_same_data()
        yield world


def show(name: str, found: Figures, at_primary: Figures | None, before: Figures | None) -> None:
    count = len(found.ms["GET"])
    read = f"{found.median('GET'):.2f} / {statistics.quantiles(found.ms['GET'], n=100)[-1]:.2f}"
    ratio = f"{found.median('GET') / at_primary.median('GET'):.2f}" if at_primary else ""
    others = [f"{found.median(kind):.2f}" if found.ms[kind] else "" for kind in ("SET", "message")]
    cpu = f"{statistics.median(found.cpu_us):.0f}"
    if before:
        ratios = [new / old for new, old in zip(found.cpu_us, before.cpu_us)]
        cpu += f", to before {ratio_text(median_interval(ratios))}"
    reasons = ", ".join(f"{reason} {each}" for reason, each in found.reasons.most_common())
    cells = [name, f"{1 - found.elsewhere / count:.1%}", read, ratio, *others, cpu,
             f"{statistics.mean(found.idle):.0%}", reasons]
    print(f"| {' | '.join(cells)} |", flush=True)


def compare(stage: Stage, layout: Layout, measured: str) -> None:
    options = stage.options
    sidecars = [] if measured in (*layout.voters, *layout.readers) else [measured]
    binaries = {"": stage.binary, **({", before": options.before} if options.before else {})}
    print(f"| at {measured} | local | read, p50 / p99 ms | p50 to the primary's | write, p50 ms | message, p50 ms "
          "| CPU us a request | cores idle | the node's reasons |\n|" + " --- |" * 9)
    with contextlib.ExitStack() as stack:
        worlds = {side: stack.enter_context(started(stage, binary, layout, sidecars))
                  for side, binary in binaries.items()}
        at_primary: dict[str, Figures] = {}
        for row in layout.rows:
            found = {side: Figures() for side in worlds}
            with contextlib.ExitStack() as clients:
                traffic = {side: clients.enter_context(Traffic(world, world[measured], row, options.rate))
                           for side, world in worlds.items()}
                for _ in range(max(1, int(options.seconds / layout.turn_s))):
                    for side in worlds:
                        traffic[side].measure(layout.turn_s, found[side])
            if row.at_primary:
                at_primary = found
            for side in worlds:
                show(row.name + side, found[side], at_primary.get(side), None if side else found.get(", before"))


@only_azimuth
def zone_member(stage: Stage) -> None:
    compare(stage, ZONES, "b1")


@only_azimuth
def zone_sidecar(stage: Stage) -> None:
    compare(stage, ZONES, "b1s")


@only_azimuth
def far_member(stage: Stage) -> None:
    compare(stage, FAR, "ap1")


@only_azimuth
def far_sidecar(stage: Stage) -> None:
    compare(stage, FAR, "ap1s")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--before", help="the binary of another release")
    parser.add_argument("--seconds", type=float, default=5, help="of each row and release, in whole turns")
    parser.add_argument("--rate", type=float, default=500, help="requests a second at each node, if they took no time")


if __name__ == "__main__":
    regions.run(__doc__, add_options)
