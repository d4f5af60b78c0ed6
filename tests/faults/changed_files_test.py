"""Tests that data files which an operator has changed while their member was stopped are kept before a full resync
replaces them, and that the advice in `status` makes them the cluster's data."""
# load: 30 s, 15 % of a core
# checks: release
# full: release --server redis-6.0
# full: release --server valkey-9
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess

from disks import (AOF, OLD_RDB, ask, boot, copy_of, owning_cluster, put_back, save, shut_down, wait_appending,
                   wait_checkpointed, with_quorum)
from kept import finding, in_snapshot, others, snapshots

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, needs, only_azimuth, wait_until

FLUSH = re.compile(rb"(?i)\*1\r\n\$8\r\nflushall\r\n")


def appended_file(node: ClusterNode) -> pathlib.Path:
    files = list(pathlib.Path(node.redis.dir).glob("appendonlydir/*.incr.aof"))
    return files[-1] if files else pathlib.Path(node.redis.dir, "appendonly.aof")


def cut_before_flush(node: ClusterNode) -> None:
    os.truncate(appended_file(node), len(FLUSH.split(appended_file(node).read_bytes())[0]))


def wait_polled(node: ClusterNode) -> None:
    """Waits until the node has seen what its Redis holds now. Each of its polls has a ROLE."""
    def polls() -> int:
        return int(re.findall(rb"cmdstat_role:calls=(\d+)", ask(node, "INFO", "commandstats"))[0])
    before = polls()
    wait_until(lambda: polls() >= before + 4, 60, "further polls")


def flushed(cluster: Cluster) -> ClusterNode:
    """Writes the key `precious`, sends FLUSHALL, and returns the primary."""
    primary: ClusterNode = cluster.wait_whole()
    wait_appending(cluster.members())
    with_quorum(primary, ["SET", "precious", "yes"])
    with_quorum(primary, ["FLUSHALL"], ["SET", "later", "yes"])
    wait_checkpointed(cluster.members(), primary)
    return primary


def keepers(cluster: Cluster) -> list[ClusterNode]:
    cluster.wait_whole()
    return [node for node in cluster.members() if snapshots(node)]


def follow_advice(node: ClusterNode) -> None:
    found = wait_until(lambda: finding(node, "data_kept"), 60, "status names the file")
    command = shlex.split(found["advice"].split("`")[1])
    subprocess.run([node.binary, *command[1:], "--addr", f"127.0.0.1:{node.admin_port}"], check=True, timeout=120,
                   capture_output=True)
    os.remove(found["subject"])
    wait_until(lambda: not finding(node, "data_kept"), 60, "the warning ends")


@only_azimuth
def the_advice_brings_back_a_cut_file_after_a_second_restart(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        primary = flushed(cluster)
        shut_down([*others(cluster, primary), primary])
        cut_before_flush(primary)
        boot([primary])
        wait_until(lambda: pathlib.Path(primary.data_dir, "redis.seen").read_text() == "changed\n", what="noticed")
        primary.kill(redis=True)
        boot(cluster.members())
        assert keepers(cluster) == [primary] and ask(primary, "GET", "precious") is None
        follow_advice(primary)
        assert with_quorum(cluster.wait_whole(), ["MGET", "precious", "later"]) == [[b"yes", None]]
        assert not keepers(cluster)


@only_azimuth
def a_replicas_file_is_kept_if_only_its_redis_was_stopped(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        replica = others(cluster, flushed(cluster))[0]
        wait_polled(replica)
        replica.redis.kill(signal.SIGTERM)
        cut_before_flush(replica)
        replica.redis.restart()
        assert in_snapshot(replica, "GET precious") == b"yes"
        assert keepers(cluster) == [replica]


@only_azimuth
@needs(redis=(7, 0))
def an_edit_of_the_same_length_is_kept_but_a_copy_of_the_files_is_not(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        primary = flushed(cluster)
        edited, copied = others(cluster, primary)
        shut_down([edited, copied])
        appended_file(edited).write_bytes(appended_file(edited).read_bytes().replace(b"later", b"fixed"))
        put_back(copy_of(f"{copied.redis.dir}/appendonlydir"), f"{copied.redis.dir}/appendonlydir")
        for file in pathlib.Path(copied.redis.dir).glob("appendonlydir/*"):
            file.touch()
        boot([edited, copied])
        assert in_snapshot(edited, "GET fixed") == b"yes"
        assert keepers(cluster) == [edited]


@only_azimuth
def a_repaired_file_that_wins_is_the_data(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        primary = flushed(cluster)
        shut_down([*others(cluster, primary), primary])
        for node in cluster.members():
            cut_before_flush(node)
        boot(cluster.members())
        winner = cluster.wait_whole()
        assert with_quorum(winner, ["MGET", "precious", "later"]) == [[b"yes", None]]
        assert not snapshots(winner)


def prepare_aof(node: ClusterNode) -> str:
    """Does what the chart's init container does after a pod that was quiet before its last snapshot."""
    for file in pathlib.Path(node.redis.dir).rglob("appendonly.aof*"):
        os.utime(file, (1000, 1000))
    said = subprocess.run([node.binary, "prepare-aof", node.redis.dir, "--data-dir", node.data_dir],
                          check=True, timeout=60, capture_output=True, text=True)
    return said.stdout + said.stderr


@only_azimuth
def a_pod_loads_its_cut_aof_although_its_snapshot_is_newer(stage: Stage) -> None:
    with Cluster(stage, redis=(*AOF, *OLD_RDB)) as cluster:
        replica = others(cluster, flushed(cluster))[0]
        save(replica)
        shut_down([replica])
        cut_before_flush(replica)
        prepare_aof(replica)
        assert pathlib.Path(replica.redis.dir, "outdated-aof/dump.rdb").exists()
        prepare_aof(replica)
        boot([replica])
        assert keepers(cluster) == [replica]
        follow_advice(replica)
        assert with_quorum(cluster.wait_whole(), ["MGET", "precious", "later"]) == [[b"yes", None]]


@only_azimuth
@needs(redis=(7, 0))
def the_aof_that_a_pod_makes_of_its_snapshot_is_no_change(stage: Stage) -> None:
    with Cluster(stage, redis=(*AOF, *OLD_RDB)) as cluster:
        replica, scripted = others(cluster, flushed(cluster))
        shut_down([replica, scripted])
        assert "starting the AOF from" in prepare_aof(replica)
        # The script in the chart of 0.6.0 leaves the node's record alone.
        shutil.rmtree(f"{scripted.redis.dir}/appendonlydir")
        shutil.copy(f"{scripted.redis.dir}/dump.rdb", f"{scripted.redis.dir}/appendonly.aof")
        boot([replica, scripted])
        assert not keepers(cluster)


def replace_snapshot(cluster: Cluster) -> ClusterNode:
    """Puts a replica's dump.rdb from before a FLUSHALL back, and returns that replica."""
    primary = cluster.wait_whole()
    replica = others(cluster, primary)[0]
    with_quorum(primary, ["SET", "precious", "yes"])
    wait_checkpointed([replica], primary)
    save(replica)
    backup = shutil.copy(f"{replica.redis.dir}/dump.rdb", replica.dir)
    with_quorum(primary, ["FLUSHALL"])
    wait_checkpointed([replica], primary)
    shut_down([replica])
    shutil.copy(backup, replica.redis.dir)
    boot([replica])
    return replica


@only_azimuth
def a_snapshot_that_redis_ignores_beside_its_aof_is_linked(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        replica = replace_snapshot(cluster)
        assert keepers(cluster) == [replica] and not replica.events("merge_failed")
        follow_advice(replica)
        assert with_quorum(cluster.wait_whole(), ["GET", "precious"]) == [b"yes"]


@only_azimuth
@needs(redis=(7, 0))
def a_snapshot_that_redis_loads_is_kept(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        assert in_snapshot(replace_snapshot(cluster), "GET precious") == b"yes"


if __name__ == "__main__":
    harness.run(__doc__)
