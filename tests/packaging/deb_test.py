#!/usr/bin/python3
"""Installs the package in a bare Debian chroot, runs it, upgrades it while the node runs, and removes and purges it.

The chroot has no running systemd, so the test itself runs the unit's ExecStart command as the unit's user.
"""
# load: 60 s, 50 % of a core
# checks: release --build BUILD
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from common import HERE, provided_by, run, skip
import harness
from debian_package import add_package_options, package_of
from harness import free_port, test, wait_until
from resp import Client

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive",
               **{name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}}
APT = "apt-get -y -qq -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io --no-install-recommends"
SETTINGS = "etc/azimuth/azimuth.toml"
UNIT = "usr/lib/systemd/system/azimuth.service"


class Machine:
    """A bare Debian root file system with the host's package sources. It uses the host's suite unless another is
    named."""

    def __init__(self, suite):
        self.root = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
        run("tar", "-C", self.root, "-xf", provided_by("base_root.sh", *([suite] if suite else [])))
        run(HERE / "lend_network.sh", self.root)

    def sh(self, command):
        return run("chroot", self.root, "sh", "-ec", command, env=ENVIRONMENT, stdin=subprocess.DEVNULL).strip()

    def fetch(self, command):
        """Runs a command that downloads from Debian's package servers. Skips the tests if the download fails."""
        try:
            self.sh(command)
        except AssertionError as error:
            if "to fetch" in str(error):
                skip(f"package servers cannot be reached: {error}")
            raise

    def start(self):
        unit = dict(re.findall(r"^(\w+)=(.*)", (self.root / UNIT).read_text(), re.M))
        process = harness.spawn(["chroot", self.root, "setpriv", "--reuid", unit["User"], "--regid", unit["Group"],
                                 "--init-groups", "--pdeathsig", "KILL", *shlex.split(unit["ExecStart"])],
                                sys.stderr, stdout=subprocess.PIPE, env=ENVIRONMENT)
        assert process.stdout.readline().startswith(b"azimuth ready ")
        return process

    def wait_epoch(self, admin):
        """Waits until the node is the primary, and returns the epoch."""
        def epoch():
            status = json.loads(self.sh(f"azimuth status --json --addr {admin}"))
            return status["role"] == "primary" and status["ready"] and status["epoch"]
        return wait_until(epoch, 60, "the node leads")


def make_packages(options, folder):
    """Writes new.deb, the package under test, and old.deb, a simulated earlier release, to `folder`.

    old.deb is a copy of new.deb with a lower version. It ships slightly different settings, as a dpkg conffile. If
    --previous is given, old.deb contains that binary.
    """
    work = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
    package = package_of(options, work)
    shutil.copyfile(package, folder / "new.deb")
    run("dpkg-deb", "--raw-extract", package, work / "old")
    run("sed", "-i", "/^Version:/s/$/~old/", work / "old/DEBIAN/control")
    sample = (work / "old/usr/share/azimuth/azimuth.toml").read_text()
    (work / "old" / SETTINGS).parent.mkdir(parents=True, exist_ok=True)
    (work / "old" / SETTINGS).write_text(sample + "# Only the old release has this line.\n")
    (work / "old" / SETTINGS).chmod(0o640)
    (work / "old/DEBIAN/conffiles").write_text(f"/{SETTINGS}\n")
    if options.previous:
        shutil.copyfile(options.previous, work / "old/usr/bin/azimuth")
    run("dpkg-deb", "-Znone", "--build", work / "old", folder / "old.deb")


def edit(machine, changes):
    text = (machine.root / SETTINGS).read_text()
    for pattern, replacement in changes.items():
        text, count = re.subn(pattern, replacement, text, flags=re.M)
        assert count, pattern
    (machine.root / SETTINGS).write_text(text)
    return text


def verify_unit(machine):
    """Verifies the unit with the host's systemd-analyze. That tool needs the systemd targets that the unit refers to,
    so they are first copied from the host into the chroot."""
    for target in pathlib.Path("/lib/systemd/system").glob("*.target"):
        shutil.copy(target, (machine.root / UNIT).parent, follow_symlinks=False)
    said = run("sh", "-c", 'systemd-analyze verify --man=no --root "$0" azimuth.service 2>&1', machine.root)
    assert "azimuth.service" not in said, said


@test
def it_installs_serves_upgrades_and_leaves_no_trace(stage):
    machine = Machine(stage.options.suite)
    make_packages(stage.options, machine.root / "tmp")
    machine.fetch(f"{APT} update --error-on=any; {APT} install /tmp/old.deb")
    assert machine.sh(f"stat -c '%a %U:%G' /{SETTINGS}") == "640 root:azimuth"
    assert not machine.sh("find /etc/systemd -name 'azimuth*'"), "installing enables nothing"
    verify_unit(machine)
    run("systemctl", "--root", machine.root, "enable", "azimuth")

    # Run in front of one Redis. The chroot shares the host's ports, so both listeners need free ones.
    redis, address = stage.redis(), ("127.0.0.1", free_port())
    admin, peer = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    edit(machine, {"127.0.0.1:6379": redis.endpoint, ":6380": f":{address[1]}", "127.0.0.1:9380": admin})
    node = machine.start()
    with Client(address) as client:
        assert client.cmd("SET", "greeting", "hello") == "OK"
    assert harness.terminate(node, False) == 0

    # Set up a cluster as the settings file's comments describe, so that the node has state.
    settings = edit(machine, {r"^#(?! |$|username|password)": "", "seeds = .*": f'seeds = ["{peer}"]',
                              r"[\d.]+:7380": peer, "bootstrap_expect = 3": "bootstrap_expect = 1"})
    machine.sh(re.search(r"^# +(.*azimuth keygen.*)", settings, re.M)[1])
    node = machine.start()
    epoch = machine.wait_epoch(admin)
    with Client(address) as client:
        machine.sh(f"{APT} install /tmp/new.deb")
        assert client.cmd("GET", "greeting") == b"hello"
    machine.sh("cd /usr/share/doc/azimuth; test -s monitoring/alerts.yml; grep -rq node.zone manual/reference")
    assert machine.sh("azimuth --version") == machine.sh("dpkg-query -W -f 'azimuth ${Version}' azimuth")

    # The epoch keeps rising only if the node's state survives both the upgrade and a removal.
    remove = "dpkg --remove azimuth >/tmp/said 2>&1; grep 'azimuth leave' /tmp/said; test ! -e /usr/bin/azimuth"
    for step in ("true", f"{remove}; dpkg --install /tmp/new.deb"):
        assert harness.terminate(node, False) == 0
        machine.sh(step)
        assert (machine.root / SETTINGS).read_text() == settings
        node = machine.start()
        before, epoch = epoch, machine.wait_epoch(admin)
        assert epoch > before
        with Client(address) as client:
            assert client.cmd("GET", "greeting") == b"hello"

    assert harness.terminate(node, False) == 0
    machine.sh("dpkg --purge azimuth")
    left = machine.sh("find / -xdev -name '*azimuth*' -o -nouser -o -nogroup; "
                      "sed -n /azimuth/p /etc/passwd /etc/group /etc/shadow /var/lib/dpkg/status")
    assert not left, left

    # `azimuth init` must replace the unedited sample settings, and the service's user must be able to read the new
    # files.
    machine.sh("dpkg --install /tmp/new.deb")
    assert machine.sh(f"stat -c '%a %U:%G' /{SETTINGS}") == "640 root:azimuth"
    base_port = harness.free_ports(1, (1000, 3000))
    machine.sh(f"azimuth init --no-start --redis {stage.redis().endpoint} --advertise 127.0.0.1 "
               f"--base-port {base_port} --name first")
    node = machine.start()
    machine.wait_epoch(f"127.0.0.1:{base_port + 3000}")
    assert harness.terminate(node, False) == 0
    # An upgrade must not turn a member whose settings are missing into a standalone server.
    machine.sh(f"rm /{SETTINGS}; dpkg --install /tmp/new.deb; test ! -e /{SETTINGS}")
    # If azimuth runs its own Redis, that server's data must survive a purge of the package. A reinstall must make the
    # service's user the owner of the data again.
    data = "/var/lib/azimuth/redis"
    machine.sh(f"install -d -o azimuth {data}; touch {data}/dump.rdb; dpkg --purge azimuth")
    assert machine.sh("find /var/lib/azimuth -type f -o -nouser") == f"{data}/dump.rdb"
    assert machine.sh(f"dpkg --install /tmp/new.deb >/dev/null; stat -c %U {data}") == "azimuth"


def add_options(parser):
    add_package_options(parser)
    parser.add_argument("--suite", help="of the root; this machine's by default, which a dynamic binary needs")
    parser.add_argument("--previous", help="an earlier release's binary, to upgrade from")


if __name__ == "__main__":
    if os.geteuid() != 0 or subprocess.run(["chroot", "/", "true"]).returncode != 0:
        skip("installing into a root file system takes root, and the right to chroot")
    harness.run(__doc__, add_options)
