"""A soak test. Five members that run their own Redis and two nodes without one serve mixed traffic for `--minutes`.

The test keeps picking either a fault, which may disrupt ("upset") clients, or a chore such as a backup, which must not.
Throughout the run it checks that:

- every reply belongs to its request, its user and its database, and the right password is never refused;
- no session reads older data than it has already seen, no `quorum` write is lost, and no write is done twice (I3, I4
  and I6 in session/invariants.md);
- subscribers keep receiving messages, and caches get their invalidations;
- without a fault no client is upset, no process ends, and no election is held;
- after a fault the cluster heals by itself within a minute, and it ends with the same data and users everywhere;
- the two nodes that are never restarted leak no memory, file descriptors or threads.
"""
# load: 1 s, 25 % of a core
# run: --minutes 0
# full: release
import argparse
import collections
import json
import os
import pathlib
import re
import signal
import ssl
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import sessions
from consistency import Failover, check_sessions
from disks import owning_cluster
from visitors import USERS, Entrance, Visitors, password_of, preparation
from writers import Writers

import harness
import pki
from cluster_config import change, direct, setting_at, users_at
from harness import Skipped, Stage, free_port, held, in_time, memory_kib, only_azimuth, wait_until
from node import hang_up
from resp import TLS_PORTS, RespError

HEAL_SECONDS = 60
LOSSY_SECONDS = 1.0  # An `async` write may be lost if it was acknowledged within this time before a fault.
SAMPLES_MIN = 8
CAUSE = re.compile(r" level=(warn|error) | event=(switchover|hand_over|stepped_down|ballot|elected) ")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--calm", type=float, default=20, help="seconds between one fault or chore and the next")


class Usage(NamedTuple):
    memory_kib: float
    descriptors: float
    threads: float

    @staticmethod
    def of(pid: int) -> "Usage":
        return Usage(memory_kib(pid, "VmRSS"), len(os.listdir(f"/proc/{pid}/fd")), len(os.listdir(f"/proc/{pid}/task")))


def growth(samples: list[Usage]) -> str:
    """Describes any growth from the second quarter of the samples to the last, or returns "". The first quarter is left
    out because caches and pools are still filling."""
    quarter = len(samples) // 4
    early, late = (Usage._make(statistics.median(column) for column in zip(*part))
                   for part in (samples[quarter:2 * quarter], samples[-quarter:]))
    most = Usage(early.memory_kib + 16 * 1024, early.descriptors + 60, early.threads + 4)
    return f"{early} became {late}" if any(now > limit for now, limit in zip(late, most)) else ""


class Soak:
    """The cluster under test. Its methods inject the faults and perform the chores (routine administrative tasks)."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.random = stage, stage.random
        debug = ("--enable-debug-command", "yes") if harness.server_has((7, 0)) else ()
        self.cluster = owning_cluster(stage, 5, debug, start=False, sidecars=2, workers=2)
        self.nodes: list[Any] = self.cluster.nodes
        self.members: list[Any] = self.cluster.members()
        # These two nodes are never restarted, so that a leak has time to show in their resource usage.
        self.elders = [self.members[-1], self.nodes[-1]]
        self.authority = pki.Authority(harness.directory())
        self.identity = self.authority.issue()
        self.redis_kills = 0
        certificate = "\n".join(self.identity.listen_settings())
        for number, node in enumerate(self.nodes):
            node.zone, node.tls_port, node.rest_port = f"z{number % 3}", free_port(), free_port()
            TLS_PORTS[node.tls_port] = self.identity.client_context()
            node.peer_text = f'{certificate}\ntls_ca_file="{self.identity.ca}"'
            node.more_text = (f'[[listen]]\naddress = "127.0.0.1:{node.tls_port}"\n{certificate}\n'
                              f'[[listen]]\naddress = "127.0.0.1:{node.rest_port}"\nprotocol = "rest"\n'
                              "[slowlog]\nthreshold_us = 10000")

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        app = f"ACL SETUSER app on >{password_of('app')} ~list* ~k* +@all -@dangerous +info".split()
        with self.heal().client() as client:
            for command in [app, *preparation()]:
                assert not isinstance(reply := client.cmd(*command), RespError), (command[:3], reply)

    def heal(self) -> Any:
        """Waits until all nodes are ready, and all members in sync and voting. Returns the primary."""
        def lacks() -> str:
            ended = {node.id: node.log()[-2000:] for node in self.nodes if not node.runs()}
            held(not ended, f"ended by itself: {ended}")
            for node in self.nodes:
                code, why = node.get("/readyz/synced" if node.member else "/readyz")
                if code != 200:
                    return f"{node.id}: {why}"
            voters = self.cluster.wait_primary().status()["cluster"]["voters"]
            return "" if len(voters) == len(self.members) else f"only {voters} vote"
        self.cluster.wait_whole(HEAL_SECONDS)
        try:
            wait_until(lambda: not lacks(), HEAL_SECONDS, "the cluster heals by itself")
        except harness.Late as late:
            late.add_note(lacks())
            raise
        return self.cluster.wait_whole(HEAL_SECONDS)

    def count(self, event: str) -> int:
        return sum(len(node.events(event)) for node in self.nodes)

    def causes_since(self, sizes: list[int]) -> list[str]:
        """Returns the warnings and the steps of elections that the nodes have logged since their logs had `sizes`."""
        lines = (f"  {line} ({node.id})" for node, size in zip(self.nodes, sizes)
                 for line in node.log()[size:].splitlines())
        return sorted(filter(CAUSE.search, lines))

    def victim(self, among: list[Any]) -> Any:
        primary = self.cluster.wait_primary()
        node = primary if primary in among and self.random.random() < 0.5 else self.random.choice(among)
        print(f"           of {node.id}{', the primary' if node is primary else ''}", flush=True)
        return node

    def let_it_last(self) -> None:
        # This is the duration of the fault. It may be shorter or longer than the primary's lease, and than the time for
        # which a command may wait for a primary (`hold_timeout_ms`).
        time.sleep(self.random.uniform(0.5, 7))

    def run_tool(self, node: Any, *words: str) -> None:
        done = subprocess.run([self.stage.binary, *words, "--config", node.file], capture_output=True, text=True,
                              timeout=120)
        assert done.returncode == 0, done

    # --- faults

    def restart(self, end: Callable[[Any], None]) -> None:
        end(node := self.victim([each for each in self.nodes if each not in self.elders]))
        self.let_it_last()
        node.start()

    def kill_a_node(self) -> None:
        self.restart(lambda node: node.kill())

    def stop_a_node(self) -> None:
        self.restart(lambda node: node.end())

    def freeze(self, pid: int) -> None:
        os.kill(pid, signal.SIGSTOP)
        self.let_it_last()
        os.kill(pid, signal.SIGCONT)

    def freeze_a_node(self) -> None:
        self.freeze(self.victim(self.nodes).process.pid)

    def freeze_a_redis(self) -> None:
        self.freeze(self.victim(self.members).redis.pid())

    def kill_a_redis(self) -> None:
        redis = self.victim(self.members).redis
        redis.kill()
        self.redis_kills += 1
        wait_until(redis.pid, HEAL_SECONDS, "another Redis")

    def switch_over(self) -> None:
        primary = self.cluster.wait_primary()
        successor = self.random.choice([node for node in self.members if node is not primary])
        self.cluster.switch_over(self.random.choice(self.members), successor.id)

    def remove_and_add_a_member(self) -> None:
        node = self.victim(self.members)
        asked = self.random.choice([each for each in self.members if each is not node])
        self.run_tool(asked, "member", "remove", node.id)
        self.let_it_last()
        self.run_tool(asked, "member", "add", node.id)

    # --- chores

    def change_users(self) -> None:
        guest, node = f"guest{self.random.getrandbits(32)}", self.random.choice(self.nodes)
        change(node, f"ACL SETUSER {guest} on >secret +get")
        change(node, f"ACL SETUSER {self.random.choice(USERS)} ~{guest}:*")
        wait_until(lambda: all(guest in users_at(each) for each in self.members), what=f"{guest} is everywhere")

    def change_a_setting(self) -> None:
        value = str(self.random.randrange(100, 1000))
        change(self.random.choice(self.nodes), f"CONFIG SET slowlog-max-len {value}")
        wait_until(lambda: all(setting_at(each, "slowlog-max-len") == value for each in self.members),
                   what="the setting is everywhere")

    def back_up(self) -> None:
        node = self.random.choice(self.members)
        self.run_tool(node, "backup", os.path.join(node.dir, "backup.rdb"))

    def reload(self) -> None:
        for node in self.nodes:
            node.more_text = re.sub(r"\d+$", lambda last: str(int(last[0]) + 1), node.more_text)
            node.write()
            before = len(node.events("setting_changed"))
            hang_up(node.process, lambda: len(node.events("setting_changed")) > before, "a changed setting")

    def renew_the_certificate(self) -> None:
        wanted = ssl.PEM_cert_to_DER_cert(pathlib.Path(self.authority.issue().cert).read_text())

        def serves_it(node: Any) -> bool:
            return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", node.tls_port))) == wanted
        wait_until(lambda: all(map(serves_it, self.nodes)), what="all serve the new certificate")


FAULTS = [Soak.kill_a_node, Soak.stop_a_node, Soak.freeze_a_node, Soak.freeze_a_redis, Soak.kill_a_redis,
          Soak.switch_over, Soak.remove_and_add_a_member]
CHORES = [Soak.change_users, Soak.change_a_setting, Soak.back_up, Soak.reload, Soak.renew_the_certificate]


class Run:
    """The clients of a soak test, and the records of what happened to them."""

    def __init__(self, soak: Soak) -> None:
        self.soak, self.began = soak, time.monotonic()
        entrances = [Entrance(node.name, node.listen_port, "app") for node in soak.nodes]
        self.writers = Writers(soak.stage, entrances, len(entrances))
        for writer in self.writers.clients:
            writer.pause = 0.25
        self.sessions = sessions.Load(soak.stage, entrances, pace_s=0.1)
        self.visitors = Visitors(soak.nodes, soak.random)
        self.loads = (self.writers, self.sessions, self.visitors)
        self.faults: list[Failover] = []
        self.samples: dict[str, list[Usage]] = {node.id: [] for node in soak.elders}
        # These lists describe the disruptions that happened without an injected fault. If the primary lost its lease at
        # the time, which points to a stall of the machine, the entry goes to `after_stalls`. Otherwise it goes to
        # `uncaused`.
        self.uncaused: list[str] = []
        self.after_stalls: list[str] = []

    def settle(self) -> Any:
        """Waits until the cluster has healed and each client has made progress since. Returns the primary."""
        self.soak.heal()
        for load in self.loads:
            load.progress(2, HEAL_SECONDS)
        return self.soak.heal()

    def upsets(self) -> collections.Counter[str]:
        """Counts client disruptions and elections. Session clients are left out, because they may notice a closed
        connection only long after the fault."""
        epoch = self.soak.cluster.wait_primary().status()["epoch"]
        return self.visitors.upsets() + self.writers.errors() + collections.Counter(elections=epoch)

    def stay_calm(self, chore: Callable[[Soak], None] | None) -> None:
        began, before, leases_lost = time.monotonic(), self.upsets(), self.soak.count("lease_lost")
        log_sizes = [len(node.log()) for node in self.soak.nodes]
        if chore:
            chore(self.soak)
        until = time.monotonic() + self.soak.stage.options.calm
        while time.monotonic() < until:
            self.writers.progress(1)
            self.visitors.trouble()
        primary = self.settle()
        stalled = self.soak.count("lease_lost") > leases_lost
        if stalled:
            self.faults.append(Failover(began, time.monotonic()))
        if upsets := self.upsets() - before:
            said = f"at {began - self.began:.0f} s, in {chore.__name__ if chore else 'a calm'}: {dict(upsets)}"
            (self.after_stalls if stalled else self.uncaused).extend([said, *self.soak.causes_since(log_sizes)])
        for node in self.soak.elders:
            # Take no sample while the node is the primary. It then holds connections for all other nodes, which would
            # look like a leak.
            if node is not primary:
                self.samples[node.id].append(Usage.of(node.process.pid))

    def play(self, minutes: float) -> None:
        self.settle()
        deck: list[Callable[[Soak], None]] = []
        while (began := time.monotonic()) < self.began + 60 * minutes:
            deck = deck or self.soak.random.sample(FAULTS + CHORES, len(FAULTS + CHORES))
            thing = deck.pop()
            print(f"       {began - self.began:4.0f} s: {thing.__name__}", flush=True)
            if thing in FAULTS:
                thing(self.soak)
                self.settle()
                self.faults.append(Failover(began, time.monotonic()))
            self.stay_calm(thing if thing in CHORES else None)
        for load in self.loads:
            load.stop()

    def close(self) -> None:
        for load in self.loads:
            load.__exit__()

    def check_data(self) -> None:
        soak, primary = self.soak, self.soak.heal()
        soak.cluster.wait_same_data()
        lost = self.writers.audit(primary.redis, [(each.began - LOSSY_SECONDS, each.ended) for each in self.faults])
        verdict = check_sessions(self.sessions.history(), self.faults)
        print(f"       writers: {self.writers.summary()}; {lost} async writes lost\n       sessions: {verdict}\n"
              f"       visitors: {self.visitors.summary()}", flush=True)
        held(not verdict.violations, verdict)
        held(not (keys := direct(primary, "KEYS *:never")), f"an unfinished request ran: {keys}")
        views = {json.dumps([users_at(node), setting_at(node, "slowlog-max-len")]) for node in soak.members}
        held(len(views) == 1, f"I12: users or settings differ: {views}")
        wait_until(lambda: primary.redis_info("blocked_clients") == "0", what="nobody is left blocked at Redis")

    def check_nodes(self) -> None:
        log = "".join(node.log() for node in self.soak.nodes)
        rate = log.count("\n") / len(self.soak.nodes) / (time.monotonic() - self.began) * 60
        loud = collections.Counter(re.findall(r"level=(?:warn|error) event=(\w+)", log))
        print(f"       log: {rate:.0f} lines a minute at each node; warnings and errors: {dict(loud.most_common())}")
        held(self.soak.count("redis_ended") == self.soak.redis_kills, "a Redis has ended by itself")
        for name, samples in self.samples.items():
            judged = len(samples) >= SAMPLES_MIN
            print(f"       {name}: from {samples[:1]} to {samples[-1:]}{'' if judged else ', too few to judge'}")
            held(not (grown := judged and growth(samples)), f"{name} has grown: {grown}")
        held(not self.uncaused, "without a fault:\n" + "\n".join(self.uncaused))
        in_time(not self.after_stalls, "after a lease was lost without a fault:\n" + "\n".join(self.after_stalls))


@only_azimuth
def a_leak_is_told_from_warming_up_and_from_a_peak(_: Stage) -> None:
    usual = Usage(25_000, 50, 4)
    assert not growth([Usage(5_000, 10, 3)] * 4 + [usual] * 11 + [Usage(900_000, 900, 9)])
    for leak in (Usage(5_000, 0, 0), Usage(0, 10, 0), Usage(0, 0, 1)):
        assert growth([Usage(*(start + turn * step for start, step in zip(usual, leak))) for turn in range(16)]), leak


@only_azimuth
def a_cluster_stays_right_through_faults_and_chores(stage: Stage) -> None:
    if not stage.options.minutes:
        raise Skipped("it takes half an hour: tests/run.sh full -R soak")
    soak = Soak(stage)
    with soak.cluster:
        soak.start()
        run = Run(soak)
        try:
            run.play(stage.options.minutes)
        finally:
            run.close()
        run.check_data()
        run.check_nodes()
        for node in reversed(soak.nodes):
            node.end()


if __name__ == "__main__":
    harness.run(__doc__, add_options)
