#!/usr/bin/python3
"""Renders and validates the kustomize overlays, and tries their HTTP probes on a running cluster of azimuth nodes."""
# load: 20 s, 25 % of a core
# checks: release
import pathlib
import subprocess

import yaml

from common import EXAMPLES, provided_by, run
import harness
from cluster import Cluster
from harness import test, wait_until
from kubernetes_schema import Schema

KUBERNETES = EXAMPLES / "kubernetes"
TOOLS = provided_by("tools.sh")
SCHEMA = Schema(TOOLS / "usr/lib/python3/dist-packages/kubernetes/client/models")


def checked(text):
    """Parses a manifest, asserts that it fits the schema, and returns its objects sorted by kind and name."""
    objects = sorted(yaml.safe_load_all(text), key=identity)
    faults = [fault for each in objects for fault in SCHEMA.faults(each)]
    assert objects and not faults, faults
    return objects


def identity(each):
    return each["kind"], each["metadata"]["name"]


def overlay(name):
    return checked(run(TOOLS / "usr/bin/kubectl", "kustomize", KUBERNETES / "overlays" / name))


def one(objects, *kinds):
    (found,) = (each for each in objects if each["kind"] in kinds)
    return found


def pod_of(objects):
    return one(objects, "StatefulSet", "Deployment")["spec"]["template"]


def container_of(objects, name):
    spec = pod_of(objects)["spec"]
    return next(each for each in spec["initContainers"] + spec["containers"] if each["name"] == name)


@test
def the_schema_finds_mistakes(_):
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"imag": "a", "args": [1]}]}}
    assert SCHEMA.faults(pod) == [f"Pod.spec.containers.0.{fault}"
                                  for fault in ("name: missing", "imag: unknown", "args.0: not of type str")]


@test
def the_overlays_render_and_share_no_object(_):
    members, sidecars = overlay("members"), overlay("sidecars")
    assert checked((KUBERNETES / "statefulset.yaml").read_text()) == members
    assert not set(map(identity, members)) & set(map(identity, sidecars))


@test
def a_member_is_ready_when_its_copy_is_done_and_alive_whatever_redis_does(stage):
    members = overlay("members")
    assert not [key for key in container_of(members, "redis") if key.endswith("Probe")]
    ready, alive = (container_of(members, "azimuth")[probe]["httpGet"]["path"]
                    for probe in ("readinessProbe", "livenessProbe"))

    def answers(node, codes):
        wait_until(lambda: {path: node.get(path)[0] for path in codes} == codes, 60, f"{codes} at {node.id}")

    def tell(nodes, *command):
        for node in nodes:
            with node.redis.connect() as client:
                client.cmd(*command)

    with Cluster(stage, sidecars=1) as cluster:
        primary = cluster.wait_whole()
        for node in cluster.nodes:
            answers(node, {ready: 200, alive: 200})
        cluster.write(primary, "key", "value")
        cluster.wait_same_data()
        replica = next(node for node in cluster.members() if node is not primary)
        others = [node for node in cluster.members() if node is not replica]
        for fault in (replica.redis.freeze, replica.redis.kill):
            fault()
            answers(replica, {ready: 503, alive: 200})

        # A delay of 200 s per key stalls the replica's full resync, so that the probes can be checked during it.
        tell(others, "CONFIG", "SET", "rdb-key-save-delay", 200_000_000)
        pathlib.Path(replica.redis.dir, "dump.rdb").unlink(missing_ok=True)
        replica.redis.restart()
        wait_until(lambda: any(node.redis_info("rdb_bgsave_in_progress") == "1" for node in others), 60, "a copy")
        answers(replica, {"/readyz": 200, alive: 200})
        assert replica.get(ready)[0] == 503

        tell(others, "CONFIG", "SET", "rdb-key-save-delay", 0)
        # End the stalled RDB child, so that the resync starts over. Redis itself uses SIGUSR1 to cancel that child.
        for node in others:
            subprocess.run(["pkill", "-USR1", "--parent", str(node.redis.process.pid)])
        answers(replica, {ready: 200})
        with replica.redis.connect() as client:
            assert client.cmd("GET", "key") == b"value"


if __name__ == "__main__":
    harness.run(__doc__)
