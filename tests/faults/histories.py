"""Generates random writes for both sides of a split, and checks each key's value after the merge.

The checker (the judge) shares no code with azimuth, and never sees a replication stream. It uses the intended effect of
each command, Redis's replies, and four snapshots: of the fork, of each side, and of the result.

The fork is the last state that both sides share. The loser is the side of a split whose writes are merged, and the
winner is the side that they are merged into. A value that the merge discards is "filed" in the conflict log. A unit is
a transaction or a script; in this module only the winner uses units.
"""
import collections
import itertools
import time
from typing import Any, NamedTuple

from splits import pipeline

DATABASES = (0, 1, 5)
TYPES = ("string", "counter", "sketch", "hash", "set", "zset", "queue", "stream")
COLLECTIONS = ("hash", "set", "zset")
HOUR_MS = 3_600_000
RUN_ALL = """local replies = {}
for i, line in ipairs(ARGV) do
  local words = {}
  for word in line:gmatch('%S+') do table.insert(words, word) end
  replies[i] = redis.pcall(unpack(words))
end
return replies"""


class Step(NamedTuple):
    """A command and its effect on its key. If `sure` is set, every reply but an error means that the command took
    effect. Otherwise an empty or zero reply means that it did not."""
    words: tuple
    how: str
    part: Any = None
    sure: bool = True


class Write(NamedTuple):
    how: str
    part: Any
    turn: int
    in_unit: bool


class State(NamedTuple):
    type: str = "none"
    # The value is a dict for a hash, set or sorted set. For a list it is a list of the elements, and for a stream a
    # list of the entries' payloads.
    value: Any = None
    expires: Any = None  # The expiry time, rounded to whole hours because Redis 6 reports it only approximately.


class Case(NamedTuple):
    """All that is known of one key. `ours` and `theirs` are the loser's and the winner's writes."""
    key: str
    fork: State
    loser: State
    winner: State
    result: State
    ours: list
    theirs: list
    filed: set  # The loser's (field, value) pairs that are in the conflict log.
    displaced: set  # The winner's (field, value) pairs that are in the conflict log.


class Histories:
    """Generates `count` independent sequences of random writes. No two of them share a key."""

    def __init__(self, rng, count):
        self.rng = rng
        self.homes = {f"{number}:": rng.choice(DATABASES) for number in range(count)}
        self.turn = 0  # Counts the calls of play(). A write with a higher turn happened later.
        self.serial = itertools.count(1)
        self.done = collections.defaultdict(list)  # (side, key) -> [Write]

    def unique(self):
        return f"v{next(self.serial)}"

    def steps(self, prefix, name):
        """Returns the Steps of one random write to the key `prefix + name`. Usually the write suits the key's type,
        which is `name`. Sometimes it deletes or replaces the key, or changes its TTL."""
        rng, key = self.rng, prefix + name
        luck = rng.random()
        if luck < 0.05:
            return [Step((rng.choice(("DEL", "UNLINK")), key), "delete", sure=False)]
        if luck < 0.11:
            deadline = (int(time.time() * 1000) // HOUR_MS + rng.randint(5, 500)) * HOUR_MS
            words = ("PERSIST", key) if luck < 0.07 else ("PEXPIREAT", key, deadline)
            return [Step(words, "ttl", sure=False)]
        if luck < 0.14 and name not in ("counter", "sketch"):
            made = rng.choice((("SET", key, self.unique()), ("SUNIONSTORE", key, "source"),
                               ("ZUNIONSTORE", key, 1, "source"), None))
            return [Step(made, "replace")] if made else [
                Step(("DEL", key), "delete", sure=False), rng.choice(self.writes(key, "hash"))]
        return [rng.choice(self.writes(key, name))]

    def writes(self, key, name):
        value, number, part, by = self.unique(), next(self.serial), self.rng.choice("abcd"), self.rng.randint(1, 9)

        def step(how, *words, of=None, sure=True):
            return Step((words[0], key, *words[1:]), how, of, sure)

        return {
            "string": [step("replace", "SET", value), step("replace", "MSET", value), step("replace", "GETSET", value),
                       step("edit", "APPEND", value), step("edit", "SETRANGE", 1, value)],
            "counter": [step("add", "INCR"), step("add", "INCRBY", by), step("add", "DECRBY", by)] * 3
            + [step("replace", "SET", number)],
            "sketch": [step("unite", "PFADD", part, sure=False)],
            "hash": [step("hash", "HSET", part, number, of=part), step("hash", "HDEL", part, of=part, sure=False),
                     step("hash+", "HINCRBY", part, by, of=part)],
            "set": [step("set", "SADD", part, of=part, sure=False), step("set", "SREM", part, of=part, sure=False)],
            "zset": [step("zset", "ZADD", "CH", number, part, of=part, sure=False),
                     step("zset+", "ZINCRBY", by, part, of=part),
                     step("zset", "ZREM", part, of=part, sure=False)] * 2 + [step("zset-", "ZPOPMIN", sure=False)],
            "queue": [step("queue", "LPUSH", value), step("queue", "RPUSH", value, self.unique()),
                      step("queue", "LPOP", sure=False), step("queue", "RPOP", sure=False)] * 4
            + [step("list", "LSET", 0, value)],
            "stream": [step("stream", "XADD", "*", "payload", value)],
        }[name]

    def play(self, client, side, length):
        """Adds up to `length` writes to each history. On the winner's side, some histories send them as one transaction
        or script."""
        self.turn += 1
        sent = []
        for prefix, database in self.homes.items():
            names = self.rng.choices(TYPES, k=self.rng.randint(0, length))
            steps = [step for name in names for step in self.steps(prefix, name)]
            form = [[str(word) for word in step.words] for step in steps]
            is_unit = side == "winner" and self.rng.random() < 0.3
            if is_unit:
                form = atomically(self.rng, [["SET", prefix + "unit", "1"], *form])
            source = [["SADD", "source", "a", "e"]] if side == "fork" else []
            sent.append((steps, is_unit, [["SELECT", database], *source, *form]))
        for (steps, is_unit, _), replies in zip(sent, ask_groups(client, [each[2] for each in sent])):
            for step, reply in zip(steps, (replies[-1] if is_unit else replies)[-len(steps):]):
                failed = isinstance(reply, str) and reply != "OK"
                assert not failed or "WRONGTYPE" in reply or reply.startswith("ERR no such key"), (step, reply)
                if not failed and (step.sure or reply):
                    self.done[side, step.words[1]].append(Write(step.how, step.part, self.turn, is_unit))

    def snapshot(self, client):
        """Returns a dict from each key to its State."""
        states = {}
        for database in DATABASES:
            keys = [prefix + name for prefix, home in self.homes.items() if home == database for name in TYPES]
            client.cmd("SELECT", database)
            facts = list(ask_groups(client, [[["TYPE", key], ["PTTL", key]] for key in keys]))
            values = ask_groups(client, [[read_command(key, kind)] for key, (kind, _) in zip(keys, facts)])
            for key, (kind, ttl), (value,) in zip(keys, facts, values):
                expires = round((time.time() * 1000 + ttl) / HOUR_MS) if ttl >= 0 else None
                states[key] = State(str(kind), value_of(kind, value), expires)
        return states


def atomically(rng, commands):
    """Wraps the commands in a transaction or a script, at random. The last reply then contains their replies."""
    return rng.choice(([["MULTI"], *commands, ["EXEC"]], [["EVAL", RUN_ALL, 0, *map(" ".join, commands)]]))


def ask_groups(client, groups):
    """Yields the replies to each group of commands, with few round trips."""
    for first in range(0, len(groups), 100):
        some = groups[first:first + 100]
        replies = iter(pipeline(client, *itertools.chain(*some)))
        yield from [list(itertools.islice(replies, len(group))) for group in some]


def read_command(key, kind):
    return {"hash": ["HGETALL", key], "set": ["SMEMBERS", key], "zset": ["ZRANGE", key, 0, -1, "WITHSCORES"],
            "list": ["LRANGE", key, 0, -1], "stream": ["XRANGE", key, "-", "+"]}.get(kind, ["GET", key])


def value_of(kind, reply):
    if kind in ("hash", "zset"):
        return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}
    if kind == "set":
        return {name.decode(): b"" for name in reply}
    if kind == "stream":
        return [fields[1] for _, fields in reply]
    return registers(reply) if kind == "string" and reply.startswith(b"HYLL") else reply


def registers(sketch):
    """Returns the registers that are set in a sparse HyperLogLog."""
    found, index, codes = set(), 0, iter(sketch[16:])
    for code in codes:
        run = (code & 3 if code & 0x80 else (code & 0x3F) << 8 | next(codes) if code & 0x40 else code) + 1
        if code & 0x80:
            found.update(range(index, index + run))
        index += run
    return frozenset(found)


# --- the judge -----------------------------------------------------------------------------------

WHOLE = {"delete", "replace"}


def hows(done):
    return {write.how for write in done} - {"ttl"}


def last(done, kinds=None):
    """Returns the turn of the last write in `done` whose kind is in `kinds`, or 0 if there is none. By default, all
    kinds count except changes of the TTL."""
    return max((write.turn for write in done if write.how in (kinds or hows(done))), default=0)


def is_protected(done, replacing=WHOLE):
    """Returns whether a unit wrote the value, and no single write has replaced it since."""
    decisive = [write for write in done if write.how in replacing or (write.in_unit and write.how != "ttl")]
    return bool(decisive) and decisive[-1].in_unit


def changed_ttl(done):
    return last(done, WHOLE | {"ttl"})


def since_replaced(done):
    return done[max((at + 1 for at, write in enumerate(done) if write.how in WHOLE), default=0):]


def types_of(done, state):
    if state.type == "none" and last(done, WHOLE):
        return set()
    return {how.rstrip("+-") for how in hows(since_replaced(done))} | {state.type} - {"none"}


def may_be_expiry(case):
    return last(case.ours, {"delete"}) and changed_ttl(case.theirs) and not last(case.theirs, WHOLE)


def rule_for(case):
    """Returns the row of the table in health/merge/rules.md that the key falls under."""
    ours, theirs = hows(case.ours), hows(case.theirs)
    if not ours:
        return "winner"
    ours_is_later = last(case.ours) > last(case.theirs)
    made_anew = ours_is_later and case.loser.type != "none" and last(case.ours) > changed_ttl(case.theirs)
    if last(case.theirs, WHOLE) > last(case.ours) or (may_be_expiry(case) and not made_anew):
        return "later"
    may_replace = not may_be_expiry(case) or not hows(since_replaced(case.ours))
    if not theirs and may_replace:
        return "loser"
    if last(case.theirs, WHOLE) and is_protected(case.theirs) and ours in ({"queue"}, {"stream"}):
        return "later"
    if ours == theirs and ours in ({"add"}, {"unite"}, {"queue"}):
        return min(ours)
    if ours == {"queue"} and case.winner.type in ("list", "none"):
        return "pushes"
    if ours == {"stream"} and case.winner.type in ("stream", "none"):
        return "stream"
    types = types_of(case.ours, case.loser) | types_of(case.theirs, case.winner)
    if len(types) == 1 and min(types) in COLLECTIONS:
        return "parts"
    replaces = may_replace and last(case.ours, WHOLE) > last(case.theirs) and not is_protected(case.theirs)
    return "replaces" if replaces else "later"


def judge(case):
    """Returns what is wrong with the result, or None."""
    if any(value.startswith(b"WRONGTYPE") for _, value in case.displaced if value):
        return "an error is filed as the winner's value"
    rule = rule_for(case)
    fork, loser, winner, result = (state.value for state in (case.fork, case.loser, case.winner, case.result))
    if rule == "parts":
        return judge_parts(case) or judge_ttl(case, rule)
    if rule in ("queue", "pushes", "stream"):
        fork, loser, winner, result = fork or [], loser or [], winner or [], result or []
        new = [each for each in loser if each not in fork]
        kept = [each for each in winner if each in loser or each not in fork or rule == "pushes"]
        cuts = [0] if rule == "stream" else range(len(new) + 1)
        right = any(result == new[:cut] + kept + new[cut:] for cut in cuts)
    elif rule == "add":
        right = int(result or 0) == int(loser) + int(winner) - int(fork or 0)
    elif rule == "unite":
        right = result == loser | winner
    else:
        right = case.result[:2] == (case.loser if rule in ("loser", "replaces") else case.winner)[:2]
    if not right:
        return f"the value breaks the rule '{rule}'"
    if rule == "later" and not is_filed(case):
        return "the loser's value is not in the file"
    if rule == "replaces" and case.winner.value not in (None, loser) and not case.displaced:
        return "the winner's value is not in the file"
    return judge_ttl(case, rule)


def is_filed(case):
    loser, values = case.loser.value, [value for _, value in case.filed if value is not None]
    before = case.fork.value if case.fork.type == case.loser.type else None
    if case.loser.type in COLLECTIONS:
        return set(loser.items()) - set((before or {}).items()) <= case.filed
    if case.loser.type == "list":
        return set(loser) - set(before or []) <= set(values)
    if case.loser.type == "string":
        return loser in [value_of("string", value) for value in values]
    return case.loser.type == "none" or bool(values)


def judge_parts(case):
    fork, loser, winner, result = (state.value or {} for state in (case.fork, case.loser, case.winner, case.result))
    popped = "zset-" in hows(case.ours) | hows(case.theirs)
    (kind,) = types_of(case.ours, case.loser) | types_of(case.theirs, case.winner)
    for name in {*loser, *winner, *result}:
        ours, theirs = ([each for each in done if (each[0].rstrip("+"), each[1]) == (kind, name) or each[0] in WHOLE]
                        for done in (case.ours, case.theirs))
        if may_be_expiry(case) and name not in loser:
            ours = since_replaced(ours)
        if name not in loser and hows(ours) == {"zset+"}:
            ours = []  # The loser incremented this member and then popped it, so ignore the increments.
        popped_here = not theirs and name not in loser and not may_be_expiry(case)
        overwrites = last(ours) > last(theirs) and not is_protected(theirs, {*WHOLE, kind})
        if may_be_expiry(case) and hows(theirs) == {kind + "+"}:
            overwrites = False
        # The winner's state may also stay in two special cases. If the winner recreated the key and wrote to it in a
        # transaction or script, the whole key may be protected. If the winner ran ZPOPMIN later, that may have removed
        # this member.
        may_stand = (last(theirs, WHOLE) and is_protected(case.theirs)) or (
            theirs and name not in winner and last(case.theirs, {"zset-"}) > last(ours))
        if may_stand and result.get(name) == winner.get(name) != loser.get(name):
            overwrites = False
        later = loser if overwrites or popped_here else winner
        if ours and theirs and all(how.endswith("+") for how in hows(ours + theirs)):
            if not popped and int(result.get(name, 0)) != int(loser[name]) + int(winner[name]) - int(fork.get(name, 0)):
                return f"the increments of {name} do not add up"
        elif result.get(name) != later.get(name):
            return f"{name} is not the later write"
        elif later is winner and ours and name in loser and (name, loser[name]) not in case.filed:
            return f"the loser's {name} is not in the file"
        elif theirs and winner.get(name) not in (None, result.get(name)) and (name, winner[name]) not in case.displaced:
            return f"the winner's {name} is not in the file"
    return None


def may_be_refilled(case):
    """Returns whether the winner may have replaced the list on which the loser set a TTL."""
    old = case.fork.value if case.fork.type == "list" else []
    is_new = case.winner.type == "list" and set(old).isdisjoint(case.winner.value)
    return is_new and case.loser.expires and last(case.theirs) > changed_ttl(case.ours)


def judge_ttl(case, rule):
    if case.result.type == "none":
        return None
    ours_is_later = changed_ttl(case.ours) > changed_ttl(case.theirs)
    if case.loser.type == "none" or (rule in ("winner", "later") and case.loser.type != case.winner.type):
        ours_is_later = False
    elif rule != "later" and (not case.theirs or case.winner.type == "none"):
        ours_is_later = True
    elif rule == "later" or (rule == "parts" and may_be_expiry(case)):
        changed = last(since_replaced(case.ours), {"ttl"})
        ours_is_later = changed > max(changed_ttl(case.theirs), last(case.theirs) if rule == "later" else 0)
        if changed == last(case.ours, WHOLE) and case.result.expires == case.winner.expires:
            # The loser replaced the key and set its TTL in the same call of Histories.play(). The TTL counts as part of
            # that write, and may be discarded with it.
            return None
    if may_be_refilled(case) and case.result.expires == case.winner.expires:
        return None
    expected = case.loser if ours_is_later else case.winner
    return None if case.result.expires == expected.expires else "the TTL is not the later change"


# --- results that the judge must not accept --------------------------------------------------------

def _value(make):
    return lambda case: case._replace(result=case.result._replace(value=make(case)))


# Maps a mistake's name to the rule that it breaks and a function that applies the mistake to a case.
MISTAKES = {
    "nothing is merged": ("loser", lambda case: case._replace(result=case.winner)),
    "the older write wins": ("later", lambda case: case._replace(result=case.loser)),
    "untouched keys are copied": ("winner", lambda case: case._replace(result=case.loser)),
    "losers are not filed": ("later", lambda case: case._replace(filed=set())),
    "fields are not filed": ("parts", lambda case: case._replace(filed=set())),
    "TTLs are dropped": ("loser", lambda case: case._replace(result=case.result._replace(expires=None))),
    "increments count twice": ("add", _value(lambda case: 2 * int(case.result.value) - int(case.winner.value))),
    "sketches do not unite": ("unite", _value(lambda case: case.winner.value)),
    "deleted fields return": ("parts", _value(lambda case: {**(case.winner.value or {}), **(case.result.value or {})})),
    "older fields win": ("parts", _value(lambda case: {**(case.result.value or {}), **(case.loser.value or {})})),
    "queues are concatenated": ("queue", _value(lambda case: (case.winner.value or []) + (case.loser.value or []))),
    "entries are dropped": ("stream", _value(lambda case: case.winner.value)),
}
MISTAKES_OF_TIME = {
    "the winner always stands": ("replaces", lambda case: case._replace(result=case.winner)),
    "the winner's value is not filed": ("replaces", lambda case: case._replace(displaced=set())),
    "the winner's fields are not filed": ("parts", lambda case: case._replace(displaced=set())),
}


def check_keys(histories, snapshots, losers, by_time=False):
    """Checks each key's merge result. `snapshots` are those of the fork, the loser, the winner and the result. `losers`
    has the lines of the conflict log."""
    lines = collections.defaultdict(set)
    for line in losers:
        lines[line["key"], line["side"]].add((line["field"], line["value"]))
    cases = [Case(key, *[each[key] for each in snapshots], histories.done["loser", key], histories.done["winner", key],
                  lines[key, "loser"], lines[key, "winner"]) for key in snapshots[0]]
    wrong = sorted(filter(judge, cases), key=lambda case: -len(case.ours + case.theirs))
    shortest = {(rule_for(case), judge(case)): case for case in wrong}
    assert not wrong, f"{len(wrong)} keys:\n" + "\n".join(f"{why}: {case}" for why, case in shortest.items())
    print(f"       {dict(collections.Counter(map(rule_for, cases)))}", flush=True)
    for name, (rule, spoil) in {**MISTAKES, **(MISTAKES_OF_TIME if by_time else {})}.items():
        assert any(judge(spoil(case)) for case in cases if rule_for(case) == rule), f"the judge misses: {name}"
