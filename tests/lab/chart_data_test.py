#!/usr/bin/python3
"""Tests the chart's scheduled backups, and new releases that take their data from a backup or from a running Redis."""
import json
from typing import Any

from lab import Writers, wait_patiently
import harness
from harness import test
from helm_release import CHART, RESTRICTED, Release, new_release, put_secret


def back_up(release: Release, job: str) -> str:
    """Runs the CronJob now, and returns what its last container has printed."""
    release.ns.kubectl("create", "job", job, f"--from=cronjob/{release.name}-backup")
    release.ns.kubectl("wait", f"job/{job}", "--for=condition=Complete", "--timeout=300s")
    return release.ns.kubectl("logs", f"job/{job}")


@test
def backups_are_kept_and_uploaded_and_a_new_release_starts_from_one(stage: Any) -> None:
    with new_release(stage) as release:
        upload = {"image": "redis:8.8", "command": ["sh", "-c", "head -c 5 /backups/latest; echo; ls /backups/*.rdb"]}
        release.install(backup={"schedule": "0 0 1 1 *", "keep": 2, "upload": upload})
        for number in range(3):
            with release.client() as client:
                assert client.cmd("SET", "number", number) == "OK"
            start, *files = back_up(release, f"backup-{number}").split()
            assert start == "REDIS" and len(files) == min(number + 1, 2), files
        source = {"claim": "orders-backups"}
        assert "azimuth restore" in release.refusal("upgrade", bootstrap={"backup": source})

        copy = Release(release.kube, release.ns, "copy")
        assert "No such file" in copy.refusal("install", bootstrap={"backup": {**source, "file": "typo.rdb"}})
        copy.upgrade(bootstrap={"backup": source})
        with copy.client() as client:
            assert client.pipeline(("GET", "number"), ("SET", "number", "later")) == [b"2", "OK"]
        copy.upgrade(replicas=1)
        with copy.client() as client:
            assert client.cmd("GET", "number") == b"later"
        copy.ns.helm("uninstall", "copy")
        said = copy.refusal("install")
        assert "has volumes already" in said and "delete pvc azimuth-data-copy-0 " in said, said

        older = Release(release.kube, release.ns, "older")
        older.install(replicas=1, redis={"args": ["--appendonly", "yes"]}, backup={"schedule": "0 0 1 1 *"},
                      bootstrap={"backup": {**source, "file": files[0].removeprefix("/backups/")}})
        with older.client() as client:
            assert client.cmd("GET", "number") == b"1"
        assert "checked" in back_up(older, "of-one")


@test
def a_scheduled_backup_is_recovered_into_a_new_namespace(stage: Any) -> None:
    """Follows the manual's recovery steps. The old release has a long name on purpose, so that the chart must shorten
    the name of its CronJob."""
    with new_release(stage) as new, new.kube.namespace() as old_ns:
        old = Release(new.kube, old_ns, "payments-settlement-production-eu-central-1-sessions")
        new.helm("install")
        old.install(replicas=1, backup={"schedule": "0 0 1 1 *"})
        with old.client() as client:
            assert client.cmd("SET", "kept", "yes") == "OK"
        [cron_job] = old_ns.kubectl("get", "cronjobs", "--output=name").split()
        old_ns.kubectl("create", "job", "now", f"--from={cron_job}")
        old_ns.kubectl("wait", "job/now", "--for=condition=Complete", "--timeout=300s")
        reader = (CHART.parent / "backup-reader.yaml").read_text().replace("orders", old.name)
        old_ns.kubectl("apply", "--filename=-", input=reader)
        old_ns.kubectl("wait", "--for=condition=Ready", "pod/backup-reader", "--timeout=300s")
        new.wait_whole()
        new.kube.box.run("bash", "-o", "pipefail", "-c", f"""
            kubectl -n {old_ns.name} exec backup-reader -- cat /backups/latest |
            kubectl -n {new.ns.name} exec -i orders-0 -c azimuth -- \\
                env REDISCLI_AUTH={new.secret()} azimuth restore - --yes""")
        with new.client() as client:
            assert client.pipeline(("SET", "later", "yes"), ("GET", "kept")) == ["OK", b"yes"]


@test
def a_new_release_takes_over_from_a_live_redis(stage: Any) -> None:
    with new_release(stage) as release:
        ns, node = release.ns, release.kube.nodes["n1"]
        put_secret(ns, "old-redis", {"redis-password": "secret"})
        overrides = {"spec": {"containers": [{"name": "old", "securityContext": RESTRICTED}]}}
        ns.kubectl("run", "old", "--image=redis:8.8", "--expose", "--port=6379", "--override-type=strategic",
                   "--overrides", json.dumps(overrides), "--", "--requirepass", "secret")
        with Writers(node, [(ns.get("service", "old")["spec"]["clusterIP"], 6379)], "secret") as direct:
            release.helm("install", bootstrap={"redis": {"address": "old:6379"}},
                         auth={"existingSecret": "old-redis", "existingSecretPasswordKey": "redis-password"})
            wait_patiently(lambda: "takeover may be run" in release.azimuth("status", check=False), "all have copied")
            wait_patiently(release.is_rolled_out, "the pods are ready")
        with release.writers("the takeover, and the upgrade after it", "secret"):
            assert "is the primary" in release.azimuth("takeover")
            ns.kubectl("delete", "pod", "old")
            release.helm("upgrade", bootstrap=None)
        with release.client("secret") as client:
            assert client.cmd("SCARD", direct.key) >= len(direct.acknowledged)


if __name__ == "__main__":
    harness.run(__doc__)
