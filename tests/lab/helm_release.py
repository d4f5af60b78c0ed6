"""Installs and upgrades the Helm chart in a namespace of the lab, and inspects the release as a user would."""
import base64
import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab import Kubernetes, Lab, Namespace, Writers, wait_patiently
from box import Address, HostClient
from common import EXAMPLES

CHART = EXAMPLES / "kubernetes/chart"
QUORUM = ["listen.0.durability=quorum"]
RESTRICTED = {"runAsNonRoot": True, "runAsUser": 999, "allowPrivilegeEscalation": False,
              "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}


class Release:
    """One Helm release of the chart. Its `values` accumulate from one upgrade to the next, as they would in a user's
    values file. They start with the durability set to `quorum`."""

    def __init__(self, kube: Kubernetes, ns: Namespace, name: str = "orders", chart: Path = CHART) -> None:
        self.kube, self.ns, self.name, self.chart = kube, ns, name, chart
        self.values: dict[str, Any] = {"settings": QUORUM}

    def install(self, **values: Any) -> None:
        self.helm("install", **values)
        self.wait_whole()

    def upgrade(self, **values: Any) -> None:
        self.helm("upgrade", **values)
        self.wait_whole()

    def helm(self, verb: str, **values: Any) -> str:
        """Runs `helm VERB` with `values` added to the release's values, without waiting for the pods. None removes a
        value."""
        self.values = {key: value for key, value in {**self.values, **values}.items() if value is not None}
        return self.ns.helm(verb, self.name, self.chart, "--values=-", input=json.dumps(self.values))

    def refusal(self, verb: str, **values: Any) -> str:
        """Checks that helm rejects `values`, and returns its output."""
        said = self.ns.helm(verb, self.name, self.chart, "--values=-", input=json.dumps({**self.values, **values}),
                            check=False)
        assert "Error" in said, said
        return said

    def pods(self) -> dict[str, Any]:
        return {pod["metadata"]["name"]: pod for pod in self.ns.get("pods")["items"]
                if re.fullmatch(rf"{self.name}-\d+", pod["metadata"]["name"])}

    def endpoints(self) -> dict[str, set[str]]:
        """Returns the names of the ready pods behind each Service of the namespace, keyed by the Service's name."""
        found: dict[str, set[str]] = {}
        for each in self.ns.get("endpointslices")["items"]:
            found.setdefault(each["metadata"]["labels"]["kubernetes.io/service-name"], set()).update(
                end["targetRef"]["name"] for end in each["endpoints"] or [] if end["conditions"]["ready"])
        return found

    def add_namesake(self) -> None:
        """Starts an unrelated Deployment with the same name as the release, and waits for its three pods on node n1.
        They have the label app=NAME, as after `kubectl create deployment NAME`. The chart's selectors must not mistake
        them for members."""
        labels = {"app": self.name}
        pod = {"nodeName": "n1", "containers": [
            {"name": "app", "image": "redis:8.8", "command": ["sleep", "infinity"], "securityContext": RESTRICTED}]}
        self.ns.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": self.name},
                       "spec": {"replicas": 3, "selector": {"matchLabels": labels},
                                "template": {"metadata": {"labels": labels}, "spec": pod}}})
        self.ns.kubectl("rollout", "status", f"deployment/{self.name}", "--timeout=300s")

    def budget(self) -> tuple[int, int]:
        """Returns two numbers from the PodDisruptionBudget: the healthy pods, and the evictions that it allows now."""
        status = self.ns.get("poddisruptionbudget", self.name)["status"]
        return status["currentHealthy"], status["disruptionsAllowed"]

    def starts(self) -> dict[str, tuple[str, int]]:
        """Returns each pod's uid and restart count, which change when it is replaced or a container restarts."""
        return {name: (pod["metadata"]["uid"], sum(each["restartCount"] for each in containers_of(pod)))
                for name, pod in self.pods().items()}

    def status(self, ordinal: int = 0) -> dict[str, Any]:
        """Returns the parsed /status page of the pod with this ordinal, or {} if the pod does not answer."""
        address = self.pods().get(f"{self.name}-{ordinal}", {}).get("status", {}).get("podIP")
        code, body = self.kube.box.http_get((address, 9380), "/status", 3) if address else (0, "")
        return dict(json.loads(body)) if code == 200 else {}

    def azimuth(self, *words: str, ordinal: int = 0, check: bool = True) -> str:
        return self.ns.kubectl("exec", f"{self.name}-{ordinal}", "--container=azimuth", "--", "azimuth", *words,
                               check=check)

    def primary(self) -> str:
        return str(wait_patiently(lambda: self.status().get("primary"), "a primary"))

    def is_rolled_out(self) -> bool:
        stateful_set = self.ns.get("statefulset", self.name)
        if stateful_set["status"].get("observedGeneration") != stateful_set["metadata"]["generation"]:
            return False
        pods = self.pods().values()
        return len(pods) == stateful_set["spec"]["replicas"] and all(
            is_ready(pod) and pod["metadata"]["labels"]["controller-revision-hash"]
            == stateful_set["status"]["updateRevision"] for pod in pods)

    def wait_whole(self) -> None:
        """Waits until the release is "whole": all pods are ready and have the latest revision, and the cluster's voters
        are exactly these pods."""
        wait_patiently(lambda: self.is_rolled_out() and sorted(self.status().get("cluster", {}).get("voters", []))
                       == sorted(self.pods()), f"{self.name} is whole", 600)

    @property
    def address(self) -> Address:
        service = self.ns.get("service", f"{self.name}-redis")["spec"]
        return service["clusterIP"], service["ports"][0]["port"]

    def secret(self, suffix: str = "auth", key: str = "password") -> str | None:
        text = self.ns.kubectl("get", "secret", f"{self.name}-{suffix}", "--ignore-not-found", "--output=json")
        return base64.b64decode(json.loads(text)["data"][key]).decode() if text else None

    def client(self, password: str | None = None, node: str = "n1", **options: Any) -> HostClient:
        """Connects through the Service, retrying until a pod accepts. `password` defaults to the generated one."""
        def connect() -> HostClient | None:
            with contextlib.suppress(OSError):
                return self.kube.nodes[node].client(self.address, password or self.secret(), **options)
            return None

        client = wait_patiently(connect, "a client is served")
        assert client
        return client

    @contextlib.contextmanager
    def writers(self, what: str, password: str | None = None, node: str = "n1", **options: Any) -> Iterator[Writers]:
        """Keeps clients writing through the Service during the block, and afterwards until wait_whole() returns. Fails
        if an acknowledged write is lost. `what` labels the printed statistics."""
        with Writers(self.kube.nodes[node], [self.address], password or self.secret(), **options) as writers:
            yield writers
            self.wait_whole()
        print(f"       {what}: {writers}", flush=True)


def containers_of(pod: Any) -> list[Any]:
    return [*pod["status"].get("initContainerStatuses", []), *pod["status"].get("containerStatuses", [])]


def is_ready(pod: Any) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(
        each["type"] == "Ready" and each["status"] == "True" for each in pod["status"].get("conditions", []))


def put_secret(ns: Namespace, name: str, data: dict[str, str]) -> None:
    ns.kubectl("apply", "--server-side", "--force-conflicts", "--filename=-", input=json.dumps(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
         "data": {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}}))


@contextlib.contextmanager
def new_release(stage: Any, **arrangement: Any) -> Iterator[Release]:
    """Yields a release in a new namespace, not yet installed. `arrangement` is passed to Lab.kubernetes()."""
    kube = Lab.shared(stage).kubernetes(**arrangement)
    with kube.namespace() as ns:
        yield Release(kube, ns)
