"""Tests that an election waits for an absent member only if that member may hold the sole copy of a write.

Depending on the test, the absent node is a voter that left earlier, a voter in the middle of a full resync, a witness,
a non-voting replica, or a primary with a longer lease than the others.

A witness is a voter that has no Redis.
"""
# load: 60 s, 15 % of a core
import pathlib
from collections.abc import Callable, Sequence

from disks import (AOF, OLD_RDB, Ledger, advised, boot, copy_of, cut_power, force, owning_cluster, put_back,
                   save, shut_down, wait_behind, wait_checkpointed, why, with_quorum)

import harness
import netns
from cluster import Cluster, ClusterNode
from harness import Skipped, Stage, held, only_azimuth, wait_until
from load import reply_or_disconnect
from sides import parted


def goes_on(cluster: Cluster, ledger: Ledger, epoch: int) -> None:
    """Checks that the running members elect a primary in an epoch after `epoch`. That primary must have every write in
    `ledger`, and must accept new writes."""
    wait_until(lambda: (cluster.agreed() or (0,))[0] > epoch, 30, "a new primary")
    primary = cluster.wait_primary()
    ledger.write(primary)
    ledger.check(primary)


@only_azimuth
def a_voter_that_left_earlier_is_not_awaited_when_the_redis_of_the_primary_restarts(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        shut_down([c])
        ledger.write(a)
        wait_behind(c, a)
        ledger.write(a)
        epoch = a.status()["epoch"]
        a.redis.kill()
        goes_on(cluster, ledger, epoch)


def one_is_still_copying(stage: Stage, fault: Callable[[ClusterNode], None]) -> None:
    with owning_cluster(stage) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id), 300)
        wait_checkpointed(cluster.nodes, a)
        with a.redis.connect() as client:
            # Slow down the snapshot, so that the full resync takes as long as with a large data set.
            assert client.cmd("CONFIG", "SET", "rdb-key-save-delay", 300_000) == "OK"
        cut_power([c])
        c.start()
        wait_until(lambda: a.redis_info("rdb_bgsave_in_progress") == "1", what="a full copy has begun")
        ledger.write(a)
        wait_behind(c, a)
        # Wait for some of the primary's lease renewals, which tell node c that the primary counts c as lagging.
        heard = c.status()["cluster"]["datagrams"]["received"]
        wait_until(lambda: c.status()["cluster"]["datagrams"]["received"] > heard + 60, what="some renewals")
        ledger.write(a)
        epoch = a.status()["epoch"]
        fault(a)
        goes_on(cluster, ledger, epoch)


@only_azimuth
def the_intact_member_leads_when_one_is_copying_and_the_redis_of_the_primary_dies(stage: Stage) -> None:
    one_is_still_copying(stage, lambda primary: primary.redis.kill())


@only_azimuth
def the_intact_member_leads_when_one_is_copying_and_the_machine_of_the_primary_dies(stage: Stage) -> None:
    one_is_still_copying(stage, lambda primary: cut_power([primary]))


@only_azimuth
def a_dead_witness_is_not_awaited_after_both_members_have_restarted(stage: Stage) -> None:
    with owning_cluster(stage, members=2, witnesses=1) as cluster:
        a, b, witness = cluster.nodes
        ledger = Ledger()
        cluster.wait_whole()
        wait_until(lambda: all(witness.id in node.status()["cluster"]["voters"] for node in (a, b)), what="it votes")
        ledger.write(cluster.lead_by(a.id))
        wait_checkpointed([a, b], a)
        epoch = a.status()["epoch"]
        witness.kill()
        shut_down([b, a])
        boot([a, b])
        goes_on(cluster, ledger, epoch)


@only_azimuth
def i3_the_advice_to_force_names_the_member_that_has_run_all_the_time(stage: Stage) -> None:
    """The primary and one replica lose power. The primary comes back without the end of its append-only file."""
    with Cluster(stage, redis=AOF) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        wait_checkpointed([a], a)
        flushed = copy_of(a.redis.dir)
        ledger.write(a)
        cluster.wait_same_data()
        epoch = a.status()["epoch"]
        cut_power([a, c])
        put_back(flushed, a.redis.dir)
        boot([a])
        # The status of node b advises an operator which member to elect by force. Take that advice only once the status
        # mentions the restart of node a. Until a has answered b's election request, b knows of no other member to
        # recommend.
        winner = wait_until(lambda: f"{a.id} has restarted" in why(b) and advised(b), 30, "an advice")
        force(b, cluster.by_id(winner))
        goes_on(cluster, ledger, epoch)


def remembers(voter: ClusterNode, member: ClusterNode) -> bool:
    return any(member.id in file.read_text().split() for file in pathlib.Path(voter.data_dir).glob("group.members"))


def the_replica_without_a_vote_is_heard(stage: Stage, voters: int, persistence: Sequence[str]) -> None:
    """Checks that the voters wait for a non-voting replica that has more data than they do. The voters lose their
    latest writes in a power cut, and restart while the replica's azimuth is still down."""
    with Cluster(stage, members=voters, redis=persistence) as cluster:
        others = list(cluster.nodes)
        cluster.wait_whole()
        cluster.bootstrap = 0
        replica = cluster.add("r1", voter=False).start()
        ledger = Ledger()
        primary = cluster.wait_whole()
        ledger.write(primary)
        for node in others if persistence else ():
            save(node)
        ledger.write(primary)
        cluster.wait_same_data()
        wait_until(lambda: all(remembers(node, replica) for node in others), what="the voters have saved its name")
        cut_power(others)
        replica.kill()
        boot(others)
        wait_until(lambda: cluster.agreed() or any(replica.id in why(node) for node in others), 30, "a decision")
        held(not cluster.agreed(), f"a primary was elected without a word from {replica.id}")
        replica.start()
        wait_until(lambda: all(" more" in why(node) and advised(node) == replica.id for node in others), 30, "advice")
        force(others[0], replica)
        ledger.check(cluster.wait_whole())


@only_azimuth
def i5_a_sole_voter_that_restarts_empty_waits_for_its_replica(stage: Stage) -> None:
    the_replica_without_a_vote_is_heard(stage, 1, ())


@only_azimuth
def i5_voters_that_restart_from_old_snapshots_wait_for_their_replica(stage: Stage) -> None:
    the_replica_without_a_vote_is_heard(stage, 3, OLD_RDB)


@only_azimuth
def i2_a_primary_with_a_longer_lease_stops_before_its_successor_begins(stage: Stage) -> None:
    """The members have different leases, as happens while `lease_ms` is changed node by node."""
    if lacking := netns.available():
        raise Skipped(f"no network namespaces here: {lacking}")
    with netns.PlacedCluster(stage) as cluster:
        *others, old = cluster.nodes
        cluster.lead_by(others[0].id)
        old.end()
        old.more_text = "lease_ms = 4000"
        old.start()
        with_quorum(cluster.lead_by(old.id), ["SET", "key", "old"])
        with old.client() as reader, old.client() as locker:
            assert reader.pipeline(["AZIMUTH", "CONSISTENCY", "strong"], ["GET", "key"]) == ["OK", b"old"]
            assert locker.cmd("GET", "lock") is None
            with parted(cluster, [old], others):
                with_quorum(cluster.wait_primary(but=old, among=others), ["MSET", "key", "new", "lock", "new"])
                reader.send("GET", "key")
                locker.send("SET", "lock", "old", "NX")
            held(reply_or_disconnect(reader) != b"old", "a strong read has returned an overwritten value")
            held(reply_or_disconnect(locker) != "OK", "two primaries have granted one lock")


if __name__ == "__main__":
    harness.run(__doc__)
