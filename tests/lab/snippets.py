"""Deploys an application with one of the kustomize snippets in examples/sidecar, and lets test clients connect from
inside the application's pods."""
import shutil
import tempfile
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import]

from lab import Host, Kubernetes, Namespace, wait_patiently
import harness
from common import EXAMPLES
from helm_release import containers_of, is_ready

SIDECAR = ("127.0.0.1", 6380)


class Pod(Host):
    """A running pod. connect() and client() open their connections inside the pod's network namespace, so they can
    reach the pod's sidecar."""

    def __init__(self, kube: Kubernetes, described: Any) -> None:
        self.name, self.ip = described["metadata"]["name"], described["status"]["podIP"]
        self.node = kube.nodes[described["spec"]["nodeName"]]
        ids = [each["containerID"].split("//")[1] for each in containers_of(described) if "running" in each["state"]]
        groups = [next(self.node.groups[0].rglob(each)) for each in ids]
        self.processes = [min(map(int, (group / "cgroup.procs").read_text().split()), key=start_of) for group in groups]

    @property
    def pid(self) -> int:
        return self.processes[0]


def start_of(pid: int) -> float:
    """Returns the time at which a process started, in seconds since boot. If the process no longer exists, returns
    infinity, so that a search for the oldest process passes over it."""
    try:
        return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]) / 100
    except OSError:
        return float("inf")


def pods_of(ns: Namespace, app: str) -> list[Any]:
    return [pod for pod in ns.get("pods")["items"] if pod["metadata"].get("labels", {}).get("app") == app]


def ready_pods(kube: Kubernetes, ns: Namespace, app: str, count: int) -> list[Pod]:
    """Waits until `app` has exactly `count` pods, all ready, and returns them."""
    def all_ready() -> list[Any]:
        pods = pods_of(ns, app)
        return pods if len(pods) == count and all(map(is_ready, pods)) else []

    return [Pod(kube, each) for each in wait_patiently(all_ready, f"{count} pods of {app} are ready")]


def sample_application(kind: str, name: str) -> Any:
    """Returns the manifest of a workload of this `kind`, such as a Job, that runs the sample application's pod. `name`
    is both the workload's name and the value of its pods' label `app`."""
    template = yaml.safe_load((EXAMPLES / "sidecar/application/deployment.yaml").read_text())["spec"]["template"]
    template["metadata"]["labels"] = {"app": name}
    selector = {} if kind == "Job" else {"selector": {"matchLabels": {"app": name}}}
    return {"apiVersion": "batch/v1" if kind == "Job" else "apps/v1", "kind": kind,
            "metadata": {"name": name, "labels": {"azimuth": "sidecar"}}, "spec": {"template": template, **selector}}


def apply_snippet(ns: Namespace, snippet: str, application: Any = None, readiness: str = "/readyz") -> None:
    """Applies the folder `snippet` from a copy of examples/sidecar, edited as a user would edit it. The manifest
    `application`, if given, replaces the sample application. `readiness` is the path of the sidecar's readiness
    probe."""
    copy = Path(shutil.copytree(EXAMPLES / "sidecar", tempfile.mkdtemp(dir=harness.directory()), dirs_exist_ok=True))
    if application:
        (copy / "application/deployment.yaml").write_text(yaml.dump(application))
    patch = copy / "container/patch.yaml"
    patch.write_text(patch.read_text().replace("path: /readyz", f"path: {readiness}"))
    ns.kubectl("apply", "--kustomize", copy / snippet)
