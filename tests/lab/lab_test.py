#!/usr/bin/python3
"""Tests the lab itself. It must have no route to the outside, leave the real machine unchanged, and clean up after
itself. Its hosts and volumes must behave like real ones, and its writing clients must detect lost writes."""
# load: 150 s, 75 % of a core
# full: release

import json
import os
import select
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

from lab import RUNNING_LAB, Lab, Namespace, Writers, wait_patiently
import harness
from box import HERE, Box, Host
from cgroups import words
from common import provided_by
from harness import Broken, Stage, running, spawn, test, wait_until
from images import DOCKER_EXAMPLES
from provisioner import ZONE

# dockerd, the kubelet and kube-proxy normally change or create the sysctls and paths below. In the lab, they must not
# do so on the real machine.
SYSCTLS = ("vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/hostname",
           "kernel/keys/root_maxkeys", "net/ipv4/ip_forward", "net/ipv4/conf/all/route_localnet")
PATHS = ("/etc/cni", "/etc/docker", "/opt/containerd", "/run/containerd", "/run/docker.sock", "/usr/libexec/kubernetes",
         "/var/lib/cni", "/var/lib/containerd", "/var/lib/docker", "/var/lib/kubelet", "/var/log/pods")


def state_of_machine() -> dict[str, object]:
    rules = subprocess.run([provided_by(HERE / "tools.sh", "engines") / "bin/iptables-save"], capture_output=True,
                           text=True).stdout
    return {"sysctls": [Path("/proc/sys", name).read_text() for name in SYSCTLS],
            "paths": [path for path in PATHS if os.path.exists(path)],
            "resolver": Path("/etc/resolv.conf").read_text(),
            "links": {name for _, name in socket.if_nameindex()} & {"bridge0", "docker", "docker0", "n1"},
            "rules": [line for line in rules.splitlines() if line.startswith("-")]}


def processes_of(box: Box) -> set[int]:
    return {int(pid) for file in box.lab_groups[0].rglob("cgroup.procs") for pid in words(file)}


def is_gone(box: Box) -> bool:
    return not any(path.exists() for path in (box.lab_folder, *box.lab_groups))


def start_pod(ns: Namespace, name: str, claim: str) -> Any:
    """Starts a Redis pod with /data on `claim`, under another user than the image's. Returns the pod once it runs."""
    ns.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "securityContext": {"runAsNonRoot": True, "runAsUser": 1234, "fsGroup": 4321,
                            "seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
        "containers": [{"name": "redis", "image": "redis:8.8", "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}]}})
    ns.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=300s")
    return ns.get("pod", name)


def make_claim(ns: Namespace, name: str) -> None:
    ns.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
              "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Gi"}}}})


@test
def the_lab_is_closed_changes_nothing_and_leaves_nothing(stage: Stage) -> None:
    before = state_of_machine()
    with Lab(stage) as lab, socket.create_server(("127.0.0.1", 0)) as outside:
        hosts = [lab.docker(), lab.kubernetes(["z1"]).nodes["n1"]]
        lab.docker().run("docker", "run", "--detach", "--publish=6379:6379", "redis:8.8")
        assert state_of_machine() == before
        assert str(lab.box.lab_folder) not in Path("/proc/self/mountinfo").read_text()

        links = json.loads(lab.box.run("ip", "-json", "link"))
        assert {link["ifname"] for link in links if "UP" in link["flags"]} == {"lo", "bridge0", "docker", "n1"}
        assert {route["dst"] for route in json.loads(lab.box.run("ip", "-json", "route"))} == {
            "10.99.0.0/24", "10.244.1.0/24"}
        for host in (lab.box, *hosts):
            assert "refused" in host.http_get(outside.getsockname(), "/")[1]
            assert not host.succeeds("test", "-w", "/proc/sys/vm/swappiness")
        processes = processes_of(lab.box)
    assert is_gone(lab.box)
    wait_until(lambda: not any(map(running, processes)), 60, "the lab's processes have ended")
    assert state_of_machine() == before


@test
def a_killed_program_leaves_nothing_and_its_neighbour_runs_on(stage: Stage) -> None:
    with Lab(stage) as neighbour:
        program = spawn([sys.executable, "-B", HERE / "by_hand.py", "up", "--azimuth", stage.binary, "--docker",
                         "--zones", "none"], None, stdout=subprocess.PIPE, text=True)
        wait_until(lambda: select.select([program.stdout], [], [], 0)[0], 900, "the other lab is up")
        box = Box(Path(program.stdout.readline().strip().removeprefix(f"export {RUNNING_LAB}=")))
        docker = Host(box, "docker", 2)
        docker.run("docker", "pause", docker.run("docker", "run", "--detach", "redis:8.8").strip())
        processes = processes_of(box)
        assert len(processes) > 10
        program.kill()
        wait_until(lambda: is_gone(box), 300, "the lab's cgroups and files are gone")
        # The lab's mounts need no check of their own, because they vanish with the last process in their namespace.
        wait_until(lambda: not any(map(running, processes)), 60, "the lab's processes have ended")
        assert "azimuth" in neighbour.docker().run("docker", "run", "--rm", "azimuth", "--version")


@test
def servers_run_as_in_their_official_images_and_limits_hold(stage: Stage) -> None:
    docker = Lab.shared(stage).docker()
    for image, version in (("redis:8.8", "redis_version:8.8."), ("valkey/valkey:9", "valkey_version:9.")):
        name = docker.run("docker", "run", "--detach", "--publish=7000:7000", image, "--port", 7000).strip()
        with Writers(docker, [("127.0.0.1", 7000)]):
            assert version in docker.run("docker", "exec", name, "redis-cli", "-p", 7000, "info", "server")
        assert docker.run("docker", "exec", name, "stat", "--format=%u", "/proc/1", "/data").split() == ["999", "999"]
        docker.run("docker", "rm", "--force", name)
    fill = ("redis:8.8", "dd", "if=/dev/zero", "of=/dev/null", "bs=64M", "count=1")
    for limit, code in (("128m", 0), ("32m", 137)):
        assert docker.attempt("docker", "run", "--rm", "-m", limit, "--memory-swap", limit, *fill).returncode == code


@test
def the_image_of_azimuth_is_as_the_dockerfile_says(stage: Stage) -> None:
    config = Lab.shared(stage).images["azimuth:latest"].config
    dockerfile = (DOCKER_EXAMPLES / "Dockerfile").read_text()
    for line in (f"USER {config['User']}", f"ENTRYPOINT {json.dumps(config['Entrypoint'])}",
                 f"CMD {json.dumps(config['Cmd'])}", f"CMD {json.dumps(config['Healthcheck']['Test'][1:])}"):
        assert line in dockerfile, line


@test
def writers_see_a_pause_and_lost_writes(stage: Stage) -> None:
    docker = Lab.shared(stage).docker()
    name = docker.run("docker", "run", "--detach", "--restart=always", "--publish=7001:6379", "redis:8.8",
                      "--appendonly", "yes", "--appendfsync", "always", "--requirepass", "secret").strip()
    address = ("127.0.0.1", 7001)
    try:
        with Writers(docker, [address], "secret") as writers:
            docker.restart_engine()
        assert writers.errors and writers.longest_pause > 0.05 and not writers.lost, writers
        try:
            with Writers(docker, [address], "secret") as writers, docker.client(address, "secret") as client:
                assert client.cmd("SREM", writers.key, writers.acknowledged[0]) == 1
        except Broken:
            pass
        assert writers.lost == writers.acknowledged[:1], writers
    finally:
        docker.run("docker", "rm", "--force", name)


@test
def a_volume_keeps_its_zone_and_its_data_and_goes_with_its_claim(stage: Stage) -> None:
    lab = Lab.shared(stage)
    kube = lab.kubernetes(["z1", "z2"])
    with kube.namespace() as ns:
        make_claim(ns, "data")
        pod = start_pod(ns, "first", "data")
        node = kube.nodes[pod["spec"]["nodeName"]]
        zone = kube.get("node", node.name)["metadata"]["labels"][ZONE]
        assert pod["metadata"]["labels"][ZONE] == zone
        ns.kubectl("exec", "first", "--", "touch", "/data/kept")
        ns.kubectl("delete", "pod", "first")
        node.power_off()
        node.power_on()
        assert start_pod(ns, "second", "data")["spec"]["nodeName"] == node.name
        assert ns.kubectl("exec", "second", "--", "stat", "--format=%u:%g", "/data/kept").strip() == "1234:4321"
        [volume] = kube.get("pv")["items"]
        [term] = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]
        assert term["matchExpressions"] == [{"key": ZONE, "operator": "In", "values": [zone]}]
    wait_patiently(lambda: not kube.get("pv")["items"] and not os.path.exists(volume["spec"]["local"]["path"]),
                   "the volume is removed")


@test
def a_cluster_is_rearranged_and_its_names_resolve(stage: Stage) -> None:
    lab = Lab.shared(stage)
    lab.kubernetes(["z1", "z2"])
    kube = lab.kubernetes([None], topology_labels=False)
    [node] = kube.get("nodes")["items"]
    assert not [label for label in node["metadata"]["labels"] if label.startswith("topology")]
    lab.kubernetes(["z1"], topology_labels=False)
    with kube.namespace() as ns:
        make_claim(ns, "data")
        assert ZONE not in start_pod(ns, "redis", "data")["metadata"].get("labels", {})
        ns.kubectl("label", "pod", "redis", "app=redis")
        ns.kubectl("expose", "pod", "redis", "--port=6379")
        wait_patiently(lambda: "PONG" in ns.kubectl("exec", "redis", "--", "redis-cli", "-h", "redis", "ping",
                                                    check=False), "the Service answers by its name")


if __name__ == "__main__":
    # These tests check how labs start and end, so they must not attach to a lab that is already running.
    os.environ.pop(RUNNING_LAB, None)
    harness.run(__doc__)
