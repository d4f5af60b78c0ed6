"""Tests merges after both sides of a split have accepted writes. The later write to a key wins, and sessions can read
their own writes after the merge (I4 and I10 in session/invariants.md).

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into.
"""
# load: 40 s, 25 % of a core
import contextlib
import pathlib
import time

from sides import MERGE, cast, primary_of, split_off, wait_marked, write
from splits import ask, at_redis, losers_of, merge_of, restore, run_all, wait_merge, wait_settled

import netns
from harness import needs, only_azimuth, wait_until
from netns import PlacedCluster
from shifted_clock import AHEAD_MS, clock_ahead


@only_azimuth
@needs((7, 0))
def a_wrong_clock_a_small_backlog_and_restarts_change_nothing(stage):
    with PlacedCluster(stage, text=MERGE + "backlog_bytes_min = 1048576\nbacklog_outage_ms = 1000\n") as cluster:
        hasty = cast(cluster)[1]
        hasty.kill()
        with clock_ahead():
            hasty.start()
        wait_settled(cluster)
        with split_off(cluster, hasty) as (loser, winner):
            for side, commands in ((winner, ["SET theirs-first winner"]),
                                   (loser, ["SET theirs-first loser", "SET ours-first loser"])):
                write(side, *commands)
                wait_marked(side)
                # This pause must be much longer than azimuth's error in comparing the two clocks, so that the order of
                # the writes is clear. It must be shorter than AHEAD_MS, so that uncorrected timestamps would give the
                # wrong order.
                time.sleep(0.5)
            ask(winner, "SET ours-first winner")
            wait_until(lambda: all(int(node.redis_info("repl_backlog_size")) > 255 << 20 for node in cluster.nodes),
                       60, "larger backlogs")
            for side in (loser, winner):
                write(side, "INCR n", *[["SET", "filler", "x" * 20_000]] * 150)
            # ask() reads with strong consistency, so this waits until a replica has the winner's writes.
            ask(winner, "GET n")
            winner.kill()
            winner.start()
        assert ask(hasty, "MGET theirs-first ours-first n") == [[b"loser", b"winner", b"2"]]
        warning = hasty.events("merge_clocks_differ")[0]
        assert "believed=primary" in warning and abs(int(warning.split("ahead_ms=")[1].split()[0]) - AHEAD_MS) < 500
        assert {(line["side"], line["value"]) for line in losers_of(hasty, "--key", "*-first")} == {
            ("winner", b"winner"), ("loser", b"loser")}


@only_azimuth
def an_idle_side_comes_to_rest_and_its_checkpoints_are_no_conflict(stage):
    with PlacedCluster(stage, text=MERGE, redis=("--appendonly", "yes")) as cluster:
        with split_off(cluster, cast(cluster)[1]) as (loser, winner):
            write(loser, "INCR n")
            write(winner, "INCR n")
            offsets = []

            def rests():
                offsets.append([side.redis_info("master_repl_offset") for side in (loser, winner)])
                # Azimuth periodically writes timestamps and replication positions to Redis. This pause spans several of
                # those periods.
                time.sleep(0.3)
                return offsets.count(offsets[-1]) > 1
            wait_until(rests, 60, "the streams stand still")
        assert ask(loser, "GET n") == [b"2"]
        assert {line["key"] for line in losers_of(loser)} <= {"poke"}


@only_azimuth
def later_edits_expiries_and_units_take_nothing_from_the_majority(stage):
    """The majority side writes each key first, and the minority side later. The later write must win only for `token`,
    which a plain SET replaces. The other cases involve a partial edit, an expiry, a flush or a multi-key write."""
    with PlacedCluster(stage, text=MERGE) as cluster:
        primary, replica, _ = cast(cluster)
        write(primary, "RPUSH jobs a b", "RPUSH refilled old", "EXPIRE refilled 9000", "HSET short a 1", "SADD anew a")
        with split_off(cluster, replica) as (loser, winner):
            write(winner, "RPUSH jobs sure", "LPOP refilled", "RPUSH refilled sure", "HSET short b 1", "SADD anew sure",
                  "SETBIT bits 1 1", "MSET a sure b sure", "SET c sure", "SET token sure EX 9000",
                  "HINCRBY count n 100", "EXPIRE count 9000", "SELECT 4", "RPUSH flushed sure")
            wait_marked(winner)
            write(loser, "LREM jobs 1 a", "PEXPIRE refilled 1", "PEXPIRE short 1", "PEXPIRE anew 1", "SETBIT bits 2 1",
                  "SET a later", "MSET c later d later", "SET token later", "HSET count n 5", "PEXPIRE count 1")
            wait_until(lambda: at_redis(loser, "EXISTS refilled short anew count") == [0], 60, "they have expired")
            write(loser, "RPUSH refilled later", "SADD anew later", "HINCRBY count n 1", "SELECT 4", "SET other 1",
                  "FLUSHDB", "RPUSH flushed later")
            wait_marked(loser)
        primary = wait_settled(cluster)
        assert ask(primary, "LRANGE jobs 0 -1", "LRANGE refilled 0 -1", "HLEN short", "SISMEMBER anew sure",
                   "GETBIT bits 1", "MGET a c d token", "TTL token") == [
            [b"a", b"b", b"sure"], [b"sure"], 2, 1, 1, [b"sure", b"sure", None, b"later"], -1]
        count, ttl, _, flushed = ask(primary, "HGET count n", "TTL count", "SELECT 4", "LRANGE flushed 0 -1")
        assert (count, ttl > 0, flushed) == (b"100", True, [b"sure"])
        restore(replica, "--key", "token")
        value, ttl = ask(primary, "GET token", "TTL token")
        assert value == b"sure" and ttl > 0


@only_azimuth
def a_tail_that_waits_through_another_split_is_not_filed_as_well(stage):
    with PlacedCluster(stage, text=MERGE) as cluster:
        loser = cast(cluster)[0]
        cluster.unplug(loser)
        write(primary_of(cluster, [loser]), "INCR n")
        majority = [node for node in cluster.nodes if node is not loser]
        primary_of(cluster, majority, split=False)
        for node in majority:
            at_redis(node, "CONFIG SET maxmemory 1")
        cluster.plug_in(loser)
        wait_until(lambda: "OOM" in merge_of(loser)["reason"], 60, "the merge waits")
        cluster.unplug(loser)
        for node in majority:
            at_redis(node, "CONFIG SET maxmemory 0")
        # The loser may have rejoined as a replica already. If it has not, wait until it is the primary of its own side
        # of the split again.
        if loser.redis_role() == "master":
            write(primary_of(cluster, [loser]), "PING")
        cluster.plug_in(loser)
        assert ask(wait_settled(cluster), "GET n") == [b"1"] and not losers_of(loser)


@only_azimuth
def a_restart_between_healing_and_saving_loses_nothing(stage):
    """The loser restarts after it has adopted the winner's list of past primaries, but before it has saved its own
    writes for the merge. That list does not mention the loser's time as primary, yet the writes must be merged."""
    with PlacedCluster(stage, text=MERGE) as cluster:
        loser = cast(cluster)[1]
        cluster.unplug(loser)
        write(primary_of(cluster, [loser]), "INCR n")
        obstacle = pathlib.Path(loser.data_dir, "merge.draft", "in-the-way")
        obstacle.mkdir(parents=True)
        cluster.plug_in(loser)
        wait_until(lambda: loser.events("merge_delayed"), 60, "it cannot save its tail")
        loser.kill()
        obstacle.rmdir()
        wait_merge(loser.start(), "done")
        assert ask(wait_settled(cluster), "GET n") == [b"1"]


@only_azimuth
def sessions_read_their_writes_or_hear_of_a_later_one(stage):
    with PlacedCluster(stage, text=MERGE) as cluster, contextlib.ExitStack() as stack:
        sidecar = cluster.add("s1", member=False).start()
        primary, other, _ = cast(cluster)
        clients = {}
        with split_off(cluster, primary, sidecar) as (_, winner):
            for node, scope in ((primary, "connection"), (primary, "user"), (sidecar, "connection"), (sidecar, "node")):
                name = node.id + scope
                clients[name] = client = stack.enter_context(node.client(timeout=60))
                token = run_all(client, f"AZIMUTH SESSION {scope}", f"SET own:{name} mine",
                                f"SET both:{name} mine", "AZIMUTH TOKEN")[-1]
            wait_marked(primary)
            ask(winner, *[f"SET both:{name} later" for name in clients])
        wait_merge(primary, "done")

        def reads_by_token(node):
            with node.client() as client:
                return client.pipeline(["AZIMUTH", "ERRORS", "on"], ["AZIMUTH", "SESSION", "connection"],
                                       ["AZIMUTH", "TOKEN", token], ["GET", f"own:{name}"])[-1] == b"mine"

        wait_until(lambda: all(map(reads_by_token, (primary, sidecar, other))), 60, "all nodes know of the merge")
        for name, client in clients.items():
            own, told, later = client.pipeline(["GET", f"own:{name}"], *[["GET", f"both:{name}"]] * 2)
            assert (own, later) == (b"mine", b"later") and told.startswith("TRYAGAIN azimuth: "), (name, own, told)


if __name__ == "__main__":
    netns.run(__doc__)
