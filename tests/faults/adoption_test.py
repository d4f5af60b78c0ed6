"""Tests starting azimuth next to Redis servers that an application is already writing to. No write may fail or be lost
(I13 in session/invariants.md)."""
# load: 45 s, 30 % of a core
# run: --rounds 1
# checks: release --rounds 1 --server redis-6.0 --only any_order replicas
# full: release --rounds 10
import argparse
import itertools
import subprocess
import threading
import time
from typing import Any, Callable

import netns
import redis.sentinel  # type: ignore[import]
from cluster import ClusterNode
from followed import NAME, Sentinel
from harness import Stage, only_azimuth, wait_until
from netns import Place, PlacedCluster, PlacedNode, PlacedRedis

OPEN = ("--bind", "0.0.0.0", "--protected-mode", "no", "--enable-debug-command", "local")


class Machine(PlacedNode):
    """A node whose Redis is configured as before azimuth's arrival: it accepts writes, and is open to other
    machines."""

    bootstrap: int | None
    seeds: list[str] | None

    def __init__(self, cluster: PlacedCluster, name: str, *options: str) -> None:
        self.place = Place(cluster.hub, len(cluster.places))
        cluster.places.append(self.place)
        ClusterNode.__init__(self, cluster, name, redis=PlacedRedis(self.place, *OPEN, *options))
        cluster.nodes.append(self)

    def write(self) -> None:
        super().write()
        with open(self.file) as file:
            text = file.read()
        with open(self.file, "w") as file:
            file.write(text.replace(f'"127.0.0.1:{self.listen_port}"', f'"0.0.0.0:{self.listen_port}"'))

    def founds_alone(self) -> None:
        self.bootstrap, self.seeds = 1, []

    def ask(self, *command: str) -> Any:
        with self.redis.connect() as client:
            return client.cmd(*command)

    def settings(self) -> dict[bytes, bytes]:
        words = self.ask("CONFIG", "GET", "*")
        return dict(zip(words[::2], words[1::2]))

    def says(self, words: str) -> bool:
        return words in str(self.status())

    def follow(self, primary: "Machine") -> None:
        assert self.ask("REPLICAOF", primary.place.address, str(primary.redis.port)) == "OK"
        wait_until(lambda: self.redis_info("master_link_status") == "up", what="a replica")

    def azimuth(self, *words: str) -> subprocess.CompletedProcess[str]:
        with self.place.net.inside():
            return subprocess.run([self.binary, *words, "--addr", f"127.0.0.1:{self.admin_port}"],
                                  capture_output=True, text=True, timeout=60, check=False)


class Application(threading.Thread):
    """A client on a machine of its own that appends 1, 2, 3, ... to a list. It records every error, so that no retry
    can hide a failed write."""

    def __init__(self, cluster: PlacedCluster, connect: Callable[[], Any]) -> None:
        super().__init__(daemon=True)
        self.place = Place(cluster.hub, len(cluster.places))
        cluster.places.append(self.place)
        self.connect = connect
        self.written = 0
        self.longest_s = 0.0
        self.errors: list[str] = []
        self.restarts, self.ends = threading.Event(), threading.Event()
        self.start()
        self.goes_on()

    def run(self) -> None:
        with self.place.net.inside():
            client = self.connect()
            while not self.ends.wait(0.002):
                if self.restarts.is_set():
                    client.connection_pool.disconnect()
                    client = self.connect()
                    self.restarts.clear()
                began = time.monotonic()
                try:
                    client.rpush("log", self.written + 1)
                    self.written += 1
                except redis.RedisError as error:
                    self.errors.append(repr(error))
                self.longest_s = max(self.longest_s, time.monotonic() - began)
            client.connection_pool.disconnect()

    def goes_on(self) -> None:
        goal = self.written + 50
        wait_until(lambda: self.errors or self.written >= goal, what="more writes")
        assert not self.errors, self.errors[:3]

    def has_lost_nothing(self, *machines: Machine) -> None:
        self.goes_on()
        self.ends.set()
        self.join(30)
        assert not self.errors, self.errors[:3]
        log = [str(number + 1).encode() for number in range(self.written)]
        for machine in machines:
            wait_until(lambda each=machine: each.ask("LRANGE", "log", "0", "-1") == log, what="every write")
        print(f"  {self.written} writes; the longest took {self.longest_s * 1000:.0f} ms")


def machines(cluster: PlacedCluster, *options: str) -> list[Machine]:
    cluster.bootstrap = 3
    return [Machine(cluster, name, *options) for name in ("a1", "b1", "c1")]


def writer_at(cluster: PlacedCluster, machine: Machine) -> Application:
    return Application(cluster, lambda: redis.Redis(machine.place.address, machine.redis.port))


def copies_taken(nodes: list[Machine]) -> list[int]:
    """Counts each node's full resyncs in its Redis log. INFO's sync_full will not do, because on Redis 6 it also counts
    azimuth's own replication connection."""
    return [node.redis.log().count(b"Full resync from") for node in nodes]


def start(machine: Machine) -> None:
    machine.start()
    wait_until(lambda: machine.events("redis_up"), what="it has seen its Redis")


@only_azimuth
def a_live_redis_is_elected_in_any_order_of_starting(stage: Stage) -> None:
    """Each string below is an order in which the nodes start. The string "b" is special: b founds a cluster alone, and
    then a and c join it."""
    for _, order in itertools.product(range(stage.options.rounds), ("bac", "abc", "acb", "b")):
        with PlacedCluster(stage, members=0) as cluster:
            nodes = dict(zip("abc", machines(cluster)))
            application = writer_at(cluster, nodes["b"])
            if order == "b":
                nodes["b"].founds_alone()
                start(nodes["b"])
                cluster.wait_primary()
            for name in "ac" if order == "b" else order:
                start(nodes[name])
                application.goes_on()
            assert cluster.wait_whole() is nodes["b"]
            wait_until(lambda live=nodes["b"]: len(live.status()["cluster"]["voters"]) == 3, what="three voters")
            application.has_lost_nothing(*nodes.values())


@only_azimuth
def a_node_that_stops_leaves_redis_as_it_was_unless_another_could_lead(stage: Stage) -> None:
    with PlacedCluster(stage, members=0) as cluster:
        live, *others = machines(cluster)
        application = writer_at(cluster, live)
        found = live.settings()
        start(live)
        application.goes_on()
        assert live.settings() == found
        live.end()
        assert live.settings() == found

        live.founds_alone()
        for _ in range(2):
            live.start()
            cluster.write(live, "through", "azimuth")
            live.end()
            application.goes_on()
        assert live.settings() == found
        application.has_lost_nothing(live)
        for end in (live.kill, live.end):
            live.start()
            cluster.write(live, "through", "azimuth")
            end()
        assert live.settings() == found

        for node in (live, *others):
            node.start()
        cluster.wait_whole()
        wait_until(lambda: len(live.status()["cluster"]["voters"]) == 3, what="three voters")
        for node in others:
            node.kill()
        live.end()
        assert live.ask("SET", "k", "v").startswith("NOREPLICAS")


@only_azimuth
def a_lone_voter_that_stops_keeps_a_backlog_that_the_operator_or_a_replica_wants(stage: Stage) -> None:
    def backlog_bytes() -> int:
        return int(live.settings()[b"repl-backlog-size"])

    def start_and_grow(beyond: int) -> None:
        live.start()
        cluster.write(live, "through", "azimuth")
        wait_until(lambda: backlog_bytes() > beyond, what="a larger backlog")

    with PlacedCluster(stage, members=0) as cluster:
        live, reader = (Machine(cluster, name, "--repl-backlog-size", "2000000") for name in ("a1", "b1"))
        live.founds_alone()
        start_and_grow(2_000_000)
        assert live.ask("CONFIG", "SET", "repl-backlog-size", "3000000") == "OK"
        wait_until(lambda: backlog_bytes() > 3_000_000, what="azimuth has seen that size")
        live.end()
        assert backlog_bytes() == 3_000_000

        start_and_grow(3_000_000)
        reader.voter, reader.bootstrap = False, 0
        reader.start()
        cluster.wait_whole()
        live.end()
        assert backlog_bytes() > 3_000_000


@only_azimuth
def a_primary_with_replicas_is_elected_without_a_copy(stage: Stage) -> None:
    """The primary already has a min-replicas-to-write that its operator has set."""
    for _ in range(stage.options.rounds):
        with PlacedCluster(stage, members=0) as cluster:
            first, live, last = nodes = machines(cluster, "--repl-diskless-sync-delay", "0")
            for replica in (first, last):
                replica.follow(live)
            assert live.ask("CONFIG", "SET", "min-replicas-to-write", "1") == "OK"
            wait_until(lambda each=live: each.ask("SET", "k", "v") == "OK", what="a replica that counts")
            application = writer_at(cluster, live)
            copies = copies_taken(nodes)
            first.founds_alone()
            start(first)
            wait_until(lambda each=first: each.says("start azimuth beside that primary"), what="the reason")
            first.end()
            first.bootstrap = first.seeds = None
            for node in nodes:
                start(node)
            assert cluster.wait_whole() is live
            application.has_lost_nothing(*nodes)
            assert copies_taken(nodes) == copies


@only_azimuth
def two_redises_that_take_writes_both_go_on(stage: Stage) -> None:
    with PlacedCluster(stage, members=0) as cluster:
        one, other, _ = nodes = machines(cluster)
        applications = [writer_at(cluster, one), writer_at(cluster, other)]
        for node in nodes:
            start(node)
        wait_until(lambda: one.says("a1 and b1 hold data of unknown origin"), what="the reason")
        for node in nodes:
            node.end()
        one.founds_alone()
        one.start()
        cluster.wait_primary()
        other.start()
        wait_until(lambda: other.events("stays_out"), what="it stays out")
        applications[0].has_lost_nothing(one)
        applications[1].has_lost_nothing(other)


@only_azimuth
def a_write_to_an_empty_redis_that_is_joining_is_refused_or_kept(stage: Stage) -> None:
    with PlacedCluster(stage, members=0) as cluster:
        first, joiner, _ = machines(cluster)
        first.founds_alone()
        first.start()
        cluster.wait_primary()
        joiner.start()
        wait_until(lambda: joiner.events("redis_keeps_nothing"), what="it has seen an empty Redis")
        if joiner.ask("SET", "mine", "1") == "OK":
            wait_until(lambda: joiner.events("stays_out"), what="it stays out")
            wait_until(lambda: joiner.ask("INCR", "mine") == 2, what="it takes writes")


def sentinels_for(nodes: list[Machine], primary: Machine) -> list[Sentinel]:
    sentinels = [Sentinel("--protected-mode", "no", host=node.place.address) for node in nodes]
    watched = argparse.Namespace(host=primary.place.address, port=primary.redis.port)
    for node, sentinel in zip(nodes, sentinels):
        with node.place.net.inside():
            sentinel.watch(watched, sentinels, 30000).start()
        node.more_text = (f'[[listen]]\naddress = "{node.place.address}:{sentinel.port}"\nprotocol = "sentinel"\n'
                          f'[sentinel]\nname = "{NAME}"')
    return sentinels


@only_azimuth
def azimuth_takes_the_places_of_the_sentinels(stage: Stage) -> None:
    """Each azimuth takes over the address of a Sentinel, so the application's configuration does not change. The
    application is restarted once, to end its direct connection to Redis."""
    for _ in range(stage.options.rounds):
        with PlacedCluster(stage, members=0) as cluster:
            first, live, last = nodes = machines(cluster, "--repl-diskless-sync-delay", "0")
            for replica in (first, last):
                replica.follow(live)
            sentinels = sentinels_for(nodes, live)
            try:
                replace_sentinels(cluster, nodes, sentinels)
            finally:
                for sentinel in sentinels:
                    sentinel.kill()


def replace_sentinels(cluster: PlacedCluster, nodes: list[Machine], sentinels: list[Sentinel]) -> None:
    first, live, _ = nodes
    listed = [(each.host, each.port) for each in sentinels]
    application = Application(cluster, lambda: redis.sentinel.Sentinel(listed).master_for(NAME))
    copies = copies_taken(nodes)
    live.founds_alone()
    for index in (1, 0, 2):
        sentinels[index].kill()
        start(nodes[index])
        assert cluster.wait_primary() is live
        if index == 1:
            wait_until(lambda: "Sentinels watch the Redis of b1" in live.azimuth("status").stdout, what="Sentinels")
    cluster.wait_whole()
    wait_until(lambda: not first.says("Sentinels watch"), what="no Sentinel")
    wait_until(lambda: application.place.address in live.status()["cluster"]["direct_clients"], what="the application")
    wait_until(lambda: first.says("straight to the Redis of b1"), what="word of it at another node")
    assert "warning: clients are connected straight" in first.azimuth("switchover", "--to", "nobody").stderr

    application.restarts.set()
    wait_until(lambda: not any(node.status()["cluster"]["bypass"] for node in nodes), what="nobody goes past azimuth")
    assert copies_taken(nodes) == copies
    cluster.lead_by("a1")
    application.has_lost_nothing(*nodes)


@only_azimuth
def a_replicaof_by_somebody_else_is_undone_and_named(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        assert not any(node.events("redis_repointed") for node in cluster.nodes)
        with replica.redis.connect() as client:
            assert client.cmd("REPLICAOF", "NO", "ONE") == "OK"
        wait_until(lambda: "somebody else has sent REPLICAOF NO ONE" in str(replica.status()), what="the reason")
        wait_until(lambda: replica.redis_role() == "slave", what="a replica again")


if __name__ == "__main__":
    netns.run(__doc__, lambda parser: parser.add_argument("--rounds", type=int, default=1))
