"""Tests that a Redis Cluster behind azimuth behaves like a single Redis, while no slots move and no shard fails over.

This covers the typical commands of applications, commands that span all shards, and the order of replies.
"""
# load: 20 s, 40 % of a core
# checks: dev
# checks: release --server valkey-9 --only no_command
import hashlib
import itertools
import re
import subprocess

import comparing
import harness
from conversations import ANSWERED, NEED_A_TAG, steps
from harness import needs, only_azimuth, test, wait_until
from random_commands import LIBRARY, LUA, RandomCommands
from reading import words
from redis_cluster import RedisCluster, fields, slot_of
from resp import RespError, encode, parse
from sharded import Sharded, expect, expect_cross_slot, expect_error


def converse(server, commands, resp, pipelined):
    """Flushes the server's keys and scripts, runs the commands, and returns the raw bytes of each reply."""
    with server.connect(resp=resp) as client:
        expect([client.cmd("FLUSHALL"), client.cmd("SCRIPT", "FLUSH")], ["OK", "OK"])
        if not pipelined:
            return [client.raw(*command) for command in commands]
        client.send_raw(b"".join(map(encode, commands)))
        return [client.read_raw() for _ in commands]


def compare_with_a_single_redis(stage, conversations):
    site, single = Sharded(stage), stage.redis()
    differences = []
    for (name, commands), resp, pipelined in itertools.product(conversations.items(), (2, 3), (False, True)):
        ours, theirs = (converse(server, commands, resp, pipelined) for server in (site.front, single))
        for command, got, wanted in zip(commands, ours, theirs):
            if got != wanted and not comparing.same([command[0].encode()], parse(got)[0], parse(wanted)[0], ()):
                differences.append(f"{name}, RESP{resp}, {pipelined=}: {command} -> {got} instead of {wanted}")
    assert not differences, "\n".join(differences)


@test
def conversations_are_answered_as_by_a_single_redis(stage):
    # Azimuth words its errors as Redis 7.0 does, so conversations with mistakes are compared only on that version.
    same_words = harness.server_version()[1][:2] == (7, 0)
    compare_with_a_single_redis(stage, {name: steps(text) for name, text in ANSWERED.items()
                                        if same_words or "mistakes" not in name})


@test
def conversations_over_two_keys_are_answered_if_they_share_a_tag(stage):
    compare_with_a_single_redis(stage, {f"{name} {tag}": steps(";".join(parts), tag)
                                        for name, parts in NEED_A_TAG.items() for tag in ("{a}", "{b}")})


@only_azimuth
def conversations_over_two_slots_are_refused_with_advice(stage):
    site = Sharded(stage)
    for (before, refused), resp in itertools.product(NEED_A_TAG.values(), (2, 3)):
        client, keys = site.connect(resp=resp), set(re.findall(r"@([\w:]+)", refused))
        client.pipeline(["FLUSHALL"], *steps(before))
        state = [client.cmd("DUMP", key) for key in keys]
        replies = client.pipeline(*steps(refused))
        assert isinstance(replies[-1], RespError), (refused, replies)
        expect_cross_slot(next(reply for reply in replies if isinstance(reply, RespError)), *keys)
        expect([client.cmd("DUMP", key) for key in keys], state)


def is_beyond_a_cluster(cluster, command, reply):
    if str(reply).startswith("CROSSSLOT azimuth"):
        return str(cluster.primaries[0].ask(*command)).startswith("CROSSSLOT")
    return isinstance(reply, RespError) and bool(re.search("in cluster mode|DB index", reply, re.I))


@test
@needs(redis=(7, 0))
def random_commands_of_every_type_are_answered_as_by_a_single_redis(stage):
    site = Sharded(stage)
    source = RandomCommands(stage.random, [b"no dump"], [hashlib.sha1(each.encode()).hexdigest() for each in LUA[:9]])
    source.control = source.data
    single, differences = stage.redis(), []
    twins = [(site.connect(resp=resp), single.connect(resp=resp)) for resp in (2, 3)]
    for client in twins[0]:
        client.cmd("FUNCTION", "LOAD", LIBRARY)
    site.cluster.everywhere("CONFIG", "RESETSTAT")
    for _ in range(stage.options.commands // 50):
        source.prefix = stage.random.choice(["", "", "{a}", "{b}", "{c}"])
        ours, theirs = stage.random.choice(twins)
        commands = [command for _ in range(50) for command in source.commands(alone=False)]
        ran = [(command, reply) for command, reply in zip(commands, ours.pipeline(*commands))
               if not is_beyond_a_cluster(site.cluster, command, reply)]
        for (command, got), wanted in zip(ran, theirs.pipeline(*(command for command, _ in ran))):
            if got != wanted and not comparing.same(command, got, wanted, ()):
                differences.append(f"{command!r:.150} -> {got!r:.120} instead of {wanted!r:.120}")
    assert not differences, "\n".join(differences[:30])
    assert not any("errorstat_MOVED" in node.info("errorstats") for node in site.cluster.nodes)


@test
def no_command_that_the_server_lists_shows_a_redirect(stage):
    """Tries every command in the server's COMMAND reply that takes keys. The client must never see MOVED.

    Newer servers have commands that azimuth does not know, and new arguments for commands that it does know.
    """
    client, shown = Sharded(stage).connect(), set()
    for name, arity, flags, first_key, *_ in client.cmd("COMMAND"):
        if (first_key or "movablekeys" in flags) and name != b"migrate" and b"subscribe" not in name:
            # Use a number for every argument, because a number is valid as a key, as a count and as a timeout.
            for word, more in itertools.product((1, 4), range(3)):
                reply = client.pipeline(["SET", word, 1], [name, *[word] * (abs(arity) - 1 + more)])[1]
                if str(reply).startswith("MOVED"):
                    shown.add((name, abs(arity) + more))
    assert not shown, sorted(shown)


@only_azimuth
def a_transaction_keeps_to_one_slot_even_on_one_shard(stage):
    site = Sharded(stage)
    client = site.connect()
    for first, second in itertools.product(site.cluster.keys("first"), site.cluster.keys("second")):
        for body in ([["SET", first, 1], ["SET", second, 1]], [["MSET", first, 1, second, 1]]):
            *_, refusal, result = client.pipeline(["MULTI"], *body, ["EXEC"])
            expect_cross_slot(refusal, first, second)
            expect_error(result, "EXECABORT")
        expect_cross_slot(client.cmd("WATCH", first, second), first, second)
        expect(client.pipeline(["UNWATCH"], ["EXISTS", first, second]), ["OK", 0])


@test
def a_command_for_all_shards_in_a_transaction_is_right_or_refused(stage):
    site = Sharded(stage)
    client = site.connect()
    client.pipeline(*(["SET", key, 1] for key in site.keys))
    size = client.pipeline(["MULTI"], ["DBSIZE"], ["EXEC"])[2]
    assert size == [3] or isinstance(size, RespError), size
    flushed = client.pipeline(["MULTI"], ["FLUSHALL"], ["EXEC"])[2]
    expect(client.cmd("DBSIZE"), 0 if flushed == ["OK"] else 3)


@only_azimuth
def odd_keys_go_straight_to_their_shards(stage):
    site = Sharded(stage)
    client = site.connect()
    keys = [b"", b"{", b"}", b"{}", b"}{", b"{}{a}", b"{{a}}", b"{a}{b}", b"a{b", b"}a{c}", b"{\0}", b"\xff\r\n",
            b"x" * 70_000, b"x" * 70_000 + b"{c}"]
    site.cluster.everywhere("CONFIG", "RESETSTAT")
    for key in keys:
        expect(client.cmd("SET", key, key), "OK")
        expect(site.cluster.shard_of(key).primary.do("GET", key), key)
    expect(client.cmd("MGET", *keys), keys)
    assert not any("errorstat_MOVED" in node.info("errorstats") for node in site.cluster.nodes)
    for key in keys:
        expect_cross_slot(client.cmd("RENAME", key, "other"), "other")
    client.send_raw(b'MSET a 1 "b" 2 c 3\r\nMGET c b a\r\nGET a\r\n')
    expect(client.read_n(3), ["OK", [b"3", b"2", b"1"], b"1"])


@test
def i7_a_long_pipeline_over_random_keys_is_answered_in_order(stage):
    client = Sharded(stage).connect()
    counts, commands, wanted = {}, [], []
    for number in range(5000):
        key = f"k{stage.random.randrange(200)}"
        counts[key] = counts.get(key, 0) + 1
        some = stage.random.choices(list(counts), k=4)
        extra = stage.random.choice([
            (["ECHO", number], b"%d" % number), (["MGET", *some], [b"%d" % counts[each] for each in some]),
            (["GET", key], b"%d" % counts[key]), (["EXISTS", *some], 4),
            *[(["DBSIZE"], len(counts)), (["CLIENT", "GETNAME"], None)] * (number % 20 == 0)])
        commands += [["INCR", key], extra[0]]
        wanted += [counts[key], extra[1]]
    for command, got, reply in zip(commands, client.pipeline(*commands), wanted):
        expect((command, got), (command, reply))


@only_azimuth
def i7_a_pipeline_does_not_wait_where_the_shard_changes(stage):
    site = Sharded(stage)
    client, (a, b, c) = site.connect(), site.keys
    client.pipeline(["SET", a, 10], ["SET", b, 20], ["SET", c, 30])
    site.cluster.primaries[1].freeze()
    client.send_raw(b"".join(encode(["INCR", key]) for key in (a, b, c, b, c)))
    expect(client.read(), 11)
    wait_until(lambda: site.cluster.primaries[2].do("GET", c) == b"32", what="the later shard has run its part")
    site.cluster.primaries[1].thaw()
    expect(client.read_n(4), [21, 31, 22, 32])


@test
def requests_may_come_in_pieces_and_end_with_the_connection(stage):
    site = Sharded(stage)
    for ending, last in ((encode(["QUIT"]), b"+OK\r\n"), (b"*x\r\n", b"-ERR Protocol error")):
        client = site.connect()
        for byte in b"".join(map(encode, steps("MSET a 1 b 2 c 3; INCR a; DEL b c"))):
            client.send_raw(bytes([byte]))
        client.send_raw(encode(["EXISTS", "a", "b", "c"]) + ending)
        replies = client.read_to_end()
        assert replies.startswith(b"+OK\r\n:2\r\n:2\r\n:1\r\n" + last), replies


@test
@needs(redis=(6, 2))
def a_session_changes_in_the_middle_of_a_pipeline(stage):
    client = Sharded(stage).connect()
    client.send_raw(b"".join(map(encode, steps("""CLIENT REPLY OFF; MSET a 1 b 2; INCR a; CLIENT REPLY ON;
        CLIENT REPLY SKIP; DEL b c; MGET a b; HELLO 3; MGET a b; WATCH a; MULTI; INCR a; RESET; MGET a b"""))))
    replies = [client.read_raw() for _ in range(9)]
    del replies[2]
    old, new = b"*2\r\n$1\r\n2\r\n$-1\r\n", b"*2\r\n$1\r\n2\r\n_\r\n"
    expect(replies, [b"+OK\r\n", old, new, b"+OK\r\n", b"+OK\r\n", b"+QUEUED\r\n", b"+RESET\r\n", old])


@test
def commands_of_many_keys_are_split_and_joined(stage):
    client = Sharded(stage).connect()
    keys = [b"key:%d" % number for number in range(20_000)]
    expect(client.cmd("MSET", *(word for key in keys[::2] for word in (key, key))), "OK")
    expect(client.cmd("MGET", *keys), [None if number % 2 else key for number, key in enumerate(keys)])
    expect(sorted(client.cmd("KEYS", "*")), sorted(keys[::2]))
    expect(client.pipeline(["DBSIZE"], ["DEL", *keys], ["DBSIZE"]), [10_000, 10_000, 0])


@test
def scan_covers_all_shards_with_cursors_that_javascript_can_hold(stage):
    site = Sharded(stage)
    clients = [site.connect(), site.connect(resp=3)]

    def scan(*options):
        found, cursor = set(), 0
        for client in itertools.islice(itertools.cycle(clients), 20_000):
            cursor, keys = client.cmd("SCAN", cursor, *options)
            found.update(keys)
            assert int(cursor) < 2 ** 53, cursor
            if cursor == b"0":
                return found

    expect(scan(), set())
    strings, lists = ({b"%s:%d" % (kind, number) for number in range(500)} for kind in (b"string", b"list"))
    clients[0].pipeline(*(["SET", key, 1] for key in strings), *(["RPUSH", key, 1] for key in lists))
    expect(scan(), strings | lists)
    expect(scan("MATCH", "string:*", "COUNT", 100), strings)
    expect(scan("COUNT", 10_000, "TYPE", "list"), lists)
    for invented in (1023, 2 ** 53 - 1, 2 ** 64 - 1):
        expect(clients[0].pipeline(["SCAN", invented], ["PING"])[1], "PONG")


@test
def it_calls_itself_a_single_server(stage):
    site = Sharded(stage)
    for client in (site.connect(), site.connect(resp=3)):
        info = fields(client.cmd("INFO"))
        expect((info["cluster_enabled"], info.get("redis_mode") or info["server_mode"]), ("0", "standalone"))
        expect(fields(client.cmd("INFO", "cluster"))["cluster_enabled"], "0")
        expect(client.cmd("HELLO", 3)[b"mode"], b"standalone")
        # If CLUSTER SLOTS worked, a library that detects clusters would connect to the shards and bypass azimuth.
        expect_error(client.cmd("CLUSTER", "SLOTS"), "ERR")


@only_azimuth
def settings_reach_all_primaries_and_other_databases_are_refused(stage):
    site = Sharded(stage)
    client = site.connect()
    expect(client.cmd("CONFIG", "SET", "slowlog-max-len", 77), "OK")
    expect(site.ask_primaries("CONFIG", "GET", "slowlog-max-len"), [[b"slowlog-max-len", b"77"]] * 3)
    for command in steps("SELECT 1; SELECT 99; CLUSTER FAILOVER; CLUSTER RESET; CLUSTER DELSLOTS 1"):
        expect_error(client.cmd(*command), "ERR")
        expect(client.cmd("MGET", *site.keys), [None] * 3)


@test
@needs(None, valkey=(9,))
def valkeys_databases_span_the_shards(stage):
    site = Sharded(stage, RedisCluster.shared("--cluster-databases", "4"))
    commands = steps("MSET a 0 b 0; SELECT 1; MSET b 1 c 1; MGET a b c; MOVE c 0; DBSIZE; SELECT 0; MGET a b c")
    expect(site.connect().pipeline(*commands), ["OK", "OK", "OK", [None, b"1", b"1"], 1, 1, "OK", [b"0", b"0", b"1"]])


@test
@harness.only_plain
def redis_cli_loads_and_surveys_all_shards(stage):
    port = Sharded(stage).front.address[1]

    def cli(option, given=b""):
        return subprocess.run(["redis-cli", "-p", str(port), option], input=given, capture_output=True, check=True,
                              timeout=120).stdout

    assert b"errors: 0, replies: 500" in cli("--pipe", b"".join(encode(["SET", n, n]) for n in range(500)))
    expect(set(map(int, cli("--scan").split())), set(range(500)))
    assert b"Sampled 500 keys" in cli("--bigkeys")


@only_azimuth
def wait_counts_the_shard_with_the_fewest_copies(stage):
    site = Sharded(stage)
    client, (a, b, c) = site.connect(), site.keys
    expect(client.pipeline(["MSET", a, 1, b, 1, c, 1], ["WAIT", 1, 0]), ["OK", 1])
    site.cluster.shards[1].replicas[0].freeze()
    expect(client.pipeline(["INCR", b], ["INCR", c], ["WAIT", 1, 100]), [2, 2, 0])
    expect(site.connect().pipeline(["INCR", c], ["WAIT", 1, 0]), [3, 1])
    for wrong in (["WAIT", "x", 0], ["WAIT", 1, -1], ["WAITAOF", 0, 1, 0]):
        expect_error(client.cmd(*wrong), "ERR")
    client.send("WAIT", 1, 0)
    site.cluster.revive()
    expect(client.read(), 1)


@only_azimuth
def route_status_and_metrics_name_the_shards(stage):
    site = Sharded(stage)
    client = site.connect()
    for key, primary in zip(site.keys, site.cluster.primaries):
        told = words(client.cmd("AZIMUTH", "ROUTE", "SET", key, 1))
        told = dict(zip(told[::2], told[1::2]))
        assert int(told["slot"]) == slot_of(key) and "shard" in told and primary.endpoint in told.values(), told
        client.pipeline(*[["INCR", key]] * 100)
        counted = re.compile(rf'^azimuth_shard\w*_requests_total{{.*"{primary.endpoint}".*}} \d{{3}}$', re.M)
        wait_until(lambda: counted.search(site.get("/metrics")[1]), what="the shard's requests are counted")
    assert all(node.endpoint in str(site.status()["shards"]) for node in site.cluster.nodes)


def add_options(parser):
    parser.add_argument("--commands", type=int, default=5000, help="random ones")
    parser.set_defaults(seed=1)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
