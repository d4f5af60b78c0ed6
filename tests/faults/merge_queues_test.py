"""Runs BullMQ, Celery and Sidekiq on both sides of a network partition (a cut). The merge must not make a job run
twice, or run without its data (I11 in session/invariants.md).

The clients on the majority side start only after that side has elected a primary, so no failover disturbs them. Without
a merge, they would run each of their side's jobs exactly once, and no other job. The clients on the minority side stop
before the partition heals. Some jobs run twice for reasons that no merge can prevent; `Cut.runs_allowed` says which.

The merge applies the minority side's writes at the majority's primary once the partition has healed. Writes that it
discards go to the conflict log.
"""
# load: 25 s, 80 % of a core
# checks: release
# full: release --cuts 10
import argparse
import contextlib
import re
import subprocess
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from sides import cast, parted, primary_of
from splits import MERGE_ALL, ask, at_redis, losers_of

import harness
import netns
import node_modules
from harness import Stage, held, in_time, only_azimuth, staged, wait_until
from netns import PlacedCluster, PlacedNode
from queues import BullMq, Celery, JobQueue, Sidekiq

KINDS = {"BullMq": ("default", "removed", "chosen", "delayed"), "Celery": ("default",),
         "Sidekiq": ("default", "scheduled")}
# Finds a job's number in the job's data. There is one alternative for each library's format.
NUMBER = re.compile(rb'(?:"number":|"args":\[|"argsrepr": "\[)(\d+)')
# A job without data records EMPTY as its number. ALL is a limit that lets the workers run every job.
EMPTY, ALL = -1, 1 << 20
ROUNDS, JOBS_A_ROUND = 5, sum(map(len, KINDS.values()))


class Job(NamedTuple):
    library: str
    kind: str
    origin: str  # "common", "minority" or "majority"


class Variant(NamedTuple):
    workers_on_both_sides: bool
    busy_while_healing: bool


VARIANTS = [Variant(False, False), Variant(True, True), Variant(False, True), Variant(True, False)]


def numbers_in(values: Iterable[bytes | None]) -> Counter[int]:
    return Counter(int(number) for value in values for number in NUMBER.findall(value or b""))


def unfinished(node: PlacedNode) -> Counter[int]:
    """Counts, by job number, the jobs that the node's Redis would still deliver."""
    found = at_redis(node, "MULTI", f"SELECT {Celery.database}", "LRANGE celery 0 -1", "HVALS unacked",
                     f"SELECT {Sidekiq.database}", "LRANGE queue:default 0 -1", "ZRANGE schedule 0 -1", "EXEC")[-1]
    data = [job for jobs in found if jobs != "OK" for job in jobs]
    for key in (f"bull:{kind}" for kind in KINDS["BullMq"]):
        ids = at_redis(node, "MULTI", f"LRANGE {key}:wait 0 -1", f"LRANGE {key}:active 0 -1",
                       f"ZRANGE {key}:delayed 0 -1", "EXEC")[-1]
        data += at_redis(node, *[f"HGET {key}:{each.decode()} data" for each in sum(ids, [])])
    return numbers_in(data) + Counter({EMPTY: data.count(None)})


def elections(cluster: PlacedCluster) -> int:
    return sum(len(node.events("elected")) for node in cluster.nodes)


class Side(contextlib.ExitStack):
    """The clients on one side of the partition, all at `node`. Each library has a producer and, if `works` is set, a
    worker. Both sides share the list `jobs`, and a job's number is its index there."""

    def __init__(self, stage: Stage, node: PlacedNode, jobs: list[Job], works: bool, lock_ms: int) -> None:
        super().__init__()
        self.node, self.jobs, self.works = node, jobs, works
        self.elections_before = elections(node.cluster)
        self.ordered: set[int] = set()
        self.stuck_at = ALL  # The number of the first job that this side's workers may not finish during the partition.
        address = ("127.0.0.1", node.listen_port)
        self.celery = Celery(address, 0, processes=1, patched=True)
        sidekiq = Sidekiq(address, 0)
        sidekiq.threads = 1  # A single thread makes Sidekiq finish its jobs in order.
        self.queues = [BullMq(address, 0, node_modules.modules_directory(stage.options)), self.celery, sidekiq]
        for queue in self.queues:
            queue.environment.update(QUEUES=" ".join(KINDS["BullMq"]), LOCK_MS=str(lock_ms), VISIBILITY_S="3600",
                                     POLL_S="0.1")
            self.callback(queue.end)
        self.push(self.show_logs)
        with node.place.net.inside():
            self.producers = {queue.name: self.start(queue) for queue in self.queues}

    def start(self, queue: JobQueue) -> subprocess.Popen:
        queue.start_workers(int(self.works))
        with open(queue.log_file, "ab") as log, open(queue.log_file.with_name("added"), "ab") as added:
            producer = harness.spawn([*queue.producer(), "-"], log, stdin=subprocess.PIPE, stdout=added, bufsize=0,
                                     cwd=queue.folder, env=queue.environment)
        self.enter_context(producer)
        self.callback(producer.kill)
        return producer

    def order(self, origin: str) -> None:
        """Tells the producers to add one job of each kind."""
        for library, producer in self.producers.items():
            assert producer.stdin
            for kind in KINDS[library]:
                producer.stdin.write(f"{len(self.jobs)} {kind}\n".encode())
                self.ordered.add(len(self.jobs))
                self.jobs.append(Job(library, kind, origin))

    def allow(self, jobs: int) -> None:
        for queue in self.queues:
            queue.allow(jobs)

    def read(self, file: str) -> list[int]:
        return [number for queue in self.queues for number in queue.recorded(file).elements()]

    def has_added(self) -> bool:
        return self.ordered <= set(self.read("added"))

    def has_worked(self) -> bool:
        return not self.works or self.ordered <= set(self.read("done"))

    def is_stuck(self) -> bool:
        """Returns whether the workers have stopped taking jobs. Only Celery's worker is checked, since it is the
        slowest to start. It stops once it is blocked in one job and has prefetched the next."""
        return sum(number >= self.stuck_at for number in self.celery.recorded("taken")) >= 2

    def is_fenced(self) -> bool:
        return at_redis(self.node, "CONFIG GET min-replicas-to-write")[0][1] == b"999999"

    def postponed(self) -> set[int]:
        with self.node.place.net.inside():
            return self.celery.postponed()

    def disconnects(self) -> int:
        """Returns an upper bound on how often a client has lost its connection. Counting elections is not enough,
        because one election can make Celery reconnect several times."""
        return max(elections(self.node.cluster) - self.elections_before,
                   self.celery.log().count("Connection to broker lost"))

    def show_logs(self, failure: object, *_: object) -> None:
        for queue in self.queues if failure else ():
            print(f"--- {queue.name} at {self.node.id}:\n{queue.log()[-1500:]}")


def play(sides: dict[str, Side], pauses: bool = False) -> None:
    """Adds jobs that the workers finish, and then jobs that stay queued. Set `pauses` if a side will stop accepting
    writes. The function then stops waiting for that side's jobs once its Redis refuses writes."""
    def wait(condition: Callable[[Side], bool], what: str) -> None:
        wait_until(lambda: all(condition(side) or pauses and side.is_fenced() for side in sides.values()), 90, what)

    for gate_is_open in (True, False):
        for side in sides.values():
            side.allow(min(side.stuck_at, ALL if gate_is_open else len(side.jobs)))
        for _ in range(ROUNDS):
            for origin, side in sides.items():
                side.order(origin)
            wait(Side.has_added, "jobs are added")
        if gate_is_open:
            wait(lambda side: side.stuck_at < ALL or side.has_worked(), "jobs are done")


@contextlib.contextmanager
def kept_busy(side: Side) -> Iterator[None]:
    def produce() -> None:
        while not over.wait(0.1):
            side.order("majority")

    over, thread = threading.Event(), threading.Thread(target=produce)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


class Cut:
    """One round of the test. It cuts the primary off, heals the partition, drains the queues, and records what became
    of each job."""

    def __init__(self, stage: Stage, cluster: PlacedCluster, mode: str, variant: Variant) -> None:
        self.stage, self.cluster, self.mode, self.variant = stage, cluster, mode, variant
        self.jobs: list[Job] = []
        self.loser, *self.others = cast(cluster)
        ask(self.loser, "FLUSHALL")
        filed_before = len(losers_of(self.loser))
        with contextlib.ExitStack() as self.sides:
            self.minority = self.start_side(self.loser, variant.workers_on_both_sides, lock_ms=2000)
            self.prepare()
            with contextlib.ExitStack() as healing, parted(cluster, [self.loser], self.others):
                self.diverge()
                self.left, self.healed_from = unfinished(self.loser), len(self.jobs)
                if variant.busy_while_healing:
                    self.majority.allow(ALL)
                    wait_until(self.majority.has_worked, 90, "the majority has caught up")
                    healing.enter_context(kept_busy(self.majority))
            self.runs = self.drain()
            self.repeats = sum((queue.repeats() for queue in self.majority.queues), Counter[int]())
            self.disconnects = self.majority.disconnects()
        self.filed = numbers_in(line["value"] for line in losers_of(self.loser)[filed_before:])

    def start_side(self, node: PlacedNode, works: bool, lock_ms: int) -> Side:
        return self.sides.enter_context(Side(self.stage, node, self.jobs, works, lock_ms))

    def prepare(self) -> None:
        """Waits until the clients work. In two of three rounds, it then queues jobs before the partition, so that both
        sides start with them."""
        side = self.minority
        side.allow(ALL)
        side.order("common")
        wait_until(lambda: side.has_added() and side.has_worked(), 90, "the clients are ready")
        side.allow(len(self.jobs))
        for _ in range(self.stage.random.choice((0, ROUNDS, ROUNDS))):
            side.order("common")
        wait_until(side.has_added, 90, "a backlog")
        written = int(self.loser.redis_info("master_repl_offset"))
        wait_until(lambda: all(int(node.redis_info("master_repl_offset")) >= written for node in self.others), 60,
                   "replicated")

    def diverge(self) -> None:
        """Lets the two sides diverge. In some runs, each side's workers stop at a different point among the jobs that
        both sides have."""
        random, common = self.stage.random, len(self.jobs)
        stuck = common > JOBS_A_ROUND and random.random() < 0.5
        self.minority.stuck_at, stuck_at = (random.randrange(JOBS_A_ROUND, common) if stuck else ALL for _ in range(2))
        if self.mode == "pause":
            play({"minority": self.minority}, pauses=True)
            self.minority.close()
        self.majority = self.start_side(primary_of(self.cluster, self.others, split=False), works=True, lock_ms=30000)
        self.majority.stuck_at = stuck_at
        if self.mode == "pause":
            play({"majority": self.majority})
        else:
            primary_of(self.cluster, [self.loser])
            play({"majority": self.majority, "minority": self.minority})
            self.minority.close()
        # Wait until the workers have stopped popping jobs. Healing the partition disconnects the workers, and a job
        # that is being popped at that moment would be lost.
        if stuck:
            for queue in self.majority.queues:
                queue.wait_for_workers()
            wait_until(self.majority.is_stuck, 90, "the workers are through their part")

    def drain(self) -> Counter[int]:
        """Drains the queues, and returns how often the majority side ran each job. A job that Celery has postponed
        counts as run, because Celery would deliver it, but only an hour later."""
        side, last = self.majority, len(self.jobs)
        in_time(self.cluster.wait_primary() is side.node, "the majority keeps its primary")
        side.allow(ALL)
        side.ordered.clear()
        side.order("majority")  # These jobs queue up behind all merged jobs.
        wait_until(lambda: side.has_worked() and set(unfinished(side.node)) <= side.postponed(), 90, "all is done")
        return Counter(number for number in (*side.read("done"), *side.postponed()) if number < last)

    def runs_allowed(self, number: int) -> int:
        job = self.jobs[number]
        # A job that ran on the minority side runs again if its completion was not recorded there.
        if job.origin == "minority":
            return self.left[number] if number in self.minority.read("done") else max(self.left[number], 1)
        if self.mode == "merge" and (number >= self.healed_from or job.library == "Celery") and job.kind != "chosen":
            # The election that ends a split disconnects the clients, which may then send or take a job again. They
            # record each such repeat, and each repeat allows one more run.
            return 1 + self.repeats[number]
        return 1

    def must_run(self, number: int) -> bool:
        job = self.jobs[number]
        if job.origin == "majority":
            # Celery and Sidekiq may lose a job at a disconnect, so vanished() checks their jobs instead.
            return job.library == "BullMq"
        ids_collide = job.origin == "minority" and job.library == "BullMq" and job.kind != "chosen"
        return not self.variant.workers_on_both_sides and not ids_collide

    def vanished(self, not_run: set[int]) -> set[int]:
        """Returns the jobs in `not_run` that count as lost: a side still had them when the partition healed, and they
        are not in the conflict log.

        Celery and Sidekiq can lose a job that they have just popped when their connection breaks. So for them, one lost
        job per kind and per disconnect is tolerated.
        """
        by_kind: dict[tuple[str, str], set[int]] = defaultdict(set)
        for number in not_run - set(self.minority.read("done")):
            library, kind, origin = self.jobs[number]
            if origin == "majority" or self.left[number] and not self.filed[number]:
                by_kind[library, kind].add(number)
        return {number for (library, _), numbers in by_kind.items() for number in numbers
                if library == "BullMq" or len(numbers) > self.disconnects}

    def fates(self) -> dict[str, set[int]]:
        added = {*self.minority.read("added"), *self.majority.read("added")}
        tail = {number for number in added if self.jobs[number].origin == "minority"}
        waiting, ran = tail & set(self.left), set(self.runs) - {EMPTY}
        not_run = added - ran - self.majority.ordered
        return {"in the tail": tail, "unfinished": waiting, "saved": waiting & ran,
                "filed": (waiting - ran) & set(self.filed),
                "excused": {number for number in ran if 1 < self.runs[number] <= self.runs_allowed(number)}
                | (waiting & ran & set(self.minority.read("done"))),
                "twice": {number for number in ran if self.runs[number] > self.runs_allowed(number)},
                "missing": set(filter(self.must_run, not_run)) | self.vanished(not_run)}


def play_cuts(stage: Stage, mode: str, first_variant: int) -> None:
    text = f'partition = "{mode}"\nlease_ms = 2000\nhold_timeout_ms = 60000\n{MERGE_ALL}'
    table: dict[str, Counter[str]] = defaultdict(Counter)
    faults = []
    with PlacedCluster(stage, text=text, redis=("--stream-node-max-entries", "10")) as cluster:
        for turn in range(stage.options.cuts):
            cut = Cut(stage, cluster, mode, VARIANTS[(first_variant + turn) % len(VARIANTS)])
            fates = cut.fates()
            for fate, numbers in fates.items():
                for job in (cut.jobs[number] for number in numbers):
                    table[f"{job.library}, {job.kind}"][fate] += 1
            wrong = [f"{fate}: {number} {cut.jobs[number]}" for fate in ("twice", "missing") for number in fates[fate]]
            wrong += ["a job ran without data"] * cut.runs[EMPTY]
            faults += [f"cut {turn + 1}, {cut.variant}: {each}" for each in wrong]
    for row, counts in sorted(table.items()):
        print(f"       {row}: " + ", ".join(f"{counts[fate]} {fate}" for fate in fates), flush=True)
    held(not faults, "\n".join(faults))
    staged(table, "the minority was fenced before it added a job")


@only_azimuth
def the_minority_pauses(stage: Stage) -> None:
    play_cuts(stage, "pause", first_variant=1)


@only_azimuth
def both_sides_go_on(stage: Stage) -> None:
    play_cuts(stage, "merge", first_variant=0)


def options(parser: argparse.ArgumentParser) -> None:
    node_modules.add_options(parser)
    parser.add_argument("--cuts", type=int, default=1, help="in each mode")


if __name__ == "__main__":
    # netns.available() returns the reason why namespaces cannot be used, if there is one. In that case netns.run()
    # skips the tests. Otherwise node_modules.run() runs them, or skips them if its own prerequisites are missing.
    (netns if netns.available() else node_modules).run(__doc__, options)
