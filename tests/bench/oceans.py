"""Compares azimuth with plain Redis replication and direct clients, over the same simulated links between three
regions. The round trip from the primary's region (eu) is 80 ms to the region us, and 250 ms to the region ap.

Needs root, and takes about five minutes. `--only WORD` runs the parts whose names contain WORD. Not part of CI.

    /usr/bin/python3 tests/bench/oceans.py --azimuth build/release/azimuth
"""
import contextlib
import functools
import itertools
import os
import socket
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import netns  # noqa: E402
import regions  # noqa: E402
from harness import Stage, only_azimuth, wait_until  # noqa: E402
from resp import Client, encode  # noqa: E402
from values import Values, encoded  # noqa: E402

# A batch consists of RESP-encoded commands and their number.
Batch = tuple[bytes, int]
MB = 1_000_000


class Azimuths:
    """An azimuth cluster with its primary in the region eu. The regions us and ap can each have a reader, which is a
    member that has a replica but no vote."""

    def __init__(self, world: regions.Regions) -> None:
        self.world = world
        self.redis = {node.id: node.redis for node in world.nodes}
        self.readers: list[str] = []
        world.up(but=["us1", "ap1"])

    def add_reader(self, name: str) -> None:
        self.readers.append(name)
        self.world[name].start()

    def writer(self, name: str) -> Client:
        """Returns a client that runs on the host `name`, and whose connection accepts writes."""
        return self.world[name].client(timeout=60)

    def reader(self, name: str) -> Client:
        return self.writer(name)

    def offset(self, name: str) -> int:
        """Returns the replication offset of the Redis on `name`, or 0 for a disconnected replica."""
        with self.redis[name].connect(timeout=60) as client:
            role = client.cmd("ROLE")
        return int(role[1] if role[0] == b"master" else role[4] if role[3] == b"connected" else 0)

    def wait_for_readers(self) -> None:
        """Waits until each replica has applied all that the primary had written a second earlier."""
        def caught_up() -> bool:
            written = max(self.offset("eu1"), 1)
            time.sleep(1)
            return all(self.offset(name) >= written for name in self.readers)
        with self.writer("eu1") as client:
            wait_until(lambda: client.cmd("INCR", "n") and caught_up(), 200, "the readers have caught up")


class Plain(Azimuths):
    """The same layout as Azimuths with plain Redis: writers connect to eu, and readers to their local replica."""

    OPEN = ("--bind", "0.0.0.0", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")

    def __init__(self, world: regions.Regions) -> None:
        self.world, self.readers = world, []
        self.redis = {"eu1": netns.PlacedRedis(world.hosts["eu1"], *self.OPEN)}
        self.primary = world.hosts["eu1"].address, self.redis["eu1"].port

    def add_reader(self, name: str) -> None:
        self.readers.append(name)
        self.redis[name] = netns.PlacedRedis(self.world.hosts[name], "--replicaof", *map(str, self.primary))

    def writer(self, name: str) -> Client:
        with self.world.hosts[name].net.inside():
            return Client(self.primary, timeout=60)

    def reader(self, name: str) -> Client:
        return self.redis[name].connect(timeout=60)


def compare(stage: Stage, rows: Sequence[str], measure: Callable[[Azimuths], Sequence[float]],
            readers: Sequence[str] = ("us1", "ap1"), far_ms: int = 250) -> None:
    """Runs `measure` once with azimuth and once with plain Redis. Prints a table row for each figure that `measure`
    returns, with the title from `rows`, both values and their ratio."""
    figures = []
    for kind in (Azimuths, Plain):
        with regions.Regions(stage, ["eu1"], ["us1", "ap1"], start=False) as world:
            world.shape("us", 80)
            world.shape("ap", far_ms, to="eu")
            world.shape("ap", 170, to="us")
            side = kind(world)
            try:
                for name in readers:
                    side.add_reader(name)
                side.wait_for_readers()
                figures.append(measure(side))
            finally:
                for redis in side.redis.values():
                    redis.kill()
    for row, ours, plain in zip(rows, *figures):
        print(f"| {row} | {ours:.3g} | {plain:.3g} | {ours / plain:.2f} |", flush=True)


@functools.cache
def realistic() -> list[Batch]:
    """Returns batches of about 100 kB of realistic writes. Azimuth compresses the traffic between nodes. Together the
    batches exceed the compression window, so sending them repeatedly does not make them compress better."""
    commands, batches = map(encoded, Values()), []
    for _ in range(200):
        batch = list(itertools.islice(commands, 180))
        batches.append((b"".join(batch), len(batch)))
    return batches


def noise(count: int, prefix: str = "k") -> Batch:
    """Returns a batch of `count` SET commands. Their values are 10 kB of random bytes, which do not compress."""
    return b"".join(encode(["SET", f"{prefix}{index}", os.urandom(10_000)]) for index in range(count)), count


def pipeline(client: Client, batch: Batch) -> None:
    """Sends the batch and waits for its replies, each of which must be a single line."""
    sock: socket.socket = client.sock
    commands, left = batch
    sock.sendall(commands)
    while left:
        replies = sock.recv(1 << 16)
        assert replies and b"-" not in replies, replies[:200]
        left -= replies.count(b"\n")


@contextlib.contextmanager
def meanwhile(client: Client, step: Callable[[Client], float]) -> Iterator[list[float]]:
    """Calls `step` repeatedly in a background thread while the `with` block runs. `step` returns the interval to its
    next call, in seconds. Yields a list that collects the duration of each call, in ms."""
    over, took = threading.Event(), []

    def repeat() -> None:
        due = time.monotonic()
        while not over.wait(max(0, due - time.monotonic())):
            begun = time.monotonic()
            due = max(due + step(client), begun - 0.2)
            took.append((time.monotonic() - begun) * 1e3)
    thread = threading.Thread(target=repeat)
    with client:
        thread.start()
        try:
            yield took
            assert thread.is_alive(), "a client has failed"
        finally:
            over.set()
            thread.join()


def increment(client: Client) -> float:
    assert isinstance(client.cmd("INCR", "n"), int)
    return 0.005


def offer(megabytes_a_second: float, batches: Sequence[Batch]) -> Callable[[Client], float]:
    row = itertools.cycle(batches)

    def step(client: Client) -> float:
        batch = next(row)
        pipeline(client, batch)
        return len(batch[0]) / MB / megabytes_a_second
    return step


def seconds_of(work: Callable[[], object]) -> float:
    begun = time.monotonic()
    work()
    return time.monotonic() - begun


@only_azimuth
def replication(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        def counts() -> list[int]:
            return [side.offset("eu1"), side.offset("ap1"), side.world.carried("eu", "ap")]
        with meanwhile(side.writer("eu1"), offer(6, realistic())):
            time.sleep(8)
            before = counts()
            with meanwhile(side.writer("eu1"), increment) as took:
                seconds = seconds_of(lambda: time.sleep(10))
            return [(end - begin) / seconds / MB for begin, end in zip(before, counts())] + [statistics.median(took)]
    compare(stage, ["MB/s written at the primary, of 6 offered", "... applied 250 ms away", "... on the wire to there",
                    "... ms for an INCR at the primary meanwhile, p50"], measure)


@only_azimuth
def join(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        with side.writer("eu1") as client:
            for index in range(100):
                pipeline(client, noise(100, f"data{index}:"))
        with meanwhile(side.writer("eu1"), offer(6, realistic())):
            return [seconds_of(lambda: side.add_reader("ap1")) + seconds_of(side.wait_for_readers)]
    compare(stage, ["seconds until a reader 250 ms away has joined, with 100 MB and 6 MB/s written"], measure, ())


@only_azimuth
def thin_line(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        def p99(mbit: float) -> float:
            side.world.shape("ap", 250, to="eu", mbit=mbit)
            time.sleep(10)
            with meanwhile(side.writer("eu1"), increment) as took:
                time.sleep(15)
            return statistics.quantiles(took, n=100)[-1]
        with meanwhile(side.writer("eu1"), offer(0.5, [noise(2) for _ in range(500)])):
            wide, thin = p99(0), p99(2)
        return [thin, thin / wide]
    compare(stage, ["ms for an INCR at the primary, p99, while a reader has 2 Mbit/s for 4 written",
                    "... as a multiple of that with a wide line"], measure, ["ap1"])


@only_azimuth
def forwarded_writes(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        batches = [noise(300) for _ in range(12)]
        counters = b"".join(encode(["INCR", f"n{index}"]) for index in range(25_000)), 25_000
        with side.writer("ap1") as client:
            for batch in batches[:4]:
                pipeline(client, batch)
            with meanwhile(side.writer("ap1"), increment) as took:
                seconds = sum(seconds_of(functools.partial(pipeline, client, batch)) for batch in batches[4:])
            counts = [seconds_of(functools.partial(pipeline, client, counters)) for _ in range(5)]
        return [8 * 3 / seconds, statistics.median(took), 25 / statistics.median(counts)]
    compare(stage, ["MB/s written from 250 ms away, in pipelines of 3 MB",
                    "... ms for another client's INCR meanwhile, p50",
                    "... thousand INCRs a second, in pipelines of 25,000"], measure)


@only_azimuth
def connecting(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        def connect_and_read() -> None:
            with side.reader("ap1") as client:
                for command in ("HELLO 3", "CLIENT SETINFO lib-name a", "CLIENT SETINFO lib-ver 1",
                                "CLIENT SETNAME app", "SELECT 0", "PING", "GET n"):
                    client.cmd(*command.split())
        took = []
        for _ in range(5):
            time.sleep(3)
            took.append(seconds_of(connect_and_read) * 1e3)
        return [statistics.median(took)]
    compare(stage, ["ms to connect as libraries do and read, at a quiet node 250 ms away"], measure)


@only_azimuth
def longest_line(stage: Stage) -> None:
    def measure(side: Azimuths) -> list[float]:
        with meanwhile(side.writer("ap1"), increment) as took:
            time.sleep(8)
        return [statistics.median(took)]
    compare(stage, ["ms for an INCR from a reader that is in sync 600 ms away"], measure, ["ap1"], far_ms=600)


if __name__ == "__main__":
    print("| | azimuth | plain Redis | ratio |\n| --- | --- | --- | --- |")
    regions.run(__doc__)
