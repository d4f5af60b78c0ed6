#!/usr/bin/python3
"""Tests changes to a Helm release's size, secrets, images and chart version while clients write with `quorum`
durability."""
import subprocess
from pathlib import Path
from typing import Any

from lab import add_options, wait_patiently
import harness
from box import side_by_side
from common import EXAMPLES, REPOSITORY
from harness import test
from helm_release import CHART, Release, new_release, put_secret
from pki import Authority, Identity

CHART_0_1, CHART_0_2, CHART_0_3, CHART_0_6 = "3bb39f7", "f9634793", "1b61eae7", "cb3bea99"


def admits(release: Release, password: str, user: str = "default") -> set[bool]:
    """Tries a login at every pod, and returns the set of outcomes: {True} if all accept it."""
    answers = set()
    for pod in release.pods().values():
        with release.kube.nodes["n1"].client((pod["status"]["podIP"], 6380)) as client:
            answers.add(client.cmd("AUTH", user, password) == "OK")
    return answers


def former_samples(commit: str = CHART_0_1) -> Path:
    folder = Path(harness.directory(), commit)
    folder.mkdir(exist_ok=True)
    archive = subprocess.run(["git", "-c", "safe.directory=*", "-C", REPOSITORY, "archive", commit,
                              "examples/kubernetes"], capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / "examples/kubernetes"


def make_key(stage: Any, release: Release) -> None:
    key = subprocess.run([stage.binary, "keygen"], capture_output=True, text=True, check=True).stdout
    put_secret(release.ns, "orders-cluster-key", {"cluster.key": key})


def claims(release: Release) -> Any:
    return release.ns.get("statefulset", "orders")["spec"]["volumeClaimTemplates"]


@test
def voters_follow_the_replicas_and_nothing_restarts(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(replicas=1)
        first = release.starts()["orders-0"]
        for replicas, allowed in ((3, 1), (7, 2), (3, 1), (5, 1), (1, 0), (3, 1)):
            with release.writers(f"to {replicas}"):
                release.helm("upgrade", replicas=replicas)
            wait_patiently(lambda: release.budget()[1] == allowed, f"the budget allows {allowed}")
        with release.writers("kubectl scale, to 5 and back, and then a drain"):
            for replicas in (5, 3):
                release.ns.kubectl("scale", "statefulset/orders", f"--replicas={replicas}")
                release.wait_whole()
            assert release.starts()["orders-0"] == first
        node = release.pods()["orders-2"]["spec"]["nodeName"]
        with release.writers("a drain after scaling down") as writers:
            release.kube.kubectl("drain", node, "--timeout=120s", "--pod-selector=app=orders")
            writers.wait_for_writes()
            release.kube.kubectl("uncordon", node)


@test
def passwords_and_the_key_follow_their_secrets(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(auth={"users": {"billing": {"permissions": "~billing:* +@all"}}})
        before, old = release.starts(), str(release.secret())
        assert "change it in the Secret" in release.refusal("upgrade", auth={"password": "given"})
        with release.client(release.secret("auth-billing"), user="billing") as client:
            assert client.cmd("SET", "billing:1", "x") == "OK"
            assert client.cmd("SET", "other", "x").startswith("NOPERM")
        with release.writers("the password and the key change") as writers:
            put_secret(release.ns, "orders-auth", {"password": "second", "previous-password": old})
            put_secret(release.ns, "orders-auth-billing", {"password": "third"})
            wait_patiently(lambda: admits(release, "second") == admits(release, "third", "billing") == {True},
                           "the new passwords work")
            assert admits(release, old) == {True}
            writers.password = "second"
            put_secret(release.ns, "orders-auth", {"password": "second"})
            wait_patiently(lambda: admits(release, old) == {False}, "the old password is refused")
            key = release.azimuth("status").partition("\nkey")[2].split()[0]
            make_key(stage, release)
            wait_patiently(lambda: key not in release.azimuth("status"), "the old key is retired")
        assert release.starts() == before
        with release.writers("an upgrade, a rollback and a restart after that"):
            release.upgrade(auth=None)
            wait_patiently(lambda: admits(release, "third", "billing") == {False}, "the user is gone")
            release.ns.helm("rollback", "orders")
        assert release.secret() == "second" and admits(release, "second") == {True}


@test
def a_password_is_added_by_a_rolling_update(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(auth={"enabled": False})
        release.upgrade(auth=None)
        assert release.secret() is None
        assert "auth.enabled=false" in release.refusal("upgrade", service={"type": "NodePort"})
        assert "auth.enabled=true" in release.refusal("upgrade", auth={"users": {"a": {"permissions": "+get"}}})
        # While Redis has no password, it accepts any password for the user `default`. So the clients can start to send
        # the new password before the upgrade sets it.
        with release.writers("a password is added", "chosen", user="default"):
            release.helm("upgrade", auth={"password": "chosen"})
        assert admits(release, "chosen") == {True} and admits(release, "other") == {False}
        release.upgrade(auth=None)
        assert release.secret() == "chosen" and admits(release, "other") == {False}
        assert "needs the cluster key" in release.ns.kubectl(
            "exec", "orders-0", "--container=azimuth", "--", "env", "AZIMUTH_CONFIG=/dev/null", "azimuth", "align",
            check=False)
        release.azimuth("align")
        release.upgrade(auth={"enabled": False})
        wait_patiently(lambda: admits(release, "other") == {True}, "the password is gone")


@test
def global_values_change_neither_the_password_nor_the_volumes_of_a_release(stage: Any) -> None:
    given: dict[str, Any] = {"global": {"storageClass": "absent", "redis": {"password": "global"}}}
    with new_release(stage) as release:
        release.install(replicas=1, auth={"enabled": False})
        volumes = claims(release)
        release.upgrade(auth=None, **given)
        assert release.secret() is None
        put_secret(release.ns, "orders-auth", {"password": "own"})
        assert "global.redis.password is not used" in release.helm("upgrade", auth={"enabled": True})
        assert (release.secret(), claims(release)) == ("own", volumes)


@test
def a_certificate_follows_its_secret(stage: Any) -> None:
    def put(identity: Identity) -> None:
        files = {"tls.crt": identity.cert, "tls.key": identity.key, "ca.crt": identity.ca}
        put_secret(release.ns, "tls", {name: Path(path).read_text() for name, path in files.items()})

    def all_accept(identity: Identity, anonymous: bool = False) -> bool:
        try:
            for pod in release.pods().values():
                release.kube.nodes["n1"].client((pod["status"]["podIP"], 6380), release.secret(),
                                                identity.client_context(anonymous)).close()
        except (OSError, harness.Closed):
            return False
        return True

    with new_release(stage) as release:
        first, second = (Authority(harness.directory(), name).issue() for name in ("first", "second"))
        put(first)
        release.install(tls={"enabled": True, "existingSecret": "tls", "requireClientCertificate": True})
        before = release.starts()
        assert all_accept(first) and not all_accept(first, anonymous=True) and not all_accept(second)
        with release.writers("the certificate changes", tls=first.client_context()) as writers:
            put(second)
            wait_patiently(lambda: all_accept(second), "the new certificate is served")
            writers.tls = second.client_context()
        assert release.starts() == before


@test
def images_and_persistence_change_and_volumes_grow(stage: Any) -> None:
    with new_release(stage) as release:
        release.install(redis={"appendonly": False})
        with release.writers("a new image"):
            release.helm("upgrade", image={"tag": "next"})
        with release.writers("appendonly"):
            release.helm("upgrade", redis={"args": ["--appendonly", "yes"]})
        assert "Larger volumes" in release.refusal("upgrade", storage="20Gi")
        before = release.starts()
        with release.writers("larger claims"):
            release.ns.kubectl("delete", "statefulset", "orders", "--cascade=orphan")
            release.helm("upgrade", storage="20Gi")
        assert claims(release)[0]["spec"]["resources"]["requests"]["storage"] == "20Gi"
        assert release.starts() == before


@test
def one_replica_keeps_its_data_and_its_secrets_through_careless_upgrades(stage: Any) -> None:
    with new_release(stage) as release:
        put_secret(release.ns, "mine", {"word": "from echo\n"})
        release.install(replicas=1, auth={"existingSecret": "mine", "existingSecretPasswordKey": "word"},
                        redis={"appendonly": False})
        with release.writers("appendonly is turned on, and the Secret is forgotten", "from echo"):
            release.helm("upgrade", auth=None, redis={"args": ["--appendonly", "yes"]})
        assert release.secret() is None


@test
def an_upgrade_from_the_former_chart_keeps_data_and_claims_and_adds_no_password(stage: Any) -> None:
    with new_release(stage) as release:
        make_key(stage, release)
        release.chart = former_samples() / "chart"
        release.install(image="azimuth:previous" if stage.options.previous else "azimuth:latest",
                        redis={"storage": "5Gi"})
        before, release.chart = claims(release), CHART
        with release.writers("the new chart with the old values"):
            release.ns.helm("upgrade", "orders", CHART, "--reuse-values")
        with release.writers("the new image"):
            release.helm("upgrade", image="azimuth:next")
        assert claims(release) == before and release.secret() is None
        with release.writers("3 to 5 to 3"):
            release.upgrade(replicas=5)
            release.helm("upgrade", replicas=3)


@test
def an_upgrade_from_chart_0_2_keeps_data_password_images_and_endpoints(stage: Any) -> None:
    """This upgrade has two risks. Chart 0.2 ignored the `global` values, so they must not suddenly take effect. Its
    pods also lack the label that the current Services select, which must not leave a Service without endpoints."""
    def keeps_endpoints_until_rolled_out() -> bool:
        found = release.endpoints()
        seen.append([len(found[f"orders-{each}"] & members) for each in ("redis", "nodes")])
        return release.is_rolled_out()

    with new_release(stage) as release:
        release.chart = former_samples(CHART_0_2) / "chart"
        release.helm("install", **{"global": {"imageRegistry": "mirror.invalid", "storageClass": "absent",
                                              "redis": {"password": "ignored"}}})
        release.add_namesake()
        release.wait_whole()
        members, password, volumes = set(release.pods()), release.secret(), claims(release)
        seen: list[list[int]] = []
        release.chart = CHART
        with release.writers("the new chart with the old values"):
            notes = release.ns.helm("upgrade", "orders", CHART, "--reuse-values")
            assert "once more" in notes and "useGlobals" in notes, notes
            wait_patiently(lambda: release.budget()[0] <= 3, "the budget counts the members alone")
            wait_patiently(keeps_endpoints_until_rolled_out, "all pods are replaced", 600)
            before = release.starts()
            assert "once more" not in release.helm("upgrade")
            wanted = {"orders-redis": members, "orders-nodes": members,
                      **{f"orders-seed-{n}": {f"orders-{n}"} for n in range(3)}}
            wait_patiently(lambda: keeps_endpoints_until_rolled_out() and release.endpoints() == wanted,
                           "the Services lead to the members alone")
        assert all(map(all, seen)), f"a Service had no endpoint: {seen}"
        assert (release.starts(), release.secret(), claims(release)) == (before, password, volumes)
        assert admits(release, str(password)) == {True} and admits(release, "ignored") == {False}


@test
def a_release_of_chart_0_3_gets_an_aof_and_loses_no_write_when_all_nodes_are_killed(stage: Any) -> None:
    """Chart 0.3 kept only snapshots. The first pod to be replaced is the primary, whose snapshot has no checkpoint."""
    with new_release(stage) as release:
        release.chart = former_samples(CHART_0_3) / "chart"
        release.install(image="azimuth:previous" if stage.options.previous else "azimuth:latest")
        release.azimuth("switchover", "orders-2")
        release.chart = CHART
        with release.writers("the new chart") as writers:
            release.helm("upgrade", image="azimuth:next")
        assert "before it was overwritten" not in release.azimuth("status", ordinal=2)

        keys = [f"key:{n}" for n in range(300)]
        with release.client() as client:
            assert all(client.cmd("SET", key, 1) == "OK" for key in keys)
        for node in release.kube.nodes.values():
            node.power_off()
        side_by_side(*(node.power_on for node in release.kube.nodes.values()))
        wait_patiently(lambda: all(release.status(n).get("ready") for n in range(3)), "all pods run again", 600)
        with release.writers("after the crash"), release.client() as client:
            assert client.pipeline(("SET", "later", 1), ("EXISTS", *keys)) == ["OK", len(keys)]
            assert client.cmd("SCARD", writers.key) >= len(writers.acknowledged)

        with release.writers("a rollback leaves an old AOF behind, and all pods then return to the new chart at once"):
            release.ns.helm("rollback", "orders")
            release.wait_whole()
            release.helm("upgrade")
            release.ns.kubectl("delete", "pods", "--all")


@test
def helm_changes_the_durability_only_when_its_value_changes(stage: Any) -> None:
    def levels() -> set[str]:
        return {level for n in range(3) for level in release.status(n).get("durability", {"": "unknown"}).values()}

    def wait_for(level: str) -> None:
        wait_patiently(lambda: levels() == {level}, f"all ports have {level}")

    with new_release(stage) as release:
        release.chart = former_samples(CHART_0_6) / "chart"
        release.install(image="azimuth:previous" if stage.options.previous else "azimuth:latest", durability="quorum",
                        settings=["listen.1.address=127.0.0.1:8380"])
        release.chart = CHART
        if stage.options.previous:
            release.upgrade()
            assert levels() == {"quorum"}, "the new chart with the earlier image"
        release.upgrade(image="azimuth:next")
        assert levels() == {"quorum"}

        release.azimuth("config", "set", "durability", "async")
        wait_for("async")
        before = release.starts()
        release.upgrade()
        assert release.starts() == before
        release.upgrade(podAnnotations={"replace": "all"})
        assert levels() == {"async"}, "new pods have undone the command"

        release.azimuth("config", "set", "durability", "quorum")
        wait_for("quorum")
        release.upgrade(durability=None)
        wait_for("async")
        release.ns.helm("rollback", "orders")
        release.wait_whole()
        wait_for("quorum")


@test
def kustomize_upgrades_the_former_overlay(stage: Any) -> None:
    with new_release(stage) as release:
        make_key(stage, release)
        release.ns.kubectl("apply", "--kustomize", former_samples() / "overlays/members")
        release.wait_whole()
        with release.client() as client:
            assert client.pipeline(("SET", "kept", "yes"), ("WAIT", 2, 0)) == ["OK", 2]
        with release.writers("the new overlay"):
            release.ns.kubectl("apply", "--kustomize", EXAMPLES / "kubernetes/overlays/members")
        with release.client() as client:
            assert client.cmd("GET", "kept") == b"yes"


if __name__ == "__main__":
    harness.run(__doc__, add_options)
