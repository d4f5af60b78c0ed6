"""Simulates machines on which azimuth's package was just installed. Each is a set of namespaces with its own network,
host name, processes, /etc, /var/lib and /run, so the real ones stay untouched. Use these classes only from the test's
main thread."""
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import stat
import tempfile
from typing import Any

import netns
import harness
import sanitizer
from cluster import is_passing
from harness import wait_until
from resp import Client, Closed

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "examples"
SERVICE_USER, ORDINARY_USER = 61001, 61002

BOOT = """
mount --bind "$2" "$1/run/bin/azimuth"
mount --bind "$1/etc" /etc; mount --bind "$1/lib" /var/lib; mount --rbind "$1/run" /run
echo "$3" > /proc/sys/kernel/hostname
# `--prepare-host` must not change the real kernel's setting.
cat /proc/sys/vm/overcommit_memory > "$1/overcommit"; mount --bind "$1/overcommit" /proc/sys/vm/overcommit_memory
touch /run/booted
while :; do sleep 1000 & wait; done
"""
# A stand-in for systemctl, because systemd cannot run in these namespaces. It runs the command of the shipped
# azimuth.service as the user `azimuth`.
SYSTEMCTL = """#!/bin/sh
echo "$*" >> /run/systemctl.log
case "$*" in
  "restart azimuth.service")
    setsid setpriv --reuid azimuth --regid azimuth --clear-groups COMMAND </dev/null >>/run/journal 2>&1 &
    echo $! > /run/azimuth.pid ;;
  "reload azimuth.service") kill -HUP "$(cat /run/azimuth.pid)" ;;
  *"disable --now azimuth.service")  # systemd returns when the service has ended
    pid=$(cat /run/azimuth.pid)
    kill "$pid" && while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.05; done ;;
esac
"""


def child_of(pid: int) -> int:
    return int(wait_until(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text, what="a child").split()[0])


class Program:
    """A process on a simulated machine. Its standard output and standard error go to the same file."""

    def __init__(self, machine: "Machine", words: tuple[str, ...], user: int = 0, stdin: str = "",
                 **variables: str) -> None:
        folder = pathlib.Path(tempfile.mkdtemp(dir=machine.root))
        self.log = folder / "log"
        (folder / "stdin").write_text(stdin)
        inherited = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        variables = {"PATH": "/run/bin:" + os.environ["PATH"], "HOME": "/run/home", **inherited, **variables}
        enter = [shutil.which("nsenter"), "-t", str(machine.first_pid), "-m", "-u", "-p", "-n", "-r", "-w"]
        with open(self.log, "wb") as log, open(folder / "stdin", "rb") as given:
            self.process = harness.spawn([*enter, "-S", str(user), "-G", str(user), *words], log, stdin=given,
                                         stdout=log, env=variables)
        machine.programs.append(self)

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def says(self, pattern: str) -> "re.Match[str]":
        wait_until(lambda: self.process.poll() is not None or re.search(pattern, self.output()), 90, pattern)
        found = re.search(pattern, self.output())
        assert found, f"it ended without {pattern!r}:\n{self.output()}"
        return found

    def exit_code(self, seconds: float = 90) -> int:
        code = self.process.wait(seconds)
        sanitizer.check(self.output())
        return code

    def interrupt(self) -> int:
        os.kill(child_of(self.process.pid), signal.SIGINT)
        return self.exit_code()


class Machine:
    def __init__(self, binary: str, place: netns.Place, name: str, systemd: bool) -> None:
        self.binary, self.place, self.name, self.address = os.path.abspath(binary), place, name, place.address
        self.root = root = pathlib.Path(tempfile.mkdtemp(prefix="machine-", dir=harness.directory()))
        self.programs: list[Program] = []
        for folder in ("etc", "etc/azimuth", "lib", "lib/azimuth", "run", "run/bin", "run/home"):
            (root / folder).mkdir()
        (root / "etc/passwd").write_text(f"root:x:0:0::/:/bin/sh\nazimuth:x:{SERVICE_USER}:{SERVICE_USER}::/:\n")
        (root / "etc/group").write_text(f"root:x:0:\nazimuth:x:{SERVICE_USER}:\n")
        shutil.copy("/etc/ld.so.cache", root / "etc")
        self.settings = root / "etc/azimuth/azimuth.toml"
        shutil.copy(EXAMPLES / "packaging/azimuth.toml", self.settings)
        self.settings.chmod(0o640)
        os.chown(self.settings, 0, SERVICE_USER)
        os.chown(root / "lib/azimuth", SERVICE_USER, SERVICE_USER)
        os.chown(root / "run/home", ORDINARY_USER, ORDINARY_USER)
        (root / "run/bin/azimuth").touch()
        if systemd:
            (root / "run/systemd/system").mkdir(parents=True)
            unit = (EXAMPLES / "systemd/azimuth.service").read_text()
            self.script("systemctl", SYSTEMCTL.replace("COMMAND", re.findall(r"(?m)^ExecStart=\S*/(.*)", unit)[0]))
        self.boot()

    def script(self, name: str, text: str) -> None:
        (self.root / "run/bin" / name).write_text(text)
        (self.root / "run/bin" / name).chmod(0o755)

    def boot(self) -> None:
        booted = self.root / "run/booted"
        booted.unlink(missing_ok=True)
        unshare = "unshare --mount --propagation private --uts --pid --kill-child --mount-proc".split()
        with self.place.net.inside(), open(self.root / "console", "wb") as log:
            self.holder = harness.spawn([*unshare, "sh", "-ec", BOOT, "-", self.root, self.binary, self.name], log)
        wait_until(lambda: booted.exists() or self.holder.poll() is not None, what="the machine is up")
        if not booted.exists():
            raise harness.Skipped("no machine of namespaces here: " + (self.root / "console").read_text().strip())
        self.first_pid = child_of(self.holder.pid)

    def power_off(self) -> None:
        """Kills all processes of the machine at once."""
        if self.holder.poll() is None:
            os.kill(self.first_pid, signal.SIGKILL)
            self.holder.wait(60)

    def start(self, *words: str, **named: Any) -> Program:
        return Program(self, words, **named)

    def run(self, *words: str, **named: Any) -> str:
        program = self.start(*words, **named)
        assert program.exit_code() == 0, program.output() + self.journal()
        return program.output()

    def journal(self) -> str:
        path = self.root / "run/journal"
        return path.read_text(errors="replace") if path.exists() else ""

    def reload(self) -> str:
        """Makes the node reload its settings, waits until it has done so, and returns its log."""
        before = self.journal().count("event=reloaded")
        self.run("systemctl", "reload", "azimuth.service")
        wait_until(lambda: self.journal().count("event=reloaded") > before, what="the reload")
        return self.journal()

    def switch_over(self, to: str) -> None:
        """Runs `azimuth switchover`, and retries while it is refused for a temporary reason."""
        def done() -> bool:
            program = self.start("azimuth", "switchover", to)
            moved = program.exit_code() == 0
            assert moved or is_passing(program.output()), program.output() + self.journal()
            return moved
        wait_until(done, 60, "switched over")

    def files(self) -> dict[pathlib.Path, tuple[int, int, str]]:
        """Returns the owner, mode and content hash of each path in the folders where a node keeps files."""
        paths = [path for top in ("etc", "lib", "run/home") for path in (self.root / top).rglob("*")]
        return {path: (path.stat().st_uid, path.stat().st_mode,
                       hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else "") for path in paths}

    def client(self, port: int = 6380, password: str = "", host: str = "127.0.0.1") -> Client:
        with self.place.net.inside():
            client = Client((host, port))
        assert not password or client.cmd("AUTH", password) == "OK"
        return client

    def ask(self, *command: Any, **named: Any) -> Any:
        """Runs a command and returns its reply, or None if no server answers."""
        try:
            password = named.pop("password", "")
            with self.client(**named) as client:
                if password and (reply := client.cmd("AUTH", password)) != "OK":
                    return reply
                return client.cmd(*command)
        except (OSError, Closed):
            return None

    def redis(self, *options: str, port: int = 6379) -> Program:
        """Starts a Redis as Debian's package does."""
        server = self.start("redis-server", "--port", str(port), "--dir", "/run", "--dbfilename", str(port), *options)
        server.says("Ready to accept")
        return server

    def status(self) -> dict[str, Any]:
        """Returns the node's status, or {} if the node does not answer."""
        program = self.start("azimuth", "status", "--json")
        return json.loads(program.output()) if program.exit_code() == 0 else {}


def refuses(machine: Machine, *words: str, saying: str, code: int = 1, **named: Any) -> None:
    """Checks that the command fails with a message that matches `saying`, prints no token, and changes no file."""
    before = machine.files()
    program = machine.start("azimuth", *words, **named)
    assert program.exit_code() == code and re.search(saying, program.output(), re.S), program.output()
    assert not re.search(r"azimuth1-\S{8}", program.output()), program.output()
    assert machine.files() == before


class Machines:
    """A set of simulated machines that are connected by one network bridge."""

    def __init__(self, stage: harness.Stage) -> None:
        os.umask(0o022)
        self.binary = stage.binary
        # The tests also run the binary as other users. If those may not execute it, use a copy that they may.
        if not os.stat(self.binary).st_mode & stat.S_IXOTH:
            self.binary = shutil.copyfile(self.binary, os.path.join(harness.directory(), "azimuth"))
            os.chmod(self.binary, 0o755)
        self.hub = netns.new_hub()
        self.all: list[Machine] = []

    def add(self, name: str, systemd: bool = True, host: int | None = None) -> Machine:
        """`host` is the last number of the machine's address. By default, the machines count from 1."""
        place = netns.Place(self.hub, host - 1 if host else len(self.all))
        self.all.append(Machine(self.binary, place, name, systemd))
        return self.all[-1]

    def __enter__(self) -> "Machines":
        return self

    def __exit__(self, *_: object) -> None:
        for machine in self.all:
            machine.power_off()
            machine.place.net.close()
        self.hub.close()
        for machine in self.all:
            sanitizer.check(machine.journal() + "".join(program.output() for program in machine.programs))
