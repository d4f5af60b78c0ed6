"""Tests that a failover harms applications no more with azimuth than with Redis and Sentinel (I20 in
session/invariants.md).

The applications of small_applications.py play the same story on both systems. The primary acknowledges writes that
reach no replica, is cut off or crashes, is replaced, and returns with those writes. Azimuth has its default settings.
"""
# load: 40 s, 15 % of a core
# checks: release
import contextlib
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import netns
from disks import UNBUFFERED_AOF, wait_appending, wait_checkpointed
from netns import Place, PlacedCluster, PlacedNode, PlacedRedis, ip
from small_applications import APPLICATIONS, COST_OF_THE_LOSS, Application, Breach
from splits import losers_of, wait_settled
from watched import Watched

from followed import ask, info, wait_in_sync
from harness import Stage, held, in_time, needs, only_azimuth, staged, wait_until
from load import DISCONNECTED, REFUSED, reply_or_disconnect
from resp import Client, RespError

# The servers of both systems write each command to their AOF before they reply, so a crash keeps the last writes.
REDIS_OPTIONS = (*UNBUFFERED_AOF, "--enable-debug-command", "yes")


class System:
    """Three machines with a Redis each, and a fourth for the applications. A machine is named by its Redis."""

    servers: list[PlacedRedis]

    def connect(self) -> Client:
        """Connects from the applications' machine."""
        raise NotImplementedError

    def wait_whole(self) -> PlacedRedis:
        """Waits until all servers follow one primary and have its writes. Returns that primary."""
        raise NotImplementedError

    def wait_successor(self, old: PlacedRedis) -> PlacedRedis:
        """Waits until the applications are led to another primary than `old`. Returns that primary."""
        raise NotImplementedError

    def crash(self, server: PlacedRedis) -> None:
        """Kills all processes of the machine."""
        raise NotImplementedError

    def boot(self, server: PlacedRedis) -> None:
        raise NotImplementedError

    def others(self, server: PlacedRedis) -> list[PlacedRedis]:
        return [each for each in self.servers if each is not server]


class WithSentinel(System):
    """The applications ask the Sentinels for the primary, and connect to it."""

    def __init__(self, watched: Watched) -> None:
        self.watched, self.servers = watched, watched.servers
        self.primary = self.servers[0]

    def connect(self) -> Client:
        return Client(self.primary.address)

    def wait_whole(self) -> PlacedRedis:
        self.primary = wait_until(self.watched.settled, 120, "the Sentinels agree on a primary with two replicas")
        wait_in_sync(self.primary, *self.others(self.primary))
        for server in self.servers:
            wait_until(lambda: info(server, "persistence").get("aof_rewrite_in_progress") == "0", 60, "a whole AOF")
        return self.primary

    def wait_successor(self, old: PlacedRedis) -> PlacedRedis:
        self.primary = wait_until(lambda: self.watched.named(without=old), 120, "Sentinel's failover")
        return self.primary

    def crash(self, server: PlacedRedis) -> None:
        self.watched.sentinels[self.servers.index(server)].kill()
        server.kill()

    def boot(self, server: PlacedRedis) -> None:
        server.restart()
        with server.place.net.inside():
            self.watched.sentinels[self.servers.index(server)].restart()


class WithAzimuth(System):
    """The applications stay at one node, a sidecar on their machine."""

    def __init__(self, cluster: PlacedCluster) -> None:
        self.cluster = cluster
        self.nodes: dict[PlacedRedis, PlacedNode] = {node.redis: node for node in cluster.members()}
        self.servers = list(self.nodes)
        self.sidecar = cluster.add("s1", member=False).start()

    def connect(self) -> Client:
        return self.sidecar.client()

    def wait_whole(self) -> PlacedRedis:
        primary = wait_settled(self.cluster)
        wait_appending(self.cluster.members())
        wait_checkpointed(self.cluster.members(), primary)
        return primary.redis

    def wait_successor(self, old: PlacedRedis) -> PlacedRedis:
        among = [self.sidecar, *(self.nodes[server] for server in self.others(old))]
        return self.cluster.wait_primary(but=self.nodes[old], among=among, seconds=60).redis

    def crash(self, server: PlacedRedis) -> None:
        self.nodes[server].kill()
        server.kill()

    def boot(self, server: PlacedRedis) -> None:
        server.restart()
        self.nodes[server].start()


@contextlib.contextmanager
def sentinel(stage: Stage) -> Iterator[WithSentinel]:
    hub = netns.new_hub()
    with Place(hub, 3).net.inside():
        yield WithSentinel(Watched(stage, hub, *REDIS_OPTIONS))


@contextlib.contextmanager
def azimuth(stage: Stage, settings: str = "") -> Iterator[WithAzimuth]:
    with PlacedCluster(stage, redis=REDIS_OPTIONS, text=settings) as cluster:
        yield WithAzimuth(cluster)


# --- the faults ----------------------------------------------------------------------------------

Fault = Callable[[System, PlacedRedis], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def without_replicas(system: System, primary: PlacedRedis) -> Iterator[None]:
    """Drops all that the primary's machine sends to the other servers. The applications still reach it."""
    def routes(verb: str) -> None:
        with primary.place.net.inside():
            for server in system.others(primary):
                ip("route", verb, "blackhole", f"{server.place.address}/32")
    routes("add")
    yield
    routes("del")


@contextlib.contextmanager
def cut(_: System, server: PlacedRedis) -> Iterator[None]:
    server.place.unplug()
    yield
    with server.place.hub.inside():
        ip("link", "set", server.place.cable, "up")


@contextlib.contextmanager
def crash(system: System, server: PlacedRedis) -> Iterator[None]:
    """The cable is pulled too, because a machine without power does not close its connections."""
    with cut(system, server):
        system.crash(server)
        yield
        system.boot(server)


# --- the story -----------------------------------------------------------------------------------


class Cast:
    """The applications, which share one connection in each act."""

    client: Client

    def __init__(self, system: System) -> None:
        self.system = system
        self.applications = [application(self.call) for application in APPLICATIONS]

    def call(self, *command: object) -> Any:
        reply = reply_or_disconnect(self.client, *command)
        # The story needs every command to run, which a stall of the machine can prevent on either system.
        in_time(not str(reply).startswith((DISCONNECTED, *REFUSED)), (command, reply))
        assert not isinstance(reply, RespError), (command, reply)
        return reply.decode() if isinstance(reply, bytes) else reply

    def act(self, part: Callable[[Application], Any]) -> list[Any]:
        with self.system.connect() as self.client:
            return [part(application) for application in self.applications]


def data_of(server: PlacedRedis) -> dict[str, str]:
    """Returns a digest of each key in the applications' database."""
    keys = ask(server, "KEYS", "*")
    return dict(zip(map(bytes.decode, keys), ask(server, "DEBUG", "DIGEST-VALUE", *keys)))


def differences(one: dict[str, str], other: dict[str, str]) -> set[str]:
    return {key for key, _ in one.items() ^ other.items()}


class Outcome(NamedTuple):
    former_primary: PlacedRedis
    lost: set[str]  # the keys that the former primary wrote in its last moment
    came_back: set[str]  # the keys that its return changed
    breaches: set[Breach]


def play(system: System, fault: Fault) -> Outcome:
    cast = Cast(system)
    system.wait_whole()
    cast.act(lambda application: application.before_the_fault())
    old = system.wait_whole()
    replicated = data_of(old)

    with without_replicas(system, old):
        cast.act(lambda application: application.in_the_last_moment())
        unreplicated = data_of(old)
        staged(unreplicated != replicated, "the primary was replaced before its last writes")
        with fault(system, old):
            new = system.wait_successor(old)
            staged(data_of(new) == replicated, "the new primary does not hold exactly the first act")
            cast.act(lambda application: application.after_the_failover())
            before_the_return = data_of(new)
        staged(data_of(old) == unreplicated, "the former primary returns without its last writes")

    staged(system.wait_whole() is new, "the primary has moved again")
    held(data_of(old) == data_of(new), "the former primary follows, but holds other data")
    came_back = differences(before_the_return, data_of(new))
    cast.act(lambda application: application.after_the_return())
    return Outcome(old, differences(replicated, unreplicated), came_back, set().union(*cast.act(Application.breaches)))


def listed(breaches: set[Breach]) -> str:
    return "".join(f"\n    {breach}" for breach in sorted(breaches))


def compare(stage: Stage, fault: Fault) -> None:
    with azimuth(stage) as system:
        ours = play(system, fault)
        set_aside = {(line["key"], line["reason"]) for line in losers_of(system.nodes[ours.former_primary])}
    with sentinel(stage) as plain:
        theirs = play(plain, fault)

    assert theirs.breaches == COST_OF_THE_LOSS and not theirs.came_back, f"the story is wrong: {theirs}"
    worse = ours.breaches - theirs.breaches
    held(not worse, f"azimuth breaks rules that Sentinel keeps:{listed(worse)}")
    held(not ours.came_back, f"I20: the former primary's return changed {sorted(ours.came_back)}")
    held(set_aside == {(key, "unmerged") for key in ours.lost}, f"{ours.lost} were lost, and {set_aside} set aside")


@only_azimuth
def i20_a_cut_that_heals_breaks_no_rule_that_sentinel_keeps(stage: Stage) -> None:
    compare(stage, cut)


@only_azimuth
@needs((7, 0))
def i20_a_crash_and_a_return_from_the_aof_break_no_rule_that_sentinel_keeps(stage: Stage) -> None:
    compare(stage, crash)


@only_azimuth
def each_application_notices_if_all_keys_are_merged(stage: Stage) -> None:
    """Tests the rules themselves, and shows why merging is not the default."""
    with azimuth(stage, '[merge]\nkeys = ["*"]') as system:
        worse = play(system, cut).breaches - COST_OF_THE_LOSS
    assert {breach.application for breach in worse} == {each.__name__ for each in APPLICATIONS}, listed(worse)


if __name__ == "__main__":
    netns.run(__doc__)
