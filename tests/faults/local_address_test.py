"""Tests which addresses azimuth takes for its own machine's. The result must not change with ip_nonlocal_bind, which
lets a process bind to any address. The test runs in its own network namespace."""
# load: 2 s, 50 % of a core
import contextlib
import os
import subprocess

import netns
from harness import Stage, directory, only_azimuth

OWN = ("10.77.0.1", "10.77.0.2", "10.78.0.9", "127.0.0.9", "0.0.0.0", "[::ffff:10.77.0.1]", "[::ffff:127.0.0.1]",
       "[fd77::1]", "[fd77::2]", "[fe80::1%one]", "[::1]", "[::]")
FOREIGN = ("10.77.0.9", "10.79.0.1", "[::ffff:10.77.0.9]", "[fd77::9]", "[fd79::1]", "[fe80::9%one]", "[fe80::1%two]")


def is_called_foreign(stage: Stage, host: str) -> bool:
    """Returns whether `azimuth init` says that `host` is another machine. The command fails either way, since nothing
    listens on the port."""
    done = subprocess.run([stage.binary, "init", "--no-start", "--dir", os.path.join(directory(), "node"),
                           "--redis", f"{host}:7001"], capture_output=True, text=True, timeout=30)
    assert done.returncode != 0, done
    foreign = "is on another machine" in done.stderr
    assert foreign or "onnection refused" in done.stderr, done
    return foreign


@only_azimuth
def ip_nonlocal_bind_makes_no_address_local(stage: Stage) -> None:
    with contextlib.closing(netns.Namespace()) as net, net.inside():
        netns.ip("link", "add", "one", "up", "type", "veth", "peer", "name", "two")
        netns.ip("link", "set", "two", "up")
        for address in ("10.77.0.1/24", "10.77.0.2/24"):
            netns.ip("address", "add", address, "dev", "one")
        for address in ("fd77::1/64", "fd77::2/64", "fe80::1/64"):
            netns.ip("address", "add", address, "dev", "one", "nodad")
        # This route makes the addresses local although no interface has them.
        netns.ip("route", "add", "local", "10.78.0.0/24", "dev", "lo")
        for allowed in ("0", "1"):
            for family in ("ipv4", "ipv6"):
                with open(f"/proc/sys/net/{family}/ip_nonlocal_bind", "w") as setting:
                    setting.write(allowed)
            assert tuple(host for host in OWN + FOREIGN if is_called_foreign(stage, host)) == FOREIGN, allowed


if __name__ == "__main__":
    netns.run(__doc__)
