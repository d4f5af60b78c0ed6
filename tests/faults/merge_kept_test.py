"""Tests what azimuth saves before a full resync overwrites a member's Redis. It must save data that no other member
has, and must save nothing otherwise (I5 and I10 in session/invariants.md)."""
# load: 50 s, 28 % of a core
# checks: release
# checks: release --server redis-8.8 --only a_crash
# full: release --server valkey-9
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess

from disks import (AWAITS_ALL, OLD_RDB, boot, copy_of, cut_power, owning_cluster, put_back, save, shut_down,
                   wait_appending, wait_checkpointed, wait_noted, with_quorum)
from kept import finding, in_snapshot, others, snapshots
from splits import (MergingCluster, Split, ask, at_redis, losers_of, merge_of, next_checkpoint, restore, wait_merge,
                    wait_settled)

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Stage, needs, only_azimuth, wait_until

AOF = ("--appendonly", "yes")


def assert_nothing_kept(cluster: Cluster) -> None:
    wait_settled(cluster)
    for node in cluster.members():
        alarms = [name for name in ("merge_failed", "split_found", "writes_kept") if node.events(name)]
        assert not (alarms or snapshots(node) or losers_of(node)), node.log()[-3000:]


def wait_copied(primary: ClusterNode, *nodes: ClusterNode) -> None:
    written = int(primary.redis_info("master_repl_offset"))
    wait_until(lambda: all(int(node.redis_info("master_repl_offset")) >= written for node in nodes), 60, "replicated")


def elect(node: ClusterNode) -> None:
    def leads() -> bool:
        subprocess.run([node.binary, "elect", "--force", node.id, "--addr", f"127.0.0.1:{node.admin_port}"],
                       capture_output=True, timeout=60, check=False)
        return bool(node.status()["role"] == "primary")
    wait_until(leads, 60, "elected")


# --- a former primary that restarts from its AOF -------------------------------------------------

def primary_with_aof(cluster: Cluster) -> ClusterNode:
    primary: ClusterNode = cluster.wait_whole()
    for node in cluster.members():
        wait_noted(node, "merge.past", primary.redis_info("master_replid"))
    ask(primary, "RPUSH list a b c")
    wait_checkpointed(cluster.members(), primary)
    return primary


@only_azimuth
def a_crash_of_node_and_redis_that_lost_nothing_reports_nothing(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        primary = primary_with_aof(cluster)
        past = pathlib.Path(primary.data_dir, "merge.past")
        noted = past.read_text()
        ask(primary, "INCR n")
        wait_checkpointed(cluster.members(), primary)
        assert past.read_text() == noted
        split = Split(cluster, primary)
        primary.redis.kill()
        ask(split.winner, "RPUSH list d")
        primary.redis.restart()
        primary.start()
        assert_nothing_kept(cluster)


@only_azimuth
def a_crash_of_redis_that_lost_nothing_reports_nothing(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        primary = primary_with_aof(cluster)
        ask(primary, "PUBLISH news 1", "SET brief 1 PX 3000")
        wait_checkpointed(cluster.members(), primary)
        primary.redis.kill()
        winner = cluster.wait_primary(but=primary)
        ask(winner, "RPUSH list d")
        wait_until(lambda: ask(winner, "EXISTS brief") == [0], 60, "expired")
        primary.redis.restart()
        assert_nothing_kept(cluster)


@only_azimuth
def a_tail_of_only_checkpoints_is_no_tail(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        split = Split(cluster, primary_with_aof(cluster))
        split.write(loser=next_checkpoint(split.loser), winner=["RPUSH list d"]).loser.start()
        assert_nothing_kept(cluster)


# --- other members -------------------------------------------------------------------------------

@only_azimuth
def a_stop_of_all_just_after_a_switchover_keeps_nothing(stage: Stage) -> None:
    """The second time, the last leader's merge.past lacks its epoch, as after a crash or under release 0.6.0."""
    with Cluster(stage, redis=AOF) as cluster:
        for is_outdated in (False, True):
            heir = others(cluster, primary_with_aof(cluster))[0]
            wait_appending(cluster.nodes)
            past = pathlib.Path(heir.data_dir, "merge.past")
            earlier = past.read_bytes()
            cluster.lead_by(heir.id)
            ask(heir, "INCR n")
            wait_checkpointed(cluster.members(), heir)
            replid = heir.redis_info("master_replid")
            shut_down([*others(cluster, heir), heir])
            assert replid in past.read_text()
            if is_outdated:
                past.write_bytes(earlier)
            boot(cluster.nodes)
            assert_nothing_kept(cluster)


@only_azimuth
def a_replica_that_is_ahead_keeps_a_snapshot_if_the_leader_has_not_noted_its_new_history(stage: Stage) -> None:
    """The leader begins a new fork table from its AOF, and the nodes crash before merge.past is saved."""
    with Cluster(stage, redis=AOF) as cluster:
        primary = primary_with_aof(cluster)
        wait_appending(cluster.nodes)
        behind, ahead = others(cluster, primary)
        shut_down([behind])
        ask(primary, "SET k ahead")
        wait_checkpointed([primary, ahead], primary)
        shut_down([ahead, primary])
        files = [pathlib.Path(node.data_dir, "merge.past") for node in (behind, primary)]
        earlier = {file: file.read_bytes() for file in files}
        primary.start()  # only for its vote
        boot([behind])
        elect(behind)
        wait_checkpointed([behind], behind)
        behind.kill()
        primary.kill()
        for file, text in earlier.items():
            file.write_bytes(text)
        primary.start()
        behind.start()
        cluster.write(behind, "n", "1")
        boot([ahead])
        assert in_snapshot(ahead, "GET k") == b"ahead"


@only_azimuth
def a_replica_that_is_ahead_files_its_last_writes(stage: Stage) -> None:
    with MergingCluster(stage, members=2, witnesses=1) as cluster:
        cluster.wait_whole()
        wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
        reader = cluster.add("r1", voter=False).start()
        primary = cluster.wait_whole()
        behind = next(node for node in others(cluster, primary) if node is not reader)
        ask(primary, "INCR n")
        wait_copied(primary, behind)
        behind.kill()
        at_redis(primary, "INCRBY n 10")
        wait_copied(primary, reader)
        primary.kill(redis=True)
        reader.kill()
        elect(behind.start())
        status = wait_merge(reader.start(), "done")
        wait_until(lambda: reader.redis_info("master_link_status") == "up", 60, "it has rejoined")
        assert at_redis(reader, "GET n") == [b"1"] and not snapshots(reader)
        restore(reader, *re.findall(r"azimuth conflicts (.*) --apply", status["reason"])[0].split())
        assert at_redis(behind, "GET n") == [b"11"]


@only_azimuth
@needs(redis=(7, 0))
def a_parked_replica_that_is_ahead_under_an_id_of_its_own_keeps_a_snapshot(stage: Stage) -> None:
    """The replica has restarted, waited in vain for the primary, and then stopped in order."""
    parked = ("127.0.0.1", "0")
    with Cluster(stage, redis=OLD_RDB) as cluster:
        primary = cluster.wait_whole()
        behind, ahead = others(cluster, primary)
        wait_noted(ahead, "merge.past", primary.redis_info("master_replid"))
        for value, savers in ((1, [primary, behind]), (2, [ahead])):
            ask(primary, f"SET n {value}")
            wait_checkpointed(cluster.members(), primary)
            for node in savers:
                save(node)
        cut_power(cluster.nodes)
        ahead.redis.restart()
        at_redis(ahead, "REPLICAOF " + " ".join(parked), "SAVE")
        ahead.redis.kill()
        ahead.redis.options += ("--replicaof", *parked)
        boot([primary, behind])
        elect(primary)
        boot([ahead])
        assert in_snapshot(ahead, "GET n") == b"2"


@only_azimuth
def a_replica_that_is_ahead_after_an_orderly_stop_keeps_a_snapshot(stage: Stage) -> None:
    """A replica restarts with a write that the new primary lacks, so azimuth must save a snapshot of the replica. The
    restarted Redis has no backlog, and loses its replication offset when azimuth asks for that snapshot."""
    with owning_cluster(stage, options=("--rdb-key-save-delay", "300000")) as cluster:
        primary = cluster.wait_whole()
        behind, ahead = others(cluster, primary)
        behind.end()
        with_quorum(primary, ["SET", "k", "only here"])
        ahead.end()
        cut_power([primary])
        ahead.start()
        elect(behind.start())
        assert in_snapshot(ahead, "GET k") == b"only here"


@only_azimuth
@needs((7, 0))
def writes_behind_azimuths_back_are_filed_but_expiries_are_not(stage: Stage) -> None:
    with MergingCluster(stage) as cluster:
        primary = cluster.wait_whole()
        stale, written = others(cluster, primary)
        ask(primary, "SET k 1", "SET brief 1 PX 500")
        wait_copied(primary, stale, written)
        stale.kill()
        at_redis(stale, "SAVE")
        stale.redis.kill()
        wait_until(lambda: ask(primary, "EXISTS brief") == [0], 60, "expired")
        stale.redis.restart()
        stale.start()
        assert_nothing_kept(cluster)
        written.kill()
        at_redis(written, "REPLICAOF NO ONE", "CONFIG SET min-replicas-to-write 0", "SET own 1")
        wait_merge(written.start(), "done")
        assert ask(wait_settled(cluster), "GET own") == [None]
        restore(written)
        assert ask(written, "GET own") == [b"1"]


@only_azimuth
@needs((7, 0))
def data_that_cannot_be_kept_stays_until_there_is_room_or_it_is_discarded(stage: Stage) -> None:
    with MergingCluster(stage) as cluster, RedisServer() as foreign, foreign.connect() as client:
        client.pipeline(["SET", "k", "foreign"], ["SAVE"])
        primary = cluster.wait_whole()
        ask(primary, "SET k ours")
        member, third = others(cluster, primary)
        in_the_way = pathlib.Path(member.data_dir, "merge.rdb.draft", "in-the-way")
        in_the_way.mkdir(parents=True)

        def blocked() -> dict[str, str]:
            member.redis.kill()
            shutil.copy(f"{foreign.dir}/dump.rdb", member.redis.dir)
            member.redis.restart()
            found: dict[str, str] = wait_until(lambda: finding(member, "data_not_kept"), 60, "it says why it waits")
            assert at_redis(member, "GET k") == [b"foreign"]
            return found

        discard = shlex.split(blocked()["advice"].split("`")[1])
        third.kill()
        elect(primary)  # Force the election. With `third` down and `member` not voting, there is no majority.
        third.start()
        subprocess.run([stage.binary, *discard[1:]], check=True, timeout=60)
        wait_settled(cluster)
        assert at_redis(member, "GET k") == [b"ours"] and "discarded" in merge_of(member)["reason"]
        assert not finding(member, "data_not_kept") and not snapshots(member)
        blocked()
        in_the_way.rmdir()
        assert in_snapshot(member, "GET k") == b"foreign"
        wait_settled(cluster)


# --- a history that begins anew ------------------------------------------------------------------

@only_azimuth
def a_power_cut_and_a_restore_leave_nothing_even_at_a_member_that_was_away(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        primary = primary_with_aof(cluster)
        cut_power(cluster.members())
        boot(cluster.members())
        assert_nothing_kept(cluster)

        primary = cluster.wait_whole()
        asked, away = others(cluster, primary)
        transfer = [f"{asked.dir}/backup.rdb", "--addr", f"127.0.0.1:{asked.admin_port}"]
        subprocess.run([stage.binary, "backup", *transfer], check=True, capture_output=True, timeout=60)
        ask(primary, "SET later 1")
        wait_copied(primary, away)
        away.kill()
        wait_until(lambda: not all(each["alive"] for each in asked.status()["members"]), what="the loss is known")
        restore = subprocess.run([stage.binary, "restore", "--yes", *transfer], capture_output=True, timeout=120)
        assert restore.returncode == 0, restore.stderr
        away.start()
        assert_nothing_kept(cluster)
        assert at_redis(away, "GET later") == [None]


@only_azimuth
def a_primary_whose_file_lost_its_end_and_an_orderly_stop_leave_nothing(stage: Stage) -> None:
    with Cluster(stage, redis=AOF, text=AWAITS_ALL) as cluster:
        primary = primary_with_aof(cluster)
        shorter = copy_of(primary.redis.dir)
        ask(primary, "RPUSH list d")
        wait_checkpointed(cluster.members(), primary)
        cut_power(cluster.members())
        put_back(shorter, primary.redis.dir)
        boot(cluster.members())
        assert_nothing_kept(cluster)

        primary = primary_with_aof(cluster)
        shut_down([*others(cluster, primary), primary])
        boot(cluster.members())
        assert_nothing_kept(cluster)
        assert ask(primary, "LLEN list") == [7]


@only_azimuth
def a_redis_that_outlives_all_voters_with_the_same_data_leaves_nothing(stage: Stage) -> None:
    """Only the non-voting member's Redis survives the power cut. Its replication offset is higher than the one that the
    voters recover from their files. Its data is the same, though, so azimuth must not keep a snapshot of that Redis."""
    with Cluster(stage, redis=AOF) as cluster:
        cluster.wait_whole()
        reader = cluster.add("r1", voter=False).start()
        primary = primary_with_aof(cluster)
        reader.kill()
        cut_power(others(cluster, reader))
        boot(others(cluster, reader))
        elect(primary)
        reader.start()
        assert_nothing_kept(cluster)


@only_azimuth
def a_member_that_holds_more_than_a_forced_append_only_file_keeps_a_snapshot(stage: Stage) -> None:
    with MergingCluster(stage, redis=AOF) as cluster:
        primary = primary_with_aof(cluster)
        forced, ahead = others(cluster, primary)
        forced.kill(redis=True)
        at_redis(primary, "SET late 1")
        wait_copied(primary, ahead)
        ahead.process.send_signal(signal.SIGSTOP)
        primary.kill(redis=True)
        ahead.kill()
        shutil.rmtree(primary.redis.dir)
        os.mkdir(primary.redis.dir)
        for node in (primary, forced):
            node.redis.restart()
            node.start()
        elect(forced)
        assert in_snapshot(ahead.start(), "GET late") == b"1"
        assert ask(wait_settled(cluster), "GET late") == [None]


if __name__ == "__main__":
    harness.run(__doc__)
