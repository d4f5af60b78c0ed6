#!/usr/bin/python3
"""Covers the messages that a Redis Cluster pushes (pub/sub, CLIENT TRACKING, MONITOR), and CLIENT LIST and UNBLOCK."""
# load: 25 s, 20 % of a core
# checks: dev
# checks: tsan --only after_a_planned_failover a_monitor_sees client_list unblocking
import re

import harness
from client_list import listing
from harness import needs, only_azimuth, only_plain, test, wait_until
from redis_cluster import RedisCluster
from resp import encode
from rest import Rest
from sharded import MIB, Sharded, add_user, expect, expect_error

DROP_ALL = [b"invalidate", None]


def dropped(key):
    return [b"invalidate", [key.encode()]]


def send_all(client, text):
    client.send_raw(b"".join(encode(command.split()) for command in text.split(";")))


def compare_with_one_redis(stage, text):
    """Checks that azimuth and a single Redis answer with the same bytes, in RESP2 and RESP3.

    `text` holds commands that are separated by semicolons. They are sent in one packet.
    """
    site, single = Sharded(stage), stage.redis()
    for resp in (2, 3):
        heard = []
        for client in (site.connect(resp=resp), single.connect(resp=resp)):
            send_all(client, text + "; QUIT")
            heard.append(client.read_to_end())
        assert heard[0] == heard[1], heard


def listeners(node, channel, kind="NUMSUB"):
    return node.do("PUBSUB", kind, channel)[1]


@test
@needs(redis=(7, 0))
def subscribing_is_answered_as_by_one_redis(stage):
    compare_with_one_redis(stage, """UNSUBSCRIBE; SUNSUBSCRIBE a b; SET a 1; SUBSCRIBE a b a; PSUBSCRIBE * p?; PING;
        SSUBSCRIBE a b c; PING x; PING x y; GET a; MGET a b; NOTHING; GET; SUBSCRIBE; CLIENT GETNAME; SELECT 0;
        PUBSUB SHARDNUMSUB c x a; PUBSUB SHARDNUMSUB; PUBSUB NUMPAT; UNSUBSCRIBE a never; UNSUBSCRIBE; PUNSUBSCRIBE *;
        PUNSUBSCRIBE; SUNSUBSCRIBE c a; GET a; SUNSUBSCRIBE; GET a; PUBLISH a x; SPUBLISH b x; CLIENT REPLY SKIP;
        SUBSCRIBE again; PING; RESET; GET a; PING; SSUBSCRIBE last""")


@test
@needs(redis=(7, 0))
def tracking_is_answered_as_by_one_redis(stage):
    commands = """CACHING yes; GETREDIR; TRACKING off; TRACKING maybe; TRACKING on PREFIX a; TRACKING on REDIRECT 9999;
        TRACKING on REDIRECT 0; TRACKING on OPTIN NOLOOP; TRACKING on NOLOOP OPTIN; CACHING no; CACHING x; CACHING yes;
        TRACKING on BCAST; GETREDIR; TRACKING off; TRACKINGINFO; TRACKING on BCAST PREFIX b PREFIX a NOLOOP;
        TRACKINGINFO; CACHING yes; TRACKING off; TRACKING on OPTOUT; CACHING no; TRACKINGINFO"""
    compare_with_one_redis(stage, "CLIENT " + commands.replace(";", "; CLIENT ") + "; RESET; CLIENT GETREDIR")


@test
def messages_never_land_inside_a_reply(stage):
    site = Sharded(stage)
    client, publisher, value = site.connect(resp=3), site.connect(), b"v" * MIB
    client.pipeline(*(["SET", key, value] for key in site.keys))
    client.raw("PSUBSCRIBE", "*news")
    messages = [b"%d" % number * 50_000 for number in range(20)]
    for message in messages:
        client.send_raw(b"".join(map(encode, [["ECHO", value], *(["GET", key] for key in site.keys)])))
        publisher.send("PUBLISH", "news", message)
        assert [client.reply() for _ in range(4)] == [value] * 4
    assert [client.push()[3] for _ in messages] == messages
    client.send("BLPOP", "none", 0)
    site.wait_blocked(1)
    publisher.send("PUBLISH", "news", "while blocked")
    expect(client.push()[3], b"while blocked")


@only_azimuth
@needs(redis=(7, 0))
def after_a_planned_failover_messages_are_counted_and_come_once(stage):
    site = Sharded(stage, RedisCluster.of(stage, "--notify-keyspace-events", "E$", shards=2, replicas=1))
    client, subscriber, key = site.connect(), site.connect(errors=True), site.keys[0]
    events = site.connect()
    events.cmd("SUBSCRIBE", "__keyevent@0__:set")
    send_all(subscriber, f"SUBSCRIBE news; PSUBSCRIBE *; SSUBSCRIBE {key}")
    subscriber.read_n(3)
    former = site.cluster.fail_over(0)
    heir, home = site.cluster.primaries
    expect(events.read_to_end(), b"")

    def moved():
        return (listeners(home, "news") and listeners(heir, key, "SHARDNUMSUB") and heir.do("PUBSUB", "NUMPAT")
                and not former.do("PUBSUB", "NUMPAT") and listeners(heir, "news") == 0
                and client.cmd("PUBSUB", "NUMSUB", "news")[1])
    wait_until(moved, 60, "the subscriptions have moved")
    subscriber.cmd("SUBSCRIBE", "behind the others")
    for text in (b"1", b"2", b"3"):
        expect(client.pipeline(["PUBLISH", "news", text], ["SPUBLISH", key, text], ["SET", key, 1]), [2, 1, "OK"])
        expect(sorted(subscriber.read_n(4)),  # The messages come from two servers, so their order is not fixed.
               [[b"message", b"news", text], [b"pmessage", b"*", b"__keyevent@0__:set", key.encode()],
                [b"pmessage", b"*", b"news", text], [b"smessage", key.encode(), text]])


@only_azimuth
@needs(redis=(7, 0))
def a_shard_channel_moves_and_its_neighbour_stays(stage):
    site = Sharded(stage)
    client, subscriber = site.connect(), site.connect(errors=True)
    channels = site.cluster.key(1, "moves"), site.cluster.key(1, "stays")
    move = site.move(channels[0])
    subscriber.send("SSUBSCRIBE", *channels)
    subscriber.read_n(2)
    told, neighbour = site.connect(), site.connect()
    told.cmd("SSUBSCRIBE", channels[0])
    neighbour.cmd("SSUBSCRIBE", channels[1])
    move.finish()
    expect(told.read_to_end(), b"")
    wait_until(lambda: client.cmd("SPUBLISH", channels[0], "x") == 1 and not subscriber.silent(1), 60, "a message")
    expect(client.cmd("SPUBLISH", channels[1], "y"), 2)
    expect(neighbour.read()[2], b"y")
    while (message := subscriber.read()) != [b"smessage", channels[1].encode(), b"y"]:
        expect(message, [b"smessage", channels[0].encode(), b"x"])


@only_azimuth
def a_subscriber_that_changes_channels_outlasts_its_former_server(stage):
    site = Sharded(stage, RedisCluster.of(stage, shards=2, replicas=1), workers=1)
    idle, busy = site.connect(), site.connect()
    idle.cmd("SUBSCRIBE", "idle")
    busy.cmd("SUBSCRIBE", "news")
    former = site.cluster.fail_over(0)

    def idle_has_moved():
        expect([busy.cmd(verb, "brief")[2] for verb in ("SUBSCRIBE", "UNSUBSCRIBE")], [2, 1])
        return listeners(former, "idle") == 0
    wait_until(idle_has_moved, 60, "the idle subscriber has left the former server")
    former.kill()
    for text in (b"1", b"2"):
        site.connect().cmd("PUBLISH", "news", text)
        expect(busy.read(), [b"message", b"news", text])


@only_azimuth
def i9_monitor_ends_with_a_login_that_lacks_the_right(stage):
    site = Sharded(stage)
    login, monitor = add_user(site, "blind", "-monitor"), site.connect()
    expect(monitor.cmd("MONITOR"), "OK")
    monitor.send("AUTH", *login)
    monitor.read_to_end()


@only_azimuth
def i8_a_message_above_the_limit_is_logged(stage):
    site = Sharded(stage, settings=["limits.client_output_bytes_max=4MiB"])
    subscriber = site.connect()
    subscriber.cmd("SUBSCRIBE", "large")
    site.connect().cmd("PUBLISH", "large", b"v" * 5 * MIB)
    expect(subscriber.read_to_end(), b"")
    wait_until(lambda: b"event=client_cut reason=output-limit" in site.front.log(), what="the log names the limit")


@only_azimuth
def a_lost_connection_is_restored_with_errors_on_except_for_celery(stage):
    site = Sharded(stage)
    client, subscriber, celery = (site.connect(errors=True) for _ in range(3))
    told = site.connect()
    told.cmd("SUBSCRIBE", "restored")
    subscriber.cmd("SUBSCRIBE", "restored")
    celery.cmd("PSUBSCRIBE", "{celery}/0.celery.pidbox")
    site.cluster.primaries[2].do("CLIENT", "KILL", "TYPE", "pubsub")
    expect(celery.read_to_end(), b"")
    site.cluster.everywhere("CLIENT", "KILL", "TYPE", "pubsub")
    expect(told.read_to_end(), b"")
    wait_until(lambda: client.cmd("PUBLISH", "restored", "x") == 1, 60, "subscribed again")
    expect(subscriber.read(), [b"message", b"restored", b"x"])


@only_azimuth
@needs(redis=(7, 0))
def i9_listening_takes_the_users_own_rights(stage):
    site = Sharded(stage)
    login = add_user(site, "narrow", "&open*", "-monitor", "-client|tracking")
    admin, client = site.connect(), site.connect(resp=3)
    client.raw("SUBSCRIBE", "open")
    expect(client.cmd("AUTH", *login), "OK")
    for command in ("SUBSCRIBE open2 closed", "SSUBSCRIBE open2 a b c", "PSUBSCRIBE *", "MONITOR",
                    "CLIENT TRACKING on"):
        expect_error(client.cmd(*command.split()), "NOPERM")
    client.send("SUBSCRIBE", "open3")
    expect(client.push(), [b"subscribe", b"open3", 2])
    expect(admin.cmd("PUBLISH", "open2", "x"), 0)
    admin.cmd("PUBLISH", "open", "x")
    expect(client.push(), [b"message", b"open", b"x"])
    site.cluster.everywhere("ACL", "SETUSER", "narrow", "resetchannels")
    expect(client.read_to_end(), b"")
    monitor = site.connect(*add_user(site, "narrow"))
    expect(monitor.cmd("MONITOR"), "OK")
    site.cluster.everywhere("ACL", "DELUSER", "narrow")
    monitor.read_to_end()


@only_azimuth
def i8_a_subscriber_that_does_not_read_is_cut(stage):
    site = Sharded(stage, settings=[f"limits.client_output_bytes_max={4 * MIB}"])
    client, slow, quick = (site.connect() for _ in range(3))
    for each in (slow, quick):
        each.cmd("SUBSCRIBE", "flood")

    def publish():
        count = client.cmd("PUBLISH", "flood", b"m" * MIB)
        expect(len(quick.read()[2]), MIB)
        return count
    assert any(publish() == 1 for _ in range(100))
    slow.read_to_end()


@only_azimuth
def i8_one_command_makes_a_bounded_number_of_subscriptions(stage):
    client = Sharded(stage).connect()
    expect_error(client.cmd("PSUBSCRIBE", *(f"*{number}" for number in range(40_000))), "ERR azimuth", "100000")
    expect(client.cmd("PING"), "PONG")


@only_azimuth
def a_subscriber_is_not_idle(stage):
    site = Sharded(stage, settings=["limits.client_idle_timeout_s=2"], workers=1)
    subscriber = site.connect()
    subscriber.cmd("SUBSCRIBE", "quiet")
    site.connect().read_to_end()
    expect(subscriber.cmd("PING"), [b"pong", b""])


@only_azimuth
@only_plain
@needs(redis=(7, 0))
def rest_subscribes_and_monitors(stage):
    port = harness.free_port()
    site = Sharded(stage, extra=["--rest", f"127.0.0.1:{port}"])
    token = ":".join(add_user(site, "web", "&chat"))
    client, subscriber, monitor = (Rest(port, token) for _ in range(3))
    for each, path in ((subscriber, "/subscribe/chat"), (monitor, "/monitor")):
        each.send("GET", path)
        expect(each.read_head(), 200)
        each.read_event()
    expect(client.get("/publish/chat/hello"), (200, {"result": 1}))
    expect(subscriber.read_event(), b"data: message,chat,hello\n\n")
    client.get(f"/set/{site.keys[2]}/seen")
    wait_until(lambda: b"seen" in monitor.read_event(), 60, "the SET is shown")
    assert "NOPERM" in client.get("/subscribe/closed")[1]["error"]
    subscriber.close()
    wait_until(lambda: site.ask_primaries("PUBSUB", "CHANNELS", "chat") == [[]] * 3, 60, "the subscription ends")


@only_azimuth
def an_invalidation_does_not_overtake_its_value(stage):
    site = Sharded(stage)
    cache, (_, late, key), (_, slow, fast) = site.connect(resp=3), site.keys, site.cluster.primaries
    fast.do("SET", key, "old")
    expect(cache.cmd("CLIENT", "TRACKING", "ON"), "OK")
    reads = fast.calls("get")
    slow.freeze()
    send_all(cache, f"GET {late}; GET {key}")
    wait_until(lambda: fast.calls("get") > reads, 60, "the second key is read")
    fast.do("SET", key, "new")
    assert cache.silent(0.2)
    slow.thaw()
    expect(cache.read_n(3), [None, b"old", dropped(key)])


@test
def only_chosen_keys_are_invalidated(stage):
    site = Sharded(stage)
    writer = site.connect()
    for options, text in (("OPTIN", "GET @quiet; CLIENT CACHING yes; MULTI; PTTL @; GET @loud; EXEC; GET @quiet"),
                          ("OPTIN", "CLIENT TRACKING on OPTIN; CLIENT CACHING yes; GET @loud"),
                          ("OPTOUT", "CLIENT CACHING no; MGET other @quiet; GET @loud"),
                          ("NOLOOP", "GET @quiet; SET @quiet 1; WATCH @; MULTI; GET @loud; EXEC"),
                          ("BCAST NOLOOP PREFIX @l", "SET @later 1")):
        for tag in ("{%s}" % key for key in site.keys):
            cache = site.connect(resp=3)
            commands = f"CLIENT TRACKING on {options}; {text}".replace("@", tag)
            cache.pipeline(*map(str.split, commands.split(";")))
            writer.pipeline(["SET", tag + "quiet", 2], ["SET", tag + "loud", 2])
            expect(cache.push(), dropped(tag + "loud"))


@only_azimuth
def keys_of_a_moving_slot_are_tracked(stage):
    site = Sharded(stage)
    cache, writer, key = site.connect(resp=3), site.connect(), site.cluster.key(1, "carried")
    writer.cmd("SET", key, 1)
    move = site.move(key).carry(key)
    send_all(cache, f"CLIENT TRACKING on OPTIN; CLIENT CACHING yes; GET {key}")
    expect(cache.read_n(3), ["OK", "OK", b"1"])
    writer.cmd("SET", key, 2)
    expect(cache.push(), dropped(key))
    move.finish()
    expect(cache.push(), DROP_ALL)


@only_azimuth
def a_cache_is_dropped_with_its_connection_and_tracked_again(stage):
    site = Sharded(stage)
    login, key, node = add_user(site, "cache"), site.keys[2], site.cluster.primaries[2]
    for resp, redirects, options in ((3, False, []), (3, False, ["BCAST"]), (2, True, []), (3, True, [])):
        cache = hearer = site.connect(*login, resp=resp)
        if redirects:
            hearer = site.connect()
            options = ["REDIRECT", hearer.cmd("CLIENT", "ID")]
            hearer.cmd("SUBSCRIBE", "__redis__:invalidate")
        expect(cache.pipeline(["CLIENT", "TRACKING", "on", *options], ["GET", key])[0], "OK")
        node.do("CLIENT", "KILL", "USER", "cache")
        expect(hearer.read()[-1], None)
        if options == ["BCAST"]:
            # With BCAST, azimuth invalidates everything a second time, once its new tracking connection is ready.
            expect(hearer.read(), DROP_ALL)
        else:
            cache.cmd("GET", key)
        node.do("INCR", key)
        expect(hearer.read()[-1], [key.encode()])
        hearer.close()

    def told():
        cache.cmd("GET", key)
        node.do("INCR", key)
        return cache.pushes
    expect(wait_until(told, 60, "the recipient is missed"), [[b"tracking-redir-broken", options[1]]])


@test
def a_monitor_sees_the_clients_of_all_shards(stage):
    site = Sharded(stage)
    for resp in (2, 3):
        monitor, client = site.connect(resp=resp), site.connect()
        expect(monitor.cmd("MONITOR"), "OK")
        for key in site.keys * 2:
            client.cmd("INCR", key)
            line = monitor.read()
            assert re.fullmatch(rf'[\d.]+ \[0 [\d.:]+\] "INCR" "{key}"', line), line
        if harness.server_has(redis=(7, 0)):
            expect_error(monitor.cmd("GET", "a"), "ERR Replica can't")
            expect(monitor.pipeline(["RESET"], ["GET", "a"], ["PING"]), ["RESET", None, "PONG"])


@test
@needs(redis=(7, 0))
def client_list_shows_the_state_at_the_shards(stage):
    site = Sharded(stage)
    admin = site.connect()
    for text, wanted in (("SUBSCRIBE a; PSUBSCRIBE b c; SSUBSCRIBE a b c",
                          dict(flags="P", sub="1", psub="2", ssub="3")),
                         ("MULTI; GET a; GET a", dict(flags="x", multi="2")), ("BLPOP a b 0", dict(flags="b")),
                         ("CLIENT TRACKING on BCAST", dict(flags="tB", redir="0")), ("MONITOR", dict(flags="O"))):
        client = site.connect()
        number = client.cmd("CLIENT", "ID")
        send_all(client, text)
        wait_until(lambda: wanted.items() <= listing(admin, "ID", number)[0].items(), 60, text)
    expect(admin.cmd("CLIENT", "KILL", "TYPE", "pubsub"), 1)


@only_azimuth
def unblocking_takes_the_right_of_the_asker_alone(stage):
    site = Sharded(stage)
    admin, worker = site.connect(), site.connect(*add_user(site, "worker", "-client", "+client|id"))
    number = worker.cmd("CLIENT", "ID")
    expect_error(worker.cmd("CLIENT", "UNBLOCK", number), "NOPERM")
    for queues in (site.keys, site.keys[2:]):
        expect(admin.cmd("CLIENT", "UNBLOCK", number), 0)
        worker.send("BLPOP", *queues, 0)
        wait_until(lambda: admin.cmd("CLIENT", "UNBLOCK", number, "ERROR") == 1, 60, "unblocked")
        expect_error(worker.read(), "UNBLOCKED")


@only_azimuth
@needs(redis=(7, 0))
def a_subscription_is_held_for_a_dead_shard_and_then_refused(stage):
    """This test comes last, because the shared cluster takes long to recover from it."""
    site = Sharded(stage, hold_ms=1000)
    client, plain = site.connect(errors=True), site.connect()
    for each in (client, plain):
        each.cmd("SUBSCRIBE", "alive")
    site.cluster.primaries[2].kill()
    plain.send("SSUBSCRIBE", site.keys[2])
    expect_error(client.cmd("SSUBSCRIBE", *site.keys), "CLUSTERDOWN", "hold_timeout_ms")
    expect(plain.read_to_end(), b"")
    expect(client.cmd("SSUBSCRIBE", site.keys[1])[2], 1)
    expect(client.cmd("SUBSCRIBE", "__keyevent@0__:set")[2], 2)


if __name__ == "__main__":
    harness.run(__doc__)
