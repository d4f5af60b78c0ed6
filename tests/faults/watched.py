"""Plain Redis with Sentinel on three machines, each of which is a network namespace."""
import contextlib
from collections.abc import Iterator

from netns import Namespace, Place, PlacedRedis, ip

from followed import NAME, QUICK_SYNC, Sentinel, ask, info, replicate
from harness import Stage, wait_until

OPEN = ("--protected-mode", "no")


def primary_at(sentinel: Sentinel) -> tuple[int, bytes]:
    """Returns the port and the flags of the server that `sentinel` names as the primary."""
    words = ask(sentinel, "SENTINEL", "MASTER", NAME)
    return int(words[words.index(b"port") + 1]), words[words.index(b"flags") + 1]


class Watched:
    """Three machines, each with a Redis server and a Sentinel. The methods that inject faults are context managers,
    which undo the fault on exit. `options` are passed to the servers. The calling thread must be on a fourth machine at
    `hub`, from which it reaches the Sentinels."""

    def __init__(self, stage: Stage, hub: Namespace, *options: str) -> None:
        places = [Place(hub, index) for index in range(3)]
        self.servers = [stage._keep(PlacedRedis(each, *OPEN, *QUICK_SYNC, *options, host=each.address))
                        for each in places]
        replicate(*self.servers)
        self.sentinels = [stage._keep(Sentinel(*OPEN, host=each.address)) for each in places]
        for place, sentinel in zip(places, self.sentinels):
            with place.net.inside():
                sentinel.watch(self.servers[0], self.sentinels, 1000).start()

    def named(self, without: PlacedRedis | None = None) -> PlacedRedis | None:
        """Returns the server that all Sentinels name as a healthy primary, or None if there is none. The server
        `without` is never returned, and the Sentinel on its machine is not asked."""
        said = {primary_at(sentinel) for sentinel, server in zip(self.sentinels, self.servers) if server is not without}
        return next((each for each in self.servers if said == {(each.port, b"master")} and each is not without), None)

    def settled(self) -> PlacedRedis | None:
        primary = self.named()
        known = all(len(ask(each, "SENTINEL", "REPLICAS", NAME)) == 2 for each in self.sentinels)
        return primary if primary and known and str(info(primary)).count("state=online") == 2 else None

    @contextlib.contextmanager
    def kill(self, primary: PlacedRedis) -> Iterator[None]:
        primary.kill()
        yield
        primary.restart()

    @contextlib.contextmanager
    def planned(self, primary: PlacedRedis) -> Iterator[None]:
        """Repeats SENTINEL FAILOVER if Sentinel aborts it. That happens when the chosen replica was a primary shortly
        before: another Sentinel then takes the promotion for the old role, and undoes it."""
        sentinel = self.sentinels[self.servers.index(primary) - 1]

        def has_moved() -> bool:
            port, flags = primary_at(sentinel)
            if port == primary.port and b"failover_in_progress" not in flags:
                sentinel.fail_over()
            return bool(port != primary.port)
        wait_until(has_moved, 120, "a planned failover")
        yield

    @contextlib.contextmanager
    def partition(self, primary: PlacedRedis) -> Iterator[None]:
        """Cuts the primary off from the other servers. Clients still reach it."""
        def routes(verb: str) -> None:
            with primary.place.net.inside():
                for each in set(self.servers) - {primary}:
                    ip("route", verb, "blackhole", f"{each.host}/32")
        routes("add")
        yield
        routes("del")

    @contextlib.contextmanager
    def unplugged(self, primary: PlacedRedis) -> Iterator[None]:
        primary.place.unplug()
        yield
        with primary.place.hub.inside():
            ip("link", "set", primary.place.cable, "up")
