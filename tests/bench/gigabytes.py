"""Times the life of a cluster with real data, under writes, beside plain Redis with Sentinel: from the adoption of a
Redis to a restore. Counts false failures, full copies and elections. Not part of CI. README.md gives the method.

    /usr/bin/python3 tests/bench/gigabytes.py --azimuth build/release/azimuth [--gigabytes 0.4 4] [--only STEP]
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import followed  # noqa: E402
import harness  # noqa: E402
from deployments import MEMBERS, AzimuthDeployment, Deployment, SentinelDeployment  # noqa: E402
from load import Loop, Loops  # noqa: E402
from resp import Client, Closed  # noqa: E402
from values import Values  # noqa: E402

RATIO_MAX = 1.25
# Together the documents exceed zstd's window, so that azimuth's links gain little from their repetition.
DOCUMENTS = 20_000
FILL_BATCH = 1000
WRITE_EVERY_S = 0.05
CLIENT_TIMEOUT_S = 2
STEP_S_MIN, STEP_S_PER_GB = 120, 300
# These are multiples of one member's data. Three members fork, and each keeps a snapshot, an AOF and a draft of either.
MEMORY_NEEDED, DISK_NEEDED = 4.5, 12


class Data(NamedTuple):
    """The keys doc:0 to doc:(keys - 1), each of which holds one of `documents`."""
    documents: list[bytes]
    keys: int


class Overwriter(Loop):
    """Overwrites random keys at a steady rate, and connects again after any error. It does not make up for a pause."""

    client: Client | None

    def __init__(self, system: Deployment, data: Data, bytes_per_s: float) -> None:
        super().__init__("writer")
        self.system, self.data = system, data
        mean_bytes = sum(map(len, data.documents)) / len(data.documents)
        self.batch = max(1, round(bytes_per_s * WRITE_EVERY_S / mean_bytes))
        self.acknowledged: list[float] = []  # when each batch was acknowledged

    def step(self) -> None:
        due, replies = time.monotonic() + WRITE_EVERY_S, []
        with contextlib.suppress(OSError, Closed):
            self.client = self.client or self.system.connect(CLIENT_TIMEOUT_S)
            replies = self.client.pipeline(*(["SET", f"doc:{random.randrange(self.data.keys)}", each]
                                             for each in random.choices(self.data.documents, k=self.batch)))
        if set(replies) == {"OK"}:
            self.acknowledged.append(time.monotonic())
            self.done += 1
        else:
            self.close()
            self.client = None
        self.pause = max(0, due - time.monotonic())

    def wait_written(self) -> None:
        """Waits until a batch that is sent after this call has been acknowledged."""
        goal = self.done + 2
        self.system.wait(lambda: self.done >= goal or self.trouble, "writes go on")
        assert not self.trouble, self.trouble

    def longest_pause_s(self, since: float) -> float:
        times = [since, *(each for each in self.acknowledged if each > since)]
        return max((end - start for start, end in itertools.pairwise(times)), default=0)


class Operator:
    """Carries out the steps. Each method returns when its step is complete."""

    def __init__(self, system: Deployment) -> None:
        self.system = system
        self.former_primary = 0

    def adopt(self) -> None:
        self.system.adopt()
        self.system.settle()

    def join_two(self) -> None:
        for member in MEMBERS[1:]:
            self.system.join(member)
            self.system.settle()

    def bring_back(self, member: int) -> None:
        self.system.start(member, self.system.primary())
        self.system.settle()

    def crash_replica(self) -> None:
        member = self.system.replicas()[-1]
        self.system.crash(member)
        self.bring_back(member)

    def crash_primary(self) -> None:
        self.former_primary = self.system.primary()
        self.system.crash(self.former_primary)
        self.system.primary()

    def return_primary(self) -> None:
        self.bring_back(self.former_primary)

    def roll(self) -> None:
        for member in [*self.system.replicas(), self.system.primary()]:
            if member == self.system.primary():
                self.system.hand_over()
            self.system.stop(member)
            self.bring_back(member)

    def stop_all(self) -> None:
        self.former_primary = self.system.primary()
        self.system.stop(*self.system.replicas())
        self.system.stop(self.former_primary)

    def start_all(self) -> None:
        for member in MEMBERS:
            self.system.start(member, self.former_primary)
        self.system.settle()

    def back_up(self) -> None:
        self.system.back_up()
        assert os.path.exists(self.system.backup_file), self.system.failures

    def restore(self) -> None:
        assert isinstance(self.system, AzimuthDeployment)
        # If the restore has no effect, this key stays, and the count of keys after the step is wrong.
        with self.system.connect(20) as client:
            assert client.cmd("SET", "after the backup", 1) == "OK"
        self.system.restore()
        self.system.settle()


class Step(NamedTuple):
    """`copies` and `elections` are the most that azimuth needs. `down` is how many members the step leaves stopped."""
    name: str
    act: Callable[[Operator], None]
    copies: int
    elections: int
    down: int = 0
    has_control: bool = True


STEPS = [
    Step("adoption", Operator.adopt, copies=0, elections=1, has_control=False),
    Step("two joins", Operator.join_two, copies=2, elections=0),
    # An AOF holds no replication offset, so a member that has crashed needs a copy.
    Step("a replica's crash", Operator.crash_replica, copies=1, elections=0),
    Step("failover", Operator.crash_primary, copies=0, elections=1, down=1),
    Step("the old primary's return", Operator.return_primary, copies=1, elections=0),
    Step("rolling restart", Operator.roll, copies=0, elections=1),
    Step("stop of all", Operator.stop_all, copies=0, elections=0, down=len(MEMBERS)),
    Step("start of all", Operator.start_all, copies=0, elections=1),
    Step("backup", Operator.back_up, copies=0, elections=0),
    # One member receives an empty file and then the backup, both as full copies. The two others copy from that member.
    Step("restore", Operator.restore, copies=4, elections=1, has_control=False),
]


def chosen_steps(words: list[str]) -> list[Step]:
    """Returns the steps whose names contain one of `words`, and those that they need. Exits if a word fits no step."""
    for word in words:
        if not any(word in step.name for step in STEPS):
            sys.exit(f"--only {word}: the steps are " + ", ".join(step.name for step in STEPS))
    chosen = {step for step in STEPS
              if step.act in (Operator.adopt, Operator.join_two) or any(word in step.name for word in words)}
    for before, step in itertools.pairwise(STEPS):
        # A step that leaves members down goes with the next one, which starts them.
        if (before.down and chosen & {before, step}) or (step.act is Operator.restore and step in chosen):
            chosen |= {before, step}
    return [step for step in STEPS if step in chosen]


class Figures(NamedTuple):
    seconds: float
    pause_s: float
    copies: int
    elections: int
    false_failures: list[str]


Run = dict[Step, Figures]  # A step that was not completed is missing, as are all later ones.


def fill(system: Deployment, documents: list[bytes], gigabytes: float) -> Data:
    """Starts the first Redis, and fills it until its `used_memory` reaches `gigabytes`."""
    system.add_server()
    server, keys, source = system.servers[0].start(), 0, itertools.cycle(documents)
    with server.connect() as client:
        # The AOF is written once at the end, which saves a rewrite at each doubling.
        assert client.cmd("CONFIG", "SET", "appendonly", "no") == "OK"
        while int(followed.info(server, "memory")["used_memory"]) < gigabytes * 1e9 or not keys:
            words = (word for key in range(keys, keys + FILL_BATCH) for word in (b"doc:%d" % key, next(source)))
            assert client.cmd("MSET", *words) == "OK"
            keys += FILL_BATCH
        assert client.cmd("CONFIG", "SET", "appendonly", "yes") == "OK"
    system.settle()
    return Data(documents, keys)


def time_step(step: Step, operator: Operator, writer: Overwriter, down_before: int) -> Figures:
    system = operator.system
    copies, elections, failures = system.copies(), system.elections(), len(system.failures)
    with Loops([writer]) as load:
        if not down_before:
            system.prepare()
            writer.wait_written()
        if step.down == len(MEMBERS):  # The manual says to stop the applications first.
            load.stop()
        began = time.monotonic()
        step.act(operator)
        ended = time.monotonic()
        if writer.is_alive():
            writer.wait_written()
            # The step lasts until writes succeed, but the writer's own pace does not count.
            ended = max(ended, min(each for each in writer.acknowledged if each > ended) - WRITE_EVERY_S)
    if not step.down:
        keys = [followed.ask(server, "DBSIZE") for server in system.servers]
        assert set(keys) == {writer.data.keys}, f"the members have {keys} keys, and not {writer.data.keys}"
    return Figures(ended - began, writer.longest_pause_s(began), system.copies() - copies,
                   system.elections() - elections, system.failures[failures:])


def measure(name: str, system: Deployment, steps: list[Step], documents: list[bytes], gigabytes: float,
            options: argparse.Namespace) -> Run:
    """Runs the steps until one fails, and closes `system`. Prints each result to standard error at once."""
    run: Run = {}
    operator, down, patience_s = Operator(system), 0, STEP_S_MIN + STEP_S_PER_GB * gigabytes
    with contextlib.closing(system):
        try:
            system.deadline = time.monotonic() + patience_s
            data = fill(system, documents, gigabytes)
            for step in steps:
                system.deadline = time.monotonic() + patience_s
                run[step] = got = time_step(step, operator, Overwriter(system, data, options.rate * 1e6), down)
                down = step.down
                print(f"{gigabytes:g} GB, {name}, {step.name}: {got.seconds:.1f} s, copies {got.copies}, "
                      f"elections {got.elections}", *got.false_failures, sep="\n  ", file=sys.stderr)
        except (AssertionError, OSError, Closed, subprocess.TimeoutExpired) as error:
            print(f"{gigabytes:g} GB, {name}, {steps[len(run)].name}: FAILED: {error!r}", *system.failures,
                  sep="\n  ", file=sys.stderr)
        finally:
            for log in system.folder.glob("*.log") if options.logs else ():
                shutil.copy(log, options.logs / f"{gigabytes:g}-{name}-{log.name}")
    return run


def report(gigabytes: float, steps: list[Step], ours: Run, control: Run, first: Run) -> bool:
    """Prints one size's table, and returns whether azimuth has met every aim. `first` is its run at the first size."""
    def marked(value: float, most: float, form: str = "") -> str:
        return f"**{value:{form}}**" if value > most else f"{value:{form}}"

    headings = [f"{gigabytes:g} GB a member: azimuth / Sentinel", "seconds", "ratio", "azimuth's growth",
                "longest pause of writes, s", "full copies", "elections", "false failures"]
    rows = [headings, ["---"] * len(headings)]
    for step in steps:
        if step not in ours:
            rows.append([step.name, "**not completed**", *["-"] * (len(headings) - 2)])
            continue
        own, other = ours[step], control.get(step) if step.has_control else None
        pairs = [f"{own.seconds:.1f}", f"{own.pause_s:.1f}", marked(own.copies, step.copies),
                 marked(own.elections, step.elections), marked(len(own.false_failures), 0)]
        ratio = "**the control failed**" if step.has_control else "-"
        if other:
            theirs: list[Any] = [f"{other.seconds:.1f}", f"{other.pause_s:.1f}", other.copies, other.elections,
                                 len(other.false_failures)]
            pairs = [f"{left} / {right}" for left, right in zip(pairs, theirs)]
            ratio = marked(own.seconds / other.seconds, RATIO_MAX, ".2f")
        growth = f"{own.seconds / first[step].seconds:.1f}" if step in first else "-"
        rows.append([step.name, pairs[0], ratio, growth, *pairs[1:]])
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    print(table, flush=True)
    return "**" not in table


def check_room(gigabytes: float) -> None:
    """Exits if the machine is too small, so that a run never fills its memory or its disk."""
    memory = 1024 * int(re.findall(r"MemAvailable: *(\d+)", pathlib.Path("/proc/meminfo").read_text())[0])
    disk = shutil.disk_usage(harness.directory()).free
    for what, free, factor in (("memory", memory, MEMORY_NEEDED), ("disk in TMPDIR", disk, DISK_NEEDED)):
        if free < factor * gigabytes * 1e9:
            sys.exit(f"{gigabytes:g} GB a member need {factor * gigabytes:g} GB of {what}; {free / 1e9:.1f} are free")


def main() -> None:
    def add(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--gigabytes", type=float, nargs="+", default=[0.4, 4], help="each member's used_memory")
        parser.add_argument("--rate", type=float, default=1, help="MB of values that are written each second")
        parser.add_argument("--rdbcompression", choices=["yes", "no"], default="yes", help="for both systems")
        parser.add_argument("--logs", type=pathlib.Path, help="a folder in which to keep all logs")

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options = harness.parse_options(__doc__, add)
    if min(options.rate, *options.gigabytes) <= 0:
        sys.exit("--gigabytes and --rate must be above 0")
    if options.tls:
        sys.exit("this benchmark does not support --tls")
    steps = chosen_steps(options.only)
    check_room(max(options.gigabytes))
    if options.logs:
        options.logs.mkdir(parents=True, exist_ok=True)
    values, redis_options = Values(), ["--rdbcompression", options.rdbcompression]
    documents = [values.document()[2].encode() for _ in range(DOCUMENTS)]
    control_steps = [step for step in steps if step.act is not Operator.restore]
    kind, version = harness.server_version()
    print(f"{kind} {'.'.join(map(str, version))}, `rdbcompression {options.rdbcompression}`, {options.rate:g} MB/s of "
          f"writes, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f} at the start\n", flush=True)
    first: Run = {}
    met = True
    for size in options.gigabytes:
        ours = measure("azimuth", AzimuthDeployment(redis_options, options.azimuth), steps, documents, size, options)
        control = measure("Sentinel", SentinelDeployment(redis_options), control_steps, documents, size, options)
        met &= report(size, steps, ours, control, first)
        first = first or ours
    sys.exit(0 if met else 1)


if __name__ == "__main__":
    main()
