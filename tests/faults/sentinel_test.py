"""Tests that azimuth follows the failovers of three Redis servers with three Sentinels, under load. A second test moves
the primary's host name to another server.

`--rounds N` runs N kills, N planned failovers and N/2 partitions. `--compare` also runs redis-py's own Sentinel client,
waits for Sentinel to demote the old primary, and prints the figures for tests/bench/results.md.
"""
# load: 35 s, 25 % of a core
import contextlib
import datetime
import re
import statistics
import threading
import time

import netns
import redis.sentinel
from followed import NAME, QUICK_SYNC, Follower, ask, replicate, wait_in_sync
from harness import held, only_azimuth, wait_until
from netns import Place
from resp import Closed
from watched import OPEN, Watched


class Counter(threading.Thread):
    """A client that keeps incrementing a counter and reading it back. `connect()` must return a function that runs a
    command."""

    def __init__(self, key, connect):
        super().__init__(daemon=True)
        self.key, self.connect = key, connect
        # The acknowledged writes that have survived, and those that a failover has undone. Each entry holds the
        # counter's value and the time of the reply.
        self.kept, self.lost = [], []
        self.cuts, self.errors, self.stale = [], [], []
        self.over = threading.Event()
        self.start()

    def run(self):
        while not self.over.wait(0.005):
            try:
                self.session(self.connect())
            except (OSError, Closed, redis.RedisError):
                self.cuts.append(time.time())

    def session(self, call):
        seen = 0
        while not self.over.wait(0.005):
            for command in ("INCR", "GET"):
                reply = call(command, self.key)
                if isinstance(reply, str):
                    self.errors.append(reply)
                    continue
                value = int(reply or 0)
                if value < seen + (command == "INCR"):
                    self.stale.append((command, value, seen))
                seen = value
                if command == "INCR":
                    while self.kept and self.kept[-1][0] >= value:
                        self.lost.append(self.kept.pop())
                    self.kept.append((value, time.time()))

    def wait_at(self, server):
        def value():
            with contextlib.suppress(OSError, Closed):
                return int(ask(server, "GET", self.key) or 0)
            return 0
        before = wait_until(value, 90, "a counter")
        wait_until(lambda: value() > before + 20, 90, "writes at the primary")

    def figures(self, began, promoted):
        """Returns the milliseconds from the promotion to the first surviving write, the number of lost writes, and the
        number of disconnects."""
        return (1000 * (min(at for _, at in self.kept if at > promoted) - promoted),
                sum(at > began for _, at in self.lost), sum(at > began for at in self.cuts))


def promoted_at(server):
    stamp = re.findall(rb":M (\d+ \w+ \d+ [\d:.]+) \* (?:MASTER|PRIMARY) MODE enabled", server.log())[-1]
    return datetime.datetime.strptime(stamp.decode(), "%d %b %Y %H:%M:%S.%f").timestamp()


def play(watched, fault, counters, direct):
    """Causes one failover with `fault`. Returns the Unix times at which the fault began and at which the new primary
    was promoted."""
    old = wait_until(watched.settled, 120, "a group at rest")
    for each in counters + direct:
        each.wait_at(old)
    began = time.time()
    with fault(old):
        new = wait_until(lambda: watched.named(without=old), 120, "Sentinel's failover")
        for each in counters:
            each.wait_at(new)
    for each in direct:
        each.wait_at(new)
    # Demote the old primary now, to save the ten seconds that Sentinel would take. It is fine if the server does not
    # answer.
    with contextlib.suppress(OSError, Closed):
        ask(old, "REPLICAOF", new.host, new.port)
    return began, promoted_at(new)


def print_figures(figures):
    print("fault, client, rounds; median/worst of: ms after the promotion, writes lost, connections cut")
    for (fault, client), rows in figures.items():
        print(fault, client, len(rows), *(f"{statistics.median(each):.0f}/{max(each):.0f}" for each in zip(*rows)))


@only_azimuth
def no_stale_read_and_no_error_while_sentinel_fails_over(stage):
    hub, rounds = netns.new_hub(), stage.options.rounds
    with Place(hub, 3).net.inside():
        watched = Watched(stage, hub)
        # `hold_ms` limits how long azimuth lets a command wait for a primary. As the manual advises, it is longer than
        # a Sentinel failover, even if the Sentinels have to vote twice.
        node = Follower(stage, sentinels=watched.sentinels, near=watched.servers[1:], hold_ms=60000)
        counters = [Counter(f"n{index}", lambda: node.client(timeout=90).cmd) for index in range(3)]
        library = redis.sentinel.Sentinel([each.address for each in watched.sentinels], socket_timeout=0.5)
        direct = [Counter("direct", lambda: library.master_for(NAME).execute_command)] if stage.options.compare else []
        splits = ([watched.partition, watched.unplugged] * rounds)[:(rounds + 1) // 2]
        figures = {}
        try:
            for fault in [watched.kill, watched.planned] * rounds + splits:
                times = play(watched, fault, counters, direct)
                for name, some in (("azimuth", counters), ("redis-py", direct)) if direct else ():
                    worst = [max(each) for each in zip(*(counter.figures(*times) for counter in some))]
                    figures.setdefault((fault.__name__, name), []).append(worst)
        finally:
            for each in counters + direct:
                each.over.set()
        for each in counters:
            held(not each.stale, f"a session went back and was not told: {each.stale[:5]}")
            assert not each.errors, each.errors[:5]
        reads = node.status()["counters"]["reads"]
        assert reads.get("read-region"), reads
        if direct:
            print_figures(figures)
            print("reads:", reads)


@only_azimuth
def a_name_moves_while_the_old_primary_still_answers(stage):
    with netns.Namespace().inside(), netns.own_hosts_file() as point_at:
        a = stage.redis(*OPEN, *QUICK_SYNC, host="127.0.0.2")
        b = stage.redis(*OPEN, host="127.0.0.3", start=False)
        b.port = a.port
        replicate(a, b.start())
        point_at(a.host)
        node = Follower(stage, [f"primary.test:{a.port}"])
        client = node.session()
        assert client.cmd("SET", "k", "v") == "OK"
        wait_in_sync(a, b)
        ask(b, "REPLICAOF", "NO", "ONE")
        point_at(b.host)
        wait_until(lambda: node.status()["epoch"] == 2 and node.status()["ready"], what="the name's new address")
        assert client.cmd("APPEND", "k", "w") == 2 and ask(b, "GET", "k") == b"vw"
        point_at(a.host)  # Point the name at the old primary again, as an outdated DNS server would.
        node.wait_not_ready("has been replaced")


def options(parser):
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--compare", action="store_true")


if __name__ == "__main__":
    netns.run(__doc__, options)
