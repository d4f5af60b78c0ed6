"""Clients that send slow, mixed traffic as several users, for the soak test. Each client checks that every reply
belongs to its own request.

A wrong reply fails the test at once. An "upset" is a disruption that is acceptable only during a fault, such as a
disconnect or a late message. The clients count these in `upsets`, and the test checks that there was a fault at the
time.
"""
import collections
import itertools
import os
import random
import socket
import struct
import sys
import time
from collections.abc import Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from harness import held  # noqa: E402
from load import REFUSED, Loop, Loops  # noqa: E402
from resp import Client, Closed, RespError, encode  # noqa: E402
from rest import Rest  # noqa: E402

USERS = ("ann", "bob", "cy", "di")
DATABASES = 3
PATIENCE_SECONDS = 40
EXCUSED = (*REFUSED, "UNCERTAIN", "NOSCRIPT", "UNBLOCKED")


def password_of(user: str) -> str:
    return f"{user}-secret"


def large_value(user: str) -> bytes:
    return user.encode() * 40_000


def preparation() -> list[Sequence[Any]]:
    """Returns the commands that make the users and their fixed keys."""
    commands: list[Sequence[Any]] = []
    for user in USERS:
        commands += [["ACL", "SETUSER", user, "on", f">{password_of(user)}", f"~{user}:*", "+@all", "-@dangerous",
                      "resetchannels", f"&{user}:*"], ["SET", f"{user}:large", large_value(user)]]
        for database in reversed(range(DATABASES)):
            commands += [["SELECT", database], ["SET", f"{user}:database", database]]
    return commands


def excused(reply: Any) -> Any:
    """Returns `reply`, or raises Closed if it is an error that a fault may cause."""
    if isinstance(reply, RespError) and reply.startswith(EXCUSED):
        raise Closed(reply)
    return reply


def expect(client: Client, *pairs: tuple[Sequence[Any], Any]) -> None:
    """Takes pairs of a command and its expected reply, sends the commands as one pipeline, and checks the replies. For
    an error reply, only the first word is compared."""
    client.send_raw(b"".join(encode(command) for command, _ in pairs))
    for command, wanted in pairs:
        got = excused(client.reply())
        held((got.split()[0] if isinstance(got, RespError) else got) == wanted, f"{command!r:.90} gave {got!r:.200}")


class Entrance:
    """A stand-in for a node that can be passed to load generators. Its client() returns a connection that is logged in
    as `user`, and fails the test if the correct password is refused."""

    def __init__(self, name: str, port: int, user: str) -> None:
        self.name, self.port, self.user = name, port, user

    def client(self, timeout: float = PATIENCE_SECONDS, resp: int = 2) -> Client:
        client = Client(("127.0.0.1", self.port), timeout)
        try:
            reply = excused(client.cmd("HELLO", resp, "AUTH", self.user, password_of(self.user)))
            held(not isinstance(reply, RespError), f"the login of {self.user} at {self.name}: {reply}")
        except BaseException:
            client.close()
            raise
        return client


class Visitor(Loop):
    """The base class of the clients. It keeps one connection to one node, and reconnects after a failure. Each subclass
    implements one usage pattern in play()."""

    pause_seconds = 0.3
    resp = 0  # The RESP version. With 0, each connection picks 2 or 3 at random.
    uses_tls = False
    client: Any

    def __init__(self, nodes: Sequence[Any], node: Any, user: str, rng: random.Random) -> None:
        super().__init__(f"{type(self).__name__} at {node.name}", self.pause_seconds)
        self.nodes, self.node, self.user, self.rng = nodes, node, user, rng
        self.key = f"{user}:{type(self).__name__}:{node.name}"
        self.serials = itertools.count(1)
        self.upsets: collections.Counter[str] = collections.Counter()

    def step(self) -> None:
        try:
            if not self.client:
                self.client = self.connect()
                self.begin()
            self.done += self.play(b"%s:%d" % (self.key.encode(), next(self.serials))) is not False
        except TimeoutError:
            raise
        except (Closed, OSError) as error:
            self.upsets[f"{self.name}: {error}"] += 1
            self.close()
            self.client = None

    def connect(self) -> Any:
        port = self.node.tls_port if self.uses_tls else self.node.listen_port
        return Entrance(self.node.name, port, self.user).client(resp=self.resp or self.rng.choice((2, 3)))

    def elsewhere(self) -> Client:
        """Returns a new connection to a random node, for brief use."""
        node = self.rng.choice(self.nodes)
        return Entrance(node.name, node.tls_port if self.rng.random() < 0.1 else node.listen_port, self.user).client()

    def begin(self) -> None:
        pass

    def play(self, token: bytes) -> bool | None:
        """Runs one turn with a unique `token`. Returns False if the turn does not count as progress."""
        raise NotImplementedError


class Pipeliner(Visitor):
    """Checks with pipelines that the connection keeps its user and its database."""

    def begin(self) -> None:
        self.database = self.rng.randrange(DATABASES)
        expect(self.client, (["SELECT", self.database], "OK"), (["CLIENT", "SETNAME", self.key], "OK"))

    def play(self, token: bytes) -> None:
        value, other = token + b"." * self.rng.choice((0, 0, 100, 5000)), USERS[USERS.index(self.user) - 1]
        expect(self.client, (["ECHO", token], token), (["SET", self.key, value], "OK"), (["GET", self.key], value),
               (["GET", f"{self.user}:database"], b"%d" % self.database), (["GET", f"{other}:database"], "NOPERM"),
               (["ACL", "WHOAMI"], self.user.encode()), (["CLIENT", "GETNAME"], self.key.encode()))


class TlsPipeliner(Pipeliner):
    uses_tls = True


class Scripter(Visitor):
    def begin(self) -> None:
        self.sha = excused(self.client.cmd("SCRIPT", "LOAD", f"return ARGV[1] .. '{self.user}'"))

    def play(self, token: bytes) -> None:
        expect(self.client, (["EVALSHA", self.sha, 0, token], token + self.user.encode()))


class Watcher(Visitor):
    """Runs transactions with WATCH. No other client writes the watched key, so only a change of primary can abort
    them."""

    def play(self, token: bytes) -> None:
        expect(self.client, (["WATCH", self.key], "OK"))
        expect(self.client, (["MULTI"], "OK"), (["SET", self.key, token], "QUEUED"))
        expect(self.client, (["GET", self.key], "QUEUED"))
        if (replies := excused(self.client.cmd("EXEC"))) is None:
            raise Closed("EXEC gave nil")
        held(replies == ["OK", token], f"EXEC for {token!r} gave {replies}")


class Popper(Visitor):
    def play(self, token: bytes) -> None:
        self.client.send("BLPOP", token, 10)
        with self.elsewhere() as producer:
            expect(producer, (["RPUSH", token, "job"], 1))
        if (popped := excused(self.client.reply())) is None:
            raise Closed("the job was lost")
        held(popped == [token, b"job"], f"BLPOP {token!r} gave {popped}")


class Subscriber(Visitor):
    """A subscriber that must miss no message while it stays connected. Each turn publishes one message from another
    connection, and counts as progress only if that message arrives.

    The client leaves AZIMUTH ERRORS off, so azimuth must disconnect it if a message may have been lost.
    """

    def begin(self) -> None:
        verb = self.rng.choice((b"subscribe", b"psubscribe"))
        name = f"{self.user}:*" if verb == b"psubscribe" else self.key
        self.client.send(verb, name)
        held(excused(reply := self.client.read()) == [verb, name.encode(), 1], f"{verb!r} gave {reply}")
        self.heard = 0
        self.awaited: set[int] = set()

    def play(self, token: bytes) -> bool:
        with self.elsewhere() as publisher:
            held(isinstance(excused(reply := publisher.cmd("PUBLISH", self.key, token)), int), f"PUBLISH gave {reply}")
        self.awaited.add(int(token.rpartition(b":")[2]))
        # Use a fixed deadline instead of waiting for silence. A pattern subscription also gets other clients' messages,
        # so the connection may never fall silent.
        until = time.monotonic() + 5
        while (left := until - time.monotonic()) > 0 and not self.client.silent(left):
            *_, channel, text = excused(self.client.read())
            held(channel.startswith(self.user.encode()) and text.startswith(channel), f"{text!r} on {channel!r}")
            if channel == self.key.encode():
                before, self.heard = self.heard, int(text.rpartition(b":")[2])
                held(self.heard > before, f"message {self.heard} after {before}")
                self.awaited.discard(self.heard)
                held(all(each > self.heard for each in self.awaited), f"a silent gap before message {self.heard}")
            if text == token:
                return True
        self.upsets[f"{self.name}: a late message"] += 1
        return False


class Cacher(Visitor):
    resp = 3

    def begin(self) -> None:
        expect(self.client, (["CLIENT", "TRACKING", "on"], "OK"))

    def play(self, token: bytes) -> None:
        expect(self.client, (["GET", token], None))
        self.client.pushes.clear()
        with self.elsewhere() as writer:
            expect(writer, (["SET", token, 1, "EX", 5], "OK"))
        while (push := self.client.push()) != [b"invalidate", [token]]:
            held(push[0] == b"invalidate", f"a cache got {push}")
            if push[1] is None:
                self.upsets[f"{self.name}: told to drop its cache"] += 1
                return


class RestCaller(Visitor):
    def connect(self) -> Rest:
        return Rest(self.node.rest_port, f"{self.user}:{password_of(self.user)}")

    def play(self, token: bytes) -> None:
        text = token.decode()
        response = self.client.post(self.rng.choice(("/pipeline", "/multi-exec")),
                                    [["SET", self.key, text], ["GET", self.key]])
        if response is None or response[0] >= 500 or any(word in str(response) for word in EXCUSED):
            raise Closed(f"REST gave {response}")
        held(response == (200, [{"result": "OK"}, {"result": text}]), f"REST for {text} gave {response}")


class SlowReader(Visitor):
    def play(self, token: bytes) -> None:
        self.client.send_raw((encode(["GET", f"{self.user}:large"]) + encode(["ECHO", token])) * 20)
        for wanted in [large_value(self.user), token] * 20:
            self.over.wait(0.02)  # This pause is what makes the reader slow.
            held(excused(self.client.reply()) == wanted, "a slow reader got another's reply")


class Vanisher(Visitor):
    """Closes short connections in the middle of a request. The unfinished writes must never create their key, which
    ends in `:never`."""

    def play(self, token: bytes) -> None:
        never = f"{self.user}:never"
        unfinished = [encode(["SET", never, "x" * 300])[:-9], encode(["SET", never, "x" * 200_000])[:100_000],
                      encode(["MULTI"]) + encode(["SET", never, 1]), encode(["GET", f"{self.user}:large"]) * 5,
                      encode(["CLIENT", "TRACKING", "on"]) + encode(["GET", never]), encode(["WATCH", never]),
                      encode(["BLPOP", never, 0]), encode(["XREAD", "BLOCK", 0, "STREAMS", never, "$"]),
                      encode(["SUBSCRIBE", never]), encode(["WAIT", 9, 0])]
        with self.elsewhere() as client:
            client.send_raw(self.rng.choice(unfinished))
            self.over.wait(self.rng.choice((0, 0.002, 0.05)))
            # Half of the time, end the connection with a TCP reset instead of an orderly close.
            if isinstance(client.sock, socket.socket) and self.rng.random() < 0.5:
                client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class Visitors(Loops):
    """Runs all kinds of Visitor, spread over `nodes`. Each node must have the attributes `name`, `listen_port`,
    `tls_port` and `rest_port`."""

    def __init__(self, nodes: Sequence[Any], rng: random.Random) -> None:
        places = {Pipeliner: nodes, Subscriber: nodes, TlsPipeliner: nodes[::3], SlowReader: nodes[-2:],
                  Vanisher: nodes[-2:], **dict.fromkeys((Scripter, Watcher, Popper, Cacher, RestCaller), nodes[::2])}
        users = itertools.cycle(USERS)
        super().__init__(kind(nodes, node, next(users), random.Random(rng.random()))
                         for kind, where in places.items() for node in where)

    def upsets(self) -> collections.Counter[str]:
        return sum((collections.Counter(dict(each.upsets)) for each in self.clients), collections.Counter())

    def summary(self) -> str:
        return f"{super().summary()}, {self.upsets().total()} upsets, mostly {self.upsets().most_common(3)}"
