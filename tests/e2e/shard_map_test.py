"""Tests what azimuth knows and reports about a Redis Cluster.

This covers the slot map, the status pages, the server mode that clients see, and the choice of the home server, which
is the primary that checks logins and answers commands without keys.
"""
# load: 30 s, 35 % of a core
# checks: release
# checks: tsan --only every_view the_map_follows
import random
import subprocess

import redis.cluster

import node_modules
from harness import needs, only_azimuth, only_plain, server_has, wait_until
from node import get_page
from redis_cluster import SLOTS, RedisCluster, fields, slot_of
from sharded import Sharded, expect, expect_error

CLUSTER_MODE = ["listen.0.cluster_mode=true"]


def shards(site):
    return site.status()["shards"]


def servers(site):
    return {each["id"]: each for shard in shards(site)["list"] for each in [shard["primary"], *shard["replicas"]]}


def wait_map(site):
    """Waits until azimuth's slot map shows the actual primary and replicas of every slot."""
    def seen():
        return {slot: (shard["primary"]["id"], {each["id"] for each in shard["replicas"]})
                for shard in shards(site)["list"] for first, last in shard["slots"] for slot in range(first, last + 1)}
    real = [(shard.primary.id, {each.id for each in shard.replicas}) for shard in site.cluster.shards]
    wait_until(lambda: seen() == {slot: real[owner] for slot, owner in enumerate(site.cluster.owners)}, 60, "the map")


def wait_page(front, path, text):
    wait_until(lambda: text in get_page(front.admin_port, path)[1], 60, f"{text} in {path}")


@only_azimuth
def route_names_the_slot_that_redis_names(stage):
    site = Sharded(stage)
    client, rng = site.connect(resp=3), random.Random(stage.options.seed)
    keys = [bytes(rng.choices(b"{}ab\0\xff", k=rng.randrange(14))) for _ in range(300)]
    slots = site.cluster.nodes[0].pipeline(*(["CLUSTER", "KEYSLOT", key] for key in keys))
    for key, slot in zip(keys, slots):
        route = client.cmd("AZIMUTH", "ROUTE", "XREAD", *["COUNT", 1] * 8, "STREAMS", key, 0)
        expect((route[b"slot"], route[b"shard"]), (slot, site.cluster.owners[slot]))
    expect(client.cmd("AZIMUTH", "ROUTE", "INCR", site.keys[2])[b"node"].decode(), site.cluster.primaries[2].endpoint)
    expect(client.cmd("AZIMUTH", "ROUTE", "TIME")[b"slot"], -1)


@only_azimuth
def every_view_shows_the_shards(stage):
    site = Sharded(stage)
    wait_map(site)
    client, last = site.connect(), site.cluster.primaries[2]
    client.pipeline(*[["INCR", site.keys[2]]] * 5)
    wait_until(lambda: servers(site)[last.id]["requests"] >= 5, what="requests are counted")
    wait_page(site.front, "/metrics", f'azimuth_shard_requests_total{{shard="2",server="{last.endpoint}"}}')
    wait_page(site.front, "/metrics", f"azimuth_shards_slots_served {SLOTS}\n")
    views = [site.get("/tables")[1], repr(client.cmd("AZIMUTH", "MEMBERS"))]
    for command in ("status", "top"):
        argv = [stage.options.azimuth, command, "--addr", f"127.0.0.1:{site.front.admin_port}"]
        views.append(subprocess.check_output(argv, text=True, timeout=60))
    for view in views:
        assert all(node.endpoint in view for node in site.cluster.nodes), view
    assert "proxy of a Redis Cluster" in views[2], views[2]


@only_azimuth
def clients_see_a_single_redis(stage):
    client, single = Sharded(stage).connect(), stage.redis().connect()
    for section in ([], ["server"], ["cluster"]):
        got, wanted = (fields(each.cmd("INFO", *section)) for each in (client, single))
        for name in ("redis_mode", "server_mode", "cluster_enabled"):
            expect(got.get(name), wanted.get(name))
    commands = [["PING"], ["READONLY"], ["ASKING"], ["CLUSTER", "SLOTS"], ["CLUSTER", "INFO"], ["CLUSTER"],
                ["CLUSTER", "KEYSLOT", "a"], ["CLUSTER", "GETKEYSINSLOT", 0, 1], ["GET", "a"]]
    commands += [["READWRITE"], ["CLUSTER", "SHARDS"], ["CLUSTER", "nonsense"]] * server_has((7, 0))
    commands += [["CLUSTERSCAN", 0]] * server_has(None, (9, 1))
    wanted = single.pipeline(*commands)
    wait_until(lambda: client.cmd("READONLY") == wanted[1], what="azimuth has read the server's commands")
    expect(client.pipeline(*commands), wanted)
    expect(client.cmd("HELLO", 3)[b"mode"], b"standalone")


@only_azimuth
@only_plain
def cluster_clients_see_a_cluster_of_one_node(stage):
    for front in (Sharded(stage, settings=CLUSTER_MODE).front, stage.azimuth(stage.redis(), settings=CLUSTER_MODE)):
        host, port = front.address
        library = redis.cluster.RedisCluster(host, port, read_from_replicas=True)
        expect([library.incr(key) for key in "abc"], [1] * 3)
        expect(list(library.cluster_nodes()), [f"{host}:{port}"])
        subprocess.run(["node", "cluster_mode.mjs", str(port)], check=True, timeout=120,
                       cwd=node_modules.modules_directory(stage.options))
        php = (f"$c = new RedisCluster(null, ['{host}:{port}'], 60, 60);"
               "foreach (['a', 'b', 'c'] as $key) $c->incr($key);")
        subprocess.run(["php", "-r", php], check=True, timeout=120)
        expect(front.connect().pipeline(["MGET", *"abc"], ["READONLY"], ["CLUSTER", "KEYSLOT", "a"]),
               [[b"6"] * 3, "OK", slot_of("a")])


@only_azimuth
def cluster_mode_respects_rights_and_the_advertised_address(stage):
    site = Sharded(stage, settings=[*CLUSTER_MODE, 'listen.0.advertise="localhost:7"'])
    site.cluster.everywhere("ACL", "SETUSER", "plain", "on", ">pw", "+@all", "-cluster")
    expect_error(site.connect("plain", "pw").cmd("CLUSTER", "SLOTS"), "NOPERM")
    client = site.connect()
    expect(client.cmd("CLUSTER", "SLOTS"), [[0, SLOTS - 1, [b"localhost", 7, client.cmd("CLUSTER", "MYID"), []]]])
    expect(client.cmd("HELLO", 3)[b"mode"], b"cluster")
    if server_has((7, 0)):
        expect(client.cmd("CLUSTER", "SHARDS")[0][b"nodes"][0][b"endpoint"], b"localhost")


@only_azimuth
@needs(redis=None, valkey=(8, 1))
def valkey_reports_its_zones(stage):
    cluster = RedisCluster.shared(replicas=1)
    for node in cluster.nodes:
        node.do("CONFIG", "SET", "availability-zone", f"z-{node.id}")
    site = Sharded(stage, cluster)
    wait_until(lambda: all(each["zone"] == f"z-{name}" for name, each in servers(site).items()), 60, "all zones")


@only_azimuth
def a_plain_address_of_a_cluster_node_gets_a_hint(stage):
    node = RedisCluster.shared(replicas=1).nodes[0]
    front = stage.azimuth(node, admin=True)
    wait_page(front, "/status", f"cluster://{node.endpoint}")
    wait_until(lambda: b"redis_is_cluster_node" in front.log(), what="the hint is logged")


@only_azimuth
def a_login_that_falls_short_is_named(stage):
    cluster = RedisCluster.of(stage, shards=1, password="sesame")
    cluster.everywhere("ACL", "SETUSER", "azimuth", "on", ">pw")
    user = 'redis.username="azimuth"'
    for settings, why in (([], "needs a login"), ([user, 'redis.password="no"'], "refuses redis.username"),
                          ([user, 'redis.password="pw"'], "NOPERM")):
        front = stage.azimuth(cluster, admin=True, settings=settings)
        wait_page(front, "/readyz", why)
    cluster.everywhere("ACL", "SETUSER", "azimuth", *"+cluster|nodes +cluster|slots +info +role +ping +command".split())
    wait_until(lambda: get_page(front.admin_port, "/readyz")[0] == 200, 60, "the documented rights suffice")
    expect(front.connect().pipeline(["AUTH", "sesame"], ["INCR", "a"]), ["OK", 1])
    cluster.everywhere("CLUSTER", "DELSLOTS", 7, 8)
    wait_page(front, "/status", "no server has the slots 7-8")


@only_azimuth
def the_map_follows_a_new_shard_and_the_death_of_the_only_seed(stage):
    cluster = RedisCluster.of(stage, replicas=1)
    site = Sharded(stage, cluster)
    added = cluster.add_shard()
    wait_until(lambda: cluster.primaries[added].id in servers(site), 60, "a primary without slots")
    cluster.move(SLOTS - 2, added).finish()
    wait_map(site)
    home, second = cluster.primaries[:2]
    wait_until(lambda: shards(site)["home"] == home.endpoint, 60, "the first primary is home")
    home.kill()
    wait_until(lambda: shards(site)["home"] == second.endpoint and site.status()["ready"], 60, "the next is home")
    expect(site.connect(resp=3).cmd("INCR", site.keys[1]), 1)
    assert all(word in site.status()["why"] for word in (home.endpoint, "cluster-require-full-coverage"))
    cluster.fail_over(0, "takeover")
    wait_map(site)
    wait_until(lambda: b"shards_failover" in site.front.log(), what="the failover is logged")


if __name__ == "__main__":
    node_modules.run(__doc__, node_modules.add_options)
