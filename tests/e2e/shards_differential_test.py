"""Tests that random pipelines get the same replies from a Redis Cluster behind azimuth as from a single Redis.

Meanwhile slots migrate, and shards go through planned failovers.
"""
# load: 5 s, 15 % of a core
import argparse
import hashlib
import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import comparing
import harness
from harness import RedisServer, Stage, needs, only_azimuth
from random_commands import LIBRARY, LUA, RandomCommands
from redis_cluster import Move
from resp import to_bytes
from sharded import Sharded, expect

TAGS = "abc"
# Commands with these words are not generated, because their replies may rightly differ. Migrating a key changes its
# encoding and shifts its expiry slightly. SORT reads keys that it does not declare. A failover loses a stream consumer
# that has read nothing, because Redis does not replicate it.
LEFT_OUT = {"OBJECT", "DUMP", "XINFO", "ZSCAN", "EXPIRETIME", "PEXPIRETIME", "TTL", "PTTL", "GT", "LT", "SORT",
            "SCRIPT", "CREATECONSUMER"}
SCRIPTS = LUA[:7]
READS = {"string": "GET", "list": "LRANGE 0 -1", "hash": "HGETALL", "set": "SMEMBERS",
         "zset": "ZRANGE 0 -1 WITHSCORES", "stream": "XRANGE - +"}
Command = list[bytes]


class Twins:
    """One client of azimuth and one of the single Redis, with keys that no other pair uses."""

    def __init__(self, site: Sharded, single: RedisServer, seed: int, resp: int) -> None:
        self.ours, self.theirs = site.connect(resp=resp), single.connect(resp=resp, timeout=60)
        self.name, self.dice = f"resp{resp}:", random.Random(seed)
        names = [hashlib.sha1(each.encode()).hexdigest() for each in SCRIPTS]
        self.source = RandomCommands(self.dice, [b"no dump"], names)
        self.source.draw["lua"] = lambda: self.dice.choice(SCRIPTS)
        self.rows = [row for row in self.source.data if not any({"none", *LEFT_OUT} & set(words) for words in row)]

    def draw(self) -> list[Command]:
        """Returns random commands: usually some for one slot, sometimes a transaction or a command that spans slots."""
        self.source.prefix = "{%s}%s" % (self.dice.choice(TAGS), self.name)
        counters = ["{%s}%sc%d" % (tag, self.name, self.dice.randrange(4)) for tag in TAGS]
        luck = self.dice.random()
        if luck < 0.1:
            return [[word.encode() for word in (self.dice.choice(["MGET", "MGET", "EXISTS", "DEL"]), *counters)]]
        rows = self.dice.choice(self.rows)
        if luck < 0.2:
            rows = [["MULTI"], ["INCR", "{c}"], ["INCR", "{c}"], ["EXEC"]]
        return [[to_bytes(self.source.fill(word)) for word in words] for words in rows]

    def compare(self, commands: list[Command]) -> None:
        for command, got, wanted in zip(commands, self.ours.pipeline(*commands), self.theirs.pipeline(*commands)):
            assert got == wanted or comparing.same(command, got, wanted, ()), (
                f"{command!r:.200} -> {got!r:.200} instead of {wanted!r:.200}")

    def talk(self) -> None:
        for _ in range(8):
            self.compare([command for _ in range(self.dice.choice((1, 5, 40))) for command in self.draw()])

    def scan(self) -> Iterator[bytes]:
        cursor = None
        while cursor != b"0":
            cursor, keys = self.ours.cmd("SCAN", cursor or 0, "COUNT", 100)
            yield from keys

    def compare_data(self) -> None:
        keys = self.theirs.cmd("KEYS", "*")
        expect(set(self.scan()), set(keys))
        reads = [READS[kind].encode().split() for kind in self.theirs.pipeline(*(["TYPE", key] for key in keys))]
        self.compare([[b"DBSIZE"], *([name, key, *rest] for key, (name, *rest) in zip(keys, reads))])


def finish_slowly(move: Move) -> None:
    while keys := move.keys_left(2):
        move.carry(*keys)
    move.finish()


@only_azimuth
@needs(redis=(7, 0))
def moving_shards_answer_as_a_single_redis(stage: Stage) -> None:
    site, single = Sharded(stage, hold_ms=120_000), stage.redis()
    pairs = [Twins(site, single, stage.random.getrandbits(32), resp) for resp in (2, 3)]
    pairs[0].compare([[b"FUNCTION", b"LOAD", LIBRARY.encode()]])
    with ThreadPoolExecutor() as pool:
        for number in range(stage.options.moves):
            # Fail over only while no pipeline is running, because a switchover may disconnect a client that is writing.
            if number % 12 == 6:
                site.cluster.fail_over(stage.random.randrange(3))
            move = site.move(stage.random.choice(TAGS))
            talks = [pool.submit(pair.talk) for pair in pairs]
            finish_slowly(move)
            for talk in talks:
                talk.result()
    pairs[0].compare_data()


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--moves", type=int, default=12, help="how many slots move")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
