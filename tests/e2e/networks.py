"""The ways in which the nodes of a Cluster reach each other on loopback. A test of any subject may pick one."""
import functools
import pathlib
import socket
import subprocess
from typing import NamedTuple

import harness


class Network(NamedTuple):
    bound: str  # the host of peer.address
    host: str  # the host of peer.advertise and of the seeds
    prefix: tuple[str, ...] = ()  # the words in front of a node's command


IPV4 = Network("127.0.0.1", "127.0.0.1")


@functools.cache
def ipv6() -> Network:
    """IPv6 addresses. A machine without IPv6 gets IPv4, so that the test still covers its own subject."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return IPV4
    return Network("[::1]", "[::1]")


@functools.cache
def names() -> Network:
    """A name with both families, of which the nodes listen on IPv4, as they do by default.

    Each node gets its own /etc/hosts. Where that is not permitted, the machine's `localhost` has to do.
    """
    hosts = pathlib.Path(harness.directory(), "hosts-of-both-families")
    hosts.write_text("::1 localhost\n127.0.0.1 localhost\n")
    prefix = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts))
    permitted = subprocess.run([*prefix, "true"], capture_output=True).returncode == 0
    return Network("127.0.0.1", "localhost", prefix if permitted else ())
