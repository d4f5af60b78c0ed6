"""Moves slots and fails shards over step by step, and checks what azimuth's clients see at each step.

faults/shards_test.py does the same under load.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
# load: 35 s, 25 % of a core
# checks: dev
import contextlib

import harness
from harness import needs, only_azimuth, only_plain, test, wait_until
from holding import wait_reply
from redis_cluster import RedisCluster, slot_of
from resp import Closed, encode
from sharded import MIB, Sharded, SimulatedCluster, expect, expect_error, hears

COUNT = "return redis.call('incr', KEYS[1])"
DOWN = b"-CLUSTERDOWN The cluster is down\r\n"
UNSERVED = b"-CLUSTERDOWN Hash slot not served\r\n"


def send(client, *commands):
    client.send_raw(b"".join(map(encode, commands)))


def lose_primary(cluster, index, how="takeover"):
    cluster.shards[index].wait_in_sync()
    cluster.primaries[index].kill()
    cluster.fail_over(index, how)


def changes(site, key):
    """Yields functions that each move `key` to another primary without losing data, by migration or by failover."""
    cluster, slot = site.cluster, slot_of(key)
    yield lambda: site.move(key).finish()
    yield lambda: cluster.fail_over(cluster.owners[slot])
    if harness.server_has(None, valkey=(9,)):
        yield lambda: cluster.move_at_once(slot, (cluster.owners[slot] + 1) % 3)


@test
def every_step_of_a_move_is_hidden(stage):
    site = Sharded(stage)
    client = site.connect()
    sha = client.cmd("SCRIPT", "LOAD", COUNT)
    large = b"x" * MIB

    def use(*keys):
        for key in keys:
            expect(client.pipeline(["SET", key, large], ["GET", key], ["SET", key, 1], ["INCR", key],
                                   ["EVALSHA", sha, 1, key], ["MULTI"], ["INCR", key], ["GET", key], ["EXEC"],
                                   ["MGET", "b", key], ["BLPOP", key + ":none", 0.01]),
                   ["OK", large, "OK", 2, 3, "OK", "QUEUED", "QUEUED", [4, b"4"], [None, b"4"], None])
            expect([client.cmd(*each) for each in (["MULTI"], ["INCR", key], ["EXEC"])], ["OK", "QUEUED", [5]])

    use("{a}goes", "{a}stays")
    move = site.move("a")
    use("{a}goes", "{a}stays", "{a}new")
    move.carry("{a}goes")
    use("{a}goes", "{a}stays", "{a}new")
    move.finish()
    use("{a}goes", "{a}stays", "{a}new")
    expect(client.cmd("DBSIZE"), 3)


@test
def i7_nothing_overtakes_a_command_whose_keys_are_on_both_sides(stage):
    site = Sharded(stage)
    client, other = site.connect(), site.connect()
    for commands, replies in (
            ([["MSET", "{a}1", 10, "{a}2", 20]], ["OK"]),
            ([["EVAL", "return redis.call('mset', KEYS[1], 10, KEYS[2], 20)", 2, "{a}1", "{a}2"]], ["OK"]),
            ([["MULTI"], ["INCRBY", "{a}2", 20], ["INCRBY", "{a}1", 10], ["EXEC"]],
             ["OK", "QUEUED", "QUEUED", [20, 10]])):
        client.cmd("MSET", "{a}1", 0, "{a}2", 0, "{a}3", 0)
        move = site.move("a").carry("{a}1")
        send(client, *commands, ["INCR", "{a}2"], ["INCR", "{a}1"])
        expect([other.cmd("INCR", "{a}3") for _ in range(20)], list(range(1, 21)))
        move.finish()
        expect(client.read_n(len(replies) + 2), [*replies, 21, 11])


@only_azimuth
def a_move_that_never_ends_is_not_waited_for_for_ever(stage):
    site = Sharded(stage, hold_ms=1500)
    client = site.connect(errors=True)
    site.cluster.shard_of("a").primary.do("MSET", "{a}1", 1, "{a}2", 2)
    move = site.move("a").carry("{a}1")
    expect_error(client.cmd("RENAME", "{a}1", "{a}2"), ("TRYAGAIN", "CLUSTERDOWN"))
    move.finish()
    expect(move.target.do("MGET", "{a}1", "{a}2"), [b"1", b"2"])


@test
def i6_a_script_whose_error_looks_like_a_redirect_runs_once(stage):
    site = Sharded(stage)
    client = site.connect()
    for runs, error in enumerate(("TRYAGAIN later", "CLUSTERDOWN for lunch", "MOVED house", "ASK me"), 1):
        expect(client.cmd("EVAL", "redis.call('incr', KEYS[1]) return {err=ARGV[1]}", 1, "a", error), error)
        expect(int(client.cmd("GET", "a")), runs)


@test
def scripts_transactions_and_watches_follow_their_key(stage):
    site = Sharded(stage)
    client, watcher, opened = (site.connect() for _ in range(3))
    sha = client.cmd("SCRIPT", "LOAD", COUNT)
    for change in changes(site, "a"):
        expect(watcher.pipeline(["SET", "a", 0], ["WATCH", "a"]), ["OK", "OK"])
        expect(opened.pipeline(["MULTI"], ["INCR", "a"]), ["OK", "QUEUED"])
        change()
        expect(client.pipeline(["MULTI"], ["EVALSHA", sha, 1, "a"], ["EXEC"], ["EVALSHA", sha, 1, "a"])[2:], [[1], 2])
        expect(watcher.pipeline(["GET", "a"], ["MULTI"], ["SET", "a", 9], ["EXEC"]), [b"2", "OK", "QUEUED", None])
        expect(opened.pipeline(["INCR", "a"], ["EXEC"]), ["QUEUED", [3, 4]])
        expect(watcher.pipeline(["WATCH", "a"], ["MULTI"], ["INCR", "a"], ["EXEC"])[3], [5])


@test
def a_key_that_has_gone_ahead_can_be_watched(stage):
    site = Sharded(stage)
    client, other = site.connect(), site.connect()
    client.cmd("SET", "a", 0)
    move = site.move("a").carry("a")
    expect(client.pipeline(["WATCH", "a"], ["GET", "a"], ["MULTI"], ["INCR", "a"], ["EXEC"], ["WATCH", "a"]),
           ["OK", b"0", "OK", "QUEUED", [1], "OK"])
    expect(other.cmd("INCR", "a"), 2)
    expect(client.pipeline(["MULTI"], ["INCR", "a"], ["EXEC"])[2], None)
    move.finish()


@only_azimuth
def a_watch_that_has_gone_ahead_writes_no_key_that_has_not(stage):
    site = Sharded(stage)
    client = site.connect()
    client.cmd("SET", "{a}balance", 100)
    move = site.move("a")
    transaction = ["WATCH", "{a}lock"], ["MULTI"], ["INCR", "{a}balance"], ["EXEC"]
    expect(client.pipeline(*transaction)[-1], None)
    move.finish()
    expect(client.pipeline(*transaction)[-1], [101])


@only_azimuth
def a_transaction_that_publishes_waits_until_its_slot_has_moved(stage):
    """Azimuth must not follow the ASK redirect for this transaction.

    Redis 8.8 would run the transaction at the migration's target, although one of its keys is still at the source.
    """
    if harness.server_has(None, valkey=(9,)):
        raise harness.Skipped("Valkey 9 runs it at the source, without any redirect")
    site = Sharded(stage)
    client = site.connect()
    client.pipeline(["SET", "{a}balance", 100], ["MULTI"], ["EXEC"])
    move = site.move("a")
    site.cluster.everywhere("CONFIG", "RESETSTAT")
    send(client, ["MULTI"], ["PUBLISH", "news", 1], ["SET", "{a}new", 1], ["INCR", "{a}balance"], ["EXEC"])
    wait_until(lambda: move.source.calls("multi") > 2 or move.target.calls("asking"), what="it is tried again")
    expect(move.target.calls("asking"), 0)
    move.finish()
    expect(client.read_n(5)[-1], [0, "OK", 101])


@only_azimuth
@needs(redis=(7, 0))
def commands_for_all_shards_reach_one_without_slots(stage):
    site = Sharded(stage, RedisCluster.of(stage, shards=1), workers=1)
    client = site.connect()
    library = "#!lua name={0}\nredis.register_function('{0}', function() return 1 end)".format
    expect(client.pipeline(["FUNCTION", "LOAD", library("old")], ["MSET", "a", 1, "b", 1]), [b"old", "OK"])
    move = site.cluster.move(slot_of("a"), site.cluster.add_shard()).carry("a")
    expect(client.cmd("GET", "a"), b"1")  # This read is redirected, which makes azimuth learn of the new server.
    expect(client.pipeline(["FUNCTION", "LOAD", library("new")], ["FCALL", "new", 1, "a"]), [b"new", 1])
    expect(client.cmd("FUNCTION", "DELETE", "old"), "OK")
    expect([client.cmd("DBSIZE"), sorted(client.cmd("KEYS", "*"))], [2, [b"a", b"b"]])
    expect(client.pipeline(["FLUSHALL"], ["GET", "a"]), ["OK", None])
    move.target.kill()
    for command in ("FUNCTION FLUSH", "SCRIPT FLUSH", "CLIENT PAUSE 1"):
        expect_error(site.connect(errors=True).cmd(*command.split()), "UNCERTAIN")


@only_azimuth
def a_transaction_with_ping_follows_its_keys(stage):
    site = Sharded(stage)
    move = site.move("a")
    expect(site.connect().cmd("SET", "{a}1", 1), "OK")
    expect(site.connect().cmd("SET", "{a}2", 2), "OK")
    replies = site.connect().pipeline(["MULTI"], ["PING"], ["INCR", "{a}1"], ["INCR", "{a}2"], ["EXEC"])
    expect(replies[-1], ["PONG", 2, 3])
    move.finish()


@only_azimuth
@only_plain
def a_malformed_command_follows_a_redirect(stage):
    """Simulates Redis 8.8, which answers this malformed XREAD with MOVED before it notices the missing stream ID."""
    cluster = SimulatedCluster(stage, 3)
    site, owner = Sharded(stage, cluster), cluster.nodes[2]
    for node in cluster.nodes[:2]:
        node.lies = {b"XREAD": f"-MOVED {slot_of('a')} {owner.host}:{owner.port}\r\n".encode()}
    for options in ([], ["BLOCK", 0]):
        refused, written = site.connect().pipeline(["XREAD", *options, "STREAMS", "a", "b", "$"], ["SET", "a", 1])
        expect_error(refused, "ERR Unbalanced")
        expect(written, "OK")


@only_azimuth
@only_plain
def dbsize_asks_for_no_views_in_a_large_cluster(stage):
    cluster = SimulatedCluster(stage, 17)
    client = Sharded(stage, cluster).connect()
    cluster.nodes[-1].lies = {b"CLUSTER": b"-ERR not now\r\n", b"DBSIZE": b":7\r\n"}
    expect(client.cmd("DBSIZE"), 7)


@only_azimuth
def readers_of_a_stream_miss_no_entry_while_it_moves(stage):
    site = Sharded(stage)
    producer, reader, worker = (site.connect() for _ in range(3))
    producer.pipeline(["XADD", "a", "1-1", "f", 1], ["XGROUP", "CREATE", "a", "g", "$"])
    source = site.cluster.shard_of("a").primary
    looks = source.calls("xread")
    reader.send("XREAD", "BLOCK", 0, "STREAMS", "a", "$")
    wait_until(lambda: source.calls("xread") > looks, what="the reader has begun")
    worker.send("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", "a", ">")
    site.wait_blocked(1)
    move = site.move("a").carry("a")
    producer.cmd("XADD", "a", "2-1", "f", 2)
    move.finish()
    expect([reader.read(), worker.read()], [[[b"a", [[b"2-1", [b"f", b"2"]]]]]] * 2)


@test
def blocked_clients_follow_their_queue(stage):
    site = Sharded(stage)
    producer, on_one, on_several = (site.connect() for _ in range(3))
    for change in changes(site, "c"):
        site.wait_blocked(0)
        on_one.send("BLPOP", "c", 0)
        site.wait_blocked(1)
        on_several.send("BLPOP", "a", "b", "c", 0)
        change()
        expect(producer.cmd("RPUSH", "c", "job", "job", "left"), 3)
        expect([on_one.read(), on_several.read()], [[b"c", b"job"]] * 2)
        expect(producer.cmd("LPOP", "c"), b"left")


@test
@needs(redis=(7, 0))
def sharded_subscribers_follow_their_channel(stage):
    site = Sharded(stage)
    publisher = site.connect()
    for change in (*changes(site, "a"), lambda: lose_primary(site.cluster, site.cluster.owners[slot_of("a")])):
        subscriber = site.connect(errors=True)
        expect(subscriber.cmd("SSUBSCRIBE", "a"), [b"ssubscribe", b"a", 1])
        change()
        expect(hears(subscriber, lambda: publisher.cmd("SPUBLISH", "a", "x")), [b"smessage", b"a", b"x"])


@test
def subscribers_and_idle_clients_outlast_every_primary(stage):
    site = Sharded(stage)
    client = site.connect()
    site.cluster.everywhere("CONFIG", "SET", "notify-keyspace-events", "E$")
    client.cmd("CONFIG", "SET", "notify-keyspace-events", "E$")
    for index, key in enumerate(site.keys):
        news, events, told = site.connect(errors=True), site.connect(errors=True), site.connect()
        news.cmd("SUBSCRIBE", "news")
        for each in (events, told):
            each.cmd("SUBSCRIBE", "__keyevent@0__:set")
        lose_primary(site.cluster, index)
        expect(told.read_to_end(), b"")
        expect(hears(news, lambda: client.cmd("PUBLISH", "news", "x")), [b"message", b"news", b"x"])
        expect(hears(events, lambda: client.cmd("SET", key, 1))[2].decode(), key)
        expect(site.connect().cmd("DBSIZE"), index + 1)


@test
def a_cache_hears_of_a_change_at_the_next_primary_or_is_cut(stage):
    site = Sharded(stage)
    for change in (*changes(site, "c"), lambda: lose_primary(site.cluster, site.cluster.owners[slot_of("c")])):
        site.connect().cmd("INCR", "c")
        cache = site.connect(resp=3)
        expect(cache.pipeline(["CLIENT", "TRACKING", "ON"], ["EXISTS", "c"]), ["OK", 1])
        change()
        site.connect().cmd("INCR", "c")
        with contextlib.suppress(Closed):
            assert cache.push() in ([b"invalidate", [b"c"]], [b"invalidate", None])


@test
def a_shard_joins_and_leaves(stage):
    site = Sharded(stage, RedisCluster.of(stage, shards=2))
    client = site.connect()
    sha = client.cmd("SCRIPT", "LOAD", COUNT)
    client.cmd("MSET", "a", 1, "b", 1)
    move = site.cluster.move(slot_of("a"), site.cluster.add_shard()).carry("a")
    expect(client.cmd("EVALSHA", sha, 1, "a"), 2)
    move.finish()
    expect(client.cmd("INCR", "a"), 3)
    wait_until(lambda: client.cmd("DBSIZE") == 2, what="the new shard is counted")
    move.target.ask("CONFIG", "SET", "cluster-allow-replica-migration", "no")
    site.move("a").finish()
    move.target.kill()
    expect(client.pipeline(["GET", "a"], ["DBSIZE"]), [b"3", 2])


@only_azimuth
def writes_are_held_until_the_cluster_has_elected(stage):
    site = Sharded(stage)
    client, (a, b, c) = site.connect(), site.keys
    site.cluster.primaries[1].kill()
    send(client, ["INCR", b], ["INCR", c], ["MSET", a, 5, b, 5], ["MULTI"], ["INCR", b], ["EXEC"], ["DBSIZE"])
    site.cluster.fail_over(1, "election")
    expect(client.read_n(7), [1, 1, "OK", "OK", "QUEUED", [6], 3])
    # Azimuth answers UNCERTAIN, because the ACL change cannot reach the dead former primary.
    expect_error(site.connect().cmd("ACL", "DELUSER", "nobody"), "UNCERTAIN azimuth")


def promote_without_replicas(shard):
    """Fails the shard over as planned. The former primary cannot replicate until its `masterauth` is cleared."""
    former, heir = shard.primary, shard.replicas[0]
    former.do("CONFIG", "SET", "masterauth", "wrong")
    heir.do("CLUSTER", "FAILOVER")
    wait_until(lambda: former.info()["role"] == "slave", 60, "the failover")
    shard.primary = heir
    return former


@only_azimuth
def i7_writes_are_held_until_a_new_primary_has_its_replicas(stage):
    cluster = RedisCluster.of(stage, shards=1, replicas=1)
    cluster.everywhere("CONFIG", "SET", "min-replicas-to-write", 1)
    site, hasty = Sharded(stage, cluster, hold_ms=600_000), Sharded(stage, cluster, hold_ms=2000)
    script = "redis.call('publish', 'ran', '') return redis.call('incr', KEYS[1])"
    cluster.primaries[0].do("RPUSH", "jobs", 1)
    cluster.shards[0].wait_in_sync()
    conversations = [([["SET", "a", 1], ["GET", "a"], ["INCR", "a"], ["GET", "a"]], ["OK", b"1", 2, b"2"]),
                     ([["MULTI"], ["INCR", "b"], ["EXEC"], ["GET", "b"]], ["OK", "QUEUED", [1], b"1"]),
                     ([["EVAL", script, 1, "c"], ["GET", "c"]], [1, b"1"]),
                     ([["MSET", "d", 1, "e", 2], ["MGET", "d", "e"]], ["OK", [b"1", b"2"]]),
                     ([["MSET", "{f}1", 1, "{f}2", 2], ["GET", "{f}2"]], ["OK", b"2"]),
                     ([["WATCH", "g"], ["MULTI"], ["INCR", "g"], ["EXEC"]], ["OK", "OK", "QUEUED", [1]]),
                     ([["BLPOP", "none", "jobs", 0]], [[b"jobs", b"1"]])]
    clients, blocked = [site.connect() for _ in conversations], site.connect()
    blocked.send("BLPOP", "later", 0)
    site.wait_blocked(1)
    former = promote_without_replicas(cluster.shards[0])
    for client, (commands, _) in zip(clients, conversations):
        send(client, *commands)
    expect(site.connect().cmd("GET", "a"), None)
    expect_error(hasty.connect().cmd("SET", "k", 1), "NOREPLICAS")
    former.do("CONFIG", "SET", "masterauth", "")
    for client, (_, replies) in zip(clients, conversations):
        expect(client.read_n(len(replies)), replies)
    expect([clients[0].cmd("RPUSH", "later", 1), blocked.read()], [1, [b"later", b"1"]])
    expect(cluster.primaries[0].calls("publish"), 1)


@only_azimuth
def a_quorum_write_outlasts_a_planned_failover(stage):
    cluster = RedisCluster.of(stage, shards=1, replicas=2)
    client = Sharded(stage, cluster, hold_ms=600_000).connect()
    heir, slow = cluster.shards[0].replicas
    expect([client.cmd("AZIMUTH", "DURABILITY", "quorum"), client.cmd("INCR", "a")], ["OK", 1])
    cluster.shards[0].wait_in_sync()
    wait_until(lambda: b",offset=0," not in cluster.primaries[0].do("INFO", "replication"), 60, "acknowledgements")
    slow.freeze()
    client.send("INCR", "a")
    wait_until(lambda: cluster.primaries[0].do("GET", "a") == b"2", 60, "the write")
    heir.do("CLUSTER", "FAILOVER")
    expect([client.read(), heir.do("GET", "a")], [2, b"2"])


@only_azimuth
def i7_a_strong_read_is_repeated_after_a_planned_failover(stage):
    cluster = RedisCluster.of(stage, shards=1, replicas=2)
    site, former = Sharded(stage, cluster, hold_ms=600_000), cluster.primaries[0]
    reader, writer = site.connect(), site.connect()
    heir, slow = cluster.shards[0].replicas
    for client, key in ((reader, "a"), (writer, "b")):
        expect(client.pipeline(["AZIMUTH", "CONSISTENCY", "strong"], ["INCR", key]), ["OK", 1])
    slow.freeze()
    send(reader, ["GET", "a"], ["MGET", "a", "c"], ["GET", "c"])
    send(writer, ["GET", "b"], ["INCR", "b"])
    wait_until(lambda: former.calls("get") + former.calls("mget") == 5 and former.calls("incr") == 3, 60, "the replies")
    heir.do("CLUSTER", "FAILOVER")
    # A second try of this read would see the write behind it.
    expect_error(writer.read(), "CLUSTERDOWN azimuth")
    slow.thaw()
    expect(reader.read_n(3), [b"1", [b"1", None], None])


@only_azimuth
@only_plain
def writes_are_held_while_slots_seem_to_have_no_owner(stage):
    """Simulates a server that knows of a primary's demotion, but not yet of the successor."""
    cluster = SimulatedCluster(stage, 3)
    # Azimuth stops waiting for a slot without an owner after a tenth of the hold timeout. The long timeout keeps that
    # from happening in this test.
    site = Sharded(stage, cluster, hold_ms=600_000, workers=1)
    client, node, key = site.connect(), cluster.nodes[1], site.keys[1]
    node.refusals = [UNSERVED]
    expect(client.cmd("INCR", key), 1)
    cluster.ranges.pop()
    wait_until(lambda: "not whole" in site.status().get("why", ""), 60, "azimuth sees the gap")
    node.refusals = [DOWN, UNSERVED] * 3
    expect(client.cmd("INCR", key), 2)


@only_azimuth
@only_plain
def i7_a_refused_write_is_not_repeated_behind_a_later_one(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster)
    plain, told, node, key = site.connect(), site.connect(errors=True), cluster.nodes[1], site.keys[1]
    ids = [client.cmd("CLIENT", "ID") for client in (plain, told)]
    node.refusals = [DOWN]
    refused, accepted = told.pipeline(["INCR", key], ["INCR", key])
    expect_error(refused, "CLUSTERDOWN azimuth", "overtaken", "did not run")
    expect(accepted, 1)
    node.refusals = [DOWN]
    send(plain, ["INCR", key], ["INCR", key])
    expect(plain.read_to_end(), b"")
    expect(told.cmd("GET", key), b"2")
    expect([site.overtaken(each) for each in ids], [1, 1])


@only_azimuth
@only_plain
def i7_nor_is_one_that_the_target_of_a_moving_slot_refuses(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster)
    (_, source, target), key = cluster.nodes, site.keys[1]
    source.refusals = [f"-ASK {slot_of(key)} {target.host}:{target.port}\r\n".encode()] * 3
    # Azimuth sends the first redirected INCR alone, so let that one succeed. The second is refused, and the third,
    # which is pipelined behind it, runs.
    target.refusals, target.lies = [b":0\r\n", UNSERVED], {b"ASKING": b"+OK\r\n"}
    _, refused, accepted = site.connect(errors=True).pipeline(*[["INCR", key]] * 3)
    expect_error(refused, "CLUSTERDOWN azimuth", "overtaken", "did not run")
    expect(accepted, 1)


@only_azimuth
@only_plain
def i4_a_read_is_repeated_behind_one_that_the_target_of_a_moving_slot_sends_back(stage):
    """Simulates a slot migration that is cancelled at its target after the first read, and restarted after the second.
    """
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster)
    (_, source, target), key, client = cluster.nodes, site.keys[1], site.connect()
    client.cmd("SET", key, "newer")
    source.refusals = [f"-ASK {slot_of(key)} {target.host}:{target.port}\r\n".encode()] * 3
    target.refusals = [b":5\r\n", f"-MOVED {slot_of(key)} {source.host}:{source.port}\r\n".encode(), b":0\r\n"]
    target.lies = {b"ASKING": b"+OK\r\n"}
    expect(client.pipeline(*[["STRLEN", key]] * 3), [5, 5, 5])


@only_azimuth
@only_plain
def i7_writes_keep_their_order_if_the_target_begins_to_import_late(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster)
    (_, source, target), key = cluster.nodes, site.keys[1]
    source.refusals = [f"-ASK {slot_of(key)} {target.host}:{target.port}\r\n".encode()] * 3
    target.refusals = [f"-MOVED {slot_of(key)} {source.host}:{source.port}\r\n".encode()]
    target.lies = {b"ASKING": b"+OK\r\n"}
    expect(site.connect().pipeline(["INCR", key], ["INCR", key]), [1, 2])


@only_azimuth
@only_plain
def a_reply_of_azimuths_own_overtakes_nothing(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster)
    for node in cluster.nodes:
        # The first DOWN answers the EVAL. A script could have returned that error itself, so azimuth probes the server.
        # The second DOWN answers the probe, and confirms that the script has not run.
        node.refusals = [DOWN, DOWN]
    result, refusal = site.connect().pipeline(["EVAL", "return 1", 0], ["RENAME", *site.keys[:2]])
    expect(result, 1)
    expect_error(refusal, "CROSSSLOT")


@only_azimuth
@only_plain
@needs(redis=(6, 2))
def a_primary_that_was_given_up_and_is_back_may_pause(stage):
    """Once a failed primary has recovered, azimuth must wait for it when it pauses writes, as in a planned failover.

    If azimuth still considered the primary dead, it would give the write up after one second.
    """
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster, workers=1)
    client, key = site.connect(), site.keys[1]
    for flags, failed in (("master,fail", True), ("master", False)):
        expect(client.cmd("GET", key), None)
        cluster.nodes[1].flags = flags
        wait_until(lambda: client.cmd("GET", key) is None and ("failed" in site.status().get("why", "")) == failed, 60,
                   f"azimuth sees {flags}, while its connection stays in use")
    cluster.backend.do("CLIENT", "PAUSE", 60000, "WRITE")
    try:
        client.send("INCR", key)
        assert client.silent(1.5), "the write was given up"
    finally:
        cluster.backend.do("CLIENT", "UNPAUSE")
    expect(client.read(), 1)


@only_azimuth
@only_plain
def a_busy_connection_is_left_when_its_server_gets_another_address(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster, workers=1)
    client, (_, one, other) = site.connect(), cluster.nodes
    one.lies, other.lies = {b"STRLEN": b":1\r\n"}, {b"STRLEN": b":2\r\n"}
    expect(client.cmd("STRLEN", site.keys[1]), 1)
    one.id, other.id = other.id, one.id
    cluster.ranges[1:] = [(*cluster.ranges[1][:2], other), (*cluster.ranges[2][:2], one)]
    wait_until(lambda: client.cmd("STRLEN", site.keys[1]) == 2, what="the new address is used")


@only_azimuth
def clients_outlast_a_restart_of_the_whole_cluster(stage):
    site = Sharded(stage, RedisCluster.of(stage, shards=2))
    client = site.connect(errors=True)
    sha = client.cmd("SCRIPT", "LOAD", COUNT)
    expect(client.cmd("EXISTS", *site.keys), 0)
    site.cluster.kill()
    site.cluster.revive()
    wait_reply(lambda: client.cmd("EXISTS", *site.keys), 0, ["CLUSTERDOWN", "UNCERTAIN", "TRYAGAIN"])
    expect(client.pipeline(*(["EVALSHA", sha, 1, key] for key in site.keys)), [1, 1])


@only_azimuth
def sigterm_waits_for_a_command_that_is_being_redirected(stage):
    site = Sharded(stage, settings=["limits.drain_timeout_ms=60000"])
    client = site.connect()
    client.cmd("MSET", "{a}1", 1, "{a}2", 2)
    move = site.move("a").carry("{a}1")
    send(client, ["INCR", "b"], ["RENAME", "{a}1", "{a}2"])
    expect(client.read(), 1)
    site.front.process.terminate()
    wait_until(lambda: site.status()["draining"], what="azimuth drains")
    move.finish()
    expect(client.read_to_end(), b"+OK\r\n")
    site.front.check(site.front.process.wait(60))


@only_azimuth
def a_dead_or_frozen_shard_delays_only_its_own_clients(stage):
    for index, fault in ((1, "freeze"), (2, "kill"), (0, "kill"), (0, "freeze")):
        # The hold timeout is long, because the client `waiting` must be held until the failover at the end.
        site = Sharded(stage, hold_ms=120_000, workers=1)
        waiting, old = site.connect(), site.connect()
        others = [key for key in site.keys if key != site.keys[index]]
        expect([client.cmd("EXISTS", *site.keys) for client in (waiting, old)], [0, 0])
        getattr(site.cluster.primaries[index], fault)()
        waiting.send("MGET", *site.keys)
        for client in (old, site.connect(resp=3)):
            expect(client.pipeline(["MULTI"], ["DEL", others[0]], ["EXEC"]), ["OK", "QUEUED", [0]])
            expect(client.pipeline(*(["INCR", key] for key in others), ["DEL", *others], ["PING"]), [1, 1, 2, "PONG"])
        site.cluster.fail_over(index, "takeover")
        expect(waiting.read()[index], None)


@only_azimuth
@needs(redis=(6, 2))
def i6_a_write_that_may_have_run_is_never_repeated(stage):
    site = Sharded(stage)
    a, b, c = site.keys
    for errors, write in ((False, ["INCR", b]), (True, ["INCR", b]), (True, ["MSET", b, 1, "{%s}x" % a, 1])):
        client, primary = site.connect(errors=errors), site.cluster.primaries[1]
        client.cmd("DEL", a, b, c)
        primary.do("CLIENT", "PAUSE", 60000, "WRITE")
        send(client, ["INCR", a], write, ["INCR", c])
        site.wait_blocked(1)
        expect(client.read(), 1)
        primary.do("CLIENT", "KILL", "TYPE", "normal")
        primary.do("CLIENT", "UNPAUSE")
        if errors:
            expect_error(client.read(), "UNCERTAIN azimuth")
            expect(client.read(), 1)
        else:
            expect(client.read_to_end(), b"")
        expect(site.connect().cmd("INCR", b), 1)


@only_azimuth
@needs(redis=(6, 2))
def i6_nothing_runs_behind_a_lost_write(stage):
    site = Sharded(stage, workers=1)
    client, other, (a, b, _), (first, second, _) = site.connect(), site.connect(), site.keys, site.cluster.primaries
    for primary in (first, second):
        primary.do("CLIENT", "PAUSE", 60000, "WRITE")
    send(client, ["INCR", a], ["RPUSH", b, 1])
    site.wait_blocked(2)
    second.do("CLIENT", "KILL", "TYPE", "normal")
    second.do("CLIENT", "UNPAUSE")
    expect(other.cmd("LLEN", b), 0)
    client.send("RPUSH", b, 2)
    expect([other.cmd("LLEN", b) for _ in range(2)], [0, 0])
    first.do("CLIENT", "UNPAUSE")
    expect(client.read_to_end(), b":1\r\n")
    expect(other.cmd("LLEN", b), 0)


@only_azimuth
def a_change_of_users_that_misses_a_server_is_uncertain(stage):
    site = Sharded(stage)
    client = site.connect()
    expect(client.cmd("ACL", "SETUSER", "leaver"), "OK")
    site.cluster.shards[2].replicas[0].kill()
    expect_error(site.connect().cmd("ACL", "DELUSER", "leaver"), "UNCERTAIN azimuth")


@only_azimuth
def a_split_write_that_one_shard_refuses_is_uncertain(stage):
    site = Sharded(stage)
    client, (a, b, _) = site.connect(), site.keys
    site.cluster.primaries[1].do("CONFIG", "SET", "maxmemory", 1)
    try:
        expect_error(client.cmd("SET", b, 1), "OOM")
        expect_error(client.cmd("MSET", a, 1, b, 1), "UNCERTAIN")
    finally:
        site.cluster.primaries[1].do("CONFIG", "SET", "maxmemory", 0)


@only_azimuth
def a_script_that_hangs_at_any_shard_can_be_killed(stage):
    site = Sharded(stage)
    stuck, admin = site.connect(), site.connect()
    site.cluster.everywhere("CONFIG", "SET", "lua-time-limit", 50)
    expect_error(admin.cmd("SCRIPT", "KILL"), "NOTBUSY")
    for key, primary in zip(site.keys, site.cluster.primaries):
        stuck.send("EVAL", "while true do end", 1, key)
        wait_until(lambda: primary.ask("PING").startswith("BUSY"), what="the script runs")
        expect(admin.cmd("SCRIPT", "KILL"), "OK")
        expect_error(stuck.read(), "ERR", "killed")
    site.cluster.everywhere("CONFIG", "SET", "lua-time-limit", 5000)


if __name__ == "__main__":
    harness.run(__doc__)
