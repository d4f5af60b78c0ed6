"""Tests that the commands which azimuth prints for a Redis Cluster mend it. Each is run as printed, by a shell."""
# load: 30 s, 25 % of a core
# checks: release
import json
import re
import subprocess
from typing import Any

import harness
from harness import only_azimuth, only_plain, wait_until
from redis_cluster import RedisCluster
from sharded import Sharded, expect


def printed(stage: Any, site: Any, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([stage.binary, *words, "--addr", f"127.0.0.1:{site.front.admin_port}"],
                          capture_output=True, text=True, timeout=60, check=False)


def advised(stage: Any, site: Any, word: str, count: int = 1) -> list[str]:
    """Waits until `azimuth status` prints `count` commands with `word`, and returns them."""
    def commands() -> list[str]:
        found = re.findall(f"`(redis-cli [^`]*{word}[^`]*)`", printed(stage, site, "status").stdout)
        return found if len(found) == count else []
    return list(wait_until(commands, 60, f"advice with {word}"))


def run(command: str) -> None:
    done = subprocess.run(["sh", "-c", command], input="yes\n", capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 and not done.stdout.startswith("ERR"), done


def verdicts(stage: Any, site: Any) -> list[str]:
    """Returns the levels of what `doctor` says about zones. It must find no problem."""
    done = printed(stage, site, "doctor", "--json")
    assert done.returncode == 0, done
    return [each["level"] for each in json.loads(done.stdout) if each["name"] == "zone_loss"]


def wait_writes(site: Any, keys: list[str]) -> None:
    wait_until(lambda: all(site.connect().cmd("SET", key, 1) == "OK" for key in keys), 90, "writes")


@only_azimuth
@only_plain
def the_printed_steps_spread_a_cluster_over_its_zones(stage: Any) -> None:
    cluster = RedisCluster.of(stage, "--cluster-replica-no-failover", "no", replicas=1)
    cluster.add_shard()
    nodes = cluster.nodes
    stage._keep(cluster.shards.pop().primary)  # Sharded needs a key for each shard, and the spare has none.
    unzoned = Sharded(stage, cluster)
    expect([verdicts(stage, unzoned), unzoned.status().get("findings")], [["ok"], None])

    # Zone a has two primaries, the third shard is only in zone b, and zone c has a spare.
    entries = (f'{{address = "{node.endpoint}", zone = "{zone}"}}' for node, zone in zip(nodes, "abacbbc"))
    site = Sharded(stage, cluster, settings=[f"shards.nodes=[{', '.join(entries)}]"])
    (replicate,) = advised(stage, site, "REPLICATE")
    (failover,) = advised(stage, site, "FAILOVER")
    expect([site.status()["shards"]["placement"]["zones_at_risk"], verdicts(stage, site)], [["a", "b"], ["warning"]])
    expect(re.findall(r'zone_at_risk{zone="(.)",first_step="run `(.*)`"} 1', site.get("/metrics")[1]),
           [("a", replicate), ("b", replicate)])
    assert replicate in site.get("/live/now")[1]
    run(replicate)
    run(failover)
    wait_until(lambda: site.status()["shards"]["placement"]["state"] == "survives", 60, "a layout that survives")
    expect([verdicts(stage, site), site.status().get("findings")], [["ok"], None])


@only_azimuth
@only_plain
def the_printed_commands_bring_lost_shards_back(stage: Any) -> None:
    cluster = RedisCluster.of(stage, replicas=2)
    site = Sharded(stage, cluster, hold_ms=500)
    cluster.everywhere("CONFIG", "SET", "cluster-node-timeout", 2000)
    first, second, third = cluster.shards

    # Two of three primaries are lost, and the replica with the lower id has missed a write.
    behind, best = sorted(first.replicas, key=lambda node: node.id)
    behind.do("CONFIG", "SET", "masterauth", "wrong")
    behind.do("CONFIG", "SET", "masteruser", "nobody")
    behind.do("CLIENT", "KILL", "TYPE", "master")
    expect(first.primary.pipeline(["SET", site.keys[0], "last"], ["WAIT", 1, 0]), ["OK", 1])
    first.primary.kill()
    second.primary.kill()
    wait_until(lambda: f"-p {best.port} " in advised(stage, site, "TAKEOVER", 2)[0], 60, "the best replica is named")
    assert "two primaries" in printed(stage, site, "status").stdout
    for command in advised(stage, site, "TAKEOVER", 2):
        run(command)
    wait_until(lambda: site.connect().cmd("GET", site.keys[0]) == b"last", 60, "the last write")
    wait_writes(site, site.keys)

    # A majority is left, but these servers start no election by themselves.
    third.primary.kill()
    (force,) = advised(stage, site, "FORCE")
    run(force)
    wait_writes(site, site.keys)

    for node in third.nodes:
        node.kill()
    run(advised(stage, site, "--cluster fix")[0])
    wait_writes(site, site.keys)


if __name__ == "__main__":
    harness.run(__doc__)
