"""Tests that a member says why it cannot read its Redis's append-only file (AOF): beforehand in `azimuth doctor`, and
after a crash in `azimuth history`."""
# load: 30 s, 15 % of a core
# checks: release
# full: release --server redis-8.8
# full: release --server valkey-9
import json
import os
import pathlib
import re
import subprocess
import tempfile

from disks import UNBUFFERED_AOF, wait_appending, wait_checkpointed
from splits import Split, ask, at_redis

import harness
import networks
from cluster import Cluster, ClusterNode
from conflicts import output_of
from harness import Stage, needs, only_azimuth, wait_until

# Without these capabilities, the modes of another user's folder hold for root too.
UNPRIVILEGED = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")


def wrapped(*prefix: str) -> networks.Network:
    if subprocess.run([*prefix, "true"], capture_output=True).returncode != 0 or os.geteuid() != 0:
        raise harness.Skipped(f"it takes root and {prefix[0]}")
    return networks.IPV4._replace(prefix=prefix)


def warning_of(node: ClusterNode) -> str:
    said = subprocess.run([node.binary, "doctor", "--json", "--config", node.file], capture_output=True, timeout=60)
    return "".join("{level}: {text}; {advice}".format(**each) for each in json.loads(said.stdout)
                   if each["name"] == "aof_unreadable")


def wait_warning(node: ClusterNode, *words: str) -> None:
    wait_until(lambda: all(each in warning_of(node) for each in words), 60, f"doctor says {words}")


@only_azimuth
@needs((7, 0))
def a_closed_folder_is_named_beforehand_and_in_the_history(stage: Stage) -> None:
    with Cluster(stage, redis=UNBUFFERED_AOF, network=wrapped(*UNPRIVILEGED)) as cluster:
        primary = cluster.wait_whole()
        wait_appending(cluster.nodes)
        folder = pathlib.Path(primary.redis.dir)
        os.chown(folder, 61010, 61010)
        wait_warning(primary, "warning", f"no permission to read {folder}/appendonlydir/", "setfacl")
        assert [node for node in cluster.nodes if warning_of(node)] == [primary]
        ask(primary, "SET old 1")
        wait_checkpointed(cluster.nodes, primary)
        split = Split(cluster, primary).write(loser=["SET lost 1"])
        primary.redis.kill()
        primary.redis.restart()
        primary.start()
        wait_until(lambda: "no permission to read" in output_of(split.winner, "history"), 60, "the history's reason")
        wait_warning(primary, "no permission")
        os.chown(folder, 0, 0)
        wait_until(lambda: not warning_of(primary), 60, "the warning ends")


@only_azimuth
@needs((7, 0))
def a_file_that_redis_has_cut_at_its_start_is_still_its_own(stage: Stage) -> None:
    with Cluster(stage, members=1, redis=UNBUFFERED_AOF, network=wrapped(*UNPRIVILEGED), start=False) as cluster:
        [node] = cluster.nodes
        folder = pathlib.Path(node.redis.dir)
        node.redis.kill()
        # Redis cuts this torn write off as it loads, but goes on counting its bytes.
        with max(folder.glob("appendonlydir/*.incr.aof")).open("ab") as file:
            file.write(b"*3\r\n$3\r\nSET\r\n")
        node.redis.restart()
        os.chown(folder, 61010, 61010)
        wait_warning(node.start(), "no permission")
        os.chown(folder, 0, 0)
        wait_until(lambda: not warning_of(node), 60, "the warning ends")


@only_azimuth
@needs((7, 0))
def other_files_at_the_same_path_are_not_taken_for_the_aof(stage: Stage) -> None:
    """The node has mounts of its own, as in a container, and sees the folder `seen` in the place of Redis's."""
    seen, other = pathlib.Path(tempfile.mkdtemp(dir=harness.directory())), stage.redis(*UNBUFFERED_AOF)
    with Cluster(stage, members=1, redis=UNBUFFERED_AOF, start=False) as cluster:
        [node] = cluster.nodes
        cluster.network = wrapped("unshare", "--mount", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"',
                                  str(seen), node.redis.dir)
        wait_warning(node.start(), "does not exist where azimuth runs", f"both see it at {node.redis.dir}")
        cluster.wait_whole()
        # The other Redis has the same base file, and its files are shorter, as if they had been cut at a start.
        parts = seen / "appendonlydir"
        parts.symlink_to(f"{other.dir}/appendonlydir")
        wait_until(lambda: ask(node, "INCR n") and "is not the file of this Redis" in warning_of(node), 60, "a warning")

        # To open a pipe that nobody writes to takes for ever, as on a hung disk.
        parts.unlink()
        parts.mkdir()
        os.mkfifo(parts / "appendonly.aof.manifest")
        tasks = pathlib.Path(f"/proc/{node.process.pid}/task")
        wait_until(lambda: re.search("wait_for_partner|fifo_open", subprocess.run(
            ["cat", *tasks.glob("*/wchan")], capture_output=True, text=True).stdout), 60, "the look hangs")
        assert node.status()["ready"] and ask(node, "SET key 1") == ["OK"] and at_redis(node, "GET key") == [b"1"]
        node.process.terminate()
        assert node.process.wait(60) == 0


if __name__ == "__main__":
    harness.run(__doc__)
