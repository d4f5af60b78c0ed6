"""Loopback network set-ups (IPv4, IPv6, host names) over which the nodes of any test's Cluster can reach each other."""
import functools
import pathlib
import socket
import subprocess
from typing import NamedTuple

import harness


class Network(NamedTuple):
    bound: str  # The node listens for other nodes on this host (the setting peer.address).
    host: str  # Other nodes connect to this host (the setting peer.advertise, and the seed addresses).
    prefix: tuple[str, ...] = ()  # A wrapper command that is put in front of each node's command line.


IPV4 = Network("127.0.0.1", "127.0.0.1")


@functools.cache
def ipv6() -> Network:
    """Returns a network on IPv6 loopback. On a machine without IPv6 it returns IPV4, so that the test can still run."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return IPV4
    return Network("[::1]", "[::1]")


@functools.cache
def names() -> Network:
    """Returns a network in which nodes find each other by a host name with both an IPv6 and an IPv4 address.

    The nodes listen only on IPv4, as they do by default. Each node gets its own /etc/hosts in a mount namespace.
    Without the right to make one, the nodes use `localhost` as the machine defines it.
    """
    hosts = pathlib.Path(harness.directory(), "hosts-of-both-families")
    hosts.write_text("::1 localhost\n127.0.0.1 localhost\n")
    prefix = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts))
    permitted = subprocess.run([*prefix, "true"], capture_output=True).returncode == 0
    return Network("127.0.0.1", "localhost", prefix if permitted else ())
