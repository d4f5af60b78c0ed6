"""How the benchmarks set up a member's Redis."""
from typing import Any, NamedTuple


class Setup(NamedTuple):
    title: str
    unix: bool  # Whether azimuth reaches its Redis by a UNIX socket.
    redis: tuple[str, ...]  # Options for every Redis, including the plain servers that azimuth is compared with.

    def cluster(self, *redis: str) -> dict[str, Any]:
        """Returns the keyword arguments for a Cluster whose servers have the further options `redis`."""
        return {"unix": self.unix, "redis": (*self.redis, *redis)}


# As `azimuth init` and the Docker Compose cluster have it.
SHIPPED = Setup("UNIX socket, AOF", True, ("--appendonly", "yes"))
# Without a disk's share of the time, the cost of azimuth itself stands out.
BARE = Setup("TCP, no AOF", False, ())
SETUPS = {"shipped": SHIPPED, "bare": BARE}
