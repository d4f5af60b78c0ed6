"""Helpers for tests that change something, such as a key or a certificate, while a cluster runs.

They provide clients that fail the test if they notice the change, and replace files as Kubernetes does.
"""
import os
import secrets
import tempfile
from typing import Any, Callable

from cluster import ClusterNode
from load import Loop, Loops
from resp import Client


class Counter(Loop):
    """Repeatedly increments a key through `client`, and reads the value back.

    If a second client `other` is given, it must read the same value. It first gets the result of AZIMUTH TOKEN from
    `client`, which makes that client's writes visible to it. A wrong reply or a disconnect fails the test.
    """

    done: int

    def __init__(self, key: str, client: Client, other: Client | None = None, pause: float = 0.01) -> None:
        super().__init__(key, pause)
        self.key, self.client, self.other = key, client, other

    def step(self) -> None:
        count = self.done + 1
        replies = [self.client.cmd("INCR", self.key), self.client.cmd("GET", self.key)]
        assert replies == [count, b"%d" % count], (count, replies)
        if self.other:
            token = self.client.cmd("AZIMUTH", "TOKEN")
            replies = [self.other.cmd("AZIMUTH", "TOKEN", token), self.other.cmd("GET", self.key)]
            assert replies == ["OK", b"%d" % count], (count, replies)
        self.done = count

    def close(self) -> None:
        super().close()
        if self.other:
            self.other.close()


class Traffic(Loops):
    """Runs a Counter at each node, with its second connection at the next node.

    Entering and leaving the `with` block both wait until every Counter has made progress.
    """

    def __init__(self, nodes: list[ClusterNode], connect: Callable[[ClusterNode], Client] = ClusterNode.client) -> None:
        super().__init__(Counter("count-" + secrets.token_hex(4), connect(node), connect(following))
                         for node, following in zip(nodes, [*nodes[1:], nodes[0]]))

    def goes_on(self, rounds: int = 20) -> None:
        self.progress(rounds, 40)

    def __enter__(self) -> "Traffic":
        self.goes_on()
        return self

    def __exit__(self, failure: Any, *_: Any) -> None:
        try:
            if failure is None:
                self.goes_on()
                self.stop()
        finally:
            super().__exit__()


def mount(folder: str, files: dict[str, str]) -> None:
    """Replaces the files in `folder` atomically, as Kubernetes updates a mounted Secret.

    `files` maps names to contents. Each file is a symlink into `..data`, which is itself a symlink to the folder with
    the current version. One rename switches `..data` to the new version.
    """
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
