"""A mock of a managed Redis service whose passwords are short-lived tokens, and an application that never logs in."""
import select
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from followed import MockServer
from harness import Stage, wait_until
from resp import Client, encode, frame_end, parse

USER, PASSWORD = "app", "known-to-the-service"
WRITES = {b"INCR", b"WATCH", b"BLPOP", b"PUBLISH"}


def new_token() -> str:
    """Returns a token that contains its creation time, like `echo token-$(date +%s%N)`."""
    return f"token-{time.time_ns()}"


def made_ns(token: str) -> int:
    return int(token[6:]) if token.startswith("token-") and token[6:].isdigit() else -1


@dataclass(eq=False)
class Connection:
    since: float
    token: str = ""
    logins: int = 0
    # True if azimuth uses this connection for its clients. The mock recognises such a connection by a login with HELLO.
    # The connections that azimuth uses for itself either log in with AUTH or send ACL GETUSER.
    for_clients: bool = False
    reads: bool = False
    writes: bool = False
    listens: bool = False
    doomed: bool = False


class TokenService(MockServer):
    """A proxy in front of a real server. In each login, it replaces a valid token with USER's real password.

    It closes a connection when the token of its latest login is revoked or `life` seconds old, or when the connection
    is `age` seconds old. It does so only between commands.
    """

    def __init__(self, stage: Stage, server: Any, life: float = 1e6, age: float = 1e6) -> None:
        self.server, self.life, self.age = server, life, age
        self.revoked_before_ns = self.refusals = self.ended = 0
        self.connections: set[Connection] = set()
        super().__init__(stage)

    def serving(self) -> list[Connection]:
        """Returns the connections that have carried a command from the application."""
        return [each for each in self.connections.copy() if each.reads or each.writes or each.listens]

    def all_have(self, token: str) -> bool:
        return all(each.token == token for each in self.connections.copy() if each.for_clients)

    def valid(self, token: str) -> bool:
        return made_ns(token) >= max(self.revoked_before_ns, time.time_ns() - int(self.life * 1e9), 0)

    def translated(self, connection: Connection, request: list[bytes]) -> bytes:
        name = request[0].upper()
        connection.reads |= name == b"GET"
        connection.writes |= name in WRITES
        connection.listens |= name == b"SUBSCRIBE"
        connection.for_clients &= request[1:2] != [b"GETUSER"]
        if name in (b"AUTH", b"HELLO") and request[-2:-1] == [USER.encode()]:
            token = request[-1].decode()
            if self.valid(token):
                connection.token, connection.logins = token, connection.logins + 1
                connection.for_clients |= name == b"HELLO"
                request[-1] = PASSWORD.encode()
            else:
                self.refusals += 1
        return bytes(encode(request))

    def is_over(self, connection: Connection) -> bool:
        expired = bool(connection.token) and not self.valid(connection.token)
        return connection.doomed or expired or time.monotonic() - connection.since > self.age

    def serve(self, sock: socket.socket) -> None:
        connection = Connection(time.monotonic())
        self.connections.add(connection)
        pending, owed = b"", False
        try:
            with self.server.connect() as server:
                while pending or owed or not self.is_over(connection):
                    for ready in select.select([server.sock, sock], [], [], 0.05)[0]:
                        if not (more := ready.recv(65536)):
                            return
                        if ready is not sock:
                            sock.sendall(more)
                            owed = False
                            continue
                        pending, requests = pending + more, b""
                        while (end := frame_end(pending, 0)) > 0:
                            requests += self.translated(connection, parse(pending)[0])
                            pending, owed = pending[end:], True
                        server.send_raw(requests)
                self.ended += 1
        finally:
            sock.close()  # Tests rely on a connection being closed once it is no longer listed.
            self.connections.remove(connection)


class Application:
    """A test application that reads, writes, runs transactions, blocks and subscribes. It never logs in or reconnects.
    """

    def __init__(self, connect: Callable[..., Client], errors: bool = False) -> None:
        """With `errors`, the subscribers stay connected to azimuth when the service closes their connections."""
        self.stopped = threading.Event()
        self.faults: list[str] = []
        self.published = self.missed = 0
        self.heard = {2: 0, 3: 0}
        jobs: dict[str, tuple[Callable[[Client, int], None], int]] = {
            "count": (self.count, 2), "transact": (self.transact, 3), "block": (self.block, 2),
            "listen2": (lambda client, _: self.listen(client, 2), 2),
            "listen3": (lambda client, _: self.listen(client, 3), 3), "publish": (self.publish, 2)}
        self.rounds = dict.fromkeys(jobs, 0)
        self.threads = []
        for name, (job, resp) in jobs.items():
            client = connect(resp=resp, timeout=60)
            if name.startswith("listen"):
                assert not errors or client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
                client.send("SUBSCRIBE", "news")
                assert client.read() == [b"subscribe", b"news", 1]
            self.threads.append(threading.Thread(target=self.repeat, args=(name, job, client), daemon=True))
        for thread in self.threads:
            thread.start()

    def repeat(self, name: str, job: Callable[[Client, int], None], client: Client) -> None:
        with client:
            try:
                while not self.stopped.is_set():
                    job(client, self.rounds[name] + 1)
                    self.rounds[name] += 1
            except Exception as error:
                self.faults.append(f"{name}: {error!r}")

    def expect(self, got: object, wanted: object) -> None:
        assert got == wanted, (got, wanted)
        self.stopped.wait(0.01)

    def count(self, client: Client, number: int) -> None:
        self.expect([client.cmd("INCR", "count"), client.cmd("GET", "count")], [number, b"%d" % number])

    def transact(self, client: Client, number: int) -> None:
        commands = (["WATCH", "sum"], ["MULTI"], ["INCR", "sum"], ["EXEC"])
        self.expect([client.cmd(*each) for each in commands], ["OK", "OK", "QUEUED", [number]])

    def block(self, client: Client, _: int) -> None:
        self.expect(client.cmd("BLPOP", "empty", 0.05), None)

    def publish(self, client: Client, number: int) -> None:
        self.expect(type(client.cmd("PUBLISH", "news", number)), int)
        self.published = number

    def listen(self, client: Client, resp: int) -> None:
        if client.silent(0.05):
            return
        kind, channel, text = client.read()
        assert (kind, channel) == (b"message", b"news") and int(text) > self.heard[resp], (kind, channel, text)
        self.missed += int(text) - self.heard[resp] - 1
        self.heard[resp] = int(text)

    def goes_on(self) -> None:
        before, published = dict(self.rounds), self.published

        def advanced() -> bool:
            assert not self.faults, self.faults
            return min(self.heard.values()) > published and all(self.rounds[job] > before[job] + 1 for job in before)
        wait_until(advanced, 60, "every part of the application goes on")

    def __enter__(self) -> "Application":
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        for thread in self.threads:
            thread.join(70)
        assert not self.faults, self.faults
