#!/usr/bin/python3
"""Installs the chart, and causes faults in the Kubernetes cluster while clients write with `quorum` durability."""
# load: 80 s, 75 % of a core
# full: release
import contextlib
from typing import Any

from lab import wait_patiently
import harness
from harness import test
from helm_release import Release, containers_of, new_release, put_secret
from late_return import SMALL_BACKLOG, LateReturn
from resp import Client, RespError


def fill(release: Release) -> list[str]:
    """Writes values of 100 kB until Redis refuses them, and returns their keys."""
    keys: list[str] = []
    with release.client() as client:
        while (reply := client.cmd("SET", f"filler:{len(keys)}", bytes(100_000), timeout=60)) == "OK":
            keys.append(f"filler:{len(keys)}")
    assert reply.startswith("OOM") and keys, reply
    return keys


@test
def smoke(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(redis={"resources": {"limits": {"memory": "128Mi"}}})
        assert sorted(release.status(n)["zone"] for n in range(3)) == ["z1", "z2", "z3"]
        password, key = release.secret(), release.secret("cluster-key", "cluster.key")
        with release.writers("the primary's pod is deleted"):
            with release.kube.nodes["n1"].client(release.address) as stranger:
                assert stranger.cmd("GET", "key").startswith("NOAUTH")
            release.ns.kubectl("delete", "pod", release.primary())
        before = release.starts()
        with release.writers("3 to 5 to 3"):
            release.upgrade(replicas=5)
            release.upgrade(replicas=3)
        keys = fill(release)
        with release.client() as client:
            assert client.cmd("EXISTS", *keys) == len(keys)
        assert release.starts() == before
        assert (release.secret(), release.secret("cluster-key", "cluster.key")) == (password, key)


@test
def one_node_without_labels_and_valkey(stage: Any) -> None:
    with new_release(stage, zones=[None], topology_labels=False) as release:
        release.install(redis={"image": "valkey/valkey:9"})
        password = release.secret()
        with contextlib.ExitStack() as pool:
            clients = [pool.enter_context(release.client(password)) for _ in range(12)]
            connected = [release.status(n)["counters"]["clients"]["connected"] for n in range(3)]
            assert max(connected) >= len(clients), f"the Service spreads one client's connections: {connected}"
        with release.writers("the primary's pod is deleted"):
            release.ns.kubectl("delete", "pod", release.primary())
        assert "\n0 problems" in release.azimuth("doctor")


@test
def a_full_redis_that_is_rewritten_during_a_fork_is_not_killed(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(redis={"resources": {"limits": {"memory": "256Mi"}},
                               # A delay of 30 ms per key keeps BGSAVE running until all keys are rewritten. Redis
                               # would refuse BGSAVE during a rewrite of the AOF.
                               "args": ["--rdb-key-save-delay", "30000", "--auto-aof-rewrite-percentage", "0"]})
        before, keys = release.starts(), fill(release)
        for pod in before:
            release.ns.kubectl("exec", pod, "--container=redis", "--", "sh", "-c",
                               'REDISCLI_AUTH=$PASSWORD redis-cli BGSAVE')
        with release.client() as client:
            for key in keys:
                assert client.pipeline(("DEL", key), ("SET", key, b"x" * 90_000), timeout=60)[0] == 1
            assert b"rdb_bgsave_in_progress:1" in client.cmd("INFO", "persistence")
            wait_patiently(lambda: b"rdb_bgsave_in_progress:0" in client.cmd("INFO", "persistence"), "the fork ends")
            assert b"rdb_last_bgsave_status:ok" in client.cmd("INFO", "persistence")
        assert release.starts() == before


@test
def pods_and_volumes_are_lost(stage: Any) -> None:
    with new_release(stage) as release:
        release.install()
        kubectl = release.ns.kubectl
        with release.writers("the primary's pod is deleted by force"):
            kubectl("delete", "pod", release.primary(), "--force")
        for volumes in (["redis"], ["azimuth"], ["redis", "azimuth"]):
            with release.writers(f"the primary loses the volumes of {volumes}"):
                pod = release.primary()
                kubectl("delete", "pvc", *(f"{each}-data-{pod}" for each in volumes), "--wait=false")
                kubectl("delete", "pod", pod)
        with release.writers("all pods are deleted"):
            kubectl("delete", "pods", "--all")
        with release.writers("all pods are deleted by force"):
            kubectl("delete", "pods", "--all", "--force")
        with release.writers("3 to 0 to 3"):
            kubectl("scale", "statefulset/orders", "--replicas=0")
            wait_patiently(lambda: not release.pods(), "no pod is left")
            kubectl("scale", "statefulset/orders", "--replicas=3")


@test
def nodes_are_drained_and_powered_off(stage: Any) -> None:
    with new_release(stage) as release:
        release.install()
        assert release.primary() == "orders-0"
        kube, node = release.kube, release.pods()["orders-0"]["spec"]["nodeName"]
        second, third = sorted(kube.nodes.keys() - {node})
        with release.writers("the primary's node is drained", node=third):
            wait_patiently(lambda: release.budget() == (3, 1), "the budget has room")
            kube.kubectl("drain", node, "--timeout=120s", "--pod-selector=app=orders")
            said = kube.kubectl("drain", second, "--timeout=5s", "--pod-selector=app=orders", check=False)
            assert "disruption budget" in said, said
            assert "would end the majority" in release.refusal("upgrade", image="azimuth:next")
            kube.kubectl("uncordon", node, second)
        node = release.pods()[release.primary()]["spec"]["nodeName"]
        with release.writers("the primary's node is powered off", node=min(kube.nodes.keys() - {node})) as writers:
            kube.nodes[node].power_off()
            writers.wait_for_writes()
            kube.nodes[node].power_on()
            wait_patiently(lambda: all(release.status(n).get("ready") for n in range(3)), "its pod runs again")


@test
def a_primary_that_returns_late_sets_aside_exactly_what_the_data_lacks(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(settings=[f"cluster.{name}={value}" for name, value in SMALL_BACKLOG.items()])
        kube, ns, password, pod = release.kube, release.ns, release.secret(), release.primary()
        assert pod == "orders-0"
        ns.kubectl("exec", pod, "--container=azimuth", "--", "sh", "-ec", "test -r /data; test ! -w /data")
        claim = ns.get("pvc", f"redis-data-{pod}")["spec"]["volumeName"]
        volume = ns.get("pv", claim)["spec"]["local"]["path"]
        node = kube.nodes[release.pods()[pod]["spec"]["nodeName"]]

        def at_pod(name: str) -> Client:
            found = release.pods()[name]
            return kube.nodes[found["spec"]["nodeName"]].client((found["status"]["podIP"], 6380), password)

        story = LateReturn()
        with story.writes_at(at_pod(pod), cut_off=lambda: kube.box.run("ip", "link", "set", node.name, "down")):
            node.power_off()
        files = kube.box.run("sh", "-c", f"cat {volume}/appendonlydir/*.incr.aof")
        successor = str(wait_patiently(lambda: {release.status(1).get("primary")} - {None, pod}, "a successor").pop())
        story.go_on(at_pod(successor), files, lambda: ns.kubectl(
            "exec", successor, "--container=redis", "--", "sh", "-c", "REDISCLI_AUTH=$PASSWORD redis-cli INFO"))
        node.power_on()
        wait_patiently(lambda: release.status(0).get("ready"), "its pod runs again")
        story.check(lambda words: release.azimuth(*words.split()))
        release.wait_whole()


@test
def a_drain_of_two_nodes_beside_an_application_of_the_same_name_is_refused(stage: Any) -> None:
    with new_release(stage) as release:
        release.helm("install")
        release.add_namesake()
        release.wait_whole()
        members = set(release.pods())
        wait_patiently(lambda: release.budget() == (3, 1), "the budget counts the members alone")
        wait_patiently(lambda: all(release.endpoints()[f"orders-{each}"] == members for each in ("redis", "nodes")),
                       "the Services lead to the members alone")
        with release.writers("n2 and n3 are drained") as writers:
            said = release.kube.kubectl("drain", "n2", "n3", "--timeout=20s", "--pod-selector=app=orders", check=False)
            assert "disruption budget" in said, said
            assert release.budget() == (2, 0)
            writers.wait_for_writes()
            release.kube.kubectl("uncordon", "n2", "n3")


@test
def a_sentinel_an_admin_password_and_global_values_work(stage: Any) -> None:
    with new_release(stage) as release:
        put_secret(release.ns, "logins", {"admin": "for-admins", "password": "for-sentinels"})
        node, globals_ = release.kube.nodes["n1"], {"storageClass": "local", "redis": {"password": "first"}}
        release.helm("install", replicas=1, sentinel={"enabled": True, "existingSecret": "logins"},
                     admin={"existingSecret": "logins", "existingSecretPasswordKey": "admin"}, **{"global": globals_})
        wait_patiently(release.is_rolled_out, "the pod is ready")
        pod = release.pods()["orders-0"]["status"]["podIP"]
        assert release.kube.box.http_get((pod, 9380), "/metrics")[0] == 401
        assert "admin.password" not in release.azimuth("doctor")
        with release.client("first") as client:
            assert client.cmd("CONFIG", "SET", "maxmemory-policy", "allkeys-lru") == "OK"
        sentinel = release.ns.get("service", "orders-sentinel")["spec"]["clusterIP"], 26379
        with node.client(sentinel) as client:
            asked = "SENTINEL", "get-master-addr-by-name", "mymaster"
            assert client.cmd(*asked).startswith("NOAUTH")
            assert client.pipeline(("AUTH", "for-sentinels"), asked) == ["OK", [pod.encode(), b"6380"]]

        release.helm("upgrade", redis={"args": ["--maxmemory-policy", "noeviction"]},
                     **{"global": {"storageClass": "another", "redis": {"password": "second"}}})
        wait_patiently(release.is_rolled_out, "the pod is replaced")
        release.client("second").close()
        wait_patiently(lambda: "maxmemory-policy" in release.azimuth("status"), "the CONFIG SET is shown")


@test
def the_service_prefers_the_zone_of_the_client(stage: Any) -> None:
    def gets_all_clients_of_its_node(ordinal: int) -> bool:
        node = release.pods()[f"orders-{ordinal}"]["spec"]["nodeName"]
        with contextlib.ExitStack() as clients:
            for _ in range(20):
                clients.enter_context(release.client(password, node))
            connected: int = release.status(ordinal)["counters"]["clients"]["connected"]
        return connected >= 20

    with new_release(stage) as release:
        release.install()
        password = release.secret()
        for ordinal in range(3):
            wait_patiently(lambda: gets_all_clients_of_its_node(ordinal), "a pod serves its zone", 30)


@test
def bad_values_are_refused_at_install(stage: Any) -> None:
    with new_release(stage) as release:
        assert "odd number" in release.refusal("install", replicas=4)
        assert "'replica' not allowed" in release.refusal("install", replica=3)
        assert "too little" in release.refusal("install", redis={"resources": {"limits": {"memory": "48Mi"}}})
        assert "no such PersistentVolumeClaim" in release.refusal("install", bootstrap={"backup": {"claim": "none"}})
        assert "needs the password" in release.refusal("install", bootstrap={"redis": {"address": "old:6379"}})
        assert not release.ns.get("secrets,statefulsets,pvc")["items"]


@test
def a_failed_install_says_why_and_an_upgrade_mends_it(stage: Any) -> None:
    def told(words: str) -> None:
        wait_patiently(lambda: words in release.ns.kubectl("describe", "pod/orders-0", "pvc/redis-data-orders-0",
                                                           check=False), words)

    with new_release(stage) as release:
        release.kube.kubectl("annotate", "storageclass", "local", "storageclass.kubernetes.io/is-default-class-")
        release.helm("install")
        told("no storage class is set")
        release.helm("upgrade", storageClass="local", auth={"existingSecret": "absent"})
        told('secret "absent" not found')
        release.helm("upgrade", auth=None, settings=["listen.0.durabilty=quorum"])
        told("write durability")
        assert "no majority" in release.refusal("upgrade", replicas=1)
        release.upgrade(settings=["listen.0.durability=quorum"])
        with release.writers("a typo in a running release, and a rollback"):
            release.helm("upgrade", settings=["listen.0.durabilty=quorum"])
            wait_patiently(lambda: any(each["restartCount"] for pod in release.pods().values()
                                       for each in containers_of(pod)), "a pod fails")
            release.ns.helm("rollback", "orders")


@test
def a_reinstall_over_old_volumes_keeps_the_data(stage: Any) -> None:
    with new_release(stage) as release:
        release.install()
        with release.client() as client:
            assert client.cmd("SET", "kept", "yes") == "OK"
        for lose_secrets in (False, True):
            password = release.secret()
            release.ns.helm("uninstall", "orders")
            wait_patiently(lambda: not release.pods(), "no pod is left")
            if lose_secrets:
                release.ns.kubectl("delete", "secret", "orders-auth", "orders-cluster-key")
            release.install()
            assert (release.secret() != password) == lose_secrets
            with release.client() as client:
                assert client.cmd("GET", "kept") == b"yes"
        with release.kube.nodes["n1"].client(release.address) as client:
            assert isinstance(client.cmd("AUTH", password), RespError)


if __name__ == "__main__":
    harness.run(__doc__)
