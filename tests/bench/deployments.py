"""The two systems that gigabytes.py compares, behind one interface: an azimuth cluster, and plain Redis with Sentinel.

Each has three members on loopback, numbered 0 to 2, and begins as one plain Redis. Every wait raises harness.Late at
`Deployment.deadline`.
"""
import abc
import contextlib
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

import followed
import harness
from disks import AOF, OLD_RDB, OwnRedis
from harness import RedisServer
from node import get_page
from resp import Client

MEMBERS = range(3)
DOWN_AFTER_MS = 5000
# With Redis's defaults, the control would wait 5 s before each copy, and repeat copies. That would flatter azimuth.
TUNING = ("--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb",
          "--client-output-buffer-limit", "replica", "1gb", "0", "0")
AT_REST = {"loading": "0", "aof_enabled": "1", "aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}
FULL_COPY = r"Full resync from (master|primary)|Starting to receive RDB and replication stream"


class Deployment(abc.ABC):
    """`redis_options` go to every redis-server. The caller must call close()."""

    def __init__(self, redis_options: Sequence[str]) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
        self.backup_file = str(self.folder / "backup.rdb")
        self.redis_options = redis_options
        self.deadline = 0.0  # by time.monotonic()
        self.failures: list[str] = []  # the messages of the commands that have reported a failure
        self.servers: list[Any] = []  # each member's RedisServer or OwnRedis
        self.processes: dict[int, subprocess.Popen[bytes]] = {}  # for each member, the process that stop() signals

    @abc.abstractmethod
    def adopt(self) -> None:
        """Puts the running Redis of member 0 under the system's control."""

    @abc.abstractmethod
    def join(self, member: int) -> None:
        """Adds a member without data."""

    @abc.abstractmethod
    def start(self, member: int, primary: int) -> None:
        """Starts a member from its files, and does not wait for it."""

    @abc.abstractmethod
    def crash(self, member: int) -> None:
        """Kills the member's processes."""

    @abc.abstractmethod
    def back_up(self) -> None:
        """Writes `backup_file` from a replica."""

    @abc.abstractmethod
    def connect(self, timeout: float) -> Client:
        """Returns an application's connection. Raises OSError or resp.Closed if the attempt fails."""

    @abc.abstractmethod
    def elections(self) -> int:
        """Counts the elections that were won so far."""

    def prepare(self) -> None:
        """Waits for whatever a system that has long been running would have done. This time is not measured."""

    def hand_over(self) -> None:
        """Does what an operator must do before the primary stops while its replicas run."""

    def is_ready(self, member: int) -> bool:
        """Whether the system agrees that a member whose Redis is in sync is ready."""
        return True

    def options_of(self, member: int) -> list[str]:
        return ["--logfile", str(self.folder / f"redis-{member}.log"), *self.redis_options]

    def add_server(self, *options: str) -> None:
        server = RedisServer(*AOF, *OLD_RDB, *self.options_of(len(self.servers)), *options, start=False)
        server.dir = shutil.move(server.dir, self.folder)
        self.servers.append(server)

    def wait(self, condition: Callable[[], Any], what: str) -> Any:
        return harness.wait_until(condition, round(self.deadline - time.monotonic()), what)

    def run(self, *words: str) -> str:
        """Runs a command and returns its output. Adds to `failures` if the command fails."""
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=self.deadline - time.monotonic())
        if done.returncode != 0:
            self.failures.append(f"exit code {done.returncode}: {done.stderr.strip()[-300:]}")
        return done.stdout

    def stop(self, *members: int) -> None:
        """Sends SIGTERM to the members at the same time, and waits until they have saved and ended."""
        processes = [self.processes[member] for member in members]
        for process in processes:
            process.terminate()
        self.wait(lambda: all(each.poll() is not None for each in processes), f"the members {members} end")
        self.failures += [f"exit code {each.returncode} after SIGTERM" for each in processes if each.returncode]

    def primary(self) -> int:
        """Waits until exactly one Redis is a primary, and returns its member."""
        def alone() -> list[int]:
            found = [member for member, each in enumerate(self.servers) if followed.info(each).get("role") == "master"]
            return found if len(found) == 1 else []
        return int(self.wait(alone, "one primary")[0])

    def replicas(self) -> list[int]:
        primary = self.primary()
        return [member for member in MEMBERS if member != primary]

    def settle(self) -> None:
        """Waits until every member has the primary's data, in memory and in a complete AOF."""
        def is_settled(member: int) -> bool:
            info = followed.info(self.servers[member], "default")
            is_linked = info.get("master_link_status") != "down"
            return AT_REST.items() <= info.items() and is_linked and self.is_ready(member)

        self.wait(lambda: all(map(is_settled, range(len(self.servers)))), "all members are in sync")
        primary = self.servers[self.primary()]
        goal = int(self.wait(lambda: followed.info(primary), "the primary answers")["master_repl_offset"])
        self.wait(lambda: all(int(followed.info(each).get("master_repl_offset", -1)) >= goal for each in self.servers),
                  "the replicas catch up")

    def count_in_logs(self, program: str, pattern: str) -> int:
        return sum(len(re.findall(pattern, log.read_text(errors="replace")))
                   for log in self.folder.glob(f"{program}-*.log"))

    def copies(self) -> int:
        """Counts the full copies that the members have begun to receive so far."""
        return self.count_in_logs("redis", FULL_COPY)

    def kill_redis(self, member: int) -> None:
        """Kills the member's Redis, and any child that is saving."""
        server = self.servers[member]
        if isinstance(server, RedisServer) and server.process and server.process.poll() is None:
            os.killpg(server.process.pid, signal.SIGKILL)
        server.kill()

    def close(self) -> None:
        """Kills all processes and deletes the data."""
        for member in range(len(self.servers)):
            self.crash(member)
        shutil.rmtree(self.folder, ignore_errors=True)


class SentinelDeployment(Deployment):
    """The control. Its three Sentinels outlive a member's crash, and stop only with the last member."""

    def __init__(self, redis_options: Sequence[str]) -> None:
        super().__init__([*TUNING, *redis_options])
        self.sentinels = [followed.Sentinel("--logfile", str(self.folder / f"sentinel-{each}.log")) for each in MEMBERS]
        self.is_watched = False

    def adopt(self) -> None:
        self.processes[0] = self.servers[0].process
        for sentinel in self.sentinels:
            sentinel.watch(self.servers[0], self.sentinels, DOWN_AFTER_MS).start()
        self.is_watched = True

    def join(self, member: int) -> None:
        primary = self.primary()
        self.add_server()
        self.start(member, primary)

    def start(self, member: int, primary: int) -> None:
        server, source = self.servers[member], self.servers[primary]
        server.options = [*AOF, *OLD_RDB, *self.options_of(member)]
        if member != primary:
            server.options += ["--replicaof", source.host, str(source.port)]
        elif harness.server_has((7, 0)):
            # After a start of all, both replicas need a copy. The primary waits for both, so that they share one.
            server.options += ["--repl-diskless-sync-delay", "5", "--repl-diskless-sync-max-replicas", "2"]
        self.processes[member] = server.start(wait=False).process
        sentinel = self.sentinels[member]
        if sentinel.process.poll() is not None:
            sentinel.lines = pathlib.Path(sentinel.dir, "sentinel.conf").read_text().splitlines()
            sentinel.restart()

    def stop(self, *members: int) -> None:
        if all(member in members or process.poll() is not None for member, process in self.processes.items()):
            self.stop_sentinels()
        super().stop(*members)

    def stop_sentinels(self) -> None:
        for sentinel in self.sentinels:
            sentinel.kill()

    def crash(self, member: int) -> None:
        self.kill_redis(member)

    def prepare(self) -> None:
        def knows_all(sentinel: followed.Sentinel) -> bool:
            replicas = followed.ask(sentinel, "SENTINEL", "REPLICAS", followed.NAME)
            return sum(each[each.index(b"flags") + 1] == b"slave" for each in replicas) == len(self.servers) - 1

        if self.is_watched:
            self.wait(lambda: all(map(knows_all, self.sentinels)), "the Sentinels see all replicas")

    def named_port(self) -> int:
        return int(followed.ask(self.sentinels[0], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", followed.NAME)[1])

    def hand_over(self) -> None:
        before = self.named_port()
        self.sentinels[0].fail_over()
        self.wait(lambda: self.named_port() != before, "Sentinel names another primary")

    def back_up(self) -> None:
        self.run("redis-cli", "-p", str(self.servers[self.replicas()[0]].port), "--rdb", self.backup_file)

    def connect(self, timeout: float) -> Client:
        return Client(("127.0.0.1", self.named_port() if self.is_watched else self.servers[0].port), timeout)

    def elections(self) -> int:
        return self.count_in_logs("sentinel", r"\+elected-leader")

    def close(self) -> None:
        self.stop_sentinels()
        super().close()


class AzimuthDeployment(Deployment):
    """A cluster as `azimuth init` and `join` make it. Azimuth runs the adopted Redis too from its first restart on."""

    PEER_PORT_ABOVE, ADMIN_PORT_ABOVE = 1000, 3000  # the distances from --base-port

    def __init__(self, redis_options: Sequence[str], binary: str) -> None:
        super().__init__(redis_options)
        self.binary = binary
        self.ports = [harness.free_ports(1, (self.PEER_PORT_ABOVE, self.ADMIN_PORT_ABOVE)) for _ in MEMBERS]
        self.homes = [self.folder / f"m{member}" for member in MEMBERS]
        self.settings = [home / "azimuth.toml" for home in self.homes]
        self.logs = [self.folder / f"azimuth-{member}.log" for member in MEMBERS]
        self.turns = itertools.count()

    def spawn(self, member: int, *words: str) -> None:
        # `join` takes no options for Redis, so a script on the PATH adds them.
        script = self.folder / f"bin-{member}" / "redis-server"
        script.parent.mkdir(exist_ok=True)
        server = shlex.quote(str(shutil.which("redis-server")))
        script.write_text(f'#!/bin/sh\nexec {server} "$@" {shlex.join(self.options_of(member))}\n')
        script.chmod(0o755)
        with open(self.logs[member], "ab") as log:
            self.processes[member] = harness.spawn([self.binary, *words], log, stdout=log,
                                                   env={"PATH": f"{script.parent}:{os.environ['PATH']}"})

    def set_up(self, member: int, *words: str) -> None:
        """Runs `init` or `join` until it has given its verdict. The command then stays as the node's parent."""
        self.spawn(member, *words, "--dir", str(self.homes[member]), "--base-port", str(self.ports[member]),
                   "--name", f"m{member}", "--zone", f"z{member}", "--advertise", "127.0.0.1")
        process, log = self.processes[member], self.logs[member]
        self.wait(lambda: process.poll() is not None or "The node runs here" in log.read_text(), f"{words[0]} ends")
        assert process.poll() is None, log.read_text()[-1000:]
        self.failures += re.findall(r"(?m)^azimuth: .*", log.read_text())[:1]

    def command(self, member: int, *words: str) -> str:
        return self.run(self.binary, *words, "--config", str(self.settings[member]))

    def adopt(self) -> None:
        self.set_up(0, "init", "--redis", self.servers[0].endpoint)

    def join(self, member: int) -> None:
        self.servers.append(OwnRedis(str(self.homes[member] / "data"), ()))
        self.set_up(member, "join", self.command(0, "token").split()[-1], "--own-redis")

    def start(self, member: int, primary: int) -> None:
        adopted, settings = self.servers[member], self.settings[member]
        if isinstance(adopted, RedisServer):
            self.servers[member] = OwnRedis(str(self.homes[member] / "data"), ())
            os.rename(adopted.dir, self.servers[member].dir)
            settings.write_text(settings.read_text().replace(f'address = "{adopted.endpoint}"',
                                                             f"command = {json.dumps(self.servers[member].command)}"))
        self.spawn(member, "run", "--config", str(settings))

    def stop(self, *members: int) -> None:
        super().stop(*members)
        for server in (self.servers[member] for member in members):
            if isinstance(server, RedisServer):  # Azimuth does not stop an adopted Redis.
                server.process.terminate()
                server.process.wait(self.deadline - time.monotonic())

    def crash(self, member: int) -> None:
        process = self.processes.get(member)
        if process is None or process.poll() is not None:
            return self.kill_redis(member)
        # The node is frozen first, because it would otherwise report its Redis's death and hand over.
        pids = [process.pid, *harness.children(process.pid)]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        self.kill_redis(member)
        for pid in reversed(pids):
            os.kill(pid, signal.SIGKILL)
        process.wait()
        # The kernel may hold a killed node's ports for a moment.
        harness.wait_until(lambda: not any(map(harness.running, pids)) and not self.listens(member))

    def listens(self, member: int) -> bool:
        with contextlib.suppress(OSError), Client(("127.0.0.1", self.ports[member])):
            return True
        return False

    def is_ready(self, member: int) -> bool:
        with contextlib.suppress(OSError):
            return bool(get_page(self.ports[member] + self.ADMIN_PORT_ABOVE, "/readyz/synced")[0] == 200)
        return member not in self.processes

    def back_up(self) -> None:
        self.command(self.replicas()[0], "backup", self.backup_file)

    def restore(self) -> None:
        self.command(self.replicas()[0], "restore", self.backup_file, "--yes")

    def connect(self, timeout: float) -> Client:
        ports = self.ports[:len(self.processes)] or [self.servers[0].port]
        return Client(("127.0.0.1", ports[next(self.turns) % len(ports)]), timeout)

    def elections(self) -> int:
        return self.count_in_logs("azimuth", " event=leads ")
