"""Installs and inspects a group of three Redis servers with their Sentinels, using the Helm chart in others/."""
import json
from typing import Any

from lab import Kubernetes, Namespace, wait_patiently
from box import HERE, Address
from helm_release import is_ready
from resp import Closed, RespError
from snippets import pods_of

OTHERS = HERE / "others"
TUNED = {"downAfterMs": 1000, "failoverTimeoutMs": 10000, "stopSeconds": 15}


def install_other(ns: Namespace, **values: Any) -> None:
    """Installs the chart in others/ with `values`, without waiting for the pods."""
    ns.helm("install", "others", OTHERS, "--values=-", input=json.dumps(values))


def service_address(ns: Namespace, name: str) -> Address:
    return ns.get("service", name)["spec"]["clusterIP"], 6379


class SentinelGroup:
    def __init__(self, kube: Kubernetes, ns: Namespace) -> None:
        self.kube, self.ns = kube, ns
        self.names = {service_address(ns, f"redis-{n}")[0]: f"redis-{n}" for n in range(3)}

    def primary(self, seconds: float = 300) -> str:
        """Returns the name of the primary's pod. It first waits until all Sentinels agree on the primary, and each one
        sees the other two Sentinels and two connected replicas."""
        def agreed() -> str:
            pods = pods_of(self.ns, "redis")
            if len(pods) < 3 or not all(map(is_ready, pods)):
                return ""
            named = {self._named_by(ip) for ip in self.names}
            return named.pop() if len(named) == 1 else ""

        return str(wait_patiently(agreed, "the Sentinel group is whole", seconds))

    def _named_by(self, ip: str) -> str:
        try:
            with self.kube.nodes["n1"].client((ip, 26379), timeout=2) as client:
                answers = [client.cmd("SENTINEL", what, "mymaster") for what in ("MASTER", "REPLICAS", "SENTINELS")]
        except (OSError, Closed):
            return ""
        assert not any(isinstance(each, RespError) for each in answers), answers
        [primary], replicas, sentinels = ([dict(zip(each[::2], each[1::2])) for each in listed]
                                          for listed in ([answers[0]], *answers[1:]))
        following = [each for each in replicas if each[b"flags"] == b"slave" and each[b"master-link-status"] == b"ok"
                     and each[b"master-host"] == primary[b"ip"]]
        watching = [each for each in sentinels if each[b"flags"] == b"sentinel"]
        whole = primary[b"flags"] == b"master" and len(following) == len(watching) == 2
        return self.names[primary[b"ip"].decode()] if whole else ""
