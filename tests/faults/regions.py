"""A cluster over several regions on one machine: each node in a network namespace, joined by lines (line.c).

    with Regions(stage, voters=["eu1", "eu2", "eu3"], readers=["ap1"], sidecars=["ap1s"]) as cluster:
        cluster.shape("ap", round_trip_ms=250, loss=0.05)
        cluster["ap1"].client()

A node's name consists of its region, the number of its zone, and optional letters. A line is a simulated network link.
Lines start without delay, so that the cluster forms quickly. The machine's real network is not touched.
Use these classes only from the test's main thread.
"""
import argparse
import contextlib
import fcntl
import functools
import os
import pathlib
import re
import struct
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Any

import netns
import harness
from cluster import Cluster
from harness import Stage, wait_until
from load import ask_anew

SUBNET = "10.78.0"
TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001


def zone_of(name: str) -> tuple[str, str]:
    """Returns the zone and the region in a node's name. For example, both "eu1" and "eu1s" give ("eu1", "eu")."""
    found = re.fullmatch(r"(([a-z]+)\d+)[a-z]*", name)
    assert found, name
    return found[1], found[2]


class Host:
    """The network namespace of one node. It plays the role of netns.Place, but is connected through a TUN device
    instead of a bridge. `congestion` is the kernel's name of a TCP congestion control algorithm."""

    def __init__(self, name: str, index: int, congestion: str = "") -> None:
        self.zone = zone_of(name)
        self.address = f"{SUBNET}.{index + 1}"
        self.net = netns.Namespace()
        with self.net.inside():
            self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH", b"line", IFF_TUN_NO_PI))
            netns.ip("address", "add", f"{self.address}/24", "dev", "line")
            netns.ip("link", "set", "line", "txqueuelen", "10000", "up")
            if congestion:
                pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text(congestion)

    def close(self) -> None:
        os.close(self.device)
        self.net.close()


@functools.cache
def compiled(source: str, *flags: str) -> str:
    """Compiles the C file `source` from this folder, and returns the path of the resulting program or library."""
    output = os.path.join(harness.directory(), source.removesuffix(".c"))
    subprocess.run(["cc", "-O2", *flags, "-o", output, pathlib.Path(__file__).with_name(source)], check=True,
                   timeout=120)
    return output


class Lines:
    """A set of hosts, and the simulated network links between their sites. Each region is one site. If `between_zones`
    is set, each zone is one site instead."""

    def __init__(self, names: Sequence[str], congestion: str = "", between_zones: bool = False) -> None:
        self.hosts = {name: Host(name, index, congestion) for index, name in enumerate(names)}
        sites = {host.device: host.zone[0 if between_zones else 1] for host in self.hosts.values()}
        self.sites = list(dict.fromkeys(sites.values()))
        devices = [f"{device}:{self.sites.index(site)}" for device, site in sites.items()]
        self.line = subprocess.Popen([compiled("line.c"), *devices], text=True, pass_fds=list(sites),
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        # Raise the simulator's priority, because a real link is not slowed by busy hosts.
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, self.line.pid, os.nice(0) - 5)

    def shape_way(self, source: str, target: str, delay_ms: float = 0, jitter_ms: float = 0, loss: float = 0,
                  mbit: float = 0, queue_ms: float = 100, packet_bytes_max: float = 0) -> None:
        """Shapes one direction between two sites. Jitter also reorders packets, `mbit` 0 means no limit, and a full
        queue drops packets. Packets above `packet_bytes_max` are dropped without an ICMP message."""
        self._ask("shape", source, target, delay_ms * 1e3, jitter_ms * 1e3, loss * 1e6, mbit * 125e3, queue_ms * 1e3,
                  packet_bytes_max)

    def shape(self, site: str, round_trip_ms: float = 0, to: str = "", **way: float) -> None:
        """Shapes both directions between `site` and `to` (by default, all other sites). Omitted parameters are reset to
        those of a perfect link."""
        for other in [to] if to else set(self.sites) - {site}:
            self.shape_way(site, other, round_trip_ms / 2, **way)
            self.shape_way(other, site, round_trip_ms / 2, **way)

    def cut_off(self, site: str) -> None:
        """Drops all packets to and from `site` until the next shape()."""
        self.shape(site, loss=1)

    def carried(self, source: str, target: str) -> int:
        """Returns the number of bytes delivered so far from the site `source` to the site `target`, including IP and
        TCP headers."""
        return self._ask("bytes", source, target)

    def _ask(self, verb: str, source: str, target: str, *numbers: float) -> int:
        assert self.line.stdin and self.line.stdout
        way = self.sites.index(source), self.sites.index(target)
        print(verb, *way, *map(int, numbers), file=self.line.stdin, flush=True)
        return int(self.line.stdout.readline())

    def close(self) -> None:
        self.line.communicate(timeout=20)
        for host in self.hosts.values():
            host.close()


class Regions(Cluster, Lines):
    """A cluster whose nodes are connected by simulated links. By default, the constructor starts all nodes and makes
    the first voter the primary. With `start=False`, the caller can change the nodes' settings and then call up()."""

    def __init__(self, stage: Stage, voters: Sequence[str], readers: Sequence[str] = (), sidecars: Sequence[str] = (),
                 congestion: str = "", peer_text: str = "", start: bool = True, between_zones: bool = False,
                 **options: Any) -> None:
        Cluster.__init__(self, stage, members=0, start=False, **options)
        self.bootstrap, self.peer_text = len(voters), peer_text
        Lines.__init__(self, [*voters, *readers, *sidecars], congestion, between_zones)
        for name, host in self.hosts.items():
            # A non-voting node always expects at least two founding members, even if there is only one voter. This
            # keeps it from founding a cluster of its own.
            self.nodes.append(netns.PlacedNode(self, name, host, member=name not in sidecars, voter=name in voters,
                                               bootstrap=max(len(voters), 1 if name in voters else 2)))
        if start:
            self.up()

    def __getitem__(self, name: str) -> netns.PlacedNode:
        node: netns.PlacedNode = self.by_id(name)
        return node

    def seeds(self) -> list[str]:
        return [f"{node.place.address}:{node.peer_port}" for node in self.nodes if node.voter]

    def up(self, but: Sequence[str] = ()) -> None:
        """Starts all stopped nodes except those in `but`, and waits until they are in sync and the first voter
        leads."""
        nodes = [node for node in self.nodes if node.id not in but]
        for voter in (True, False):
            starting = [node for node in nodes if node.voter == voter and not node.runs()]
            for node in starting:
                node.start()
            for node in starting:
                self.wait_synced(node)
        if self.wait_primary() is not nodes[0]:
            self.switch_over(nodes[0], nodes[0].id)
            wait_until(lambda: self.wait_primary() is nodes[0], 30, f"{nodes[0].id} leads")
            for node in nodes:
                self.wait_synced(node)

    def wait_synced(self, node: netns.PlacedNode, seconds: float = 60) -> None:
        page = "/readyz/synced" if node.member else "/readyz"
        wait_until(lambda: node.get(page)[0] == 200, seconds, f"{node.id} in sync")

    def set_user(self, user: str, rules: str) -> None:
        """Repeats ACL SETUSER until every member has confirmed it."""
        wait_until(lambda: ask_anew(self.nodes[0], "ACL", "SETUSER", user, *rules.split()) == "OK", 60,
                   f"all members have {user}")

    def stop(self) -> None:
        try:
            super().stop()
        finally:
            self.close()


def run(doc: str | None, add: Callable[[argparse.ArgumentParser], object] | None = None) -> None:
    """Calls harness.run(), or skips all tests if this machine cannot create network namespaces with TUN devices."""
    try:
        Host("eu1", 0).close()
    except OSError as error:
        print(f"skipped: no network namespaces with TUN devices here: {error}")
        sys.exit(harness.SKIP)
    harness.run(doc, add)
