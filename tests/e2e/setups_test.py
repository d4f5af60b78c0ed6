#!/usr/bin/python3
"""Tests that differences between nodes' settings, and edits that await a restart, are findings at every member."""
# load: 20 s, 15 % of a core
import json
import pathlib
import signal
import subprocess
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until
from node import Node

NAMES = {"weaker_port", "settings_differ", "tls_differs", "releases_differ", "values_ignored", "awaits_restart",
         "meant_unknown"}


def differences(node: Any) -> dict[str, str]:
    return {each["name"]: each["text"] for each in node.status().get("findings", []) if each["name"] in NAMES}


def wait_differences(nodes: list[ClusterNode], *names: str) -> None:
    for node in nodes:
        wait_until(lambda: set(differences(node)) == set(names), 60, f"{node.id} shows {names}")


def edit(node: ClusterNode, before: str, after: str) -> None:
    file = pathlib.Path(node.file)
    assert before in file.read_text()
    file.write_text(file.read_text().replace(before, after))
    node.process.send_signal(signal.SIGHUP)


@only_azimuth
def differences_are_shown_at_every_member_until_they_are_mended(stage: Stage) -> None:
    with Cluster(stage, witnesses=1, sidecars=1, listen='durability = "quorum"') as cluster:
        a, _, c, witness, sidecar = cluster.nodes
        voters = cluster.nodes[:-1]
        cluster.wait_whole()
        for node in cluster.nodes:
            wait_until(lambda: len(node.status()["cluster"]["setups"]) == 5, 60, f"{node.id} knows all setups")
            assert not differences(node)
        told = witness.status()["cluster"]["setups"][sidecar.id]
        assert (told["role"], told["release"], told["own"]) == (
            "sidecar", sidecar.status()["version"], {"listen.0.durability": '"quorum"'}), told

        edit(sidecar, '"quorum"', '"async"')
        edit(c, f"workers = {c.workers}", f"workers = {c.workers + 1}")
        wait_differences(voters, "weaker_port", "awaits_restart")
        assert f"acknowledged at s1 (127.0.0.1:{sidecar.listen_port})" in differences(a)["weaker_port"]
        assert '\nazimuth_setup_differences{finding="weaker_port"} 1\n' in a.get("/metrics")[1]
        doctor = subprocess.run([stage.binary, "doctor", "--json", "--addr", f"127.0.0.1:{a.admin_port}"],
                                capture_output=True, timeout=60)
        found = {each["name"]: each for each in json.loads(doctor.stdout)}
        assert found["weaker_port"]["level"] == "warning" and "node.workers at c1" in found["awaits_restart"]["text"]
        assert doctor.returncode == 0, doctor

        edit(sidecar, "[cluster]\n", '[cluster]\nmeant_differences = ["listen.0.durability"]\n')
        wait_differences(voters, "awaits_restart")
        c.end()
        c.workers += 1
        c.start()
        wait_until(lambda: a.status()["cluster"]["setups"].get(c.id, {}).get("awaits_restart") == [], 60, "c is back")
        wait_differences(voters)

        edit(sidecar, '["listen.0.durability"]', '["listen.0.durabilty"]')
        wait_differences(voters, "weaker_port", "meant_unknown")
        sidecar.kill()
        wait_differences(voters)


@only_azimuth
def an_edit_that_awaits_a_restart_is_shown_outside_a_cluster(stage: Stage) -> None:
    redis = stage.redis()
    node = Node(stage, redis)
    node.write("", node_keys="workers = 3")
    node.reload()
    assert "node.workers" in differences(node)["awaits_restart"]
    node.write("")
    node.reload()
    assert not differences(node)
    node.stop()


@only_azimuth
def an_edit_without_a_reload_is_shown(stage: Stage) -> None:
    def warning() -> str:
        return "".join(each["text"] for each in node.status().get("findings", []) if each["name"] == "awaits_reload")

    node = Node(stage, stage.redis())
    node.write('[log]\nlevel = "debug"\n')
    wait_until(lambda: warning().endswith("applies it: log.level"), 60, "the edit is shown")
    node.reload()
    assert not warning()
    node.write('[log]\nlevle = "debug"\n')
    wait_until(lambda: "could not start again" in warning() and "levle" in warning(), 60, "the mistake is shown")
    node.write('# A comment changes nothing.\n[log]\nlevel = "debug"\n')
    wait_until(lambda: not warning(), 60, "the mistake is gone")
    node.stop()


if __name__ == "__main__":
    harness.run(__doc__)
