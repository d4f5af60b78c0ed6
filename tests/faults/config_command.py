"""Runs `azimuth config` at a test cluster's nodes, and reads back what is in force there."""
import json
import os
import sys
from collections.abc import Iterable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from cluster import ClusterNode  # noqa: E402
from cluster_config import command_line  # noqa: E402
from harness import wait_until  # noqa: E402


def config(node: ClusterNode, *words: str, code: int = 0) -> str:
    """Returns what `azimuth config WORDS` prints. It must exit with `code`."""
    done = command_line(node, "config", *words)
    assert done.returncode == code, f"config {' '.join(words)} at {node.id}: {done.returncode}\n{done.stdout}"
    return done.stdout


def config_soon(node: ClusterNode, *words: str) -> str:
    """Like config(), but repeats a change that is refused, as it may be while the cluster recovers."""
    def printed() -> str:
        done = command_line(node, "config", *words)
        assert done.returncode in (0, 1), done.stdout
        return "" if done.returncode else done.stdout
    return str(wait_until(printed, 60, f"config {' '.join(words)} at {node.id}"))


def setting_at(node: ClusterNode, key: str) -> dict[str, Any]:
    return dict(next(each for each in json.loads(node.get("/config")[1])["settings"] if each["key"] == key))


def wait_value(nodes: Iterable[ClusterNode], key: str, value: object) -> None:
    for node in nodes:
        wait_until(lambda: setting_at(node, key)["value"] == value, what=f"{key} is {value} at {node.id}")


def durability_at(node: ClusterNode) -> str:
    """Returns the durability that a new connection gets."""
    with node.client() as client:
        return str(client.cmd("AZIMUTH", "DURABILITY").decode())


def recorded_changes(node: ClusterNode) -> list[str]:
    return [each["title"] for each in json.loads(node.get("/history")[1])["records"] if each["kind"] == "config"]
