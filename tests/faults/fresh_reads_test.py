"""Tests I19: with `quorum`, a read shows every write that was acknowledged before the read began, at any node.

Three members and a sidecar each have a writer and a reader, and two more readers use REST. Meanwhile the primary is
switched over, and first a replica and then the primary is cut off, frozen and killed.
"""
# load: 48 s, 35 % of a core
# full: release --rounds 10
import argparse
import contextlib
import functools
import signal
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, NamedTuple

import regions
from harness import Stage, free_port, freeze, held, in_time, only_azimuth, promptly, wait_until
from load import REFUSED, Loops, Repeater
from netns import PlacedNode
from regions import Regions
from resp import Client, Closed, RespError
from rest import Rest

MEMBERS, SIDECAR = ("eu1", "eu2", "eu3"), "eu2s"
QUEUE_ITEMS = 30_000
PASSING_ERRORS = ("UNCERTAIN", *REFUSED)


class Counter(NamedTuple):
    """A number in Redis that each `write` raises. `after` takes the write's last reply, and gives the new number."""
    write: Sequence[Sequence[str]]
    read: Sequence[str]
    after: Callable[[Any], int] = int


COUNTERS = {
    "plain": Counter([["INCR", "plain"]], ["GET", "plain"]),
    "transaction": Counter([["MULTI"], ["INCR", "multi"], ["EXEC"]], ["GET", "multi"], lambda reply: int(reply[0])),
    "script": Counter([["EVAL", "return redis.call('INCR', KEYS[1])", "1", "script"]], ["GET", "script"]),
    "pop": Counter([["BLPOP", "queue", "0"]], ["LINDEX", "queue", "0"], lambda reply: int(reply[1]) + 1),
}
READS = [counter.read for counter in COUNTERS.values()]


def has_failed(reply: Any) -> bool:
    assert not isinstance(reply, RespError) or reply.startswith(PASSING_ERRORS), reply
    return isinstance(reply, RespError)


def read_by_resp(client: Client) -> list[Any]:
    return list(client.pipeline(*READS))


def read_by_rest(client: Rest) -> list[Any]:
    response = client.post("/pipeline", READS)
    if response is None:
        raise Closed()
    results = response[1] if response[0] == 200 else [response[1]]
    return [RespError(each["error"]) if "error" in each else each["result"] for each in results]


def connect_by_rest(node: PlacedNode, port: int) -> Any:
    with node.place.net.inside():
        return Rest(port, "app:pw")


class History(Loops):
    """The writers and readers. A writer notes its number after the reply, and a reader copies those notes before it
    sends. So the judge needs no clock, and a slow machine cannot make it wrong."""

    def __init__(self, cluster: Regions, rest_ports: dict[str, int]) -> None:
        self.acknowledged = dict.fromkeys(COUNTERS, 0)
        self.node_of: dict[Repeater, PlacedNode] = {}
        for node, name in zip(cluster.nodes, COUNTERS):
            connect = functools.partial(node.client, timeout=60)
            self.add(node, "writer", connect, functools.partial(self.write, name))
            self.add(node, "reader", connect, functools.partial(self.read, read_by_resp))
            if node.id in rest_ports:
                self.add(node, "REST reader", functools.partial(connect_by_rest, node, rest_ports[node.id]),
                         functools.partial(self.read, read_by_rest))
        super().__init__(self.node_of)

    def add(self, node: PlacedNode, role: str, connect: Callable[[], Any], play: Callable[[Any], bool]) -> None:
        self.node_of[Repeater(f"the {role} at {node.id}", connect, play, pause=0.03, reconnects=True)] = node

    def write(self, name: str, client: Client) -> bool:
        reply = client.pipeline(*COUNTERS[name].write)[-1]
        if has_failed(reply):
            return False
        self.acknowledged[name] = max(self.acknowledged[name], COUNTERS[name].after(reply))
        return True

    def read(self, ask: Callable[[Any], list[Any]], client: Any) -> bool:
        owed = self.acknowledged.copy()
        replies = ask(client)
        for (name, number), reply in zip(owed.items(), replies):
            held(has_failed(reply) or int(reply or 0) >= number,
                 f"I19: a read shows {reply!r}, although the {name} write of {number} was acknowledged")
        return not any(map(has_failed, replies))

    def go_on(self, but: Collection[PlacedNode] = ()) -> None:
        """Waits until each client, except those of the nodes in `but`, has succeeded some more times."""
        goals = {client: client.done + 6 for client, node in self.node_of.items() if node not in but}

        def reached() -> bool:
            self.trouble()
            return all(client.done >= goal for client, goal in goals.items())
        wait_until(reached, 60, "the clients go on")


@contextlib.contextmanager
def zone_cut_off(node: PlacedNode) -> Iterator[None]:
    node.cluster.cut_off(node.id)
    yield
    node.cluster.shape(node.id)


@contextlib.contextmanager
def node_frozen(node: PlacedNode) -> Iterator[None]:
    freeze(node.process)
    yield
    node.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def machine_killed(node: PlacedNode) -> Iterator[None]:
    node.kill()
    node.redis.kill()
    yield
    node.redis.restart()
    node.start()


def recover(cluster: Regions, history: History) -> PlacedNode:
    """Waits until every member's Redis answers reads, so that the next fault meets leases. Returns the primary."""
    history.go_on()
    cluster.wait_whole()
    for node, before in [(node, node.redis_info("cmdstat_lindex")) for node in cluster.members()]:
        def is_read() -> bool:
            history.trouble()
            return bool(node.redis_info("cmdstat_lindex") != before)
        wait_until(is_read, 60, f"the Redis of {node.id} answers reads")
    return cluster[cluster.wait_whole().id]


@only_azimuth
def i19_no_read_misses_an_acknowledged_write(stage: Stage) -> None:
    # After several faults a member could count as impaired, and would then get no lease for a long time.
    with Regions(stage, MEMBERS, sidecars=[SIDECAR], between_zones=True, listen='durability = "quorum"\n',
                 text="avoid_impaired = false\n", start=False) as cluster:
        rest_ports = {name: free_port() for name in ("eu2", SIDECAR)}
        for name, port in rest_ports.items():
            cluster[name].more_text = f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "rest"\n{cluster.listen}'
        cluster.up()
        cluster.set_user("app", "on >pw ~* +@all -@dangerous")
        cluster.write(cluster["eu1"], "plain", 0)
        with cluster["eu1"].redis.connect() as direct:
            assert direct.cmd("RPUSH", "queue", *range(QUEUE_ITEMS)) == QUEUE_ITEMS
        with History(cluster, rest_ports) as history:
            for _ in range(stage.options.rounds):
                recover(cluster, history)
                cluster.lead_by("eu3")
                for hits_primary in (False, True):
                    for fault in (zone_cut_off, node_frozen, machine_killed):
                        primary = recover(cluster, history)
                        victim = primary if hits_primary else cluster["eu2"]
                        with fault(victim):
                            history.go_on(but=[node for node in cluster.nodes if node.place.zone == victim.place.zone])
            recover(cluster, history)
            history.stop()


@only_azimuth
def a_slow_command_stops_no_read_at_a_replica(stage: Stage) -> None:
    with Regions(stage, MEMBERS, sidecars=[SIDECAR], between_zones=True, listen='durability = "quorum"\n') as cluster:
        primary, epoch = cluster["eu1"], cluster["eu1"].status()["epoch"]
        cluster.write(primary, "k", "v")
        with (primary.redis.connect() as script, primary.redis.connect() as admin,
              cluster["eu3"].client() as at_member, cluster[SIDECAR].client() as at_sidecar):
            def read() -> None:
                replies = [reader.cmd("GET", "k") for reader in (at_member, at_sidecar)]
                # A replica that is silent for kReplicaSilenceMsMax sends its reads to the busy primary.
                promptly(replies == [b"v", b"v"], f"the readers got {replies}")

            def is_read_at_replicas() -> bool:
                read()
                return all(cluster[name].redis_info("cmdstat_get") for name in ("eu2", "eu3"))

            def is_busy() -> bool:
                admin.send("PING")
                while admin.silent(0.02):
                    read()
                return str(admin.reply()).startswith("BUSY")

            # Redis is first silent for longer than reads.lag_ms_max, and then answers -BUSY.
            assert admin.cmd("CONFIG", "SET", "lua-time-limit", 2000) == "OK"
            wait_until(is_read_at_replicas, 30, "reads at the replicas")
            script.send("EVAL", "while true do end", 0)
            try:
                wait_until(is_busy, 30, "the primary is busy")
                for _ in range(200):
                    read()
                in_time(cluster["eu2"].status()["epoch"] == epoch, "the reads have waited for a failover")
            finally:
                admin.cmd("SCRIPT", "KILL")


@only_azimuth
def a_busy_primary_only_delays_reads_without_a_lease(stage: Stage) -> None:
    with Regions(stage, MEMBERS, sidecars=[SIDECAR], between_zones=True, listen='durability = "quorum"\n',
                 text="avoid_impaired = false\n") as cluster:
        primary = cluster.wait_whole().redis
        with primary.connect() as script, primary.connect() as admin, cluster[SIDECAR].client() as reader:
            assert admin.cmd("CONFIG", "SET", "lua-time-limit", 100) == "OK"
            wait_until(lambda: reader.cmd("GET", "k") is None and cluster["eu2"].redis_info("cmdstat_get"),
                       30, "a local read")
            cluster.shape("eu2", round_trip_ms=60, to="eu1")  # Each lease has ended when it arrives.
            script.send("EVAL", "while true do end", 0)
            wait_until(lambda: str(admin.cmd("PING")).startswith("BUSY"), 30, "the primary is busy")
            reader.send("GET", "k")
            reader.silent(0.3)  # time for the primary to refuse it; a failover may also answer it meanwhile
            admin.cmd("SCRIPT", "KILL")
            assert reader.read() is None


@only_azimuth
def every_member_warns_of_a_replica_that_is_too_far_for_a_lease(stage: Stage) -> None:
    with Regions(stage, MEMBERS, between_zones=True, listen='durability = "quorum"\n',
                 text="avoid_impaired = false\n") as cluster, cluster["eu2"].client() as reader:
        def warns_of_distance(node: PlacedNode) -> bool:
            assert reader.cmd("GET", "k") is None
            return any((each["name"], each["level"], each["subject"]) == ("no_read_lease", "warning", "eu2")
                       and "a lease covers 34 ms" in each["text"] for each in node.status().get("findings", []))

        cluster.shape("eu2", round_trip_ms=60)
        wait_until(lambda: all(map(warns_of_distance, cluster.nodes)), 60, "all members warn")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=1)


if __name__ == "__main__":
    regions.run(__doc__, add_options)
