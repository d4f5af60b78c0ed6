"""Tests reads at those replicas of a Redis Cluster that are in azimuth's zone.

A read must never return older data than its session has already written or read (invariant I4).

A session is a group of client connections that see each other's writes.
"""
# load: 25 s, 25 % of a core
import contextlib
import random
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import only_azimuth, wait_until
from reading import route, whole_pipeline_counts
from redis_cluster import PATIENT_MS, RedisCluster, slot_of
from resp import encode
from sharded import MIB, Sharded, add_user, expect, expect_error


def beside_replicas(stage, cluster=None):
    cluster = cluster or RedisCluster.shared(replicas=1)
    return Sharded(stage, cluster, near=[shard.replicas[0] for shard in cluster.shards])


def session(site, *level, **options):
    """Returns a client that has a session of its own."""
    client = site.connect(**options)
    expect(client.cmd("AZIMUTH", "SESSION", "connection"), "OK")
    if level:
        expect(client.cmd("AZIMUTH", "CONSISTENCY", *level), "OK")
    return client


def fill(client, keys, value):
    expect(client.cmd("MSET", *(word for key in keys for word in (key, value))), "OK")


def wait_for_local_reads(site, client, keys):
    """Waits until the client's reads of each key are answered by a replica alone. The keys must exist."""
    def local(key):
        primary = site.cluster.shard_of(key).primary
        before = primary.calls("strlen")
        return client.cmd("STRLEN", key) > 0 and primary.calls("strlen") == before
    for key in keys:
        wait_until(lambda: local(key), what=f"{key} is read at a replica")


@contextlib.contextmanager
def lagging(cluster):
    """Keeps the replicas from applying writes during the block. They stay connected, and still answer reads."""
    replicas = [shard.replicas[0] for shard in cluster.shards]
    for shard, replica in zip(cluster.shards, replicas):
        shard.wait_in_sync()
        replica.do("CLIENT", "PAUSE", 120_000, "WRITE")
    try:
        yield
    finally:
        for replica in replicas:
            replica.do("CLIENT", "UNPAUSE")


@only_azimuth
def only_replicas_in_the_own_zone_are_read(stage):
    cluster = RedisCluster.shared(replicas=1)
    site = Sharded(stage, cluster, near=[cluster.primaries[0], *cluster.shards[1].replicas])
    client = session(site)
    fill(client, site.keys, "v")
    wait_for_local_reads(site, client, [site.keys[1]])
    cluster.everywhere("CONFIG", "RESETSTAT")
    expect([client.cmd("GET", key) for key in site.keys * 20], [b"v"] * 60)
    expect([cluster.primaries[index].calls("get") for index in (0, 2)], [20, 20])


@only_azimuth
@harness.needs(None, valkey=(8, 1))
def valkey_names_its_zones_itself(stage):
    cluster = RedisCluster.of(stage, "--availability-zone", "far", shards=2, replicas=1)
    for shard in cluster.shards:
        shard.replicas[0].do("CONFIG", "SET", "availability-zone", "here")
    site = Sharded(stage, cluster)
    fill(site.connect(), site.keys, "v")
    wait_for_local_reads(site, session(site), site.keys)


@only_azimuth
@harness.needs(redis=(6, 2))
def i4_a_session_reads_what_it_has_written_in_any_way(stage):
    site = beside_replicas(stage)
    key = site.keys[1]
    for writes, value in (([["SET", key, 2]], b"2"), ([["MSET", site.keys[0], 2, key, 2]], b"2"),
                          ([["MULTI"], ["INCR", key], ["EXEC"]], b"2"),
                          ([["WATCH", key], ["MULTI"], ["INCR", key], ["EXEC"]], b"2"),
                          ([["EVAL", "redis.call('incr', KEYS[1])", 1, key]], b"2"), ([["FLUSHALL"]], None)):
        client = session(site, resp=stage.random.choice((2, 3)))
        fill(client, site.keys, 1)
        wait_for_local_reads(site, client, site.keys)
        with lagging(site.cluster):
            expect(client.pipeline(*writes, ["GET", key])[-1], value)
            expect([client.cmd("GET", key), client.cmd("MGET", *site.keys)[1]], [value, value])


@only_azimuth
@harness.needs(redis=(6, 2))
def i4_a_session_does_not_see_again_what_it_has_popped(stage):
    site = beside_replicas(stage)
    client, queues = session(site), site.cluster.keys("q")
    fill(client, site.keys, 1)
    client.pipeline(*(["RPUSH", queue, 1, 2] for queue in queues))
    wait_for_local_reads(site, client, site.keys)
    with lagging(site.cluster):
        for asked in ([queues[1]], ["none", queues[2]]):
            expect([client.cmd("BLPOP", *asked, 0)[1], client.cmd("LLEN", asked[-1])], [b"1", 1])


@only_azimuth
def i4_a_read_does_not_see_the_write_behind_it(stage):
    site = beside_replicas(stage)
    client = session(site)
    fill(client, site.keys, 0)
    for count in range(30):
        key = site.keys[count % 3]
        wait_for_local_reads(site, client, [key])
        expect(client.pipeline(["GET", key], ["INCR", key], ["GET", "{%s}x" % key], ["SET", "{%s}x" % key, 1]),
               [b"%d" % (count // 3), count // 3 + 1, None, "OK"])
        client.cmd("DEL", "{%s}x" % key)


@only_azimuth
@harness.needs(redis=(6, 2))
def i4_tokens_and_scopes_carry_writes_of_all_shards(stage):
    site = beside_replicas(stage)
    writer, pooled = site.connect(), site.connect()
    readers = [session(site), session(beside_replicas(stage, site.cluster))]
    fill(writer, site.keys, "old")
    for client in (pooled, *readers):
        wait_for_local_reads(site, client, site.keys)
    with lagging(site.cluster):
        fill(writer, site.keys, "new")
        expect([pooled.cmd("GET", key) for key in site.keys], [b"new"] * 3)
        token = writer.cmd("AZIMUTH", "TOKEN")
        for reader in readers:
            expect(reader.pipeline(["AZIMUTH", "TOKEN", token], *(["GET", key] for key in site.keys)),
                   ["OK"] + [b"new"] * 3)
    for reader in readers:
        expect_error(reader.cmd("AZIMUTH", "TOKEN", "nonsense"), "ERR")
        wait_for_local_reads(site, reader, site.keys)


@only_azimuth
@harness.needs(redis=(6, 2))
def levels_decide_whether_a_replica_that_lags_is_read(stage):
    site = beside_replicas(stage)
    key = site.keys[2]
    eventual, bounded, causal = session(site, "eventual"), session(site, "bounded-staleness", 200), session(site)
    fill(causal, [key], "old")
    for client in (eventual, causal):
        wait_for_local_reads(site, client, [key])
    with lagging(site.cluster):
        site.cluster.primaries[2].do("SET", key, "new")
        wait_until(lambda: eventual.cmd("GET", key) == b"old", what="the replica answers")
        for client in (bounded, causal):
            wait_until(lambda: client.cmd("GET", key) == b"new", what="the replica is passed over")
        harness.held(all(causal.cmd("GET", key) == b"new" for _ in range(20)), "a session went back in time")


@only_azimuth
def a_quorum_pipeline_that_reads_each_key_first_waits_once(stage):
    site = beside_replicas(stage)
    client, last = session(site), site.keys[-1]
    fill(client, site.keys, "old")
    wait_for_local_reads(site, client, site.keys)
    expect(client.cmd("AZIMUTH", "DURABILITY", "quorum"), "OK")
    with lagging(site.cluster):
        client.send_raw(b"".join(encode(["GET", key]) + encode(["SET", key, "new"]) for key in site.keys))
        wait_until(lambda: site.cluster.shard_of(last).primary.do("GET", last) == b"new", what="the last write")
    expect(client.read_n(6), [b"old", "OK"] * 3)


@only_azimuth
def quorum_and_strong_wait_for_the_replicas_of_their_shard(stage):
    site = beside_replicas(stage)
    writer, reader, (a, b, _) = session(site), session(site, "strong"), site.keys
    expect(writer.cmd("AZIMUTH", "DURABILITY", "quorum"), "OK")
    replica = site.cluster.shards[1].replicas[0]
    replica.freeze()
    expect([writer.cmd("INCR", a), reader.cmd("GET", a)], [1, b"1"])
    writer.send("INCR", b)
    wait_until(lambda: site.cluster.primaries[1].do("GET", b), what="the write has run")
    reader.send("GET", b)
    assert writer.silent(0.2) and reader.silent(0.01)
    replica.thaw()
    expect([writer.read(), reader.read()], [1, b"1"])


@only_azimuth
@harness.needs(redis=(6, 2))
def i4_a_key_that_has_moved_is_neither_missing_nor_old(stage):
    """A replica reports a migrated key as missing instead of redirecting, so azimuth must not trust that reply."""
    for read, reply in ((["GET", "a"], b"v"), (["TTL", "a"], -1), (["TYPE", "a"], "string"), (["EXISTS", "a"], 1),
                        (["MGET", "a", "b"], [b"v", b"v"]), (["GETRANGE", "a", 0, 9], b"v")):
        site = beside_replicas(stage)
        client = session(site)
        fill(client, ["a", "b"], "v")
        wait_for_local_reads(site, client, ["a"])
        move = site.move("a").carry("a")
        with lagging(site.cluster):
            expect(client.cmd(*read), reply)
            expect([client.cmd("SET", "a", "w"), client.cmd("GET", "a")], ["OK", b"w"])
        move.finish()
        expect(client.cmd("GET", "a"), b"w")
    wait_for_local_reads(site, client, ["a"])


@only_azimuth
def reads_go_on_when_the_replica_is_frozen_dead_or_promoted(stage):
    site = beside_replicas(stage)
    client, cluster = session(site), site.cluster
    fill(client, site.keys, "v")
    wait_for_local_reads(site, client, site.keys)
    token = client.cmd("AZIMUTH", "TOKEN")
    cluster.fail_over(0)
    cluster.shards[1].replicas[0].freeze()
    cluster.shards[2].replicas[0].kill()
    expect(client.cmd("MGET", *site.keys), [b"v"] * 3)
    expect(session(site).pipeline(["AZIMUTH", "TOKEN", token], ["MGET", *site.keys]), ["OK", [b"v"] * 3])
    cluster.revive()
    wait_for_local_reads(site, client, site.keys[1:])


@only_azimuth
def route_names_the_replica_until_the_session_watches(stage):
    site = beside_replicas(stage)
    client, key, shard = session(site, resp=3), site.keys[1], site.cluster.shards[1]
    fill(client, [key], "v")

    def route():
        told = client.cmd("AZIMUTH", "ROUTE", "GET", key)
        return told[b"node"].decode(), told[b"reason"]

    wait_until(lambda: route() == (shard.replicas[0].endpoint, b"read-region"), what="the replica is named")
    expect(client.cmd("WATCH", key), "OK")
    expect(route(), (shard.primary.endpoint, b"slot"))


@only_azimuth
def i4_no_connection_reads_less_than_another_was_shown(stage):
    """Four clients, spread over two worker threads, read counters that grow both through azimuth and directly.

    No client may read a lower value than any client has seen before.
    """
    site = beside_replicas(stage)
    keys, shown = site.keys[:2], {}
    fill(site.connect(), keys, 1)
    wait_for_local_reads(site, site.connect(), keys)

    def play(seed):
        client, dice = site.connect(), random.Random(seed)
        for _ in range(150 if stage.slow else 600):
            key = dice.choice(keys)
            if dice.random() < 0.1:
                site.cluster.shard_of(key).primary.do("INCR", key)
            commands = [[dice.choices(("GET", "INCR"), (20, 1))[0], key] for _ in range(dice.choice((1, 1, 5)))]
            least = shown.get(key, 0)
            for command, reply in zip(commands, client.pipeline(*commands)):
                harness.held(int(reply) >= least + (command[0] == "INCR"), f"{command} gave {reply} after {least}")
                least = int(reply)
            shown[key] = least

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(play, range(stage.seed, stage.seed + 4)))


@only_azimuth
def a_large_value_and_missing_keys_come_in_order(stage):
    site = beside_replicas(stage)
    client, key, large = session(site), site.keys[0], b"x" * MIB
    fill(client, [key], large)
    missing = "{%s}none" % key
    for _ in range(3):
        wait_for_local_reads(site, client, [key])
        expect(client.pipeline(["GET", key], ["GET", missing], ["GET", key], ["MGET", missing, key, "other"]),
               [large, None, large, [None, large, None]])


@only_azimuth
def a_miss_in_front_of_large_replies_is_answered(stage):
    site = beside_replicas(stage)
    client, key, large = session(site), site.keys[0], b"x" * MIB
    fill(client, [key], large)
    wait_for_local_reads(site, client, [key])
    replies = client.pipeline(["GET", site.cluster.key(0, "none")], ["EXPIRE", key, 999], *[["GET", key]] * 24)
    assert replies == [None, 1] + [large] * 24


@only_azimuth
def keys_that_are_read_at_a_replica_count_at_the_primary(stage):
    site = beside_replicas(stage)
    client, key, primary = session(site), site.keys[0], site.cluster.primaries[0]
    fill(client, [key], "v")
    before = primary.calls("touch")
    wait_until(lambda: client.cmd("GET", key) and primary.calls("touch") > before, what="the primary is told")
    whole_pipeline_counts(client, key, primary.info)


@only_azimuth
def i4_azimuth_asks_for_a_user_who_may_not(stage):
    site = beside_replicas(stage)
    key = site.keys[0]
    for name, *rules in (("usual", "-@dangerous"), ("narrow", "-@all", "+@read", "+@write", "+@connection")):
        client = site.connect(*add_user(site, name, *rules))
        fill(client, [key], "old")
        wait_for_local_reads(site, client, [key])
        with lagging(site.cluster):
            expect(client.pipeline(["SET", key, "new"], ["WAIT", 1, 50]), ["OK", 0])
            expect(client.cmd("GET", key), b"new")
        expect(client.cmd("WAIT", 1, 0), 1)
        expect(client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["AZIMUTH", "CONSISTENCY", "strong"],
                               ["SET", key, "copied"], ["GET", key]), ["OK", "OK", "OK", b"copied"])
        expect_error(client.cmd("INFO"), "NOPERM")
    assert b"role_denied" not in site.front.log()


@only_azimuth
def i9_a_replica_with_other_rights_is_not_read(stage):
    site = beside_replicas(stage)
    key = site.keys[0]
    login, shard = add_user(site, "revoked"), site.cluster.shard_of(key)
    fill(site.connect(), [key], "private")
    shard.wait_in_sync()
    shard.primary.do("ACL", "SETUSER", "revoked", "resetkeys")
    client = site.connect(*login)
    expect(client.cmd("AZIMUTH", "CONSISTENCY", "eventual"), "OK")
    wait_until(lambda: harness.held(client.cmd("GET", key) != b"private", "it has read a key that the primary denies")
               or b"rights_differ" in site.front.log(), what="the difference is logged")
    expect_error(client.cmd("GET", key), "NOPERM")
    add_user(site, "revoked")
    wait_for_local_reads(site, client, [key])


@only_azimuth
def without_the_rights_for_proofs_reads_go_to_primaries(stage):
    cluster = RedisCluster.shared(replicas=1)
    cluster.everywhere("ACL", "SETUSER", "watcher", "reset", "on", ">own", "+@all")
    site = Sharded(stage, cluster, near=[shard.replicas[0] for shard in cluster.shards],
                   settings=['redis.username="watcher"', 'redis.password="own"'])
    key = site.keys[0]
    fill(site.connect(), [key], "v")
    for right in ("readonly", "info"):
        cluster.everywhere("ACL", "SETUSER", "watcher", f"-{right}")
        client = site.connect(*add_user(site, right, f"-{right}"))
        wait_until(lambda: harness.held(client.cmd("GET", key) == b"v", "a wrong reply")
                   or route(client, "GET", key)[1] == "no-permission", what="the reason")
        assert f"role_denied user={right}".encode() in site.front.log()
    expect(client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["WAIT", 1, 0]), ["OK", 0])
    expect_error(client.cmd("SET", key, "w"), "UNCERTAIN azimuth", "+info")


@only_azimuth
def i3_what_a_lost_primary_alone_had_is_never_confirmed(stage):
    site = Sharded(stage)
    writer, waiter, key, shard = session(site), session(site), site.keys[1], site.cluster.shards[1]
    expect(writer.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["SET", key, 0], ["PUBLISH", "c", 1]), ["OK", "OK", 0])
    replica = shard.replicas[0]
    replica.freeze()
    shard.primary.do("CLIENT", "KILL", "TYPE", "replica")
    expect(waiter.cmd("INCR", key), 1)
    writer.send("INCR", key)
    wait_until(lambda: shard.primary.do("GET", key) == b"2", what="the write has run")
    # This INCRBY follows the writer's INCR. Once it is answered, azimuth has received Redis's reply to the INCR too.
    expect(session(site).cmd("INCRBY", key, 0), 2)
    shard.primary.kill()
    replica.thaw()
    site.cluster.fail_over(1, "takeover")
    site.cluster.revive()
    expect_error(writer.read(), "UNCERTAIN azimuth")
    expect_error(waiter.cmd("WAIT", 1, 0), "UNCERTAIN azimuth")
    expect(waiter.pipeline(["INCR", key], ["WAIT", 1, 0]), [1, 1])
    expect(writer.cmd("INCR", key), 2)


@only_azimuth
def wait_counts_a_primary_that_is_receiving_its_first_slot(stage):
    cluster = RedisCluster.of(stage, shards=1, replicas=1)
    site = Sharded(stage, cluster)
    cluster.move(slot_of("a"), cluster.add_shard())
    expect(site.connect().pipeline(["SET", "b", 1], ["WAIT", 1, 0], ["WAIT", 0, 0], ["SET", "a", 1], ["WAIT", 1, 300]),
           ["OK", 1, 1, "OK", 0])
    expect(site.connect().pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["FLUSHALL"], ["WAIT", 1, 0]), ["OK", "OK", 1])


@only_azimuth
def info_names_no_more_replicas_than_every_shard_has(stage):
    cluster = RedisCluster.of(stage, shards=1, replicas=1)
    client = Sharded(stage, cluster).connect()
    wait_until(lambda: b"connected_slaves:1" in client.cmd("INFO"), what="the replica")
    cluster.move(slot_of("a"), cluster.add_shard()).finish()
    wait_until(lambda: b"connected_slaves:0" in client.cmd("INFO"), what="the shard without a replica")
    expect(client.cmd("ROLE")[2], [])


@only_azimuth
def wait_notices_a_restart_behind_a_watched_transaction(stage):
    site = Sharded(stage)
    client, key = site.connect(), site.keys[1]
    expect(client.pipeline(["WATCH", key], ["MULTI"], ["INCR", key], ["EXEC"])[-1], [1])
    site.cluster.primaries[1].kill()
    site.cluster.revive()
    expect_error(client.cmd("WAIT", 1, 0), "UNCERTAIN azimuth")


@only_azimuth
def wait_outlasts_a_broken_connection_and_a_planned_failover(stage):
    # The test watches for an INFO from azimuth at shard 1. Azimuth sends unrelated INFOs to its home server, the
    # primary that answers commands without keys. Only in a new cluster is shard 1 certain not to be that server.
    site = Sharded(stage, RedisCluster.of(stage, replicas=1), workers=1)
    first, second, third = (site.connect() for _ in range(3))
    key, primary = site.keys[1], site.cluster.primaries[1]
    with primary.admin() as monitor:
        monitor.cmd("MONITOR")
        expect([client.cmd("INCR", key) for client in (first, second, third)], [1, 2, 3])
        wait_until(lambda: '"infO" "replication"' in monitor.read(), what="azimuth asks for the writes' copies")
    # Wait until the replica has acknowledged the writes. On a stalled machine azimuth may take the failover for a
    # crash, and would then regard unacknowledged writes as possibly lost.
    wait_until(lambda: (role := primary.do("ROLE"))[1] == int(role[2][0][2]), what="the replica acknowledges")
    writers = [line for line in primary.do("CLIENT", "LIST").splitlines() if b" cmd=incr " in line]
    expect([primary.do("CLIENT", "KILL", "ID", line.split()[0][3:]) for line in writers], [1])
    expect(first.pipeline(["GET", key], ["WAIT", 1, 0]), [b"3", 1])
    site.cluster.fail_over(1)
    expect(second.pipeline(["INCR", site.keys[2]], ["WAIT", 1, 0]), [1, 1])
    expect(third.cmd("WAIT", 1, 0), 1)


@only_azimuth
def wait_fails_if_a_replica_that_was_down_is_promoted(stage):
    cluster = RedisCluster.of(stage, shards=2, replicas=2)
    # Use shard 1, because the test watches for an INFO from azimuth. Shard 0 is the home server, which answers commands
    # without keys and gets INFO for other reasons too.
    (primary, absent, _), key = cluster.shards[1].nodes, cluster.key(1)
    absent.kill()
    cluster.everywhere("CONFIG", "SET", "cluster-node-timeout", 1000)
    wait_until(lambda: absent.id not in str(cluster.everywhere("CLUSTER", "SLOTS")), 60, "the replica is given up")
    cluster.wait_whole()
    cluster.everywhere("CONFIG", "SET", "cluster-node-timeout", PATIENT_MS)
    site = Sharded(stage, cluster, workers=1)
    client = site.connect()
    expect(client.cmd("INCR", key), 1)
    wait_until(lambda: (role := primary.do("ROLE"))[1] == int(role[2][0][2]), what="the other replica acknowledges")
    with primary.admin() as monitor:
        monitor.cmd("MONITOR")
        wait_until(lambda: '"infO" "replication"' in monitor.read(), what="azimuth asks for the write's copies")
    primary.kill()
    absent.restart()
    wait_until(lambda: not any(b"fail," in line for view in cluster.everywhere("CLUSTER", "NODES")
                               for line in view.splitlines() if line.startswith(absent.id.encode())),
               60, "the replica is seen again")
    absent.do("CLUSTER", "FAILOVER", "TAKEOVER")
    wait_until(lambda: site.connect(errors=True).cmd("GET", key) is None, 60, "azimuth follows")
    expect_error(client.cmd("WAIT", 1, 0), "UNCERTAIN azimuth")


@only_azimuth
@harness.needs(redis=(7, 0))
def quorum_does_not_wait_for_a_replica_that_loads(stage):
    cluster = RedisCluster.of(stage, "--loading-process-events-interval-bytes", "1024", shards=1, replicas=2)
    client, shard = Sharded(stage, cluster).connect(), cluster.shards[0]
    client.pipeline(*(["SET", number, stage.random.randbytes(1024)] for number in range(3000)))
    loader = shard.replicas[1]
    loader.kill()
    loads = loader.log().count(b"Loading DB in memory")
    # Without its RDB file the replica needs a full resync, and the delay makes loading that data slow.
    loader.options += ["--key-load-delay", "50000", "--dbfilename", "none.rdb"]
    loader.start(wait=False)
    wait_until(lambda: loader.log().count(b"Loading DB in memory") > loads, 60, "the replica loads")
    expect(client.pipeline(["AZIMUTH", "DURABILITY", "quorum"], ["INCR", "n"]), ["OK", 1])
    # If the replica's machine has lost power, the primary also lists its old link, which acknowledges nothing more.
    with shard.primary.admin() as old_link:
        expect(old_link.cmd("REPLCONF", "listening-port", 1), "OK")
        history = shard.primary.info()
        old_link.send("PSYNC", history["master_replid"], int(history["master_repl_offset"]) + 1)
        old_link.send("REPLCONF", "ACK", 1)
        wait_until(lambda: "port=1,state=online,offset=1," in str(shard.primary.info()), what="the old link is listed")
        expect(client.cmd("INCR", "n"), 2)


if __name__ == "__main__":
    harness.run(__doc__)
