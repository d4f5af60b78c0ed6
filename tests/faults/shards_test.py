"""Sends random pipelines to a Redis Cluster through azimuth while slots move and shards fail over, and checks the
replies against a model (I4, I6 and I7 in session/invariants.md).

Each client has its own keys, but all clients use the same slots. The model tracks the set of values that each key may
have. The set has several values only after a write whose outcome is unknown. `--commands N` makes each test send at
least N commands.
"""
# load: 25 s, 40 % of a core
# checks: dev
# checks: tsan --only key_by_key as_planned primaries_are_killed
# checks: release --server valkey-9 --only at_once
# full: release --commands 200000
import collections
import contextlib
import itertools
import os
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from harness import Broken, Late, needs, test, wait_until  # noqa: E402
from redis_cluster import RedisCluster, slot_of  # noqa: E402
from resp import Closed, RespError, encode  # noqa: E402
from sharded import Sharded  # noqa: E402

TAGS = "abcdef"
CLIENTS = 6
KEY_NUMBERS = itertools.count()
GET_AT_PRIMARY = "return redis.call('get', KEYS[1])"
UNCERTAIN = RespError("UNCERTAIN azimuth")
SERVERS_REFUSAL = "CLUSTERDOWN The cluster is down"
NOT_RUN = ("CLUSTERDOWN azimuth", "EXECABORT")
OUT_OF_TURN = ("has overtaken it", "a command in front of it was lost")

# Each function maps a key's old value and the argument to the new value and the reply.
EFFECTS = {
    "GET": lambda old, _: (old, old),
    "STRLEN": lambda old, _: (old, len(old or b"")),
    "EXISTS": lambda old, _: (old, int(old is not None)),
    "DEL": lambda old, _: (None, int(old is not None)),
    "SET": lambda _, new: (new, "OK"),
    "GETSET": lambda old, new: (new, old),
    "SETNX": lambda old, new: (old or new, int(old is None)),
    "APPEND": lambda old, new: ((old or b"") + new, len(old or b"") + len(new)),
}

# An Operation sends `commands`, and only the reply to the last one is checked. `steps` describes the operation to the
# model, as tuples (name in EFFECTS, key, argument). `join` says how the expected reply follows from the steps' replies:
# "same" means that it equals each of them, "list" that it lists them, and "sum" that it is their sum.
Operation = collections.namedtuple("Operation", "commands steps join")


class Model:
    def __init__(self, keys):
        self.values = {key: {None} for key in keys}

    def _outcomes(self, effect, key, argument):
        return {EFFECTS[effect](old, argument) for old in self.values[key]}

    def may_have_run(self, operation):
        for step in operation.steps:
            self.values[step[1]] |= {value for value, _ in self._outcomes(*step)}

    def has_run(self, operation, reply):
        """Applies `operation` to the model, and returns whether `reply` is a possible reply to it."""
        _, steps, join = operation
        if join == "list" and not (isinstance(reply, list) and len(reply) == len(steps)):
            return False
        sums = {0}
        for index, step in enumerate(steps):
            outcomes = self._outcomes(*step)
            if join == "sum":
                sums = {total + part for total in sums for _, part in outcomes}
            else:
                outcomes = {each for each in outcomes if each[1] == (reply[index] if join == "list" else reply)}
            if not outcomes:
                return False
            self.values[step[1]] = {value for value, _ in outcomes}
        return join != "sum" or reply in list(sums)


def outages(cluster):
    """Returns how often a server has counted the cluster as down."""
    return sum(node.log().count(b"Cluster state changed: fail") for node in cluster.nodes)


class Player:
    """A client that sends random pipelines. Its `number` determines its RESP version, whether it asks for errors
    instead of disconnects (AZIMUTH ERRORS on), and whether it has several keys in each slot."""

    def __init__(self, site, number, seed, kills):
        self.random, self.kills = random.Random(seed + number), kills
        self.site, self.number = site, number
        self.hears_errors = number < CLIENTS // 2
        self.outages_before = outages(site.cluster)
        self.take_new_keys()
        self.client = self.connect()
        self.sha = self.client.cmd("SCRIPT", "LOAD", "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))")
        self.played = self.doubts = 0
        self.history = collections.deque(maxlen=300)

    def take_new_keys(self):
        count = 3 if self.number % 3 == 0 else 1
        self.keys = [f"{{{tag}}}{next(KEY_NUMBERS)}" for tag in TAGS for _ in range(count)]
        self.model = Model(self.keys)

    def connect(self):
        with contextlib.suppress(Closed, ConnectionError):
            client = self.site.connect(resp=2 + self.number % 2, errors=self.hears_errors)
            self.id, self.overtaken = None if self.kills else client.cmd("CLIENT", "ID"), 0
            return client

    def was_overtaken(self):
        """Returns whether, since the last call, a server has refused one of this client's commands but run a later one.

        That can happen in a planned failover, when a server briefly considers the cluster down. In tests that kill
        nothing, this and is_refused_script() are the only accepted reasons for an error or a disconnect.
        """
        before, self.overtaken = self.overtaken, self.site.overtaken(self.id)
        return self.overtaken > before and outages(self.site.cluster) > self.outages_before

    def is_refused_script(self, operation, reply):
        """Returns whether `reply` is a server's own refusal of a script, from an outage that its log confirms.

        A script can return the same error after it has written. So if the outage ends before azimuth has checked the
        error, azimuth must pass it on (I6). The model then insists that the script has not run.
        """
        return (reply == SERVERS_REFUSAL and operation.commands[0][0] in ("EVAL", "EVALSHA")
                and outages(self.site.cluster) > self.outages_before)

    def value(self):
        return b"%d," % self.random.randrange(10 ** 6) * (3000 if self.random.random() < 0.003 else 1)

    def single(self, key):
        effect = self.random.choice([*EFFECTS, "GET", "APPEND", "APPEND"])
        value = self.value() if "SET" in effect or effect == "APPEND" else None
        return Operation([[effect, key, value] if value else [effect, key]], [(effect, key, value)], "same")

    def operation(self, favourite):
        key = favourite if self.random.random() < 0.3 else self.random.choice(self.keys)
        keys = self.random.choices(self.keys, k=self.random.randint(2, 5))
        kind, = self.random.choices(["single", "script", "MULTI", "MGET", "MSET", "DEL", "EXISTS"],
                                    [30, 3, 2, 4, 2, 1, 1])
        if kind == "single":
            return self.single(key)
        if kind == "script":
            [[effect, _, *value]], steps, join = self.single(key)
            return Operation([["EVALSHA", self.sha, 1, key, effect, *value]], steps, join)
        if kind == "MULTI":
            parts = [self.single(each) for each in (key, *keys, key) if slot_of(each) == slot_of(key)]
            return Operation([["MULTI"], *(part.commands[0] for part in parts), ["EXEC"]],
                             [part.steps[0] for part in parts], "list")
        if kind == "MSET":
            steps = [("SET", each, self.value()) for each in keys]
            return Operation([["MSET", *(word for step in steps for word in step[1:])]], steps, "same")
        effect, join = ("GET", "list") if kind == "MGET" else (kind, "sum")
        return Operation([[kind, *keys]], [(effect, each, None) for each in keys], join)

    def exchange(self, operations):
        replies = []
        try:
            self.client.send_raw(b"".join(encode(command) for each in operations for command in each.commands))
            for operation in operations:
                replies.append(self.client.read_n(len(operation.commands))[-1])
        except (Closed, ConnectionError):
            assert self.kills or (not self.hears_errors and self.was_overtaken()), (
                "a client was disconnected, though no server was lost")
            self.client = wait_until(self.connect, 90, "a new connection")
        else:
            errors = [(operation.commands[0][0], reply) for operation, reply in zip(operations, replies)
                      if isinstance(reply, RespError) and not self.is_refused_script(operation, reply)]
            if errors and not self.kills:
                explained = all(any(why in reply for why in OUT_OF_TURN) for _, reply in errors)
                assert explained and self.was_overtaken(), f"errors, though no server was lost: {errors}"
        return replies + [UNCERTAIN] * (len(operations) - len(replies))

    def play(self, operations):
        """Sends `operations` as one pipeline, and checks the replies against the model. Returns False if any operation
        ended in an error or a disconnect."""
        doubts, replies = self.doubts, self.exchange(operations)
        self.history.extend(zip(operations, replies))
        for operation, reply in zip(operations, replies):
            if isinstance(reply, RespError):
                assert reply.startswith((UNCERTAIN, *NOT_RUN)) or self.is_refused_script(operation, reply), (
                    self.describe(operation, operations))
                self.doubts += 1
                if reply.startswith(UNCERTAIN):
                    self.model.may_have_run(operation)
            elif not self.model.has_run(operation, reply):
                raise Broken(self.describe(operation, operations))
        self.played += len(operations)
        return doubts == self.doubts

    def describe(self, wrong, pipeline):
        keys, last = {key for _, key, _ in wrong.steps}, set(map(id, pipeline))
        lines = [f"{'!' if each is wrong else '|' if id(each) in last else ' '} {each.commands!r:.200} -> {got!r:.200}"
                 for each, got in self.history if any(key in keys for _, key, _ in each.steps)]
        at = next(index for index, line in enumerate(lines) if line[0] == "!")
        return "an impossible reply (!) in this pipeline (|):\n" + "\n".join(lines[max(0, at - 12):at + 6])

    def read_back(self):
        reads = [Operation([["EVAL", GET_AT_PRIMARY, 1, key]], [("GET", key, None)], "same") for key in self.keys]
        wait_until(lambda: self.play(reads), 90, "all keys are read")

    def run(self, stop, pause):
        while not stop.wait(self.random.uniform(0, 2 * pause)):
            client, favourite = self.client, self.random.choice(self.keys)
            if not self.play([self.operation(favourite) for _ in range(self.random.choice([1, 1, 1, 3, 16, 64]))]):
                self.read_back()
            # Switch to new keys after a reconnect, because writes from the old connection may still reach a shard and
            # change the old keys.
            if self.client is not client:
                self.take_new_keys()
        self.read_back()


def under_load(stage, change, rounds, kills=False):
    """Calls `change(cluster, go_on)` at least `rounds` times while clients send commands. `change` can call `go_on()`
    to wait until the clients have sent 100 more commands, or for at most 0.1 s."""
    cluster = RedisCluster.shared(replicas=1)
    site = Sharded(stage, cluster, near=[cluster.shards[0].replicas[0], cluster.shards[2].replicas[0]])
    players, stop = [Player(site, number, stage.seed, kills) for number in range(CLIENTS)], threading.Event()

    def played():
        return sum(player.played for player in players)

    def go_on():
        goal = played() + 100
        with contextlib.suppress(Late):
            wait_until(lambda: played() > goal, 0.1)

    with ThreadPoolExecutor(CLIENTS) as pool:
        runs, changes = [pool.submit(player.run, stop, stage.options.pause) for player in players], 0
        try:
            while (changes < rounds or played() < stage.options.commands) and not any(run.done() for run in runs):
                go_on()
                change(cluster, go_on)
                changes += 1
        finally:
            stop.set()
    for run in runs:
        run.result()
    print(f"       {played()} commands, {changes} changes, {sum(each.doubts for each in players)} without an answer")


def slot_and_target(stage, cluster):
    slot = slot_of(stage.random.choice(TAGS))
    return slot, (cluster.owners[slot] + stage.random.choice((1, 2))) % 3


@test
def slots_move_key_by_key(stage):
    def move_one(cluster, go_on):
        move = cluster.move(*slot_and_target(stage, cluster))
        for key in move.keys_left():
            move.carry(key)
            go_on()
        move.finish()
    under_load(stage, move_one, rounds=6)


@test
@needs(None, valkey=(9,))
def slots_move_at_once(stage):
    under_load(stage, lambda cluster, _: cluster.move_at_once(*slot_and_target(stage, cluster)), rounds=6)


@test
def shards_fail_over_as_planned(stage):
    shards = itertools.cycle(range(3))
    under_load(stage, lambda cluster, _: cluster.fail_over(next(shards)), rounds=3)


@test
@needs(redis=(6, 2))
def primaries_are_killed(stage):
    plan = zip(itertools.cycle(range(3)), itertools.cycle(("takeover", "election")))

    def kill_one(cluster, go_on):
        index, how = next(plan)
        # Let the replica receive every acknowledged write before the kill. Then any lost write is azimuth's fault, not
        # Redis's.
        cluster.primaries[index].do("CLIENT", "PAUSE", 120_000, "WRITE")
        cluster.shards[index].wait_in_sync()
        cluster.primaries[index].kill()
        cluster.fail_over(index, how)
        go_on()
        cluster.revive()
    under_load(stage, kill_one, rounds=2, kills=True)


@test
def connections_to_shards_are_cut(stage):
    def cut(cluster, _):
        stage.random.choice(cluster.nodes).do("CLIENT", "KILL", "TYPE", "normal")
    under_load(stage, cut, rounds=30, kills=True)


@test
def the_model_finds_writes_that_are_lost_or_repeated(_):
    append, read = Operation([], [("APPEND", "k", b"x")], "same"), Operation([], [("GET", "k", None)], "list")
    for value, possible in ((None, False), (b"x", True), (b"xx", True), (b"xxx", False)):
        model = Model(["k"])
        assert model.has_run(append, 1)
        model.may_have_run(append)
        assert model.has_run(read, [value]) == possible


def add_options(parser):
    parser.add_argument("--commands", type=int, default=3000, help="at least so many in each test")
    parser.add_argument("--pause", type=float, default=0.02, help="between a client's pipelines, in seconds")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
