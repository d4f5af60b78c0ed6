"""Simulates a Kubernetes StatefulSet on loopback.

Its pods are real azimuth nodes. An HTTPS server mocks the only API route that they use, the StatefulSet's scale.
"""
import http.server
import json
import os
import secrets
import shutil
import signal
import socket
import ssl
import tempfile
import threading
from typing import Any

import harness
from cluster import Cluster, ClusterNode
from harness import wait_until
from pki import Authority

ROUTE = "/apis/apps/v1/namespaces/shop/statefulsets/orders/scale"


class ScaleApi(http.server.ThreadingHTTPServer):
    """A mock of the Kubernetes API that reports the StatefulSet's number of replicas.

    The constructor sets the environment variables that direct all nodes started later to this server. `account` is the
    folder with the files of their service account.
    """

    def __init__(self, replicas: int, host: str = "127.0.0.1") -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, 0), ScaleHandler)
        self.replicas = replicas
        self.status = 200
        self.raw: bytes | None = None  # If a test sets these bytes, they are sent instead of the normal HTTP response.
        self.answering = threading.Event()
        self.answering.set()
        self.questions = 0
        self.account = tempfile.mkdtemp(prefix="account-", dir=harness.directory())
        self.identity = Authority(harness.directory()).issue()
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(self.identity.cert, self.identity.key)
        self.trust(self.identity.ca)
        self.put("namespace", "shop")
        self.tokens: list[str] = []
        self.new_token()
        os.environ.update(KUBERNETES_SERVICE_HOST=host, KUBERNETES_SERVICE_PORT=str(self.server_address[1]))
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def put(self, name: str, text: str) -> None:
        path = os.path.join(self.account, name)
        with open(path + ".new", "w") as file:
            file.write(text)
        os.replace(path + ".new", path)

    def trust(self, ca_file: str) -> None:
        with open(ca_file) as file:
            self.put("ca.crt", file.read())

    def new_token(self) -> None:
        self.tokens = [secrets.token_urlsafe(700)]
        self.put("token", self.tokens[0])

    def wait_questions(self, more: int) -> None:
        enough = self.questions + more
        wait_until(lambda: self.questions >= enough, 60, "questions to the API")

    def finish_request(self, request: Any, client_address: Any) -> None:
        try:
            with self.context.wrap_socket(request, server_side=True) as secured:
                ScaleHandler(secured, client_address, self)
        except OSError:
            pass  # a node has refused the certificate, or has stopped waiting

    def close(self) -> None:
        self.answering.set()
        self.shutdown()
        self.server_close()


class ScaleHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: ScaleApi

    def do_GET(self) -> None:
        api = self.server
        api.questions += 1
        body = json.dumps({"kind": "Scale", "apiVersion": "autoscaling/v1", "status": {"replicas": 99},
                           "spec": {"replicas": api.replicas} if api.replicas else {}}).encode()
        api.answering.wait(60)
        if api.raw is not None:
            self.wfile.write(api.raw)
            return
        known = self.headers["Authorization"] in [f"Bearer {each}" for each in api.tokens]
        self.send_response(401 if not known else 404 if self.path != ROUTE else api.status)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for chunk in (body[:20], body[20:], b""):
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))

    def log_message(self, *_: Any) -> None:
        pass


class StatefulSet:
    """Starts and stops azimuth nodes like the pods of a StatefulSet. A pod keeps its files when it stops.

    `written` is the value of cluster.bootstrap_expect that is written to a pod's settings when the pod starts.
    """

    def __init__(self, stage: harness.Stage, replicas: int, redis: tuple[str, ...] = (),
                 host: str = "127.0.0.1") -> None:
        self.api = ScaleApi(replicas, host)
        self.written = replicas
        self.cluster = Cluster(stage, members=0, redis=redis)
        self.pods: list[ClusterNode] = []
        self.pod(2)

    def pod(self, ordinal: int) -> ClusterNode:
        while len(self.pods) <= ordinal:
            pod = self.cluster.add(f"orders-{len(self.pods)}")
            pod.more_text = f'stateful_set = "orders"\nservice_account_dir = "{self.api.account}"'
            self.pods.append(pod)
        return self.pods[ordinal]

    def start(self, *ordinals: int) -> None:
        for pod in map(self.pod, ordinals):
            pod.bootstrap = self.written
            pod.seeds = [f"127.0.0.1:{each.peer_port}" for each in self.pods[:3]]
            if pod.redis.process.poll() is not None:
                pod.redis.restart()
            pod.start()

    def terminate(self, *ordinals: int) -> None:
        for ordinal in ordinals:
            self.pods[ordinal].process.send_signal(signal.SIGTERM)

    def wait_ended(self, *ordinals: int, seconds: float = 40) -> None:
        """Waits until the azimuth of each of these pods has exited, and then stops the pod's Redis.

        Kubernetes uses the same order, because Redis runs as a native sidecar container.
        """
        for pod in map(self.pod, ordinals):
            wait_until(lambda: not pod.runs(), seconds, f"{pod.id} has ended")
            assert pod.process.returncode == 0, pod.log()[-3000:]
            pod.redis.kill(signal.SIGTERM)

    def scale(self, replicas: int) -> ClusterNode:
        """Starts or stops pods as Kubernetes does, all at once. Returns the primary."""
        before, self.api.replicas = self.api.replicas, replicas
        self.start(*range(before, replicas))
        self.terminate(*range(replicas, before))
        self.wait_ended(*range(replicas, before))
        return self.wait_members(replicas)

    def lose_volumes(self, ordinal: int) -> None:
        pod = self.pods[ordinal]
        pod.kill(redis=True)
        shutil.rmtree(pod.data_dir)
        shutil.rmtree(pod.redis.dir)
        os.mkdir(pod.redis.dir)

    def wait_members(self, replicas: int) -> ClusterNode:
        """Waits until exactly the first `replicas` pods are voters, and all are ready. Returns the primary."""
        pods = self.pods[:replicas]
        names = sorted(pod.id for pod in pods)
        try:
            wait_until(lambda: all(voters(pod) == names and is_counted(pod) for pod in pods), 60, f"{replicas} members")
        except AssertionError:
            for pod in self.pods:
                print(f"--- {pod.id}: {(pod.status() or {}).get('why')}\n{pod.log()[-2500:]}", flush=True)
            raise
        primary: ClusterNode = self.cluster.wait_primary(among=pods)
        return primary

    def lead_by(self, ordinal: int) -> None:
        pod = self.pods[ordinal]

        def leads() -> bool:
            with pod.client(timeout=60) as client:
                return bool(client.cmd("AZIMUTH", "SWITCHOVER", pod.id) == "OK")
        wait_until(leads, 60, f"{pod.id} leads")

    def __enter__(self) -> "StatefulSet":
        return self

    def __exit__(self, *_: object) -> None:
        self.api.close()
        self.cluster.stop()


def voters(node: ClusterNode) -> list[str]:
    return list(node.status()["cluster"]["voters"])


def findings(node: ClusterNode) -> list[dict[str, str]]:
    return list(node.status().get("findings", []))


def is_counted(pod: ClusterNode) -> bool:
    """Returns whether a Kubernetes PodDisruptionBudget would count the pod as available."""
    return bool(pod.get("/readyz/synced")[0] == 200)


def wait_finding(node: ClusterNode, name: str, words: str) -> None:
    """Waits until the node's status reports the problem `name`, with `words` in the problem's text or advice."""
    def found() -> bool:
        return any(each["name"] == name and words in each["text"] + each["advice"] for each in findings(node))
    try:
        wait_until(found, 60, f"{name} at {node.id}, with '{words}'")
    except AssertionError:
        print(findings(node), flush=True)
        raise
