"""Tests that a user without root's rights can run `azimuth wrap`, and make a cluster with `init` and `join`."""
# load: 8 s, 40 % of a core
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from typing import Any, Iterator

import harness
import sanitizer
from harness import Stage, free_port, free_ports, only_azimuth, spawn, terminate, wait_until
from resp import Client

IS_ROOT = os.geteuid() == 0
UID = 54321  # This user id has no entry in /etc/passwd, like the arbitrary user of a container.
AS_USER = ["setpriv", f"--reuid={UID}", f"--regid={UID}", "--clear-groups", "--pdeathsig=keep"] if IS_ROOT else []


class User:
    """An unprivileged user for whom HOME is not set.

    The user gets a folder in /tmp with a copy of azimuth, because the build folder may be accessible only to root.
    """

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.top = pathlib.Path(tempfile.mkdtemp(prefix="azimuth-", dir="/tmp"))
        self.top.chmod(0o755)
        self.binary = shutil.copyfile(stage.binary, self.top / "azimuth")
        self.binary.chmod(0o755)
        self.launcher = AS_USER
        self.variables = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        self.variables |= {"PATH": "/usr/local/bin:/usr/bin:/bin", "AZIMUTH_CONFIG": "",
                           "TMPDIR": str(self.folder("tmp"))}

    def __enter__(self) -> "User":
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self.top)

    def folder(self, name: str, mode: int = 0o700) -> pathlib.Path:
        path = self.top / name
        path.mkdir(mode)
        if IS_ROOT:
            os.chown(path, UID, UID)
        return path

    @contextlib.contextmanager
    def running(self, cwd: pathlib.Path, *words: str, **variables: str) -> Iterator[pathlib.Path]:
        """Runs a node, and yields the file with its output."""
        with tempfile.NamedTemporaryFile(dir=harness.directory(), delete=False) as file:
            process = spawn([*self.launcher, self.binary, *words], file, stdout=file, cwd=cwd,
                            env=self.variables | variables)
        log = pathlib.Path(file.name)
        try:
            wait_until(lambda: "event=started" in log.read_text() or process.poll() is not None, 60, "the start")
            assert process.poll() is None, log.read_text()
            yield log
        finally:
            code = terminate(process, self.stage.slow)
        sanitizer.check(log.read_text())
        assert code == 0, log.read_text()


def wrap(port: int) -> list[str]:
    if not IS_ROOT and any(os.access(path, os.W_OK) for path in ("/var/lib", "/var/lib/azimuth")):
        raise harness.Skipped("this user may write to the machine's own /var/lib/azimuth")
    return ["wrap", "--", "redis-server", "--port", str(port), "--dbfilename", f"{port}.rdb"]


def ask(port: int, *command: str, password: str = "") -> Any:
    with Client(("127.0.0.1", port)) as client:
        if password:
            client.cmd("AUTH", password)
        return client.cmd(*command)


@only_azimuth
def two_wraps_share_a_directory_and_each_finds_its_own_files_again(stage: Stage) -> None:
    with User(stage) as user:
        cwd, first, second = user.folder("work"), free_port(), free_port()
        with user.running(cwd, *wrap(first)), user.running(cwd, *wrap(second)) as log:
            assert re.search(f"data_dir_not_used .*azimuth-{first}", log.read_text())
            for command in ("SET k v", "ACL SETUSER app on", "CONFIG REWRITE"):
                assert ask(first, *command.split()) == "OK"
        with user.running(cwd, *wrap(second)), user.running(cwd, *wrap(first), HOME=str(user.folder("home"))):
            assert ask(first, "GET", "k") == b"v" and b"app" in ask(first, "ACL", "USERS")
            assert ask(second, "DBSIZE") == 0 and b"app" not in ask(second, "ACL", "USERS")
        assert (cwd / f".azimuth-{first}").stat().st_mode & 0o777 == 0o700


@only_azimuth
def a_cache_starts_in_a_read_only_directory_and_keeps_its_folder(stage: Stage) -> None:
    with User(stage) as user:
        cwd, port = user.folder("read-only", 0o500), free_port()
        with user.running(cwd, *wrap(port), "--save", "", HOME=str(cwd)):
            assert ask(port, "ACL", "SETUSER", "app", "on") == ask(port, "CONFIG", "REWRITE") == "OK"
        cwd.chmod(0o700)
        with user.running(cwd, *wrap(port), "--save", ""):
            assert b"app" in ask(port, "ACL", "USERS")


@only_azimuth
def wrap_starts_in_a_directory_too_deep_for_a_socket(stage: Stage) -> None:
    port = free_port()
    with User(stage) as user, user.running(user.folder("a deep one " * 12), *wrap(port)):
        assert ask(port, "SET", "k", "v") == "OK"


@only_azimuth
def the_folder_of_another_user_is_neither_used_nor_passed_over(stage: Stage) -> None:
    if not IS_ROOT:
        raise harness.Skipped("it takes root to act as two users")
    with User(stage) as user:
        cwd, port = user.folder("work"), free_port()
        (cwd / f".azimuth-{port}").mkdir()
        done = subprocess.run([*AS_USER, user.binary, *wrap(port)], cwd=cwd, env=user.variables, capture_output=True,
                              text=True, timeout=60)
        assert done.returncode == 1 and "not a folder of this user" in done.stderr, done


@only_azimuth
def the_default_folder_serves_if_only_its_subfolder_is_writable(stage: Stage) -> None:
    if not IS_ROOT or subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
        raise harness.Skipped("it takes a mount namespace to replace /var/lib")
    with User(stage) as user:
        lib = user.folder("lib")
        volume = lib / "azimuth/redis"
        volume.mkdir(parents=True)
        volume.parent.chmod(0o755)
        volume.chmod(0o777)  # The folder belongs to root but is writable for everybody, like a Kubernetes emptyDir.
        user.launcher = ["unshare", "--mount", "sh", "-c",
                         'mount --bind "$0" /var/lib && exec "$@"', str(lib), *AS_USER]
        with user.running(user.folder("work"), *wrap(free_port())) as log:
            assert (volume / "redis.conf").exists(), log.read_text()


@only_azimuth
def init_and_join_make_a_cluster(stage: Stage) -> None:
    with User(stage) as user, contextlib.ExitStack() as nodes:
        def start(name: str, port: int, *words: str) -> pathlib.Path:
            home = user.folder(name)
            return nodes.enter_context(user.running(home, *words, "--name", name, "--own-redis", "--advertise",
                                                    "127.0.0.1", "--base-port", str(port), HOME=str(home)))

        first, second = (free_ports(1, (1000, 3000)) for _ in range(2))
        log = start("a", first, "init")
        token = wait_until(lambda: re.search(r"azimuth join (\S{40,})\s", log.read_text()), 60, "the token")[1]
        start("b", second, "join", token)
        password = (user.top / "a/.azimuth/redis.password").read_text().strip()
        wait_until(lambda: ask(second, "SET", "k", "v", password=password) == "OK", 60, "a write")
        assert ask(first, "GET", "k", password=password) == b"v"
        with Client(str(user.top / "b/.azimuth/data/redis/redis.sock")) as replica:
            assert replica.cmd("AUTH", password) == "OK"
            wait_until(lambda: replica.cmd("GET", "k") == b"v", 60, "the copy")


if __name__ == "__main__":
    harness.run(__doc__)
