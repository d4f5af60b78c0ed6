#!/usr/bin/python3
"""Tests azimuth with a separate ACL user for each client.

The tests check how many Redis connections azimuth needs in each mode, that no client is delayed, and which error
clients get when Redis reaches `maxclients`.
"""
# load: 25 s, 20 % of a core
# checks: dev --only second_client
from collections.abc import Callable, Sequence
from typing import Any

import harness
from cluster import Cluster
from followed import Follower, ask, group, info
from harness import Stage, only_azimuth, wait_until
from resp import Client, Closed
from redis_cluster import RedisCluster
from sharded import Sharded, expect, expect_error

USERS = [f"pod{number}" for number in range(48)]
RIGHTS = ("on", ">pw", "~*", "+@all", "allchannels")


def add_users(admin: Client) -> None:
    expect(admin.pipeline(*(["ACL", "SETUSER", user, *RIGHTS] for user in USERS)), ["OK"] * len(USERS))


def logged_in(connect: Callable[[], Client], user: str) -> Client:
    client = connect()
    expect(client.cmd("AUTH", user, "pw"), "OK")
    return client


def connections_of_users(server: Any) -> int:
    return ask(server, "CLIENT", "LIST").count(b" user=pod")


def is_closed(client: Client) -> bool:
    try:
        return not client.silent(0.05) and client.read_to_end() == b""
    except (Closed, ConnectionError):
        return True


def take_one_connection_each(connect: Callable[[], Client], servers: Sequence[Any], keys: Sequence[str]) -> None:
    admin = connect()
    add_users(admin)
    clients = [logged_in(connect, user) for user in USERS]
    for number, client in enumerate(clients):
        if number % 2:
            expect(client.cmd("HELLO", 3)[b"proto"], 3)
        if number % 3 == 2:
            client.raw("SUBSCRIBE", "news")
            continue
        for key in keys:
            client.cmd("GET", key)
            expect(client.cmd("SET", key, "v"), "OK")
            expect(client.cmd("EVAL", "return redis.call('GET', KEYS[1])", 1, key), b"v")
            expect(client.pipeline(["MULTI"], ["SET", key, "v"], ["EXEC"])[2], ["OK"])
    wait_until(lambda: max(map(connections_of_users, servers)) <= 1.25 * len(USERS), 25, "one connection for each user")
    # Azimuth notices that a user was deleted when Redis closes that user's connections. By now each user has about one
    # connection left, and the closing of that one must be enough.
    expect(admin.cmd("ACL", "DELUSER", USERS[0], USERS[2]), 2)
    wait_until(lambda: is_closed(clients[2]), what="the deleted subscriber is disconnected")
    wait_until(lambda: is_closed(clients[0]), what="the deleted user is disconnected")
    expect(clients[4].cmd("GET", keys[0]), b"v")


@only_azimuth
@harness.needs(redis=(6, 2))
def before_one_redis(stage: Stage) -> None:
    redis = stage.redis()
    take_one_connection_each(stage.azimuth(redis, workers=2).connect, [redis], ["k"])


@only_azimuth
@harness.needs(redis=(6, 2))
def at_a_replicas_node(stage: Stage) -> None:
    with Cluster(stage, workers=2) as cluster:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        take_one_connection_each(node.client, [each.redis for each in cluster.nodes], ["k"])


@only_azimuth
@harness.needs(redis=(6, 2))
def in_a_followed_group(stage: Stage) -> None:
    servers = group(stage, 2)
    node = Follower(stage, servers, near=servers[1:])
    node.wait_primary(servers[0])
    take_one_connection_each(node.client, servers, ["k"])


@only_azimuth
@harness.needs(redis=(6, 2))
def over_shards(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.of(stage), workers=2)
    take_one_connection_each(site.connect, site.cluster.nodes, site.keys)


@only_azimuth
@harness.needs(redis=(6, 2))
def the_first_user_leaves_no_connection_behind_once_there_are_many(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis, workers=1)
    add_users(redis.connect())
    first, *others = [logged_in(front.connect, user) for user in USERS[:20]]
    first.close()
    wait_until(lambda: b" user=pod0 " not in ask(redis, "CLIENT", "LIST"), 25, "the connection is closed")
    expect(others[0].cmd("GET", "k"), None)


@only_azimuth
@harness.needs(redis=(6, 2))
def a_second_client_does_not_wait_behind_a_paused_write(stage: Stage) -> None:
    redis = stage.redis()
    front, direct = stage.azimuth(redis, workers=1), redis.connect()
    add_users(direct)
    first, *others = [logged_in(front.connect, user) for user in USERS]
    expect(first.cmd("GET", "k"), None)
    expect(direct.cmd("CLIENT", "PAUSE", 600_000, "WRITE"), "OK")
    first.send("SET", "k", "v")
    wait_until(lambda: info(redis, "clients")["blocked_clients"] == "1", what="the write is paused")
    expect(logged_in(front.connect, USERS[0]).cmd("GET", "k"), None)
    expect(direct.cmd("CLIENT", "UNPAUSE"), "OK")
    expect(first.read(), "OK")
    expect(others[0].cmd("GET", "k"), b"v")


def are_told_of_maxclients(connect: Callable[[], Client], redis: Any) -> None:
    """Checks that clients get Redis's own error when Redis has reached `maxclients`.

    Azimuth needs a new connection in two cases here: for an existing client's first write, and to find out whether a
    new client needs a password.
    """
    add_users(connect())
    client, direct = logged_in(connect, USERS[0]), redis.connect()
    expect(client.cmd("GET", "k"), None)
    expect(direct.cmd("CONFIG", "SET", "maxclients", 1), "OK")
    expect_error(client.cmd("SET", "k", "v"), "ERR max number of clients")
    wait_until(lambda: "ERR max number of clients" in str(connect().cmd("GET", "k")), what="a newcomer is told")
    expect(direct.cmd("CONFIG", "SET", "maxclients", 1000), "OK")
    wait_until(lambda: client.cmd("SET", "k", "v") == "OK", what="the client goes on")


@only_azimuth
@harness.needs(redis=(6, 2))
def maxclients_is_an_error_before_one_redis(stage: Stage) -> None:
    redis = stage.redis()
    are_told_of_maxclients(stage.azimuth(redis, workers=1, settings=["cluster.hold_timeout_ms=1000"]).connect, redis)


@only_azimuth
@harness.needs(redis=(6, 2))
def maxclients_is_an_error_at_a_client_node(stage: Stage) -> None:
    with Cluster(stage, members=1, sidecars=1) as cluster:
        redis = cluster.wait_whole().redis
        are_told_of_maxclients(cluster.by_id("s1").client, redis)


@only_azimuth
@harness.needs(redis=(6, 2))
def maxclients_is_an_error_at_a_shard(stage: Stage) -> None:
    site = Sharded(stage, RedisCluster.of(stage), workers=1, hold_ms=1000)
    add_users(site.connect())
    client = site.connect(USERS[0], "pw")
    site.cluster.everywhere("CONFIG", "SET", "maxclients", 1)
    expect_error(client.cmd("GET", site.keys[0]), "CLUSTERDOWN", "max number of clients")


if __name__ == "__main__":
    harness.run(__doc__)
