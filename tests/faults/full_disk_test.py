"""Tests that full disks do not stop reads. A primary whose disk fails hands over its role, but only if a majority of
the voters can still save the election's result on disk."""
# load: 10 s, 25 % of a core
# full: release --server redis-8.8
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Iterator

from netns import CLONE_NEWNS, MS_PRIVATE, MS_REC
from splits import at_redis

import harness
from cluster import Cluster, ClusterNode
from harness import LIBC, Stage, only_azimuth, wait_until

SNAPSHOTS = ("--save", "3600 1")  # Redis refuses writes after a failed snapshot only if it has a save point.
MNT_DETACH = 2


@contextlib.contextmanager
def small_disk(node: ClusterNode) -> Iterator[None]:
    """Mounts a 256 kB tmpfs as the node's data_dir, in a mount namespace that only this thread enters."""
    os.mkdir(node.data_dir)
    if (LIBC.unshare(CLONE_NEWNS) != 0 or LIBC.mount(None, b"/", None, MS_REC | MS_PRIVATE, None) != 0
            or LIBC.mount(b"none", node.data_dir.encode(), b"tmpfs", 0, b"size=256k,nr_inodes=200,mode=700") != 0):
        raise harness.Skipped("mounting a disk needs root")
    try:
        yield
    finally:
        LIBC.umount2(node.data_dir.encode(), MNT_DETACH)


def fill_disk(node: ClusterNode) -> None:
    with contextlib.suppress(OSError), open(os.path.join(node.data_dir, "ballast"), "ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))


def fail_snapshots(node: ClusterNode) -> None:
    # From Redis 7 on, such a server would otherwise end itself at the first write that it receives as a replica.
    with node.redis.connect() as client:
        client.cmd("CONFIG", "SET", "replica-ignore-disk-write-errors", "yes")
    shutil.rmtree(node.redis.dir)
    at_redis(node, "BGSAVE")
    wait_until(lambda: node.redis_info("rdb_last_bgsave_status") == "err", what="a failed snapshot")


def reads(node: ClusterNode) -> bool:
    with node.client(timeout=30) as client:
        return bool(client.pipeline(["AZIMUTH", "CONSISTENCY", "strong"], ["GET", "k"]) == ["OK", b"v"])


@only_azimuth
def elections_are_saved_on_full_disks(stage: Stage) -> None:
    with Cluster(stage, redis=SNAPSHOTS, errors=True, start=False) as cluster, contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(small_disk(node))
            node.start()
        primary = cluster.wait_whole()
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        for node in cluster.nodes:
            fill_disk(node)
        fail_snapshots(primary)
        second = cluster.wait_primary(but=primary)
        assert cluster.wait_whole() is second
        for node in cluster.nodes:
            fill_disk(node)
        second.kill()
        third = cluster.wait_primary(but=second)
        wait_until(lambda: reads(third), what="a read")
        assert not [line for node in cluster.nodes for line in node.events("state_not_saved")]


@only_azimuth
def a_primary_stays_until_a_majority_can_save(stage: Stage) -> None:
    """Two of the three nodes cannot save their election state. Snapshots fail only at the primary, so the other Redis
    servers report no disk trouble."""
    with Cluster(stage, redis=SNAPSHOTS, errors=True) as cluster:
        primary = cluster.wait_whole()
        other = next(node for node in cluster.nodes if node is not primary)
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        obstacles = [pathlib.Path(node.data_dir, "group.state.new") for node in (primary, other)]
        for obstacle in obstacles:
            wait_until(lambda at=obstacle: blocks(at), what="no save is under way")
        fail_snapshots(primary)
        time.sleep(2)  # Leave time for a switchover, which must not happen.
        cluster.check_lease()
        assert not primary.events("disk_trouble")
        assert all(reads(node) for node in cluster.nodes)
        obstacles[1].rmdir()
        successor = cluster.wait_primary(but=primary, among=[node for node in cluster.nodes if node is not primary])
        cluster.write(successor, "k", "again")


@only_azimuth
def doctor_names_a_disk_without_room_or_inodes(stage: Stage) -> None:
    with Cluster(stage, members=1, errors=True, start=False) as cluster, small_disk(cluster.nodes[0]):
        node = cluster.nodes[0]
        node.start()
        cluster.wait_whole()

        def full_disks() -> str:
            said = subprocess.run([stage.binary, "doctor", node.file, "--json"], capture_output=True, timeout=120)
            return "".join(each["text"] for each in json.loads(said.stdout) if each["name"] == "disk_full")

        assert full_disks() == ""
        fill_disk(node)
        assert f"the disk of node.data_dir is full: {node.data_dir} has" in full_disks()
        os.remove(os.path.join(node.data_dir, "ballast"))
        assert full_disks() == ""
        with contextlib.suppress(OSError):
            for number in range(200):
                pathlib.Path(node.data_dir, f"empty{number}").touch()
        assert "inodes left" in full_disks()


def blocks(obstacle: pathlib.Path) -> bool:
    """Creates a directory at `obstacle`, the path of the temporary file that the node saves its state to. Every save
    then fails, even for root. Returns False if a save is using that path right now."""
    with contextlib.suppress(FileExistsError):
        obstacle.mkdir()
    return obstacle.is_dir()


if __name__ == "__main__":
    harness.run(__doc__)
