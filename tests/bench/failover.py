"""How long nobody can write when the primary goes: azimuth's four ways of losing it, and Redis Sentinel.

One writer asks without pause. A gap is the longest time between two acknowledged writes around the
event. Not part of CI: its numbers are the machine's.

    /usr/bin/python3 tests/bench/failover.py --azimuth build/release/azimuth [--rounds 50] [--lease-ms 300]

`--only switchover` runs the rows with that word. One of them has a crowd of blocked clients and subscribers.
`--before BINARY` adds a row for another release below each of azimuth's. The two take turns, except with the crowd.
"""
import collections
import contextlib
import copy
import os
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from harness import RedisServer, Stage, free_port, spawn, wait_until  # noqa: E402
from load import Loops, Repeater  # noqa: E402
from resp import Client, Closed  # noqa: E402
from shipped import SHIPPED  # noqa: E402

BEFORE = "... with the other release"
SENTINELS = 3
DOWN_AFTER_MS = 1000
CROWD, CHANNELS = 1000, 50  # so many clients block, and as many subscribe to one of the channels


class Asker(threading.Thread):
    """Writes one after another by connect(); keeps the times of acknowledgements, counts errors."""

    def __init__(self, connect):
        super().__init__(daemon=True)
        self.connect = connect
        self.over = threading.Event()
        self.times = []
        self.errors = 0

    def run(self):
        client, serial = None, 0
        while not self.over.is_set():
            try:
                client = client or self.connect()
                serial += 1
                if client.cmd("SET", "bench", serial) == "OK":
                    self.times.append(time.monotonic())
                    continue
            except (OSError, Closed):
                pass
            self.errors += 1
            if client:
                client.close()
            client = None
            time.sleep(0.001)
        if client:
            client.close()

    def goes_on(self, since, more=100):
        """Whether so many writes were acknowledged after `since`."""
        return len(self.times) > more and self.times[-more] > since

    def gap_ms(self, begin, end):
        times = [each for each in list(self.times) if begin - 0.5 <= each <= end]
        return max(b - a for a, b in zip(times, times[1:])) * 1000


def measure(asker, event):
    """Plays the event under load; the gap in ms once writes go on."""
    wait_until(lambda: asker.goes_on(0), what="writes")
    began = time.monotonic()
    event()
    happened = time.monotonic()
    wait_until(lambda: asker.goes_on(happened), 60, "writes after the event")
    return asker.gap_ms(began, time.monotonic())


def azimuth_round(cluster, event, elsewhere):
    """Returns the gap and the number of errors. event(cluster, primary) returns a function that undoes the event.
    `elsewhere`: the writer is not at the primary's node."""
    primary = cluster.wait_whole()
    node = next(each for each in cluster.nodes if (each is not primary) == elsewhere)
    asker = Asker(lambda: node.client(timeout=60))
    asker.start()
    back = []
    gap = measure(asker, lambda: back.append(event(cluster, primary)))
    asker.over.set()
    asker.join(60)
    back[0]()
    cluster.wait_whole()  # The recovery must not disturb another cluster's round.
    return gap, asker.errors


def azimuth_rounds(stages, rounds, event, elsewhere, text):
    """Returns the gaps and the number of errors for each stage. Each has a cluster, and the clusters take turns."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(Cluster(stage, text=text, **SHIPPED.cluster())) for stage in stages]
        played = [[azimuth_round(cluster, event, elsewhere) for cluster in clusters] for _ in range(rounds)]
    return [([gap for gap, _ in each], sum(errors for _, errors in each)) for each in zip(*played)]


def redis_killed(_, primary):
    primary.redis.kill()
    return primary.redis.restart


def node_killed(_, primary):
    primary.process.kill()
    primary.kill(redis=True)

    def back():
        primary.redis.restart()
        primary.start()

    return back


def machine_lost(_: Cluster, primary: ClusterNode) -> Callable[[], None]:
    """Unlike a killed process, a lost machine closes no connection."""
    primary.process.send_signal(signal.SIGSTOP)
    primary.redis.process.send_signal(signal.SIGSTOP)
    return lambda: node_killed(_, primary)()


def switched_over(_, primary):
    with primary.client() as client:
        assert client.cmd("AZIMUTH", "SWITCHOVER") == "OK"
    return lambda: None


class Crowd:
    """Blocked clients and subscribers, spread over all nodes. A message is published every millisecond."""

    def __init__(self, cluster: Cluster, primary: ClusterNode) -> None:
        self.blocked = [cluster.nodes[number % 3].client() for number in range(CROWD)]
        self.subscribers = [cluster.nodes[number % 3].client() for number in range(CROWD)]
        for number, (blocked, subscriber) in enumerate(zip(self.blocked, self.subscribers)):
            blocked.send("BLPOP", f"queue{number}", 600)
            assert subscriber.cmd("SUBSCRIBE", f"channel{number % CHANNELS}")[2] == 1
        wait_until(lambda: primary.redis_info("blocked_clients") == str(CROWD), what="all block")
        self.publisher = Repeater("the publisher", primary.client, self.publish, pause=0.001)

    def publish(self, client: Client) -> None:
        turn, channel = divmod(self.publisher.done, CHANNELS)
        assert isinstance(client.cmd("PUBLISH", f"channel{channel}", turn), int)

    def outcomes(self, primary: ClusterNode) -> collections.Counter[str]:
        """Gives each client something to end with, and closes it."""
        with primary.client() as client:
            client.pipeline(*[["RPUSH", f"queue{number}", "end"] for number in range(CROWD)],
                            *[["PUBLISH", f"channel{number}", "end"] for number in range(CHANNELS)])
            outcomes: collections.Counter[str] = collections.Counter()
            for number, (blocked, subscriber) in enumerate(zip(self.blocked, self.subscribers)):
                outcomes["blocked clients disconnected"] += texts_to_end(blocked) is None
                heard = texts_to_end(subscriber)
                published = len(range(number % CHANNELS, self.publisher.done, CHANNELS))
                outcomes["subscribers disconnected"] += heard is None
                outcomes["subscribers that missed a message, or got one twice"] += heard not in (
                    None, [b"%d" % turn for turn in range(published)])
            client.cmd("DEL", *[f"queue{number}" for number in range(CROWD)])
        return outcomes


def texts_to_end(client: Client) -> list[bytes] | None:
    """The elements or messages in front of "end"; None if the client is disconnected."""
    with client, contextlib.suppress(Closed):
        return list(iter(lambda: client.read()[-1], b"end"))
    return None


def crowded_rounds(stage: Stage, name: str, text: str) -> None:
    """Prints the row of a switchover with a crowd, and what became of the crowd."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    gaps, errors, rounds = [], 0, stage.options.rounds
    outcomes: collections.Counter[str] = collections.Counter()
    with Cluster(stage, text=text, **SHIPPED.cluster()) as cluster:
        for _ in range(rounds):
            primary = cluster.wait_whole()
            crowd = Crowd(cluster, primary)
            asker = Asker(next(each for each in cluster.nodes if each is not primary).client)
            asker.start()
            with Loops([crowd.publisher]) as loops:
                loops.progress(CHANNELS)
                # The gap includes what the crowd's arrival at the new primary costs the writer.
                gaps.append(measure(asker, lambda: (switched_over(cluster, primary), loops.progress(4 * CHANNELS))))
                loops.stop()
            asker.over.set()
            asker.join(60)
            errors += asker.errors
            outcomes.update(crowd.outcomes(cluster.wait_primary(but=primary)))
    report(name, (gaps, errors))
    for what, count in outcomes.items():
        print(f"    {what}: {count} of {rounds * CROWD}", flush=True)


class Sentinel:
    """Redis's own: a primary, two replicas, three sentinels."""

    def __init__(self):
        self.redis = [RedisServer(*SHIPPED.redis) for _ in range(3)]
        for replica in self.redis[1:]:
            with replica.connect() as client:
                assert client.cmd("REPLICAOF", "127.0.0.1", self.redis[0].port) == "OK"
        self.ports = [free_port() for _ in range(SENTINELS)]
        for port in self.ports:
            directory = tempfile.mkdtemp(prefix="sentinel-", dir=harness.directory())
            path = os.path.join(directory, "sentinel.conf")
            with open(path, "w") as file:
                file.write(f"port {port}\nbind 127.0.0.1\ndir {directory}\n"
                           f"sentinel monitor bench 127.0.0.1 {self.redis[0].port} 2\n"
                           f"sentinel down-after-milliseconds bench {DOWN_AFTER_MS}\n"
                           "sentinel failover-timeout bench 10000\n")
            with open(os.path.join(directory, "log"), "ab") as log:
                spawn(["redis-server", path, "--sentinel"], log, stdout=log)

    def primary_port(self):
        for port in self.ports:
            try:
                with Client(("127.0.0.1", port), 5) as client:
                    reply = client.cmd("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "bench")
                if isinstance(reply, list):
                    return int(reply[1])
            except (OSError, Closed):
                continue
        return None

    def primary(self):
        port = self.primary_port()
        return next(each for each in self.redis if each.port == port)

    def connect(self):
        port = self.primary_port()
        if port is None:
            raise OSError("no sentinel answers")
        return Client(("127.0.0.1", port), 60)

    def whole(self):
        """All sentinels know each other and two replicas that are in sync with one primary."""
        for port in self.ports:
            try:
                with Client(("127.0.0.1", port), 5) as client:
                    flat = client.cmd("SENTINEL", "MASTER", "bench")
            except (OSError, Closed):
                return False
            said = dict(zip(flat[::2], flat[1::2])) if isinstance(flat, list) else {}
            if (said.get(b"num-slaves"), said.get(b"num-other-sentinels"), said.get(b"flags")) != (
                    b"2", b"2", b"master"):
                return False
        with self.primary().connect() as client:
            role = client.cmd("ROLE")
        return role[0] == b"master" and len(role[2]) == 2


def sentinel_rounds(rounds):
    gaps, errors = [], 0
    group = Sentinel()
    for _ in range(rounds):
        wait_until(group.whole, 90, "a whole group of sentinels")
        asker = Asker(group.connect)
        asker.start()
        primary = group.primary()
        gaps.append(measure(asker, primary.kill))
        asker.over.set()
        asker.join(60)
        errors += asker.errors
        primary.restart()
    return gaps, errors


def percentile(values, part):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(part * len(ordered)))]


def report(name, measured):
    gaps, errors = measured
    print(f"{name:35} {len(gaps):4} {statistics.median(gaps):9.1f} {percentile(gaps, 0.99):9.1f} "
          f"{max(gaps):9.1f} {errors / len(gaps):9.1f}", flush=True)


def main():
    def add(parser):
        parser.add_argument("--rounds", type=int, default=50)
        parser.add_argument("--sentinel-rounds", type=int, default=0, help="0: as many")
        parser.add_argument("--lease-ms", type=int, default=0, help="cluster.lease_ms; 0: the default")
        parser.add_argument("--before", metavar="BINARY", help="another release, to compare with")

    options = harness.parse_options(__doc__, add)
    stages = [Stage(options)]
    if options.before:
        stages.append(copy.copy(stages[0]))
        stages[1].binary = options.before
    version = subprocess.run([options.azimuth, "--version"], capture_output=True, text=True).stdout.strip()
    text = f"lease_ms = {options.lease_ms}" if options.lease_ms else ""
    print(f"{version}, {text or 'default settings'}; write gap in ms, errors a round; "
          f"one writer without pause, {os.cpu_count()} cores")
    print(f"{'event':35} {'n':>4} {'median':>9} {'p99':>9} {'max':>9} {'errors':>9}")
    rows = [
        ("switchover, writer elsewhere", switched_over, True),
        ("switchover, writer at the primary", switched_over, False),
        ("redis killed, writer elsewhere", redis_killed, True),
        ("redis killed, writer at the primary", redis_killed, False),
        ("node killed, writer elsewhere", node_killed, True),
        ("machine lost, writer elsewhere", machine_lost, True),
    ]
    for name, event, elsewhere in rows:
        if any(word in name for word in options.only):
            for title, measured in zip((name, BEFORE), azimuth_rounds(stages, options.rounds, event, elsewhere, text)):
                report(title, measured)
    crowded = "switchover, crowd, writer elsewhere"
    if any(word in crowded for word in options.only):
        for title, stage in zip((crowded, BEFORE), stages):
            crowded_rounds(stage, title, text)
    if any(word in "sentinel" for word in options.only):
        report(f"sentinel, down-after {DOWN_AFTER_MS} ms",
               sentinel_rounds(options.sentinel_rounds or options.rounds))


if __name__ == "__main__":
    main()
