"""Three routes from clients in zone z2 to primaries in zone z1: direct, through HAProxy, and through azimuth.

Each host is a network namespace. The proxies run on the clients' host, with one thread for clients.
"""
import contextlib
import pathlib
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import harness
import regions
from followed import QUICK_SYNC
from harness import RedisServer, Stage, wait_until
from redis_cluster import SLOTS, RedisCluster, slot_of
from resp import Client
from shipped import SHIPPED
from targets import answers_ping, haproxy_settings

MODES = {"cluster": "a cluster of three zones", "single": "one Redis", "following": "following",
         "shards": "a Redis Cluster"}
MEMBERS = PRIMARY, MEMBER, _ = "z1", "z2", "z3"
SIDECAR = "z2s"
LOGIN = ("AUTH", "app", "secret")
USER = ("--user", "app", "on", ">secret", "~*", "+@all")
OPEN = ("--protected-mode", "no", *QUICK_SYNC, *USER)

Address = tuple[str, int]


class Route(NamedTuple):
    lines: regions.Lines
    # Maps a host's name to the addresses that its clients connect to: a single address, or one for each shard.
    entries: dict[str, list[Address]]
    # The process ids of all servers and proxies on this route.
    pids: list[int]
    replicas: int

    def address(self, host: str, key: str) -> Address:
        return self.entries[host][slot_of(key) * len(self.entries[host]) // SLOTS]

    def settle(self) -> None:
        """Waits until the replicas have all writes."""
        with self.lines.hosts[MEMBER].net.inside(), Client(self.address(MEMBER, "last")) as client:
            assert client.pipeline(["SET", "last", 1], ["WAIT", self.replicas, 0]) == ["OK", self.replicas]


def pids_of(servers: Sequence[Any]) -> list[int]:
    return [each.process.pid for each in servers]


def start_servers(stage: Stage, lines: regions.Lines, mode: str,
                  *options: str) -> tuple[list[RedisServer], list[RedisServer]]:
    """Starts the plain Redis servers that `mode` needs, and returns the primaries and the replicas."""
    home, options = lines.hosts[PRIMARY], (*OPEN, *options)
    with home.net.inside():
        if mode == "shards":
            return RedisCluster.of(stage, *options, host=home.address).primaries, []
        primary, replicas = stage.redis(*options, host=home.address), []
    for host in (lines.hosts[name] for name in MEMBERS[1:] if mode != "single"):
        with host.net.inside():
            replicas.append(stage.redis(*options, "--replicaof", *map(str, primary.address), host=host.address))
    return [primary], replicas


def through_haproxy(stack: contextlib.ExitStack, direct: Route, sidecar: str) -> Route:
    servers = {harness.free_port(): f"{ip}:{port}" for ip, port in direct.entries[MEMBER]}
    settings = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()), "haproxy.cfg")
    settings.write_text(haproxy_settings(servers))
    entries, pids = {}, []
    for name in (PRIMARY, MEMBER, sidecar):
        with direct.lines.hosts[name].net.inside():
            process = stack.enter_context(harness.spawn(["haproxy", "-db", "-q", "-f", settings], None))
            stack.callback(process.kill)
            wait_until(lambda: all(map(answers_ping, servers)), what="HAProxy answers")
        entries[name] = [("127.0.0.1", port) for port in servers]
        pids.append(process.pid)
    return direct._replace(entries=entries, pids=direct.pids + pids)


def through_cluster(cluster: regions.Regions) -> Route:
    entries = {node.id: [("127.0.0.1", node.listen_port)] for node in cluster.nodes}
    servers = [node.redis for node in cluster.members()]
    return Route(cluster, entries, pids_of(cluster.nodes + servers), len(servers) - 1)


def through_proxy(stage: Stage, direct: Route, mode: str, servers: list[RedisServer]) -> Route:
    nodes = ", ".join(f'{{address = "{each.endpoint}", zone = "{zone}"}}' for each, zone in zip(servers, MEMBERS))
    table = {"single": f'[redis]\naddress = "{servers[0].endpoint}"', "following": f"[follow]\nnodes = [{nodes}]",
             "shards": f'[shards]\nnodes = [{{address = "{servers[0].endpoint}"}}]'}[mode]
    listen = f"127.0.0.1:{harness.free_port()}"
    settings = pathlib.Path(harness.directory(), f"{mode}.toml")
    settings.write_text(f'[node]\nzone = "{MEMBER}"\n[[listen]]\naddress = "{listen}"\n{table}\n')
    with direct.lines.hosts[MEMBER].net.inside():
        proxy = stage.azimuth(None, config=settings, listen=listen)
    return direct._replace(entries={MEMBER: [proxy.address]}, pids=[*direct.pids, proxy.pid])


@contextlib.contextmanager
def started(stage: Stage, mode: str, round_trip_ms: float, sidecar: str = SIDECAR) -> Iterator[dict[str, Route]]:
    with contextlib.ExitStack() as stack:
        lines: regions.Lines
        if mode == "cluster":
            lines = stack.enter_context(regions.Regions(stage, MEMBERS, (), [sidecar], between_zones=True,
                                                        **SHIPPED.cluster(*USER)))
        else:
            lines = stack.enter_context(contextlib.closing(regions.Lines([*MEMBERS, sidecar], between_zones=True)))
        for host in lines.hosts.values():
            with host.net.inside():  # Disable TIME_WAIT, or one connection per request would use up the host's ports.
                pathlib.Path("/proc/sys/net/ipv4/tcp_max_tw_buckets").write_text("0")
        for zone in lines.sites:
            lines.shape(zone, round_trip_ms)
        primaries, replicas = start_servers(stage, lines, mode, *(SHIPPED.redis if mode == "cluster" else ()))
        direct = Route(lines, dict.fromkeys(lines.hosts, [each.address for each in primaries]),
                       pids_of(primaries + replicas), len(replicas))
        direct.settle()
        azimuth = (through_cluster(lines) if isinstance(lines, regions.Regions)
                   else through_proxy(stage, direct, mode, primaries + replicas))
        azimuth.settle()
        yield {"direct": direct, "HAProxy": through_haproxy(stack, direct, sidecar), "azimuth": azimuth}
        stage.close(False)  # Stop the servers while the simulated links still exist.
