"""The stage of the end-to-end tests: real redis-servers, azimuth in front of them, and a runner.

A test is a function marked @test that takes a Stage. `--azimuth direct` leaves azimuth out: the
same test then talks to redis-server itself, which proves the test before it judges azimuth.
`--tls` puts TLS on both sides of azimuth.

Everything started here is on loopback, dies with the test program even when that is killed
(PR_SET_PDEATHSIG: start processes from the main thread), and lives in one temporary directory
that is removed at the end. A sanitizer's report in azimuth's log fails the test that caused it.
"""
import argparse
import atexit
import contextlib
import ctypes
import functools
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import pki
import sanitizer
import seccomp
import stalls
from resp import TLS_PORTS, Client, Closed
from sanitizer import is_sanitized
from second_try import BRIEF_STALL_S, STALL_S, Late, NotStaged, evidence_for

SKIP = 77
LIBC = ctypes.CDLL(None, use_errno=True)
PR_SET_PDEATHSIG = 1

_live = []  # processes to kill at exit, newest last
_directory = None
tls = None  # with --tls: the pki.Identity of all servers and clients


def directory():
    global _directory
    if _directory is None:
        _directory = tempfile.mkdtemp(prefix="azimuth-e2e-")
    return _directory


def _end_supervised() -> None:
    """The Redis of a killed azimuth wants to save, and would wait for ever once its directory is gone."""
    for folder, _, _ in os.walk(directory()):
        with contextlib.suppress(OSError, ValueError):
            pid = int(pathlib.Path(folder, "redis.pid").read_text())
            if os.readlink(f"/proc/{pid}/cwd").startswith(os.path.realpath(directory())):
                os.killpg(pid, signal.SIGKILL)


def _clean_up():
    for process in reversed(_live):
        if process.poll() is None:
            try:
                process.send_signal(signal.SIGCONT)
                process.kill()
                process.wait(10)
            except OSError:
                pass
    if _directory:
        _end_supervised()
        shutil.rmtree(_directory, ignore_errors=True)


atexit.register(_clean_up)


def use_tls():
    """Servers that are made from here on listen by TLS only, except on UNIX sockets."""
    global tls
    tls = tls or pki.Authority(directory()).issue()


def tls_options(redis, port=None):
    """Options of `azimuth run`: TLS towards `redis` if that speaks it, and with --tls for the first listener."""
    identity = getattr(redis, "azimuth_identity", None)
    settings = ["redis." + each for each in identity.redis_settings()] if identity else []
    if tls and port:
        TLS_PORTS[port] = tls.client_context()
        settings += ["listen.0." + each for each in tls.listen_settings()]
    return [word for each in settings for word in ("--set", each)]


def server_folder(server):
    """Whose `redis-server` is that one: a binary by its path, or one by its name in tests/servers.sh, which fetches it
    if it has to. Raises Skipped where it cannot be had."""
    if "/" in server:
        folder = tempfile.mkdtemp(prefix="server-", dir=directory())
        os.symlink(os.path.abspath(server), os.path.join(folder, "redis-server"))
        return folder
    fetch = pathlib.Path(__file__).parents[1] / "servers.sh"
    fetched = subprocess.run([fetch, server], capture_output=True, text=True)
    if fetched.returncode == SKIP:
        raise Skipped(fetched.stderr.rpartition("skipped: ")[2].strip())
    assert fetched.returncode == 0, fetched.stderr
    return fetched.stdout.strip()


def use_server(server):
    """Makes `redis-server` mean another one from here on."""
    os.environ["PATH"] = server_folder(server) + os.pathsep + os.environ["PATH"]
    server_version.cache_clear()


@functools.lru_cache(maxsize=None)
def server_version():
    """Of the `redis-server` that the tests start: "redis" or "valkey", and its numbers."""
    said = subprocess.run(["redis-server", "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout
    kind, version = re.match(r"(\w+) server v=(\S+)", said).groups()
    return kind.lower(), tuple(int(part) for part in version.split("."))


def server_has(redis, valkey=(7, 2)):
    """Whether that server can do what came with this version of Redis, or of Valkey; None: never."""
    kind, version = server_version()
    since = {"redis": redis, "valkey": valkey}[kind]
    return since is not None and version >= since


def loses_failed_logins():
    """Redis from 7.2 on and Valkey before 9 do not answer a failed AUTH behind a reply that has not left yet."""
    kind, version = server_version()
    return version >= (7, 2) if kind == "redis" else version < (9,)


class Broken(AssertionError):
    """A guarantee does not hold: a write lost or done twice, a stale read."""


class Skipped(Exception):
    """Ends a test that can show nothing here, with the reason. tests/run.sh lists these at its end."""


def held(holds, what):
    if not holds:
        raise Broken(what)


def in_time(done: object, what: object, since: float | None = None, stall_s: float = STALL_S) -> None:
    """Asserts something that only a stall of the machine may prevent. `Late` explains the arguments."""
    if not done:
        raise Late(what, since, stall_s)


def promptly(done: object, what: object, since: float | None = None) -> None:
    """Like in_time, where a stall of tens of milliseconds is enough to prevent it."""
    in_time(done, what, since, BRIEF_STALL_S)


def staged(came_about: object, what: str) -> None:
    """Asserts that the test has reached the situation that it wants to judge. `what` says what went otherwise."""
    if not came_about:
        raise NotStaged(what)


def wait_until(condition, seconds=20.0, what="condition", stall_s=STALL_S):
    """Waits for condition() to be true and returns its value; raises Late after the deadline, and sanitizer.Report as
    soon as an azimuth has died of one."""
    deadline = time.monotonic() + seconds
    pause = 0.001
    while True:
        value = condition()
        if value:
            return value
        sanitizer.check_ended()
        if time.monotonic() > deadline:
            raise Late(f"not within {seconds} s: {what}", deadline - seconds, stall_s)
        time.sleep(pause)
        pause = min(pause * 1.5, 0.05)


_ports_taken = []


def claim_port(port):
    """None if somebody listens there, or another test has claimed it."""
    claim = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        try:
            claim.bind(f"\0azimuth-test-port-{port}")
            probe.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            return None
    return claim


def free_ports(count, distances=()):
    """The first of so many ports in a row that nobody listens on now, outside the kernel's own range for outgoing
    ones. No other test that runs beside this one is given them: abstract sockets of their names stand for them as
    long as this process lives. The rows that lie `distances` above that one are claimed too."""
    pick = random.Random(os.urandom(8))
    while True:
        first = pick.randrange(12000, 32000 - max(distances, default=0))
        claims = [claim_port(first + distance + i) for distance in (0, *distances) for i in range(count)]
        if all(claims):
            _ports_taken.extend(claims)
            return first
        for claim in filter(None, claims):
            claim.close()


def free_port():
    return free_ports(1)


def spawn(argv, log, stdin=subprocess.DEVNULL, **options):
    def child():
        LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)

    # A process group of its own: the kernel wakes what a test has frozen when the test's group becomes an orphan
    # (setpgid(2)), as one does that was started in the background by a shell that ends.
    process = subprocess.Popen(argv, stdin=stdin, stderr=log, preexec_fn=child, process_group=0, **options)
    _live.append(process)
    if os.path.basename(argv[0]) == "azimuth" and isinstance(getattr(log, "name", None), str):
        sanitizer.watch(process, log.name)
    return process


def terminate(process, again, seconds=40):
    """SIGTERM; the exit code. `again`: TSan was seen to hold a signal back for good, so it is sent twice."""
    for _ in range(2 if again else 1):
        process.send_signal(signal.SIGTERM)
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            pass
    process.kill()
    raise AssertionError(f"it ignores SIGTERM for {seconds} s")


def running(pid: int) -> bool:
    try:
        with open(f"/proc/{pid}/stat") as stat:
            return stat.read().rsplit(")", 1)[1].split()[0] not in "ZX"
    except OSError:
        return False


def children(pid: int) -> list[int]:
    found = []
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            try:
                with open(f"/proc/{entry}/stat") as stat:
                    if int(stat.read().rsplit(")", 1)[1].split()[1]) == pid:
                        found.append(int(entry))
            except OSError:
                pass
    return found


def is_frozen(process):
    with open(f"/proc/{process.pid}/stat") as stat:
        return stat.read().rsplit(")", 1)[1].split()[0] == "T"


def freeze(process):
    """SIGSTOP; returns when it stands still, which takes a moment."""
    process.send_signal(signal.SIGSTOP)
    wait_until(lambda: is_frozen(process), 20, "it stands still")


def memory_kib(pid, field):
    """A line of /proc/PID/status in KiB: VmRSS, VmHWM."""
    with open(f"/proc/{pid}/status") as status:
        for line in status:
            if line.startswith(field + ":"):
                return int(line.split()[1])
    raise AssertionError(f"no {field} for {pid}")


def reset_peak_memory(pid):
    """VmHWM starts again from now."""
    with open(f"/proc/{pid}/clear_refs", "w") as refs:
        refs.write("5")


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class RedisServer:
    """A redis-server of our own; keeps its port and directory over restarts."""

    program = "redis-server"  # another one's path, for one that is upgraded

    def __init__(self, *options, host="127.0.0.1", unix=False, start=True, identity=None):
        """With an `identity` it listens by TLS only. Azimuth presents `azimuth_identity`, at first the same."""
        self.identity = self.azimuth_identity = None if unix else identity or tls
        self.options = list(options)
        if "--enable-debug-command" in options and not server_has(redis=(7, 0)):  # DEBUG was open to all
            at = options.index("--enable-debug-command")
            del self.options[at:at + 2]
        self.host = host
        self.dir = tempfile.mkdtemp(prefix="redis-", dir=directory())
        self.unix = os.path.join(self.dir, "redis.sock") if unix else None
        self.port = free_port()
        self.process = None
        if start:
            self.start()

    @property
    def address(self):
        return self.unix or (self.host, self.port)

    @property
    def endpoint(self):
        """The address as azimuth's settings spell it."""
        if self.unix:
            return f"unix:{self.unix}"
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def argv(self):
        argv = [
            self.program,
            "--bind",
            self.host,
            "--save",
            "",
            "--dir",
            self.dir,
            "--daemonize",
            "no",
            "--port",
            "0" if self.unix or self.identity else str(self.port),
        ]
        if self.unix:
            argv += ["--unixsocket", self.unix]
        if self.identity:
            TLS_PORTS.setdefault(self.port, self.identity.client_context())
            argv += ["--tls-port", str(self.port), "--tls-replication", "yes", *self.identity.server_options()]
        return argv + self.options

    def start(self, wait=True, retries=20):
        for _ in range(retries):
            with open(os.path.join(self.dir, "log"), "ab") as log:
                self.process = spawn(self.argv(), log, stdout=log)
            if not wait or self._wait_ready():
                return self
            if self.log().count(b"Address already in use"):  # taken since free_port()
                self.port = free_port()
                continue
            break
        raise AssertionError("redis-server does not start:\n" + self.log().decode("latin-1")[-2000:])

    def _wait_ready(self):
        deadline = time.monotonic() + 20
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                return False
            try:
                with Client(self.address, 5) as client:
                    if not str(client.cmd("PING")).startswith("LOADING"):
                        return True
            except (OSError, Closed):
                pass
            time.sleep(0.005)
        return False

    def restart(self):
        """Same port, same directory. Retries while the kernel still holds the port."""
        deadline = time.monotonic() + 20
        while True:
            with open(os.path.join(self.dir, "log"), "ab") as log:
                self.process = spawn(self.argv(), log, stdout=log)
            if self._wait_ready():
                return self
            in_time(time.monotonic() < deadline, "redis-server does not come back")

    def kill(self, sig=signal.SIGKILL):
        if self.process and self.process.poll() is None:
            self.process.send_signal(signal.SIGCONT)
            self.process.send_signal(sig)
            self.process.wait(20)

    stop = kill

    def freeze(self):
        freeze(self.process)

    def is_frozen(self):
        return is_frozen(self.process)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def log(self):
        with open(os.path.join(self.dir, "log"), "rb") as log:
            return log.read()

    def connect(self, **options):
        return Client(self.address, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()


class Azimuth:
    """`azimuth run` in front of a RedisServer; with binary "direct", that redis-server itself."""

    def __init__(
        self, binary, redis, workers=1, settings=(), listen=None, admin=False, config=None, extra=(), errors=False
    ):
        """`errors`: its clients are told by errors that Redis is lost, and stay connected."""
        self.binary = binary
        self.direct = binary == "direct"
        self.redis = redis
        self.dir = tempfile.mkdtemp(prefix="azimuth-", dir=directory())
        self.process = None
        self.admin_port = None
        self.node = None
        if self.direct:
            self._address = redis.address
            return
        for attempt in range(20):
            on_loss = ['listen.0.on_loss="error"'] if errors else []
            if self._start(workers, on_loss + list(settings), listen, admin, config, extra):
                return
        raise AssertionError("azimuth does not start:\n" + self.log().decode("latin-1")[-3000:])

    def _start(self, workers, settings, listen, admin, config, extra):
        if listen is None:
            port = free_port()
            listen, self._address = f"127.0.0.1:{port}", ("127.0.0.1", port)
        elif listen.startswith("unix:"):
            self._address = listen[5:]
        else:
            host, port = listen.rsplit(":", 1)
            self._address = (host.strip("[]"), int(port))
        argv = [self.binary, "run"]
        if config:
            argv += ["--config", config]
        else:
            argv += ["--listen", listen, "--redis", self.redis.endpoint]
            if workers:
                argv += ["--workers", str(workers)]
        argv += tls_options(self.redis, None if config or listen.startswith("unix:") else self._address[1])
        if admin:
            self.admin_port = free_port()
            settings = settings + [f'admin.address="127.0.0.1:{self.admin_port}"']
        for setting in settings:
            argv += ["--set", setting]
        argv += list(extra)
        self.argv = argv
        with open(os.path.join(self.dir, "log"), "ab") as log:
            self.process = spawn(argv, log, stdout=subprocess.PIPE, bufsize=0)
        return self._wait_ready()

    def _wait_ready(self):
        self._lines, done = [], threading.Event()

        def pump(stream):
            for line in stream:
                self._lines.append(line)
                if line.startswith(b"azimuth ready"):
                    self.ready_line = line.decode().strip()
                    done.set()
            done.set()

        threading.Thread(target=pump, args=(self.process.stdout,), daemon=True).start()
        done.wait(30)
        return any(line.startswith(b"azimuth ready") for line in self._lines)

    @property
    def address(self):
        return self._address

    @property
    def pid(self):
        return (self.redis if self.direct else self).process.pid

    def connect(self, **options):
        return Client(self.address, **options)

    def log(self):
        try:
            with open(os.path.join(self.dir, "log"), "rb") as log:
                return log.read()
        except FileNotFoundError:
            return b""

    def sanitized(self):
        return is_sanitized(self.binary)

    def stop(self, seconds=40):
        """SIGTERM: azimuth must drain, exit 0 and have nothing to complain about."""
        if self.direct or self.process is None:
            return
        self.check(terminate(self.process, self.sanitized(), seconds))

    def kill(self):
        if self.process and self.process.poll() is None:
            self.process.kill()
            self.process.wait(20)

    def check(self, code=0):
        log = self.log().decode("latin-1")
        sanitizer.check(log)
        assert code == 0, f"azimuth exited with {code}:\n{log[-6000:]}"

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is None:
            self.stop()
            return
        died = self.process.poll() if self.process else None
        self.kill()
        if died is not None:
            print(f"--- azimuth had ended by itself with code {died}", flush=True)
        log = self.log().decode("latin-1")
        if log and not self.direct:
            print("--- the end of azimuth's log:\n" + log[-1500:], flush=True)


class Stage:
    """What a test gets: the options, a seeded random source, and makers of servers."""

    def __init__(self, options):
        self.options = options
        self.binary = options.azimuth
        self.direct = options.azimuth == "direct"
        self.slow = is_sanitized(options.azimuth)
        self.seed = options.seed
        self.random = random.Random(options.seed)
        self._open = []

    def redis(self, *options, **named):
        return self._keep(RedisServer(*options, **named))

    def azimuth(self, redis, **named):
        named.setdefault("workers", self.options.workers or 1)
        return self._keep(Azimuth(self.binary, redis, **named))

    def _keep(self, server):
        self._open.append(server)
        return server

    def close(self, failed):
        """Stops what the test started, newest first; checks azimuth's exit unless it failed."""
        trouble = None
        for server in reversed(self._open):
            try:
                if isinstance(server, Azimuth):
                    server.__exit__(AssertionError if failed or trouble else None, None, None)
                else:
                    server.kill()
            except AssertionError as error:
                trouble = trouble or error
        self._open = []
        if trouble:
            raise trouble


_tests = []


def test(function):
    _tests.append(function)
    return function


def only_azimuth(function):
    """A test of what plain Redis does not do: left out with --azimuth direct."""
    function.only_azimuth = True
    return test(function)


def only_plain(function):
    """Below @test: a test whose tools cannot speak TLS, left out with --tls."""
    function.only_plain = True
    return function


def needs(redis, valkey=(7, 2)):
    """Below @test or @both: a test of what came with that version (see server_has), and is left out before it."""
    def mark(function):
        function.needs = (redis, valkey)
        return function
    return mark


def parse_options(description, add=None):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--azimuth", required=True, help="path of the binary, or 'direct'")
    parser.add_argument("--server", default=os.environ.get("AZIMUTH_TEST_SERVER"),
                        help="instead of the machine's redis-server: a name of tests/servers.sh, or a path")
    parser.add_argument("--tls", action="store_true", help="TLS towards clients and towards Redis")
    parser.add_argument("--epoll", action="store_true", help="forbid io_uring, as Docker does")
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--workers", type=int, default=0)
    parser.add_argument("--only", nargs="+", default=[""], help="run tests whose name holds one of these")
    if add:
        add(parser)
    options = parser.parse_args()
    if options.server:
        try:
            use_server(options.server)
        except Skipped as why:
            print(f"skipped: {why}")
            sys.exit(SKIP)
    if options.tls:
        use_tls()
    if options.epoll:
        seccomp.forbid_io_uring()
    if options.seed is None:
        options.seed = int.from_bytes(os.urandom(4), "big")
    return options


def skip_if_unfit(function, options):
    if options.azimuth == "direct" and getattr(function, "only_azimuth", False):
        raise Skipped("nothing to see on redis-server itself")
    if options.tls and getattr(function, "only_plain", False):
        raise Skipped("its tools cannot speak TLS")
    if not server_has(*getattr(function, "needs", ((0,), (0,)))):
        kind, version = server_version()
        raise Skipped(f"{kind} {version[0]}.{version[1]} has no such thing")


def attempt(function, options, watcher):
    """Runs one test. Returns its trouble and the evidence for a second try, each as text or None."""
    stage, trouble, evidence = Stage(options), None, None
    watcher.take()  # stalls of earlier tests explain nothing
    try:
        function(stage)
    except Skipped:
        stage.close(False)
        raise
    except sanitizer.Report:
        trouble = traceback.format_exc(chain=False)
    except Exception as error:  # a test that fails must not stop the others
        evidence = evidence_for(error, watcher.take())
        trouble = traceback.format_exc()
    try:
        stage.close(trouble is not None)
    except AssertionError:
        trouble, evidence = trouble or traceback.format_exc(), None
    try:
        sanitizer.check_ended()
    except sanitizer.Report as report:  # the cause of whatever else the test has seen
        trouble, evidence = f"azimuth died of a sanitizer's report:\n{report}\n", None
    sanitizer.forget_all()
    return trouble, evidence


def chosen_tests(words):
    """A word that selects nothing is an error: else a test that is renamed would silently run no more."""
    for word in words:
        if not any(word in function.__name__ for function in _tests):
            sys.exit(f"--only {word}: no test has that in its name")
    return [function for function in _tests if any(word in function.__name__ for word in words)]


def run(description, add=None):
    """Runs all tests of the calling program and exits with ctest's code.

    second_try.py decides whether a failed test runs once more. The last lines of tests/run.sh name each such test.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options = parse_options(description, add)
    program = os.path.basename(sys.argv[0])
    kind, version = server_version()
    version = ".".join(str(part) for part in version)
    print(f"{program}: azimuth={options.azimuth} server={kind}-{version} seed={options.seed}", flush=True)
    with_server = f" --server {options.server}" if options.server else ""
    with_server += " --tls" if options.tls else ""
    passed, failed = 0, []
    watcher = stalls.Watcher()
    began = time.monotonic()
    for function in chosen_tests(options.only):
        name = function.__name__
        start = time.monotonic()
        again = f"again: {program} --azimuth {options.azimuth}{with_server} --seed {options.seed} --only {name}"
        try:
            skip_if_unfit(function, options)
            trouble, evidence = attempt(function, options, watcher)
            if evidence:
                print(f"AGAIN  {name} ({time.monotonic() - start:.2f} s): {evidence}\n{trouble}{again}", flush=True)
                trouble, _ = attempt(function, options, watcher)
        except Skipped as why:
            print(f"skip   {name}: {why}", flush=True)
            continue
        took = time.monotonic() - start
        if trouble:
            failed.append(name)
            print(f"FAIL   {name} ({took:.2f} s)\n{trouble}{again}", flush=True)
        else:
            passed += 1
            print(f"ok     {name} ({took:.2f} s){f' at the second try: {evidence}' if evidence else ''}", flush=True)
    took = time.monotonic() - began
    print(f"load: {took:.0f} s, {100 * sum(os.times()[:4]) / max(took, 1):.0f} % of a core")
    if failed:
        print("failed: " + " ".join(failed))
    print(f"{passed} passed, {len(failed)} failed", flush=True)
    sys.exit(1 if failed else 0)
