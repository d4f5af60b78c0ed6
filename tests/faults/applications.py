"""Small simulated applications for the merge tests, and a driver that runs many of them together. The applications
write in units, which are transactions or scripts, and have invariants that span several keys.

An application is written as a generator. It yields one command to send that command and get its reply, or a list of
commands to run them as a unit. All stored values are numbers.

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into.
"""
import collections
import itertools
import random
from collections.abc import Generator, Iterator
from typing import Any, NamedTuple

from histories import DATABASES, HOUR_MS, ask_groups, atomically, read_command


class Key(NamedTuple):
    database: int
    name: str


# A key and a part of its value. The part is a field, a member, a list element or a stream entry's payload. It is "" for
# a string, and None for the whole key.
Cell = tuple[Key, str | None]
# Maps each cell to its value. An absent cell has the value 0. The value of a list element is the number of times that
# it occurs in the list.
Data = collections.Counter[Cell]
Command = tuple[Any, ...]
Play = Generator[Command | list[Command], Any, None]


class Effect(NamedTuple):
    # The kind of change: "put", "add", "push", "take", "edit", "trim", "expire" or "ttl". Data holds one number for
    # each pair of `key` and `part`. A "put" sets that number to `value`. The kinds "add", "push", "take" and "edit"
    # add `value` to it, which may be negative.
    how: str
    key: Key
    part: str | None = None
    value: int = 0


class Act(NamedTuple):
    turn: int
    commands: list[Command]
    effects: list[Effect]

    @property
    def is_unit(self) -> bool:
        return len({(key, part) for how, key, part, _ in self.effects if how not in ("trim", "ttl")}) > 1


def parts(data: Data, key: Key) -> collections.Counter[Any]:
    return collections.Counter({part: value for (owner, part), value in data.items() if owner == key and value})


class Application:
    """Generates one history of writes. The random `style` selects a variant of the application."""

    def __init__(self, rng: random.Random, number: int) -> None:
        self.rng, self.number, self.style = rng, number, rng.randrange(60)
        self.serial = itertools.count(1000, 100)
        self.databases = rng.sample(DATABASES, 2)
        self.acts: dict[str, list[Act]] = collections.defaultdict(list)

    def key(self, name: object, far: bool = False) -> Key:
        return Key(self.databases[far], f"{self.number}:{name}")

    def unique(self) -> int:
        return next(self.serial)

    def play(self, side: str, length: int) -> Play:
        if side == "fork":
            yield from self.begin()
        for _ in range(self.rng.randint(0, length)):
            yield from self.act(side)

    def begin(self) -> Play:
        yield from ()

    def act(self, side: str) -> Play:
        raise NotImplementedError

    def holds(self, data: Data) -> bool:
        return True


class Bank(Application):
    """Transfers money between accounts, which are strings or hash fields. Depending on `style`, a transfer reads and
    then sets the balances, uses increments, or picks one of these ways at random."""

    def accounts(self) -> list[Cell]:
        if self.style % 2:
            return [(self.key("accounts"), name) for name in "abcdefgh"]
        return [(self.key(name, far), "") for name in "abcd" for far in (False, True)]

    def act(self, side: str) -> Play:
        (source, a), (target, b) = self.rng.sample(self.accounts(), 2)
        amount = self.rng.randint(1, 99)
        if self.rng.random() < 0.2:
            yield ("HSET", source, "note", self.unique()) if a else ("SET", self.key("note"), self.unique())
        elif self.rng.random() < self.style % 3 / 2:
            yield ([("HINCRBY", source, a, -amount), ("HINCRBY", target, b, amount)] if a
                   else [("DECRBY", source, amount), ("INCRBY", target, amount)])
        else:
            less = int((yield ("HGET", source, a) if a else ("GET", source)) or 0) - amount
            more = int((yield ("HGET", target, b) if b else ("GET", target)) or 0) + amount
            if self.rng.random() < 0.4 and source.database == target.database:
                yield ("HSET", source, a, less, b, more) if a else ("MSET", source, less, target, more)
            else:
                yield ([("HSET", source, a, less), ("HSET", target, b, more)] if a
                       else [("SET", source, less), ("SET", target, more)])

    def holds(self, data: Data) -> bool:
        return sum(data[account] for account in self.accounts()) == 0


class Shop(Application):
    """Books and cancels orders. Each booked order has a guard (a key, set member or hash field), which keeps it from
    being booked twice. Both sides of the split choose from the same few orders, so that they conflict."""
    ORDERS = "abcdefgh"

    def guard(self, order: str) -> Cell:
        return (self.key(order), "") if self.style % 3 == 0 else (self.key("orders"), order)

    def act(self, side: str) -> Play:
        key, order = self.guard(self.rng.choice(self.ORDERS))
        look, book, cancel = [
            (("EXISTS", key), ("SET", key, 1, "NX"), ("DEL", key)),
            (("SISMEMBER", key, order), ("SADD", key, order), ("SREM", key, order)),
            (("HEXISTS", key, order), ("HSETNX", key, order, 1), ("HDEL", key, order))][self.style % 3]
        if not (yield look):
            yield [book, ("DECR", self.key("stock", self.style < 30))]
        elif self.rng.random() < 0.5:
            yield [cancel, ("INCR", self.key("stock", self.style < 30))]

    def holds(self, data: Data) -> bool:
        return sum(data[self.guard(order)] for order in self.ORDERS) == -data[self.key("stock", self.style < 30), ""]


class Jobs(Application):
    """Jobs wait in a list or a sorted set. A job's id is chosen by the client, or taken from a counter inside or before
    the unit that adds the job."""

    def act(self, side: str) -> Play:
        has_workers = side != "winner" or self.style % 5 > 1
        yield from self.rng.choice((self.add, self.add, self.start, self.finish) if has_workers else (self.add,))()

    def add(self) -> Play:
        ids, wait, draw = self.key("id"), self.key("wait"), []
        if self.style % 3 == 0:
            job = self.unique()
        elif self.style % 3 == 1:
            job = yield "INCR", ids
        else:
            job, draw = int((yield "GET", ids) or 0) + 1, [("INCR", ids)]
        yield [*draw, ("HSET", self.key(f"job:{job}"), "data", self.unique(), "tries", 3),
               ("LPUSH", wait, job) if self.style % 4 else ("ZADD", wait, 1, job),
               ("XADD", self.key("events"), "*", "payload", self.unique())]

    def start(self) -> Play:
        wait, active = self.key("wait"), self.key("active")
        for job in map(int, (yield ("LRANGE", wait, -1, -1) if self.style % 4 else ("ZRANGE", wait, 0, 0))):
            pop = ("RPOP" if self.style % 4 else "ZPOPMIN", wait)
            ways: list[Command | list[Command]] = [
                [pop, ("LPUSH", active, job), ("HINCRBY", self.key(f"job:{job}"), "tries", -1)], [pop, *self.end(job)]]
            yield self.rng.choice([*ways, ("RPOPLPUSH", wait, active)] if self.style % 4 else ways)

    def finish(self) -> Play:
        if jobs := (yield "LRANGE", self.key("active"), 0, -1):
            job = int(self.rng.choice(jobs))
            yield [("LREM", self.key("active"), 1, job), *self.end(job)]

    def end(self, job: int) -> list[Command]:
        return [("DEL", self.key(f"job:{job}")), ("INCR", self.key("finished"))]

    def holds(self, data: Data) -> bool:
        """Checks that each job has data, is in exactly one queue, and has an id that the counter will not issue again.
        Each event must correspond to a job."""
        listed = parts(data, self.key("wait")) + parts(data, self.key("active"))
        stored = [key.name.split(":")[-1] for key, part in data if part == "data"]
        return (sorted(listed.elements()) == sorted(stored)
                and (self.style % 3 == 0 or all(int(job) <= data[self.key("id"), ""] for job in stored))
                and len(stored) + data[self.key("finished"), ""] == len(parts(data, self.key("events"))))


class Consumers(Application):
    """A consumer group reads a stream. Depending on `style`, a consumer sends XACK by itself, or in one transaction or
    script with a write of the entry's result."""

    def begin(self) -> Play:
        yield "XGROUP", "CREATE", self.key("stream"), "group", 0, "MKSTREAM"

    def act(self, side: str) -> Play:
        stream, luck = self.key("stream"), self.rng.random()
        if luck < 0.45 or (side == "winner" and self.style % 5 < 2):
            add = ("XADD", stream, "*", "payload", self.unique())
            yield [add, ("INCR", self.key("sent"))] if self.style % 2 else add
            return
        if luck < 0.9:
            yield "XREADGROUP", "GROUP", "group", side, "COUNT", self.rng.randint(1, 2), "STREAMS", stream, ">"
        for entry, *_ in (yield "XPENDING", stream, "group", "-", "+", 9) or ():
            if self.rng.random() < 0.7:
                ((_, (_, payload)),) = yield "XRANGE", stream, entry.decode(), entry.decode()
                ack = ("XACK", stream, "group", entry.decode())
                yield [ack, ("HINCRBY", self.key("results"), int(payload), 1)] if self.style % 3 else ack

    def holds(self, data: Data) -> bool:
        results = parts(data, self.key("results"))
        return all(count + data[self.key("stream"), payload] == 1 for payload, count in results.items())


class Log(Application):
    """A capped list or stream. Some writers leave the trimming to others."""

    def act(self, side: str) -> Play:
        log, line, trims = self.key("log"), self.unique(), self.rng.random() < 0.5
        commands: list[Command] = [("LPUSH", log, line), *[("LTRIM", log, 0, 3)] * trims]
        if self.style % 2:
            commands = [("XADD", log, *("MAXLEN", 4) * trims, "*", "payload", line)]
        if self.rng.random() < self.style % 3 / 2:
            yield [*commands, ("INCR", self.key("lines"))]
        else:
            yield from (command for command in commands)


class Journal(Application):
    """Appends to a stream with version numbers as entry ids, so that Redis refuses a second entry for the same
    version."""

    def act(self, side: str) -> Play:
        version = (yield "XLEN", self.key("journal")) + 1
        yield [("XADD", self.key("journal"), f"{version}-1", "payload", version), ("INCR", self.key("writes"))]

    def holds(self, data: Data) -> bool:
        return list(parts(data, self.key("journal")).values()) == [1] * data[self.key("writes"), ""]


class Sessions(Application):
    """Writes keys with TTLs. Some of the keys expire on the losing side of the split."""

    def act(self, side: str) -> Play:
        session, hits, cache = (self.key(f"{name}:{self.rng.randrange(2)}") for name in ("session", "hits", "cache"))
        key, write = self.rng.choice(((session, ("HSET", session, self.rng.choice("abc"), self.unique())),
                                      (hits, ("INCR", hits)), (cache, ("SET", cache, self.unique()))))
        prolong = ("PEXPIRE", key, HOUR_MS)
        ways: list[Command | list[Command]] = [write, prolong, [write, prolong]]
        yield self.rng.choice(ways)
        if side == "loser" and self.rng.random() < 0.4 and (yield "PEXPIRE", key, 1):
            began = yield "TIME",
            # Wait 3 ms on Redis's clock, so that the key has expired before the next write.
            while microseconds((yield "TIME",)) < microseconds(began) + 3000:
                pass


def microseconds(time: list[bytes]) -> int:
    return int(time[0]) * 1_000_000 + int(time[1])


class Tokens(Application):
    """Moves data with single commands: a key between names and databases, and members between sets. The key and each
    member must exist in exactly one place."""

    def slots(self) -> list[Key]:
        return [self.key(name, far) for name in "abc" for far in (False, True)]

    def begin(self) -> Play:
        yield "SET", self.key("a"), 1
        yield from (("SADD", self.key("here"), member) for member in "abcd")

    def act(self, side: str) -> Play:
        if self.rng.random() < 0.7:
            source, target = self.rng.sample([self.key(name) for name in ("here", "there", "away")], 2)
            yield "SMOVE", source, target, self.rng.choice("abcd")
            return
        for slot in self.slots():
            if (yield "EXISTS", slot):
                to = self.rng.choice([each for each in self.slots() if (each[0] == slot[0]) != (each[1] == slot[1])])
                yield ("MOVE", slot, to.database) if to.name == slot.name else ("RENAME", slot, to)
                return

    def holds(self, data: Data) -> bool:
        return sorted(str(part) for (_, part), copies in data.items() if copies == 1) == ["", *"abcd"]


class Records(Application):
    """Mixes single writes with transactions and scripts on a few keys. `style` selects strings, hash fields, lists, or
    all three. This application has no invariant."""

    def write(self) -> Command:
        name, other = self.rng.sample("ab", 2)
        text, record, queue, value = self.key(name), self.key("record"), self.key(f"queue:{name}"), self.unique()
        writes: list[list[Command]] = [
            [("SET", text, value), ("INCR", text)] * 3 + [("DEL", text)],
            [("HSET", record, name, value), ("HINCRBY", record, name, 1)] * 3 + [("HDEL", record, name)]
            + [("DEL", record)],
            [("LPUSH", queue, value)] * 2 + [("RPOP", queue), ("RPOPLPUSH", queue, self.key(f"queue:{other}"))]]
        return self.rng.choice(writes[self.style % 4] if self.style % 4 < 3 else self.rng.choice(writes))

    def act(self, side: str) -> Play:
        yield self.write() if self.rng.random() < 0.6 else [self.write() for _ in range(self.rng.randint(1, 2))]


KINDS = (Bank, Bank, Shop, Jobs, Jobs, Consumers, Log, Journal, Sessions, Tokens, Records, Records)


class Applications:
    """Runs `count` applications together. No two of them share a key."""

    def __init__(self, rng: random.Random, count: int) -> None:
        self.turn = 0
        self.all: list[Application] = [
            KINDS[number % len(KINDS)](random.Random(rng.random()), number) for number in range(count)]
        self.payloads: dict[tuple[Key, str], str] = {}  # Maps a stream's key and an entry id to the entry's payload.

    def play(self, client: Any, side: str, length: int) -> None:
        """Continues each application's history. Every unit also writes a key of its own, which later shows whether the
        unit was merged."""
        self.turn += 1
        plays = {each: each.play(side, length) for each in self.all}
        replies: dict[Application, Any] = dict.fromkeys(plays)
        while replies:
            sent = {}
            for each, reply in replies.items():
                try:
                    asked = plays[each].send(reply)
                except StopIteration:
                    continue
                sent[each] = ([asked] if isinstance(asked, tuple)
                              else [*asked, ("SET", each.key(f"unit:{each.unique()}"), 2)])
            replies = {}
            for (each, commands), answers in zip(sent.items(), run(client, sent)):
                effects = [effect for pair in zip(commands, answers, strict=True) for effect in self.effects(*pair)]
                each.acts[side] += [Act(self.turn, commands, effects)] if effects else []
                replies[each] = answers[0]

    def effects(self, command: Command, reply: Any) -> list[Effect]:
        """Returns the changes that a command has made, given its reply. A read has none."""
        assert not isinstance(reply, str) or reply == "OK", (command, reply)
        match command if reply or command[0].startswith(("INCR", "DECR", "HINCR", "HSET")) else None:
            case "SET", key, value, *_:
                return [Effect("put", key, "", value)]
            case "MSET", *pairs:
                return [Effect("put", key, "", value) for key, value in zip(pairs[::2], pairs[1::2])]
            case "HSET" | "HSETNX", key, *pairs:
                return [Effect("put", key, field, value) for field, value in zip(pairs[::2], pairs[1::2])]
            case ("SADD", key, member) | ("ZADD", key, 1, member):
                return [Effect("put", key, str(member), 1)]
            case "SREM" | "HDEL", key, part:
                return [Effect("put", key, part)]
            case "DEL", key:
                return [Effect("put", key)]
            case "SMOVE", key, to, member:
                return [Effect("put", key, member), Effect("put", to, member, 1)]
            case "RENAME" | "MOVE" as name, key, to:
                return [Effect("put", key), Effect("put", to if name == "RENAME" else Key(to, key.name), "", 1)]
            case "INCR" | "INCRBY" | "DECR" | "DECRBY" as name, key, *by:
                return [Effect("add", key, "", (by or [1])[0] * (1 if name.startswith("INCR") else -1))]
            case "HINCRBY", key, field, by:
                return [Effect("add", key, str(field), by)]
            case "LPUSH", key, element:
                return [Effect("push", key, str(element), 1)]
            case "RPOP" | "ZPOPMIN" as name, key:
                return [Effect("take", key, (reply if name == "RPOP" else reply[0]).decode(), -1)]
            case "RPOPLPUSH", key, to:
                return [Effect("take", key, reply.decode(), -1), Effect("push", to, reply.decode(), 1)]
            case "LREM", key, 1, element:
                return [Effect("edit", key, str(element), -1)]
            case "LTRIM", key, *_:
                return [Effect("trim", key)]
            case "XADD", key, *words, payload:
                self.payloads[key, reply.decode()] = str(payload)
                return [Effect("push", key, str(payload), 1), *[Effect("trim", key)] * ("MAXLEN" in words)]
            case "XREADGROUP", *_, key, ">":
                return [Effect("take", key, "")]
            case "XACK", key, _, entry:
                return [Effect("take", key, self.payloads[key, entry], -1)]
            case "PEXPIRE", key, ms:
                return [Effect("ttl" if ms == HOUR_MS else "expire", key)]
        return []

    def snapshot(self, client: Any) -> dict[int, Data]:
        """Returns the data of each application, by its number."""
        found: dict[int, Data] = collections.defaultdict(Data)
        for database in DATABASES:
            names = [name.decode() for name in client.pipeline(["SELECT", database], ["KEYS", "[0-9]*"])[1]]
            kinds = [kind for kind, in ask_groups(client, [[["TYPE", name]] for name in names])]
            reads = [[read_command(name, kind), *[["XINFO", "GROUPS", name], ["XPENDING", name, "group", "-", "+", 999]]
                      * (kind == "stream")] for name, kind in zip(names, kinds)]
            for name, kind, replies in zip(names, kinds, ask_groups(client, reads)):
                for part, value in cells(kind, *replies):
                    found[int(name.split(":")[0])][Key(database, name), part.decode()] += int(value)
        return found


def run(client: Any, requests: dict[Application, list[Command]]) -> Iterator[list[Any]]:
    """Sends each application's commands, and yields one list of replies per application. If an application has several
    commands, they run as one transaction or script."""
    groups = []
    for application, commands in requests.items():
        plain = [each for command in commands for each in with_database(command)]
        groups.append(plain if len(commands) == 1 else atomically(application.rng, plain))
    for commands, replies in zip(requests.values(), ask_groups(client, groups)):
        yield (replies if len(commands) == 1 else replies[-1])[1::2]


def with_database(command: Command) -> list[list[str]]:
    database = next((word.database for word in command if isinstance(word, Key)), 0)
    return [["SELECT", str(database)], [word.name if isinstance(word, Key) else str(word) for word in command]]


def cells(kind: str, reply: Any, groups: Any = None, pending: Any = None) -> list[tuple[bytes, Any]]:
    """Converts a key's content into (part, value) pairs. For a stream with a consumer group, only entries that the
    group has not acknowledged are included."""
    def number(entry: bytes) -> list[int]:
        return [int(half) for half in entry.split(b"-")]

    if kind in ("hash", "zset"):
        return list(zip(reply[::2], reply[1::2]))
    if kind == "stream":
        last = number(groups[0][groups[0].index(b"last-delivered-id") + 1]) if groups else []
        owed = [entry for entry, *_ in pending or ()] if groups else []
        return [(fields[1], 1) for entry, fields in reply if number(entry) > last or entry in owed]
    return [(b"", reply or 0)] if kind in ("string", "none") else [(element, 1) for element in reply]
