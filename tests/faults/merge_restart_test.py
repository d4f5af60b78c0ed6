"""Tests merges after a former primary's Redis has restarted from a file. Its data may be merged only if it is certain
to be newer than the fork (I5 and I10 in session/invariants.md).

The fork is the replication offset at which the histories of the former and the new primary diverge.

A merge applies the former primary's writes since the fork at the new primary.
"""
# load: 28 s, 25 % of a core
import os
import pathlib
import signal
import subprocess

from disks import UNBUFFERED_AOF, save, wait_appending, wait_checkpointed
from kept import in_snapshot, snapshots
from splits import (MergingCluster, Split, ask, at_redis, azimuth_losers, filed, losers_of, next_checkpoint,
                    wait_settled)

import harness
from cluster import Cluster
from harness import RedisServer, needs, only_azimuth, wait_until


def snapshot_of(redis):
    return pathlib.Path(redis.dir, "dump.rdb")


def restarted(split, how=signal.SIGKILL):
    split.loser.redis.kill(how)
    split.loser.redis.restart()
    return split


@only_azimuth
@needs((7, 0))
def another_groups_data_is_only_filed(stage):
    with MergingCluster(stage) as cluster, RedisServer() as foreign, foreign.connect() as client:
        client.pipeline(["MSET", "k", "foreign", "more", "foreign"], ["SAVE"])
        ask(cluster.wait_whole(), "SET k ours")
        split = Split(cluster).write()
        snapshot_of(split.loser.redis).write_bytes(snapshot_of(foreign).read_bytes())
        assert restarted(split).heal()["set_aside"] == 2
        assert ask(split.loser, "MGET k more") == [[b"ours", None]]
        assert filed(split.loser) == {("k", b"foreign", "unverified"), ("more", b"foreign", "unverified")}


@only_azimuth
@needs((7, 0))
def an_older_snapshot_undoes_nothing_and_a_damaged_one_is_left_alone(stage):
    with MergingCluster(stage) as cluster:
        primary = cluster.wait_whole()
        ask(primary, "MSET k old deleted old")
        save(primary)
        ask(primary, "SET k new", "DEL deleted")
        loser = Split(cluster, primary).write(loser=["SET unsaved 1"]).loser
        loser.redis.kill()
        file = snapshot_of(loser.redis)
        older = file.read_bytes()
        file.write_bytes(older[:-12])
        assert subprocess.run(loser.redis.argv(), capture_output=True, timeout=60).returncode != 0
        cluster.write(loser.start(), "meanwhile", "1")
        wait_until(lambda: loser.events("redis_down"), 60, "it says that its Redis is not there")
        assert file.read_bytes() == older[:-12]
        file.write_bytes(older)
        loser.redis.restart()
        assert ask(wait_settled(cluster), "MGET k deleted meanwhile") == [[b"new", None, b"1"]]
        assert not loser.events("split_found")


@only_azimuth
def an_append_only_file_that_may_be_older_is_only_filed(stage):
    """A rewrite has replaced the file's commands, so nothing shows whether the file reaches the fork."""
    with MergingCluster(stage, redis=("--appendonly", "yes")) as cluster:
        ask(cluster.wait_whole(), "MSET k shared same 1")
        split = Split(cluster).write(loser=["SET k loser", "BGREWRITEAOF"])
        wait_appending([split.loser])
        restarted(split, signal.SIGTERM).heal()
        assert ask(split.loser, "GET k") == [b"shared"] and filed(split.loser) == {("k", b"loser", "unverified")}
        assert not snapshots(split.loser)

        # A missing key may have been deleted, or may be newer than the file.
        split = Split(cluster, wait_settled(cluster)).write(loser=["DEL same", "BGREWRITEAOF"])
        wait_appending([split.loser])
        assert "may have deleted" in restarted(split, signal.SIGTERM).heal("failed")["reason"]
        assert ask(split.loser, "GET same") == [b"1"] and in_snapshot(split.loser, "MGET k same") == [b"shared", None]


@only_azimuth
@needs((7, 0))
def only_the_writes_before_the_next_checkpoint_stay_in_doubt(stage):
    """A script keeps a write from the replicas, so that the file cannot be matched with their stream."""
    unreplicated = ["EVAL", "redis.set_repl(redis.REPL_AOF) redis.call('MSET', 'own', 1)", 0]
    with MergingCluster(stage, redis=UNBUFFERED_AOF) as cluster:
        primary = cluster.wait_whole()
        wait_appending(cluster.nodes)
        ask(primary, "SET old 1")
        wait_checkpointed(cluster.nodes, primary)
        # The ACL keeps azimuth from writing another checkpoint.
        at_redis(primary, "ACL SETUSER default -function -set", unreplicated, "MSET same 1",
                 "MULTI", "INCRBY n 1", "RPUSH list shared", "EXEC")
        split = Split(cluster, primary)
        at_redis(primary, "ACL SETUSER default +@all")
        restarted(split.write(loser=[*next_checkpoint(primary), "INCRBY n 4", "RPUSH list lost"])).heal()
        doubtful = {("own", b"1", "unverified"), ("n", b"5", "unverified"), ("list", b"shared", "unverified")}
        assert filed(primary) == doubtful | {("n", b"5", "unmerged"), ("list", b"lost", "unmerged")}
        lines = losers_of(primary, "--reason", "unverified")
        assert len(lines) == 5 and len({line["unit"] for line in lines}) == 4
        for reason in ("unmerged", "unverified"):
            azimuth_losers(primary, "--apply", "--reason", reason, check=False)
        assert ask(primary, "MGET own n", "LRANGE list 0 -1") == [[b"1", b"5"], [b"shared", b"lost"]]
        printed = azimuth_losers(primary, "--restore", "--reason", "unverified")
        assert b"own" in printed.stdout and b"shared" not in printed.stdout, printed
        assert printed.stdout.count(b"INCRBY") == 1 and printed.stderr.count(b"left out") == 1, printed


@only_azimuth
@needs((7, 0))
def i10_writes_to_keys_that_have_expired_since_are_logged_as_their_commands(stage):
    """The new primary still has `cart`, `credit` and the field `kept`. What it lacks too needs no line."""
    fields = harness.server_has((7, 4))
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        for restarts in (True, False):
            primary = cluster.wait_whole()
            wait_appending(cluster.nodes)
            ask(primary, "DEL cart h", "HSET cart old 1", "MSET credit 100 stock 10", "HSET h kept 1 other 1")
            wait_checkpointed(cluster.nodes, primary)
            known = len(losers_of(primary))
            split = Split(cluster, primary).write(loser=[
                "DEBUG SET-ACTIVE-EXPIRE 0", "HSET cart item 7", "MULTI", "DECR credit", "DECR credit", "DECR stock",
                "INCR rate", "EXEC", "SET brief 1 PX 1", "PEXPIRE cart 1", "PEXPIRE credit 1", "PEXPIRE rate 1",
                *["HINCRBY h kept 2", "HSET h brief 1", "HPEXPIRE h 1 FIELDS 1 kept", "HPEXPIRE h 1 FIELDS 1 brief"]
                * fields])
            (restarted(split) if restarts else split).heal()
            lines = losers_of(primary)[known:]
            assert None not in [line["value"] for line in lines], lines
            assert {line["key"] for line in lines} == {"cart", "credit", "stock", *["h"] * fields}, lines
            assert len({line["unit"] for line in lines if line["key"] in ("credit", "stock")}) == 1, lines
            azimuth_losers(primary, "--apply", "--overwrite", "--key", "cart", check=False)
            said = azimuth_losers(primary, "--apply", "--keep-existing", check=False)
            assert ask(primary, "HMGET cart old item", "MGET credit stock rate", "HMGET h kept brief") == [
                [b"1", b"7"], [b"98", b"9", None], [b"3" if fields else b"1", None]], (said, lines)


@only_azimuth
@needs((7, 0), None)
def what_only_a_newer_server_can_load_is_filed(stage):
    if harness.server_has((7, 4)):
        raise harness.Skipped("this Redis loads what Redis 8.0 saves")
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "XADD log 1-1 n 1")
        split = Split(cluster).write(loser=["HSET h f loser", "XADD log 2-1 n 2", "SAVE"])
        split.loser.redis.program = os.path.join(harness.server_folder("redis-8.0"), "redis-server")
        restarted(split).heal()
        assert ask(split.loser, "HGET h f", "XLEN log") == [b"loser", 1]
        assert ("log", "refused") in {(key, reason) for key, _, reason in filed(split.loser)}


if __name__ == "__main__":
    harness.run(__doc__)
