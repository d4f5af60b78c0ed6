"""Simulates Debian hosts whose process 1 is the real systemd, on a bridge with no route to the outside. Only the main
thread may use these classes, unless a method says otherwise.

A host's disk is an overlay file system. A simulated power failure keeps everything that was written, synced or not. The
hosts' processes and mounts end with the test program, and janitor.py then removes the disks and the cgroups.
"""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cgroups
from box import HERE, START_SECONDS_MAX, Address, joining, swept_afterwards, wait_patiently
from common import provided_by, skip
import harness
from resp import Client

sys.path.append(str(HERE.parent / "faults"))
import netns  # noqa: E402

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
OWN_NAMESPACES = ("--mount", "--pid", "--uts", "--ipc", "--cgroup")


class SystemdHost:
    def __init__(self, hosts: "SystemdHosts", name: str, number: int) -> None:
        self.name, self.base = name, hosts.base
        self.place = netns.Place(hosts.hub, number)
        self.address: str = self.place.address
        # The host has no IPv6 address until renumber() assigns one.
        self.address6 = ""
        self.folder, self.group = hosts.folder / str(number), hosts.group / str(number)
        self.folder.mkdir()
        self.pid = 0  # The pid of systemd while the host is on.

    def power_on(self) -> None:
        self.group.mkdir()
        console = self.folder / "console"
        with self.place.net.inside(), console.open("wb") as log:
            self.holder = harness.spawn([*joining([self.group]), "unshare", *OWN_NAMESPACES, "--kill-child",
                                         HERE / "systemd_init.sh", self.base, self.folder, self.name], log, stdout=log)
        harness.wait_until(lambda: (self.group / "init.scope").exists() or self.holder.poll() is not None,
                           START_SECONDS_MAX, f"systemd starts on {self.name}")
        assert self.holder.poll() is None, console.read_text()
        (self.pid,) = harness.children(self.holder.pid)
        (self.group / "login").mkdir()
        wait_patiently(lambda: self.attempt("systemctl is-system-running").stdout.strip() in ("running", "degraded"),
                       f"{self.name} has booted")

    def power_off(self) -> None:
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            self.holder.wait(START_SECONDS_MAX)
            cgroups.remove([self.group])
            self.pid = 0

    def renumber(self, number: int) -> None:
        """Replaces the host's addresses by one IPv4 and one IPv6 address, which both end in `number`."""
        self.address = self.place.address = f"{netns.SUBNET}.{number}"
        self.address6 = f"fd77::{number}"
        with self.place.net.inside():
            netns.ip("address", "flush", "dev", "eth", "scope", "global")
            netns.ip("address", "add", f"{self.address}/24", "dev", "eth")
            netns.ip("address", "add", f"{self.address6}/64", "dev", "eth", "nodad")

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        """Runs a shell script on the host, as root in /root, and returns the result even if the script fails. Standard
        error is merged into `stdout`."""
        enter = ["nsenter", f"--target={self.pid}", "--net", *OWN_NAMESPACES, "--root", "--wdns=/root"]
        return subprocess.run([*joining([self.group / "login"]), *enter, "bash", "-ec", script], env=ENVIRONMENT,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=START_SECONDS_MAX)

    def run(self, script: str) -> str:
        done = self.attempt(script)
        assert done.returncode == 0, (f"{self.name}$ {script}\n{done.stdout}"
                                      + self.attempt("journalctl -n 30 -o cat -u azimuth -u redis-server").stdout)
        return done.stdout

    def path(self, absolute: str) -> Path:
        """Returns the path by which the test process can reach the file `absolute` of this running host."""
        return Path(f"/proc/{self.pid}/root{absolute}")

    def put(self, source: Path | str, name: str) -> None:
        shutil.copy(source, self.path(f"/root/{name}"))


class SystemdHosts:
    def __init__(self, base: Path, folder: Path, group: Path) -> None:
        self.base, self.folder, self.group = base, folder, group
        self.hub = netns.new_hub()
        with self.hub.inside():
            netns.ip("address", "add", f"{netns.SUBNET}.254/24", "dev", "bridge")
        self.all: list[SystemdHost] = []

    def add(self, name: str) -> SystemdHost:
        """Boots and returns a new host, with a fresh disk and the next free address."""
        self.all.append(host := SystemdHost(self, name, len(self.all)))
        host.power_on()
        return host

    def publish_names(self) -> None:
        """Writes all hosts' names and current addresses to a shared hosts file. A host uses that file as /etc/hosts
        only if the file exists when the host boots, so call this once before adding hosts."""
        lines = [f"{ip} {host.name}\n" for host in self.all for ip in (host.address6, host.address) if ip]
        (self.folder / "hosts").write_text("127.0.0.1 localhost\n::1 localhost\n" + "".join(lines))
        (self.folder / "hosts").chmod(0o644)

    def client(self, address: Address, password: str | None, _tls: object = None, /, **options: Any) -> Client:
        """Returns a logged-in Redis client without TLS. It connects from the bridge's own network namespace, so it does
        not depend on any host being up. Any thread may call this."""
        with self.hub.inside():
            client = Client(address, timeout=options.get("timeout", 20))
        if (reply := client.cmd("AUTH", password)) != "OK":
            client.close()
            raise ConnectionError(reply)
        return client


@contextlib.contextmanager
def systemd_hosts() -> Iterator[SystemdHosts]:
    """Yields a SystemdHosts. Skips the test program if this machine cannot run such hosts."""
    caller = cgroups.of_caller().get("")
    if os.geteuid() != 0 or caller is None or not os.access(caller, os.W_OK) or netns.available():
        skip("hosts with systemd take root, namespaces and cgroups of version 2")
    assert caller
    base = provided_by("systemd_root.sh")
    folder = Path(tempfile.mkdtemp(prefix=cgroups.PREFIX))
    with swept_afterwards(folder, [caller / folder.name]):
        hosts = SystemdHosts(base, folder, caller / folder.name)
        hosts.group.mkdir()
        try:
            yield hosts
        finally:
            for host in hosts.all:
                host.power_off()
                host.place.net.close()
            hosts.hub.close()
