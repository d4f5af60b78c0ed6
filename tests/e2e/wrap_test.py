"""Tests that a redis-server command line means the same under `azimuth wrap` as it does without azimuth."""
# load: 14 s, 50 % of a core
import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile
from typing import Any, Callable, Iterator

import harness
import pki
import sanitizer
from harness import Stage, free_port, only_azimuth, spawn, terminate, wait_until
from resp import TLS_PORTS, Client, Closed, RespError

MANUAL = pathlib.Path(__file__).parents[2] / "examples/manual/docker.md"
# A command prefix that makes file permissions apply to root too. Root could otherwise write to any folder.
AS_ANYBODY = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []


class Folder:
    """A working directory in which redis-server runs, either under `azimuth wrap` or by itself."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="wrap-", dir=harness.directory()))
        self.port, self.admin = free_port(), f"127.0.0.1:{free_port()}"
        self.settings = self.path / "azimuth.toml"
        self.settings.write_text(f'[node]\ndata_dir = "{self.path}/azimuth"\n[admin]\naddress = "{self.admin}"\n')
        self.wrap = [os.path.abspath(stage.binary), "wrap", "--config", str(self.settings), "--"]
        self.local = ["--bind", "127.0.0.1", "--port", str(self.port)]

    @contextlib.contextmanager
    def running(self, *options: str, wrapped: bool = True, stdin: str = "") -> Iterator[Any]:
        words = [*(self.wrap if wrapped else []), "redis-server", *options]
        if stdin:
            words = ["bash", "-c", 'exec "${@:2}" < <(echo "$1")', "bash", stdin, *words]
        with open(self.path / "log", "wb") as log:
            process = spawn(words, log, stdout=log, cwd=self.path)
        started = "event=started" if wrapped else "eady to accept"
        wait_until(lambda: started in self.log() or process.poll() is not None)
        assert process.poll() is None, self.log()
        if wrapped:
            wait_until(lambda: self.ready().stdout == "ready\n", what="azimuth status --ready")
        yield process
        assert terminate(process, self.stage.slow) == 0, self.log()
        sanitizer.check(self.log())

    def starts(self, *options: str, wrapped: bool) -> bool:
        """Returns whether the server starts with these options.

        The server is then killed instead of shut down, because the options may keep it from saving its data.
        """
        (self.path / "empty.conf").touch()  # With --sentinel, redis-server starts only if it has a configuration file.
        words = [*AS_ANYBODY, *(self.wrap if wrapped else []), "redis-server", "empty.conf", *self.local, *options]
        with open(self.path / "log", "wb") as log:
            process = spawn(words, log, stdout=log, cwd=self.path)
        wait_until(lambda: re.search("eady to accept|Sentinel ID", self.log()) or process.poll() is not None)
        code = process.poll()
        process.kill()
        process.wait(20)
        sanitizer.check(self.log())
        assert code in (None, 1, 2), self.log()
        return code is None

    def ready(self) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([self.stage.binary, "status", "--ready", self.admin], capture_output=True, text=True,
                              timeout=20)

    def log(self) -> str:
        return (self.path / "log").read_text(errors="replace")

    def ask(self, *command: Any, password: str = "", address: Any = None) -> Any:
        with Client(address or ("127.0.0.1", self.port)) as client:
            assert not password or client.cmd("AUTH", password) == "OK"
            return client.cmd(*command)


@only_azimuth
def the_data_goes_from_the_plain_server_and_back(stage: Stage) -> None:
    for has_aof in (False, True):
        folder = Folder(stage)
        options = ["--bind", "127.0.0.1", "--port", str(folder.port), "--save", "3600", "1"]
        options += ["--appendonly", "yes"] if has_aof else []
        for turn in range(1, 5):
            with folder.running(*options, wrapped=turn % 2 == 0):
                assert folder.ask("INCR", "turns") == turn
        assert any(folder.path.glob("appendonly*")) == has_aof


@only_azimuth
def the_servers_ports_become_listeners(stage: Stage) -> None:
    folder, tls_port, password = Folder(stage), free_port(), "a \"b\" \\ 'c' $d"
    identity = pki.Authority(str(folder.path)).issue()
    TLS_PORTS[tls_port] = identity.client_context()
    (folder.path / "redis.conf").write_text(
        f"bind 127.0.0.1 -::1\nport {folder.port}\ndaemonize yes\nunixsocket {folder.path}/s\nunixsocketperm 770\n")
    with folder.running("redis.conf", "--requirepass", password, "--save", "", "--tls-port", str(tls_port),
                        "--tls-auth-clients", "no", *identity.server_options()) as process:
        for address in (("127.0.0.1", folder.port), ("127.0.0.1", tls_port), f"{folder.path}/s"):
            assert folder.ask("GET", "a", address=address).startswith("NOAUTH")
            assert b"azimuth_version" in folder.ask("INFO", "azimuth", password=password, address=address)
        assert (folder.path / "s").stat().st_mode & 0o777 == 0o770
        assert "$d" not in pathlib.Path(f"/proc/{process.pid}/cmdline").read_text() + folder.log()
        assert folder.log().count("redis_directive_ignored") == 1 and "name=daemonize" in folder.log(), folder.log()
    assert not (folder.path / "dump.rdb").exists()
    assert folder.ready().returncode == 1


@only_azimuth
def a_configuration_from_a_pipe_holds_also_when_redis_restarts(stage: Stage) -> None:
    for options in ("/dev/stdin --port {}", "- --port {}", "--port {} -", "--port {} - --hz 20"):
        folder = Folder(stage)
        with folder.running(*options.format(folder.port).split(), stdin="bind 127.0.0.1\nrequirepass s3cret"):
            assert folder.ask("GET", "a").startswith("NOAUTH")
            os.kill(int((folder.path / "azimuth/redis/redis.pid").read_text()), signal.SIGKILL)
            wait_until(lambda: folder.log().count("eady to accept") == 2 and folder.ready().returncode == 0)
            assert folder.ask("GET", "a", password="s3cret") is None
            assert folder.ask("GET", "a").startswith("NOAUTH")


@only_azimuth
def azimuths_own_settings_may_come_from_a_pipe(stage: Stage) -> None:
    folder = Folder(stage)
    folder.wrap[3] = "/dev/stdin"
    with folder.running("--bind", "127.0.0.1", "--port", str(folder.port),
                        stdin=folder.settings.read_text() + '[redis]\npassword = "s3cret"'):
        assert folder.ask("GET", "a").startswith("NOAUTH")


@only_azimuth
def a_replica_announces_the_port_that_clients_use(stage: Stage) -> None:
    folder, primary = Folder(stage), stage.redis("--repl-diskless-sync-delay", "0")
    with folder.running("--bind", "127.0.0.1", "--port", str(folder.port),
                        "--replicaof", "127.0.0.1", str(primary.port)), primary.connect() as client:
        wait_until(lambda: f",port={folder.port},".encode() in client.cmd("INFO", "replication"))


@only_azimuth
def protected_mode_keeps_a_server_without_a_password_on_loopback(stage: Stage) -> None:
    folder = Folder(stage)
    for options in ("", "--bind * --protected-mode yes", "--requirepass x --user default on NoPass"):
        with folder.running("--port", str(folder.port), *options.split()):
            assert f"azimuth ready listen=127.0.0.1:{folder.port} " in folder.log()
            assert "event=protected_mode" in folder.log()


@only_azimuth
def what_cannot_work_is_refused_with_the_reason(stage: Stage) -> None:
    folder = Folder(stage)
    for options, reason in (("--cluster-enabled yes", "cluster://"), ("--sentinel", "sentinel://"),
                            ("--port 0", "give a port"), ("--port many", "bind and port"),
                            ("--tls-port 1 --tls-protocols TLSv1.3", "not fewer"),
                            ("--tls-port 1 --tls-auth-clients-user CN", "tls-auth-clients-user:"),
                            ("--tls-port 1 --tls-ciphers HIGH", "tls-ciphers:"),
                            ("--unixsocket s --unixsocketgroup users", "unixsocketgroup:"),
                            ("--port 1 redis.conf", "file first"),
                            ("--tls-port 1", "tls-port needs"), ("none.conf", "cannot read none.conf"),
                            (f"--port {folder.port} --requirpass s3cret", "requirpass ...")):
        done = subprocess.run([*folder.wrap, "redis-server", *options.split(), "--requirepass", "s3cret"],
                              cwd=folder.path, capture_output=True, text=True, timeout=30)
        assert done.returncode in (1, 2) and reason in done.stderr and "s3cret" not in done.stderr, done


@only_azimuth
@harness.needs(redis=(7, 0, 1))
def a_value_may_begin_with_dashes(stage: Stage) -> None:
    for wrapped in (False, True):
        folder = Folder(stage)
        with folder.running(*folder.local, "--save", "--requirepass", "--x9", "--hz", "20", wrapped=wrapped):
            assert folder.ask("CONFIG", "GET", "hz", password="--x9") == [b"hz", b"20"]
            assert folder.ask("CONFIG", "GET", "save", password="--x9") == [b"save", b""]


def shut_down(client: Client, process: Any, *options: str) -> None:
    client.send("SHUTDOWN", *options)
    assert client.read_to_end() == b""
    assert process.wait(40) == 0


@only_azimuth
def shutdown_saves_as_told_and_ends_the_process(stage: Stage) -> None:
    folder = Folder(stage)
    for options, count in (((), 1), (("NOSAVE",), 2), (("SAVE",), 2)):
        with folder.running(*folder.local) as process, Client(("127.0.0.1", folder.port)) as client:
            assert client.cmd("INCR", "turns") == count
            shut_down(client, process, *options)
        assert "redis_ended" not in folder.log() and folder.log().count("event=redis_started") == 1, folder.log()
        assert not re.search("level=warn .*(is starting|Configuration loaded|ready to exit)", folder.log())


@only_azimuth
def a_dead_primary_is_restarted_only_if_its_replica_loses_nothing(stage: Stage) -> None:
    for appendonly in ("no", "yes"):
        folder, replica = Folder(stage), stage.redis()
        options = ["--appendonly", appendonly, "--appendfsync", "always", "--repl-diskless-sync", "no"]
        with open(folder.path / "log", "wb") as log:
            process = spawn([*folder.wrap, "redis-server", *folder.local, *options], log, stdout=log, cwd=folder.path)
        with replica.connect() as copy:
            wait_until(lambda: folder.ready().returncode == 0)
            assert copy.cmd("REPLICAOF", "127.0.0.1", folder.port) == "OK"
            wait_until(lambda: b"master_link_status:up" in copy.cmd("INFO", "replication"))
            assert folder.ask("SET", "k", "v") == "OK"
            wait_until(lambda: copy.cmd("GET", "k"))
            assert folder.ask("CONFIG", "SET", "hz", 20) == "OK"  # Azimuth looks at Redis before it answers this.
            os.kill(int((folder.path / "azimuth/redis/redis.pid").read_text()), signal.SIGKILL)
            wait_until(lambda: process.poll() is not None or folder.log().count("eady to accept") == 2)
            if appendonly == "no":
                assert process.poll() == 1 and "event=redis_not_restarted" in folder.log(), folder.log()
                assert copy.cmd("GET", "k") == b"v"
            else:
                assert folder.ask("GET", "k") == b"v"
                assert copy.cmd("REPLICAOF", "NO", "ONE") == "OK"
                assert terminate(process, stage.slow) == 0, folder.log()
        sanitizer.check(folder.log())


@only_azimuth
def redis_decides_whether_shutdown_is_allowed(stage: Stage) -> None:
    folder = Folder(stage)
    options = "--requirepass x --user app on >y ~* +@all -shutdown --lua-time-limit 10".split()
    with folder.running(*folder.local, *options) as process, Client(("127.0.0.1", folder.port)) as client:
        assert client.cmd("SHUTDOWN").startswith("NOAUTH")
        assert client.cmd("AUTH", "app", "y") == "OK" and client.cmd("SHUTDOWN").startswith("NOPERM")
        assert client.cmd("AUTH", "default", "x") == "OK" and client.cmd("SHUTDOWN", "?").startswith("ERR syntax")
        (folder.path / "dump.rdb").mkdir()
        assert client.cmd("SHUTDOWN").startswith("ERR Errors trying to SHUTDOWN")
        assert client.cmd("PING") == "PONG"
        wait_until(lambda: re.search("level=warn .*Error trying to save", folder.log()), what="a warning")

        # The script has written, so SCRIPT KILL cannot stop it. Only SHUTDOWN NOSAVE can.
        client.send("EVAL", "redis.call('SET', 'a', 1) while true do end", 0)
        wait_until(lambda: "low script detected" in folder.log(), what="Redis is busy")
        with Client(("127.0.0.1", folder.port)) as other:
            assert other.cmd("AUTH", "x") == "OK"
            shut_down(other, process, "NOSAVE")


@only_azimuth
def the_servers_limits_on_clients_hold(stage: Stage) -> None:
    folder = Folder(stage)
    with folder.running(*folder.local, "--timeout", "1"), Client(("127.0.0.1", folder.port)) as idle:
        assert idle.read_to_end() == b""
    with folder.running(*folder.local, "--maxclients", "40"), contextlib.ExitStack() as clients:
        for _ in range(40):
            assert clients.enter_context(Client(("127.0.0.1", folder.port))).cmd("PING") == "PONG"
        assert "max number of clients" in clients.enter_context(Client(("127.0.0.1", folder.port))).read()


# --- the manual's list of differences

Probe = Callable[[Folder, bool], object]


def is_refused(*command: str) -> Probe:
    return lambda folder, _: isinstance(folder.ask(*command), RespError)


def closes_idle_clients(folder: Folder, wrapped: bool) -> bool:
    assert folder.ask("CONFIG", "SET", "timeout", 1) == "OK"
    with Client(("127.0.0.1", folder.port)) as idle:
        return not idle.silent(3 if wrapped else 20)


def lacks_ipv6(folder: Folder, wrapped: bool) -> bool:
    try:
        return bool(folder.ask("PING", address=("::1", folder.port)) != "PONG")
    except (OSError, Closed):
        # On a machine without IPv6 loopback, the plain server is unreachable too. Return the expected result there, so
        # that the test passes.
        addresses = pathlib.Path("/proc/net/if_inet6")
        return wrapped or (addresses.exists() and " lo" in addresses.read_text())


# The manual lists how `azimuth wrap` differs from a plain server. Each key here is the text in backticks that names one
# such difference. Each value is a probe that must return true under `azimuth wrap`, and false for the plain server.
WHILE_RUNNING: dict[str, Probe] = {
    "REPLICAOF": is_refused("REPLICAOF", "NO", "ONE"),
    "replica-priority": lambda folder, _: folder.ask("CONFIG", "GET", "replica-priority")[1] == b"0",
    "CONFIG GET port": lambda folder, _: folder.ask("CONFIG", "GET", "port")[1] == b"0",
    "ACL LOAD": is_refused("ACL", "LOAD"),
    "--bind 0.0.0.0 ::": lacks_ipv6,
    "CONFIG SET bind": lambda folder, _: "set by azimuth" in folder.ask("CONFIG", "SET", "bind", "127.0.0.1"),
    # This probe comes last, because afterwards Redis closes connections that azimuth may be about to use.
    "CONFIG SET timeout": lambda folder, wrapped: not closes_idle_clients(folder, wrapped),
}
AFTER_RESTART = "CONFIG REWRITE"
REFUSED_AT_START = ("--cluster-enabled yes", "--sentinel", '--rename-command CONFIG ""', "--dir")


@only_azimuth
@harness.needs(redis=(6, 2))
def the_manual_lists_the_differences_that_there_are(stage: Stage) -> None:
    section = MANUAL.read_text().partition("### What differs from the stock image")[2].partition("\n## ")[0]
    listed = re.findall("`(.*?)`", "".join(re.findall(r"(?m)^- .*", section)))
    assert sorted(listed) == sorted([*WHILE_RUNNING, AFTER_RESTART, *REFUSED_AT_START]), listed
    for wrapped in (False, True):
        folder = Folder(stage)
        (folder.path / "users.acl").touch()
        options = ["--bind", "127.0.0.1", "-::1", "--port", str(folder.port), "--aclfile", "users.acl"]
        with folder.running(*options, wrapped=wrapped):
            assert folder.ask("CONFIG", "SET", "hz", 20) == "OK"
            for name, probe in WHILE_RUNNING.items():
                assert probe(folder, wrapped) == wrapped, (name, wrapped)
        with folder.running(*options, wrapped=wrapped):
            assert (folder.ask("CONFIG", "GET", "hz")[1] == b"20") == wrapped


@only_azimuth
def the_manual_lists_the_starts_that_only_azimuth_refuses(stage: Stage) -> None:
    for option in REFUSED_AT_START:
        folder = Folder(stage)
        (folder.path / "closed").mkdir(0o500)
        words = ["--dir", "closed"] if option == "--dir" else shlex.split(option)
        if option.startswith("--cluster"):
            # Choose a port for which the cluster bus port, 10000 higher, is free too.
            folder.local[-1] = str(harness.free_ports(1, distances=(10000,)))
        assert folder.starts(*words, wrapped=False) and not folder.starts(*words, wrapped=True), folder.log()
    assert "Redis cannot save to" in folder.log()
    assert folder.starts(*words, "--save", "", wrapped=True), folder.log()


if __name__ == "__main__":
    harness.run(__doc__)
