"""Tests what azimuth's clients see when a Redis Cluster is set up oddly or wrongly, or its nodes send false replies.

While no primary is available, azimuth queues (holds) commands for up to the hold timeout, cluster.hold_timeout_ms.
"""
# checks: dev
import contextlib

import harness
from harness import needs, only_azimuth, only_plain, wait_until
from node import get_page
from redis_cluster import RedisCluster, slot_of
from resp import Closed
from sharded import Sharded, SimulatedCluster, expect, expect_error, seeds


def expect_failure(site, *command):
    """Checks that the command ends in a disconnect, or in an error other than a redirect."""
    with contextlib.suppress(Closed, ConnectionError):
        reply = site.connect(errors=True).cmd(*command)
        expect_error(reply, ("ERR", "CLUSTERDOWN", "TRYAGAIN", "UNCERTAIN"))


def wait_served(site, keys):
    """Retries an MGET of `keys` until it succeeds. The short hold timeout of these tests may expire on
    a busy machine."""
    def served():
        with contextlib.suppress(Closed, ConnectionError):
            return site.connect().cmd("MGET", *keys) == [None] * len(keys)
    wait_until(served, 60, f"{keys} are served")


@only_azimuth
@only_plain
def nodes_of_two_clusters_and_a_single_redis_are_named(stage):
    two = [RedisCluster.shared().nodes[0], RedisCluster.shared(shards=1).nodes[0]]
    for nodes, why in ((two, "different clusters"), ([stage.redis()], "single Redis")):
        # The hold timeout is short, because the test waits for it to expire.
        front = stage.azimuth(seeds(*nodes), admin=True, settings=["cluster.hold_timeout_ms=100"])
        wait_until(lambda: why in get_page(front.admin_port, "/readyz")[1], what=why)
        assert all(node.endpoint in get_page(front.admin_port, "/readyz")[1] for node in nodes)
        with contextlib.suppress(Closed, ConnectionError):
            expect_error(front.connect().cmd("SET", "b", 1), "CLUSTERDOWN")
        assert all(node.connect().cmd("DBSIZE") == 0 for node in nodes)


@only_azimuth
@only_plain
def one_live_node_in_the_list_is_enough(stage):
    cluster = RedisCluster.shared()
    front = stage.azimuth(seeds(stage.redis(start=False), cluster.nodes[2]))
    expect(front.connect().cmd("MGET", *cluster.keys()), [None] * 3)


@only_azimuth
def i6_a_script_that_returns_a_refusal_has_run(stage):
    site = Sharded(stage)
    client, key = site.connect(), site.keys[0]
    here, there = (node.address for node in site.cluster.primaries[:2])
    errors = [f"{kind} {slot_of(key)} {host}:{port}" for kind in ("MOVED", "ASK") for host, port in (here, there)]
    errors += ["TRYAGAIN Multiple keys request during rehashing of slot", "CLUSTERDOWN The cluster is down"]
    script = "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])"
    sha = client.cmd("SCRIPT", "LOAD", script)
    for error in errors:
        expect(client.pipeline(["EVAL", script, 1, key, error], ["EVALSHA", sha, 1, key, error]), [error, error])
    expect(int(client.cmd("GET", key)), 2 * len(errors))


@only_azimuth
@needs(redis=(7, 0))
def addresses_may_be_names_or_missing(stage):
    cluster = RedisCluster.shared("--cluster-announce-hostname", "localhost", shards=2)
    for kind in ("hostname", "unknown-endpoint"):
        cluster.everywhere("CONFIG", "SET", "cluster-preferred-endpoint-type", kind)
        site = Sharded(stage, cluster)
        client = site.connect()
        expect(client.cmd("MSET", "a", 1, "b", 1), "OK")
        move = site.move("a").carry("a")
        expect(client.cmd("INCR", "a"), 2)
        move.finish()
        expect(client.cmd("MGET", "a", "b"), [b"2", b"1"])


@contextlib.contextmanager
def unserved(cluster, key, full_coverage):
    owner, slot = cluster.shard_of(key).primary, slot_of(key)
    cluster.everywhere("CONFIG", "SET", "cluster-require-full-coverage", full_coverage)
    for node in (owner, *cluster.nodes):
        node.ask("CLUSTER", "DELSLOTS", slot)
    try:
        yield
    finally:
        owner.do("CLUSTER", "ADDSLOTS", slot)
        cluster.wait_whole()


@only_azimuth
def a_slot_that_nobody_serves_fails_alone_unless_the_cluster_needs_all(stage):
    cluster = RedisCluster.shared()
    site = Sharded(stage, cluster, hold_ms=2000)
    a, orphan, c = site.keys
    with unserved(cluster, orphan, full_coverage="no"):
        for each in (site, Sharded(stage, cluster, hold_ms=2000)):
            wait_served(each, [a, c])
            for reply in each.connect(errors=True).pipeline(["SET", orphan, 1], ["MGET", a, orphan]):
                expect_error(reply, "CLUSTERDOWN", f"slot {slot_of(orphan)}")
    with unserved(cluster, orphan, full_coverage="yes"):
        client = site.connect(errors=True)
        wait_until(lambda: "cluster-require-full-coverage" in str(client.cmd("GET", c)), what="the cause is named")
    wait_served(site, site.keys)


@only_azimuth
@only_plain
def redirects_that_lead_nowhere_come_to_an_end(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster, hold_ms=300)
    _, liar, other = cluster.nodes
    key, nobody = site.keys[1], stage.redis(start=False)
    for kind, to in (("MOVED", liar), ("MOVED", other), ("ASK", other), ("MOVED", nobody), ("ASK", nobody)):
        liar.lies[b"INCR"] = f"-{kind} {slot_of(key)} {to.endpoint}\r\n".encode()
        other.lies[b"INCR"] = f"-MOVED {slot_of(key)} {liar.endpoint}\r\n".encode()
        expect_failure(site, "INCR", key)
        wait_served(site, site.keys)


@only_azimuth
@only_plain
def a_node_that_claims_the_slots_of_others_is_corrected_by_redirects(stage):
    cluster = SimulatedCluster(stage, 3)
    key, (liar, _, owner) = cluster.keys()[2], cluster.nodes
    cluster.ranges = [(first, last, node) for (first, last, _), node in zip(cluster.ranges, reversed(cluster.nodes))]
    liar.lies[b"INCR"] = f"-MOVED {slot_of(key)} {owner.endpoint}\r\n".encode()
    client = Sharded(stage, cluster).connect()
    expect([client.cmd("INCR", key) for _ in range(50)], list(range(1, 51)))


@only_azimuth
@only_plain
def i7_a_reply_of_the_wrong_length_or_type_fails_only_its_command(stage):
    cluster = SimulatedCluster(stage, 3)
    site = Sharded(stage, cluster, hold_ms=300)
    for command in (["MGET", *site.keys], ["EXISTS", *site.keys], ["DBSIZE"], ["SCRIPT", "EXISTS", "0" * 40]):
        for lie in (b"*0\r\n", b"*2\r\n:1\r\n:1\r\n", b"+OK\r\n", b"HTTP/1.1 400\r\n", None):
            cluster.nodes[1].lies = {command[0].encode(): lie, b"GET": lie}
            expect_failure(site, *command)
            cluster.nodes[1].lies = {}
            wait_served(site, site.keys)
    for lie in (b"*0\r\n", b":1\r\n", b"*2\r\n$1\r\nx\r\n*0\r\n"):
        cluster.nodes[0].lies = {b"SCAN": lie}
        expect_failure(site, "SCAN", 0)


@only_azimuth
@only_plain
def a_read_that_stalls_its_server_is_repeated_once(stage: harness.Stage):
    cluster = SimulatedCluster(stage, 2)
    site = Sharded(stage, cluster)
    for node in cluster.nodes:
        node.stalls_at = b"HGETALL"
    expect_error(site.connect(errors=True).cmd("HGETALL", site.keys[1]), "UNCERTAIN")
    expect(sum(node.stalls for node in cluster.nodes), 2)


if __name__ == "__main__":
    harness.run(__doc__)
