"""Measures a Redis Cluster while one of its three zones is lost, cut off or slow. Clients of azimuth, with `async` and
with `quorum`, run beside ioredis's cluster client. The servers have the settings of the manual's sharding.md.

Needs root, and takes about three minutes. Not part of CI. It exits with 1 if a goal is missed. results.md gives the
method and the goals.

    /usr/bin/python3 tests/bench/shard_zones.py --azimuth build/release/azimuth [--rounds 3] [--record]
"""
import argparse
import itertools
import json
import math
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import time
from typing import Any, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "faults"), os.path.join(HERE, "..", "e2e")]

import harness  # noqa: E402
import node_modules  # noqa: E402
import results  # noqa: E402
from harness import Stage, wait_until  # noqa: E402
from manual_reader import MANUAL, blocks  # noqa: E402
from netns import PlacedRedis  # noqa: E402
from redis_cluster import ClusterNode, RedisCluster  # noqa: E402
from regions import Lines  # noqa: E402
from report import markdown_table  # noqa: E402
from sick_zone import CONGESTION, MEMBERS  # noqa: E402
from sick_zones import measure_all  # noqa: E402

# Shard N has its primary in MEMBERS[N]. The clients that are timed work in HEALTHY, beside the primary of shard 1.
SICK, HEALTHY = MEMBERS[:2]
LOST, CUT_OFF, SLOW = FAULTS = "lost", "cut off", "slow"
CONTROL, ASYNC, QUORUM = SYSTEMS = "cluster client", "azimuth, `async`", "azimuth, `quorum`"
PORTS = {ASYNC: 6380, QUORUM: 6381}
ROUND_TRIP_MS, SLOW_ROUND_TRIP_MS = 2, 200
CALM_S, FAULT_S, LAST_S, RETURN_S = 3, 20, 8, 22
PAUSE_S, QUORUM_PAUSE_S_MAX = 0.5, 8
# RedisCluster turns elections off. These options bring Redis's defaults back.
DEFAULTS = "--cluster-replica-no-failover no --cluster-replica-validity-factor 10"


class Figures(NamedTuple):
    """What one system's clients saw in one round."""
    sick_wait_s: float
    healthy_pauses: int
    healthy_wait_s: float
    lost_writes: int
    write_ms: float
    visit_ms: float


HEAD = ["zone", "client", "longest wait at its shard, s", "pauses at a healthy shard", "longest wait there, s",
        "acknowledged writes lost", "write, ms", "new connection, ms"]


def manual_settings() -> list[tuple[str, str]]:
    """Returns the settings for Redis that sharding.md gives, except those for logins and for the process."""
    text = blocks("sharding.md", "Prepare", "text")[0]
    limits = re.findall(r"(min-replicas-\S+) (\d+)", (MANUAL / "sharding.md").read_text())
    return re.findall(r"(?m)^((?:cluster|append|repl)\S+) (\S+)", text) + limits


class Server(PlacedRedis, ClusterNode):
    """A server of a Redis Cluster, in the network namespace of its zone."""


class ZonedCluster(RedisCluster):
    """Three shards with a copy in each zone, and an azimuth in each zone."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.lines = stage, Lines(MEMBERS, CONGESTION, between_zones=True)
        super().__init__("--protected-mode", "no", replicas=2)
        for node in self.nodes:
            node.options += DEFAULTS.split()
            for name, value in manual_settings():
                node.options += [f"--{name}", value]
        for name, value in [*re.findall(r"--(\S+) (\S+)", DEFAULTS), *manual_settings()]:
            if name != "cluster-enabled":
                self.everywhere("CONFIG", "SET", name, value)
        self.fronts = {zone: self.start_azimuth(zone) for zone in MEMBERS}
        for zone in MEMBERS:
            self.lines.shape(zone, ROUND_TRIP_MS)

    def new_node(self, shard: int, copy: int, _: str) -> Server:
        host = self.lines.hosts[MEMBERS[(shard + copy) % len(MEMBERS)]]
        return Server(host, self.options, None, host=host.address)

    def start_azimuth(self, zone: str) -> harness.Azimuth:
        nodes = ", ".join(f'{{address = "{node.endpoint}", zone = "{node.place.zone[0]}"}}' for node in self.nodes)
        file = pathlib.Path(harness.directory(), f"{zone}.toml")
        file.write_text(f'[node]\nzone = "{zone}"\n[shards]\nnodes = [{nodes}]\n'
                        f'[[listen]]\naddress = "127.0.0.1:{PORTS[ASYNC]}"\n'
                        f'[[listen]]\naddress = "127.0.0.1:{PORTS[QUORUM]}"\ndurability = "quorum"\n')
        with self.lines.hosts[zone].net.inside():
            front: harness.Azimuth = self.stage.azimuth(self, config=str(file))
        return front

    def suffer(self, fault: str) -> tuple[float, float]:
        """Plays the fault and the zone's return. Returns the times at which the fault began and ended."""
        began, servers = time.monotonic(), [node for node in self.nodes if node.place.zone[0] == SICK]
        self.lines.shape(SICK, SLOW_ROUND_TRIP_MS, loss=0 if fault == SLOW else 1)
        for process in [*servers, self.fronts[SICK]] if fault == LOST else []:
            process.kill()
        time.sleep(FAULT_S)
        ended = time.monotonic()
        self.lines.shape(SICK, ROUND_TRIP_MS)
        if fault == LOST:
            for server in servers:
                server.restart()
            self.start_azimuth(SICK)
        time.sleep(CALM_S if fault == SLOW else RETURN_S)
        return began, ended

    def members_of(self, key: str) -> set[int]:
        """Returns the numbers in the set `key` at the present primary of its shard."""
        def primaries() -> list[Server]:
            return [node for node in self.shard_of(key).nodes if node.info()["role"] == "master"]
        wait_until(lambda: len(primaries()) == 1, 30, "the shard has one primary")
        return set(map(int, primaries()[0].do("SMEMBERS", key)))


def writer_key(cluster: ZonedCluster, zone: str, system: str, shard: int) -> str:
    return str(cluster.key(shard, f"{zone}:{SYSTEMS.index(system)}:"))


def start_clients(cluster: ZonedCluster, zone: str) -> "subprocess.Popen[bytes]":
    seeds = [{"host": node.host, "port": node.port} for node in cluster.primaries]
    addresses = {CONTROL: seeds[1], **{system: {"host": "127.0.0.1", "port": port} for system, port in PORTS.items()}}
    writers = [{"name": (key := writer_key(cluster, zone, system, shard)), "key": key, "address": addresses[system],
                "seeds": seeds if system == CONTROL else None} for system in SYSTEMS for shard in range(3)]
    visitors = [{"name": system, "key": cluster.key(1), "address": addresses[system]} for system in SYSTEMS]
    plan = json.dumps({"writers": writers, "visitors": visitors if zone == HEALTHY else []})
    argv = ["node", os.path.join(HERE, "shard_zones.mjs"), node_modules.modules_directory(cluster.stage.options), plan]
    with cluster.lines.hosts[zone].net.inside():
        process: subprocess.Popen[bytes] = harness.spawn(argv, None, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert process.stdout and process.stdout.readline() == b"ready\n"
    return process


def measure(stage: Stage, fault: str) -> dict[str, Figures]:
    cluster = ZonedCluster(stage)
    zones = [SICK, HEALTHY] if fault == CUT_OFF else [HEALTHY]
    clients = [start_clients(cluster, zone) for zone in zones]
    time.sleep(CALM_S)
    began, ended = cluster.suffer(fault)
    stopped = time.monotonic()
    done = {name: rows for each in clients for name, rows in json.loads(each.communicate(timeout=60)[0]).items()}

    def waits(key: str) -> list[float]:
        times = [began, *(answered for _, answered, _ in done[key] if began < answered < stopped), stopped]
        return [later - earlier for earlier, later in itertools.pairwise(times)]

    def median_ms(name: str) -> float:
        times = [answered - sent for sent, answered, _ in done[name] if ended - LAST_S < sent < ended]
        return 1000 * statistics.median(times or [math.inf])

    def figures(system: str) -> Figures:
        sick, *healthy = (writer_key(cluster, HEALTHY, system, shard) for shard in range(3))
        keys = [writer_key(cluster, zone, system, shard) for zone in zones for shard in range(3)]
        pause_s = PAUSE_S + min(median_ms(healthy[0]) / 1000, PAUSE_S)  # A write's usual time is no pause.
        return Figures(max(waits(sick)), max(sum(wait > pause_s for wait in waits(key)) for key in healthy),
                       max(max(waits(key)) for key in healthy),
                       sum(len({number for *_, number in done[key]} - cluster.members_of(key)) for key in keys),
                       median_ms(healthy[0]), median_ms(system))
    return {system: figures(system) for system in SYSTEMS}


def cell(values: tuple[float, ...]) -> str:
    digits = 1 if isinstance(values[0], float) and max(values) < 100 else 0
    low, median, high = (f"{value:,.{digits}f}" for value in (min(values), statistics.median(values), max(values)))
    return median if low == high else f"{median} [{low}, {high}]"


def meets_goals(system: str, seen: Figures) -> bool:
    if system == QUORUM:
        return seen.healthy_pauses <= 1 and seen.healthy_wait_s <= QUORUM_PAUSE_S_MAX and not seen.lost_writes
    return system == CONTROL or not seen.healthy_pauses


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=3, help="how many clusters run side by side")
    parser.add_argument("--run", nargs=2, help=argparse.SUPPRESS)
    node_modules.add_options(parser)
    results.add_record_option(parser)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options = harness.parse_options(__doc__, add_options)
    if options.run:
        print(json.dumps(measure(Stage(options), options.run[0])))
        return
    if min(options.jobs, options.rounds) < 1:
        sys.exit("--jobs and --rounds must be at least 1")
    if why := node_modules.install(node_modules.modules_directory(options)):
        sys.exit(why)
    runs = [(fault, str(number)) for number in range(options.rounds) for fault in FAULTS]
    measured = measure_all(runs, options.jobs)
    if len(measured) < len(runs):
        sys.exit("a round has failed")
    rows: list[list[Any]] = [HEAD]
    missed = []
    for fault, system in itertools.product(FAULTS, SYSTEMS):
        rounds = [Figures(*measured[run][system]) for run in runs if run[0] == fault]
        rows.append([fault if system == CONTROL else "", system, *map(cell, zip(*rounds))])
        if not all(meets_goals(system, seen) for seen in rounds):
            missed.append(f"zone {fault} ({system})")
    verdict = f"**The goals were missed** in: {'; '.join(missed)}." if missed else "Every round met the goals."
    results.show(options, "shard_zones", f"{markdown_table(rows)}\n\n{verdict}")
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
