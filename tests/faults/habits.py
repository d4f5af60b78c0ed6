"""Client scenarios that are in progress while the primary changes, with checks of what each client may notice.

A scenario is called a habit, and a change of primary a move. A habit is a generator that starts something, such as a
BLPOP, yields while the test moves the primary, and then checks its client's replies. A `Crowd` runs habits at several
nodes at once, in RESP2 and RESP3. A wrong reply fails the test immediately. Disconnects are only reported, because the
test decides whether they are acceptable.
"""
import contextlib
import dataclasses
import itertools
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Self

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from harness import RedisServer, held, server_has, wait_until  # noqa: E402
from load import DISCONNECTED, Loop, Loops, reply_or_disconnect  # noqa: E402
from resp import Client, Closed, RespError, encode  # noqa: E402

# These options enable keyspace events, and make Redis look for expired keys every 5 ms.
REDIS_OPTIONS = ("--notify-keyspace-events", "K$gx", "--hz", "200")
GONE = (Closed, ConnectionError)

Play = Iterator[None]
Habit = Callable[["Seat"], Play]


@dataclasses.dataclass(frozen=True)
class Move:
    """Describes how a change of primary went, which determines what clients may notice."""
    replaced: bool  # True if another Redis is the primary now.
    # True if the old primary unblocked its blocked commands itself, which proves that they popped nothing.
    demoted: bool
    seamless: bool = True  # True if subscribers cannot have missed a message.


SWITCHOVER, ABANDONED, FAILOVER = Move(True, True), Move(False, False), Move(True, False, seamless=False)


class Broadcast(Loop):
    """Publishes numbers and sets keys that soon expire, through each node in turn."""

    def __init__(self, prefix: str, clients: Sequence[Client]) -> None:
        super().__init__("the publisher", pause=0.002)
        self.prefix, self.clients = prefix, clients
        # The channel and text of each message, in order, without `expired` events.
        self.sent: list[tuple[bytes, bytes]] = []
        self.keys: list[str] = []
        self.each_step: list[Callable[[], None]] = []

    def step(self) -> None:
        for also in self.each_step:
            also()
        self.publish(str(self.done), "PX", 10)
        self.done += 1

    def publish(self, text: str, *expiry: str | int) -> None:
        key, news, shard = f"{self.prefix}:key:{text}", f"{self.prefix}:news", f"{self.prefix}:shard"
        messages = [["PUBLISH", news, text], ["PUBLISH", news, "the same"]]
        messages += [["SPUBLISH", shard, text]] * server_has((7, 0))
        replies = self.clients[self.done % len(self.clients)].pipeline(["SET", key, 1, *expiry], *messages)
        assert not any(isinstance(each, RespError) for each in replies), replies
        events = [["", f"__keyspace@0__:{key}", event] for event in ["set", "expire"][:1 + bool(expiry)]]
        self.sent += [(channel.encode(), said.encode()) for _, channel, said in events + messages]
        self.keys += [key] * bool(expiry)


class Seat:
    """One client scenario (a habit) that runs at one node. Its keys and channels begin with `key`."""

    def __init__(self, crowd: "Crowd", node: Any, resp: int, habit: Habit) -> None:
        self.crowd, self.node, self.resp, self.habit = crowd, node, resp, habit
        self.name = f"{habit.__name__} at {getattr(node, 'id', 'the node')} in RESP{resp}"
        self.key = f"{crowd.prefix}:{len(crowd.seats)}"
        self.play = habit(self)

    def client(self, resp: int = 0) -> Client:
        client = self.crowd.connect(self.node, resp or self.resp)
        assert not self.crowd.login or client.cmd("AUTH", *self.crowd.login) == "OK"
        return client

    def ask(self, *command: Any) -> Any:
        """Runs a command directly at the primary's Redis, and returns the reply, which must not be an error."""
        reply = self.crowd.direct.cmd(*command)
        assert not isinstance(reply, RespError), (command, reply)
        return reply

    def block(self, *commands: Sequence[Any]) -> Client:
        """Returns a new client that has sent `commands`, one of which blocks."""
        client = self.client()
        client.send_raw(b"".join(map(encode, commands)))
        self.crowd.blocked += 1
        return client


class Crowd:
    """Runs client scenarios (habits) at several nodes. The constructor starts all scenarios. The clients of successive
    nodes alternate between RESP2 and RESP3, and each new Crowd starts with the other protocol."""

    serials = itertools.count()

    def __init__(self, nodes: Sequence[Any], primary: RedisServer, habits: Iterable[Habit],
                 login: Sequence[str] = ()) -> None:
        self.serial = next(self.serials)
        self.prefix, self.login = f"crowd{self.serial}", login
        self.opened: list[Client] = []
        self.direct = primary.connect()
        self.move = SWITCHOVER
        self.blocked = 0
        self.meanwhile: list[Callable[[], None]] = []  # Client actions to run while the primary is changing.
        self.on_arrival: list[Callable[[], Any]] = []  # Writes to run first at the new primary.
        self.broadcast = Broadcast(self.prefix, [])
        self.seats: list[Seat] = []
        for habit, (place, node) in itertools.product(habits, enumerate(nodes)):
            self.seats.append(Seat(self, node, 2 + (self.serial + place) % 2, habit))
            next(self.seats[-1].play)
        wait_until(lambda: b"\nblocked_clients:%d\r" % self.blocked in self.direct.cmd("INFO", "clients"),
                   what=f"{self.blocked} clients block")

    def connect(self, node: Any, resp: int = 2) -> Client:
        self.opened.append(node.client(resp=resp))
        return self.opened[-1]

    @contextlib.contextmanager
    def publishing(self, nodes: Sequence[Any]) -> Iterator[None]:
        """Keeps publishing messages through `nodes` from just before the `with` block until just after it. judge()
        later checks that each subscriber either got all of them or was disconnected."""
        self.broadcast.clients = [self.connect(node) for node in nodes]
        with Loops([self.broadcast]) as loops:
            loops.progress(len(nodes))
            yield
            loops.progress(len(nodes))
            loops.stop()

    def act_meanwhile(self) -> None:
        while self.meanwhile:
            # A disconnect can be ignored here, because the client's scenario notices it later.
            with contextlib.suppress(*GONE):
                self.meanwhile.pop()()

    def arrive_at(self, primary: RedisServer) -> None:
        self.direct.close()
        self.direct = primary.connect()
        while self.on_arrival:
            self.on_arrival.pop(0)()

    def judge(self, primary: RedisServer, move: Move) -> list[Seat]:
        """Runs each habit to its end. Returns the Seats whose clients were disconnected although they should have
        stayed connected."""
        self.act_meanwhile()
        self.arrive_at(primary)
        self.move = move
        if self.broadcast.keys:
            wait_until(lambda: self.direct.cmd("EXISTS", *self.broadcast.keys) == 0, what="all keys have expired")
            self.broadcast.publish("end")
        cut = []
        for seat in self.seats:
            try:
                next(seat.play, None)
            except GONE:
                cut.append(seat)
            except Exception as error:
                error.add_note(f"in {seat.name}")
                raise
        return cut

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for client in (*self.opened, self.direct):
            client.close()


def expect(got: Any, wanted: Any) -> None:
    held(got == wanted, f"{str(got)[:300]} instead of {str(wanted)[:300]}")


def flat(reply: Any) -> list[Any]:
    """Flattens a reply into a list of its values, so that RESP2 and RESP3 replies compare equal."""
    if isinstance(reply, dict):
        reply = list(reply.items())
    return [leaf for each in reply for leaf in flat(each)] if isinstance(reply, (list, tuple)) else [reply]


# --- blocking commands ---------------------------------------------------------------------------


def pop_once(seat: Seat, command: Sequence[Any], add: Callable[[str], Any], left: Callable[[], int]) -> Play:
    """Blocks a client in the pop `command`, with an INCR pipelined behind it. After the primary has changed, `add` adds
    two elements. The client must get only the first, and the INCR must run once. `left` returns the number of remaining
    elements."""
    client = seat.block(command, ["INCR", f"{seat.key}:behind"])
    yield
    add("first")
    add("second")
    if seat.crowd.move == FAILOVER:  # The old primary may have run the pop, so the client must be disconnected.
        expect(client.read_to_end(), b"")
        expect((left(), seat.ask("GET", f"{seat.key}:behind")), (2, None))
        return
    reply = flat(client.read())
    held(b"first" in reply and b"second" not in reply, reply)
    expect((client.read(), left()), (1, 1))


def pops_a_list(seat: Seat) -> Play:
    """Blocks on a list. Successive clients use different blocking commands."""
    key = seat.key
    commands = [["BLPOP", f"{key}:empty", key, 0], ["BLMOVE", key, f"{key}:taken", "LEFT", "LEFT", 1000],
                ["blpop", key, 999.5], *[["BLMPOP", 1000, 1, key, "LEFT"]] * server_has((7, 0))]
    command = commands[(len(seat.crowd.seats) + seat.crowd.serial // 2) % len(commands)]
    return pop_once(seat, command, lambda element: seat.ask("RPUSH", key, element), lambda: seat.ask("LLEN", key))


def pops_a_sorted_set(seat: Seat) -> Play:
    return pop_once(seat, ["BZPOPMIN", seat.key, 0], lambda element: seat.ask("ZADD", seat.key, 1, element),
                    lambda: seat.ask("ZCARD", seat.key))


def reads_in_a_group(seat: Seat) -> Play:
    key = seat.key
    seat.ask("XGROUP", "CREATE", key, "group", "$", "MKSTREAM")
    return pop_once(seat, ["XREADGROUP", "GROUP", "group", "me", "COUNT", 1, "BLOCK", 0, "STREAMS", key, ">"],
                    lambda element: seat.ask("XADD", key, "*", "name", element),
                    lambda: 2 - seat.ask("XPENDING", key, "group")[0])


def read_stream(seat: Seat, *streams: str) -> Play:
    client = seat.block(["XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", *streams])
    seat.crowd.on_arrival += [lambda: seat.ask("XADD", seat.key, "7-1", "name", "first"),
                              lambda: seat.ask("XADD", seat.key, "7-2", "name", "second")]
    yield
    expect(flat(client.read()), [seat.key.encode(), b"7-1", b"name", b"first"])


def reads_a_stream_from_its_end(seat: Seat) -> Play:
    seat.ask("XADD", seat.key, "5-1", "name", "old")
    return read_stream(seat, f"{seat.key}:empty", seat.key, "0", "$")


def reads_a_stream_that_does_not_exist_yet(seat: Seat) -> Play:
    return read_stream(seat, seat.key, "$")


def reads_a_stream_from_an_id(seat: Seat) -> Play:
    seat.ask("XADD", seat.key, "5-1", "name", "old")
    return read_stream(seat, seat.key, "5-1")


# --- subscribers ---------------------------------------------------------------------------------


class Listener:
    """A subscriber. Each of `subscriptions` is a command and one channel or pattern. A pattern may have `*` only at its
    end."""

    def __init__(self, seat: Seat, *subscriptions: tuple[str, str]) -> None:
        self.seat, self.subscriptions, self.client = seat, subscriptions, seat.client()
        self.confirmations: list[list[Any]] = []  # The confirmations that have not arrived yet.
        for command, name in subscriptions:
            self.client.send(command, name)
            expect(self.client.read()[:2], [command.lower().encode(), name.encode()])

    def frames_of(self, channel: bytes, text: bytes) -> Iterator[list[bytes]]:
        for command, name in self.subscriptions:
            if command == "PSUBSCRIBE" and channel.startswith(name[:-1].encode()):
                yield [b"pmessage", name.encode(), channel, text]
            elif channel == name.encode():
                yield [b"smessage" if command == "SSUBSCRIBE" else b"message", channel, text]

    def change(self, command: str, channel: str, count: int) -> None:
        self.confirmations.append([command.lower().encode(), channel.encode(), count])
        with contextlib.suppress(*GONE):  # The next read notices the disconnect.
            self.client.send(command, channel)

    def hear_all(self) -> None:
        """Checks that each broadcast message arrives once and in order. If the client is disconnected, the messages
        before that must have no gap."""
        broadcast = self.seat.crowd.broadcast
        wanted = [frame for message in broadcast.sent for frame in self.frames_of(*message)]
        expiries = [frame for key in broadcast.keys
                    for frame in self.frames_of(f"__keyspace@0__:{key}".encode(), b"expired")]
        while wanted or self.confirmations:
            frame = self.client.read()
            if frame in expiries:
                expiries.remove(frame)
            elif frame in self.confirmations[:1]:
                del self.confirmations[0]
            else:
                expect([frame], wanted[:1])
                del wanted[0]
        expect(expiries, [])

    def hear_again(self) -> None:
        """Waits until a newly published message arrives, which shows that the client is subscribed at the primary."""
        command, name = self.subscriptions[0]
        channel = name.replace("*", "any").encode()

        def hears() -> bool:
            self.seat.ask("SPUBLISH" if command == "SSUBSCRIBE" else "PUBLISH", channel, "again")
            return not self.client.silent(0.02)
        wait_until(hears, what="a message")
        expect(self.client.read(), next(self.frames_of(channel, b"again")))


def listen(seat: Seat, *subscriptions: tuple[str, str]) -> Play:
    listener = Listener(seat, *subscriptions)
    yield
    if not seat.crowd.move.seamless:
        expect(listener.client.read_to_end(), b"")
        return
    listener.hear_all()
    listener.hear_again()


def subscribes(seat: Seat) -> Play:
    return listen(seat, ("SUBSCRIBE", seat.key), ("SUBSCRIBE", f"{seat.crowd.prefix}:news"))


def subscribes_in_every_way(seat: Seat) -> Play:
    prefix = seat.crowd.prefix
    return listen(seat, ("PSUBSCRIBE", f"{seat.key}:*"), ("SUBSCRIBE", f"{prefix}:news"),
                  ("PSUBSCRIBE", f"{prefix}:n*"), ("PSUBSCRIBE", f"__keyspace@0__:{prefix}:key:*"),
                  *[("SSUBSCRIBE", f"{prefix}:shard")] * server_has((7, 0)))


def changes_its_subscriptions(seat: Seat) -> Play:
    """The client changes its subscriptions continuously, without waiting for the confirmations."""
    listener = Listener(seat, ("SUBSCRIBE", f"{seat.key}:0"), ("SUBSCRIBE", f"{seat.crowd.prefix}:news"))
    numbers = [0]

    def change() -> None:
        numbers.append(len(numbers))
        listener.change("SUBSCRIBE", f"{seat.key}:{numbers[-1]}", 3)
        listener.change("UNSUBSCRIBE", f"{seat.key}:{numbers[-2]}", 2)
    seat.crowd.broadcast.each_step.append(change)
    yield
    listener.hear_all()
    for number in numbers:
        seat.ask("PUBLISH", f"{seat.key}:{number}", "last")
    expect(listener.client.read(), [b"message", f"{seat.key}:{numbers[-1]}".encode(), b"last"])


def subscribes_and_changes_its_session(seat: Seat) -> Play:
    """A subscribed RESP3 client keeps changing its database and its name. It increments the same key in two databases
    in turn, so the replies show whether a SELECT was lost."""
    client = seat.client(resp=3)
    client.raw("SUBSCRIBE", seat.key)
    counts: list[int] = []

    def change() -> None:
        commands = [["SELECT", len(counts) % 2], ["CLIENT", "SETNAME", len(counts)], ["INCR", seat.key]]
        counts.append(len(counts) // 2 + 1)
        with contextlib.suppress(*GONE):  # The next read notices the disconnect.
            client.send_raw(b"".join(map(encode, commands)))
    seat.crowd.broadcast.each_step.append(change)
    yield
    for count in counts:
        expect(client.read_n(3), ["OK", "OK", count])
    seat.ask("PUBLISH", seat.key, "last")
    expect(client.read(), [b"message", seat.key.encode(), b"last"])


# --- transactions --------------------------------------------------------------------------------


def begin(client: Client, *commands: Sequence[Any]) -> Client:
    expect(client.pipeline(["MULTI"], *commands), ["OK"] + ["QUEUED"] * len(commands))
    return client


def is_inside_multi(seat: Seat) -> Play:
    """The client queues nearly the maximum number of bytes that azimuth keeps for replaying a transaction at a new
    primary. It queues one more command while the primary changes, and one afterwards."""
    filler = [["SET", f"{seat.key}:filler", "v" * 3900]] * 15
    client = seat.client()
    expect(client.cmd("SELECT", seat.resp), "OK")
    begin(client, ["INCR", seat.key], *filler)
    seat.crowd.meanwhile.append(lambda: client.send("INCR", seat.key))
    yield
    expect([client.read(), client.cmd("INCR", seat.key)], ["QUEUED"] * 2)
    expect(client.cmd("EXEC"), [1, *["OK"] * len(filler), 2, 3])
    expect(client.pipeline(["INCR", seat.key], ["SELECT", 0], ["EXISTS", seat.key]), [4, "OK", 0])


def is_inside_multi_and_watches(seat: Seat) -> Play:
    client = seat.client()
    expect(client.cmd("WATCH", seat.key), "OK")
    begin(client, ["INCR", seat.key])
    yield
    end = client.cmd("EXEC")
    held(end is None or (end == [1] and not seat.crowd.move.replaced), end)
    expect(begin(client, ["INCR", seat.key]).cmd("EXEC"), [2 if end else 1])


def is_inside_a_spoilt_multi(seat: Seat) -> Play:
    """Redis has queued one INCR of an open transaction, and has refused a second, malformed one. The queued INCR must
    not run at the new primary, so EXEC must end in EXECABORT or a disconnect."""
    client = begin(seat.client(), ["INCR", seat.key])
    held(client.cmd("INCR").startswith("ERR wrong number"), "INCR without a key")
    yield
    end = reply_or_disconnect(client, "EXEC")
    held(str(end).startswith(("EXECABORT", DISCONNECTED)), end)
    expect(seat.ask("GET", seat.key), None)


def discards(seat: Seat) -> Play:
    client = begin(seat.client(), ["INCR", seat.key])
    yield
    expect(client.pipeline(["DISCARD"], ["INCR", seat.key]), ["OK", 1])


# --- client-side caches --------------------------------------------------------------------------


def keep_a_cache(seat: Seat, *options: str, redirects: bool = False) -> Play:
    """A client uses client-side caching. After the change of primary, the client must be told to flush its cache. From
    then on, it must get an invalidation whenever a key that it has read changes."""
    client = hearer = seat.client(resp=seat.resp if redirects else 3)
    if redirects:
        hearer = seat.client()
        options += ("REDIRECT", hearer.cmd("CLIENT", "ID"))
        if seat.resp == 2:
            expect(hearer.cmd("SUBSCRIBE", "__redis__:invalidate")[2], 1)
    asks = [["CLIENT", "CACHING", "yes"]] * ("OPTIN" in options)
    read = [*asks, ["GET", f"{seat.key}:cached"]]

    def dropped() -> Any:
        *kind, keys = hearer.read()
        held(kind in ([b"invalidate"], [b"message", b"__redis__:invalidate"]), kind)
        return keys

    expect(client.pipeline(["CLIENT", "TRACKING", "on", *options], *read), ["OK", *["OK"] * len(asks), None])
    yield
    if seat.crowd.move.replaced:
        expect(dropped(), None)

    def hears_of_the_key() -> bool:
        value = int(client.pipeline(*read)[-1] or 0)
        expect(seat.ask("INCR", f"{seat.key}:cached"), value + 1)
        return dropped() == [f"{seat.key}:cached".encode()]
    wait_until(hears_of_the_key, what="an invalidation of the key")


def caches(seat: Seat) -> Play:
    return keep_a_cache(seat, *["OPTIN"] * (seat.resp == 2))


def caches_by_prefix(seat: Seat) -> Play:
    return keep_a_cache(seat, "BCAST", "PREFIX", f"{seat.key}:", redirects=seat.resp == 2)


def caches_with_a_second_connection(seat: Seat) -> Play:
    return keep_a_cache(seat, redirects=True)


POPS = (pops_a_list, pops_a_sorted_set, reads_in_a_group)
STREAM_READS = (reads_a_stream_from_its_end, reads_a_stream_that_does_not_exist_yet, reads_a_stream_from_an_id)
SUBSCRIBERS = (subscribes, subscribes_in_every_way)
CHANGING_SUBSCRIBERS = (changes_its_subscriptions, subscribes_and_changes_its_session)
TRANSACTIONS = (is_inside_multi, is_inside_multi_and_watches, is_inside_a_spoilt_multi, discards)
CACHES = (caches, caches_by_prefix, caches_with_a_second_connection)
ALL = (*POPS, *STREAM_READS, *SUBSCRIBERS, *TRANSACTIONS, *CACHES)
