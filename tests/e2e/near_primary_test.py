"""Tests that a primary in azimuth's zone checks logins and answers a library's first commands.

That server is the near primary. The home server, here the first primary, answers the other commands without keys.
"""
# load: 13 s, 10 % of a core
import harness
from harness import only_azimuth, wait_until
from redis_cluster import RedisCluster, fields
from sharded import Sharded, add_user, expect, expect_error, hears


def wait_near(site, server):
    """Waits until `server` is the near primary, or until there is none if `server` is None."""
    wait_until(lambda: site.status()["shards"]["near"] == (server.endpoint if server else ""), 60, "the near primary")


def beside_second_primary(stage, cluster):
    site = Sharded(stage, cluster, near=[cluster.primaries[1]], workers=1)
    wait_near(site, cluster.primaries[1])
    return site


def port_in(info):
    return int(fields(info)["tcp_port"])


@only_azimuth
def only_a_handshake_goes_to_the_near_primary(stage):
    cluster = RedisCluster.shared(replicas=1)
    home, near = cluster.primaries[:2]
    elsewhere = Sharded(stage, cluster)
    login = add_user(elsewhere, "app", "allchannels")
    site = beside_second_primary(stage, cluster)
    subscriber = elsewhere.connect()
    subscriber.cmd("SUBSCRIBE", "news")
    first = site.connect(*login)
    hears(subscriber, lambda: first.cmd("PUBLISH", "news", "x"))
    cluster.everywhere("CONFIG", "RESETSTAT")
    for _ in range(20):
        client = site.connect(*login, resp=3)
        expect(client.pipeline(["CLIENT", "SETNAME", "n"], ["SELECT", 0], ["PING"], ["ECHO", "e"]),
               ["OK", "OK", "PONG", b"e"])
    expect([(each.calls("select"), each.calls("echo")) for each in (home, near)], [(0, 0), (20, 20)])
    for command in ("auth", "hello", "ping"):  # Azimuth sends a few of these on its own.
        assert near.calls(command) >= 20 > home.calls(command), command

    replies = first.pipeline(["CONFIG", "GET", "port"], ["INFO"], ["INFO", "all"], ["INFO", "server"])
    expect([int(replies[0][1]), *map(port_in, replies[1:])], [home.port, near.port, home.port, near.port])
    expect(fields(replies[1])["cluster_enabled"], "0")
    expect(port_in(first.cmd("EVAL", "return redis.call('INFO', 'server')", 0)), home.port)
    expect(first.cmd("PUBLISH", "news", "x"), 1)
    expect(site.status()["primary"], home.endpoint)


@only_azimuth
def the_home_servers_users_count(stage):
    cluster = RedisCluster.shared(replicas=1)
    home, near = cluster.primaries[:2]
    site = beside_second_primary(stage, cluster)
    admin, stayer = site.connect(), site.connect(*add_user(site, "app"))
    expect([stayer.cmd("CLIENT", "SETNAME", "stayer"), stayer.cmd("WATCH", site.keys[1])], ["OK", "OK"])
    for change in (["SETUSER", "gone", "off"], ["SETUSER", "gone", "resetpass", ">new"], ["DELUSER", "gone"]):
        login = add_user(site, "gone")
        site.connect(*login)
        admin.cmd("ACL", *change)
        expect_error(site.connect().cmd("AUTH", *login), "WRONGPASS")

    wait_near(site, near)
    home.do("ACL", "SETUSER", "early", "on", ">secret", "+@all")
    expect(site.connect("early", "secret").cmd("PING"), "PONG")
    wait_near(site, None)
    home.do("ACL", "DELUSER", "early")
    wait_near(site, near)

    near.do("ACL", "SETUSER", "stranger", "on", "nopass", "+@all")
    wait_until(lambda: port_in(stayer.cmd("INFO")) == home.port, 60, "the near primary is avoided")
    expect_error(site.connect().cmd("AUTH", "stranger", "x"), "WRONGPASS")
    assert b"has other users than" in site.front.log()
    near.do("ACL", "DELUSER", "stranger")
    wait_until(lambda: port_in(stayer.cmd("INFO")) == near.port, 60, "the near primary is used again")
    expect(stayer.pipeline(["CLIENT", "GETNAME"], ["MULTI"], ["INCR", site.keys[1]], ["EXEC"]),
           [b"stayer", "OK", "QUEUED", [1]])


@only_azimuth
def a_new_connection_needs_only_one_of_the_two_servers(stage):
    cluster = RedisCluster.of(stage, password="sesame")
    home, second, near = cluster.primaries
    # With this timeout azimuth keeps its frozen home server, so a command that went there would fail.
    settings = ['redis.password="sesame"', "redis.connect_timeout_ms=60000"]
    site = Sharded(stage, cluster, near=[near], settings=settings, workers=1)
    wait_near(site, near)
    home.freeze()
    client = site.connect("sesame", resp=3)
    expect(client.pipeline(["CLIENT", "SETNAME", "n"], ["PING"], ["INCR", site.keys[2]]), ["OK", "PONG", 1])
    expect(port_in(client.cmd("INFO", "server")), near.port)
    late = Sharded(stage, cluster, near=[near], settings=settings[:1], workers=1)
    wait_near(late, near)
    expect(late.status()["primary"], second.endpoint)
    # By now the home server's last word on whether clients need a password has expired.
    expect(site.connect("sesame").cmd("PING"), "PONG")
    expect(site.status()["primary"], home.endpoint)
    home.thaw()
    near.freeze()
    expect(client.cmd("PING"), "PONG")
    expect(site.connect("sesame").cmd("INCR", site.keys[0]), 1)


@only_azimuth
def logins_stay_at_the_home_server_if_users_cannot_be_listed(stage):
    cluster = RedisCluster.shared(replicas=1)
    cluster.everywhere("ACL", "SETUSER", "own", "on", ">pw", *"+cluster +info +role +ping +command".split())
    login = ['redis.username="own"', 'redis.password="pw"']
    site = Sharded(stage, cluster, near=[cluster.primaries[1]], settings=login)
    wait_until(lambda: b"may not run ACL LIST" in site.front.log(), 60, "the refusal is logged")
    expect(port_in(site.connect().cmd("INFO")), cluster.primaries[0].port)
    expect(site.status()["shards"]["troubles"], {})


if __name__ == "__main__":
    harness.run(__doc__)
