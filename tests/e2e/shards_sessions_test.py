"""Tests per-connection state in front of a Redis Cluster: logins, subscriptions, blocking, caching, memory and REST."""
# load: 25 s, 30 % of a core
# checks: dev
import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import memory_kib, needs, only_azimuth, only_plain, test, wait_until
from redis_cluster import RedisCluster
from resp import Closed, RespError, encode
from rest import PASSWORD, Rest
from sharded import MIB, Sharded, add_user, expect, expect_cross_slot, expect_error, hears


def with_users(stage, **options):
    users = "--user ann on >hers ~ann* +@all -@dangerous --user reader on >his ~* +get +mget"
    cluster = RedisCluster.shared(*users.split(), password=PASSWORD)
    return Sharded(stage, cluster, settings=[f'redis.password="{PASSWORD}"'], **options)


@only_azimuth
def i9_nothing_is_answered_before_a_login(stage):
    site = with_users(stage)
    site.connect(PASSWORD).cmd("MGET", *site.keys)
    client, (a, b, c) = site.connect(), site.keys
    expect_error(client.cmd("AUTH", "wrong"), "WRONGPASS")
    for command in (["GET", c], ["MGET", a, b], ["DBSIZE"], ["SCAN", 0], ["MULTI"], ["WATCH", b], ["BLPOP", a, b, 1],
                    ["RENAME", a, b], ["FLUSHALL"], ["SUBSCRIBE", a], ["CLUSTER", "SLOTS"],
                    ["AZIMUTH", "ROUTE", "GET", a]):
        expect_error(client.cmd(*command), "NOAUTH")
    expect(client.pipeline(["HELLO", 3, "AUTH", "default", PASSWORD], ["MGET", a, b, c])[1], [None] * 3)


@only_azimuth
def i9_each_shard_judges_the_clients_own_user(stage):
    site = with_users(stage)
    admin, ann, reader = site.connect(PASSWORD), site.connect("ann", "hers"), site.connect("reader", "his")
    own = site.cluster.keys("ann")
    for hers, secret in zip(own, site.keys):
        expect([admin.cmd("RPUSH", secret, "s"), ann.cmd("SET", hers, 1)], [1, "OK"])
        for command in (["LLEN", secret], ["MGET", *own, secret], ["BLPOP", "ann:none", secret, 1], ["WATCH", secret]):
            expect_error(ann.cmd(*command), "NOPERM")
    for command in (["KEYS", "*"], ["FLUSHALL"], ["SCAN", 0], ["DBSIZE"], ["DEL", *own], ["BLPOP", *site.keys, 1]):
        expect_error(reader.cmd(*command), "NOPERM")
    expect(reader.cmd("MGET", *own), [b"1"] * 3)
    before, _, after = admin.pipeline(["EXISTS", *site.keys], ["AUTH", "ann", "hers"], ["EXISTS", *site.keys])
    expect(before, 3)
    expect_error(after, "NOPERM")
    move = site.move(own[0]).carry(own[0])
    expect(ann.cmd("INCR", own[0]), 2)
    move.finish()


@only_azimuth
def i9_users_are_made_and_deleted_at_all_shards(stage):
    site = with_users(stage)
    admin = site.connect(PASSWORD)
    expect(admin.cmd("ACL", "SETUSER", "bob", "on", ">b", "~*", "+@all"), "OK")
    bobs = [site.connect("bob", "b") for _ in site.keys]
    expect([bob.cmd("INCR", key) for bob, key in zip(bobs, site.keys)], [1, 1, 1])
    expect(admin.cmd("ACL", "DELUSER", "bob"), 1)
    for bob, key in zip(bobs, site.keys):
        with contextlib.suppress(Closed, ConnectionError):
            expect_error(bob.cmd("INCR", key), "")
    expect(admin.cmd("MGET", *site.keys), [b"1"] * 3)


@only_azimuth
def i9_a_user_whom_one_shard_does_not_know_is_not_its_default_user(stage):
    site = Sharded(stage)
    for node in site.cluster.primaries[:2]:
        node.do("ACL", "SETUSER", "eve", "on", ">e", "~*", "+@all")
    eve = site.connect("eve", "e")
    expect(eve.cmd("INCR", site.keys[1]), 1)
    expect_error(eve.cmd("INCR", site.keys[2]), "NOPERM azimuth", site.cluster.primaries[2].endpoint)
    expect(site.cluster.primaries[2].do("DBSIZE"), 0)


@only_azimuth
def i9_a_user_without_transactions_is_refused_multi(stage):
    site = Sharded(stage)
    expect_error(site.connect(*add_user(site, "plain", "-@all", "+@read", "+@write")).cmd("MULTI"), "NOPERM")
    client, (_, b, _) = site.connect(*add_user(site, "mostly")), site.keys
    site.cluster.primaries[1].do("ACL", "SETUSER", "mostly", "-@transaction")
    expect_error(client.pipeline(["MULTI"], ["INCR", b], ["EXEC"])[2], "UNCERTAIN azimuth", "not as a transaction")


@only_azimuth
def a_refused_exec_takes_no_other_clients_command_with_it(stage):
    site = Sharded(stage, workers=1)
    login, b, server = add_user(site, "both"), site.keys[1], site.cluster.primaries[1]
    client, other = site.connect(*login), site.connect(*login)
    expect(client.cmd("SET", b, 0), "OK")
    for command, refusing, usual in ((["ACL", "SETUSER", "both"], "-exec", "+exec"),
                                     (["CONFIG", "SET", "maxmemory"], 1, 0),
                                     (["CONFIG", "SET", "min-replicas-to-write"], 9, 0)):
        expect(client.pipeline(["MULTI"], ["INCR", b]), ["OK", "QUEUED"])
        server.do(*command, refusing)
        replies = client.cmd("EXEC"), other.cmd("GET", b)
        server.do(*command, usual)
        expect_error(replies[0], "EXECABORT")
        expect(replies[1], b"0")


@only_azimuth
def a_server_without_exec_queues_no_other_clients_command(stage):
    site = Sharded(stage, RedisCluster.of(stage, "--rename-command", "EXEC", "", shards=1), workers=1)
    expect_error(site.connect().cmd("MULTI"), "ERR unknown command")
    expect(site.connect().cmd("INCR", "a"), 1)


@only_azimuth
def idle_connections_make_room_at_a_full_shard(stage):
    site = Sharded(stage, RedisCluster.of(stage, shards=2), workers=1)
    key, server = site.keys[1], site.cluster.primaries[1]
    clients = [site.connect() for _ in range(12)]
    for command in (["WATCH", key], ["UNWATCH"]):
        expect([client.cmd(*command) for client in clients], ["OK"] * 12)
    server.do("CONFIG", "SET", "maxclients", 12)
    expect(site.connect(*add_user(site, "late")).cmd("INCR", key, timeout=20), 1)


@only_azimuth
def a_client_whose_password_was_changed_runs_no_part_of_a_transaction(stage):
    site = Sharded(stage)
    b = site.keys[1]
    for name in ("MULTI", "WATCH"):
        client = site.connect(*add_user(site, name))
        expect(client.cmd("SET", b, 0), "OK")
        site.cluster.everywhere("ACL", "SETUSER", name, "resetpass", ">other")
        commands = [["WATCH", b]] * (name == "WATCH") + [["MULTI"], ["INCR", b], ["EXEC"]]
        client.send_raw(b"".join(map(encode, commands)))
        expect_error(client.read(), "WRONGPASS")
        expect([client.read_to_end(), site.connect().cmd("GET", b)], [b"", b"0"])


@only_azimuth
@needs(redis=(6, 2))
def i9_subscriptions_follow_a_new_login(stage):
    site = Sharded(stage)
    client = site.connect(*add_user(site, "former", "&*"), resp=3)
    client.raw("SUBSCRIBE", "news")
    expect(client.cmd("AUTH", *add_user(site, "present", "&*")), "OK")
    wait_until(lambda: b"user=present" in b"".join(site.ask_primaries("CLIENT", "LIST", "TYPE", "pubsub")),
               what="the new user listens")
    expect(client.cmd("PING"), "PONG")
    site.cluster.everywhere("ACL", "SETUSER", "present", "resetchannels")
    expect(client.read_to_end(), b"")


@only_azimuth
def entries_that_one_shard_has_delivered_outweigh_anothers_error(stage):
    site = Sharded(stage)
    client, (a, b, _) = site.connect(), site.keys
    client.pipeline(["XGROUP", "CREATE", a, "g", 0, "MKSTREAM"], ["XADD", a, "1-1", "f", 1])
    read = ["XREADGROUP", "GROUP", "g", "me", "NOACK", "STREAMS", a, b, ">", ">"]
    expect(client.cmd(*read), [[a.encode(), [[b"1-1", [b"f", b"1"]]]]])
    expect_error(client.cmd(*read), "NOGROUP")


@only_azimuth
@needs(redis=(6, 2))
def a_pop_that_a_paused_shard_has_not_run_leaves_with_its_client(stage):
    site = Sharded(stage)
    client, producer, (a, b, _), primary = site.connect(), site.connect(), site.keys, site.cluster.primaries[1]
    producer.cmd("RPUSH", b, "job")
    primary.do("CLIENT", "PAUSE", 60000, "WRITE")
    try:
        client.send("BLPOP", b, a, 0)
        site.wait_blocked(1)
        client.close()
        site.wait_blocked(0)
    finally:
        primary.do("CLIENT", "UNPAUSE")
    expect(producer.cmd("LPOP", b), b"job")


@only_azimuth
def messages_pass_between_azimuths_and_from_any_node(stage):
    site = Sharded(stage)
    publisher = Sharded(stage, site.cluster).connect()
    subscriber = site.connect(resp=3)
    subscriber.raw("SUBSCRIBE", "news")
    expect(publisher.pipeline(*(["PUBLISH", "news", number] for number in range(100))), [1] * 100)
    expect(subscriber.cmd("MGET", *site.keys), [None] * 3)
    expect([int(subscriber.push()[2]) for _ in range(100)], list(range(100)))
    for node in site.cluster.nodes:
        subscriber = site.connect()
        subscriber.cmd("SUBSCRIBE", node.id)
        expect(hears(subscriber, lambda: node.do("PUBLISH", node.id, "x"))[2], b"x")


@test
@needs(redis=(7, 0))
def one_connection_subscribes_to_channels_of_all_shards(stage):
    site = Sharded(stage)
    publisher, channels = site.connect(), [key.encode() for key in site.keys]
    for resp in (2, 3):
        subscriber = site.connect(resp=resp)
        subscriber.send_raw(encode(["SSUBSCRIBE", channels[0]]) + encode(["SSUBSCRIBE", *channels[1:]]))
        expect(subscriber.read_n(3), [[b"ssubscribe", channel, n] for n, channel in enumerate(channels, 1)])
        expect(sorted(publisher.cmd("PUBSUB", "SHARDCHANNELS")), sorted(channels))
        expect(publisher.cmd("PUBSUB", "SHARDNUMSUB", *channels)[1::2], [1, 1, 1])
        for channel in channels:
            expect(publisher.cmd("SPUBLISH", channel, "x"), 1)
            expect(subscriber.read(), [b"smessage", channel, b"x"])
        expect(subscriber.cmd("PING"), [b"pong", b""] if resp == 2 else "PONG")
        if resp == 2:
            expect_error(subscriber.cmd("GET", channels[1]), "ERR Can't execute")
        subscriber.send("SUNSUBSCRIBE")
        expect([left for _, _, left in subscriber.read_n(3)], [2, 1, 0])
        expect(subscriber.cmd("MGET", *channels), [None] * 3)
        wait_until(lambda: not publisher.cmd("PUBSUB", "SHARDCHANNELS"), what="no subscription is left")


@test
def keyspace_events_of_all_shards_come_once(stage):
    site = Sharded(stage)
    client, by_event, by_key = site.connect(), site.connect(), site.connect(resp=3)
    site.cluster.everywhere("CONFIG", "SET", "notify-keyspace-events", "KE$")
    expect(client.cmd("CONFIG", "SET", "notify-keyspace-events", "KE$"), "OK")
    expect(by_event.cmd("SUBSCRIBE", "__keyevent@0__:set")[2], 1)
    by_key.raw("PSUBSCRIBE", "__keyspace@0__:*")
    for key in site.keys * 2:
        client.cmd("SET", key, 1)
        expect(by_event.read()[2].decode(), key)
        expect(by_key.push()[2].decode(), f"__keyspace@0__:{key}")
    expect(by_event.cmd("UNSUBSCRIBE")[2], 0)
    expect(by_event.pipeline(*(["SET", key, 2] for key in site.keys), ["PING"]), ["OK"] * 3 + ["PONG"])


@test
def cached_keys_of_all_shards_are_invalidated(stage):
    site = Sharded(stage)
    writer, plain, broadcast, opted = (site.connect(resp=3) for _ in range(4))
    for client, *options in ([plain], [broadcast, "BCAST", "PREFIX", "k"], [opted, "OPTIN"]):
        expect(client.cmd("CLIENT", "TRACKING", "ON", *options), "OK")
    plain.cmd("MGET", *site.keys)
    for key in site.keys:
        expect(opted.pipeline(["CLIENT", "CACHING", "YES"], ["GET", key]), ["OK", None])
        writer.cmd("SET", key, 1)
        for client in (plain, broadcast, opted):
            expect(client.push(), [b"invalidate", [key.encode()]])


@test
def invalidations_of_all_shards_are_redirected(stage):
    site = Sharded(stage)
    writer, reader, listener = (site.connect() for _ in range(3))
    number = listener.cmd("CLIENT", "ID")
    listener.cmd("SUBSCRIBE", "__redis__:invalidate")
    expect(reader.cmd("CLIENT", "TRACKING", "ON", "REDIRECT", number), "OK")
    for key in site.keys:
        reader.cmd("GET", key)
        writer.cmd("SET", key, 1)
        expect(listener.read()[2], [key.encode()])


@test
def a_pop_over_shards_waits_and_takes_from_one_queue(stage):
    site = Sharded(stage)
    worker, producer = site.connect(), site.connect()
    for order in itertools.permutations(site.keys):
        worker.send_raw(encode(["BLPOP", *site.keys, 0]) + encode(["SET", "behind", 1]))
        assert worker.silent(0.02) and producer.cmd("GET", "behind") is None
        producer.pipeline(*(["RPUSH", key, key] for key in order))
        (queue, job), behind = worker.read_n(2)
        expect((queue, behind), (job, "OK"))
        expect(producer.pipeline(["DEL", *site.keys], ["DEL", "behind"]), [2, 1])


@test
def readers_wait_on_streams_of_several_shards(stage):
    site = Sharded(stage)
    producer = site.connect()
    for key in site.keys:
        producer.pipeline(["XADD", key, "*", "age", "old"], ["XGROUP", "CREATE", key, "g", "$"])
    for key in site.keys:
        tail, member = site.connect(resp=3), site.connect()
        producer.pipeline(*(["XGROUP", "SETID", each, "g", "$"] for each in site.keys))
        tail.send("XREAD", "BLOCK", 0, "STREAMS", *site.keys, *"$$$")
        member.send("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", *site.keys, *">>>")
        for streams in (hears(tail, lambda: producer.cmd("XADD", key, "*", "age", "new")), dict(member.read())):
            expect({name.decode(): entries[0][1] for name, entries in streams.items()}, {key: [b"age", b"new"]})


@test
def i6_workers_on_queues_of_several_shards_take_each_job_once(stage):
    site = Sharded(stage)
    producer, queues = site.connect(), site.keys + site.cluster.keys("q")

    def work(worker):
        return list(iter(lambda: int(worker.cmd("BRPOP", *queues, 0)[1]), -1))

    with ThreadPoolExecutor(6) as pool:
        taken = pool.map(work, [site.connect(resp=2 + number % 2) for number in range(6)])
        for job in range(600):
            producer.cmd("LPUSH", stage.random.choice(queues), job)
        wait_until(lambda: producer.cmd("EXISTS", *queues) == 0, 60, "all jobs are taken")
        producer.cmd("LPUSH", queues[-1], *[-1] * 6)
        expect(sorted(itertools.chain(*taken)), list(range(600)))


@test
def a_client_that_leaves_or_is_unblocked_takes_nothing(stage):
    site = Sharded(stage)
    admin = site.connect()
    for queues, how in itertools.product(([site.keys[2]], site.keys), ("leaves", "KILL", "UNBLOCK")):
        worker = site.connect()
        number = worker.cmd("CLIENT", "ID")
        worker.send("BLPOP", *queues, 0)
        assert worker.silent(0.05)
        if how == "UNBLOCK":
            wait_until(lambda: admin.cmd("CLIENT", "UNBLOCK", number) == 1, what=f"unblocked from {queues}")
            expect(worker.read(), None)
        elif how == "KILL":
            expect(admin.cmd("CLIENT", "KILL", "ID", number), 1)
        worker.close()
        wait_until(lambda: b"id=%d addr" % number not in admin.cmd("CLIENT", "LIST"), what="the client is gone")
        site.wait_blocked(0)
        admin.pipeline(*(["RPUSH", key, "job"] for key in queues))
        assert admin.silent(0.05)
        expect(admin.cmd("DEL", *queues), len(queues))


@test
def large_values_pass_in_order(stage):
    site = Sharded(stage)
    client, (a, b, c) = site.connect(), site.keys
    one, two, huge = (stage.random.randbytes(size) for size in (3 * MIB, 100_000, 20 * MIB))
    expect(client.pipeline(["MSET", a, one, b, two, c, one], ["GET", c], ["STRLEN", a], ["MGET", b, a], ["GET", b]),
           ["OK", one, len(one), [two, one], two])
    expect(client.pipeline(["MULTI"], ["SET", b, one], ["GET", b], ["EXEC"])[3], ["OK", one])
    expect(client.cmd("EVAL", "return #redis.call('get', KEYS[1]) --" + "x" * MIB, 1, c), len(one))
    expect(client.pipeline(["SET", c, huge], ["STRLEN", a], ["GET", c], ["PING"]), ["OK", len(one), huge, "PONG"])


@contextlib.contextmanager
def in_little_memory(stage, *settings):
    """Yields a Sharded whose keys hold 256 KiB each, then checks that azimuth's peak memory grew by under 100 MiB."""
    site = Sharded(stage, settings=[f"limits.client_output_bytes_max={8 * MIB}", *settings], workers=1)
    site.connect().pipeline(*(["SET", key, key.ljust(MIB // 4)] for key in site.keys))
    before = memory_kib(site.front.pid, "VmHWM")
    yield site
    grown = memory_kib(site.front.pid, "VmHWM") - before
    assert stage.slow or grown < 100 * 1024, f"azimuth has grown by {grown} KiB"


def expect_values_until_cut(client, keys):
    with contextlib.suppress(Closed):
        for key in keys:
            expect(client.read()[:20].decode().strip(), key)


@only_azimuth
def i8_a_client_that_does_not_read_costs_little_and_stops_nobody(stage):
    with in_little_memory(stage) as site:
        slow, other, keys = site.connect(), site.connect(), site.keys * 250
        slow.send_raw(b"".join(encode(["GET", key]) for key in keys))
        for _ in range(50):
            expect(other.cmd("EXISTS", *site.keys), 3)
        expect_values_until_cut(slow, keys)


@only_azimuth
def i8_replies_behind_a_frozen_shard_are_bounded(stage):
    with in_little_memory(stage) as site:
        client, other, keys = site.connect(), site.connect(), [site.keys[1]] + [site.keys[2]] * 750
        site.cluster.primaries[1].freeze()
        client.send_raw(b"".join(encode(["GET", key]) for key in keys))
        for _ in range(50):
            expect(other.cmd("EXISTS", site.keys[2]), 1)
        site.cluster.primaries[1].thaw()
        expect_values_until_cut(client, keys)


@only_azimuth
def i8_a_split_reply_is_bounded(stage):
    with in_little_memory(stage) as site:
        client = site.connect()
        client.send("MGET", *site.keys * 250)
        assert not client.silent(60)
        expect(site.connect().cmd("EXISTS", *site.keys), 3)


@only_azimuth
def i8_a_transaction_that_never_ends_is_bounded(stage):
    with in_little_memory(stage, f"limits.buffered_bytes_max={32 * MIB}") as site:
        client = site.connect()
        client.cmd("MULTI")
        try:
            replies = [client.cmd("SET", "a", bytes(MIB)) for _ in range(150)]
        except (Closed, ConnectionError):
            replies = []
        assert replies.count("QUEUED") < 150, "150 MiB were queued under a limit of 32"
        expect(site.connect().cmd("EXISTS", "a"), 0)


@only_azimuth
@only_plain
def rest_is_served_from_all_shards(stage):
    port = harness.free_port()
    site = with_users(stage, extra=["--rest", f"127.0.0.1:{port}"])
    client, (a, b, c) = Rest(port), site.keys
    expect(client.post("/pipeline", [["mset", a, 1, b, 2], ["incr", c], ["mget", c, b, a], ["dbsize"]]),
           (200, [{"result": each} for each in ("OK", 1, ["1", "2", "1"], 3)]))
    expect(client.post("/multi-exec", [["incr", b], ["get", b]]), (200, [{"result": 3}, {"result": "3"}]))
    token = client.headers["upstash-sync-token"]
    status, body = client.post("/multi-exec", [["incr", b], ["incr", c]])
    expect(status, 400)
    expect_cross_slot(RespError(body["error"]), b, c)
    site.move(b).finish()
    expect(Rest(port).get(f"/get/{b}", upstash_sync_token=token), (200, {"result": "3"}))
    assert "NOPERM" in client.get(f"/get/{c}", token="ann:hers")[1]["error"]
    expect(client.get(f"/get/{c}", token="wrong")[0], 401)


if __name__ == "__main__":
    harness.run(__doc__)
