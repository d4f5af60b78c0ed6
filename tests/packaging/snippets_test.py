#!/usr/bin/python3
"""Checks that the kustomize snippets in examples/sidecar render, fit the Kubernetes schema and pass `azimuth check`.
The self-contained examples, pod.yaml and pod-cluster.yaml, must define the same sidecar as the snippets."""
# load: 5 s, 80 % of a core
# checks: release
import pathlib
import re
import tomllib
from typing import Any

import yaml  # type: ignore[import]

from common import EXAMPLES, provided_by, run
import harness
import pki
from harness import Stage, test
from kubernetes_schema import Schema

SIDECAR = EXAMPLES / "sidecar"
TOOLS = provided_by("tools.sh")
SCHEMA = Schema(TOOLS / "usr/lib/python3/dist-packages/kubernetes/client/models")
SNIPPETS = ("chart", "sentinel", "redis-cluster", "managed")


class Sample:
    """Holds the validated Kubernetes objects of one sample. `path` is a manifest, or a folder that kustomize
    renders."""

    def __init__(self, path: pathlib.Path) -> None:
        text = run(TOOLS / "usr/bin/kubectl", "kustomize", path) if path.is_dir() else path.read_text()
        self.objects = {each["kind"]: each for each in yaml.safe_load_all(text)}
        assert not (faults := [fault for each in self.objects.values() for fault in SCHEMA.faults(each)]), faults
        self.pod = self.objects.get("Pod") or self.objects["Deployment"]["spec"]["template"]
        (self.sidecar,) = self.pod["spec"]["initContainers"]
        self.settings = self.objects["ConfigMap"]["data"]["azimuth.toml"]
        self.volumes = {volume["name"]: volume for volume in self.pod["spec"]["volumes"]}
        mounted = self.volumes.pop("azimuth-settings")["configMap"]["name"]
        assert mounted == self.objects["ConfigMap"]["metadata"]["name"]

    def environment(self, fields: dict[str, str]) -> dict[str, str]:
        """Returns the sidecar's environment variables as the kubelet would set them. `fields` holds the values for
        fieldRef paths, and a path that it lacks gives an empty string. $(NAME) expands to an earlier variable."""
        made: dict[str, str] = {}
        for each in self.sidecar["env"]:
            if "value" in each:
                made[each["name"]] = re.sub(r"\$\((\w+)\)", lambda found: made[found[1]], each["value"])
            else:
                made[each["name"]] = fields.get(each["valueFrom"]["fieldRef"]["fieldPath"], "")
        return made


def comparable(sample: Sample) -> list[Any]:
    return [sample.sidecar, sample.volumes, sample.pod["spec"]["containers"], sample.pod["spec"]["securityContext"]]


@test
def azimuth_accepts_each_sample_with_and_without_zone_labels(stage: Stage) -> None:
    secret = pathlib.Path(harness.directory())
    (secret / "password").write_text("secret")
    (secret / "ca.crt").write_text(pathlib.Path(pki.Authority(secret).file).read_text())
    bare = {"metadata.name": "shop-web-7d9c6b5f48-x2k4q", "status.podIP": "192.0.2.9"}
    labels = {f"metadata.labels['topology.kubernetes.io/{key}']": "1" for key in ("zone", "region")}
    for name in (*SNIPPETS, "pod.yaml", "pod-cluster.yaml"):
        sample = Sample(SIDECAR / name)
        with_options = re.sub(r"(?m)^# ", "", sample.settings)
        (secret / "azimuth.toml").write_text(with_options.replace("/run/azimuth", str(secret)))
        for fields in (bare, bare | labels):
            run(stage.binary, "check", secret / "azimuth.toml", env=sample.environment(fields))


@test
def the_whole_examples_have_the_sidecar_of_the_snippets(_: Stage) -> None:
    whole, chart = Sample(SIDECAR / "pod-cluster.yaml"), Sample(SIDECAR / "chart")
    assert comparable(whole) == comparable(chart)
    assert tomllib.loads(whole.settings) == tomllib.loads(chart.settings)
    assert comparable(Sample(SIDECAR / "pod.yaml")) == comparable(Sample(SIDECAR / "sentinel"))


@test
def the_overlay_is_the_snippet_and_its_policy_selects_the_pods(_: Stage) -> None:
    overlay = Sample(EXAMPLES / "kubernetes/overlays/sidecars")
    assert overlay.objects == Sample(SIDECAR / "chart").objects
    assert overlay.objects["NetworkPolicy"]["spec"]["podSelector"]["matchLabels"] == overlay.pod["metadata"]["labels"]


@test
def only_readiness_depends_on_redis(_: Stage) -> None:
    sidecar = Sample(SIDECAR / "sentinel").sidecar
    assert sidecar["restartPolicy"] == "Always"
    asked = {key: value["httpGet"]["path"] for key, value in sidecar.items() if key.endswith("Probe")}
    assert asked == {"startupProbe": "/healthz", "livenessProbe": "/healthz", "readinessProbe": "/readyz"}


if __name__ == "__main__":
    harness.run(__doc__)
