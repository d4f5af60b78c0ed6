"""Tests that a crashed primary's unreplicated writes come from its append-only file (AOF): each exactly once, and with
its transaction (I6 and I10 in session/invariants.md)."""
# load: 31 s, 25 % of a core
# checks: release
# full: release --server redis-8.8
# full: release --server valkey-9
import pathlib
import signal
from collections.abc import Sequence

from disks import UNBUFFERED_AOF, boot, copy_of, cut_power, force, put_back, wait_appending, wait_checkpointed
from splits import (Bookkeeper, MergingCluster, Split, ask, at_redis, filed, losers_of, read_books, wait_merge,
                    wait_settled)

import harness
from cluster import Cluster, ClusterNode
from conflicts import output_of
from harness import Stage, held, needs, only_azimuth, wait_until
from load import Loops, Repeater
from resp import Client


def settled_primary(cluster: Cluster, *commands: str) -> ClusterNode:
    primary: ClusterNode = cluster.wait_whole()
    wait_appending(cluster.nodes)
    ask(primary, *commands)
    wait_checkpointed(cluster.nodes, primary)
    return primary


def count_and_publish(client: Client) -> bool:
    """The increments all look alike, and the commands between them reach only the replication stream."""
    replies = client.pipeline(["SELECT", 3], ["INCR", "n"], ["PUBLISH", "news", "x" * 99], ["INCR", "n"])
    return isinstance(replies[-1], int)


@only_azimuth
@needs((7, 0))
def i6_a_crash_under_increments_and_transactions_applies_each_once(stage: Stage) -> None:
    with MergingCluster(stage, redis=(*UNBUFFERED_AOF, "--aof-timestamp-enabled", "yes")) as cluster:
        primary = settled_primary(cluster, "SET deleted 1")
        books = Bookkeeper(primary)
        with Loops([books, Repeater("n", primary.client, count_and_publish, 0.002, reconnects=True)]) as load:
            load.progress(stage.random.randint(40, 80))
            split = Split(cluster, primary)
            load.stop()
        split.write(loser=["MULTI", "SET token:last 1", "HSET hash token:last 1", "RPUSH list token:last",
                           "INCR count", "EXEC", "MSET shared loser beside loser", "SET own 1", "DEL deleted",
                           "SET brief 1 PX 1", "SELECT 3", "INCR n", "INCR n"],
                    winner=["SET shared winner", "INCRBY count 1000", "SELECT 3", "INCRBY n 1000"])
        tokens, _, n = at_redis(primary, "LRANGE list 0 -1", "SELECT 3", "GET n")
        primary.redis.kill()
        primary.redis.restart()
        split.heal()
        keys, fields, elements, count, _, merged_n = ask(primary, *read_books(), "SELECT 3", "GET n")
        held(int(merged_n) == int(n) + 1000, f"{n} increments and 1000 more have become {merged_n}")
        held(elements == tokens and int(count) == len(tokens) + 1000, f"{len(tokens)} transactions: {count}")
        assert set(keys) == set(fields) == set(tokens) >= set(books.acknowledged)
        assert ask(primary, "MGET shared beside own deleted") == [[b"winner", None, b"1", None]]
        assert filed(primary) == {("shared", b"loser", "conflict"), ("beside", b"loser", "conflict")}


@only_azimuth
@needs((7, 0))
def i6_a_second_crash_with_a_shorter_file_merges_nothing_again(stage: Stage) -> None:
    """The first merge reads the backlog. The member then loses power before its full copy has ended."""
    with MergingCluster(stage, redis=UNBUFFERED_AOF) as cluster:
        split = Split(cluster, settled_primary(cluster, "SET n 0"))
        loser = split.write(loser=["MULTI", "INCR n", "SET a 1", "EXEC"]).loser
        shorter = copy_of(loser.redis.dir)
        split.write(loser=["MULTI", "INCR n", "SET a 2", "EXEC"])
        sources = [node for node in cluster.nodes if node is not loser]
        for node in sources:
            at_redis(node, "CONFIG SET rdb-key-save-delay 1000000")
        wait_merge(loser.start(), "done")
        cut_power([loser])
        for node in sources:
            at_redis(node, "CONFIG SET rdb-key-save-delay 0")
        put_back(shorter, loser.redis.dir)
        boot([loser])
        held(ask(wait_settled(cluster), "MGET n a") == [[b"2", b"2"]], "a write was merged again")
        assert not filed(loser)


def with_small_backlog(stage: Stage) -> Cluster:
    return MergingCluster(stage, redis=(*UNBUFFERED_AOF, "--repl-backlog-size", "1mb"),
                          text="backlog_bytes_min = 1048576\nbacklog_bytes_max = 1048576\n")


def records_of(node: ClusterNode) -> pathlib.Path:
    return pathlib.Path(node.data_dir, "merge.forks")


def wait_recorded(nodes: Sequence[ClusterNode], replid: str) -> None:
    wait_until(lambda: all(records_of(node).exists() and replid in records_of(node).read_text() for node in nodes), 60,
               "the record of the fork")


def replicate_after_last_checkpoint(cluster: Cluster, primary: ClusterNode, *commands: str) -> None:
    """Keeps the primary from writing another checkpoint, so that none marks the end of `commands`."""
    offset = at_redis(primary, "ACL SETUSER default -@scripting -set", *commands, "ROLE")[-1][1]
    wait_until(lambda: all(int(node.redis_info("master_repl_offset")) >= offset for node in cluster.nodes), 60,
               "replicated")


def stay_away(split: Split) -> list[ClusterNode]:
    """Restarts the loser's Redis, and overwrites the backlogs of the other members. Returns those, winner first."""
    others = sorted((node for node in split.cluster.nodes if node is not split.loser),
                    key=lambda node: node is not split.winner)
    wait_recorded(others, split.loser.redis_info("master_replid"))
    end = int(split.loser.redis_info("master_repl_offset"))
    split.loser.redis.kill()
    split.loser.redis.restart()
    ask(split.winner, *[["SET", "ballast", bytes(100_000)]] * 30)
    wait_until(lambda: all(int(node.redis_info("repl_backlog_first_byte_offset")) > end for node in others), 60,
               "an overflow")
    return others


def restart_without_records(nodes: Sequence[ClusterNode], forgetful: Sequence[ClusterNode]) -> None:
    for node in nodes:
        node.kill()
    for node in forgetful:
        records_of(node).unlink()
    for node in nodes:
        node.start()


def increments_of(node: ClusterNode) -> list[tuple[str, int, str]]:
    """Returns all lines of the conflict log. The increment is 0 for other writes."""
    return sorted((line["key"], int(line.get("increment", 0)), line["reason"]) for line in losers_of(node))


@only_azimuth
def i10_a_late_return_is_exact_after_restarts_and_another_election(stage: Stage) -> None:
    """The last shared writes follow the last checkpoint, and look like the lost ones."""
    with with_small_backlog(stage) as cluster:
        primary = settled_primary(cluster, "SET old 1")
        replicate_after_last_checkpoint(cluster, primary, "INCRBY n 1", "SETEX session 9999 1", "INCRBY n 2")
        split = Split(cluster, primary)
        split.write(loser=["MULTI", "INCRBY n 4", "DECRBY m 4", "EXEC"], winner=["DEL session"])
        maker, other = stay_away(split)
        restart_without_records([maker, other], forgetful=[maker])
        if cluster.wait_primary(among=[maker, other]) is maker:
            cluster.switch_over(maker, other.id)
        wait_merge(primary.start(), "done", "failed")
        assert ask(wait_settled(cluster), "MGET n m session") == [[b"3", None, None]]
        assert increments_of(primary) == [("m", -4, "unmerged"), ("n", 4, "unmerged")]
        assert len({line["unit"] for line in losers_of(primary)}) == 1
        assert losers_of(primary, "--reason", "unverified") == losers_of(primary, "--reason", "unmerged")


@only_azimuth
@needs((7, 0))
def i10_without_a_record_and_a_backlog_the_last_writes_are_unverified(stage: Stage) -> None:
    """That is so if the other members ran release 0.6.0 at the election."""
    with with_small_backlog(stage) as cluster:
        settled_primary(cluster, "SET old 1")
        split = Split(cluster, settled_primary(cluster, "INCR n")).write(loser=["INCRBY lost 4"], winner=["SET old 2"])
        others = stay_away(split)
        restart_without_records(others, forgetful=others)
        wait_merge(split.loser.start(), "done", "failed")
        assert ask(wait_settled(cluster), "MGET n lost") == [[b"1", None]]
        assert set(increments_of(split.loser)) - {("n", 1, "unverified")} == {("lost", 4, "unverified")}


@only_azimuth
@needs((7, 0))
def i10_after_an_election_from_files_the_winners_file_shows_the_fork(stage: Stage) -> None:
    with MergingCluster(stage, redis=UNBUFFERED_AOF) as cluster:
        primary = settled_primary(cluster, "SET old 1")
        others = [node for node in cluster.nodes if node is not primary]
        replicate_after_last_checkpoint(cluster, primary, "INCRBY n 1")
        primary.process.send_signal(signal.SIGSTOP)
        cut_power(others)
        at_redis(primary, "CONFIG SET min-replicas-to-write 0", "INCRBY n 2")
        cut_power([primary])
        boot(others)
        force(others[0], others[0])
        cluster.wait_primary(among=others)
        boot([primary])
        wait_merge(primary, "done", "failed")
        assert ask(wait_settled(cluster), "GET n") == [b"1"]
        assert increments_of(primary) == [("n", 2, "unmerged")]
        assert not list(pathlib.Path(primary.data_dir).glob("merge-*.rdb"))


@only_azimuth
def i10_a_deletion_of_the_last_key_is_logged_and_may_be_an_expiry(stage: Stage) -> None:
    """No checkpoint follows the deletion, so the file looks the same as if a fenced Redis had expired the key."""
    with Cluster(stage, redis=UNBUFFERED_AOF) as cluster:
        split = Split(cluster, settled_primary(cluster, "SET session 1 EX 9999")).write(loser=["DEL session"])
        split.loser.redis.kill()
        split.loser.redis.restart()
        split.loser.start()
        wait_settled(cluster)
        assert filed(split.loser) == {("session", None, "unmerged")}
        wait_until(lambda: "may be expiries" in output_of(split.winner, "history"), 60, "the history's reason")


if __name__ == "__main__":
    harness.run(__doc__)
