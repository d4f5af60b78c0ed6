"""Tests /readyz and `azimuth doctor` in front of servers whose failover azimuth does not manage.

A frozen server is silent, like one beyond a cut. A killed server refuses connections.
"""
# load: 28 s, 10 % of a core
# checks: release
import json
import os
import re
import subprocess
from collections.abc import Callable
from typing import Any

import harness
from followed import NAME, Follower, Sentinel, ServiceEndpoint, ask, group
from harness import Stage, only_azimuth, only_plain, wait_until
from redis_cluster import SLOTS, ClusterNode, RedisCluster
from sharded import Sharded, expect

Findings = list[dict[str, Any]]


class NodeWithFile(ClusterNode):
    """A server whose configuration file CONFIG REWRITE can write."""

    def argv(self) -> list[str]:
        path = os.path.join(self.dir, "redis.conf")
        with open(path, "a"):
            program, *options = super().argv()
        return [program, path, *options]


class ClusterWithFiles(RedisCluster):
    def new_node(self, shard: int, copy: int, host: str) -> ClusterNode:
        return NodeWithFile(self.options, self.password, host)


def served(site: Any) -> int:
    return int(site.status()["shards"]["slots_served"])


def stays_ready_until(site: Any, condition: Callable[[], bool], what: str) -> None:
    def step() -> bool:
        is_over = condition()
        expect(site.get("/readyz"), (200, "ready\n"))
        return is_over
    wait_until(step, 60, what)


def doctor(stage: Stage, *arguments: str) -> str:
    """Returns the output of `azimuth doctor`, which must exit with 0."""
    done = subprocess.run([stage.binary, "doctor", *arguments], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done
    return done.stdout


def findings_at(stage: Stage, url: str) -> Findings:
    return list(json.loads(doctor(stage, "--json", "--redis", url)))


def servers_with(findings: Findings, name: str, level: str) -> set[str]:
    return {each["subject"] for each in findings if (each["name"], each["level"]) == (name, level)}


@only_azimuth
def a_node_in_the_minority_is_not_ready_but_one_before_a_dead_cluster_is(stage: Stage) -> None:
    cluster = RedisCluster.of(stage)
    site, far = Sharded(stage, cluster, workers=1), cluster.primaries[:2]
    cluster.everywhere("CONFIG", "SET", "cluster-node-timeout", 1000)
    for node in far:
        node.freeze()
    wait_until(lambda: "cannot reach 2 of 3 primaries" in site.get("/readyz")[1], 60, "the reason")
    expect([site.get(path)[0] for path in ("/readyz", "/readyz/reads", "/healthz")], [503, 503, 200])
    assert "azimuth_shards_slots_served 0\n" in site.get("/metrics")[1]
    cluster.revive()
    wait_until(lambda: served(site) == SLOTS, 60, "all slots are served again")
    for node in far:
        node.kill()
    stays_ready_until(site, lambda: served(site) == 0, "the last primary gives up")


@only_azimuth
def the_failover_of_an_only_shard_leaves_the_node_ready(stage: Stage) -> None:
    cluster = RedisCluster.of(stage, shards=1, replicas=2)
    site = Sharded(stage, cluster, workers=1)
    wait_until(lambda: not site.status().get("starting"), 60, "the start is over")
    cluster.primaries[0].freeze()
    stays_ready_until(site, lambda: served(site) == 0 and site.status()["redis"]["status"] != "up", "the loss is seen")
    cluster.shards[0].replicas[0].do("CLUSTER", "FAILOVER", "TAKEOVER")
    stays_ready_until(site, lambda: served(site) == SLOTS, "the new primary serves")


@only_azimuth
def a_follower_is_not_ready_while_it_reaches_only_a_replica(stage: Stage) -> None:
    servers = group(stage, 2)
    node = Follower(stage, servers)
    node.wait_ready()
    servers[0].freeze()
    node.wait_not_ready(servers[0].endpoint)
    servers[0].thaw()
    node.wait_ready()


@only_azimuth
@only_plain
def doctor_finds_every_server_and_its_advice_keeps_the_data(stage: Stage) -> None:
    cluster = ClusterWithFiles.of(stage, shards=1, replicas=2, password="sesame")
    primary, frozen, dead = cluster.nodes
    everybody = {each.endpoint for each in cluster.nodes}
    url = f"cluster://:sesame@{primary.endpoint}"
    found = findings_at(stage, url)
    expect(servers_with(found, "persistence", "warning"), everybody)
    assert servers_with(found, "min_replicas", "ok")
    assert not servers_with(found, "quorum_pause", "warning")
    on_quorum = "--set", "listen.0.address=127.0.0.1:1", "--set", "listen.0.durability=quorum"
    assert "writes for about 180 s" in doctor(stage, "--redis", url, *on_quorum)
    expect(doctor(stage, "--redis", url).count("appendonly yes"), 1)

    primary.do("SET", "kept", 1)
    advice = next(each["advice"] for each in found if each["name"] == "persistence")
    turn_on, keep = (command.split() for command in re.findall("`(.*?)`", advice))
    for node in cluster.nodes:
        node.do(*turn_on)
        wait_until(lambda: all(node.info("persistence")[name] == "0" for name in re.findall(r"(\w+):0", advice)))
        node.do(*keep)
    primary.kill()
    cluster.revive()
    expect(primary.do("GET", "kept"), b"1")
    expect(servers_with(findings_at(stage, url), "persistence", "ok"), everybody)

    frozen.freeze()
    dead.kill()
    found = findings_at(stage, url)
    expect(servers_with(found, "redis_down", "warning"), {frozen.endpoint, dead.endpoint})


@only_azimuth
@only_plain
def doctor_warns_of_the_servers_of_a_sentinel_but_not_of_a_managed_one(stage: Stage) -> None:
    servers = group(stage, 2)
    ask(servers[0], "CONFIG", "SET", "save", "3600 1")
    sentinel = stage._keep(Sentinel()).watch(servers[0], [], 60_000).start()
    wait_until(lambda: ask(sentinel, "SENTINEL", "REPLICAS", NAME), 60, "Sentinel knows the replica")
    found = findings_at(stage, f"sentinel://{sentinel.endpoint}/{NAME}")
    expect(servers_with(found, "persistence", "warning"), {each.endpoint for each in servers})
    managed = ServiceEndpoint(stage, servers[0], unknown=b"config")
    found = json.loads(doctor(stage, "--json", "--set", 'listen.0.address="127.0.0.1:6380"',
                              "--set", f'follow.nodes=["{managed.endpoint}"]'))
    expect(servers_with(found, "persistence", "ok"), {managed.endpoint})


if __name__ == "__main__":
    harness.run(__doc__)
