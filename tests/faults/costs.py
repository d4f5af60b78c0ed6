"""Counts the wake-ups, sends and CPU time of servers, for cost_test.py and the benchmarks.

On a busy machine, counts depend on the load: a late thread handles several events in one wake-up, and periodic work is
shared by fewer requests. Servers whose clock is slowed have time to spare, and behave as on a quiet machine.
"""
import contextlib
import dataclasses
import mmap
import os
import pathlib
import re
import tempfile
import time
from collections.abc import Iterator, Sequence
from unittest import mock

import netns  # noqa: F401 (it adds the folder e2e to the search path)
import followed
from cluster import Cluster
from harness import Skipped, Stage, directory, staged
from regions import compiled

# Options for every Redis under a SlowClock. The allocator's thread would spin, because its deadlines seem to be past.
REDIS_OPTIONS = ("--jemalloc-bg-thread", "no")
# Single writes come this often, and so rarely that no two share a send.
WRITES_PER_S = 2000
# Rare readers read this often in each replica's zone.
RARE_READS_PER_S = 5
# A group counts as idle this long after its last request.
IDLE_AFTER_S = 3


class SlowClock:
    """A clock that several processes share by preloading slow_clock.c. It runs at the real speed until slow_down()."""

    # The indexes of the fields of `struct Shared`, in words of 64 bits.
    SENDS, SLOWDOWNS, FIRST_SLOWDOWN = range(3)
    # A slowdown is published this long before it begins, so that no process sees its clock go back.
    NOTICE_NS = 100_000_000

    def __init__(self, stage: Stage) -> None:
        if stage.slow:
            raise Skipped("a sanitizer's threads and timing change the counts")
        handle, self.path = tempfile.mkstemp(prefix="clock-", dir=directory())
        os.ftruncate(handle, mmap.PAGESIZE)
        self.words = memoryview(mmap.mmap(handle, 0)).cast("q")
        os.close(handle)
        self.real_ns, self.slow_ns, self.factor = 0, 0, 1

    @contextlib.contextmanager
    def attached(self) -> Iterator[None]:
        """Makes the processes that are started inside the `with` block use this clock."""
        with mock.patch.dict(os.environ, LD_PRELOAD=compiled("slow_clock.c", "-shared", "-fPIC"), SLOW_CLOCK=self.path):
            yield

    def slow_down(self, factor: int) -> None:
        """Makes one second of this clock take `factor` real seconds. The factor must grow with each call, because a
        sleeping thread would miss its deadline if the clock sped up."""
        assert factor > self.factor
        begin_ns = time.monotonic_ns() + self.NOTICE_NS
        self.slow_ns += (begin_ns - self.real_ns) // self.factor
        self.real_ns, self.factor = begin_ns, factor
        first = self.FIRST_SLOWDOWN + 3 * self.words[self.SLOWDOWNS]
        self.words[first], self.words[first + 1], self.words[first + 2] = self.real_ns, self.slow_ns, factor
        self.words[self.SLOWDOWNS] += 1
        staged(time.monotonic_ns() < begin_ns, "the slowdown was published too late")
        time.sleep(self.NOTICE_NS / 1e9)

    def sends(self) -> int:
        """Returns how often the processes have written to a socket since the first slowdown."""
        return self.words[self.SENDS]


@dataclasses.dataclass
class Cost:
    """Totals over all threads of some processes. A wake-up is a voluntary context switch."""
    wake_ups: float = 0
    sends: float = 0
    cpu_us: float = 0

    def per(self, count: float) -> "Cost":
        return Cost(self.wake_ups / count, self.sends / count, self.cpu_us / count)


def by_thread(pids: Sequence[int]) -> dict[pathlib.Path, Cost]:
    found = {}
    for thread in (each for pid in pids for each in pathlib.Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            (switches,) = re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text(), re.M)
            cpu_ns = (thread / "schedstat").read_text().split()[0]
            found[thread] = Cost(wake_ups=int(switches), cpu_us=int(cpu_ns) / 1e3)
    return found


@contextlib.contextmanager
def metered(pids: Sequence[int], clock: SlowClock) -> Iterator[Cost]:
    """Yields a Cost that is filled in when the block ends. The sends are those of all processes that use `clock`."""
    cost, before, sends = Cost(), by_thread(pids), clock.sends()
    yield cost
    cost.sends = clock.sends() - sends
    for thread, after in by_thread(pids).items():
        cost.wake_ups += after.wake_ups - before.get(thread, Cost()).wake_ups
        cost.cpu_us += after.cpu_us - before.get(thread, Cost()).cpu_us


def pids_of(cluster: Cluster) -> list[int]:
    return [each.process.pid for node in cluster.members() for each in (node, node.redis)]


def start_with_sentinels(stage: Stage, *options: str) -> list[int]:
    """Starts a primary, two replicas and three Sentinels, and returns their process ids."""
    servers = followed.group(stage, 3, *options)
    sentinels = [stage._keep(followed.Sentinel(*REDIS_OPTIONS)) for _ in servers]
    for sentinel in sentinels:
        sentinel.watch(servers[0], sentinels, down_after_ms=1000).start()
    return [each.process.pid for each in servers + sentinels]


def idle_costs(stage: Stage, factor: int, seconds: float, unix: bool, redis: Sequence[str] = ()) -> tuple[Cost, Cost]:
    """Returns the cost of one idle second for three members, and for three plain servers with three Sentinels. Both
    are measured at once, for `seconds` on a clock that is `factor` times slower. The sends are those of both together.
    """
    clock, options = SlowClock(stage), (*REDIS_OPTIONS, *redis)
    with clock.attached():
        plain = start_with_sentinels(stage, *options)
        cluster = Cluster(stage, unix=unix, redis=options)
    with cluster:
        cluster.write(cluster.wait_whole(), "key", "value")
        time.sleep(IDLE_AFTER_S)
        leader = cluster.agreed()
        if factor > 1:
            clock.slow_down(factor)
        began = time.monotonic()
        with metered(pids_of(cluster), clock) as ours, metered(plain, clock) as theirs:
            time.sleep(seconds * factor)
        seconds = (time.monotonic() - began) / factor
        staged(cluster.agreed() == leader, "the primary has changed")
    return ours.per(seconds), theirs.per(seconds)
