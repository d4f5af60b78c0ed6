"""Measures the writes of clients in a healthy zone while another of the three zones is slow, but not dead. Azimuth is
compared with plain Redis and Sentinel.

Needs root, and takes about five minutes. `--only WORD` runs the rows whose names contain WORD. Not part of CI.
results.md gives the method.

    /usr/bin/python3 tests/bench/sick_zones.py --azimuth build/release/azimuth [--jobs 6]
"""
import argparse
import contextlib
import dataclasses
import json
import math
import os
import re
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from itertools import permutations
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import followed  # noqa: E402
import harness  # noqa: E402
from harness import Stage, wait_until  # noqa: E402
from load import Loop, Loops  # noqa: E402
from netns import PlacedRedis  # noqa: E402
from regions import Lines, compiled, zone_of  # noqa: E402
from resp import Client, Closed  # noqa: E402
from sick_zone import CONGESTION, MEMBERS, SlowDisk, Zones, doctor  # noqa: E402

PRIMARY, HEALTHY, REPLICA = MEMBERS
SIDECAR = HEALTHY + "s"
DOWN_AFTER_MS = 5000
PACE_S, PROMPT_S, CLIENT_TIMEOUT_S = 0.05, 0.1, 5
WARM_UP_S, FAULT_S, LAST_S, IDLE_S = 10, 40, 10, 20


class WithAzimuth:
    def __init__(self, stage: Stage, redis_options: list[str], listen: str = "", text: str = "") -> None:
        self.lines = self.cluster = Zones(stage, sidecars=[SIDECAR], redis=redis_options, listen=listen, text=text)
        self.disks = self.cluster.disks
        self.redis = {name: self.cluster[name].redis for name in MEMBERS}
        self.monitors = {name: self.cluster[name] for name in MEMBERS}

    def primary(self) -> str | None:
        return (self.cluster[HEALTHY].status() or {}).get("primary")

    def connect(self, host: str, timeout: float = CLIENT_TIMEOUT_S) -> Client:
        return self.cluster[host].client(timeout=timeout)

    def findings(self) -> set[str]:
        return {each["name"] for each in doctor(self.cluster[HEALTHY])}


class WithSentinel:
    def __init__(self, stage: Stage, redis_options: list[str], down_after_ms: int = DOWN_AFTER_MS) -> None:
        self.lines = Lines([*MEMBERS, SIDECAR], CONGESTION, between_zones=True)
        self.disks = {name: SlowDisk() for name in MEMBERS}
        self.redis, self.monitors = {}, {}
        for name in MEMBERS:
            host = self.lines.hosts[name]
            with self.disks[name].attached():
                self.redis[name] = PlacedRedis(host, "--protected-mode", "no", *followed.QUICK_SYNC, *redis_options,
                                               host=host.address)
            self.monitors[name] = followed.Sentinel(host=host.address)
        followed.replicate(*self.redis.values())
        for name, sentinel in self.monitors.items():
            sentinel.watch(self.redis[PRIMARY], self.monitors.values(), down_after_ms)
            sentinel.lines.append(f"sentinel failover-timeout {followed.NAME} 60000")
            with self.lines.hosts[name].net.inside(), self.disks[name].attached():
                sentinel.start()

    def primary(self, zone: str = HEALTHY) -> str:
        """Returns the name of the member that the Sentinel in `zone` takes for the primary."""
        with self.lines.hosts[zone].net.inside():
            address, _ = followed.ask(self.monitors[zone], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", followed.NAME)
        return next(name for name, redis in self.redis.items() if redis.host == address.decode())

    def connect(self, host: str, timeout: float = CLIENT_TIMEOUT_S) -> Client:
        with self.lines.hosts[host].net.inside():
            return Client(self.redis[self.primary(zone_of(host)[0])].address, timeout=timeout)

    def findings(self) -> set[str]:
        return set()


World = WithAzimuth | WithSentinel
SYSTEMS: dict[str, Callable[[Stage, list[str]], World]] = {"azimuth": WithAzimuth, "Sentinel": WithSentinel}


class PacedWriter(Loop):
    """A client that schedules one SET every PACE_S seconds. If a slow reply makes later SETs more than PROMPT_S seconds
    overdue, the client skips them. After any failure it connects again."""

    client: Client | None

    def __init__(self, world: World, host: str, value_bytes: int) -> None:
        super().__init__(f"{host}:{value_bytes}")
        self.world, self.host, self.value_bytes = world, host, value_bytes
        self.due = time.monotonic()
        # For each acknowledged write, the times at which it was due, sent and answered.
        self.writes: list[tuple[float, float, float]] = []

    def step(self) -> None:
        value = os.urandom(self.value_bytes)  # Random bytes keep compression from hiding a link's bandwidth limit.
        sent, reply = time.monotonic(), None
        with contextlib.suppress(OSError, Closed):
            self.client = self.client or self.world.connect(self.host)
            reply = self.client.cmd("SET", self.name, value)
        now = time.monotonic()
        if reply == "OK":
            self.writes.append((self.due, sent, now))
        else:
            self.close()
            self.client = None
        self.due += PACE_S * max(1, math.ceil((now - PROMPT_S - self.due) / PACE_S))
        self.pause = max(0, self.due - now)


def prompt_share(writers: list[PacedWriter], begin: float, end: float) -> str:
    prompt = sum(begin <= due < end and answered - due < PROMPT_S
                 for writer in writers for due, _, answered in writer.writes)
    return f"{100 * prompt * PACE_S / (end - begin) / len(writers):.0f} %"


def median_ms(writers: list[PacedWriter], begin: float, end: float) -> str:
    times = [answered - sent for writer in writers for _, sent, answered in writer.writes if begin <= answered < end]
    return f"{1000 * statistics.median(times):.1f} ms" if times else "no write"


# A fault is a generator that disturbs the cluster in steps. After each step it yields the number of seconds to wait
# before the next one.
Fault = Callable[[World], Iterator[float]]


def bad_line(zone: str, **shape: Any) -> Fault:
    def fault(world: World) -> Iterator[float]:
        world.lines.shape(zone, **shape)
        yield FAULT_S
    return fault


def short_cuts(world: World) -> Iterator[float]:
    while True:
        world.lines.cut_off(PRIMARY)
        yield 0.6
        world.lines.shape(PRIMARY)
        yield 2


def starved(process: subprocess.Popen[bytes]) -> Iterator[float]:
    while True:
        process.send_signal(signal.SIGSTOP)
        yield 0.4
        process.send_signal(signal.SIGCONT)
        yield 0.05


def one_keys(world: World) -> Iterator[float]:
    with world.connect(HEALTHY) as client:
        client.send("KEYS", "*")
        yield 2 * FAULT_S


def slow_primary_disk(world: World) -> Iterator[float]:
    world.disks[PRIMARY].set_sync_ms(300)
    yield FAULT_S


def death_on_slow_disks(world: World) -> Iterator[float]:
    for disk in world.disks.values():
        disk.set_sync_ms(300)
    world.monitors[PRIMARY].kill()
    world.redis[PRIMARY].kill()
    yield FAULT_S


class FaultLoop(Loop):
    def __init__(self, steps: Iterator[float]) -> None:
        super().__init__("fault")
        self.steps = steps

    def step(self) -> None:
        self.pause = next(self.steps, FAULT_S)


@dataclasses.dataclass(frozen=True)
class Row:
    fault: Fault
    # If not 0, an extra client writes values of this size to load the links. Its writes do not count in the results.
    bulk_bytes: int = 0
    redis_options: tuple[str, ...] = ()
    systems: tuple[str, ...] = tuple(SYSTEMS)


IDLE = "idle"
ROWS = {
    "no fault": Row(lambda world: iter(())),
    "one KEYS of 7 s": Row(one_keys),
    "replica: 10 % loss, 1 MB/s offered": Row(bad_line(REPLICA, loss=0.1), 50_000),
    "replica: 2 Mbit/s, 0.8 MB/s offered": Row(bad_line(REPLICA, mbit=2), 40_000),
    **{f"primary: {percent} % loss": Row(bad_line(PRIMARY, loss=percent / 100)) for percent in (2, 10, 30)},
    **{f"primary: {ms} ms away": Row(bad_line(PRIMARY, round_trip_ms=ms)) for ms in (100, 300)},
    "primary: 2 Mbit/s, 0.8 MB/s offered": Row(bad_line(PRIMARY, mbit=2), 40_000),
    "primary: cut for 0.6 s in 2.6": Row(short_cuts),
    "primary: packets over 1,400 bytes vanish": Row(bad_line(PRIMARY, packet_bytes_max=1400), 3000),
    "primary's azimuth: a ninth of its CPU": Row(lambda world: starved(world.monitors[PRIMARY].process),
                                                 systems=("azimuth",)),
    "primary's Redis: a ninth of its CPU": Row(lambda world: starved(world.redis[PRIMARY].process)),
    "primary's Redis: AOF writes of 300 ms": Row(slow_primary_disk,
                                                 redis_options=("--appendonly", "yes", "--appendfsync", "always")),
    "all fsyncs take 300 ms, and the primary dies": Row(death_on_slow_disks),
}


def promotions(world: World) -> int:
    return sum(len(re.findall(rb"(MASTER|PRIMARY) MODE enabled", redis.log())) for redis in world.redis.values())


def measure_fault(world: World, row: Row) -> list[str]:
    """Applies the row's fault to `world` under write load, and returns the results as the cells of a table row."""
    usual_findings = world.findings()
    writers = [PacedWriter(world, host, 100) for host in (HEALTHY, SIDECAR)]
    bulk = [PacedWriter(world, HEALTHY, row.bulk_bytes)] if row.bulk_bytes else []
    with Loops(writers + bulk) as load:
        time.sleep(WARM_UP_S)
        harness.staged(world.primary() == PRIMARY, "the primary moved before the fault")
        earlier_promotions, moved = promotions(world), ""
        begin = time.monotonic()
        end = begin + FAULT_S
        with Loops([FaultLoop(row.fault(world))]) as fault:
            while time.monotonic() < end + PROMPT_S:
                if not moved and world.primary() not in (PRIMARY, None):
                    moved = f"{time.monotonic() - begin:.0f} s"
                time.sleep(0.25)
            promoted = promotions(world) - earlier_promotions
            findings = sorted(world.findings() - usual_findings)
            fault.trouble()
        load.trouble()
    return [prompt_share(writers, begin, end), prompt_share(writers, end - LAST_S, end),
            median_ms(writers, end - LAST_S, end), moved or "no", str(promoted),
            ", ".join(f"`{name}`" for name in findings)]


def measure_idle(world: World) -> list[str]:
    def carried() -> int:
        return sum(world.lines.carried(*way) for way in permutations(MEMBERS, 2))
    time.sleep(WARM_UP_S)
    before = carried()
    time.sleep(IDLE_S)
    return [f"{(carried() - before) / IDLE_S:,.0f}"]


def measure(stage: Stage, name: str, system: str) -> list[str]:
    """Measures one row for one system, and returns its table cells. The servers and namespaces last until this process
    exits."""
    if name == IDLE:
        return measure_idle(SYSTEMS[system](stage, []))
    row = ROWS[name]
    module = ["--loadmodule", compiled("slow_keys_module.c", "-shared", "-fPIC")] if row.fault is one_keys else []
    return measure_fault(SYSTEMS[system](stage, [*row.redis_options, *module]), row)


def measure_all(runs: list[tuple[str, str]], jobs: int) -> dict[tuple[str, str], Any]:
    """Measures each run, which is a pair of a row's name and a system's name, and returns the results of those that
    succeed. At most `jobs` run at once. Each run starts the main script again with `--run`, so that the clients of
    different runs do not compete for Python's global interpreter lock."""
    processes: list[subprocess.Popen[bytes]] = []
    for run in runs:
        wait_until(lambda: sum(each.poll() is None for each in processes) < jobs, 600, "a run ends")
        processes.append(harness.spawn([sys.executable, "-B", *sys.argv, "--run", *run], None, stdout=subprocess.PIPE,
                                       env={**os.environ, "TMPDIR": harness.directory()}))
        # Stagger the starts, because several clusters starting at once would take CPU time from runs that are already
        # measuring.
        time.sleep(1)
    outputs = [process.communicate(timeout=600)[0] for process in processes]
    return {run: json.loads(output) for run, process, output in zip(runs, processes, outputs) if not process.returncode}


def report(runs: list[tuple[str, str]], cells: dict[tuple[str, str], list[str]]) -> None:
    head = ["fault", "system", f"prompt, all {FAULT_S} s", f"prompt, last {LAST_S} s", f"median, last {LAST_S} s",
            "primary moved", "promotions", "`doctor` finds"]
    table, idle, previous = [head, ["---"] * len(head)], [], ""
    for name, system in runs:
        measured = cells.get((name, system), ["failed"])
        if name == IDLE:
            idle.append(f"{system} {measured[0]}")
        else:
            table.append([name if name != previous else "", system, *measured])
        previous = name
    for line in table:
        print(f"| {' | '.join(line)} |")
    if idle:
        print(f"\nBytes per second between the zones of an idle cluster: {', '.join(idle)}.")


def main() -> None:
    def add(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--jobs", type=int, default=6, help="how many clusters run side by side")
        parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
        parser.add_argument("--run", nargs=2, help=argparse.SUPPRESS)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options = harness.parse_options(__doc__, add)
    if options.run:
        print(json.dumps(measure(Stage(options), *options.run)))
        return
    if options.jobs < 1:
        sys.exit("--jobs must be at least 1")
    names = [*ROWS, IDLE]
    for word in options.only:
        if not any(word in name for name in names):
            sys.exit(f"--only {word}: no row has that in its name")
    runs = [(name, system) for name in names if any(word in name for word in options.only)
            for system in options.systems if name == IDLE or system in ROWS[name].systems]
    cells = measure_all(runs, options.jobs)
    report(runs, cells)
    print(f"\nLoad average over five minutes: {os.getloadavg()[1]:.1f}, on {os.cpu_count()} cores.")
    sys.exit(0 if len(cells) == len(runs) else 1)


if __name__ == "__main__":
    main()
