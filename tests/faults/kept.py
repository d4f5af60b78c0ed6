"""Helpers for tests of the snapshots that a member keeps before a full resync overwrites its data."""
import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from cluster import Cluster, ClusterNode  # noqa: E402
from harness import RedisServer, wait_until  # noqa: E402


def snapshots(node: ClusterNode) -> list[pathlib.Path]:
    return list(pathlib.Path(node.data_dir).glob("merge-*.rdb"))


def finding(node: ClusterNode, name: str) -> dict[str, str]:
    return next((each for each in (node.status() or {}).get("findings", []) if each["name"] == name), {})


def in_snapshot(node: ClusterNode, command: str) -> object:
    """Loads the snapshot that the node reports as kept into a temporary Redis, and returns that server's reply to
    `command`."""
    redis = RedisServer(start=False)
    shutil.copy(wait_until(lambda: finding(node, "data_kept"), 60, "a snapshot")["subject"], f"{redis.dir}/dump.rdb")
    with redis.start(), redis.connect() as client:
        return client.cmd(*command.split())


def others(cluster: Cluster, node: ClusterNode) -> list[ClusterNode]:
    return [each for each in cluster.members() if each is not node]
