"""Tests that a shard which stays dead affects only the commands for its own keys (invariant I14).

Azimuth queues (holds) the commands for an unavailable primary for up to cluster.hold_timeout_ms, the hold timeout. Once
a primary has been dead or refusing commands for that long, further commands for it must fail without waiting.
"""
# load: 40 s, 35 % of a core
# checks: release
import json
import subprocess
from typing import Any

import node_modules
from followed import Follower, ask, group
from harness import only_azimuth, only_plain, wait_until
from redis_cluster import RedisCluster
from resp import encode
from sharded import Sharded, expect, expect_error

HOLD_MS = 1500  # The hold timeout is short, because the tests wait for it to expire.
COUNT = "return redis.call('incr', KEYS[1])"


def resent(site: Any) -> str:
    """Returns the line of /metrics that counts the commands which azimuth has held and sent again."""
    return next(line for line in site.get("/metrics")[1].splitlines() if line.startswith("azimuth_commands_resent"))


def wait_past_hold(site: Any, client: Any, key: str) -> None:
    def fails_without_a_try() -> bool:
        before = resent(site)
        expect_error(client.cmd("INCR", key), "CLUSTERDOWN azimuth", "hold_timeout_ms", "did not run")
        return resent(site) == before
    wait_until(fails_without_a_try, 60, "a command that fails without being held")


@only_azimuth
def its_commands_fail_at_once_and_the_client_stays(stage: Any) -> None:
    site = Sharded(stage, hold_ms=HOLD_MS, workers=1)
    client, (good, _, lost) = site.connect(), site.keys
    site.cluster.primaries[2].kill()
    wait_past_hold(site, client, lost)
    before = resent(site)
    for each in client, site.connect(resp=3):
        first, healthy, split, _, _, transaction, size = each.pipeline(
            ["INCR", lost], ["SET", good, 1], ["MGET", good, lost], ["MULTI"], ["INCR", lost], ["EXEC"], ["DBSIZE"])
        expect(healthy, "OK")
        for reply in first, split, transaction, size:
            expect_error(reply, "CLUSTERDOWN azimuth", site.cluster.primaries[2].endpoint)
    name = client.cmd("SCRIPT", "LOAD", COUNT)
    expect(client.pipeline(["SCRIPT", "EXISTS", name], ["EVALSHA", name, 1, good]), [[1], 2])
    expect(resent(site), before)
    wait_until(lambda: "shard_down" in [each["name"] for each in site.status().get("findings", [])], 60, "a finding")
    cursor = 0
    # SCAN must return pages from the live shards, and fail only when it reaches the dead one.
    while isinstance(page := client.cmd("SCAN", cursor), list):
        cursor = page[0]
        assert cursor != b"0", "SCAN has ended without the dead shard"
    assert cursor != 0, page
    watcher = site.connect()
    watcher.send_raw(b"".join(map(encode, [["WATCH", lost], ["MULTI"], ["INCR", good], ["EXEC"]])))
    expect_error(watcher.read(), "CLUSTERDOWN azimuth")
    expect([watcher.read_to_end(), client.cmd("GET", good)], [b"", b"2"])
    # Azimuth disconnects these clients instead of sending an error. A job queue's worker would exit if BLPOP failed,
    # and a client with CLIENT REPLY OFF would never see the error.
    for commands in [["BLPOP", lost, 0]], [["BLPOP", lost, "empty", 0]], [["CLIENT", "REPLY", "OFF"], ["INCR", lost]]:
        other = site.connect()
        other.send_raw(b"".join(map(encode, commands)))
        expect(other.read_to_end(), b"")

    site.cluster.revive()
    wait_until(lambda: client.cmd("GET", lost) is None, 60, "the shard is back, and nothing has run")
    expect(client.cmd("EVALSHA", name, 1, lost), 1)


@only_azimuth
def a_frozen_shard_and_those_that_refuse_for_it_are_not_waited_for_anew(stage: Any) -> None:
    cluster = RedisCluster.of(stage)
    site = Sharded(stage, cluster, hold_ms=HOLD_MS, workers=1)
    client = site.connect()
    cluster.everywhere("CONFIG", "SET", "cluster-node-timeout", 1000)
    cluster.primaries[2].freeze()
    for node in cluster.primaries[:2]:
        wait_until(lambda: b"cluster_state:fail" in node.do("CLUSTER", "INFO"), 60, "the cluster is down")
    wait_past_hold(site, client, site.keys[2])
    before = resent(site)
    expect_error(client.cmd("GET", site.keys[1]), "CLUSTERDOWN azimuth", "The cluster is down")
    expect(resent(site), before)
    cluster.revive()
    wait_until(lambda: client.cmd("MGET", *site.keys) == [None] * 3, 60, "the cluster serves again")


@only_azimuth
def a_frozen_home_server_holds_no_publisher_until_the_cluster_gives_it_up(stage: Any) -> None:
    site = Sharded(stage, RedisCluster.of(stage), workers=1)
    client = site.connect(errors=True)
    expect(client.cmd("PUBLISH", "news", 1), 0)
    home, = (node for node in site.cluster.primaries if node.calls("publish"))
    home.freeze()
    expect_error(client.cmd("PUBLISH", "news", 2), "UNCERTAIN")
    expect(client.cmd("PUBLISH", "news", 3), 0)


@only_azimuth
@only_plain
def ioredis_gets_every_healthy_reply_on_one_connection(stage: Any) -> None:
    site, rounds = Sharded(stage, hold_ms=HOLD_MS, workers=1), 1500
    site.cluster.primaries[2].kill()
    done = subprocess.run(["node", "dead_shard.mjs", str(site.front.address[1]), site.keys[2], site.keys[1],
                           str(rounds)], capture_output=True, text=True, timeout=180,
                          cwd=node_modules.modules_directory(stage.options))
    assert done.returncode == 0, done.stderr[-3000:]
    expect(json.loads(done.stdout), [{"connects": 1, "refused": rounds, "answered": rounds}] * 2)


@only_azimuth
def a_followed_primary_that_keeps_refusing_writes_holds_up_no_read(stage: Any) -> None:
    primary, = servers = group(stage, 1)
    with Follower(stage, servers, hold_ms=HOLD_MS).client() as client:
        ask(primary, "CONFIG", "SET", "min-replicas-to-write", 1)
        expect_error(client.cmd("SET", "k", 1), "NOREPLICAS")

        def refused_once() -> bool:
            ask(primary, "CONFIG", "RESETSTAT")
            write, read = client.pipeline(["SET", "k", 1], ["GET", "k"])
            expect_error(write, "NOREPLICAS")
            return read is None and b"cmdstat_get:calls=1," in ask(primary, "INFO", "commandstats")
        wait_until(refused_once, 30, "a write that is not tried again")


if __name__ == "__main__":
    node_modules.run(__doc__)
