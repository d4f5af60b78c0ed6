"""Tests that `azimuth doctor` warns when a stray `strong` read would make the cluster wait after a power cut, and that
its advice ends the wait."""
# load: 75 s, 10 % of a core
import contextlib
import json
from pathlib import Path

from disks import AOF, boot, cut_power, owning_cluster, save, wait_appending, wait_written

import harness
from cluster import Cluster, ClusterNode
from cluster_config import change, command_line
from harness import Stage, only_azimuth, wait_until


def outlook(node: ClusterNode) -> str:
    """Returns doctor's finding as "LEVEL TEXT: ADVICE", or "" if it has none."""
    findings = json.loads(command_line(node, "doctor", "--json", "--config", node.file).stdout)
    return "".join("{level} {text}: {advice}".format(**each) for each in findings if each["name"] == "power_cut")


def wait_outlook(nodes: list[ClusterNode], level: str, words: str) -> None:
    for node in nodes:
        wait_until(lambda: (said := outlook(node)).startswith(level) and words in said, 60, f"{node.id} says {words}")


def read_strongly(node: ClusterNode) -> None:
    with node.client() as client:
        assert client.pipeline(["AZIMUTH", "CONSISTENCY", "strong"], ["GET", "k"])[0] == "OK"


def switch_over(cluster: Cluster) -> ClusterNode:
    old = cluster.wait_whole()
    cluster.switch_over(old)
    cluster.wait_primary(but=old)
    return cluster.wait_whole()


def lose_a_replica_in_a_power_cut(cluster: Cluster) -> None:
    primary = cluster.wait_whole()
    replica = next(node for node in cluster.nodes if node is not primary)
    wait_written(cluster.nodes)
    cut_power(cluster.nodes)
    boot([primary, replica])


@only_azimuth
def the_advice_ends_the_wait_that_a_stray_read_has_caused(stage: Stage) -> None:
    with contextlib.ExitStack() as stack:
        snapshots = stack.enter_context(Cluster(stage, redis=("--save", "3600 1")))
        aof = stack.enter_context(Cluster(stage, redis=AOF))
        cache = stack.enter_context(owning_cluster(stage, options=("--save", "")))
        regular = stack.enter_context(Cluster(stage, members=2, witnesses=1, sidecars=1, redis=AOF))
        *voters, sidecar = regular.nodes
        advice = {snapshots: "next snapshots", aof: "for 30 seconds", cache: "append-only file, and then run"}
        for cluster, words in advice.items():
            cluster.write(cluster.wait_whole(), "k", "kept")
            wait_outlook(cluster.nodes[:1], "ok", "would go on by itself")
            read_strongly(cluster.nodes[0])
            wait_outlook(cluster.nodes, "warning", words)
        assert "power_cut" not in str(aof.nodes[0].status().get("findings"))

        # Clients count as regular after 30 seconds. So the other clusters have then gone that long without a request.
        regular.wait_whole()
        with sidecar.client() as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            wait_until(lambda: client.cmd("SET", "k", 1) == "OK" and
                       "clients use" in str(voters[0].status()["cluster"].get("power_cut")), 90, "regular clients")
        wait_outlook(voters, "ok", "would wait for you: clients use")
        assert outlook(sidecar) == ""
        voters[-1].kill()
        wait_outlook(voters[:1], "ok", "not known")

        change(cache.nodes[0], "CONFIG SET appendonly yes")
        wait_appending(cache.nodes)
        wait_until(lambda: outlook(cache.nodes[0]) == "", 60, "no promise while a restart would lose the AOF")
        change(cache.nodes[0], "CONFIG REWRITE")
        wait_until(lambda: all("\nappendonly yes" in Path(node.redis.dir, "redis.conf").read_text()
                               for node in cache.nodes), 60, "the setting is saved")
        for cluster in advice:
            switch_over(cluster)
            wait_outlook(cluster.nodes, "ok", "would go on by itself")
            if cluster is snapshots:
                for node in cluster.nodes:
                    save(node)
            lose_a_replica_in_a_power_cut(cluster)
        for cluster in advice:
            with cluster.wait_primary(seconds=90).client() as client:
                assert client.cmd("GET", "k") == b"kept"


if __name__ == "__main__":
    harness.run(__doc__)
