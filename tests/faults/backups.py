"""Helpers that run `azimuth backup` and `azimuth restore` as an operator would, and that inspect RDB files."""
import os
import pathlib
import re
import select
import subprocess
import tempfile
from typing import IO, Any

from splits import run_all

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, wait_until

DEBUG = ("--enable-debug-command", "local")


def folder() -> pathlib.Path:
    return pathlib.Path(tempfile.mkdtemp(prefix="backups-", dir=harness.directory()))


def command_line(stage: Stage, node: Any, *words: Any) -> list[str]:
    """Returns the command line for running `azimuth WORDS` against `node`, which is a node object or an admin
    address."""
    if not isinstance(node, str):
        node = f"127.0.0.1:{node.admin_port() if callable(node.admin_port) else node.admin_port}"
    return [stage.binary, *map(str, words), "--addr", node]


def azimuth(stage: Stage, node: Any, *words: Any, given: bytes = b"", env: dict[str, str] | None = None,
            **options: Any) -> subprocess.CompletedProcess[bytes]:
    """Runs the command without a terminal, with `given` as its input."""
    return subprocess.run(command_line(stage, node, *words), input=given, capture_output=True, timeout=120,
                          env={**os.environ, **(env or {})}, start_new_session=True, **options)


def succeeds(done: subprocess.CompletedProcess[bytes], *said: str) -> None:
    assert done.returncode == 0 and all(each.encode() in done.stdout + done.stderr for each in said), done


def fails(done: subprocess.CompletedProcess[bytes], *said: str) -> None:
    assert done.returncode == 1 and all(each.encode() in done.stderr for each in said), done


def wait_progress(pipe: IO[bytes] | None, pattern: str) -> None:
    """Waits until a running command prints a line that matches `pattern` to `pipe`."""
    assert pipe
    fd = pipe.fileno()
    wait_until(lambda: select.select([fd], [], [], 0)[0] and re.search(pattern.encode(), os.read(fd, 65536)), 60,
               f"the command says: {pattern}")


def fill(client: Any, prefix: str, count: int, size: int = 100) -> None:
    for first in range(0, count, 500):
        keys = range(first, min(first + 500, count))
        replies = client.pipeline(*(["SET", f"{prefix}{key}", os.urandom(size)] for key in keys))
        assert set(replies) == {"OK"}, replies


def digest(redis: RedisServer) -> str:
    with redis.connect() as client:
        return str(client.cmd("DEBUG", "DIGEST"))


def digest_of_file(data: bytes) -> str:
    """Starts a redis-server from the RDB content `data`, and returns the digest of its data set."""
    redis = RedisServer(*DEBUG, start=False)
    pathlib.Path(redis.dir, "dump.rdb").write_bytes(data)
    with redis.start():
        return digest(redis)


def saved_file(count: int, *commands: Any, options: tuple[str, ...] = ()) -> tuple[pathlib.Path, str]:
    """Saves `count` keys and the effects of `commands` in a temporary Redis. Returns its dump.rdb and its digest."""
    with RedisServer(*DEBUG, *options) as redis, redis.connect() as client:
        fill(client, "new", count)
        run_all(client, *commands, "SAVE")
        return pathlib.Path(redis.dir, "dump.rdb"), digest(redis)


def wait_alike(cluster: Cluster) -> str:
    """Waits until all members have the same data, and returns its DEBUG DIGEST."""
    primary = cluster.wait_whole(60)
    cluster.wait_same_data()
    return digest(primary.redis)


def replica_of(cluster: Cluster) -> ClusterNode:
    primary = cluster.wait_whole(60)
    replica: ClusterNode = next(node for node in cluster.members() if node is not primary)
    return replica


def wait_seen_whole(cluster: Cluster) -> ClusterNode:
    """Waits until every node reports all members as in sync. Returns the primary."""
    primary: ClusterNode = cluster.wait_whole(60)
    count = len(cluster.members())
    wait_until(lambda: all(sum(each["ready"] for each in node.status()["members"]) == count
                           for node in cluster.nodes), 30, "all have heard")
    return primary
