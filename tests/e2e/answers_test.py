#!/usr/bin/python3
"""Tests that a replica answers reads as the primary would, whatever state the replica's Redis is in.

A node is the azimuth process beside one Redis. The tests compare random reads at a replica's node and at the primary's
node. They also cover state that Redis does not replicate, and client-side caches.
"""
# load: 40 s, 50 % of a core
# checks: release
# checks: dev --only scripts_run a_cache whoever what_is_read
import hashlib
import os
import time

import harness
from cluster import Cluster
from comparing import Side, same
from followed import info
from harness import Broken, only_azimuth, wait_until
from random_commands import LUA, RandomCommands
from reading import reads, reads_next_door, replicas_of, route, whole_pipeline_counts
from resp import encode, parse

LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
NEWER = "redis-8.0"  # This Redis version is newer than the one installed on the machine.
# The number of reads in each pipeline. After an error at the replica, the primary answers the rest of the pipeline, so
# longer pipelines would test the replica less.
READS = 100


class Comparison:
    """Writes through a replica's node, then sends the same reads to that node and to the primary's node."""

    def __init__(self, stage, cluster):
        self.rng = stage.random
        self.primary = cluster.wait_whole()
        self.near = replicas_of(cluster, self.primary)[0]
        with self.primary.redis.connect() as admin:
            admin.pipeline(["SET", "s", "payload"], ["RPUSH", "l", "a", "b"], ["ZADD", "z", "1.5", "m"])
            payload = admin.pipeline(["DUMP", "s"], ["DUMP", "l"], ["DUMP", "z"])
            admin.cmd("FLUSHALL")
            self.only_read = {each[0].upper() for each in admin.cmd("COMMAND") if "readonly" in each[2]}
        shas = [hashlib.sha1(script.encode()).hexdigest() for script in LUA[:9]]
        self.make = RandomCommands(self.rng, payload, shas)
        self.rows = [row for row in self.make.data if all(map(self.reads, row))]
        self.writes = [row for row in self.make.data if row not in self.rows]
        self.writer = self.near.client(timeout=60)
        self.reason = "read-local"

    def reads(self, template):
        # SORT_RO counts as a write here. It converts a sorted set to a skip list, which later commands can observe.
        if template[0] == "SORT_RO":
            return False
        container = template[0] in ("XINFO", "OBJECT") and len(template) > 2
        return container or template[0].encode() in self.only_read

    def drawn(self, rows, count):
        """Returns at least `count` random commands, generated from the templates in `rows`."""
        self.make.data = self.make.control = self.make.everywhere = rows
        commands = []
        while len(commands) < count:
            commands += self.make.commands(False)
        return commands

    def sides(self, login=()):
        both = [Side(("127.0.0.1", node.listen_port)) for node in (self.primary, self.near)]
        for side in both:
            if login:
                assert side.client.cmd("AUTH", *login) == "OK"
        return both

    def local_rows(self, client):
        """Returns the templates whose commands a replica answers."""
        commands = [self.drawn([row], 1)[0] for row in self.rows]
        reads_next_door(client, reason=self.reason)
        return [row for row, command in zip(self.rows, commands) if route(client, *command)[1] == self.reason]

    def run(self, count, login=()):
        """Compares rounds of `count` reads, until a replica has answered more than half of the reads in a round.

        A busy machine may need several rounds, because azimuth avoids a slow replica for a while.
        """
        wait_until(lambda: self.share_of_replica(count, login) > 0.5, 60, f"most reads are {self.reason}")

    def share_of_replica(self, count, login):
        """Compares `count` reads. Returns the fraction that a replica answered."""
        # Reads that only the primary may answer use their own connections, `apart`. If one client mixed those reads
        # with reads that a replica may answer, azimuth would route all that client's reads to the primary for a while.
        sides, apart = self.sides(login), self.sides(login)
        local = self.local_rows(sides[1].client)
        others = [row for row in self.rows if row not in local]
        before = reads(self.near)
        done = 0
        while done < count:
            self.writer.pipeline(*self.drawn(self.writes, 50))
            token = self.writer.cmd("AZIMUTH", "TOKEN")
            for _, here in (sides, apart):
                assert here.client.cmd("AZIMUTH", "TOKEN", token) == "OK"
            for _ in range(5):
                self.compare(sides, self.drawn(local, READS))
            self.compare(apart, self.drawn(others, READS))
            done += 6 * READS
        after = reads(self.near)
        answered = after.get(self.reason, 0) - before.get(self.reason, 0)
        for side in sides + apart:
            side.client.close()
        return answered / done

    def compare(self, sides, commands):
        packet = b"".join(map(encode, commands))
        for side in sides:
            side.send(packet)
        ends = [side.collect(len(commands), time.monotonic() + 60) for side in sides]
        assert len(ends[0]) == len(ends[1]) == len(commands), [len(each) for each in ends]
        theirs, ours = (side.take(end[-1]) for side, end in zip(sides, ends))
        if theirs == ours:
            return
        starts = [[0] + end for end in ends]
        for index, command in enumerate(commands):
            # Treat -0 and 0 as equal, because Redis sometimes replicates a score of -0 as 0.
            one, two = (replies[start[index]:start[index + 1]].replace(b"$2\r\n-0\r\n", b"$1\r\n0\r\n")
                        for replies, start in zip((theirs, ours), starts))
            if one != two and not same(command, parse(one)[0], parse(two)[0], ()):
                raise Broken(f"{command}\n  the primary says {one[:600]!r}\n  at the replica  {two[:600]!r}")


def add_options(parser):
    parser.add_argument("--reads", type=int, default=0, help="how many are compared (default 200,000)")


@only_azimuth
def i4_random_reads_are_answered_as_by_the_primary(stage):
    count = stage.options.reads or (40_000 if stage.slow else 200_000)
    with Cluster(stage, redis=("--replica-ignore-maxmemory", "no")) as cluster:
        comparison = Comparison(stage, cluster)
        comparison.run(count // 5)
        # The replies must still match when the user has fewer rights at the replica than at the primary, and when
        # memory is full.
        with comparison.near.redis.connect() as there, comparison.primary.redis.connect() as leader:
            for each in (there, leader):
                each.cmd("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")
            there.cmd("ACL", "SETUSER", "app", "resetkeys", "~s*", "~h*", "~l*", "-hgetall", "-getrange")
            comparison.run(count // 5, ("app", "secret"))
            there.cmd("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
            there.cmd("CONFIG", "SET", "maxmemory", "1mb")
            comparison.run(count // 5)
            leader.cmd("CONFIG", "SET", "maxmemory", "1mb")
            comparison.run(count // 5)
            leader.cmd("CONFIG", "SET", "maxmemory", "0")
        if harness.server_version()[0] != "redis" or harness.server_has((7, 4)):
            return
        # Upgrade only the local replica. A newer Redis words some replies differently, so azimuth must now send reads
        # to the other replica, which still has the primary's version.
        comparison.near.redis.kill()
        comparison.near.redis.program = os.path.join(harness.server_folder(NEWER), "redis-server")
        comparison.near.redis.restart()
        cluster.wait_whole()
        comparison.reason = "read-region"
        comparison.run(count // 5)


@only_azimuth
def scripts_run_where_their_like_will_look_for_them(stage):
    """By default, even read-only scripts run at the primary.

    A replica could answer differently: a script may call any command, is cached only by the server that runs it, and
    fails with that server's error text.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as here, primary.client() as there:
            functions = harness.server_has((7, 0))
            if functions:
                assert here.cmd("FUNCTION", "LOAD", LIBRARY) == b"l"
            here.cmd("SET", "k", "v")
            reads_next_door(here)
            read = "return redis.call('GET', KEYS[1])"
            sha = hashlib.sha1(read.encode()).hexdigest()
            if functions:
                assert here.cmd("EVAL_RO", read, "1", "k") == b"v"
                assert route(here, "EVALSHA_RO", sha, "1", "k") == (primary.id, "not-replica-safe")
                assert here.pipeline(["GET", "k"], ["EVALSHA_RO", sha, "1", "k"], ["EVALSHA", sha, "1", "k"],
                                     ["MULTI"], ["EVALSHA", sha, "1", "k"], ["EXEC"])[1:] == [
                                         b"v", b"v", "OK", "QUEUED", [b"v"]]
                for command in (["FCALL_RO", "f", "0"], ["EVAL_RO", "#!lua\nreturn 1", "0"]):
                    told = here.cmd(*command)
                    assert told == there.cmd(*command) and told.startswith("ERR "), told


@only_azimuth
def a_cache_is_told_of_what_it_has_asked_to_track(stage):
    """CLIENT CACHING applies to the next command, so azimuth must not insert a command of its own after it."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        ways = {"one by one": [], "in a transaction": [["MULTI"], ["PTTL", "k"]]}
        with primary.client() as writer:
            for node in cluster.nodes:
                for level in ("causal", "strong"):
                    for way, begin in ways.items():
                        with node.client(resp=3) as cache:
                            assert cache.cmd("AZIMUTH", "CONSISTENCY", level) == "OK"
                            assert cache.cmd("CLIENT", "TRACKING", "ON", "OPTIN") == "OK"
                            assert cache.pipeline(["SET", "other", "v"], ["CLIENT", "CACHING", "YES"]) == ["OK", "OK"]
                            end = [["EXEC"]] if begin else []
                            cache.pipeline(*begin, ["GET", "k"], *end)
                            assert writer.cmd("SET", "k", "new") == "OK"
                            told = cache.push(10)
                            assert told == [b"invalidate", [b"k"]], (node.id, level, way, told)


@only_azimuth
def whoever_is_told_of_a_change_finds_it(stage):
    """Once an invalidation has arrived on one connection, the user's other connections must read the new value.

    Client-side caches rely on this, because they get invalidations on one connection and read on others.
    """
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client(resp=3) as cache, near.client() as reader, primary.client() as writer, \
                near.redis.connect() as direct:
            assert cache.cmd("CLIENT", "TRACKING", "ON", "BCAST") == "OK"
            for value in (b"1", b"2", b"3"):
                reads_next_door(reader)
                assert direct.cmd("CLIENT", "PAUSE", "20000", "WRITE") == "OK"  # the replica stops applying writes
                writer.cmd("SET", "k", value)
                assert cache.push(10) == [b"invalidate", [b"k"]]
                assert reader.cmd("GET", "k") == value
                assert direct.cmd("CLIENT", "UNPAUSE") == "OK"


@only_azimuth
def what_is_read_next_door_is_in_use_to_the_primary(stage):
    """Azimuth must tell the primary which keys are read at replicas.

    Only the primary evicts keys, and it picks them by its own LRU or LFU data.
    """
    policy = ("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru")
    with Cluster(stage, redis=policy) as cluster:
        primary = cluster.wait_whole()
        near = replicas_of(cluster, primary)[0]
        with near.client() as client, primary.redis.connect() as direct:
            keys = [f"k{i}" for i in range(20)]
            client.cmd("MSET", *[word for key in keys for word in (key, "v")])

            def unused_for():
                return [direct.cmd("OBJECT", "IDLETIME", key) for key in keys]

            def read():
                for key in keys:
                    client.cmd("GET", key)
                client.cmd("MGET", *keys)
                return True
            wait_until(lambda: min(unused_for()) >= 2, what="unused keys")
            reads_next_door(client, "other")
            wait_until(lambda: read() and max(unused_for()) <= 1, what="used keys")
            for node in (near, primary):
                with node.redis.connect() as each:
                    assert each.cmd("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu") == "OK"
                    assert each.cmd("CONFIG", "SET", "lfu-log-factor", "0") == "OK"  # every use counts
            # Make the key anew, because Redis would read the old key's LRU clock as its frequency.
            client.cmd("DEL", "k0")
            client.cmd("SET", "k0", "v")
            before = direct.cmd("OBJECT", "FREQ", "k0")
            reads_next_door(client, "k0")
            wait_until(lambda: read() and direct.cmd("OBJECT", "FREQ", "k0") > before + 3, what="often used keys")
            whole_pipeline_counts(client, "k0", lambda section: info(primary.redis, section))
            # If the user may not run TOUCH, azimuth logs touch_denied.
            for node in cluster.nodes:
                with node.redis.connect() as each:
                    each.cmd("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-touch")
            assert client.cmd("AUTH", "app", "secret") == "OK"
            wait_until(lambda: read() and near.events("touch_denied"), what="told")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
