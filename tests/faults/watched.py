"""Plain Redis with Sentinel on three machines, each of which is a network namespace."""
import contextlib
from collections.abc import Iterator

from netns import Namespace, Place, PlacedRedis, ip

from followed import NAME, QUICK_SYNC, Sentinel, ask, info, replicate
from harness import Stage

OPEN = ("--protected-mode", "no")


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
        words = [ask(sentinel, "SENTINEL", "MASTER", NAME)
                 for sentinel, server in zip(self.sentinels, self.servers) if server is not without]
        said = {(int(each[each.index(b"port") + 1]), each[each.index(b"flags") + 1]) for each in words}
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
        self.sentinels[self.servers.index(primary) - 1].fail_over()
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
