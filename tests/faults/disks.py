"""Helpers for tests of persistence. They provide members that start their own Redis (`redis.command`), power cuts,
orderly stops, and a record of the `quorum` writes that must survive these.

A checkpoint is a replication position that the primary's azimuth writes into the data, so that a Redis which restarts
from its files shows how recent they are.
"""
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
# With these options, Redis writes each command to the append-only file before it replies. With the default,
# `appendfsync everysec`, Redis keeps writes in memory while an fsync is running.
UNBUFFERED_AOF = (*AOF, "--appendfsync", "no")
# With these options, the RDB file dates from the last full resync, SAVE or orderly stop.
OLD_RDB = ("--save", "3600 1")
# For tests of how files are ranked. By default, the last primary's AOF ends the wait for a member that boots slowly.
AWAITS_ALL = "force_after_ms = 0\n"
# As the value of rdb-key-save-delay or key-load-delay, this makes Redis pause for ten minutes at each key. A SIGTERM
# ends only the current pause.
FOR_EVER_US = "600000000"


class OwnRedis:
    """A stand-in for RedisServer that represents the Redis which a node starts through `redis.command`."""

    def __init__(self, data_dir: str, options: Sequence[str]) -> None:
        self.dir = os.path.join(data_dir, "redis")
        self.address = self.endpoint = os.path.join(self.dir, "redis.sock")
        self.command = ["redis-server", *options]
        self.options = [*AOF, *options]  # A plain server needs these options to load the same files.

    def connect(self, **options: Any) -> Client:
        return Client(self.address, **options)

    def pid(self) -> int | None:
        """Returns the process id of Redis, or None if it is not running."""
        with contextlib.suppress(OSError, ValueError):
            pid = int(pathlib.Path(self.dir, "redis.pid").read_text())
            if os.path.samefile(f"/proc/{pid}/cwd", self.dir):
                return pid
        return None

    def freeze(self) -> None:
        os.kill(wait_until(self.pid, what="its Redis runs"), signal.SIGSTOP)

    def kill(self) -> None:
        """Sends SIGKILL to Redis and to any child that is saving. If the node is running, it starts a new Redis."""
        if pid := self.pid():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
            wait_until(lambda: not harness.running(pid), what="its Redis is dead")

    def restart(self) -> None:
        """Does nothing, because the node restarts its own Redis."""


class OwningNode(ClusterNode):
    """A member whose azimuth starts its own Redis (`redis.command`). `options` are passed to that redis-server."""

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
    """Returns a cluster whose members use `redis.command` and come first in `nodes`. `others` is passed to Cluster."""
    cluster = Cluster(stage, members=0, start=False, **others)
    cluster.bootstrap = members
    cluster.nodes[:0] = [OwningNode(cluster, f"{letter}1", options) for letter in "abcde"[:members]]
    if start:
        for node in cluster.nodes:
            node.start()
    return cluster


def start_with(cluster: Cluster, *persistences: Sequence[str]) -> None:
    """Starts the cluster with different persistence settings for each member. The Nth item of `persistences` holds the
    additional redis-server options of the Nth member."""
    for node, persistence in zip(cluster.nodes, persistences):
        node.redis.kill()
        node.redis.options += persistence
        node.redis.restart()
    for node in cluster.nodes:
        node.start()


def cut_power(members: Sequence[ClusterNode]) -> None:
    """Kills the members almost simultaneously, so that no Redis has time to save and no azimuth has time to notice."""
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
    """Stops the members one by one, in the manual's order: first azimuth, then Redis."""
    for node in members:
        node.end()
        if not isinstance(node.redis, OwnRedis):
            node.redis.kill(signal.SIGTERM)


def boot(members: Sequence[ClusterNode]) -> None:
    for node in members:
        node.redis.restart()
        node.start()


def ask(node: ClusterNode, *command: Any) -> Any:
    with node.redis.connect() as client:
        return client.cmd(*command)


def wait_info(node: ClusterNode, **fields: str) -> None:
    def shown() -> bool:
        try:
            info = ask(node, "INFO").decode()
        except (OSError, Closed):
            return False
        return all(f"\n{name}:{value}\r" in info for name, value in fields.items())
    wait_until(shown, 40, f"INFO shows {fields}")


def save(node: ClusterNode) -> None:
    with node.redis.connect() as client:
        wait_until(lambda: client.cmd("SAVE") == "OK", what=f"a snapshot at {node.id}")


def wait_noted(node: ClusterNode, name: str, replid: str) -> None:
    """Waits until the file `name` in the node's data_dir lists the replication id."""
    file = pathlib.Path(node.data_dir, name)
    wait_until(lambda: file.exists() and replid in file.read_text(), 60, name)


def wait_appending(nodes: Sequence[ClusterNode]) -> None:
    """Waits until each node's Redis writes to an append-only file that a restart would load."""
    def appends(node: ClusterNode) -> bool:
        with node.redis.connect() as client:
            fields = set(client.cmd("INFO", "persistence").split())
        return {b"aof_enabled:1", b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0"} <= fields and not (
            pathlib.Path(node.redis.dir, "aof.off").exists())
    wait_until(lambda: all(map(appends, nodes)), 60, "whole append-only files")


def copy_of(folder: str) -> str:
    """Copies `folder` for put_back(), and returns the copy's path. Nothing may write to `folder` meanwhile."""
    return shutil.copytree(folder, tempfile.mkdtemp(dir=harness.directory()), dirs_exist_ok=True,
                           ignore=shutil.ignore_patterns("*.sock"))


def put_back(copy: str, folder: str) -> None:
    shutil.rmtree(folder)
    os.rename(copy, folder)


def checkpoint_of(node: ClusterNode) -> tuple[int, int]:
    """Returns the epoch and offset of the latest checkpoint in the node's Redis, or (0, 0) if there is none."""
    with node.redis.connect() as client:
        said = client.pipeline(["FUNCTION", "LIST"], ["SELECT", 15], ["GET", "azimuth:checkpoint"],
                               ["SELECT", 14], ["GET", "azimuth:checkpoint"])
    return max([(int(epoch), int(offset)) for epoch, offset in re.findall(r"azimuth_\d+_(\d+)_(\d+)_", str(said))],
               default=(0, 0))


def members_file(node: ClusterNode) -> str:
    file = pathlib.Path(node.data_dir, "group.members")
    return file.read_text() if file.exists() else ""


def wait_written(nodes: Sequence[ClusterNode]) -> None:
    """Waits until each node's AOF buffer is empty. With `appendfsync everysec`, Redis keeps writes in memory during an
    fsync, and a kill would lose them."""
    wait_until(lambda: all(node.redis_info("aof_buffer_length") in ("0", None) for node in nodes), 60, "written files")


def wait_checkpointed(nodes: Sequence[ClusterNode], primary: ClusterNode) -> None:
    """Waits until each node's append-only file has a checkpoint that covers the primary's current offset."""
    before = checkpoint_of(primary)
    with primary.redis.connect() as client:
        # An idle primary writes no checkpoint. Messages cause one after 256 KiB, and change no data.
        offset = client.pipeline(["PUBLISH", "nobody", "." * 256 * 1024], ["ROLE"])[1][1]

        def next_checkpoint() -> tuple[int, int] | None:
            client.cmd("PUBLISH", "nobody", "")
            return at if (at := checkpoint_of(primary)) > before and at[1] >= offset else None
        goal = wait_until(next_checkpoint, what="a checkpoint")

    def has_it(node: ClusterNode) -> bool:
        return (checkpoint_of(node) >= goal and "checkpoints_from" in members_file(node)
                and node.redis_info("aof_rewrite_in_progress") == node.redis_info("aof_rewrite_scheduled") == "0")
    wait_until(lambda: all(map(has_it, nodes)), 60, "the checkpoint in the append-only files")
    wait_written(nodes)


def wait_behind(voter: ClusterNode, primary: ClusterNode) -> None:
    """Waits until the primary has recorded on disk that `voter` is behind. From then on, that voter does not count
    towards the quorum of a write."""
    wait_until(lambda: re.search(rf"^behind .* {voter.id}$", members_file(primary), re.M), what=f"{voter.id} is behind")


def why(node: ClusterNode) -> str:
    """Returns the reason why the node has no primary or is not ready, or "" if its status gives none."""
    status = node.status() or {}
    return str(status.get("why") or status.get("not_ready_reason") or "")


def advised(node: ClusterNode) -> str | None:
    """Returns the id of the member that the node's status advises an operator to elect with ELECT FORCE. Returns None
    if the status gives no such advice."""
    found = re.search(r"ELECT FORCE (\w+)", why(node))
    return found[1] if found else None


def force(node: ClusterNode, winner: ClusterNode) -> None:
    with node.client() as client:
        wait_until(lambda: client.cmd("AZIMUTH", "ELECT", "FORCE", winner.id) == "OK", what="forced")


def with_quorum(node: ClusterNode, *commands: Sequence[Any]) -> list[Any]:
    """Runs the commands with `quorum` durability and returns the replies. All are retried until none fails, so they
    must be idempotent."""
    def replies() -> list[Any] | None:
        with contextlib.suppress(OSError, Closed), node.client() as client:
            said = client.pipeline("AZIMUTH DURABILITY quorum".split(), "AZIMUTH CONSISTENCY strong".split(), *commands)
            return None if any(isinstance(each, RespError) for each in said) else said[2:]
        return None
    return list(wait_until(replies, 30, f"{commands[0][0]} with quorum at {node.id}"))


class Ledger:
    """Writes new keys with `quorum` durability, and records the acknowledged ones so that a test can look for them
    later."""

    def __init__(self) -> None:
        self.keys: list[bytes] = []

    def write(self, node: ClusterNode, count: int = 20) -> None:
        keys = [b"written:%d" % number for number in range(len(self.keys), len(self.keys) + count)]
        with_quorum(node, *[["SET", key, 1] for key in keys])
        self.keys += keys

    def lacking_at(self, node: ClusterNode) -> int:
        """Returns how many acknowledged keys are missing from the node's Redis."""
        with node.redis.connect() as client:
            count = wait_until(lambda: isinstance(n := client.cmd("EXISTS", *self.keys), int) and [n], what="loaded")
        return len(self.keys) - int(count[0])

    def check(self, *nodes: ClusterNode) -> None:
        for node in nodes:
            lacking = self.lacking_at(node)
            held(not lacking, f"{node.id} lacks {lacking} of {len(self.keys)} acknowledged quorum writes")
