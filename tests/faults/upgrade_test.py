"""Tests upgrading a cluster's Redis servers one by one. The difficulty is that an older server cannot load a full
resync from a newer one."""
# load: 60 s, 35 % of a core
# checks: release
# checks: release --newer redis-8.8 --only quorum_writers future
import argparse
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

from backups import azimuth, fails, folder, succeeds, wait_seen_whole  # noqa: E402
from writers import Writers  # noqa: E402

import harness  # noqa: E402
from cluster import Cluster, ClusterNode  # noqa: E402
from cluster_config import OWN_RIGHTS  # noqa: E402
from harness import Stage, needs, only_azimuth, server_folder, wait_until  # noqa: E402


def newer_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--newer", default="redis-8.0",
                        help="what is upgraded to: as --server, whose full copies that one cannot load")
    if harness.server_has(redis=(8, 0), valkey=None) and not parser.get_default("server"):
        parser.set_defaults(server="redis-6.0")  # The machine's default server is too new to be the older version.


def upgrade(stage: Stage, node: ClusterNode) -> None:
    """Replaces the node's Redis by the newer version, which starts from the same files."""
    node.redis.kill()
    node.redis.program = os.path.join(server_folder(stage.options.newer), "redis-server")
    node.redis.restart()


def relabelled(program: str, version: str) -> str:
    """Returns a copy of a server that gives `version` in INFO, and keeps its RDB version. The copy stands in for a
    release that is newer than azimuth."""
    original = pathlib.Path(shutil.which(program) or program).resolve()
    copy = folder() / "bin" / "redis-server"
    copy.parent.mkdir()
    copy.parent.with_name("lib").symlink_to(original.parents[1] / "lib")
    real = re.findall(rb" v=(\S+)", subprocess.check_output([program, "--version"]))[0] + b"\0"
    label = version.encode().ljust(len(real), b"\0")
    content = original.read_bytes()
    if content.startswith(b"#!"):  # A script of tests/servers.sh names the binary before "$@".
        named, binary = content.split()[-2], copy.with_name("server")
        binary.write_bytes(pathlib.Path(named.decode()).read_bytes().replace(real, label))
        content = content.replace(named, bytes(binary))
    copy.write_bytes(content.replace(real, label))
    copy.chmod(0o755)
    return str(copy)


def keys_at(node: ClusterNode) -> object:
    with node.redis.connect(timeout=5) as client:
        return client.cmd("DBSIZE")


@only_azimuth
def among_equals_the_older_server_leads(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        upgrade(stage, cluster.by_id("a1"))  # a1 would normally win the election, since it has the lowest id.
        for node in cluster.nodes:
            node.start()
        assert cluster.wait_whole().id != "a1"


@only_azimuth
def replicas_first_and_the_primary_last(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        old = cluster.wait_whole()
        cluster.write(old, "k", "v")
        for node in cluster.nodes:
            if node is not old:
                upgrade(stage, node)
                wait_until(lambda each=node: keys_at(each) == 1, 20, "a copy of the older one's")
                cluster.wait_whole()
        # The switchover logs a warning that the old primary's Redis cannot load a full resync from the newer version.
        # That Redis still works as a replica as long as it needs no full resync.
        cluster.switch_over(old)
        assert "cannot load a full copy" in wait_until(lambda: old.events("hand_over"), what="logged")[-1]
        new = cluster.wait_primary(but=old)
        cluster.wait_whole()
        cluster.write(new, "k2", "v")
        wait_until(lambda: keys_at(old) == 2, 10, "the stream")

        # After losing its data, the older Redis needs a full resync, which it could not load. Azimuth must not start
        # that resync, and both nodes must report why.
        copies = new.redis_info("sync_full")
        old.redis.kill()
        old.redis.restart()
        wait_until(lambda: any("too old" in line for line in old.events("sync_waits")), 20, "a word of the replica")
        wait_until(lambda: any("too old" in line for line in new.events("feed_waits")), 20, "a word of the primary")
        wait_until(lambda: f"upgrade {old.id}" in new.status().get("why", ""), 20, "the advice in /status")
        assert new.redis_info("sync_full") == copies
        for node in (new, old):
            said = subprocess.run([stage.binary, "doctor", node.file], capture_output=True, text=True, timeout=120)
            assert re.search(r"(?m)^problem .* load a (full )?copy", said.stdout), said

        upgrade(stage, old)
        wait_until(lambda: keys_at(old) == 2, 20, "a copy")
        cluster.wait_whole()


@only_azimuth
def the_manuals_upgrade_fails_no_write_of_quorum_writers(stage: Stage) -> None:
    """Follows the steps under "Upgrade Redis" in operations.md. The writers connect to a sidecar, because stopping a
    member disconnects that member's clients."""
    with Cluster(stage, sidecars=1, redis=("--save", "3600", "1")) as cluster:
        old = wait_seen_whole(cluster)
        with Writers(stage, [cluster.by_id("s1")], durabilities=("quorum",)) as writers:
            def restart_upgraded(node: ClusterNode) -> None:
                node.end()
                node.redis.kill(signal.SIGTERM)
                upgrade(stage, node)
                node.start()
                wait_until(lambda: node.get("/readyz/synced")[0] == 200, 40, f"{node.id} is in sync")
                writers.progress()

            writers.progress()
            succeeds(azimuth(stage, old, "backup", folder() / "before.rdb"))
            for node in cluster.members():
                if node is not old:
                    restart_upgraded(node)
            cluster.switch_over(old)
            restart_upgraded(old)
            writers.stop()
            assert not writers.errors(), writers.summary()
            assert writers.audit(cluster.wait_whole().redis) == 0
            print(f"       {writers.summary()}", flush=True)


def start_in_the_future(stage: Stage, cluster: Cluster, rights: str, newer_version: str) -> None:
    """Starts a cluster of Redis 99.0, except that a1 has `newer_version` and a newer RDB version. Azimuth's user gets
    `rights`."""
    older = relabelled("redis-server", "99.0")
    newer = relabelled(os.path.join(server_folder(stage.options.newer), "redis-server"), newer_version)
    for node in cluster.nodes:
        node.redis.kill()
        node.redis.program = newer if node.id == "a1" else older
        node.redis.options += ["--user", "azimuth", "on", ">secret", *rights.split()]
        node.redis.restart()
        node.redis_text = 'username = "azimuth"\npassword = "secret"'
        node.start()


def asked_version_guards(stage: Stage, rights: str, question: str) -> None:
    """All servers give the same release, so only their answers to `question` tell them apart."""
    with Cluster(stage, start=False) as cluster:
        upgraded = cluster.by_id("a1")
        upgraded.redis.options += ["--replica-priority", "0"]  # Empty servers may be unable to answer.
        start_in_the_future(stage, cluster, rights, "99.0")
        primary = cluster.wait_whole()
        cluster.write(primary, "k", "v")
        for node in cluster.nodes:
            with node.redis.connect() as client:
                wait_until(lambda: re.search(rf"cmdstat_{question}:calls=[1-9]",
                                             client.cmd("INFO", "commandstats").decode()), 30, f"{node.id} is asked")
                assert client.cmd("CONFIG", "SET", "replica-priority", 100) == "OK"

        with upgraded.redis.connect() as client:
            assert client.cmd("SAVE") == "OK"
        file = pathlib.Path(upgraded.redis.dir, "dump.rdb")
        other = next(node for node in cluster.nodes if node not in (primary, upgraded))
        wait_seen_whole(cluster)
        fails(azimuth(stage, other, "restore", file, "--yes"), "Redis 99.0, which cannot load RDB version")

        wait_until(lambda: len({node.redis_info("master_repl_offset") for node in cluster.nodes}) == 1, 20, "equals")
        primary.kill(redis=True)
        assert cluster.wait_primary(but=primary) is other


@only_azimuth
@needs(redis=(7, 0), valkey=None)
def a_future_server_is_asked_for_its_rdb_version(stage: Stage) -> None:
    asked_version_guards(stage, OWN_RIGHTS + " +function|dump", r"function\|dump")


@only_azimuth
@needs(redis=(7, 0), valkey=None)
def a_future_server_is_asked_with_the_rights_of_earlier_manuals(stage: Stage) -> None:
    asked_version_guards(stage, OWN_RIGHTS, "dump")


@only_azimuth
@needs(redis=(7, 0), valkey=None)
def a_future_server_that_cannot_be_asked_counts_by_its_release(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        start_in_the_future(stage, cluster, OWN_RIGHTS, "99.2")
        primary = wait_seen_whole(cluster)
        assert primary.id != "a1"
        fails(azimuth(stage, primary, "switchover", "a1"), "cannot load a full copy")


if __name__ == "__main__":
    harness.run(__doc__, newer_option)
