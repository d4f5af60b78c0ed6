"""Clients that run in threads of their own while a test does something else.

`Loop` and `Loops` are what all of them share. `Load` is for a single Redis: each request carries a token that its reply
repeats, and the books tell, at the end, which writes must, may and must not be in Redis.
"""
import collections
import threading
import time
from collections.abc import Callable, Collection, Iterable
from typing import Any, Self

from harness import Late, held, in_time, wait_until
from resp import Client, Closed, RespError, encode

APPEND = "redis.call('RPUSH', KEYS[1], ARGV[1]) return ARGV[1]"
# Refused by these, a command was not executed.
REFUSED = ("CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "BUSY", "NOREPLICAS", "TRYAGAIN", "EXECABORT")
DISCONNECTED = "disconnected"


def reply_or_disconnect(client: Client, *command: Any) -> Any:
    """The reply to the command, or without one the next reply; DISCONNECTED if the connection ends instead."""
    try:
        return client.cmd(*command) if command else client.reply()
    except (Closed, ConnectionError):
        return DISCONNECTED


def ask_anew(node: Any, *command: Any) -> Any:
    """The same on a new connection, for tests that ask until a node answers."""
    with node.client() as client:
        return reply_or_disconnect(client, *command)


class Loop(threading.Thread):
    """Calls step() until it is told to end. What that raises ends it too, and Loops raises it in the test's thread."""

    def __init__(self, name: str, pause: float = 0.0) -> None:
        super().__init__(name=name, daemon=True)
        self.pause = pause
        self.over = threading.Event()
        self.done = 0  # what step() has got done; Loops.progress() waits for more
        self.trouble: Exception | None = None
        self.client: Any = None

    def run(self) -> None:
        try:
            while not self.over.wait(self.pause):
                self.step()
        except Exception as error:
            error.add_note(f"in {self.describe()}")
            self.trouble = error

    def step(self) -> None:
        raise NotImplementedError

    def describe(self) -> str:
        return self.name

    def close(self) -> None:
        if self.client:
            self.client.close()


class Repeater(Loop):
    """Calls `play` with a connection, again and again. If it `reconnects`, as libraries do, it counts its disconnects.
    Otherwise a disconnect fails the test. A turn in which `play` returns False is no progress."""

    def __init__(self, name: str, connect: Callable[[], Client], play: Callable[[Client], object], pause: float = 0.0,
                 reconnects: bool = False) -> None:
        super().__init__(name, pause)
        self.connect, self.play, self.reconnects = connect, play, reconnects
        self.client = connect()
        self.disconnects = 0

    def step(self) -> None:
        try:
            self.client = self.client or self.connect()
            self.done += self.play(self.client) is not False
        except (Closed, ConnectionError):
            if not self.reconnects:
                raise
            self.disconnects += 1
            self.close()
            self.client = None
            self.over.wait(0.01)


class Loops:
    """Several, started at once. A test ends them with stop(), which raises their trouble; `with` only cleans up."""

    def __init__(self, clients: Iterable[Any]) -> None:
        self.clients = list(clients)
        for client in self.clients:
            client.start()

    def trouble(self) -> None:
        for client in self.clients:
            if client.trouble:
                raise client.trouble

    def progress(self, more: int = 20, seconds: float = 60) -> None:
        """Waits until every client has got so much more done."""
        goals = [client.done + more for client in self.clients]
        deadline = time.monotonic() + seconds
        while True:
            self.trouble()
            behind = [client.name for client, goal in zip(self.clients, goals) if client.done < goal]
            if not behind:
                return
            if time.monotonic() > deadline:
                raise Late(f"{behind} do not get on: {self.summary()}", since=deadline - seconds)
            time.sleep(0.002)

    def stop(self) -> None:
        self.end(90)
        self.trouble()
        hanging = [client.name for client in self.clients if client.is_alive()]
        in_time(not hanging, f"{hanging} hang")

    def end(self, seconds: float) -> None:
        for client in self.clients:
            client.over.set()
        for client in self.clients:
            client.join(seconds)

    def summary(self) -> str:
        return f"{sum(client.done for client in self.clients)} done"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end(5)
        for client in self.clients:
            client.close()


def check_list(who: str, kept: list[str], acknowledged: list[str], uncertain: Collection[str], refused: Iterable[str],
               merged: Collection[str] = ()) -> None:
    """`kept` has each acknowledged token once and in order, no refused one, and an uncertain one at most once.
    Tokens that a merge may have brought back can stand anywhere."""
    seen, unordered = set(kept), {*uncertain, *merged}
    twice = [token for token, count in collections.Counter(kept).items() if count > 1]
    held(not twice, f"{who}: executed twice: {twice[:10]}")
    missing = [token for token in acknowledged if token not in seen]
    held(not missing, f"{who}: acknowledged and lost: {missing[:10]}")
    ghosts = [token for token in refused if token in seen]
    held(not ghosts, f"{who}: refused yet executed: {ghosts[:10]}")
    strangers = seen - set(acknowledged) - set(uncertain)
    held(not strangers, f"{who}: not asked for: {sorted(strangers)[:10]}")
    held([token for token in kept if token not in unordered] ==
         [token for token in acknowledged if token not in unordered], f"{who}: out of order")


class LoadClient(Loop):
    """One connection in a loop of writes and reads, `depth` requests at a time.

    If it is disconnected it connects again, and its unanswered writes count as uncertain. Every third says
    `AZIMUTH ERRORS on`: it must stay connected, and learns which writes were refused."""

    def __init__(self, number, front, depth, resp, rng):
        super().__init__(f"client {number}")
        self.number, self.front, self.depth = number, front, depth
        self.resp = resp
        self.rng = rng
        self.client = front.connect(timeout=60, resp=resp)
        if number % 3 == 2:
            self.client.cmd("AZIMUTH", "ERRORS", "on")
        self.hears_errors = self.client.cmd("AZIMUTH", "ERRORS") == b"on"  # never at redis-server itself
        self.serial = 0
        self.batches = 0  # that are answered or lost
        self.repeats_reads = True  # False: azimuth may give a read up
        self.acknowledged = []  # tokens of writes in the order of their replies
        self.uncertain = []
        self.refused = []
        self.errors = collections.Counter()  # by (kind, first word)
        self.worst = 0.0
        self.key = f"list{number}"

    def token(self):
        self.serial += 1
        return f"{self.number}-{self.serial}"

    def step(self):
        requests = [self.request() for _ in range(self.depth)]
        start = time.monotonic()
        self.play(requests)
        self.batches += 1
        self.worst = max(self.worst, time.monotonic() - start)

    def request(self):
        """(kind, token, commands): each kind knows the right reply."""
        token = self.token()
        luck = self.rng.random()
        if luck < 0.4:
            return "write", token, [["EVAL", APPEND, "1", self.key, token]]
        if luck < 0.6:
            return "read", token, [["EVAL_RO", "return ARGV[1]", "0", token]]
        if luck < 0.75:
            return "get", token, [["MGET", f"fixed{self.number}", f"fixed{self.number}"]]
        if luck < 0.9:
            return "echo", token, [["ECHO", token]]
        return "transaction", token, [["MULTI"], ["RPUSH", self.key, token], ["ECHO", token], ["EXEC"]]

    def play(self, requests):
        self.batch = requests
        try:
            self.client.send_raw(
                b"".join(encode(command) for _, _, commands in requests for command in commands)
            )
        except OSError:
            self.lost(requests)
            return
        for index, (kind, token, commands) in enumerate(requests):
            try:
                replies = [self.client.reply() for _ in commands]
            except Closed:
                self.lost(requests[index:])
                return
            self.judge(kind, token, replies)

    def lost(self, requests):
        """The connection itself is gone. That counts as an error of a write, or of a read if no write was unanswered."""
        assert not self.hears_errors, f"client {self.number} was disconnected"
        writes = [token for kind, token, _ in requests if kind in ("write", "transaction")]
        self.uncertain += writes
        self.errors["write" if writes else "read", DISCONNECTED] += 1
        while not self.over.is_set():
            try:
                self.client.close()
                self.client = self.front.connect(timeout=60, resp=self.resp)
                return
            except (OSError, Closed):
                time.sleep(0.002)

    def judge(self, kind, token, replies):
        value = replies[-1]
        if isinstance(value, RespError):
            prefix = value.split(" ")[0]
            self.errors[kind, prefix] += 1
            if prefix in REFUSED:
                self.refused.append(token)
            elif prefix == "UNCERTAIN" and kind in ("write", "transaction"):
                self.uncertain.append(token)
            elif prefix == "UNCERTAIN" and kind != "echo" and written_behind(token, self.batch):
                pass  # sent again it would be shown what that write did
            elif prefix == "UNCERTAIN" and not self.repeats_reads:
                pass
            else:
                raise AssertionError(f"client {self.number}: a {kind} was answered {value!r}")
            return
        if kind == "get":
            right = value == [b"fixed", b"fixed"]
        elif kind == "transaction":
            right = isinstance(value, list) and isinstance(value[0], int) and value[1] == token.encode()
        else:
            right = value == token.encode()
        if not right:
            raise AssertionError(f"client {self.number}: {kind} {token} was answered {replies!r}")
        if kind in ("write", "transaction"):
            self.acknowledged.append(token)
        self.done += 1


def written_behind(token, requests):
    """A write stands behind the request of this token."""
    tokens = [each for _, each, _ in requests]
    return any(kind in ("write", "transaction") for kind, _, _ in requests[tokens.index(token) + 1:])


class Load(Loops):
    """Several LoadClients, started and stopped together."""

    def __init__(self, stage, front, redis, count=6):
        self.redis = redis
        with redis.connect() as admin:
            admin.pipeline(*[["SET", f"fixed{number}", "fixed"] for number in range(count)])
        super().__init__(
            LoadClient(
                number,
                front,
                (1, 1, 4, 16, 32, 8)[number % 6],
                2 + number % 2,
                type(stage.random)(stage.random.random()),
            )
            for number in range(count)
        )

    def recover(self) -> None:
        """Waits until no request is left that has met an earlier fault. progress() does not show that, since it also
        counts replies from before the fault. Of two batches that end, the second has begun after this call."""
        goals = {client: client.batches + 2 for client in self.clients}
        wait_until(lambda: all(client.trouble or client.batches >= goal for client, goal in goals.items()), 60,
                   "all clients have recovered")

    def audit(self):
        with self.redis.connect() as admin:
            for client in self.clients:
                kept = [token.decode() for token in admin.cmd("LRANGE", client.key, 0, -1)]
                check_list(client.name, kept, client.acknowledged, client.uncertain, client.refused)

    def summary(self):
        errors = {}
        for client in self.clients:
            for (kind, prefix), count in list(client.errors.items()):
                errors[f"{kind} {prefix}"] = errors.get(f"{kind} {prefix}", 0) + count
        return (
            f"{super().summary()}, {sum(len(c.acknowledged) for c in self.clients)} writes, "
            f"{sum(len(c.uncertain) for c in self.clients)} uncertain, worst wait "
            f"{max(c.worst for c in self.clients) * 1000:.0f} ms, errors {errors}"
        )
