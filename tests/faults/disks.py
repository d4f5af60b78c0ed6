"""Members with disks: `redis.command`, power cuts, orderly stops, and the `quorum` writes that must outlast them."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from harness import Stage, held, wait_until  # noqa: E402
from resp import Client, Closed, RespError  # noqa: E402

AOF = ("--appendonly", "yes")
UNBUFFERED_AOF = (*AOF, "--appendfsync", "no")  # each write is in the file before its reply: see wait_written()
OLD_RDB = ("--save", "3600 1")  # of the last full copy, SAVE or orderly stop


class OwnRedis:
    """Stands where a RedisServer would, for the Redis that a node runs by `redis.command`."""

    def __init__(self, data_dir: str, options: Sequence[str]) -> None:
        self.dir = os.path.join(data_dir, "redis")
        self.address = self.endpoint = os.path.join(self.dir, "redis.sock")
        self.command = ["redis-server", *options]
        self.options = [*AOF, *options]  # with which a plain server loads the same files

    def connect(self, **options: Any) -> Client:
        return Client(self.address, **options)

    def pid(self) -> int | None:
        """None unless it runs."""
        with contextlib.suppress(OSError, ValueError):
            pid = int(pathlib.Path(self.dir, "redis.pid").read_text())
            if os.path.samefile(f"/proc/{pid}/cwd", self.dir):
                return pid
        return None

    def freeze(self) -> None:
        os.kill(wait_until(self.pid, what="its Redis runs"), signal.SIGSTOP)

    def kill(self) -> None:
        """SIGKILL, also for a child that saves. A node that runs starts another one."""
        if pid := self.pid():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
            wait_until(lambda: not harness.running(pid), what="its Redis is dead")

    def restart(self) -> None:
        """Its node does that."""


class OwningNode(ClusterNode):
    """A member with `redis.command`. `options` are for its redis-server."""

    def __init__(self, cluster: Cluster, name: str, options: Sequence[str] = ()) -> None:
        super().__init__(cluster, name, member=False)
        self.member, self.redis = True, OwnRedis(self.data_dir, options)

    def write(self) -> None:
        super().write()
        file = pathlib.Path(self.file)
        file.write_text(file.read_text().replace(f'address = "{self.redis.endpoint}"',
                                                 f"command = {json.dumps(self.redis.command)}"))


def owning_cluster(stage: Stage, members: int = 3, options: Sequence[str] = (), start: bool = True,
                   **others: Any) -> Cluster:
    """Its members have `redis.command`, and come first among its nodes. `others` are for Cluster."""
    cluster = Cluster(stage, members=0, start=False, **others)
    cluster.bootstrap = members
    cluster.nodes[:0] = [OwningNode(cluster, f"{letter}1", options) for letter in "abcde"[:members]]
    if start:
        for node in cluster.nodes:
            node.start()
    return cluster


def start_with(cluster: Cluster, *persistences: Sequence[str]) -> None:
    """Starts a cluster whose members' servers get these options, in order."""
    for node, persistence in zip(cluster.nodes, persistences):
        node.redis.kill()
        node.redis.options += persistence
        node.redis.restart()
    for node in cluster.nodes:
        node.start()


def cut_power(members: Sequence[ClusterNode]) -> None:
    """As near as a program comes to all at once: no Redis gets the time to save, and no azimuth to notice."""
    running = [node for node in members if node.runs()]
    for node in running:
        node.process.send_signal(signal.SIGSTOP)
    wait_until(lambda: all(harness.is_frozen(node.process) for node in running), what="they stand still")
    for node in members:
        if not isinstance(node.redis, OwnRedis) and node.redis.process.poll() is None:
            os.killpg(node.redis.process.pid, signal.SIGKILL)
        node.redis.kill()
    for node in members:
        node.kill()


def shut_down(members: Sequence[ClusterNode]) -> None:
    """One after the other, as the manual says: azimuth, and then Redis."""
    for node in members:
        node.end()
        if not isinstance(node.redis, OwnRedis):
            node.redis.kill(signal.SIGTERM)


def boot(members: Sequence[ClusterNode]) -> None:
    for node in members:
        node.redis.restart()
        node.start()


def save(node: ClusterNode) -> None:
    with node.redis.connect() as client:
        wait_until(lambda: client.cmd("SAVE") == "OK", what=f"a snapshot at {node.id}")


def wait_appending(nodes: Sequence[ClusterNode]) -> None:
    """Until their writes reach an append-only file that a start would load."""
    def appends(node: ClusterNode) -> bool:
        with node.redis.connect() as client:
            fields = set(client.cmd("INFO", "persistence").split())
        return {b"aof_enabled:1", b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0"} <= fields and not (
            pathlib.Path(node.redis.dir, "aof.off").exists())
    wait_until(lambda: all(map(appends, nodes)), 60, "whole append-only files")


def copy_of(folder: str) -> str:
    """For put_back(). Nothing may write there meanwhile."""
    return shutil.copytree(folder, tempfile.mkdtemp(dir=harness.directory()), dirs_exist_ok=True,
                           ignore=shutil.ignore_patterns("*.sock"))


def put_back(copy: str, folder: str) -> None:
    shutil.rmtree(folder)
    os.rename(copy, folder)


def checkpoint_of(node: ClusterNode) -> tuple[int, int]:
    """The epoch and the offset of the latest checkpoint in its Redis; zeros without one."""
    with node.redis.connect() as client:
        said = client.pipeline(["FUNCTION", "LIST"], ["SELECT", 15], ["GET", "azimuth:checkpoint"])
    return max([(int(epoch), int(offset)) for epoch, offset in re.findall(r"azimuth_\d+_(\d+)_(\d+)_", str(said))],
               default=(0, 0))


def members_file(node: ClusterNode) -> str:
    file = pathlib.Path(node.data_dir, "group.members")
    return file.read_text() if file.exists() else ""


def wait_written(nodes: Sequence[ClusterNode]) -> None:
    """With `appendfsync everysec`, Redis keeps writes in memory while an fsync is under way, and a kill loses them."""
    wait_until(lambda: all(node.redis_info("aof_buffer_length") in ("0", None) for node in nodes), 60, "written files")


def wait_checkpointed(nodes: Sequence[ClusterNode], primary: ClusterNode) -> None:
    """Until the append-only files of these show that they hold all that the primary has now."""
    before = checkpoint_of(primary)
    with primary.redis.connect() as client:
        offset = client.pipeline(["PUBLISH", "nobody", ""], ["ROLE"])[1][1]  # an idle primary writes no checkpoint
    goal = wait_until(lambda: (at := checkpoint_of(primary)) > before and at[1] >= offset and at, what="a checkpoint")

    def has_it(node: ClusterNode) -> bool:
        return (checkpoint_of(node) >= goal and "checkpoints_from" in members_file(node)
                and node.redis_info("aof_rewrite_in_progress") == node.redis_info("aof_rewrite_scheduled") == "0")
    wait_until(lambda: all(map(has_it, nodes)), 60, "the checkpoint in the append-only files")
    wait_written(nodes)


def wait_behind(voter: ClusterNode, primary: ClusterNode) -> None:
    """Until the primary has saved that it no longer counts this voter's copies."""
    wait_until(lambda: re.search(rf"^behind .* {voter.id}$", members_file(primary), re.M), what=f"{voter.id} is behind")


def why(node: ClusterNode) -> str:
    """Why it has no primary or stays out; empty if it gives no reason."""
    status = node.status() or {}
    return str(status.get("why") or status.get("not_ready_reason") or "")


def advised(node: ClusterNode) -> str | None:
    """The member whose forced election its status suggests."""
    found = re.search(r"ELECT FORCE (\w+)", why(node))
    return found[1] if found else None


def force(node: ClusterNode, winner: ClusterNode) -> None:
    with node.client() as client:
        wait_until(lambda: client.cmd("AZIMUTH", "ELECT", "FORCE", winner.id) == "OK", what="forced")


def with_quorum(node: ClusterNode, *commands: Sequence[Any]) -> list[Any]:
    """The replies. The commands are sent again until none fails, so they must do no harm twice."""
    def replies() -> list[Any] | None:
        with contextlib.suppress(OSError, Closed), node.client() as client:
            said = client.pipeline("AZIMUTH DURABILITY quorum".split(), "AZIMUTH CONSISTENCY strong".split(), *commands)
            return None if any(isinstance(each, RespError) for each in said) else said[2:]
        return None
    return list(wait_until(replies, 30, f"{commands[0][0]} with quorum at {node.id}"))


class Ledger:
    """Writes new keys with `quorum`, and knows which were acknowledged."""

    def __init__(self) -> None:
        self.keys: list[bytes] = []

    def write(self, node: ClusterNode, count: int = 20) -> None:
        keys = [b"written:%d" % number for number in range(len(self.keys), len(self.keys) + count)]
        with_quorum(node, *[["SET", key, 1] for key in keys])
        self.keys += keys

    def lacking_at(self, node: ClusterNode) -> int:
        """How many of them its Redis lacks now."""
        with node.redis.connect() as client:
            count = wait_until(lambda: isinstance(n := client.cmd("EXISTS", *self.keys), int) and [n], what="loaded")
        return len(self.keys) - int(count[0])

    def check(self, *nodes: ClusterNode) -> None:
        for node in nodes:
            lacking = self.lacking_at(node)
            held(not lacking, f"{node.id} lacks {lacking} of {len(self.keys)} acknowledged quorum writes")
