"""Helpers for the tests of the status page. They fetch its JSON documents, log in to it, and make light traffic."""
import base64
import json
import math
import threading

from cluster import Cluster
from resp import Closed

PASSWORD = "open:sesame"


def basic(password):
    return {"Authorization": "Basic " + base64.b64encode(f"anybody:{password}".encode()).decode()}


def document(node, name):
    return json.loads(node.get(f"/live/{name}")[1])


def cards(node):
    return {card["id"]: card for card in document(node, "now")["cards"]}


def cluster_in(stage, zones, **options):
    """Starts a cluster with its nodes in the given zones.

    `zones` has one letter for each node, such as "abca". Members (nodes with a Redis) come first, then witnesses (nodes
    that only vote), then sidecars (nodes that only serve clients).
    """
    cluster = Cluster(stage, start=False, **options)
    for node, zone in zip(cluster.nodes, zones, strict=True):
        node.region, node.zone = "eu-west-1", f"eu-west-1{zone}"
        node.start()
    return cluster


class Traffic:
    """Runs a writing and a reading client at each node. They reconnect when needed, so they outlast failovers."""

    def __init__(self, nodes):
        self.stopped = threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(node, writes, 20 + 7 * i), daemon=True)
                        for i, node in enumerate(nodes) for writes in (True, False)]

    def work(self, node, writes, size):
        while not self.stopped.wait(0.1):
            try:
                with node.client(timeout=10) as client:
                    self.send_batches(client, writes, size)
            except (OSError, Closed):
                pass

    def send_batches(self, client, writes, size):
        turn = 0
        while not self.stopped.wait(0.1):
            turn += 1
            swell = 1 + math.sin(turn / size / 2) / 3
            keys = [f"cart:{(turn * 31 + i) % 500}" for i in range(int(size * swell * (1 if writes else 4)))]
            cart = json.dumps({"total": swell, "currency": "EUR", "state": "open"})
            client.pipeline(*(["SET", key, cart] if writes else ["GET", key] for key in keys))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        for thread in self.threads:
            thread.join()
