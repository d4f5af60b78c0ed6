#!/usr/bin/python3
"""Renders the Helm chart without a cluster. Checks the effect of its values, that it rejects bad values, and that the
checked-in manifests match the chart. Runs the chart's init container on the files of real servers."""
# load: 55 s, 70 % of a core
# checks: release
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Callable

import yaml  # type: ignore[import]

from common import EXAMPLES, REPOSITORY, provided_by, run
import harness
from harness import test
from kubernetes_schema import Schema

KUBERNETES = EXAMPLES / "kubernetes"
CHART = KUBERNETES / "chart"
CLIENTS = provided_by("../lab/tools.sh", "clients")
# HOME is a temporary folder, so that helm finds no kubeconfig and cannot contact a real cluster.
ENVIRONMENT = {"PATH": f"{CLIENTS}/bin:{os.environ['PATH']}", "HOME": harness.directory()}
SCHEMA = Schema(provided_by("tools.sh") / "usr/lib/python3/dist-packages/kubernetes/client/models")
# These custom resources are not validated, because they are not in the Kubernetes API's schema.
CUSTOM_KINDS = ("Certificate", "ServiceMonitor")

# This sets every value that version 0.1.0 of the chart offered.
FORMER_VALUES: dict[str, Any] = {
    "replicas": "5", "image": "example.com/azimuth:1", "keySecret": "key", "zone": "a", "region": "r",
    "zoneSpread": "DoNotSchedule", "monitoringNamespace": "watch", "settings": ["merge.keys=a:*,b:*"],
    "resources": {"limits": {"memory": "100M"}},
    "redis": {"image": "redis:7", "args": ["--maxclients", 1000000], "storage": "1Gi", "resources": None}}


def helm_template(values: object, *options: str, release: str = "jobs") -> subprocess.CompletedProcess[str]:
    return subprocess.run(["helm", "template", release, CHART, "--kube-version=1.31.0", "--values=-", *options],
                          input=json.dumps(values), capture_output=True, text=True, timeout=120, env=ENVIRONMENT)


def render(values: object, *options: str, release: str = "jobs") -> dict[str, Any]:
    """Renders the chart, validates the objects against the Kubernetes schema, and returns them keyed by "KIND/NAME"."""
    done = helm_template(values, *options, release=release)
    assert done.returncode == 0 and not done.stderr, done.stderr
    objects = [each for each in yaml.safe_load_all(done.stdout) if each]
    faults = [fault for each in objects if each["kind"] not in CUSTOM_KINDS for fault in SCHEMA.faults(each)]
    assert not faults, faults
    # Hooks come last, and one that deletes the StatefulSet has its name.
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in reversed(objects)}


def render_upgrade(before: dict[str, Any], values: object, ready: int = 3) -> dict[str, Any]:
    """Renders the chart as for an upgrade. A mock Kubernetes API serves `before` as the objects that already exist."""
    usual = render(values).values()
    kinds = {"PersistentVolumeClaim", "Pod", "Secret", *(each["kind"] for each in usual)}
    groups = [{"name": name.split("/")[0], "versions": [{"groupVersion": name, "version": "v1"}]}
              for name in {each["apiVersion"] for each in usual} - {"v1"}]
    pages = {name.lower().replace("/", "s/"): each | {"status": {"readyReplicas": ready}}
             for name, each in before.items()}
    pages["v1"] = {"resources": [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in kinds]}
    pages["services"] = {"kind": "ServiceList", "apiVersion": "v1", "items": []}
    pages["api"], pages["apis"] = {"versions": ["v1"]}, {"groups": groups}
    pages["version"] = {"major": "1", "minor": "31", "gitVersion": "v1.31.0"}

    class Api(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            page = next((each for name, each in pages.items() if self.path.split("?")[0].endswith(f"/{name}")), None)
            self.send_response_only(200 if page else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(page or {}).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Api) as api:
        threading.Thread(target=api.serve_forever, args=(0.01,), daemon=True).start()
        try:
            return render(values, "--dry-run=server", "--disable-openapi-validation", "--take-ownership",
                          f"--kube-apiserver=http://127.0.0.1:{api.server_port}")
        finally:
            api.shutdown()


def containers(objects: dict[str, Any]) -> tuple[Any, Any]:
    """Returns the Redis container and the azimuth container."""
    pod = objects["StatefulSet/jobs"]["spec"]["template"]["spec"]
    return pod["initContainers"][-1], pod["containers"][0]


def check_settings(stage: Any, objects: dict[str, Any], address: str = "192.0.2.9") -> set[str]:
    """Checks that azimuth accepts a member's settings, on a Kubernetes node without labels. Returns the lines of
    `check --print`."""
    def expanded(text: str) -> str:
        text = re.sub(r"\$\((\w+)\)", lambda name: {"POD_NAME": "jobs-1", "POD_IP": address}.get(name[1], ""), text)
        return re.sub("/etc/azimuth|/run/users", harness.directory(), text)

    Path(harness.directory(), "azimuth.toml").write_text(objects["ConfigMap/jobs-cluster"]["data"]["azimuth.toml"])
    Path(harness.directory(), "default.password").write_text("secret")
    azimuth = containers(objects)[1]
    variables = {each["name"]: expanded(each.get("value", "from-a-secret")) for each in azimuth["env"]}
    # Check first with all of the container's arguments. Then check with only the settings file, because a command that
    # is started by `kubectl exec` does not get the other arguments.
    printed = [run(stage.binary, "check", "--print", *map(expanded, arguments), env=variables)
               for arguments in (azimuth["args"][1:], azimuth["args"][1:2])]
    return set(printed[0].splitlines())


def argument(container: Any, option: str) -> str:
    return str(container["args"][container["args"].index(option) + 1])


def keeps_aof(objects: dict[str, Any]) -> bool:
    """Whether Redis starts with an AOF. Checks that the init container prepares one in exactly that case."""
    init, redis = objects["StatefulSet/jobs"]["spec"]["template"]["spec"]["initContainers"]
    keeps = re.findall(r"--appendonly (\w+)", " ".join(redis["args"]).lower())[-1:] == ["yes"]
    assert keeps == ("dump.rdb" in init["args"])
    return keeps


# These shell commands run before the real azimuth, and so make the image of a Pod.
NEW_IMAGE = '[ "$1" != trim-aof ] || kill $PPID'  # only the script's own code would call that
OLD_IMAGE = 'case $1 in --help) "$real" --help | grep -v prepare-aof; exit;; prepare-aof) exit 2;; esac'


class Pod:
    """Runs the init container and the Redis of rendered manifests on one pair of volumes, which outlast each start."""

    def __init__(self, stage: Any, server: str = "", busybox: bool = True, image: str = "") -> None:
        self.redis = harness.RedisServer(start=False)
        if server:
            self.redis.program = harness.server_folder(server) + "/redis-server"
        self.data, self.state = Path(self.redis.dir), Path(tempfile.mkdtemp(dir=harness.directory()))
        self.path = tempfile.mkdtemp(dir=harness.directory())
        azimuth = Path(self.path, "azimuth")
        azimuth.write_text(f'#!/bin/sh\nreal="{os.path.abspath(stage.binary)}"\n{image}\nexec "$real" "$@"\n')
        azimuth.chmod(0o755)
        if not busybox:
            self.path += ":" + os.environ["PATH"]
        elif program := shutil.which("busybox"):
            run(program, "--install", "-s", self.path)
        else:
            raise harness.Skipped("no busybox")

    def __enter__(self) -> "Pod":
        return self

    def __exit__(self, *_: object) -> None:
        self.redis.kill()

    def local(self, words: list[str]) -> list[str]:
        volumes = {"/data": str(self.data), "/var/lib/azimuth": str(self.state)}
        return [volumes.get(word, word.replace("$$", "$")) for word in words]

    def init(self, objects: dict[str, Any]) -> subprocess.CompletedProcess[str]:
        first = objects["StatefulSet/jobs"]["spec"]["template"]["spec"]["initContainers"][0]
        return subprocess.run(self.local(first["command"] + first["args"]), cwd=self.data, env={"PATH": self.path},
                              capture_output=True, text=True, timeout=60)

    def start(self, objects: dict[str, Any], init: bool = True) -> None:
        """Without `init`, the pod stands for one of an earlier chart."""
        if init:
            done = self.init(objects)
            assert done.returncode == 0, f"the init container ended with {done.returncode}: {done.stdout}{done.stderr}"
        arguments = containers(objects)[0]["args"]
        self.redis.options = self.local(arguments[arguments.index("--save"):])
        self.redis.start()

    def ask(self, *words: object) -> Any:
        with self.redis.connect() as client:
            return client.cmd(*words)

    def stop(self) -> None:
        self.redis.kill(signal.SIGTERM)

    def shift(self, pattern: str, seconds: int) -> None:
        """Moves the modification times of files, in place of waiting."""
        for each in self.data.glob(pattern):
            os.utime(each, (each.stat().st_mtime + seconds,) * 2)

    def files(self) -> dict[str, bytes]:
        return {str(each.relative_to(volume)): each.read_bytes()
                for volume in (self.data, self.state) for each in volume.rglob("*") if each.is_file()}

    def save_history(self, *forks: tuple[str, int]) -> None:
        """Writes azimuth's files. Each fork is an epoch's replication id and first offset."""
        text = "azimuth group state 1\ncluster jobs\nnode jobs-0\n"
        text += "".join(f"fork {epoch} {replid} {begin}\n" for epoch, (replid, begin) in enumerate(forks, 1))
        fnv = 0xcbf29ce484222325
        for byte in text.encode():
            fnv = (fnv ^ byte) * 0x100000001b3 % 2**64
        (self.state / "group.state").write_text(f"{text}checksum {fnv:016x}\n")
        (self.state / "merge.past").touch()


def with_both_images(body: Callable[[Any, str], None]) -> Any:
    """Makes a test that runs with `azimuth prepare-aof`, and again with the script's own code for older images."""
    def both(stage: Any) -> None:
        for image in (NEW_IMAGE, OLD_IMAGE):
            body(stage, image)

    both.__name__ = body.__name__
    return test(both)


@test
def the_manifests_are_those_of_the_chart(_: Any) -> None:
    run("helm", "lint", "--strict", CHART, "--kube-version=1.29.0", env=ENVIRONMENT)
    generated = run(KUBERNETES / "generate.sh", env=ENVIRONMENT)
    assert (KUBERNETES / "statefulset.yaml").read_text() == generated, "run examples/kubernetes/generate.sh"


@test
def the_chart_and_its_install_commands_have_the_version_of_the_release(_: Any) -> None:
    [version] = re.findall(r"project\(azimuth VERSION (\S+)", (REPOSITORY / "CMakeLists.txt").read_text())
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (version, version)
    pages = "".join(each.read_text() for each in (REPOSITORY / "README.md", *EXAMPLES.rglob("*.md")))
    assert set(re.findall(r"YOUR-REGISTRY/azimuth:([0-9.]+)", pages)) == {version}


@test
def the_schema_and_the_commented_values_name_the_same_keys(_: Any) -> None:
    def compare(values: dict[str, Any], schema: dict[str, Any], ignored: set[str]) -> None:
        assert values.keys() == schema["properties"].keys() - ignored
        for key, value in values.items():
            if value and schema["properties"][key].get("additionalProperties") is False:
                compare(value, schema["properties"][key], set())

    given = yaml.safe_load((CHART / "values.yaml").read_text())
    compare(given, json.loads((CHART / "values.schema.json").read_text()),
            # These two keys are only in the schema, because a parent chart passes them.
            {"global", "enabled"})
    assert not given.keys() - set(re.findall(r"`(\w+)[`.]", (CHART / "README.md").read_text()))


@test
def the_values_of_the_former_chart_mean_the_same(stage: Any) -> None:
    objects = render(FORMER_VALUES)
    redis, azimuth = containers(objects)
    check_settings(stage, objects)
    assert (redis["image"], azimuth["image"]) == ("redis:7", "example.com/azimuth:1")
    assert argument(redis, "--maxclients") == "1000000" and not {"--maxmemory", "--requirepass"} & set(redis["args"])
    assert {"--set=node.zone=a", "--set=merge.keys=a:*,b:*"} <= set(azimuth["args"])
    assert [claim["spec"]["resources"]["requests"]["storage"]
            for claim in objects["StatefulSet/jobs"]["spec"]["volumeClaimTemplates"]] == ["64Mi", "1Gi"]
    assert not [name for name in objects if name.startswith("Secret/")]


@test
def one_value_gives_the_cluster_its_durability_and_overrides_no_listener(stage: Any) -> None:
    rest = ["listen.1.address=127.0.0.1:8380", "listen.1.protocol=rest"]
    objects = render({"durability": "quorum", "settings": rest})
    printed = check_settings(stage, objects)
    assert 'cluster.initial_durability="quorum"' in printed, printed
    assert not [line for line in printed if re.fullmatch(r'listen\.\d\.durability="quorum"', line)], printed
    # An older image refuses the cluster's setting in these places, and needs one for each listener.
    azimuth = containers(objects)[1]
    assert "initial_durability" not in json.dumps(azimuth)
    for listener in 0, 1:
        assert f'--set=listen.{listener}.durability="quorum" # only up to 0.6.0' in azimuth["args"]

    own = render({"durability": "quorum", "settings": [*rest, "listen.1.durability=quorum"]})
    assert 'listen.1.durability="quorum"' in check_settings(stage, own)
    for empty in "", None:
        assert 'cluster.initial_durability="async"' in check_settings(stage, render({"durability": empty}))


@test
def azimuth_may_only_read_the_volume_of_redis(_: Any) -> None:
    mounts = [mount for each in containers(render({})) for mount in each["volumeMounts"]
              if mount["name"] == "redis-data"]
    assert sorted((each["mountPath"], each.get("readOnly", False)) for each in mounts) == [
        ("/data", False), ("/data", True)]


@test
def the_number_of_replicas_is_not_in_the_pods(stage: Any) -> None:
    one, five = render({"replicas": 1}), render({"replicas": 5})
    check_settings(stage, one)
    assert one["StatefulSet/jobs"]["spec"]["template"] == five["StatefulSet/jobs"]["spec"]["template"]


@test
def memory_follows_the_limit_however_that_is_written(stage: Any) -> None:
    for limit, mebibytes in (("64Mi", 14), ("1Gi", 446), ("1.5Gi", 676), ("2G", 843), ("4294967296", 1828)):
        objects = render({"redis": {"resources": {"limits": {"memory": limit}}}})
        check_settings(stage, objects)
        assert int(argument(containers(objects)[0], "--maxmemory")) >> 20 == mebibytes, limit


@test
def the_grace_period_covers_the_last_save_unless_a_value_sets_it(_: Any) -> None:
    large: dict[str, Any] = {"redis": {"resources": {"limits": {"memory": "56Gi"}}}}
    cases: list[tuple[object, int]] = [(large, 1101), ({**large, "terminationGracePeriodSeconds": 120}, 120),
                                       ({"redis": {"resources": None, "storage": "50G"}}, 1020)]
    for values, seconds in cases:
        pod = render(values)["StatefulSet/jobs"]["spec"]["template"]["spec"]
        assert pod["terminationGracePeriodSeconds"] == seconds, values


@test
def an_image_is_a_string_or_a_map(_: Any) -> None:
    for given, meant in (("image.tag=1,redis.image.tag=8.10", ["redis:8.10", "azimuth:1"]),
                         ("image.repository=r,image.registry=example.com,redis.image.repository=valkey/valkey",
                          ["valkey/valkey:latest", "example.com/r:latest"]),
                         ("image=redis/azimuth-redis:1", ["redis:8.8", "redis/azimuth-redis:1"]),
                         ("image.digest=sha256:0,redis.image=r:1", ["r:1", "azimuth@sha256:0"])):
        assert [each["image"] for each in containers(render({}, "--set", given))] == meant


@test
def every_option_at_once_is_valid(stage: Any) -> None:
    mount = {"name": "extra", "mountPath": "/extra"}
    values: dict[str, Any] = {
        "auth": {"password": 'a "b": $(c) #\n', "users": {"Job_1": {"permissions": "+get", "existingSecret": "s"}}},
        "imagePullSecrets": ["a", {"name": "b"}], "storageClass": "fast", "storage": "3Gi",
        "service": {"type": "LoadBalancer", "port": 7000, "annotations": {"a": "b"}, "nodePort": 30000,
                    "loadBalancerSourceRanges": ["192.0.2.0/24"]},
        "sentinel": {"enabled": True, "masterSet": "1", "existingSecret": "s"}, "admin": {"existingSecret": "a"},
        "settings": ["listen.1.address=0.0.0.0:6381"], "commonLabels": {"team": 7}, "runtimeClassName": "gvisor",
        "readinessProbe": {"periodSeconds": 2}, "livenessProbe": {"initialDelaySeconds": 9},
        "terminationGracePeriodSeconds": 600, "extraInitContainers": [{"name": "first", "image": "first"}],
        "backup": {"schedule": "@daily", "existingClaim": "c", "upload": {"image": "up", "volumeMounts": [mount]}},
        "bootstrap": {"redis": {"address": "old:6379"}},
        "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
        "networkPolicy": {"extraIngress": [{"ports": [{"port": 9121}]}], "clientsFrom": [{"podSelector": {}}]},
        "serviceAccount": {"annotations": {"a": "b"}},
        "nodeSelector": {"a": "b"}, "tolerations": [{"operator": "Exists"}], "priorityClassName": "high",
        "podLabels": {"a": 1}, "podAnnotations": {"prometheus.io/scrape": False},
        "podSecurityContext": {"runAsNonRoot": True}, "securityContext": {"privileged": False},
        "extraEnv": [{"name": "A", "value": "b"}], "extraVolumes": [{"name": "extra", "emptyDir": {}}],
        "extraVolumeMounts": [mount], "extraContainers": [{"name": "exporter", "image": "exporter"}]}
    check_settings(stage, render(values))
    check_settings(stage, render({"ipv6": True}), "2001:db8::9")
    objects = render({**values, "tls": {"enabled": True, "certManager": {"issuerRef": {"name": "ca"}}}}, "-n", "prod")
    assert {(each["metadata"]["namespace"], each["metadata"]["labels"]["team"])
            for each in objects.values()} == {("prod", "7")}
    azimuth = containers(objects)[1]
    assert {"--set=listen.2.protocol=sentinel", "--set=listen.2.tls_key_file=/run/tls/tls.key"} <= set(azimuth["args"])
    assert (azimuth["readinessProbe"]["periodSeconds"], azimuth["readinessProbe"]["failureThreshold"]) == (2, 5)
    assert objects["Service/jobs-redis"]["spec"]["loadBalancerSourceRanges"] == ["192.0.2.0/24"]
    assert objects["NetworkPolicy/jobs"]["spec"]["ingress"][0] == {"from": [{"podSelector": {}}],
                                                                   "ports": [{"port": 6380}, {"port": 26379}]}
    assert objects["Secret/jobs-auth"]["data"] == {"password": "YSAiYiI6ICQoYykgIwo="}
    volumes = objects["StatefulSet/jobs"]["spec"]["template"]["spec"]["volumes"]
    certificate = objects["Certificate/jobs"]["spec"]
    assert certificate["secretName"] in [volume.get("secret", {}).get("secretName") for volume in volumes]
    assert "jobs-redis.prod.svc" in certificate["dnsNames"]
    selector = objects["ServiceMonitor/jobs"]["spec"]["selector"]["matchLabels"]
    assert [name for name, each in objects.items()
            if selector.items() <= each["metadata"]["labels"].items()] == ["Service/jobs-nodes"]


@test
def sentinels_name_one_master_unless_the_release_had_it_otherwise(_: Any) -> None:
    def values(**more: bool) -> dict[str, Any]:
        return {"sentinel": {"enabled": True, **more}}

    def names_itself(objects: dict[str, Any]) -> bool:
        return "--set=sentinel.names_itself=true" in containers(objects)[1]["args"]

    # `older` stands for a release of an older chart version, whose objects lack the current chart's annotations.
    # Rendering without a cluster leaves those annotations out too.
    older = render(values(namesItself=True))
    assert names_itself(older) and not names_itself(render(values())) and not names_itself(render_upgrade({}, values()))
    kept = render_upgrade(older, values())
    changed = render_upgrade(kept, values(namesItself=False))
    assert names_itself(kept) and names_itself(render_upgrade(kept, values()))
    assert not names_itself(changed) and not names_itself(render_upgrade(changed, values()))
    overridden = render(values(namesItself=True) | {"settings": ["sentinel.names_itself=false"]})
    assert not names_itself(render_upgrade(overridden, values()))


@test
def the_service_monitor_logs_in_with_the_admin_password(_: Any) -> None:
    secret = {"name": "a", "key": "password"}
    variable = {"name": "AZIMUTH_ADMIN_PASSWORD", "valueFrom": {"secretKeyRef": secret}}
    cases: list[dict[str, Any]] = [{"admin": {"existingSecret": "a"}},
                                   {"extraEnv": [variable], "settings": ["admin.password=env:AZIMUTH_ADMIN_PASSWORD"]}]
    for values in cases:
        objects = render({"serviceMonitor": {"enabled": True}, **values})
        assert objects["ServiceMonitor/jobs"]["spec"]["endpoints"][0]["authorization"]["credentials"] == secret
        *_, password, settings = containers(objects)[1]["env"]
        assert password == variable and "admin.password=env:AZIMUTH_ADMIN_PASSWORD\n" in settings["value"]


@test
def selectors_match_the_members_and_no_application_of_the_same_name(_: Any) -> None:
    def selecting(objects: dict[str, Any], labels: dict[str, str]) -> set[str]:
        pod = objects["StatefulSet/jobs"]["spec"]["template"]["spec"]
        selectors = {"budget": objects["PodDisruptionBudget/jobs"]["spec"]["selector"],
                     "policy": objects["NetworkPolicy/jobs"]["spec"]["podSelector"],
                     "spread": pod["topologySpreadConstraints"][0]["labelSelector"],
                     **{each: {"matchLabels": objects[f"Service/jobs-{each}"]["spec"]["selector"]}
                        for each in ("redis", "nodes")}}
        return {name for name, each in selectors.items() if each["matchLabels"].items() <= labels.items()
                and all(labels.get(rule["key"]) in rule["values"] for rule in each.get("matchExpressions", []))}

    everything, pod_name = {"budget", "policy", "spread", "redis", "nodes"}, "statefulset.kubernetes.io/pod-name"
    older_member, application = {"app": "jobs", pod_name: "jobs-2"}, {"app": "jobs", pod_name: "jobs-web-2"}
    usual, strict = render({}), render({"strictSelectors": True})
    template = usual["StatefulSet/jobs"]["spec"]["template"]
    assert strict["StatefulSet/jobs"]["spec"]["template"] == template
    assert selecting(usual, older_member) == everything and selecting(usual, application) == {"redis", "nodes"}
    assert selecting(strict, older_member | template["metadata"]["labels"]) == everything
    assert not selecting(strict, application)


@test
def global_values_apply_where_the_charts_own_say_nothing(_: Any) -> None:
    def effect(values: dict[str, Any]) -> tuple[Any, ...]:
        objects = render(values)
        spec = objects["StatefulSet/jobs"]["spec"]
        return ([each["image"] for each in containers(objects)],
                [each["name"] for each in spec["template"]["spec"].get("imagePullSecrets", [])],
                {each["spec"].get("storageClassName") for each in spec["volumeClaimTemplates"]},
                objects.get("Secret/jobs-auth", {}).get("data"))

    given = {"global": {"imageRegistry": "m.example", "imagePullSecrets": ["a", {"name": "b"}], "storageClass": "fast",
                        "redis": {"password": "abc"}, "other": 1}}
    assert effect({**given, "redis": {"image": "valkey/valkey:9"}}) == (
        ["m.example/valkey/valkey:9", "m.example/azimuth:latest"], ["a", "b"], {"fast"}, {"password": "YWJj"})
    assert effect({**given, "image": "localhost:5000/a:1", "redis": {"image": {"registry": "r.example"}},
                   "imagePullSecrets": ["b"], "storageClass": "own", "auth": {"existingSecret": "s"}}) == (
        ["r.example/redis:8.8", "localhost:5000/a:1"], ["b", "a"], {"own"}, None)
    of_another_chart = {"global": {"redis": {"password": {"secret": "s"}}, "imagePullSecrets": {"a": 1}}}
    assert effect({**given, "useGlobals": False}) == effect(of_another_chart) == effect({})


@test
def a_long_name_fits_or_is_refused(_: Any) -> None:
    backup = {"backup": {"schedule": "@daily", "existingClaim": "c"}, "sentinel": {"enabled": True}}
    cron_jobs = set()
    for release in ("a" * 45, "a" * 52, "a" * 51 + "b"):
        for kind, _, name in (each.partition("/") for each in render(backup, release=release)):
            assert len(name) <= {"StatefulSet": 52, "CronJob": 52}.get(kind, 63), name
            cron_jobs |= {name} if kind == "CronJob" else set()
    assert len(cron_jobs) == 3 and "a" * 45 + "-backup" in cron_jobs
    assert "fullnameOverride" in helm_template({}, release="a" * 53).stderr
    assert "StatefulSet/" + "a" * 53 in render({}, "--is-upgrade", release="a" * 53)


@test
def a_name_with_a_dot_is_refused_with_advice_that_works(_: Any) -> None:
    assert "set fullnameOverride=shop-v1-2" in helm_template({}, release="shop-v1.2").stderr
    objects = render({"fullnameOverride": "shop-v1-2"}, release="shop-v1.2")
    assert "StatefulSet/shop-v1-2" in objects and not any("." in name for name in objects)


@test
def redis_6_takes_the_arguments(_: Any) -> None:
    arguments = containers(render({}))[0]["args"]
    server = harness.RedisServer(*arguments[arguments.index("--min-replicas-to-write"):], start=False)
    server.options[server.options.index("/data")] = server.dir
    server.program = harness.server_folder("redis-6.0") + "/redis-server"
    try:
        with server.start().connect() as client:
            assert client.cmd("CONFIG", "GET", "save")[1] == b"60 1"
            for name, value in (("expire", b"yes"), ("server-del", b"yes"), ("user-del", b"yes"), ("eviction", b"no")):
                assert client.cmd("CONFIG", "GET", f"lazyfree-lazy-{name}")[1] == value, name
            assert b"slave 104018739 0 0" in client.cmd("CONFIG", "GET", "client-output-buffer-limit")[1]
    finally:
        server.kill()


@test
def redis_keeps_an_aof_unless_the_values_decline_it_or_it_might_fill_the_volume(_: Any) -> None:
    large = {"resources": {"limits": {"memory": "4Gi"}}}
    cases: list[tuple[dict[str, Any], bool]] = [
        ({}, True), ({"appendonly": False}, False), ({"args": ["--APPENDONLY", "no"]}, False),
        ({"args": ["--save", ""]}, False), ({"args": ['--save ""', "--hz", 20]}, False),
        ({"args": ["--save", "", "--save", 9, 1]}, True), ({"args": ["--save", ""], "appendonly": True}, True),
        ({"args": ["--include", "/extra/redis.conf"]}, False), ({"resources": None}, False),
        ({"args": ["--aclfile", "/extra/users"]}, False), ({"args": ["--user", "app", "on"]}, True),
        ({"args": ["--auto-aof-rewrite-percentage", 0]}, False), ({"args": ["--auto-aof-rewrite-min-size 8gb"]}, False),
        ({"storage": "1Gi"}, False), ({"storage": "1Gi", "args": ["--maxmemory", "200mb"]}, True),
        ({"storage": "2Gi", "args": ["--maxmemory", "0"]}, False), (large, False), (large | {"storage": "8Gi"}, True),
        (large | {"appendonly": True}, True), (large | {"args": ["--appendonly yes"]}, True)]
    for values, wanted in cases:
        assert keeps_aof(render({"redis": values})) == wanted, values

    small = {"redis": {"storage": "1Gi"}}
    installed = render_upgrade({}, small)
    assert keeps_aof(installed) and keeps_aof(render_upgrade(installed, small))
    assert not keeps_aof(render_upgrade(render(small), {}))
    assert keeps_aof(render_upgrade(render({"redis": {"appendonly": False}}), {}))


@test
def a_release_without_a_ready_pod_gets_its_first_aof_only_in_the_next_upgrade(_: Any) -> None:
    on, off = render({}), render({"redis": {"appendonly": False}})
    mended = render_upgrade(off, {}, ready=0)
    assert not keeps_aof(mended) and keeps_aof(render_upgrade(mended, {}))
    assert keeps_aof(render_upgrade(off, {"redis": {"appendonly": True}}, ready=0))

    def pod_of(objects: dict[str, Any]) -> dict[str, Any]:
        return {"Pod/jobs-0": objects["StatefulSet/jobs"]["spec"]["template"] | {"apiVersion": "v1", "kind": "Pod"}}

    deleted = {"ConfigMap/jobs-cluster": off["ConfigMap/jobs-cluster"]}
    for before, wanted in ((on, True), (off | pod_of(on), True), (off | pod_of(off), False),
                           (deleted, False), (deleted | pod_of(off), True)):
        assert keeps_aof(render_upgrade(before, {}, ready=0)) == wanted, list(before)


@with_both_images
def redis_starts_from_its_newer_file_whenever_the_aof_is_turned_on(stage: Any, image: str) -> None:
    on, off = render({}), render({"redis": {"appendonly": False}})
    for server, busybox in (("", False), ("", True), ("redis-6.0", True), ("redis-8.8", True), ("valkey-9", True)):
        with Pod(stage, server, busybox, image) as pod:
            pod.start(off, init=False)
            assert pod.ask("INCR", "n") == 1
            pod.stop()
            pod.start(on)
            assert pod.ask("SAVE") == "OK" and pod.ask("INCR", "n") == 2, server

            # The snapshot ends long after the last write, which it lacks. Then Redis crashes.
            pod.shift("dump.rdb", 600)
            pod.redis.kill()
            pod.start(on)
            assert pod.ask("INCR", "n") == 3, server

            # First a rollback, and then the value, turn the AOF off for ten seconds.
            for count, by_value in ((4, False), (6, True)):
                pod.stop()
                pod.shift("**/appendonly.aof*", -10)
                pod.start(off, init=by_value)
                assert pod.ask("INCR", "n") == count, server
                pod.stop()
                pod.start(on)
                assert pod.ask("INCR", "n") == count + 1, server
                assert (pod.data / "outdated-aof").exists() == by_value


@with_both_images
def a_crashed_redis_does_not_start_from_an_older_or_empty_snapshot(stage: Any, image: str) -> None:
    on, outgrown = render({}), render({"redis": {"resources": {"limits": {"memory": "3Gi"}}}})
    assert not keeps_aof(outgrown)
    with Pod(stage, image=image) as pod:
        pod.start(on)
        assert pod.ask("SAVE") == "OK" and pod.ask("INCR", "n") == 1
        pod.redis.kill()
        pod.shift("dump.rdb", -10)
        try:
            pod.start(outgrown)
        except AssertionError as refusal:
            assert "the AOF has writes that the snapshot lacks" in str(refusal).partition("ended with 1")[2]
        else:
            raise AssertionError("Redis has started without its AOF")

        (pod.data / "dump.rdb").write_bytes(b"")
        pod.shift("dump.rdb", 10)
        pod.start(on)
        assert pod.ask("INCR", "n") == 2

        pod.stop()
        pod.start(outgrown)
        assert pod.ask("INCR", "n") == 3


@with_both_images
def transactions_survive_a_restart_although_the_default_user_may_not_write(stage: Any, image: str) -> None:
    """Redis 7.0 checks the transactions in an AOF against the default user's rights, and drops those that fail."""
    objects = render({"redis": {"args": "--user default on nopass +@all -@write --user app on >pw ~* +@all".split()}})
    with Pod(stage, image=image) as pod:
        for count in (1, 2):
            pod.start(objects)
            with pod.redis.connect() as client:
                replies = client.pipeline(("AUTH", "app", "pw"), ("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",))
            assert replies[-1] == [count, count], replies
            pod.stop()


@with_both_images
def the_unfinished_snapshot_of_a_crash_takes_no_room_from_the_aof(stage: Any, image: str) -> None:
    with Pod(stage, image=image) as pod:
        pod.start(render({"redis": {"appendonly": False}}), init=False)
        assert pod.ask("INCR", "n") == 1 and pod.ask("SAVE") == "OK"
        assert pod.ask("CONFIG", "SET", "rdb-key-save-delay", 60_000_000) == "OK"
        with pod.redis.connect() as client:
            client.send("SAVE")
            harness.wait_until(lambda: list(pod.data.glob("temp-*")))
            pod.redis.kill()
        pod.start(render({}))
        assert pod.ask("INCR", "n") == 2 and not list(pod.data.glob("temp-*"))


@with_both_images
def an_aof_that_config_set_began_is_loaded_under_its_own_name(stage: Any, image: str) -> None:
    names = ["--dbfilename", "my.rdb", "--appendfilename", "my.aof", "--appenddirname", "parts"]
    on, off = (render({"redis": {"args": names, "appendonly": each}}) for each in (True, False))
    for has_aof in (False, True):
        with Pod(stage, image=image) as pod:
            pod.start(off, init=False)
            assert pod.ask("INCR", "n") == 1 and pod.ask("SAVE") == "OK"
            if has_aof:
                assert pod.ask("CONFIG", "SET", "appendonly", "yes") == "OK"
                harness.wait_until(lambda: b"aof_rewrite_in_progress:0" in pod.ask("INFO", "persistence"))
                assert pod.ask("INCR", "n") == 2
            pod.redis.kill()
            pod.start(on)
            assert pod.ask("INCR", "n") == 2 + has_aof


@with_both_images
def azimuth_forgets_its_former_history_only_if_the_snapshot_has_no_write_past_the_fork(stage: Any, image: str) -> None:
    on = render({})
    for end in (99, 9_999, 99_999, 9_999_999_999):
        size = next((size for size in (1, 2, 4) if end < 1 << 8 * size - 1), 0)
        offset = bytes([0xc0 + size // 2]) + end.to_bytes(size, "little") if size else b"\x0a%d" % end
        for fork in (end, end - 1):
            with Pod(stage, image=image) as pod:
                (pod.data / "dump.rdb").write_bytes(b"REDIS0009\xfa\x07repl-id\x28" + b"a" * 40 + b"\xfa\x0brepl-offset"
                                                    + offset + b"\xfa\x08aof-base\xc0\x00\xff" + bytes(8))
                pod.save_history(("a" * 40, 0), ("b" * 40, fork))
                pod.start(on)
                assert (pod.state / "merge.past").exists() == (fork < end), (end, fork)


@test
def the_command_and_the_script_leave_the_same_files(stage: Any) -> None:
    on = render({})
    for server in ("", "redis-6.0"):
        with Pod(stage, server) as source:
            source.start(on)
            with source.redis.connect() as replica:  # A Redis saves its position only once it has had a replica.
                replica.send("SYNC")
                harness.wait_until(lambda: b"repl_backlog_active:1" in source.ask("INFO", "replication"))
            harness.wait_until(lambda: b"rdb_bgsave_in_progress:0" in source.ask("INFO", "persistence"))
            assert source.ask("INCR", "n") == 1 and source.ask("SAVE") == "OK"
            [replid] = re.findall(r"master_replid:(\w+)", source.ask("INFO", "replication").decode())
        for each in source.data.glob("**/*.aof"):
            if "base" not in each.name:
                each.write_bytes(each.read_bytes() + b"*2\r\n$4\r\nINCR")
        (source.data / "temp-7.rdb").touch()

        for snapshot, aof, marked in itertools.product(("none", "empty", "whole"), ("none", "older", "newer"), (0, 1)):
            missing = {"appendonly*": aof == "none", "aof-in-use": not marked, "dump.rdb": snapshot == "none"}
            unwanted = shutil.ignore_patterns(*filter(missing.get, missing))
            left = []
            for image in (NEW_IMAGE, OLD_IMAGE):
                pod = Pod(stage, image=image)
                shutil.copytree(source.data, pod.data, ignore=unwanted, dirs_exist_ok=True)
                if snapshot == "empty":
                    (pod.data / "dump.rdb").write_bytes(b"")
                pod.shift("**/appendonly.aof*", -600 if aof == "older" else 600)
                pod.save_history((replid, 0))
                assert pod.init(on).returncode == 0
                left.append(pod.files())
            case = server, snapshot, aof, marked
            assert left[0] == left[1], (case, list(left[0]), list(left[1]))
            replaced = snapshot == "whole" and aof != "newer"
            assert left[0].get("appendonly.aof", b"").startswith(b"REDIS") == replaced, case
            assert ("merge.past" in left[0]) == (marked or not replaced), case
            set_aside = any(name.startswith("outdated-aof") for name in left[0])
            assert set_aside == (replaced and aof == "older" and not marked), case
            assert not any(each.endswith(b"INCR") for name, each in left[0].items() if "outdated" not in name), case


def leave_an_outdated_aof(pod: Pod, objects: dict[str, Any]) -> None:
    """Leaves a stopped Redis whose AOF has n = 1, and whose later snapshot has n = 2."""
    pod.start(objects)
    assert pod.ask("INCR", "n") == 1 and pod.ask("CONFIG", "SET", "appendonly", "no") == "OK"
    assert pod.ask("INCR", "n") == 2
    pod.stop()
    pod.shift("**/appendonly.aof*", -600)


@test
def a_failure_of_azimuth_stops_the_pod_and_the_script_does_not_step_in(stage: Any) -> None:
    on = render({})
    with Pod(stage) as pod:
        leave_an_outdated_aof(pod, on)
        before, azimuth = pod.files(), Path(pod.path, "azimuth")
        working = azimuth.read_text()
        for word, end in itertools.product(("--help", "prepare-aof"), ("exit 1", "exit 2", "exit 127", "kill -9 $$")):
            azimuth.write_text(working.replace("\nexec", f'\n[ "$1" != {word} ] || {end}\nexec'))
            assert pod.init(on).returncode != 0 and pod.files() == before, (word, end)


@with_both_images
def a_replacement_that_fails_midway_is_completed_by_the_next_start(stage: Any, image: str) -> None:
    on = render({})
    with Pod(stage, image=image) as pod:
        leave_an_outdated_aof(pod, on)
        (pod.data / "aof-in-use").unlink()
        (pod.data / "outdated-aof").touch()
        before, failed = pod.files(), pod.init(on)
        assert failed.returncode != 0 and "outdated-aof" in failed.stderr and pod.files() == before
        (pod.data / "outdated-aof").unlink()
        (pod.data / "temp-copy").write_bytes(b"REDIS")  # as after a crash during the copy
        pod.start(on)
        assert pod.ask("INCR", "n") == 3 and list(pod.data.glob("outdated-aof/*"))


@test
def prepare_aof_refuses_bad_input_and_a_running_redis_and_changes_nothing(stage: Any) -> None:
    def refusal(*words: str | Path) -> str:
        before = pod.files()
        done = subprocess.run([stage.binary, "prepare-aof", *words], capture_output=True, text=True, timeout=60)
        assert done.returncode in (1, 2) and pod.files() == before, words
        return done.stderr

    on = render({})
    with Pod(stage) as pod:
        leave_an_outdated_aof(pod, on)
        assert "No such file" in refusal(pod.data / "typo")
        assert "Not a directory" in refusal(pod.data / "dump.rdb")
        assert "Not a directory" in refusal(pod.data, "--marker", pod.data / "dump.rdb/marker")
        assert "Is a directory" in refusal(pod.data, "--dbfilename", "appendonlydir", "--appenddirname", "other")
        assert "must differ" in refusal(pod.data, "--appendfilename", "dump.rdb")
        assert "yes or no" in refusal(pod.data, "--aof-load-truncated", "maybe")
        for name in (".", "appendonlydir/."):
            assert "not a path" in refusal(pod.data, "--appenddirname", name)
        pod.start(on, init=False)
        assert pod.ask("PING") == "PONG" and "another process writes" in refusal(pod.data)


@test
def a_damaged_snapshot_does_not_replace_the_aof(stage: Any) -> None:
    on = render({})
    with Pod(stage) as pod:
        leave_an_outdated_aof(pod, on)
        snapshot = pod.data / "dump.rdb"
        whole = snapshot.read_bytes()
        for damaged in (whole[:-3], whole.replace(b"redis-bits", b"redis-bats"), bytes(len(whole))):
            snapshot.write_bytes(damaged)
            before, failed = pod.files(), pod.init(on)
            assert failed.returncode == 1 and "is damaged" in failed.stderr and pod.files() == before
        snapshot.unlink()
        pod.start(on)
        assert pod.ask("GET", "n") == b"1"


@with_both_images
def a_snapshot_is_in_the_history_from_the_last_epoch_of_its_id_to_the_earliest_fork(stage: Any, image: str) -> None:
    on, a, b, c = render({}), "a" * 40, "b" * 40, "c" * 40
    for forks, included in (([(a, 0), (a, 10)], True), ([(a, 0), (a, 10), (b, 50)], True),
                            ([(a, 0), (b, 50), (c, 10)], False), ([(b, 0)], False)):
        pod = Pod(stage, image=image)
        (pod.data / "dump.rdb").write_bytes(b"REDIS0009\xfa\x07repl-id\x28" + a.encode()
                                            + b"\xfa\x0brepl-offset\xc0\x32\xff" + bytes(8))
        pod.save_history(*forks)
        assert pod.init(on).returncode == 0 and (pod.state / "merge.past").exists() != included, forks


@with_both_images
def a_snapshot_without_a_date_is_loaded_if_there_is_no_aof(stage: Any, image: str) -> None:
    with Pod(stage, image=image) as pod:
        pod.start(render({"redis": {"appendonly": False}}))
        assert pod.ask("INCR", "n") == 1
        pod.stop()
        os.utime(pod.data / "dump.rdb", (0, 0))
        pod.start(render({}))
        assert pod.ask("INCR", "n") == 2


@test
def services_keep_a_client_at_one_pod_unless_that_is_turned_off(_: Any) -> None:
    for service, wanted in (({}, ("ClientIP", {"clientIP": {"timeoutSeconds": 86400}})),
                            ({"sessionAffinity": "None"}, ("None", None))):
        objects = render({"service": service, "sentinel": {"enabled": True}})
        for spec in (objects[f"Service/jobs-{each}"]["spec"] for each in ("redis", "sentinel")):
            assert (spec["sessionAffinity"], spec.get("sessionAffinityConfig")) == wanted


@test
def services_prefer_the_same_zone_by_the_name_that_older_clusters_know(_: Any) -> None:
    for flags, wanted in (("--kube-version=1.30.0", None), ("--kube-version=1.33.4-eks-1", "PreferClose"),
                          ("", "PreferClose")):
        objects = render({"sentinel": {"enabled": True}}, *flags.split())
        for each in ("redis", "sentinel"):
            assert objects[f"Service/jobs-{each}"]["spec"].get("trafficDistribution") == wanted, flags


@test
def a_load_balancer_gets_affinity_only_on_request(_: Any) -> None:
    for kind, given, wanted in (("LoadBalancer", "", None), ("NodePort", "", "ClientIP"),
                                ("LoadBalancer", None, None),  # as with --reuse-values
                                ("LoadBalancer", "ClientIP", "ClientIP")):
        service = {"type": kind} | ({} if given == "" else {"sessionAffinity": given})
        values = {"service": service, "auth": {"enabled": False}, "sentinel": {"enabled": True}}
        manifests = render(values)
        for objects in (manifests, render_upgrade(manifests, values)):
            spec = objects["Service/jobs-redis"]["spec"]
            assert (spec.get("sessionAffinity"), "sessionAffinityConfig" in spec) == (wanted, bool(wanted)), values
            assert objects["Service/jobs-sentinel"]["spec"]["sessionAffinity"] == "ClientIP"


@test
def manifests_remove_no_password_and_expose_no_open_redis_by_accident(stage: Any) -> None:
    for kind in ("LoadBalancer", "NodePort"):
        assert "auth.enabled=false" in helm_template({"service": {"type": kind}}).stderr
        assert "nopass" not in json.dumps(render({"service": {"type": kind}, "auth": {"enabled": False}}))
    assert "nopass" not in json.dumps(render({}))
    closed = render({"auth": {"existingSecret": "s"}, "service": {"type": "LoadBalancer"}})
    check_settings(stage, closed)
    assert "AZIMUTH_PROTECT_OPERATIONS" not in json.dumps(closed), "manifests may be an upgrade"


@test
def safe_defaults_give_manifests_a_password_and_room_for_a_restore(stage: Any) -> None:
    def sizes(objects: dict[str, Any]) -> list[str]:
        assert argument(containers(objects)[0], "--appendonly") == "yes"
        return [claim["spec"]["resources"]["requests"]["storage"]
                for claim in objects["StatefulSet/jobs"]["spec"]["volumeClaimTemplates"]]

    assert "auth.existingSecret" in helm_template({"safeDefaults": True}).stderr
    values = {"safeDefaults": True, "auth": {"existingSecret": "s"}}
    safe = render(values)
    check_settings(stage, safe)
    assert sizes(safe) == ["3Gi", "4Gi"]
    assert {"name": "AZIMUTH_PROTECT_OPERATIONS", "value": "true"} in containers(safe)[1]["env"]
    assert safe["Service/jobs-redis"]["spec"]["selector"]["azimuth/member-of"] == "jobs"

    large = "--set=redis.resources.limits.memory=8Gi"
    assert "set storage=9Gi and redis.storage=15Gi" in helm_template(values, large).stderr
    assert sizes(render(values, large, "--set=storage=9Gi,redis.storage=15Gi")) == ["9Gi", "15Gi"]
    assert sizes(render({"safeDefaults": True, "auth": {"enabled": False}, "storage": "64Mi"})) == ["64Mi", "4Gi"]


@test
def mistakes_are_refused_with_their_cause(_: Any) -> None:
    for given, words in (("auth.enable=true", "'enable' not allowed"), ("replicas=0", "replicas"),
                         ("redis.storage=4GB", "redis/storage"), ("settings={quorum}", "settings"),
                         ("auth.enabled=true", "existingSecret"), ("auth.password=a,auth.existingSecret=b", "one of"),
                         ("auth.users.a.password=b", "permissions"), ("tls.enabled=true", "tls.existingSecret"),
                         ("tls.existingSecret=a", "tls.enabled"), ("redis.maxmemory=1Gi", "must be below"),
                         ("redis.resources.limits.memory=16Mi", "too little"),
                         ("bootstrap.backup.claim=a", "helm install"), ("backup.schedule=@daily", "existingClaim"),
                         ("service.loadBalancerSourceRanges={10.0.0.0/8}", "service.type"),
                         ("image=redis:7", "redis.image"), ("image.repository=valkey/valkey", "redis.image"),
                         ("image=a.example:5000/bitnami/redis@sha256:0", "redis.image"),
                         ("redis.appendonly=true,redis.args={--appendonly,no}", "remove that option"),
                         ("commonLabels.app=a", "commonLabels"), ("readinessProbe.exec=1", "exec")):
        done = helm_template({}, "--set", given)
        assert done.returncode != 0 and words in done.stderr, (given, done.stderr)


if __name__ == "__main__":
    harness.run(__doc__)
