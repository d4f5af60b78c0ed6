"""Tests the merge, which applies a former primary's unreplicated writes (its tail) at the new primary. Each write must
be merged once and by the rules (I10 in session/invariants.md). Writes that are not merged are "filed" in the conflict
log.

The former primary is called the loser, and its successor the winner.
"""
# load: 80 s, 40 % of a core
# checks: dev
# checks: tsan --only without_pause rejoins_first
# checks: release --server redis-8.0 --only by_the_rules
# checks: release --server valkey-9 --only by_the_rules
import collections
import glob
import itertools
import json
import os
import pathlib
import signal

from splits import (BASIC_RIGHTS, MERGE_RIGHTS, MergingCluster, Split, ask, at_redis, azimuth_losers,
                    cluster_with_login, filed, losers_of, merge_of, restore, run_all, wait_settled)

import harness
from harness import RedisServer, held, needs, only_azimuth, wait_until
from load import Loops, Repeater

# These writes add up to 3 MB, which overflows the 1 MiB backlog of cluster_with_small_backlogs().
FILLER = [["SET", "filler", "x" * 20_000]] * 150


def options(parser):
    parser.add_argument("--rounds", type=int, help="kill each process at each step so often, not three by --seed")


def cluster_with_small_backlogs(stage):
    return MergingCluster(stage, text="backlog_bytes_min = 1048576\nbacklog_bytes_max = 1048576",
                          redis=("--repl-backlog-size", "1mb"))


def read_snapshot(node, *commands):
    """After a failed merge, the node saves a snapshot. This function loads that snapshot into a temporary Redis, and
    returns that server's replies to `commands`."""
    (line,) = wait_until(lambda: node.events("merge_failed"), 60, "logged")
    (snapshot,) = pathlib.Path(node.data_dir).glob("merge-*.rdb")
    assert str(snapshot) in line and snapshot.stat().st_mode & 0o077 == 0, line
    redis = RedisServer(start=False)
    pathlib.Path(redis.dir, "dump.rdb").write_bytes(snapshot.read_bytes())
    with redis.start(), redis.connect() as client:
        return run_all(client, *commands)


# --- the rules -----------------------------------------------------------------------------------

@only_azimuth
def flushes_groups_and_expiries_follow_their_rules_and_losers_can_be_restored(stage):
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "SELECT 2", "SET flushed 1", "SELECT 3", "HSET session user ann", "XADD jobs 1-1 n 1",
            "XGROUP CREATE jobs old 0", "XREADGROUP GROUP old c STREAMS jobs >", "SADD from a b",
            "SET big 9223372036854775800")
        split = Split(cluster).write(
            loser=["SELECT 3", ["SET", b"\xff\n", b"\0loser"], "PEXPIRE session 1", "XACK jobs old 1-1",
                   "XADD jobs 2-1 n loser", "XGROUP CREATE jobs new $", "SUNIONSTORE to from", "MOVE from 6",
                   "INCRBY big 5", "SELECT 2", "FLUSHDB", "SET after 1", "SELECT 4", "SET early 1"],
            winner=["SELECT 3", ["SET", b"\xff\n", "winner"], "EXPIRE session 9000", "XADD jobs 2-1 n winner",
                    "INCRBY big 5", "SELECT 4", "SET other 1", "FLUSHDB"])
        split.heal()
        node = split.loser
        assert ask(node, "SELECT 2", "MGET flushed after", "SELECT 4", "DBSIZE", "SELECT 6", "SCARD from")[1::2] == [
            [b"1", b"1"], 0, 2]
        user, pending, offered, stored, moved = ask(
            node, "SELECT 3", "HGET session user", "XPENDING jobs old", "XREADGROUP GROUP new c STREAMS jobs >",
            "SCARD to", "EXISTS from")[1:]
        assert (user, pending[0], stored, moved) == (b"ann", 0, 2, 0)
        assert offered[0][1] == [[b"2-1", [b"n", b"winner"]], [b"2-2", [b"n", b"loser"]]], offered
        reasons = {line["key"]: line["reason"] for line in losers_of(node)}
        assert reasons == {"": "not-carried", "early": "superseded", "session": "superseded", "\ufffd\n": "superseded",
                           "jobs": "renumbered", "big": "refused"}, reasons
        assert b"db=4 key=early type=string value=1\n" in azimuth_losers(node, "--key", "ear*").stdout
        assert 'azimuth_merges_total{outcome="done"} 1' in str(node.get("/metrics")[1])
        assert os.stat(os.path.join(node.data_dir, "losers.jsonl")).st_mode & 0o077 == 0
        restore(node, "--db", "3", "--reason", "superseded")
        restore(node, "--db", "2")
        replies = ask(node, "SELECT 3", ["GET", b"\xff\n"], "SELECT 4", "DBSIZE", "SELECT 2", "DBSIZE")
        assert replies[1::2] == [b"\0loser", 0, 2]


@only_azimuth
@needs((7, 4), (9, 0))
def fields_keep_their_ttls_by_the_rules(stage):
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "HSET h a 1 b 1")
        split = Split(cluster).write(loser=["HPEXPIREAT h 9000000000000 FIELDS 2 a b"], winner=["HSET h b 2"])
        split.heal()
        assert ask(split.loser, "HPEXPIRETIME h FIELDS 2 a b", "HMGET h a b") == [[9000000000000, -1], [b"1", b"2"]]


@only_azimuth
def a_key_that_expires_while_the_tail_is_saved_stays_if_the_winner_has_prolonged_it(stage):
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "SET session 1", "RPUSH q a b")
        split = Split(cluster).write(
            loser=["DEBUG SET-ACTIVE-EXPIRE 0", "SET session 2 PX 100", "LPOP q", "PEXPIRE q 100", "DEBUG SLEEP 0.2"],
            winner=["EXPIRE session 9000", "EXPIRE q 9000"])
        split.heal()
        assert ask(split.loser, "GET session", "LLEN q") == [b"1", 2]


@only_azimuth
def a_third_side_is_ordered_by_its_epoch(stage):
    with MergingCluster(stage, members=5) as cluster:
        cluster.wait_whole()
        first = Split(cluster).write(loser=["SET k first", "HSET h a first", "HSET h b first", "INCRBY n 1"])
        second = Split(cluster, first.winner).write(loser=["SET k second", "HSET h a second", "INCRBY n 10"],
                                                    winner=["INCRBY n 100"])
        first.heal()
        second.heal()
        assert ask(cluster.wait_whole(), "MGET k n", "HMGET h a b") == [[b"second", b"111"], [b"second", b"first"]]
        assert {(line["key"], line["side"]) for line in losers_of(second.loser)} == {("k", "winner"), ("h", "winner")}


@only_azimuth
def what_a_quorum_client_may_have_repeated_is_only_filed(stage):
    """With `quorum` durability, the client of an unreplicated write has probably got an error, and repeats it at the
    new primary. Merging the write would apply it twice."""
    with MergingCluster(stage, listen='durability = "quorum"') as cluster:
        split = Split(cluster).write(loser=["INCR n"], winner=["INCR n"])
        split.heal()
        assert ask(split.loser, "GET n") == [b"1"] and filed(split.loser) == {("n", b"1", "quorum-listeners")}


# --- while other things happen -------------------------------------------------------------------

@only_azimuth
def keys_that_are_written_without_pause_are_merged(stage):
    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        split = Split(cluster).write(
            loser=["INCRBY n 1000", "RPUSH q loser", "HSET h own loser", "HSET h both loser", "XADD s * by loser"])
        winner = split.winner

        def write(client):
            run_all(client, "INCR n", "RPUSH q w", "HSET h both winner", "XADD s * by winner")

        with Loops(Repeater(f"writer {number}", winner.client, write) for number in range(4)) as writers:
            writers.progress(1)
            split.heal()
            writers.stop()
        count = sum(writer.done for writer in writers.clients)
        assert ask(winner, "GET n", "LLEN q", "XLEN s", "HMGET h own both") == [
            b"%d" % (count + 1000), count + 1, count + 1, [b"loser", b"winner"]]
        print(f"       guarded by a script: {winner.redis_info('cmdstat_eval')}", flush=True)


KILLED_KEYS = 1000
STEPS = ("saving", "saved", "reading", "merging", "confirming")


@only_azimuth
def a_merge_counts_once_whichever_process_is_killed(stage):
    kills = list(itertools.product(STEPS, ("loser", "winner"), ("azimuth", "redis")))
    # Skip this kill, which must lose data: until the unreplicated writes are saved, they exist only in the memory of
    # the loser's Redis.
    kills.remove(("saving", "loser", "redis"))
    kills = kills * stage.options.rounds if stage.options.rounds else stage.random.sample(kills, 3)
    with MergingCluster(stage) as cluster:
        for turn, (step, side, process) in enumerate(kills):
            names = [f"{turn}:{index}" for index in range(KILLED_KEYS)]
            split = Split(cluster, wait_settled(cluster)).write(
                loser=[f"HINCRBY {name} n 1" for name in names] + [f"HSET {name} f old" for name in names],
                winner=[f"HINCRBY {name} n 10" for name in names] + [f"HSET {name} f new" for name in names])
            # ask() reads with strong consistency, so this waits until a replica has the winner's writes.
            ask(split.winner, "GET n")
            victim, loser = getattr(split, side), split.loser.start()
            wait_until(lambda: steps_begun(loser) > STEPS.index(step), 120, step)
            if process == "azimuth":
                victim.kill()
                victim.start()
            else:
                victim.redis.kill()
                victim.redis.restart()
            wait_until(lambda: is_over(loser), 120, "the merge is over")
            replies = ask(wait_settled(cluster), *[f"HMGET {name} n f" for name in names])
            values = collections.Counter(map(tuple, replies))
            held(values == {(b"11", b"new"): KILLED_KEYS},
                 f"the {side}'s {process}, while {step}: {values} {loser.events('merge_failed')}")
            # Ignore the exit code, because the kill may have left an incomplete line in the conflict log.
            listed = azimuth_losers(loser, "--json", "--key", f"{turn}:*", check=False)
            assert sorted(json.loads(line)["key"] for line in listed.stdout.splitlines()) == sorted(names)


def steps_begun(node):
    status = merge_of(node)
    if status.get("state") == "merging":
        return 3 if status["keys_left"] == KILLED_KEYS else 4
    return {"saving": 1, "waiting": 2, "confirming": 5, "done": 5, "failed": 5}.get(status.get("state"), 0)


def is_over(node):
    """Returns whether the node has rejoined and finished its merge. It may have been elected primary since it
    rejoined."""
    rejoined = node.redis_role() == "slave" or (node.status() or {}).get("role") == "primary"
    return rejoined and not glob.glob(f"{node.data_dir}/*.tail")


@only_azimuth
def a_member_that_is_needed_rejoins_first_and_merges_even_as_the_primary(stage):
    """The merge has to wait because the new primary is out of memory. The test also plants a truncated copy of the
    .tail file, which holds the unreplicated writes. Azimuth must set that copy aside instead of merging it."""
    with MergingCluster(stage, members=2, witnesses=1) as cluster:
        cluster.wait_whole()
        wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
        split = Split(cluster).write(loser=["INCRBY n 5", "SET k loser"])
        loser, winner = split.loser, split.winner
        with winner.client(timeout=60) as client:
            run_all(client, "INCR n", "SET k winner")
        at_redis(winner, "CONFIG SET maxmemory 1")
        loser.start()
        wait_until(lambda: "OOM" in merge_of(loser)["reason"], 60, "it says why it waits")
        cluster.wait_whole()
        (saved,) = glob.glob(f"{loser.data_dir}/*.tail")
        # To find conflicts, the merge needs all of the winner's writes since the split. The loser's backlog has only
        # those that came after the loser's full resync. Wait until the loser has stored the earlier ones in its .spool
        # file.
        missed = int(loser.redis_info("repl_backlog_first_byte_offset")) - 1 - int(merge_of(loser)["id"].split("-")[1])
        wait_until(lambda: os.path.getsize(saved.replace(".tail", ".spool")) - 512 >= missed, 60, "spooled")
        with open(saved, "rb") as file, open(f"{loser.data_dir}/copy", "wb") as copy:
            copy.write(file.read()[:-1])
        os.rename(copy.name, f"{loser.data_dir}/merge-copy.tail")
        cluster.lead_by(loser.id)
        wait_until(lambda: not glob.glob(f"{loser.data_dir}/*.tail"), 60, "the merge is over")
        assert os.path.exists(f"{loser.data_dir}/merge-copy.tail.damaged")
        assert ask(loser, "MGET n k") == [[b"6", b"winner"]] and filed(loser) == {("k", b"loser", "superseded")}


# --- what cannot be merged -----------------------------------------------------------------------

@only_azimuth
def without_rights_to_keys_the_commands_are_filed(stage):
    with cluster_with_login(stage, BASIC_RIGHTS) as cluster:
        ask(cluster.wait_whole(), "SELECT 2", "SET kept 1")
        split = Split(cluster).write(loser=["SELECT 2", "FLUSHDB", "INCRBY n 5"], winner=["SELECT 2", "INCR n"])
        assert MERGE_RIGHTS in split.heal("failed")["reason"]
        restore(split.loser)
        assert ask(split.loser, "SELECT 2", "MGET kept n")[1] == [b"1", b"6"]


@only_azimuth
def beyond_the_backlogs_nothing_later_is_overwritten(stage):
    with cluster_with_small_backlogs(stage) as cluster:
        # The FILLER writes push the last SELECT out of the replication backlogs, so the backlogs cannot tell the merge
        # which database is selected.
        ask(cluster.wait_whole(), "SET elsewhere 1", "SELECT 7", *FILLER)
        split = Split(cluster).write(loser=["SELECT 7", "SET k loser"],
                                     winner=["SELECT 7", "SET k winner", "DEL k", *FILLER])
        assert "raise cluster.backlog_outage_ms" in split.heal("failed")["reason"]
        (line,) = losers_of(split.loser)
        assert (line["database"], line["value"], line["reason"]) == (7, b"loser", "unmerged")
        assert ask(split.loser, "SELECT 7", "GET k")[1] is None


@only_azimuth
def beyond_its_own_backlog_the_losers_data_is_compared_and_counts_as_one_unit(stage):
    turns = (([], ["SET new winner"], {}),
             (["SET both loser"], ["SET both winner"], {"own:1": "conflict", "both": "unverified"}),
             (["DEL new"], [], {"own:2": "conflict", "new": "conflict"}))
    with cluster_with_small_backlogs(stage) as cluster:
        for turn, (loser, winner, unit) in enumerate(turns):
            split = Split(cluster, wait_settled(cluster)).write([f"SET own:{turn} loser", *loser, *FILLER], winner)
            split.heal()
            assert ask(split.loser, f"MGET own:{turn} new") == [[None if unit else b"loser", b"winner"]]
            assert {line["key"]: line["reason"] for line in losers_of(split.loser, "--key", f"own:{turn}")} == unit
            assert not glob.glob(f"{split.loser.data_dir}/merge-*")


@only_azimuth
def the_advice_fits_a_backlog_that_began_behind_the_fork(stage):
    """After the split, a third member does a full resync and then becomes the primary. Its backlog begins at that
    resync, so even a larger backlog would not hold what the merge needs."""
    with MergingCluster(stage) as cluster:
        split = Split(cluster).write(loser=["SET k loser"], winner=["SET other 1"])
        copied = next(node for node in cluster.members() if node not in (split.loser, split.winner))
        copied.redis.kill()
        copied.redis.restart()
        wait_until(lambda: copied.redis_info("master_link_status") == "up", 60, "it has its copy")
        cluster.switch_over(copied, copied.id)
        assert "a larger backlog would not have helped" in split.heal("failed")["reason"]


@only_azimuth
def data_that_is_too_much_to_compare_is_kept_as_a_snapshot(stage):
    with cluster_with_small_backlogs(stage) as cluster:
        split = Split(cluster).write(loser=["SET k loser", "DEBUG POPULATE 250000", *FILLER], winner=["SET k winner"])
        assert "too much data" in split.heal("failed")["reason"]
        assert ask(split.loser, "GET k", "DBSIZE") == [b"winner", 1]
        assert read_snapshot(split.loser, "GET k", "DBSIZE") == [b"loser", 250_002]


@only_azimuth
def a_tail_that_is_not_saved_in_time_is_kept_as_a_snapshot(stage):
    """The former primary is the only possible replica, so it gets little time to save its unreplicated writes before it
    must rejoin. The test makes that save fail. It also damages merge.reign, the node's record of its time as
    primary."""
    with MergingCluster(stage, members=2, witnesses=1) as cluster:
        cluster.wait_whole()
        wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
        split = Split(cluster).write(loser=["SET k loser"])
        pathlib.Path(split.loser.data_dir, "merge.draft", "in-the-way").mkdir(parents=True)
        pathlib.Path(split.loser.data_dir, "merge.reign").write_text("damage")
        assert "merge.draft" in split.heal("failed")["reason"]
        assert read_snapshot(split.loser, "GET k") == [b"loser"]
        assert split.loser.events("merge_state_damaged")


@only_azimuth
@needs((7, 0))
def a_snapshot_past_the_fork_is_compared(stage):
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "MSET same 1 old 1", "HSET h a 1")
        split = Split(cluster).write(loser=["MSET own loser old loser", "HSET h b 2", "SAVE"], winner=["SET new 1"])
        split.loser.redis.kill(signal.SIGTERM)
        split.loser.redis.restart()
        assert split.heal()["unchanged"] == 1
        assert ask(split.loser, "MGET own old new", "HLEN h") == [[b"loser", b"loser", b"1"], 2]


if __name__ == "__main__":
    harness.run(__doc__, options)
