"""`azimuth wrap`: a redis-server's command line means behind azimuth what it means by itself."""
# load: 8 s, 50 % of a core
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
from typing import Any, Iterator

import harness
import pki
import sanitizer
from harness import Stage, free_port, only_azimuth, spawn, terminate, wait_until
from resp import TLS_PORTS, Client


class Folder:
    """A working directory, in which the server runs wrapped or by itself."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="wrap-", dir=harness.directory()))
        self.port, self.admin = free_port(), f"127.0.0.1:{free_port()}"
        self.settings = self.path / "azimuth.toml"
        self.settings.write_text(f'[node]\ndata_dir = "{self.path}/azimuth"\n[admin]\naddress = "{self.admin}"\n')
        self.wrap = [os.path.abspath(stage.binary), "wrap", "--config", str(self.settings), "--"]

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


if __name__ == "__main__":
    harness.run(__doc__)
