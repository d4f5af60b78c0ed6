"""Applies the same random ACL changes to a cluster and to one plain server, and compares the results.

The changes go through random nodes, between restarts and switchovers. Every reply must equal the plain server's, and
each user must have the same rights at every member as there (invariants I9 and I12). Only behaviour is compared, since
equal rights can be described in several ways.
"""
# load: 10 s, 50 % of a core
# checks: release --server redis-6.0
# checks: release --server redis-8.8
# checks: release --server valkey-9
# full: release --rounds 100
# full: release --server redis-6.0 --rounds 50
# full: release --server redis-8.0 --rounds 50
# full: release --server redis-8.8 --rounds 50
# full: release --server valkey-9 --rounds 50
import argparse
import contextlib
import hashlib
import random
from collections.abc import Callable
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from cluster_config import restart_all, restart_redis, served, switch_over
from harness import Late, RedisServer, Stage, held, only_azimuth, server_has, wait_until
from holding import refused
from resp import Client, RespError

Words = list[bytes]
# Maps a check, given as the user's name followed by what was tried, to its observed result.
Rights = dict[tuple[Any, ...], Any]

ODD_NAMES = [b"", b'"bob', b'"shop"', b"it's", b"back\\slash", b"#hash", b"(round", b"Default", "ünï".encode(),
             b"\xff\x01", b"reset", b"n" * 80, b"two words", b"line\nbreak", b"nul\0byte"]
PASSWORDS = [b"one", b"two words", b'"\\\n\xff\0', b""]
KEYS = [b"app:1", b"app:22", b"in:1", b"out:1", b'q"\\', b"(x)", b"\xff"]
PATTERNS = [b"*", b"app:*", b"app:?", b"in:*", b"out:*", b"[io]*", b'q"\\\\', b"(x)", b"\xff", b""]
FLAGS = b"on on on ON off nopass resetpass reset allkeys resetkeys allcommands nocommands".split()
WRONG = [b"+nosuchcommand", b"-@nosuchcategory", b"#short", b"<unknown", b"nonsense", b"~two words", b"(+get", b"+get)",
         b"%X~key", b"+config|nosuch", b"((+get))", b"(on)", b"db=x", b""]
# The test runs these commands to find out what a user may do. They are harmless for any user on any server.
PROBES = [b"PING", b"TIME", b"DBSIZE", b"CLIENT ID", b"CLIENT GETNAME", b"CONFIG GET hz", b"ECHO 0", b"ECHO 1",
          *(command + b" " + key + rest for key in KEYS
            for command, rest in ((b"GET", b""), (b"DEL", b""), (b"PUBLISH", b" text"), (b"RPOPLPUSH", b" out:1")))]
NAMED = b"get del publish rpoplpush ping time dbsize client config echo select GET".split()
PARTS = b"client|id client|getname config|get select|0 select|1 echo|0 echo|1 get|app:1".split()
# These rules contain whitespace. Some servers accept each as a single rule, but azimuth is allowed to refuse them.
WITH_BLANKS = [b"+select|0 +@all", b"+echo|0\nallkeys"]
DATABASES = (0, 1, 2)


class Grammar:
    """Generates random ACL commands for the server version under test, including some invalid ones."""

    def __init__(self, source: random.Random, plain: Client) -> None:
        self.random = source
        self.names = [b"ann", b"ben", b"cy", *source.sample(ODD_NAMES, 4)]
        self.categories = sorted(plain.cmd("ACL", "CAT"))
        rows = [each for row in plain.cmd("COMMAND") for each in (row, *(row[9] if len(row) > 9 else ()))]
        self.arities = dict(source.sample(sorted((row[0], abs(row[1])) for row in rows), 60))

    def pick(self, *choices: bytes) -> bytes:
        return self.random.choice(choices)

    def permission(self) -> bytes:
        """Returns a random rule about commands, keys, channels or databases. Such rules are valid inside a
        selector too."""
        sign, pattern = self.pick(b"+", b"+", b"-"), self.pick(*PATTERNS)
        choices = [sign + b"@" + self.pick(*self.categories), sign + b"@" + self.pick(b"all", b"read", b"write"),
                   sign + self.pick(*NAMED), sign + self.pick(*PARTS), sign + self.pick(*self.arities), b"~" + pattern,
                   self.pick(b"resetkeys", b"allkeys", b"allcommands")]
        if server_has((6, 2)):
            choices.append(self.pick(b"&" + pattern, b"&" + pattern, b"allchannels", b"resetchannels"))
        if server_has((7, 0)):
            choices += [self.pick(b"%R~", b"%W~", b"%RW~", b"%r~") + each for each in (pattern, b"*")]
        if server_has(None, valkey=(9, 1)):
            choices.append(self.pick(b"db=0", b"db=1", b"db=0,2", b"alldbs", b"resetdbs"))
        return self.pick(*choices)

    def rule(self) -> Words:
        kind = self.random.random()
        if kind < 0.15:
            return [self.pick(*FLAGS, b"clearselectors", b"sanitize-payload", b"skip-sanitize-payload")]
        if kind < 0.3:
            password = self.pick(*PASSWORDS)
            digest = hashlib.sha256(password).hexdigest().encode()
            return [self.pick(b">" + password, b">" + password, b"#" + digest, b"<" + password, b"!" + digest)]
        if kind < 0.4 and server_has((7, 0)):
            selector = b"(" + b" ".join(self.permission() for _ in range(self.random.randrange(5))) + b")"
            return selector.split(b" ") if self.random.random() < 0.5 else [selector]
        return [self.pick(*WRONG, *WITH_BLANKS) if kind > 0.97 else self.permission()]

    def setuser(self, name: bytes) -> Words:
        rules = [word for _ in range(self.random.randrange(5)) for word in self.rule()]
        usable = [b"on", b">" + self.pick(*PASSWORDS)] if self.random.random() < 0.3 else []
        return [b"ACL", b"SETUSER", name, *usable, *rules]

    def change(self) -> Words:
        if self.random.random() < 0.06:
            return [b"ACL", b"DELUSER", *self.random.choices(self.names, k=self.random.randint(1, 2))]
        return self.setuser(self.pick(*self.names))

    def samples(self) -> list[Words]:
        """Returns the commands with which ACL DRYRUN probes each user's rights."""
        filled = [(name.split(b"|") + [b"app:1"] * arity)[:arity] for name, arity in self.arities.items()]
        return filled + [each.split(b" ") for each in PROBES] + [[b"SELECT", b"%d" % db] for db in DATABASES]


def tried_rights(connect: Callable[[], Client], names: Words) -> Rights:
    """Tries every password for each user, and runs PROBES after a successful login. Returns what was allowed."""
    seen: Rights = {}
    for name in names:
        with connect() as client:
            replies = [client.cmd("AUTH", name, password) for password in PASSWORDS]
            seen[name, "logins"] = [str(each).split()[0] for each in replies]
            if "OK" not in replies:
                continue
            probes = [*PROBES, b"SELECT 1", b"GET app:1", b"SELECT 2"]
            for number, reply in enumerate(client.pipeline(*(each.split() for each in probes))):
                seen[name, number, probes[number]] = "refused" if refused(reply, "NOPERM") else "allowed"
    return seen


def rights_at(redis: RedisServer, grammar: Grammar) -> Rights:
    """Returns each user's rights. If the server has ACL DRYRUN, this includes users that cannot log in."""
    seen = tried_rights(redis.connect, grammar.names)
    with redis.connect() as client:
        seen["users", ] = sorted(client.cmd("ACL", "USERS"))
        if not server_has((7, 0)):
            return seen
        questions = [(name, *words) for name in grammar.names for words in grammar.samples()]
        for db in DATABASES if server_has(None, valkey=(9, 1)) else (0,):
            assert client.cmd("SELECT", db) == "OK"
            replies = client.pipeline(*(("ACL", "DRYRUN", *each) for each in questions))
            seen |= {(*each, db): reply == "OK" for each, reply in zip(questions, replies)}
    return seen


class Trial:
    """A cluster and a plain server that get the same changes."""

    def __init__(self, stage: Stage, cluster: Cluster) -> None:
        self.random, self.cluster, self.plain = stage.random, cluster, stage.redis()
        self.operator = self.plain.connect()
        self.grammar = Grammar(stage.random, self.operator)
        self.accepted: list[Words] = []

    def send(self, *commands: Words) -> None:
        """Sends the commands in one packet to a random node."""
        node = self.random.choice([each for each in self.cluster.nodes if each.runs()])
        with node.client(timeout=40) as client:
            replies = served(node, client, *commands)
        for command, reply in zip(commands, replies):
            if refused(reply, "ERR azimuth: ") and any(each in WITH_BLANKS for each in command):
                continue
            expected = self.operator.cmd(*command)
            assert reply == expected, f"{command} at {node.id}: {reply!r} instead of {expected!r}"
            if not isinstance(reply, RespError):
                self.accepted.append(command)

    def change_some(self, count: int) -> None:
        for _ in range(count):
            self.send(*(self.grammar.change() for _ in range(self.random.choice((1, 1, 1, 4)))))

    def change_one_often(self) -> None:
        name = self.random.choice(self.grammar.names)
        self.send(*(self.grammar.setuser(name) for _ in range(100)))

    def difference(self, place: str, seen: Rights, expected: Rights) -> str:
        """Describes the first difference in rights, with the last changes to that user. Returns an empty string if
        there is none."""
        for question, answer in expected.items():
            if seen.get(question) != answer:
                history = [each[1:] for each in self.accepted
                           if question[0] in (each[2:] if each[1] == b"DELUSER" else each[2:3])]
                return f"I12: {place}: {question} gives {seen.get(question)}, not {answer}, after {history[-12:]}"
        return ""

    def compare(self) -> None:
        expected = tried_rights(self.plain.connect, self.grammar.names)
        for node in self.cluster.nodes:
            found = self.difference(node.id, tried_rights(node.client, self.grammar.names), expected)
            if found:
                self.cluster.check_lease()
            held(not found, found)
        expected = rights_at(self.plain, self.grammar)
        for node in self.cluster.members():
            self.wait_for_redis(node, expected)

    def wait_for_redis(self, node: ClusterNode, expected: Rights) -> None:
        """Waits until the node's Redis grants the `expected` rights.

        The wait is needed because azimuth may acknowledge an ACL change before the change reaches a Redis that does not
        serve clients yet.
        """
        def differs() -> str:
            return self.difference(f"the Redis of {node.id}", rights_at(node.redis, self.grammar), expected)
        with contextlib.suppress(Late):
            wait_until(lambda: not differs())
            return
        raise Late(differs())

    def replica(self) -> ClusterNode:
        primary = self.cluster.wait_whole()
        return self.random.choice([node for node in self.cluster.members() if node is not primary])

    def switch_over(self) -> None:
        switch_over(self.cluster, self.replica())

    def restart_a_redis(self) -> None:
        restart_redis(self.cluster, self.random.choice(self.cluster.members()))

    def change_while_one_is_away(self) -> None:
        node = self.replica()
        node.end()
        self.change_some(5)
        if self.random.random() < 0.5:
            node.redis.kill()
            node.redis.restart()
        node.start()

    def restart_all(self) -> None:
        restart_all(self.cluster)


@only_azimuth
def i12_every_member_allows_what_one_server_would(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        cluster.write(cluster.wait_whole(), "data", "1")
        trial = Trial(stage, cluster)
        events = [trial.switch_over, trial.restart_a_redis, trial.change_while_one_is_away, trial.restart_all]
        stage.random.shuffle(events)
        for number in range(stage.options.rounds):
            trial.change_one_often()
            trial.change_some(20)
            trial.compare()
            events[number % len(events)]()
            cluster.wait_whole()
            trial.compare()
        # Enable all users, so that the last comparison also checks the passwords of those that were disabled.
        trial.send(*([b"ACL", b"SETUSER", name, b"on"] for name in trial.grammar.names))
        trial.compare()


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=4, help="how many restarts and switchovers")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
