"""Runs a Kubernetes cluster on the lab's simulated hosts. The control plane runs in the "box", the host that contains
all other hosts and routes between them. Each node is a host of its own, with containerd, the kubelet and kube-proxy."""
import functools
import json
import resource
import secrets
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import provisioner
from box import HERE, ROUTER, Box, Word, side_by_side, wait_patiently
from images import PAUSE, Catalogue, ContainerHost
from pki import Authority

REGION = "topology.kubernetes.io/region"
DNS_READY_PORT = 8181
FIRST_NODE = 10  # node N has the address 10.99.0.(10 + N), and its pods 10.244.N.0/24

CONTAINERD = """[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true  # a lower score takes CAP_SYS_RESOURCE
disable_apparmor = true
cni = {{bin_dir = "{plugins}", conf_dir = "/etc/cni/net.d"}}
"""

KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "clusterDNS": [ROUTER], "clusterDomain": "cluster.local",
    "cgroupDriver": "cgroupfs", "failCgroupV1": False, "failSwapOn": False, "makeIPTablesUtilChains": False,
    # These settings keep the kubelet from changing sysctls, and from needing the capability CAP_SYS_RESOURCE.
    "protectKernelDefaults": True, "oomScoreAdj": 0, "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
    # A full disk on the machine must not make the kubelet evict pods or delete images.
    "evictionHard": {"memory.available": "100Mi"}, "imageGCHighThresholdPercent": 100,
    # This interval decides how soon a changed Secret reaches a pod. The default of a minute would slow the tests.
    "syncFrequency": "5s",
}

COREFILE = """.:53 {{
  kubernetes cluster.local in-addr.arpa {{
    kubeconfig {kubeconfig} lab
    ttl 30
  }}
  cache 30
  ready 127.0.0.1:{ready_port}
}}
"""

STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": provisioner.NAME,
    "volumeBindingMode": "WaitForFirstConsumer",
    "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}


class Node(ContainerHost):
    """A Kubernetes node. Its connect() reaches pods and the addresses of Services."""

    importer = ("ctr", "--namespace=k8s.io", "images", "import")

    def start_services(self) -> None:
        pods = f"10.244.{self.number - FIRST_NODE}.0/24"
        kubeconfig = self.box.environment["KUBECONFIG"]
        self.box.run("ip", "route", "replace", pods, "via", self.ip)
        self.write("/etc/cni/net.d/lab.conflist", json.dumps({"cniVersion": "0.4.0", "name": "lab", "plugins": [
            {"type": "ptp", "ipam": {"type": "host-local", "subnet": pods, "routes": [{"dst": "0.0.0.0/0"}]}}]}))
        self.write("/etc/kubelet.json", json.dumps(KUBELET))
        self.start_containerd(CONTAINERD.format(pause=PAUSE, plugins=self.box.tools["engines"] / "usr/lib/cni"))
        self.load_images()
        # Wait for the API server first. If the kubelet and kube-proxy found it down, they would back off for a long
        # time before trying again.
        wait_patiently(lambda: api_is_ready(self.box), "the API server is ready")
        self.start_daemon("kubelet", "kubelet", "--config=/etc/kubelet.json", f"--kubeconfig={kubeconfig}",
                          f"--node-ip={self.ip}")
        self.wait_for("kubelet", lambda: self.box.succeeds("kubectl", "get", "--raw", f"/api/v1/nodes/{self.name}"))
        self.start_daemon("kube-proxy", "kube-proxy", f"--kubeconfig={kubeconfig}", "--cluster-cidr=10.244.0.0/16",
                          "--conntrack-max-per-core=0", "--oom-score-adj=0")
        self.wait_for("kube-proxy", lambda: "KUBE-SVC" in self.run("iptables-save", "-t", "nat"))


def api_is_ready(box: Box) -> bool:
    return box.succeeds("kubectl", "get", "--raw", "/readyz", "--request-timeout=10s")


class Tools:
    """Runs kubectl and helm on the control plane's host. `scope` holds options for every call, such as --namespace."""

    def __init__(self, box: Box, *scope: str) -> None:
        self.box, self._scope = box, scope

    def kubectl(self, *args: Word, input: str | None = None, check: bool = True) -> str:
        return self.box.run("kubectl", *self._scope, *args, input=input, check=check)

    def helm(self, *args: Word, input: str | None = None, check: bool = True) -> str:
        return self.box.run("helm", *self._scope, *args, input=input, check=check)

    def get(self, kind: str, name: str | None = None) -> Any:
        """Returns the parsed output of `kubectl get -o json`. If no name is given, the objects are under "items"."""
        return json.loads(self.kubectl("get", kind, *([name] if name else []), "--output=json"))

    def apply(self, *objects: object) -> None:
        self.kubectl("apply", "--filename=-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


class Namespace(Tools):
    """A new namespace at the Pod Security level "restricted". As a context manager it is deleted after the block."""

    def __init__(self, box: Box) -> None:
        self.name = f"test-{secrets.token_hex(3)}"
        super().__init__(box, f"--namespace={self.name}")
        self.apply({"apiVersion": "v1", "kind": "Namespace",
                    "metadata": {"name": self.name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        wait_patiently(lambda: self.kubectl("get", "serviceaccount", "default", "--ignore-not-found"),
                       "the namespace admits pods")

    def __enter__(self) -> "Namespace":
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind and issubclass(kind, Exception):
            print(self.report(), flush=True)
        self.kubectl("delete", "namespace", self.name, "--wait=false", check=kind is None)
        self.kubectl("delete", "pods", "--all", "--force", "--grace-period=0", "--wait=false", check=False)

    def report(self) -> str:
        """Returns pods, claims, the last events and the end of each container's log."""
        events = self.kubectl("get", "events", "--sort-by=.lastTimestamp", check=False).splitlines()
        parts = [f"--- namespace {self.name}", self.kubectl("get", "pods,pvc", "--output=wide", check=False),
                 *events[-40:]]
        for pod in self.kubectl("get", "pods", "--output=name", check=False).split():
            if pod.startswith("pod/"):
                parts.append(self.kubectl("logs", pod, "--all-containers", "--prefix", "--tail=25", "--ignore-errors",
                                          "--request-timeout=10s", check=False))
        return "\n".join(parts)


class Kubernetes(Tools):
    def __init__(self, box: Box, images: Catalogue) -> None:
        super().__init__(box)
        self._images = images
        self._folder = box.lab_folder / "control-plane"
        self.nodes = {disk.name: self._node(int(disk.name[1:])) for disk in sorted(box.lab_folder.glob("n[0-9]*"))}

    def namespace(self) -> Namespace:
        return Namespace(self.box)

    def arrange(self, zones: Sequence[str | None], topology_labels: bool) -> None:
        """Brings the cluster to exactly one ready, uncordoned node for each entry of `zones`. It starts the control
        plane and the nodes that are not running yet, and removes surplus nodes."""
        wanted = {node.name: node for node in map(self._node, range(1, len(zones) + 1))}
        if not self._folder.exists():
            self._make_credentials()
        side_by_side(lambda: self._start_control_plane(topology_labels), *(node.power_on for node in wanted.values()))
        for name in self.nodes.keys() - wanted.keys():
            self.nodes[name].power_off()
            self.kubectl("delete", "node", name, "--ignore-not-found")
        self.nodes = wanted
        for name, zone in zip(wanted, zones):
            self.kubectl("patch", "node", name, "--patch", json.dumps({
                "metadata": {"labels": {provisioner.ZONE: zone, REGION: zone and "lab"}},
                "spec": {"unschedulable": False}}))
        self.apply(STORAGE_CLASS)
        side_by_side(*(node.load_images for node in wanted.values()))
        for node in wanted.values():
            self.box.wait_for("controllers", functools.partial(self._takes_pods, node.name))
        for daemon in ("scheduler", "provisioner"):
            self.box.wait_for(daemon, lambda: True)
        self.box.wait_for("dns", lambda: self.box.http_get(("127.0.0.1", DNS_READY_PORT), "/ready")[0] == 200)

    def _node(self, number: int) -> Node:
        return Node(self.box, f"n{number}", FIRST_NODE + number, self._images)

    def _takes_pods(self, name: str) -> bool:
        node = self.get("node", name)
        ready = any(each["type"] == "Ready" and each["status"] == "True" for each in node["status"]["conditions"])
        taints = [each["key"] for each in node["spec"].get("taints", [])]
        return ready and not any(key.startswith("node.kubernetes.io/") for key in taints)

    def _make_credentials(self) -> None:
        """Creates the API server's certificate and a kubeconfig. All components share one administrator's token."""
        self._folder.mkdir()
        identity = Authority(self._folder).issue("api", hosts=f"IP:{ROUTER},IP:10.96.0.1,DNS:kubernetes.default.svc")
        for name, path in identity._asdict().items():
            (self._folder / name).symlink_to(path)
        token = secrets.token_hex(16)
        (self._folder / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        kubeconfig = Path(self.box.environment["KUBECONFIG"])
        kubeconfig.touch(0o600)
        kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "lab",
            "clusters": [{"name": "lab", "cluster": {"server": f"https://{ROUTER}:6443",
                                                     "certificate-authority": identity.ca}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "admin"}}]}))

    def _start_api_server(self, topology_labels: bool) -> None:
        box, folder = self.box, self._folder
        # Turn off the feature gate SizeBasedListCostEstimate here, and the API server's watch cache below. Both need
        # progress notifications for watches, which the lab's etcd 3.4 cannot provide.
        gates = f"SizeBasedListCostEstimate=false,PodTopologyLabelsAdmission={str(topology_labels).lower()}"
        if box.has_daemon("api"):
            if (folder / "gates").read_text() == gates:
                return
            box.stop_daemon("api")
        (folder / "gates").write_text(gates)
        box.start_daemon(
            "api", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={ROUTER}",
            f"--tls-cert-file={folder}/cert", f"--tls-private-key-file={folder}/key",
            f"--token-auth-file={folder}/tokens", "--authorization-mode=RBAC", "--service-account-issuer=lab",
            f"--service-account-key-file={folder}/cert", f"--service-account-signing-key-file={folder}/key",
            "--service-cluster-ip-range=10.96.0.0/16", "--kubelet-preferred-address-types=InternalIP",
            "--watch-cache=false", f"--feature-gates={gates}", "--shutdown-watch-termination-grace-period=2s")
        box.wait_for("api", lambda: api_is_ready(box))

    def _start_control_plane(self, topology_labels: bool) -> None:
        box, folder, kubeconfig = self.box, self._folder, self.box.environment["KUBECONFIG"]
        if not box.has_daemon("etcd"):
            box.start_daemon("etcd", "etcd", "--data-dir=/run/etcd", "--unsafe-no-fsync")
            box.wait_for("etcd", lambda: box.http_get(("127.0.0.1", 2379), "/health")[0] == 200)
        self._start_api_server(topology_labels)
        (folder / "Corefile").write_text(COREFILE.format(kubeconfig=kubeconfig, ready_port=DNS_READY_PORT))
        alone = (f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0")
        for name, *command in (
                ("controllers", "kube-controller-manager", *alone, f"--root-ca-file={folder}/ca",
                 f"--service-account-private-key-file={folder}/key"),
                ("scheduler", "kube-scheduler", *alone),
                ("dns", "coredns", f"-conf={folder}/Corefile"),
                ("provisioner", sys.executable, "-B", str(HERE / "provisioner.py"), str(box.lab_folder / "disks"))):
            if not box.has_daemon(name):
                box.start_daemon(name, *command)
