"""Tests logins whose passwords expire, in all of azimuth's modes.

Further tests check which server of a Redis Cluster verifies logins, and that changes of users and settings reach
servers which azimuth does not control.
"""
# load: 15 s, 30 % of a core
# checks: dev
import contextlib
from collections.abc import Callable, Sequence
from typing import Any

import harness
from cluster import Cluster
from followed import Follower, Sentinel, ask, group, info, replicate
from harness import held, needs, only_azimuth, wait_until
from reading import reads_next_door
from redis_cluster import RedisCluster
from resp import Closed, RespError, encode
from rest import Single
from sharded import Sharded, expect, expect_error

ALL = ("on", "~*", "&*", "+@all")


def logged_in(connect: Callable[[], Any], *login: str) -> Any:
    client = connect()
    expect(client.cmd("AUTH", *login), "OK")
    return client


def at_all(servers: Sequence[Any], *command: object) -> list[Any]:
    return [ask(each, *command) for each in servers]


def connections_of(server: Any, user: str) -> list[str]:
    """Returns the user's lines of CLIENT LIST, except for the connection on which azimuth checks logins."""
    return [line for line in ask(server, "CLIENT", "LIST").decode().splitlines()
            if f"user={user}" in line.split() and "cmd=auth" not in line.split()]


def last_replies(client: Any, *commands: Sequence[object]) -> list[Any]:
    """Sends the commands as a pipeline, and reads until the connection ends."""
    replies = []
    with contextlib.suppress(Closed, ConnectionError):
        client.send_raw(b"".join(map(encode, commands)))
        while True:
            replies.append(client.read())
    return replies


def expiry_ends_only_who_needs_a_connection(connect: Callable[[], Any], primary: Any, spares: int = 1) -> None:
    """Checks that a client whose password has expired is served until azimuth needs a new Redis connection for it.

    Each client has its own user, so that it cannot reuse an earlier client's connection. `spares` is the number of
    spare connections that azimuth opens in advance for each user.
    """
    for name, command in (("writer", ["INCR", "n"]), ("transaction", ["MULTI"]), ("blocker", ["BLPOP", "l", "60"]),
                          ("subscriber", ["SUBSCRIBE", "c"])):
        ask(primary, "ACL", "SETUSER", name, ">old", *ALL)
        client = logged_in(connect, name, "old")
        expect(client.cmd("GET", "n"), None)
        wait_until(lambda: len(connections_of(primary, name)) == 1 + spares)
        ask(primary, "ACL", "SETUSER", name, "resetpass", ">new")
        for spare in sorted(int(line.split()[0][3:]) for line in connections_of(primary, name))[1:]:
            # Close the spare connection, as Redis's idle `timeout` eventually would.
            ask(primary, "CLIENT", "KILL", "ID", spare)
        expect(client.cmd("GET", "n"), None)
        first, *rest = last_replies(client, ["GET", "n"], command)
        expect(first, None)
        # INCR must get an error before the disconnect. The other commands may get none, because azimuth may have sent
        # them on the spare connection that was just being closed.
        assert rest or command != ["INCR", "n"]
        for each in rest:
            expect_error(each, "")
    expect(logged_in(connect, "writer", "new").cmd("INCR", "n"), 1)


@only_azimuth
@needs(redis=(6, 2))
def an_expired_login_ends_before_one_redis(stage: Any) -> None:
    redis = stage.redis()
    expiry_ends_only_who_needs_a_connection(stage.azimuth(redis).connect, redis)


@only_azimuth
@needs(redis=(6, 2))
def an_expired_login_ends_at_a_sidecar(stage: Any) -> None:
    with Cluster(stage, members=1, sidecars=1) as cluster:
        redis = cluster.wait_whole().redis
        expiry_ends_only_who_needs_a_connection(cluster.by_id("s1").client, redis, spares=0)


@only_azimuth
@needs(redis=(6, 2))
def an_expired_login_ends_in_a_followed_group(stage: Any) -> None:
    servers = group(stage, 2)
    node = Follower(stage, servers)
    node.wait_primary(servers[0])
    expiry_ends_only_who_needs_a_connection(node.client, servers[0])


@only_azimuth
def over_shards_an_expired_login_gets_the_replies_of_all_that_ran(stage: Any) -> None:
    site = Sharded(stage, workers=1)
    a, b, c = site.keys
    site.cluster.everywhere("ACL", "SETUSER", "lapsed", "reset", "on", ">old", "~*", "+@all")
    client, listener = site.connect("lapsed", "old"), site.connect("lapsed", "old")
    expect(client.pipeline(["INCR", a], ["INCR", c]), [1, 1])
    site.cluster.everywhere("ACL", "SETUSER", "lapsed", "resetpass", ">new")
    first, second, third = last_replies(client, ["INCR", a], ["INCR", b], ["INCR", c])
    expect([first, third], [2, 2])
    expect_error(second, "WRONGPASS")
    expect(listener.cmd("INCR", a), 3)
    assert all(isinstance(each, RespError) for each in last_replies(listener, ["SUBSCRIBE", "news"]))
    expect(site.connect("lapsed", "new").cmd("MGET", a, b, c), [b"3", None, b"2"])


@only_azimuth
def rest_answers_401_to_an_expired_token(stage: Any) -> None:
    single = Single(stage)
    for user, request in (("ann", ("/", ["incr", "n"])), ("bob", ("/multi-exec", [["incr", "n"]] * 2))):
        single.direct.cmd("ACL", "SETUSER", user, "on", ">old", "~*", "+@all")
        client = single.client(f"{user}:old")
        expect(client.get("/get/n")[0], 200)
        single.direct.cmd("ACL", "SETUSER", user, "resetpass", ">new")
        # Close bob's connections. His transaction would otherwise succeed on a spare one that is still logged in.
        if user == "bob":
            single.direct.cmd("CLIENT", "KILL", "USER", user)
            client = single.client(f"{user}:old")
        expect(client.post(*request)[0], 401)
    expect(single.direct.cmd("GET", "n"), None)


@only_azimuth
@needs(redis=(6, 2))
def clients_that_renew_their_token_go_on_and_leave_nothing_behind(stage: Any) -> None:
    redis = stage.redis()
    front, admin = stage.azimuth(redis), redis.connect()
    admin.cmd("ACL", "SETUSER", "app", ">0", *ALL)
    client, subscriber = logged_in(front.connect, "app", "0"), logged_in(front.connect, "app", "0")
    expect(client.cmd("SELECT", 3), "OK")
    subscriber.cmd("HELLO", 3)
    subscriber.raw("SUBSCRIBE", "news")
    rounds = 100 if stage.slow else 300
    for token in range(1, rounds + 1):
        admin.cmd("ACL", "SETUSER", "app", "resetpass", f">{token}")
        expect([each.cmd("AUTH", "app", token) for each in (client, subscriber)], ["OK", "OK"])
        expect(client.pipeline(["INCR", "n"], ["PUBLISH", "news", token]), [token, 1])
        expect(subscriber.push()[2], b"%d" % token)
    # Azimuth keeps the connections of up to 32 unused logins for a minute, three for each. The bound is those 96
    # connections plus a margin for the ones in use.
    wait_until(lambda: len(connections_of(redis, "app")) < 110, what="the connections of old tokens are closed")


@only_azimuth
def a_new_shard_with_slot_0_judges_no_login(stage: Any) -> None:
    cluster = RedisCluster.of(stage)
    site = Sharded(stage, cluster)
    expect(site.connect().cmd("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all"), "OK")
    added = cluster.add_shard()
    cluster.move(0, added).finish()
    newcomer, its_key = cluster.primaries[added], "k596"  # The key "k596" hashes to slot 0.
    newcomer.do("ACL", "SETUSER", "stranger", "on", "nopass", "~*", "+@all")
    late = Sharded(stage, cluster)  # this azimuth has never seen the cluster without the new shard
    for each in (site, late):
        client = each.connect("app", "app")
        expect_error(client.cmd("SET", its_key, 1), "NOPERM azimuth", newcomer.endpoint)
        expect(client.cmd("MSET", site.keys[1], 1, site.keys[2], 1), "OK")
        expect_error(client.cmd("AUTH", "stranger", "x"), "WRONGPASS")
    expect(newcomer.do("DBSIZE"), 0)
    newcomer.do("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all")
    expect(client.cmd("SET", its_key, 1), "OK")
    cluster.primaries[0].kill()
    for each in (site, late):
        wait_until(lambda: each.status()["shards"]["home"] == cluster.primaries[1].endpoint, 60, "the next is home")
        expect(each.connect("app", "app").cmd("GET", site.keys[1]), b"1")


def setting_at(servers: Sequence[Any], name: str) -> list[bytes]:
    return [reply[1] for reply in at_all(servers, "CONFIG", "GET", name)]


def wait_members(node: Any, *alive: bool) -> None:
    wait_until(lambda: [each["alive"] for each in node.status()["members"]] == list(alive), 60, "the servers are known")


@only_azimuth
def changes_reach_all_followed_servers(stage: Any) -> None:
    servers = primary, near, far = group(stage, 3)
    at_all(servers, "ACL", "SETUSER", "admin", "on", ">one", "~*", "+@all", "-info", "-role")
    node = Follower(stage, servers, near=[near])
    node.wait_primary(primary)
    wait_members(node, True, True, True)
    admin = logged_in(node.client, "admin", "one")
    expect([admin.cmd("SET", "k", "v"), admin.cmd("GET", "k")], ["OK", b"v"])
    expect(admin.cmd("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all"), "OK")
    app = logged_in(node.client, "app", "app")
    wait_until(lambda: app.cmd("STRLEN", "k") and info(near, "commandstats").get("cmdstat_strlen"), 60, "a near read")
    expect(admin.cmd("ACL", "SETUSER", "app", "-strlen"), "OK")
    expect_error(app.cmd("STRLEN", "k"), "NOPERM")
    expect_error(app.cmd("ACL", "SETUSER", "app", "+nonsense"), "ERR")

    expect(admin.cmd("ACL", "SETUSER", "admin", "resetpass", ">two"), "OK")
    expect([admin.cmd("CONFIG", "SET", *pair) for pair in (("hz", 11), ("replica-priority", 7))], ["OK", "OK"])
    expect([setting_at(servers, "hz"), setting_at(servers, "replica-priority")], [[b"11"] * 3, [b"7", b"100", b"100"]])

    admin = logged_in(node.client, "admin", "two")
    expect_error(admin.pipeline(["MULTI"], ["ACL", "DELUSER", "app"], ["EXEC"])[1], "ERR azimuth", "transaction")
    ask(far, "ACL", "SETUSER", "admin", "-config")
    expect_error(admin.cmd("CONFIG", "SET", "hz", 12), "UNCERTAIN azimuth", far.endpoint, "NOPERM")
    far.kill()
    wait_members(node, True, True, False)
    expect(admin.cmd("CONFIG", "SET", "hz", 13), "OK")
    expect_error(admin.cmd("ACL", "DELUSER", "app"), "UNCERTAIN azimuth", far.endpoint, "down")
    expect(at_all([primary, near], "ACL", "GETUSER", "app"), [None, None])


@only_azimuth
def a_followed_replica_that_returns_with_older_users_is_not_read(stage: Any) -> None:
    servers = primary, near = group(stage, 2, "--user", "app", "on", ">app", "~*", "+@all",
                                    "-flushall", "-flushdb", "-keys", "-debug", "-shutdown", "-save", "-sort")
    node = Follower(stage, servers, near=[near])
    node.wait_primary(primary)
    admin, app = node.session(), node.session("app", "app")
    reads_next_door(app, reason="read-region")
    expect([admin.cmd("ACL", "SETUSER", "app", "resetkeys", "~public"), admin.cmd("SET", "k", "private")], ["OK", "OK"])
    near.kill()
    near.restart()
    replicate(primary, near)
    wait_until(lambda: held(app.cmd("GET", "k") != b"private", "I9: it has read a key that the primary denies")
               or "rights_differ" in node.log(), what="the difference is logged")
    reads_next_door(admin, reason="read-region")
    expect_error(app.cmd("GET", "k"), "NOPERM")
    expect(admin.cmd("ACL", "SETUSER", "app", "resetkeys", "~public"), "OK")
    reads_next_door(app, "public", "read-region")


@only_azimuth
@harness.needs((7, 0))
def over_shards_a_replica_that_has_missed_a_deletion_is_a_problem(stage: Any) -> None:
    cluster = RedisCluster.of(stage, shards=1, replicas=1)
    shard = cluster.shards[0]
    for each in cluster.nodes:
        each.do("ACL", "SETUSER", "leaver", "on", ">secret")
    shard.primary.do("ACL", "DELUSER", "leaver")
    shard.replicas[0].do("CONFIG", "SET", "cluster-replica-no-failover", "no")
    wait_until(lambda: b"nofailover" not in next(
        line for line in shard.primary.ask("CLUSTER", "NODES").splitlines() if b"slave" in line), 60, "gossip")
    site = Sharded(stage, cluster)
    found = wait_until(lambda: [each for each in site.status().get("findings", []) if each["name"] == "replica_users"],
                       60, "the finding")
    expect([(each["level"], each["subject"]) for each in found], [("problem", shard.replicas[0].endpoint)])


@only_azimuth
def a_replica_that_does_not_show_its_users_is_logged(stage: Any) -> None:
    servers = primary, near = group(stage, 2)
    expect(ask(near, "ACL", "SETUSER", "default", "-acl"), "OK")
    node = Follower(stage, servers, near=[near])
    node.wait_primary(primary)
    client = node.session()
    wait_until(lambda: client.cmd("GET", "k") is None and "rights_not_compared" in node.log(), what="a warning")
    assert "NOPERM" in node.log()


@only_azimuth
def a_client_that_has_made_a_setting_learns_of_a_failover(stage: Any) -> None:
    primary, replica = group(stage, 2)
    sentinel = stage._keep(Sentinel())
    sentinel.watch(primary, [sentinel], 60000).start()
    node = Follower(stage, sentinels=[sentinel])
    node.wait_primary(primary)
    hook, other = node.session(), node.session()
    expect([hook.cmd("SET", "k", 1), hook.cmd("CONFIG", "SET", "notify-keyspace-events", "Ex")], ["OK", "OK"])
    replica.kill()
    replica.restart()
    replicate(primary, replica)
    sentinel.fail_over()
    node.wait_primary(replica)
    expect([hook.read_to_end(), other.cmd("PING")], [b"", "PONG"])


@only_azimuth
def over_shards_a_change_names_who_missed_it_and_a_new_shard_ends_its_client(stage: Any) -> None:
    cluster = RedisCluster.of(stage, shards=2, replicas=1)
    site = Sharded(stage, cluster)
    hook, replica = site.connect(), cluster.shards[1].replicas[0]
    expect_error(hook.cmd("CONFIG", "SET", "unixsocketperm", 700), "ERR azimuth", "one server")
    expect_error(hook.cmd("CONFIG", "SET", "requirepass", "new"), "ERR azimuth", "lock out")
    wait_until(lambda: hook.cmd("CONFIG", "SET", "hz", 11) == "OK" and setting_at(cluster.nodes, "hz") == [b"11"] * 4)
    cluster.move(0, cluster.add_shard()).finish()
    expect(hook.read_to_end(), b"")
    replica.kill()
    expect_error(site.connect().cmd("ACL", "SETUSER", "app"), "UNCERTAIN azimuth", replica.endpoint)


if __name__ == "__main__":
    harness.run(__doc__)
