"""Tests that a member with outdated files never overwrites newer data, and that a Redis with data of its own is not
made a replica.

Files can be outdated because their member was away, because they are only a snapshot, because an AOF rewrite had not
finished, or because someone restored an older copy. In each case the cluster must end up with every `quorum` write.

The founder is the member that started the cluster as its only voter.
"""
# load: 90 s, 20 % of a core
import os
import pathlib
import signal
from collections.abc import Callable, Sequence

from disks import (AOF, OLD_RDB, Ledger, advised, boot, copy_of, cut_power, force, owning_cluster, put_back,
                   save, shut_down, start_with, wait_checkpointed, why, with_quorum)

import harness
import netns
from cluster import Cluster, ClusterNode
from cluster_config import command_line
from harness import RedisServer, Skipped, Stage, held, needs, only_azimuth, wait_until
from resp import RespError


def rewrite(node: ClusterNode) -> None:
    with node.redis.connect() as client:
        wait_until(lambda: not isinstance(client.cmd("BGREWRITEAOF"), RespError), what=f"a rewrite at {node.id}")
    wait_until(lambda: node.redis_info("aof_rewrite_in_progress") == node.redis_info("aof_rewrite_scheduled") == "0",
               what="the end of the rewrite")


def popped_jobs_stay_popped(stage: Stage, crash: bool, rewritten: bool = False) -> None:
    with owning_cluster(stage) as cluster:
        a, b, c = cluster.nodes
        cluster.lead_by(a.id)
        with_quorum(a, ["DEL", "jobs"], ["RPUSH", "jobs", *range(50)])
        wait_checkpointed([c], a)
        shut_down([c])
        with_quorum(a, ["LTRIM", "jobs", 50, -1])
        if crash:
            wait_checkpointed([a, b], a)
            if rewritten:
                rewrite(a)
                rewrite(b)
            cut_power([a, b])
        else:
            shut_down([b, a])
        boot(cluster.nodes)
        jobs, = with_quorum(cluster.wait_whole(), ["LLEN", "jobs"])
        held(jobs == 0, f"{jobs} jobs are back in the queue")


@only_azimuth
def i5_an_emptied_queue_stays_empty_after_an_orderly_stop(stage: Stage) -> None:
    popped_jobs_stay_popped(stage, crash=False)


@only_azimuth
def i5_an_emptied_queue_stays_empty_after_a_power_cut(stage: Stage) -> None:
    popped_jobs_stay_popped(stage, crash=True)


@only_azimuth
def i5_an_emptied_queue_stays_empty_though_its_files_were_rewritten(stage: Stage) -> None:
    popped_jobs_stay_popped(stage, crash=True, rewritten=True)


@only_azimuth
def i5_the_last_primary_loses_if_its_file_is_from_before_its_full_copy(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        wait_checkpointed([c], a)
        cut_power([c])
        ledger.write(a, 300)
        c.redis.restart()
        with c.redis.connect() as client:
            # Slow down the AOF rewrite that follows c's full resync, as a large data set would.
            assert client.cmd("CONFIG", "SET", "rdb-key-save-delay", 300_000) == "OK"
        try:
            c.start()
            state = pathlib.Path(c.data_dir, "group.state")
            wait_until(lambda: c.redis_info("run_id") in state.read_text(), 40, "c counts as intact")
            b.kill()
            ledger.write(a)  # b misses these writes, so only c can become the next primary.
            a.kill()
            b.start()
            assert cluster.wait_primary(but=a) is c
            ledger.write(c)
            wait_checkpointed([b], c)
        finally:
            cut_power(cluster.nodes)  # This also kills c's slow AOF rewrite, which must not outlive a failed test.
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


@only_azimuth
@needs(redis=(7, 0))  # Before Redis 7.0, a primary does not restore its offset from its RDB file.
def i5_a_primary_whose_redis_did_not_save_at_the_stop_loses_to_append_only_files(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        start_with(cluster, OLD_RDB, AOF, AOF)
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        save(a)
        ledger.write(a)
        wait_checkpointed([b, c], a)
        shut_down([c, b])
        a.end()
        a.redis.kill()
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


@only_azimuth
@needs(redis=(7, 0))
def i5_a_snapshot_beats_the_file_of_the_primary_if_that_has_lost_its_end(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        start_with(cluster, AOF, OLD_RDB, OLD_RDB)
        a, b, _ = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        wait_checkpointed([a], a)
        flushed = {path: path.stat().st_size for path in pathlib.Path(a.redis.dir).glob("*/*.incr.aof")}
        ledger.write(a)
        cluster.wait_same_data()
        save(b)
        cut_power(cluster.nodes)
        for path, size in flushed.items():
            os.truncate(path, size)
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


def a_file_beats_the_member_that_was_cut_off(stage: Stage, primary: Sequence[str], replica: Sequence[str]) -> None:
    """Two members crash: one has an append-only file, and the other an old snapshot. The third Redis keeps running."""
    with Cluster(stage, start=False) as cluster:
        start_with(cluster, primary, replica, ())
        a, b, c = cluster.nodes
        appends, saves = (a, b) if primary == AOF else (b, a)
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        save(saves)
        ledger.write(a)
        cluster.wait_same_data()
        c.kill()
        ledger.write(a)
        wait_checkpointed([appends], a)
        cut_power([a, b])
        c.start()
        boot([a, b])
        held(cluster.wait_primary() is appends, f"{appends.id} was not elected")
        ledger.check(cluster.wait_whole())


@only_azimuth
def i5_the_file_of_the_primary_beats_a_running_redis_that_is_behind(stage: Stage) -> None:
    a_file_beats_the_member_that_was_cut_off(stage, AOF, OLD_RDB)


@only_azimuth
@needs(redis=(7, 0))
def i5_the_file_of_a_replica_beats_a_running_redis_that_is_behind(stage: Stage) -> None:
    a_file_beats_the_member_that_was_cut_off(stage, OLD_RDB, AOF)


@only_azimuth
def i5_the_last_primary_loses_if_its_file_was_replaced_by_an_older_one(stage: Stage) -> None:
    with Cluster(stage, redis=AOF) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        wait_checkpointed([a], a)
        older = copy_of(a.redis.dir)
        ledger.write(a)
        wait_checkpointed(cluster.nodes, a)
        shut_down([c, b, a])
        put_back(older, a.redis.dir)
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


# --- the founder's disk from the time when it was the only voter ---------------------------------


def grow(cluster: Cluster, ledger: Ledger) -> Callable[[], None]:
    """Adds two voters to a cluster that so far has only its founder. Returns a function that rolls the founder's disk
    back to the time when it was the only voter."""
    founder = cluster.wait_whole()
    ledger.write(founder)
    harness.freeze(founder.process)
    copies = {folder: copy_of(folder) for folder in (founder.data_dir, founder.redis.dir)}
    founder.process.send_signal(signal.SIGCONT)
    cluster.bootstrap = 0
    for name in ("b1", "c1"):
        cluster.add(name).start()
    wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), 40, "three voters")
    ledger.write(cluster.lead_by(founder.id))

    def roll_back() -> None:
        for folder, copy in copies.items():
            put_back(copy, folder)
    return roll_back


def outbid(cluster: Cluster, founder: ClusterNode, epoch: int) -> None:
    """Restarts the founder's Redis until the founder has elected itself in an epoch above `epoch`."""
    while (own := wait_until(lambda: cluster.agreed([founder]), what="it elects itself")[0]) <= epoch:
        founder.redis.kill()
        founder.redis.restart()
        wait_until(lambda: founder.status()["epoch"] > own, what="another epoch")
    cluster.write(founder, "alone", 1)


@only_azimuth
def i5_a_founder_from_an_old_disk_that_starts_first_does_not_overwrite_the_others(stage: Stage) -> None:
    """The founder's disk is rolled back to an old copy. The other members cannot know which writes the disk held before
    the rollback. So the test also accepts that they wait for an operator to force an election."""
    with Cluster(stage, members=1, redis=AOF) as cluster:
        ledger = Ledger()
        roll_back = grow(cluster, ledger)
        founder, *others = cluster.nodes
        epoch = founder.status()["epoch"]
        wait_checkpointed(others, founder)
        shut_down([*others, founder])
        roll_back()
        boot([founder])
        outbid(cluster, founder, epoch + 1)
        boot(others)
        wait_until(lambda: cluster.agreed() or advised(others[0]) in ("b1", "c1"), 30, "a decision")
        if not cluster.agreed():
            ledger.check(*others)
            force(others[0], cluster.by_id(wait_until(lambda: advised(others[0]), what="an advice")))
        ledger.check(cluster.wait_whole())


@only_azimuth
def i5_a_founder_from_an_old_disk_follows_a_cluster_that_runs(stage: Stage) -> None:
    """The founder's network is restored in two steps, so that it talks to the replica before it can reach the
    primary."""
    if lacking := netns.available():
        raise Skipped(f"no network namespaces here: {lacking}")
    with netns.PlacedCluster(stage, members=1, redis=AOF) as cluster:
        ledger = Ledger()
        roll_back = grow(cluster, ledger)
        founder, *others = cluster.nodes
        cut_power([founder])
        primary = cluster.wait_primary(but=founder)
        replica, = (node for node in others if node is not primary)
        ledger.write(primary)
        roll_back()
        for node in others:
            cluster.cut(founder, node)
            cluster.cut(node, founder)
        boot([founder])
        outbid(cluster, founder, primary.status()["epoch"] + 1)
        cluster.mend(founder, replica)
        cluster.mend(replica, founder)
        wait_until(lambda: cluster.agreed([founder, replica]) or "put back" in why(replica), 40, "they have met")
        cluster.mend(founder, primary)
        cluster.mend(primary, founder)
        wait_until(lambda: len(founder.status()["cluster"]["voters"]) == 3, 40, "three voters")
        ledger.check(cluster.wait_whole())


# --- a Redis that once was a copy, and has been written to since ---------------------------------


def write_own_key(redis: RedisServer) -> None:
    with redis.connect() as client:
        assert client.pipeline(["CONFIG", "SET", "min-replicas-to-write", 0], ["SET", "own", 1]) == ["OK", "OK"]


def stays_out(node: ClusterNode) -> None:
    def is_taken_in() -> bool:
        return bool(node.redis_role() == "slave")
    wait_until(lambda: "to join would wipe" in why(node) or is_taken_in(), 30, f"{node.id} has decided")
    held(not is_taken_in(), f"the Redis of {node.id} was made a replica")
    with node.redis.connect() as client:
        assert client.cmd("GET", "own") == b"1"


@only_azimuth
def i5_a_removed_member_whose_redis_was_put_to_another_use_stays_out(stage: Stage) -> None:
    with Cluster(stage, redis=OLD_RDB) as cluster:
        primary, gone = cluster.lead_by("a1"), cluster.by_id("c1")
        Ledger().write(primary)
        cluster.wait_same_data()
        wait_until(lambda: command_line(primary, "member", "remove", gone.id).returncode == 0, what="removed")
        wait_until(lambda: "taken out" in why(gone), what="it has heard of that")
        shut_down([gone])
        assert os.path.exists(os.path.join(gone.redis.dir, "dump.rdb"))  # The RDB file preserves the replication id.
        write_own_key(gone.redis.restart())
        gone.start()
        wait_until(lambda: command_line(primary, "member", "add", gone.id).returncode == 0, what="added")
        stays_out(gone)


@only_azimuth
def i5_a_promoted_replica_of_the_primary_stays_out(stage: Stage) -> None:
    with Cluster(stage, members=1) as cluster:
        primary = cluster.wait_whole()
        cluster.bootstrap = 0
        newcomer = cluster.add("b1")
        Ledger().write(primary)
        with newcomer.redis.connect() as client:
            assert client.cmd("REPLICAOF", *primary.redis.address) == "OK"
            wait_until(lambda: newcomer.redis_info("master_link_status") == "up", what="a copy")
            assert client.cmd("REPLICAOF", "NO", "ONE") == "OK"
        write_own_key(newcomer.redis)
        stays_out(newcomer.start())


if __name__ == "__main__":
    harness.run(__doc__)
