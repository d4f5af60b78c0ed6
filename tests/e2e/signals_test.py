"""Tests what azimuth reports to monitoring: each Redis's metrics, the last backup, and nodes that have left.

Azimuth must log warnings only for real faults.
"""
# load: 8 s, 30 % of a core
import re
import subprocess
import time

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until
from node import samples

BACKUP = "azimuth_last_backup_timestamp_seconds"


def levels(node: ClusterNode, event: str) -> set[str]:
    lines = wait_until(lambda: node.events(event), what=event)
    return set(re.findall(r" level=(\w+) ", " ".join(lines)))


@only_azimuth
def each_member_reports_its_own_redis(stage: Stage) -> None:
    with Cluster(stage, members=2, redis=("--maxmemory", "1gb")) as cluster:
        primary = cluster.wait_whole()
        (replica,) = (node for node in cluster.nodes if node is not primary)
        cluster.write(primary, "key", "value")
        cluster.wait_same_data()
        with replica.redis.connect() as redis:
            for key in ("key", "key", "key", "none", "none"):
                redis.cmd("GET", key)
        expected = {f"azimuth_redis_{name}_total": float(replica.redis_info(f"keyspace_{name}"))
                    for name in ("hits", "misses")}
        assert expected["azimuth_redis_hits_total"] >= 3 and expected["azimuth_redis_misses_total"] >= 2
        expected |= {"azimuth_redis_keys": 1, 'azimuth_redis_maxmemory_bytes{policy="noeviction"}': 1 << 30}
        wait_until(lambda: expected.items() <= samples(replica).items(), what="the replica's figures")
        replica.redis.kill()
        wait_until(lambda: "azimuth_redis_keys" not in samples(replica), what="no figures of a dead Redis")


@only_azimuth
def only_a_stored_backup_counts_and_a_restart_remembers_it(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        node = cluster.wait_whole()
        command = [stage.binary, "backup", "--from-primary", "--config", node.file]
        with open("/dev/full", "wb") as full:
            assert subprocess.run([*command, "-"], stdout=full, stderr=subprocess.DEVNULL, timeout=60).returncode == 1
        wait_until(lambda: node.events("backup_done") or node.events("backup_failed"), what="the job's end")
        assert samples(node)[BACKUP] == 0
        began = int(time.time())
        subprocess.run([*command, f"{node.dir}/backup.rdb"], capture_output=True, timeout=60, check=True)
        taken = wait_until(lambda: samples(node)[BACKUP], what="the backup's time")
        assert began - 1 <= taken <= time.time()
        node.end()
        assert samples(node.start())[BACKUP] == taken


@only_azimuth
def a_node_that_has_left_is_no_longer_reported(stage: Stage) -> None:
    with Cluster(stage, members=1, sidecars=2) as cluster:
        member = cluster.wait_whole()
        for name in ("s1", "s2"):
            cluster.write(cluster.by_id(name), "key", "value")
        assert 'peer="s1"' in member.get("/metrics")[1]
        cluster.by_id("s1").end()
        wait_until(lambda: '"s1"' not in member.get("/metrics")[1], what="metrics without s1")
        assert [each["node"] for each in member.status()["cluster"]["peers"]] == ["s2"]


@only_azimuth
def routine_is_no_warning_and_a_fault_is(stage: Stage) -> None:
    with Cluster(stage, members=2) as cluster:
        primary = cluster.wait_whole()
        (replica,) = (node for node in cluster.nodes if node is not primary)
        with primary.client() as client:
            assert client.cmd("AZIMUTH", "SWITCHOVER", "nobody") != "OK"
            assert client.cmd("ACL", "SETUSER", "app", "on", ">secret", "+@all", "~app:*") == "OK"
            assert client.cmd("AUTH", "app", "secret") == "OK"
            assert "NOPERM" in client.cmd("GET", "key")
        assert levels(primary, "switchover_refused") == levels(primary, "command_denied") == {"info"}
        with primary.client() as client:
            assert client.cmd("AZIMUTH", "MEMBER", "REMOVE", replica.id) == "OK"
        assert levels(replica, "taken_out") == {"warn"}


if __name__ == "__main__":
    harness.run(__doc__)
