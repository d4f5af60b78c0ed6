"""Measures stalls: times in which a test's thread waited for a core or the disk, or the whole machine was paused.

The figures are the kernel's, for each thread of the test program and of its descendants. A thread that sleeps, waits
for a lock or was frozen by a test is not stalled. The watcher is a process of its own, because a thread would mistake
a wait for Python's interpreter lock for a stall. Times are those of time.monotonic().
"""
import collections
import contextlib
import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from typing import NamedTuple

TICK_S = 0.1
# The interval of the search for new threads. It is longer than TICK_S, the sampling interval, because the search costs
# more than sampling the known threads.
SEARCH_EVERY_S = 0.3
LOST_S_MIN = 0.01  # shorter waits are not recorded
# If a thread waits for at least this fraction of a sampling interval, its wait in the next interval counts as part of
# the same stall.
UNBROKEN = 0.9


class Stall(NamedTuple):
    """Records that one thread was kept waiting for a total of `seconds` between the times `began` and `ended`.

    A Stall that covers a single sampling interval is called a tick.
    """
    seconds: float
    began: float
    ended: float
    what: str

    def __str__(self) -> str:
        return f"{self.what} for {self.seconds:.2f} s of {self.ended - self.began:.2f} s"

    def plus(self, later: "Stall") -> "Stall":
        seconds = self.seconds + later.seconds
        return Stall(seconds, min(self.began, later.ended - seconds), later.ended, self.what)


def joined(ticks: Iterable[Stall]) -> Iterator[Stall]:
    """Joins ticks, the samples of single intervals, into longer stalls.

    For each tick it yields the stall so far: that tick, plus the directly preceding ticks in which the same
    thread hardly ran.
    """
    going_on: dict[str, Stall] = {}
    for tick in ticks:
        before = going_on.pop(tick.what, None)
        stall = before.plus(tick) if before and before.ended >= tick.began else tick
        if tick.seconds >= UNBROKEN * (tick.ended - tick.began):
            going_on[tick.what] = stall
        yield stall


def totals(ticks: Iterable[Stall]) -> list[Stall]:
    """Adds up the samples in `ticks`, and returns one Stall for each thread and cause."""
    sums: dict[str, Stall] = {}
    for tick in ticks:
        sums[tick.what] = sums[tick.what].plus(tick) if tick.what in sums else tick
    return list(sums.values())


class Watcher:
    """Starts the process that measures stalls. That process exits with the test program, when its stdin closes."""

    def __init__(self) -> None:
        self.process = subprocess.Popen([sys.executable, "-IS", __file__], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, process_group=0)
        self.take()

    def take(self) -> list[Stall]:
        """Returns the waits measured since the last call, oldest first. Each covers one thread and
        sampling interval."""
        assert self.process.stdout
        print(file=self.process.stdin, flush=True)
        return [Stall(*each) for each in json.loads(self.process.stdout.readline())]


# --- in the watching process ---------------------------------------------------------------------


def read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read(1 << 16)


def thread_folders(pid: int) -> Iterator[str]:
    """Yields the /proc folder of each thread of process `pid`, and recurses into the children of its main thread."""
    with contextlib.suppress(OSError):  # An OSError means that the process has exited meanwhile, which is fine.
        yield from (f"/proc/{pid}/task/{thread}" for thread in os.listdir(f"/proc/{pid}/task"))
        for child in read(f"/proc/{pid}/task/{pid}/children").split():
            yield from thread_folders(int(child))


class Thread:
    """A watched thread. Its methods raise OSError once the thread has ended."""

    def __init__(self, folder: str, since: float) -> None:
        self.folder, self.read_at = folder, since
        self.name = f"{read(f'{folder}/comm').decode(errors='replace').strip()} {os.path.basename(folder)}"
        self.schedstat = open(f"{folder}/schedstat", "rb", buffering=0)
        self.queued_s = 0.0
        self.at_disk = False

    def losses(self, now: float, disk_is_busy: bool) -> Iterator[Stall]:
        queued_s = int(os.pread(self.schedstat.fileno(), 100, 0).split()[1]) / 1e9
        at_disk = disk_is_busy and read(f"{self.folder}/stat").rpartition(b") ")[2].startswith(b"D")
        # The kernel adds a wait for a core to its counter only when the wait ends. The wait may therefore have begun
        # before the previous sample, at `read_at`.
        if (lost_s := queued_s - self.queued_s) >= LOST_S_MIN:
            yield Stall(lost_s, min(self.read_at, now - lost_s), now, f"{self.name} waited for a core")
        if at_disk and self.at_disk:
            yield Stall(now - self.read_at, self.read_at, now, f"{self.name} waited for the disk")
        self.read_at, self.queued_s, self.at_disk = now, queued_s, at_disk


class Machine:
    """Samples the stalls of the whole machine, and of each thread of the process `program` and its descendants."""

    def __init__(self, program: int) -> None:
        self.program = program
        self.threads: dict[str, Thread] = {}
        # Maps each core to its steal time so far, which is the time that a hypervisor gave to other machines.
        self.stolen_s: dict[str, float] = {}
        self.read_at = self.searched_at = time.monotonic()

    def find_threads(self, now: float) -> None:
        for folder in set(thread_folders(self.program)) - self.threads.keys():
            with contextlib.suppress(OSError):
                self.threads[folder] = Thread(folder, self.searched_at)
        self.searched_at = now

    def losses(self, now: float) -> Iterator[Stall]:
        if (overslept_s := now - self.read_at - TICK_S) >= LOST_S_MIN:
            yield Stall(overslept_s, now - overslept_s, now, "the watcher was kept from running")
        lines = read("/proc/stat").decode().splitlines()
        for core, *times in (line.split() for line in lines[1:] if line.startswith("cpu")):
            stolen_s = int(times[7]) / os.sysconf("SC_CLK_TCK")
            if (lost_s := stolen_s - self.stolen_s.get(core, stolen_s)) >= LOST_S_MIN:
                yield Stall(lost_s, min(self.read_at, now - lost_s), now, f"the hypervisor took {core}")
            self.stolen_s[core] = stolen_s
        if now - self.searched_at >= SEARCH_EVERY_S or not self.threads:
            self.find_threads(now)
        disk_is_busy = "procs_blocked 0" not in lines
        for folder, thread in list(self.threads.items()):
            try:
                yield from thread.losses(now, disk_is_busy)
            except OSError:
                self.threads.pop(folder).schedstat.close()
        self.read_at = now


def watch() -> None:
    """Answers each line on stdin with the ticks recorded since the previous line."""
    machine = Machine(os.getppid())
    ticks: collections.deque[Stall] = collections.deque(maxlen=1_000_000)
    while True:
        asked = select.select([sys.stdin], [], [], TICK_S)[0]
        if asked and not sys.stdin.readline():
            return
        ticks += machine.losses(time.monotonic())
        if asked:
            print(json.dumps(list(ticks)), flush=True)
            ticks.clear()


if __name__ == "__main__":
    watch()
