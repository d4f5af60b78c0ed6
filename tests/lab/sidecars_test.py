#!/usr/bin/python3
"""Runs each kustomize snippet of examples/sidecar in front of the kind of Redis deployment that it is meant for, and
checks that the application keeps working through a failover."""
# load: 280 s, 75 % of a core
# full: release
import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab import Kubernetes, Lab, Namespace, Writers, wait_patiently
import harness
from common import EXAMPLES
from harness import Stage, test
from helm_release import containers_of, is_ready, new_release, put_secret
from pki import Authority
from sentinel_group import TUNED, SentinelGroup, install_other
from snippets import SIDECAR, Pod, apply_snippet, pods_of, ready_pods, sample_application

PASSWORD = "open sesame"


@contextlib.contextmanager
def namespace(stage: Stage, **arrangement: Any) -> Iterator[tuple[Kubernetes, Namespace]]:
    kube = Lab.shared(stage).kubernetes(**arrangement)
    with kube.namespace() as ns:
        yield kube, ns


def wait_counting(ns: Namespace, pod: Pod) -> None:
    """Waits until the sample application has logged an answer to INCR that it had not logged before."""
    def counts() -> list[str]:
        return re.findall(r"(?m)^\d+$", ns.kubectl("logs", pod.name, "--container=app"))

    before = counts()
    wait_patiently(lambda: counts() != before, f"the application in {pod.name} counts")


def status_of(pod: Pod) -> Any:
    return json.loads(pod.http_get(("127.0.0.1", 9380), "/status")[1])


def restarts(ns: Namespace, app: str) -> int:
    return sum(each["restartCount"] for pod in pods_of(ns, app) for each in containers_of(pod))


@contextlib.contextmanager
def writing(ns: Namespace, pod: Pod, password: str | None = None, **options: Any) -> Iterator[Writers]:
    """Keeps clients writing through the sidecar of `pod` during the block. Afterwards it checks that the sample
    application still gets replies, and that none of its containers has restarted."""
    with Writers(pod, [SIDECAR], password, **options) as writers:
        yield writers
    print(f"       {writers}", flush=True)
    wait_counting(ns, pod)
    assert restarts(ns, "shop") == 0


@test
def in_front_of_the_chart(stage: Stage) -> None:
    with new_release(stage) as release:
        kube, ns = release.kube, release.ns
        # The application is deployed first. Its pods wait until the chart has created the cluster key's Secret.
        ns.kubectl("apply", "--kustomize", EXAMPLES / "kubernetes/overlays/sidecars")
        release.install()
        pods = ready_pods(kube, ns, "shop", 3)
        for pod in pods:
            wait_counting(ns, pod)
            assert status_of(pod)["zone"] == pod.node.name.replace("n", "z")
        with writing(ns, pods[0], release.secret()):
            ns.kubectl("delete", "pod", release.primary())
            release.wait_whole()
        assert "ready     yes" in ns.kubectl("exec", pods[0].name, "--container=azimuth", "--", "azimuth", "status")


@test
def the_whole_examples_and_a_job_run_on_nodes_without_labels(stage: Stage) -> None:
    with new_release(stage, zones=[None, None, None]) as release:
        kube, ns = release.kube, release.ns
        release.install()
        whole = (EXAMPLES / "sidecar/pod-cluster.yaml").read_text()
        # Seeds are the addresses through which a sidecar finds the cluster. The manifest `earlier` uses the members'
        # pod names as seeds, as sidecars did before the chart had a Service for each seed.
        earlier = re.sub(r"orders-seed-(\d)", r"orders-\1.orders-nodes", whole).replace("shop", "earlier")
        plain = (EXAMPLES / "sidecar/pod.yaml").read_text().replace("redis.default.svc", "orders-redis")
        for text in (whole, earlier.replace("bootstrap_expect = 0", "bootstrap_expect = 3"), plain):
            ns.kubectl("apply", "--filename=-", input=text)
        for app in ("shop", "earlier", "orders-app"):
            wait_counting(ns, *ready_pods(kube, ns, app, 1))

        job = sample_application("Job", "report")
        spec = job["spec"]["template"]["spec"]
        spec["restartPolicy"], spec["securityContext"]["runAsUser"] = "Never", 1000
        spec["containers"][0]["command"] = ["redis-cli", "-p", "6380", "-e", "incr", "reports"]
        apply_snippet(ns, "chart", job)
        ns.kubectl("wait", "job/report", "--for=condition=Complete", "--timeout=300s")
        [finished] = pods_of(ns, "report")
        assert [each["state"]["terminated"]["exitCode"] for each in containers_of(finished)] == [0, 0]
        assert ns.kubectl("logs", "job/report", "--container=app") == "1\n"


@test
def in_front_of_sentinel(stage: Stage) -> None:
    with namespace(stage) as (kube, ns):
        install_other(ns, kind="sentinel", sentinel={**TUNED, "downAfterMs": 5000})
        ns.kubectl("apply", "--kustomize", EXAMPLES / "sidecar/sentinel")
        group = SentinelGroup(kube, ns)
        first, pods = group.primary(), ready_pods(kube, ns, "shop", 3)
        # Lost writes are tolerated here, because a Sentinel failover may lose the last acknowledged writes.
        with writing(ns, pods[0], may_lose=True):
            ns.kubectl("delete", "pod", first)
            second = group.primary()
            assert second != first
        with writing(ns, next(pod for pod in pods if pod.node.name != node_of(ns, second)), may_lose=True) as writers:
            kube.nodes[node_of(ns, second)].power_off()
            writers.wait_for_writes()


def node_of(ns: Namespace, pod: str) -> str:
    return str(ns.get("pod", pod)["spec"]["nodeName"])


@test
def in_front_of_a_redis_cluster(stage: Stage) -> None:
    with namespace(stage) as (kube, ns):
        install_other(ns, kind="cluster")
        # The sidecars are deployed before the Redis Cluster is formed, so they must cope with that order.
        ns.kubectl("apply", "--kustomize", EXAMPLES / "sidecar/redis-cluster")
        servers = ready_pods(kube, ns, "redis-cluster", 6)
        for server in servers:
            # Errors of `kubectl logs` are ignored. An earlier test may have powered this node off, and the API server's
            # first request to the node may then fail.
            wait_patiently(lambda: "Ready to accept" in ns.kubectl("logs", server.name, check=False),
                           f"{server.name} listens")
        ns.kubectl("exec", servers[0].name, "--", "redis-cli", "--cluster", "create", "--cluster-replicas", "1",
                   "--cluster-yes", *(f"{server.ip}:6379" for server in servers))
        pod = ready_pods(kube, ns, "shop", 3)[0]

        def owner(key: str) -> tuple[str, list[str]]:
            """Returns the addresses of the primary that has the key, and of its replicas."""
            with servers[0].client(("127.0.0.1", 6379)) as client:
                slot = client.cmd("CLUSTER", "KEYSLOT", key)
                [shard] = (each[2:] for each in client.cmd("CLUSTER", "SLOTS") if each[0] <= slot <= each[1])
            return shard[0][0].decode(), [replica[0].decode() for replica in shard[1:]]

        with writing(ns, pod, may_lose=True) as writers:
            wait_patiently(lambda: owner(writers.key)[1], "the shard has a replica")
            primary, [replica] = owner(writers.key)
            [lost] = (server for server in servers if server.ip == primary)
            servers.remove(lost)
            # Cordoning keeps the replacement pod pending, so the replica must take over.
            ns.kubectl("cordon", lost.node.name)
            ns.kubectl("delete", "pod", lost.name)
            wait_patiently(lambda: owner(writers.key)[0] == replica, "the replica is promoted")
            writers.wait_for_writes()
            ns.kubectl("uncordon", lost.node.name)
            ready_pods(kube, ns, "redis-cluster", 6)
        with pod.client(SIDECAR) as client:
            # These three keys belong to three different shards, so the command checks that every shard is reachable.
            assert client.cmd("MSET", "a", 1, "b", 2, "c", 3) == "OK"


def install_managed(ns: Namespace) -> None:
    identity = Authority(harness.directory()).issue(hosts="DNS:managed-redis")
    cert, key, ca = (Path(path).read_text() for path in identity)
    put_secret(ns, "managed-redis", {"tls.crt": cert, "tls.key": key})
    put_secret(ns, "orders-auth", {"password": PASSWORD, "ca.crt": ca})
    install_other(ns, kind="managed")


@test
def in_front_of_a_managed_service(stage: Stage) -> None:
    with namespace(stage) as (kube, ns):
        install_managed(ns)
        ns.kubectl("apply", "--kustomize", EXAMPLES / "sidecar/managed")
        pod = ready_pods(kube, ns, "shop", 3)[0]
        with writing(ns, pod, PASSWORD):
            ns.kubectl("delete", "pod", "managed-redis-0")
        with pod.client(SIDECAR) as stranger:
            assert stranger.cmd("GET", "visits").startswith("NOAUTH")

        # When a pod is deleted, the sidecar must keep serving until the application has exited. This application sends
        # its last write 3 s after SIGTERM.
        slow = sample_application("Deployment", "slow")
        slow["spec"]["template"]["spec"]["containers"][0]["command"] = [
            "sh", "-c", "trap 'sleep 3; redis-cli -p 6380 set last words' TERM; echo 1; sleep infinity & wait"]
        apply_snippet(ns, "managed", slow)
        [ending] = ready_pods(kube, ns, "slow", 1)
        wait_patiently(lambda: ns.kubectl("logs", ending.name, "--container=app"), "the application runs")
        ns.kubectl("delete", "pod", ending.name)
        with pod.client(SIDECAR, PASSWORD) as client:
            assert client.cmd("GET", "last") == b"words"


@test
def without_a_primary_the_user_of_a_database_is_unready_and_that_of_a_cache_ready(stage: Stage) -> None:
    with namespace(stage) as (kube, ns):
        install_managed(ns)
        for name, readiness in (("database", "/readyz"), ("cache", "/healthz")):
            apply_snippet(ns, "managed", sample_application("Deployment", name), readiness)
        [database], [cache] = (ready_pods(kube, ns, name, 1) for name in ("database", "cache"))

        ns.kubectl("scale", "statefulset/managed-redis", "--replicas=0")
        wait_patiently(lambda: not is_ready(ns.get("pod", database.name)), "the database's user is unready")
        ns.kubectl("scale", "deployment/cache", "--replicas=2")
        ready_pods(kube, ns, "cache", 2)

        ns.kubectl("scale", "statefulset/managed-redis", "--replicas=1")
        for pod in (*ready_pods(kube, ns, "database", 1), cache):
            wait_counting(ns, pod)
        assert restarts(ns, "database") == restarts(ns, "cache") == 0


if __name__ == "__main__":
    harness.run(__doc__)
