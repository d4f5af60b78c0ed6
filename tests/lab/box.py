"""Simulates machines ("hosts") with Linux namespaces, and connects them by a bridge with no route to the outside.

The "box" is the outermost host, and the router for the others. All hosts run inside the box's pid namespace, so the
kernel kills them when the box's process 1 exits. Each host's state, such as its pid, is kept in files in the host's
folder, so that a second program can attach to a running lab.
"""
import contextlib
import http.client
import ipaddress
import json
import os
import re
import shlex
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

import cgroups

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "e2e"), str(HERE.parent / "packaging")]
from common import provided_by, skip  # noqa: E402
from harness import LIBC, Late, staged, wait_until  # noqa: E402
from resp import Client  # noqa: E402
from tls_socket import TlsSocket  # noqa: E402

ROUTER = "10.99.0.1"
# This timeout applies to each step of a start-up. It is generous, because the machine may be heavily loaded.
START_SECONDS_MAX = 300
COMMAND_SECONDS_MAX = 600
PARTS = ("engines", "base", "clients", "kubernetes", "compose", "redis", "valkey")
NAMESPACES = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
CLONE_NEWNET = 0x40000000
TIMED_OUT = 124  # timeout(1)'s exit code
# kubectl and helm print these messages when their own timeouts expire.
GAVE_UP_WAITING = re.compile("timed out waiting|context deadline exceeded")
# This shell script mounts a tmpfs at $0, writes its own pid to $0.pid, and runs the box as its child. The shell must
# stay alive, because power_on() gives each new host a copy of the shell's mount namespace. That way all hosts share the
# tmpfs.
HOLD_MEMORY = 'mkdir "$0"; mount -t tmpfs -o size=4g tmpfs "$0"; echo $$ >"$0.pid"; "$@"; exit'

Address = tuple[str, int]
Word = str | int | Path
T = TypeVar("T")


def side_by_side(*jobs: Callable[[], object]) -> None:
    with ThreadPoolExecutor(max(len(jobs), 1)) as pool:
        for done in [pool.submit(job) for job in jobs]:
            done.result()


def joining(groups: list[Path]) -> list[str]:
    """Returns a prefix for a command line, which makes the command run in the cgroups `groups`."""
    moves = [f"echo $$ >{shlex.quote(str(group / 'cgroup.procs'))}" for group in groups]
    return ["sh", "-ec", "; ".join([*moves, 'exec "$@"']), "sh"]


class HostClient(Client):
    """The Redis client of tests/e2e, changed to take a socket that is already connected."""

    def __init__(self, sock: socket.socket | TlsSocket, address: Address, timeout: float) -> None:
        self.sock, self.address, self.timeout = sock, address, timeout
        self.buf = bytearray()
        self.pushes: list[object] = []


class Host:
    """A machine with its own network, mounts, process ids, cgroups and disk. It sees the real machine's files."""

    def __init__(self, box: "Box", name: str, number: int) -> None:
        self.box, self.name, self.number = box, name, number
        self.ip = f"10.99.0.{number}"
        self.folder = box.lab_folder / name
        self.groups = [group / name for group in box.lab_groups]

    @property
    def is_on(self) -> bool:
        return (self.folder / "pid").exists()

    @property
    def pid(self) -> int:
        """The pid of the host's process 1, as seen from the real machine."""
        assert self.is_on, f"{self.name} is powered off"
        return int((self.folder / "pid").read_text())

    def command(self, *words: Word) -> list[str]:
        """Returns a command line that runs `words` on this host. Pass it to subprocess with env=box.environment."""
        return [*joining([group / cgroups.DAEMONS for group in self.groups]), "nsenter", f"--target={self.pid}",
                *NAMESPACES, "env", f"--chdir={os.getcwd()}", *map(str, words)]

    def attempt(self, *words: Word, input: str | None = None, env: Mapping[str, Word] | None = None,
                timeout: float = COMMAND_SECONDS_MAX) -> subprocess.CompletedProcess[str]:
        """Runs a command and returns its result, even if the command fails. After `timeout` seconds it raises Late, the
        harness's exception for a missed deadline."""
        settings = [f"{name}={value}" for name, value in (env or {}).items()]
        done = subprocess.run(self.command(*settings, "timeout", "--kill-after=5", str(timeout), *words),
                              input=input or "", capture_output=True, text=True, errors="replace",
                              env=self.box.environment)
        if done.returncode == TIMED_OUT:
            raise Late(f"{words} on {self.name} took over {timeout} s:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
        return done

    def run(self, *words: Word, input: str | None = None, check: bool = True, env: Mapping[str, Word] | None = None,
            timeout: float = COMMAND_SECONDS_MAX) -> str:
        """Runs a command and returns its standard output. A failing command raises an exception, unless `check` is
        false. In that case its standard error is appended to the returned text."""
        done = self.attempt(*words, input=input, env=env, timeout=timeout)
        if done.returncode == 0:
            return done.stdout
        if not check:
            return done.stdout + done.stderr
        raise (Late if GAVE_UP_WAITING.search(done.stderr) else AssertionError)(
            f"{words} on {self.name} ended with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")

    def succeeds(self, *words: Word) -> bool:
        return self.attempt(*words).returncode == 0

    def write(self, path: str, text: str) -> None:
        self.run("install", "-D", "--mode=644", "/dev/stdin", path, input=text)

    def start_daemon(self, name: str, *words: Word) -> None:
        """Runs a command in the background, with its output in NAME.log in the host's folder."""
        self.run("sh", "-c", 'log=$1; shift; setsid "$@" >>"$log" 2>&1 </dev/null & echo $! >"/run/$0.daemon"', name,
                 self.folder / f"{name}.log", *words)

    def has_daemon(self, name: str) -> bool:
        return self.succeeds("sh", "-c", f'kill -0 "$(cat /run/{name}.daemon)"')

    def stop_daemon(self, name: str) -> None:
        self.run("sh", "-c", f'kill "$(cat /run/{name}.daemon)"')
        wait_until(lambda: not self.has_daemon(name), START_SECONDS_MAX, f"{name} ends")

    def wait_for(self, daemon: str, condition: Callable[[], object]) -> None:
        """Waits until `condition` shows that `daemon` has started.

        Raises Late if the daemon takes too long, or NotStaged if it exits, each with the daemon's log. Both let the
        harness retry the test. An exit is worth a retry because Kubernetes' daemons exit when their own deadlines pass.
        """
        def started() -> bool:
            staged(self.has_daemon(daemon), f"{daemon} on {self.name} has ended")
            return bool(condition())

        try:
            wait_patiently(started, f"{daemon} on {self.name} has started")
        except AssertionError as error:
            error.add_note((self.folder / f"{daemon}.log").read_text(errors="replace")[-3000:])
            raise

    def in_network(self, job: Callable[[], T]) -> T:
        """Calls `job` on a thread in this host's network namespace, and returns the result. Sockets that `job` opens
        stay in that namespace, whichever thread uses them later."""
        def enter() -> T:
            with open(f"/proc/{self.pid}/ns/net") as network:
                if LIBC.setns(network.fileno(), CLONE_NEWNET) != 0:
                    raise OSError(f"cannot enter the network of {self.name}")
            return job()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(enter).result()

    def connect(self, address: Address, timeout: float = 20) -> socket.socket:
        """Opens a TCP connection from this host to an IP address. A host name raises ValueError, because it would be
        looked up with the real machine's DNS settings instead of the lab's."""
        ipaddress.ip_address(address[0])
        sock = self.in_network(lambda: socket.create_connection(address, timeout))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return sock

    def client(self, address: Address, password: str | None = None, tls: ssl.SSLContext | None = None, *,
               user: str | None = None, tls_name: str = "localhost", timeout: float = 20,
               connect_timeout: float | None = None) -> HostClient:
        """Returns a Redis client that connects from this host. Raises ConnectionError if the login is refused."""
        sock = self.connect(address, connect_timeout or timeout)
        try:
            sock.settimeout(timeout)
            client = HostClient(TlsSocket(sock, tls, tls_name) if tls else sock, address, timeout)
            if password is not None and (reply := client.cmd("AUTH", *([user] if user else []), password)) != "OK":
                raise ConnectionError(reply)
        except BaseException:
            sock.close()
            raise
        return client

    def http_get(self, address: Address, path: str, timeout: float = 20) -> tuple[int, str]:
        """Returns the HTTP status and the body. If the request fails, returns status 0 and the error's text."""
        with contextlib.closing(http.client.HTTPConnection(*address)) as connection:
            try:
                connection.sock = self.connect(address, timeout)
                connection.request("GET", path)
                response = connection.getresponse()
                return response.status, response.read().decode(errors="replace")
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error)

    def boot(self, launcher: list[str], process_1: list[str], stdin: int) -> None:
        """Starts the command `process_1` in new namespaces, and waits until the host is up. `launcher` is a command
        prefix that must fork and return at once, as `setsid --fork` does."""
        self.folder.mkdir(exist_ok=True)
        for group in self.groups:
            cgroups.make(group)
        log = self.folder / "init.log"
        with log.open("w") as output:
            subprocess.run([*joining(self.groups), *launcher, "unshare", *NAMESPACES, "--fork", HERE / "host_init.sh",
                            self.folder, self.box.memory / self.name, ROUTER, "tini-static", "--", *process_1],
                           stdin=stdin, stdout=output, stderr=output, env=self.box.environment, check=True)
        wait_until(lambda: self.is_on or not cgroups.words(self.groups[0] / "cgroup.procs"), START_SECONDS_MAX,
                   f"{self.name} boots")
        if not self.is_on:
            raise cgroups.Unusable(f"{self.name} does not boot: {log.read_text().strip()}")
        for group in self.groups:
            cgroups.split(group, cgroups.DAEMONS)

    def power_on(self) -> None:
        """Boots the host with its previous disk and addresses. Does nothing if the host is already on."""
        if self.is_on:
            return
        holder = self.box.memory.with_suffix(".pid").read_text().strip()
        self.boot(["nsenter", f"--target={self.box.pid}", "--pid", f"--mount=/proc/{holder}/ns/mnt", "setsid",
                   "--fork"], ["sleep", "infinity"], subprocess.DEVNULL)
        try:
            self._plug_in()
            self.start_services()
        except AssertionError:
            # The harness may retry the failed test, and the retry must not find a half-started host.
            self.power_off()
            raise

    def _plug_in(self) -> None:
        # Enter the box's network namespace, but not its pid namespace. The `ip` command names this host by `self.pid`,
        # which is valid only in the real machine's pid namespace.
        subprocess.run(["nsenter", f"--target={self.box.pid}", "--net", "ip", "link", "add", self.name, "up", "master",
                        "bridge0", "type", "veth", "peer", "name", "eth0", "netns", str(self.pid), "address",
                        f"02:00:00:00:00:{self.number:02x}"], env=self.box.environment, check=True)
        self.run("ip", "-batch", "-",
                 input=f"address add {self.ip}/24 dev eth0\nlink set eth0 up\nroute add default via {ROUTER}\n")

    def start_services(self) -> None:
        """Subclasses override this to start their daemons at boot."""

    def power_off(self) -> None:
        """Simulates a power failure. The network link is removed first, so no peer sees a connection close. Files keep
        even unsynced writes."""
        if not self.is_on:
            return
        self.box.run("ip", "link", "delete", self.name)
        os.kill(self.pid, signal.SIGKILL)
        (self.folder / "pid").unlink()
        cgroups.remove(self.groups)


def wait_patiently(condition: Callable[[], T], what: str, seconds: float = START_SECONDS_MAX) -> T:
    """Works like wait_until, but polls at most twice a second. Use it for a condition that is expensive to check, such
    as one that runs kubectl."""
    def ask() -> T:
        value = condition()
        if not value:
            time.sleep(0.5)
        return value

    return wait_until(ask, seconds, what)


class Box(Host):
    """The host whose pid namespace contains all other hosts. `folder` is the folder of a lab that new_box() has
    created."""

    def __init__(self, folder: Path) -> None:
        facts = json.loads((folder / "lab.json").read_text())
        self.lab_folder = folder
        self.memory = folder / "memory"
        self.lab_groups = [Path(group) for group in facts["cgroups"]]
        self.tools = {part: Path(path) for part, path in facts["tools"].items()}
        path = [self.tools[part] / "bin" for part in ("engines", "clients", "kubernetes", "compose")]
        path += [self.tools["engines"] / "usr/bin", self.tools["engines"] / "usr/sbin"]
        # The caller's environment is not inherited, because a proxy, DOCKER_HOST or KUBECONFIG would point outside the
        # lab.
        self.environment = {"PATH": ":".join(map(str, path)) + ":/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8",
                            "HOME": str(folder / "home"), "KUBECONFIG": str(folder / "kubeconfig")}
        super().__init__(self, "box", 1)


def check_machine() -> dict[str, Path]:
    """Checks that this machine can run a lab, and returns this process's cgroups. Raises Unusable if it cannot."""
    if os.geteuid() != 0:
        raise cgroups.Unusable("it takes root")
    tried = subprocess.run(["unshare", *NAMESPACES, "--fork", "true"], capture_output=True, text=True)
    if tried.returncode != 0:
        raise cgroups.Unusable(f"no namespaces: {tried.stderr.strip()}")
    callers = cgroups.of_caller()
    cgroups.check(callers)
    return callers


@contextlib.contextmanager
def new_box() -> Iterator[Box]:
    """Yields a box that is destroyed when the block ends or this process dies. Skips the tests if the machine cannot
    run one."""
    with contextlib.ExitStack() as stack:
        try:
            callers = check_machine()
            tools = dict(zip(PARTS, str(provided_by(HERE / "tools.sh", *PARTS)).splitlines()))
            folder = Path(tempfile.mkdtemp(prefix=cgroups.PREFIX))
            groups = [caller / folder.name for caller in callers.values()]
            lifeline = stack.enter_context(swept_afterwards(folder, groups))
            (folder / "home").mkdir()
            (folder / "lab.json").write_text(json.dumps({"cgroups": list(map(str, groups)), "tools": tools}))
            for group in groups:
                cgroups.make_for_lab(group)
            box = Box(folder)
            box.boot(["setsid", "--fork", "unshare", "--mount", "sh", "-ec", HOLD_MEMORY, str(box.memory)], ["cat"],
                     lifeline)
        except cgroups.Unusable as why:
            skip(f"no lab here: {why}")
        box.run("ip", "-batch", "-", input=f"link add bridge0 up address 02:00:00:00:00:01 type bridge\n"
                                           f"address add {ROUTER}/24 dev bridge0\n")
        yield box


@contextlib.contextmanager
def swept_afterwards(folder: Path, groups: list[Path]) -> Iterator[int]:
    """Has janitor.py remove `folder` and the cgroups `groups` when the block ends or this process dies.

    Yields the read end of a pipe that reaches end-of-file at that moment. Leaving the block waits for the cleanup.
    """
    reading, writing = os.pipe()
    janitor = subprocess.Popen([sys.executable, "-B", HERE / "janitor.py", folder, *groups], stdin=reading,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True)
    try:
        yield reading
    finally:
        os.close(writing)
        os.close(reading)
        complaint, _ = janitor.communicate()
        assert not complaint, f"the lab left something behind:\n{complaint}"
