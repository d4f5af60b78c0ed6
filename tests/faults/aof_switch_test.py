"""Tests that azimuth never turns an append-only file (AOF) on over one that Redis has not loaded, and that the advice
of `status` and `doctor` about the AOF works."""
# load: 40 s, 25 % of a core
import json
import pathlib
import shutil
import signal
import subprocess

from disks import AOF, OLD_RDB, Ledger, boot, cut_power, owning_cluster, save, shut_down, wait_appending, wait_written

import harness
from cluster import Cluster, ClusterNode
from cluster_config import (change, command_line, direct, reported, restart_redis, setting_at, wait_alike,
                            wait_reported)
from harness import RedisServer, Stage, needs, only_azimuth, wait_until
from reading import replicas_of

NOT_LOADED = "has started without its append-only file"


def doctor(stage: Stage, node: ClusterNode) -> dict[str, dict[str, str]]:
    done = subprocess.run([stage.binary, "doctor", "--json", node.file], capture_output=True, text=True, timeout=120)
    return {each["name"]: each for each in json.loads(done.stdout)}


def aof_files(folder: str) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in pathlib.Path(folder).rglob("appendonly*") if path.is_file()}


def crash_with_unloaded_aofs(cluster: Cluster, ledger: Ledger) -> ClusterNode:
    """Turns the AOFs on by CONFIG SET, writes to them, and crashes all members. Returns the former primary."""
    primary = cluster.wait_whole()
    ledger.write(primary)
    cluster.wait_whole()
    for node in cluster.nodes:
        wait_until(lambda: not ledger.lacking_at(node), what="the first writes")
        save(node)
    change(primary, "CONFIG SET appendonly yes")
    wait_appending(cluster.nodes)
    ledger.write(primary)
    wait_written(cluster.nodes)
    cut_power(cluster.nodes)
    return primary


def wait_applied(cluster: Cluster, hz: str) -> None:
    """Waits until each member has dealt with all earlier changes, which reach it in order."""
    change(cluster.wait_whole(), f"CONFIG SET hz {hz}")
    wait_until(lambda: all(setting_at(node, "hz") == hz for node in cluster.nodes), what="the record")


@only_azimuth
@needs(redis=(7, 0))  # Redis 6 takes no position from its snapshot, so the cluster would wait for an operator.
def after_a_crash_of_all_the_aofs_stay_and_can_be_restored(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        ledger = Ledger()
        former = crash_with_unloaded_aofs(cluster, ledger)
        before = {node.id: aof_files(node.redis.dir) for node in cluster.nodes}
        assert all(before.values())
        boot(cluster.nodes)
        primary = cluster.wait_whole()
        one, other = replicas_of(cluster, primary)
        wait_reported(one, "differences", NOT_LOADED, *before)
        shown = command_line(one, "status").stdout
        assert NOT_LOADED in shown and "azimuth restore" not in shown, shown
        found = doctor(stage, one)
        assert found["aof_not_loaded"]["level"] == "problem" and "in a copy" in found["aof_not_loaded"]["advice"]
        assert found["crash_loss"]["advice"].startswith("first copy"), found

        # Neither a restart of azimuth nor a second restart of Redis ends the protection.
        one.end()
        one.start()
        primary = restart_redis(cluster, other)
        wait_applied(cluster, "11")
        assert {node.id: aof_files(node.redis.dir) for node in cluster.nodes} == before

        with RedisServer(*AOF, start=False) as loader:
            shutil.copytree(former.redis.dir, loader.dir, dirs_exist_ok=True)
            with loader.start().connect() as client:
                assert client.cmd("SAVE") == "OK"
            done = command_line(primary, "restore", "--yes", f"{loader.dir}/dump.rdb")
            assert done.returncode == 0, done.stdout
        primary = cluster.wait_whole()
        ledger.check(primary)

        # A client's command runs at the primary, but neither that command nor `align` reaches the other files.
        reply = change(primary, "CONFIG SET appendonly yes")
        assert all(f"{node.id} skipped appendonly" in reply for node in replicas_of(cluster, primary)), reply
        wait_until(lambda: "has not loaded its AOF" in command_line(primary, "align").stdout, 30, "align's report")
        wait_applied(cluster, "12")
        for node in replicas_of(cluster, primary):
            assert aof_files(node.redis.dir) == before[node.id]
        assert "CONFIG SET at any node" not in reported(primary, "differences")
        assert change(primary, "CONFIG SET appendonly no") == "OK"
        wait_alike(cluster)


@only_azimuth
@needs(redis=(7, 0))
def an_orderly_restart_keeps_the_aof_unless_redis_has_not_saved(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        primary, ledger = cluster.wait_whole(), Ledger()
        change(primary, "CONFIG SET appendonly yes")

        def write_to_aofs() -> ClusterNode:
            leader = cluster.wait_whole()
            wait_appending(cluster.nodes)
            wait_until(lambda: NOT_LOADED not in reported(leader, "differences"), what="no file is held back")
            ledger.check(leader)
            ledger.write(leader)
            return leader

        ledger.write(primary)
        primary = write_to_aofs()
        shut_down([primary])
        boot([primary])
        primary = write_to_aofs()
        primary.redis.kill(signal.SIGTERM)
        cluster.wait_primary(but=primary)
        primary.redis.restart()
        primary = write_to_aofs()
        shut_down([*replicas_of(cluster, primary), primary])
        boot(cluster.nodes)
        primary = write_to_aofs()

        # Only azimuth stops in order, so the last writes are in no snapshot.
        wait_until(lambda: not any(map(ledger.lacking_at, cluster.nodes)), what="the last writes")
        wait_written(cluster.nodes)
        for node in (*replicas_of(cluster, primary), primary):
            node.end()
            node.redis.kill()
        before = {node.id: aof_files(node.redis.dir) for node in cluster.nodes}
        primary.redis.options += ("--replicaof", "127.0.0.1", "0")  # as azimuth starts a Redis that has saved
        boot(cluster.nodes)
        wait_reported(cluster.wait_whole(), "differences", NOT_LOADED, *before)
        wait_applied(cluster, "11")
        assert {node.id: aof_files(node.redis.dir) for node in cluster.nodes} == before


@only_azimuth
@needs(redis=(7, 0))  # Redis 6 has no folder for its AOF.
def a_setting_that_a_member_refuses_gets_no_plain_ok(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        one, other = replicas_of(cluster, cluster.wait_whole())
        in_the_way = pathlib.Path(one.redis.dir, "appendonlydir")
        in_the_way.touch()
        reply = change(other, "CONFIG SET appendonly yes hz 11")
        assert reply == f"OK, but {one.id} skipped appendonly; see azimuth status", reply
        assert change(other, "CONFIG SET hz 12") == "OK"
        in_the_way.unlink()
        assert change(other, "CONFIG SET appendonly yes") == "OK"
        wait_appending(cluster.nodes)


@only_azimuth
def a_replica_gets_its_aof_back_if_the_primary_has_all_its_writes(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        primary = cluster.wait_whole()
        replica = replicas_of(cluster, primary)[0]
        change(primary, "CONFIG SET appendonly yes")
        wait_appending(cluster.nodes)
        wait_reported(replica, "differences", f"{replica.id} has no configuration file")
        found = doctor(stage, replica)
        assert found["appendonly_not_kept"]["level"] == "problem" and "crash_loss" not in found, found
        assert "CONFIG REWRITE" not in str(found)
        restart_redis(cluster, replica)
        cluster.check_lease()
        wait_until(lambda: setting_at(replica, "appendonly") == "yes", what="the AOF")

        # After a power cut, the primary's own file may hold writes that no replica has received.
        cut_power([primary])
        cluster.wait_primary(but=primary)
        boot([primary])
        cluster.wait_whole()
        wait_reported(primary, "differences", f"the Redis of {primary.id} {NOT_LOADED}")
        assert setting_at(primary, "appendonly") == "no"
        direct(primary, "CONFIG SET appendonly yes")
        wait_until(lambda: NOT_LOADED not in reported(primary, "differences"), 30, "the operator's choice")


@only_azimuth
def doctors_way_to_an_aof_keeps_the_data_of_a_redis_with_only_arguments(stage: Stage) -> None:
    with Cluster(stage, members=1, redis=("--save", "3600", "1", "--save", "60", "100")) as cluster:
        node = cluster.wait_whole()
        cluster.write(node, "k", "v")
        found = doctor(stage, node)["crash_loss"]
        assert found["level"] == "warning" and "3600 seconds" in found["text"], found
        assert "CONFIG SET" not in found["advice"] and "copy dump.rdb to appendonly.aof" in found["advice"], found
        node.end()
        save(node)
        node.redis.kill()
        shutil.copy(f"{node.redis.dir}/dump.rdb", f"{node.redis.dir}/appendonly.aof")
        node.redis.options += AOF
        boot([node])
        cluster.wait_whole()
        assert direct(node, "GET k") == b"v"
        found = doctor(stage, node)["crash_loss"]
        assert found["level"] == "ok" and "2 seconds" in found["text"], found


@only_azimuth
def a_redis_that_azimuth_runs_keeps_the_unloaded_aof_when_its_own_is_turned_on(stage: Stage) -> None:
    with owning_cluster(stage, options=("--appendonly", "no")) as cluster:
        primary = cluster.wait_whole()
        change(primary, "CONFIG SET appendonly yes")
        wait_appending(cluster.nodes)
        Ledger().write(primary)
        wait_written(cluster.nodes)
        cut_power([primary])
        before = aof_files(primary.redis.dir)
        wait_until(lambda: all((node.status() or {}).get("primary") not in (None, primary.id)
                               for node in cluster.nodes if node is not primary), 30, "a failover")
        primary.start()
        cluster.wait_whole()
        wait_reported(primary, "differences", f"the Redis of {primary.id} {NOT_LOADED}")
        primary.end()
        primary.redis.command[-1] = "yes"
        primary.start()
        wait_appending([primary])
        (aside,) = pathlib.Path(primary.redis.dir).glob("*.outdated")
        kept = aof_files(str(aside)).values() if aside.is_dir() else [aside.read_bytes()]
        assert before and set(kept) == set(before.values())


if __name__ == "__main__":
    harness.run(__doc__)
