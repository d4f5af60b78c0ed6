"""Compares azimuth with plain Redis and Sentinel: the pause and the lost writes in an outage, and a read after a write.

Needs root. A round takes about eight minutes; `--only WORD` runs the rows whose names contain WORD.
Not part of CI. README.md gives the method.

    /usr/bin/python3 tests/bench/outages.py --azimuth build/release/azimuth [--rounds 3] [--jobs 4]
"""
import argparse
import contextlib
import itertools
import json
import math
import os
import pathlib
import random
import shutil
import signal
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import disks  # noqa: E402
import followed  # noqa: E402
import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from harness import RedisServer, Stage, wait_until  # noqa: E402
from load import Loop, Loops  # noqa: E402
from loop_disk import LoopDisk, enter_mount_namespace  # noqa: E402
from resp import Client, Closed  # noqa: E402
from sick_zones import HEALTHY, MEMBERS, PRIMARY, WithAzimuth, WithSentinel, World, measure_all  # noqa: E402
from splits import MERGE_ALL, losers_of, wait_settled  # noqa: E402
from unsynced_test import new_rack  # noqa: E402

ROUND_TRIP_MS = 2
BATCH, BATCH_PAUSE_S = 10, 0.02
# A Sentinel client asks for the new primary only after a request has timed out. This timeout is short, so that it adds
# little to the write pause that is measured for Sentinel.
CLIENT_TIMEOUT_S = 0.25
READS = 1000
PATIENCE_S = 80  # A cluster that takes no write for this long counts as waiting for an operator.
ALWAYS = (*disks.AOF, "--appendfsync", "always")
SNAPSHOTS = ("--save", "60 1")
Figures = dict[str, float]  # The keys are the headings of the table's columns.


class System(NamedTuple):
    """The settings of one of the compared systems. The system is plain Redis with Sentinel if `down_after_ms` is set,
    and azimuth otherwise."""
    down_after_ms: int = 0
    durability: str = "async"
    redis_options: tuple[str, ...] = ()
    reads_at_replica: bool = False
    text: str = ""  # further tables of azimuth's settings file


AZIMUTH = {"azimuth, default settings": System(), "azimuth, `quorum`": System(durability="quorum")}
UNTUNED = {**AZIMUTH, "Sentinel, down-after 30 s (default)": System(30_000)}
USUAL = {**UNTUNED, "Sentinel, down-after 1 s": System(1000)}
FENCED = {"Sentinel, down-after 1 s, `min-replicas-to-write 1`, `min-replicas-max-lag 1`":
          System(1000, redis_options=("--min-replicas-to-write", "1", "--min-replicas-max-lag", "1"))}
MERGING = {'azimuth, `merge.keys = ["*"]`': System(text=MERGE_ALL)}
READERS = {"azimuth, default settings": System(), "plain Redis, at the primary": System(30_000),
           "plain Redis, at the local replica": System(30_000, reads_at_replica=True)}


class Writer(Loop):
    """Sets new keys in pipelined batches, and connects again after any error or timeout."""

    client: Client | None

    def __init__(self, name: str, connect: Callable[..., Client]) -> None:
        super().__init__(name, BATCH_PAUSE_S)
        self.connect, self.serials = connect, itertools.count()
        self.acknowledged: dict[bytes, float] = {}  # For each key, the time at which its write was acknowledged.

    def step(self) -> None:
        keys = [f"key:{self.name}:{next(self.serials)}".encode() for _ in range(BATCH)]
        replies = []
        with contextlib.suppress(OSError, Closed):
            self.client = self.client or self.connect(timeout=CLIENT_TIMEOUT_S)
            replies = self.client.pipeline(*(["SET", key, "x" * 100] for key in keys))
        self.acknowledged.update({key: time.monotonic() for key, reply in zip(keys, replies) if reply == "OK"})
        if replies == ["OK"] * BATCH:
            self.done += 1
        else:
            self.close()
            self.client = None


def warm_up(load: Loops) -> None:
    """Lets the load run for a random time, so that faults do not keep step with the servers' one-second timers."""
    load.progress()
    time.sleep(random.uniform(2, 3))


def losses(load: Loops, primary: Client, set_aside: set[bytes] | None = None) -> Figures:
    """Stops the writers, and counts their acknowledged keys that are missing at the primary. `set_aside` holds the keys
    that are open in the former primary's conflict log."""
    load.stop()
    acknowledged = {key for writer in load.clients for key in writer.acknowledged}
    with primary:
        kept = primary.cmd("KEYS", "key:*")
    assert isinstance(kept, list), kept
    lost = acknowledged - set(kept)
    figures: Figures = {"acknowledged writes": len(acknowledged), "of which lost": len(lost)}
    if set_aside is not None:
        figures |= {"lost, but set aside": len(lost & set_aside),
                    "set aside, but never acknowledged": len(set_aside - acknowledged)}
    return figures


def three_zones(stage: Stage, system: System) -> World:
    options = list(system.redis_options)
    world: World = (WithSentinel(stage, options, system.down_after_ms) if system.down_after_ms
                    else WithAzimuth(stage, options, listen=f'durability = "{system.durability}"\n', text=system.text))
    for zone in MEMBERS:
        world.lines.shape(zone, ROUND_TRIP_MS)
    return world


def lose_primary(stage: Stage, system: System, cut_s: float | None = None) -> Figures:
    """Cuts the primary's zone off for `cut_s` seconds. Without `cut_s`, the primary's machine is lost for good."""
    world = three_zones(stage, system)
    inside, outside = (Writer(zone, partial(world.connect, zone)) for zone in (PRIMARY, HEALTHY))
    set_aside = None
    with Loops([inside, outside]) as load:
        warm_up(load)
        harness.staged(world.primary() == PRIMARY, "the primary moved before the fault")
        began = time.monotonic()
        world.lines.cut_off(PRIMARY)
        if cut_s is None:
            world.redis[PRIMARY].process.kill()
            world.monitors[PRIMARY].kill()
            inside.over.set()
        else:
            time.sleep(cut_s)
            world.lines.shape(PRIMARY, ROUND_TRIP_MS)
            wait_until(lambda: sum(followed.info(redis).get("master_link_status") == "up"
                                   for redis in world.redis.values()) == 2, 90, "two replicas are in sync")
            if isinstance(world, WithAzimuth):
                wait_settled(world.cluster)
                set_aside = {line["key"].encode() for line in losers_of(world.cluster[PRIMARY], "--open", check=False)}
        goal = outside.done + 50
        wait_until(lambda: outside.done >= goal, 180, "writes go on")
        lost = losses(load, world.redis[wait_until(world.primary)].connect(), set_aside)
    pauses = [end - start for start, end in itertools.pairwise(outside.acknowledged.values()) if end > began]
    return {"longest pause outside the primary's zone, s": max(pauses), **lost}


def connect_by(sentinel: followed.Sentinel, timeout: float) -> Client:
    host, port = followed.ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", followed.NAME)
    return Client((host.decode(), int(port)), timeout=timeout)


class SentinelRack:
    """Three plain servers on disks that can lose power, and three Sentinels. The Sentinels' files always survive."""

    def __init__(self, options: list[str], down_after_ms: int) -> None:
        enter_mount_namespace()
        self.servers = [RedisServer(*disks.AOF, *followed.QUICK_SYNC, *options, start=False) for _ in MEMBERS]
        self.sentinels = [followed.Sentinel() for _ in MEMBERS]
        self.disks = []
        primary = self.servers[0]
        for server in self.servers:
            os.rmdir(server.dir)
            self.disks.append(LoopDisk(server.dir))
            server.options += [] if server is primary else ["--replicaof", primary.host, str(primary.port)]
            server.start()
        followed.wait_in_sync(*self.servers)
        for sentinel in self.sentinels:
            sentinel.watch(primary, self.sentinels, down_after_ms).start()

    def connect(self, timeout: float = 20) -> Client:
        return connect_by(self.sentinels[0], timeout)

    def cut(self) -> None:
        for server in self.servers + self.sentinels:
            os.killpg(server.process.pid, signal.SIGKILL)
        for server, disk in zip(self.servers, self.disks):
            server.process.wait()
            disk.lose_power()
        for disk in self.disks:
            disk.recover()

    def boot(self) -> None:
        for server, sentinel in zip(self.servers, self.sentinels):
            # Do not wait for the server, which may refuse to start from a file that the power cut has damaged. The run
            # then goes on without that server, as production would.
            server.start(wait=False)
            sentinel.lines = pathlib.Path(sentinel.dir, "sentinel.conf").read_text().splitlines()
            sentinel.restart()

    def close(self) -> None:
        for disk in self.disks:
            disk.close()


def time_power_cut(connect: Callable[..., Client], cut: Callable[[], None], boot: Callable[[], None]) -> Figures:
    writer = Writer("writer", connect)
    with Loops([writer]) as load:
        warm_up(load)
        cut()
        booted = time.monotonic()
        boot()
        load.progress()
        lost = losses(load, connect())
    first_write = min(at for at in writer.acknowledged.values() if at > booted)
    return {"from the start of the processes to the first write, s": first_write - booted, **lost}


def power_cut(stage: Stage, system: System, appendfsync: str) -> Figures:
    options = ["--appendfsync", appendfsync]
    if system.down_after_ms:
        with contextlib.closing(SentinelRack(options, system.down_after_ms)) as plain:
            return time_power_cut(plain.connect, plain.cut, plain.boot)
    with new_rack(stage, options, system.durability) as rack:
        nodes = rack.cluster.nodes
        return time_power_cut(nodes[0].client, partial(rack.cut, nodes), partial(disks.boot, nodes))


class AzimuthTrio:
    """Three members on loopback. Member 0 is the primary, and clients use member 1."""

    def __init__(self, stage: Stage, system: System, options: Sequence[str]) -> None:
        cluster = Cluster(stage, redis=options, listen=f'durability = "{system.durability}"\n')
        self.nodes = cluster.nodes
        self.servers = [node.redis for node in self.nodes]
        self.connect = self.nodes[1].client
        cluster.lead_by(self.nodes[0].id)

    def crash(self, *members: int) -> None:
        disks.cut_power([self.nodes[member] for member in members])

    def shut_down(self) -> None:
        disks.shut_down(self.nodes[::-1])

    def forget(self, member: int) -> None:
        shutil.rmtree(self.nodes[member].data_dir)

    def boot(self, member: int) -> None:
        disks.boot([self.nodes[member]])


class SentinelTrio:
    """Like AzimuthTrio, with a Sentinel beside each plain server."""

    def __init__(self, system: System, options: Sequence[str]) -> None:
        primary = RedisServer(*followed.QUICK_SYNC, *options)
        self.servers = [primary, *(RedisServer(*primary.options, "--replicaof", primary.host, str(primary.port))
                                   for _ in range(2))]
        followed.wait_in_sync(*self.servers)
        self.sentinels = [followed.Sentinel() for _ in self.servers]
        self.files = [pathlib.Path(sentinel.dir, "sentinel.conf") for sentinel in self.sentinels]
        for sentinel in self.sentinels:
            sentinel.watch(primary, self.sentinels, system.down_after_ms).start()
        wait_until(lambda: all(file.read_text().count("known-replica") == 2 for file in self.files))

    def connect(self, timeout: float = 20) -> Client:
        return connect_by(self.sentinels[1], timeout)

    def crash(self, *members: int) -> None:
        for member in members:
            self.sentinels[member].kill()
            self.servers[member].kill()

    def shut_down(self) -> None:
        for server in self.sentinels + self.servers[::-1]:
            server.kill(signal.SIGTERM)

    def forget(self, member: int) -> None:
        self.files[member].write_text("\n".join(self.sentinels[member].lines))

    def boot(self, member: int) -> None:
        self.servers[member].restart()
        self.sentinels[member].lines = self.files[member].read_text().splitlines()
        self.sentinels[member].restart()


Trio = AzimuthTrio | SentinelTrio
Mishap = Callable[[Trio], set[int]]  # It returns the members that start again.
EVERYONE = {0, 1, 2}


def crash_without(away: int, trio: Trio) -> set[int]:
    trio.crash(*EVERYONE)
    return EVERYONE - {away}


def stop_without(away: int, trio: Trio) -> set[int]:
    trio.shut_down()
    return EVERYONE - {away}


def crash_and_replace(member: int, trio: Trio) -> set[int]:
    trio.crash(*EVERYONE)
    trio.forget(member)
    shutil.rmtree(trio.servers[member].dir)
    os.mkdir(trio.servers[member].dir)
    return EVERYONE


def restart_twice(trio: Trio) -> set[int]:
    for server in trio.servers[:2]:
        wait_until(lambda: followed.ask(server, "SAVE") == "OK")
    trio.crash(*EVERYONE)
    for server in trio.servers[:2]:
        server.restart().kill(signal.SIGTERM)
    return EVERYONE


def die_during_import(trio: Trio) -> set[int]:
    primary, *replicas = trio.servers
    for replica in replicas:
        replica.freeze()
    assert followed.ask(primary, "SET", "import", os.urandom(30 << 20)) == "OK"
    time.sleep(1)
    trio.crash(0)
    for replica in replicas:
        replica.thaw()
    return set()


def come_back(options: Sequence[str], mishap: Mishap, stage: Stage, system: System) -> Figures:
    """Measures how long a cluster takes no write if no operator helps. The time is infinite if it keeps waiting."""
    trio: Trio = SentinelTrio(system, options) if system.down_after_ms else AzimuthTrio(stage, system, options)
    with Loops([Writer("before", trio.connect)]) as load:
        warm_up(load)
        load.stop()
    returning = mishap(trio)
    began, writer, heading = time.monotonic(), Writer("after", trio.connect), "until the first write, s"
    for member in returning:
        trio.boot(member)
    with Loops([writer]), contextlib.suppress(harness.Late):
        wait_until(lambda: writer.done, PATIENCE_S)
    if not writer.done:
        return {heading: math.inf}
    return {heading: min(writer.acknowledged.values()) - began, **losses(load, trio.connect())}


ROLES = {"a replica": 2, "the primary": 0}
MISHAPS: dict[str, tuple[Sequence[str], Mishap]] = {
    **{f"all crash with {kind}, and {role} stays away": (options, partial(crash_without, member))
       for kind, options in (("no persistence", ()), ("`everysec`", disks.AOF), ("`always`", ALWAYS))
       for role, member in ROLES.items()},
    **{f"all stop in order with snapshots, and {role} stays away": (SNAPSHOTS, partial(stop_without, member))
       for role, member in ROLES.items()},
    **{f"all crash with `everysec`, and {role} returns empty": (disks.AOF, partial(crash_and_replace, member))
       for role, member in ROLES.items()},
    "all crash with snapshots, and two restart twice": (SNAPSHOTS, restart_twice),
    "the primary dies while both replicas lack 30 MiB": ((), die_during_import),
}


def read_own_write(stage: Stage, system: System) -> Figures:
    """A client in a replica's zone reads each of its writes as soon as the write is acknowledged."""
    world = three_zones(stage, system)
    local, writer = world.redis[HEALTHY], world.connect(HEALTHY)
    reader = local.connect() if system.reads_at_replica else writer
    read_ms, write_ms, stale = [], [], 0
    with Loops([Writer("other", partial(world.connect, PRIMARY))]) as load:
        warm_up(load)
        for serial in range(READS):
            began = time.monotonic()
            assert writer.cmd("SET", "own", serial) == "OK"
            written = time.monotonic()
            stale += int(reader.cmd("GET", "own") or -1) != serial
            read_ms.append(1000 * (time.monotonic() - written))
            write_ms.append(1000 * (written - began))
        load.stop()
    harness.staged(world.primary() == PRIMARY, "the primary moved")
    return {"read, median, ms": statistics.median(read_ms), "read, p99, ms": statistics.quantiles(read_ms, n=100)[-1],
            "write, median, ms": statistics.median(write_ms), "stale reads, %": 100 * stale / READS}


# Maps each scenario's name to the function that measures it and the systems to compare. The slow scenarios come first,
# so that the quick ones can run in parallel with them.
ROWS: dict[str, tuple[Callable[[Stage, System], Figures], dict[str, System]]] = {
    **{f"unattended: {name}": (partial(come_back, *mishap), UNTUNED) for name, mishap in MISHAPS.items()},
    **{f"the primary is cut off for {seconds} s": (partial(lose_primary, cut_s=seconds), USUAL | FENCED | MERGING)
       for seconds in (40, 10)},
    "the primary's machine is lost": (lose_primary, USUAL),
    **{f"all members lose power, `appendfsync {policy}`": (partial(power_cut, appendfsync=policy), USUAL)
       for policy in ("everysec", "always")},
    "a client reads its own write": (read_own_write, READERS),
}


def report(name: str, by_system: dict[str, list[Figures]]) -> None:
    """Prints one table. A cell holds the median of the rounds that finished, and their range."""
    columns = list({column: None for rounds in by_system.values() for figures in rounds for column in figures})
    print(f"\n| {' | '.join([name, 'rounds', *columns])} |\n|" + " --- |" * (len(columns) + 2))
    for system, rounds in by_system.items():
        cells = []
        for column in columns:
            values = [round(figures[column], 2) for figures in rounds if column in figures]
            cells.append(f"{statistics.median(values):,g} ({min(values):,g} to {max(values):,g})" if values
                         else "-" if rounds else "failed")
        print(f"| {' | '.join([system, str(len(rounds)), *cells])} |")


def main() -> None:
    def add(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--rounds", type=int, default=3)
        parser.add_argument("--jobs", type=int, default=4, help="how many clusters run side by side")
        parser.add_argument("--run", nargs=2, help=argparse.SUPPRESS)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options = harness.parse_options(__doc__, add)
    if options.run:
        measure, systems = ROWS[options.run[0]]
        print(json.dumps(measure(Stage(options), systems[options.run[1]])))
        return
    if min(options.jobs, options.rounds) < 1:
        sys.exit("--jobs and --rounds must be at least 1")
    for word in options.only:
        if not any(word in name for name in ROWS):
            sys.exit(f"--only {word}: no row has that in its name")
    names = [name for name in ROWS if any(word in name for word in options.only)]
    runs = [(name, system) for name in names for system in ROWS[name][1]]
    rounds = [measure_all(runs, options.jobs) for _ in range(options.rounds)]
    for name in names:
        report(name, {system: [each[name, system] for each in rounds if (name, system) in each]
                      for system in ROWS[name][1]})
    sys.exit(0 if all(len(each) == len(runs) for each in rounds) else 1)


if __name__ == "__main__":
    main()
