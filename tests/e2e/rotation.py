"""For tests that change something under a running cluster: clients that must notice nothing, and new files."""
import os
import secrets
import tempfile
import threading
from typing import Any, Callable

from cluster import ClusterNode
from harness import wait_until
from resp import Client


class Traffic:
    """A client at each node, which counts up a key, reads it back, and hands its token to the next node."""

    def __init__(self, nodes: list[ClusterNode], connect: Callable[[ClusterNode], Client] = ClusterNode.client) -> None:
        self.errors: list[str] = []
        self.rounds = [0] * len(nodes)
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.work, daemon=True,
                                         args=(i, connect(node), connect(nodes[(i + 1) % len(nodes)])))
                        for i, node in enumerate(nodes)]

    def work(self, index: int, client: Client, other: Client) -> None:
        key = "count-" + secrets.token_hex(4)
        try:
            with client, other:
                while not self.done.wait(0.01):
                    count = self.rounds[index] + 1
                    replies = [client.cmd("INCR", key), client.cmd("GET", key),
                               other.cmd("AZIMUTH", "TOKEN", client.cmd("AZIMUTH", "TOKEN")), other.cmd("GET", key)]
                    assert replies == [count, b"%d" % count, "OK", b"%d" % count], (count, replies)
                    self.rounds[index] = count
        except Exception as error:
            self.errors.append(f"client {index}: {error!r}")

    def goes_on(self, rounds: int = 20) -> None:
        """Until every client has made so many more rounds."""
        goals = [each + rounds for each in self.rounds]
        wait_until(lambda: self.errors or all(a >= b for a, b in zip(self.rounds, goals)), 40, "more rounds")
        assert not self.errors, self.errors

    def __enter__(self) -> "Traffic":
        for thread in self.threads:
            thread.start()
        self.goes_on()
        return self

    def __exit__(self, failure: Any, *_: Any) -> None:
        if failure is None:
            self.goes_on()
        self.done.set()
        for thread in self.threads:
            thread.join(30)
        assert not self.errors, self.errors


def mount(folder: str, files: dict[str, str]) -> None:
    """Puts `files` into `folder` as Kubernetes does: links through `..data`, which is swapped."""
    version = tempfile.mkdtemp(prefix="..", dir=folder)
    for name, text in files.items():
        with open(os.open(os.path.join(version, name), os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(text)
        if not os.path.islink(os.path.join(folder, name)):
            os.symlink(os.path.join("..data", name), os.path.join(folder, name))
    os.symlink(os.path.basename(version), os.path.join(folder, "..new"))
    os.replace(os.path.join(folder, "..new"), os.path.join(folder, "..data"))
    for name in os.listdir(folder):
        if not os.path.exists(os.path.join(folder, name)):
            os.unlink(os.path.join(folder, name))


def give_key(node: ClusterNode, *keys: str) -> None:
    node.key = os.path.join(node.dir, "cluster.key")
    mount(node.dir, {"cluster.key": "".join(key + "\n" for key in keys)})


def why(node: Any) -> str:
    return str((node.status() or {}).get("why", ""))
