"""Tests that a former primary's last writes come back only if someone asks for it (I20 in session/invariants.md), and
that each missing write stays open in the conflict log (I10).

The former primary is called the loser, and its successor the winner.
"""
# load: 50 s, 20 % of a core
# checks: release
# suite: release --only i20_after_a_cut
import contextlib
import json
import re
from collections.abc import Iterator, Sequence

from disks import UNBUFFERED_AOF, wait_appending, wait_checkpointed
from splits import MERGE_ALL, MergingCluster, Split, ask, at_redis, losers_of, open_values, run_all, wait_settled

import netns
from cluster import Cluster, ClusterNode
from conflicts import output_of, wait_open
from harness import Stage, held, in_time, needs, only_azimuth, wait_until
from netns import PlacedCluster, PlacedNode
from node import hang_up

BEFORE = ("SET revenue 100", "RPUSH jobs a b", "SET lock ann")
LOST = ("MULTI", "SET order:7 book", "INCRBY revenue 30", "EXEC", "INCR views", "LPOP jobs", "DEL lock")
LATER = ("INCRBY revenue 5",)


def cut_off(cluster: PlacedCluster, lost: Sequence[str],
            later: Sequence[str] = ()) -> tuple[PlacedNode, PlacedNode]:
    """Unplugs the primary, which then acknowledges the commands `lost`. Its successor runs `later`. Returns both."""
    loser = wait_settled(cluster)
    cluster.wait_same_data()
    with loser.client(timeout=60) as client:
        run_all(client, "AZIMUTH DURABILITY async")
        cluster.unplug(loser)
        run_all(client, *lost)
    winner = cluster.wait_primary(but=loser, among=[node for node in cluster.nodes if node is not loser])
    ask(winner, *later)
    return loser, winner


def reconnect(cluster: PlacedCluster, loser: PlacedNode) -> None:
    """Plugs the loser in, and waits until it has gone through its last writes."""
    done = len(loser.events("merge_done"))
    cluster.plug_in(loser)
    wait_until(lambda: len(loser.events("merge_done")) > done, 60, "the last writes are dealt with")
    wait_settled(cluster)


def operate(node: PlacedNode, command: str, code: int = 0) -> str:
    with node.place.net.inside():
        return output_of(node, command, code)


def reasons_at(node: ClusterNode, *filters: str) -> dict[str, str]:
    return {line["key"]: line["reason"] for line in losers_of(node, "--open", *filters)}


def wait_failover(node: ClusterNode, **fields: object) -> None:
    """Waits until the node's history has a failover with these fields, and without a merged write."""
    wanted = {"kind": "failover", "merged": 0, **fields}
    wait_until(lambda: any(wanted.items() <= each.items() for each in json.loads(node.get("/history")[1])["records"]),
               60, f"the history shows {wanted}")


@contextlib.contextmanager
def unwritten(primary: ClusterNode) -> Iterator[None]:
    """Fails if the primary's Redis runs a write command during the block. Only its own checkpoints are allowed."""
    writes = {entry[0].decode() for entry in at_redis(primary, "COMMAND")[0] if "write" in entry[2]}
    with primary.redis.connect(timeout=60) as monitor:
        monitor.cmd("MONITOR")
        yield
        at_redis(primary, "ECHO end")
        while '"ECHO" "end"' not in (line := monitor.read()):
            held(re.findall(r'"(.*?)"', line)[0].lower() not in writes or "azimuth:checkpoint" in line, line)


def check_set_aside(cluster: PlacedCluster, loser: PlacedNode, winner: PlacedNode) -> None:
    """Checks what has become of LOST, and brings its transaction back."""
    read = "MGET order:7 revenue views lock", "LLEN jobs"
    assert ask(winner, *read) == [[None, b"105", None, b"ann"], 2]
    lines = losers_of(loser, "--open")
    assert {(line["key"], line["type"], line["value"], line.get("increment")) for line in lines} == {
        ("order:7", "string", b"book", None), ("revenue", "string", b"130", "30"), ("views", "string", b"1", "1"),
        ("jobs", "pops", None, None), ("lock", "none", None, None)}, lines
    assert {line["reason"] for line in lines} == {"unmerged"} and not loser.events("merge_failed"), lines
    wait_open(cluster, loser, 5)
    wait_failover(winner, outcome="set_aside", set_aside=5)

    assert "applied 2 writes" in operate(loser, "conflicts --key order:* --apply")
    assert ask(winner, *read) == [[b"book", b"135", None, b"ann"], 2]
    wait_open(cluster, loser, 3)
    assert "held back 1" in operate(loser, "conflicts --key jobs --apply", 1)
    assert "dismissed 3 writes" in operate(loser, "conflicts --dismiss")
    wait_open(cluster, loser, 0)


@only_azimuth
def i20_after_a_cut_only_the_chosen_writes_come_back(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        ask(cluster.wait_whole(), *BEFORE)
        loser, winner = cut_off(cluster, LOST, LATER)
        with unwritten(winner):
            reconnect(cluster, loser)
        check_set_aside(cluster, loser, winner)


@only_azimuth
@needs((7, 0))
def i20_after_a_crash_only_the_chosen_writes_come_back(stage: Stage) -> None:
    with PlacedCluster(stage, redis=UNBUFFERED_AOF) as cluster:
        primary = cluster.wait_whole()
        wait_appending(cluster.nodes)
        ask(primary, *BEFORE)
        wait_checkpointed(cluster.nodes, primary)
        split = Split(cluster, primary).write(LOST, LATER)
        primary.redis.kill()
        primary.redis.restart()
        with unwritten(split.winner):
            split.heal()
        check_set_aside(cluster, primary, split.winner)


@only_azimuth
def a_return_after_the_backlog_has_overflowed_is_no_failure(stage: Stage) -> None:
    with Cluster(stage, text="backlog_bytes_min = 1048576\nbacklog_bytes_max = 1048576",
                 redis=("--repl-backlog-size", "1mb")) as cluster:
        split = Split(cluster).write(loser=["SET k loser"], winner=[["SET", "filler", "x" * 20_000]] * 150)
        wait_until(lambda: int(split.winner.redis_info("repl_backlog_histlen")) < 2_000_000, 60, "an overflow")
        split.heal("done")
        assert reasons_at(split.loser) == {"k": "unmerged"} and not split.loser.events("merge_failed")
        wait_open(cluster, split.loser, 1)


@only_azimuth
def a_cache_lists_and_counts_its_lost_writes_but_warns_only_of_a_flush(stage: Stage) -> None:
    with Cluster(stage, redis=("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")) as cluster:
        split = Split(cluster).write(loser=["SET page:1 a", "SET page:2 b", "SELECT 1", "FLUSHDB"])
        split.heal()
        assert ask(split.winner, "EXISTS page:1 page:2") == [0]
        assert open_values(split.loser, "--key", "page:*") == {"page:1": b"a", "page:2": b"b"}
        wait_failover(split.winner, outcome="set_aside", set_aside=3)
        wait_open(cluster, split.loser, 1)
        output_of(split.loser, "conflicts --dismiss --reason not-carried")
        wait_open(cluster, split.loser, 0)
        assert reasons_at(split.loser) == {"page:1": "unmerged", "page:2": "unmerged"}


@only_azimuth
def a_key_that_expires_at_a_fenced_primary_is_no_lost_write(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        ask(cluster.wait_whole(), "SET session ann EX 8")
        loser, winner = cut_off(cluster, [])
        in_time(ask(winner, "EXPIRE session 9000") == [1], "the failover took longer than the TTL")
        wait_until(lambda: loser.redis_info("expired_keys") == "1", 60, "the key has expired at the loser")
        cluster.plug_in(loser)
        wait_failover(winner, outcome="nothing_lost")
        assert ask(wait_settled(cluster), "GET session") == [b"ann"] and not losers_of(loser)
        wait_open(cluster, loser, 0)


@only_azimuth
def lost_pops_stay_open_and_keep_their_transaction_from_being_applied(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        ask(cluster.wait_whole(), "RPUSH todo j1 j2", "RPUSH mail m1 m2", "ZADD due 1 a 2 b")
        split = Split(cluster).write(
            loser=["MULTI", "LPOP todo", "RPUSH doing j1", "EXEC", "RPUSH mail m3", "LPOP mail", "ZPOPMIN due"])
        split.heal()
        assert "pops are never applied" in output_of(split.loser, "conflicts --apply", 1)
        assert ask(split.winner, "LLEN doing", "LRANGE mail 0 -1") == [0, [b"m1", b"m2", b"m3"]]
        assert {(line["key"], line["type"]) for line in losers_of(split.loser, "--open")} == {
            ("todo", "pops"), ("doing", "list"), ("mail", "pops"), ("due", "pops")}


@only_azimuth
def a_lost_pop_is_logged_although_the_backlog_names_no_database(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        ask(cluster.wait_whole(), "RPUSH jobs a b", *[["SET", "filler", "x" * 500_000]] * 40)
        loser, _ = cut_off(cluster, ["LPOP jobs"])
        reconnect(cluster, loser)
        assert [(line["key"], line["type"]) for line in losers_of(loser, "--open")] == [("jobs", "pops")]


@only_azimuth
def a_lost_deletion_is_open_unless_the_key_is_gone_or_set_anew(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        ask(cluster.wait_whole(), "MSET balance 100 price 5")
        split = Split(cluster).write(
            loser=["DEL balance", "DEL price", "MULTI", "SET t1 x PX 1", "SET t2 x PX 1", "EXEC"],
            winner=["INCRBYFLOAT balance 1.5", "SET price 6"])
        split.heal()
        assert reasons_at(split.loser) == {"balance": "unmerged"}


@only_azimuth
def a_lost_ttl_is_merged_although_the_key_has_expired_behind_the_fence(stage: Stage) -> None:
    with PlacedCluster(stage, text=MERGE_ALL) as cluster:
        ask(cluster.wait_whole(), "HSET cart book 1 pen 2")
        loser, winner = cut_off(cluster, ["HDEL cart book", "PEXPIRE cart 3000"])
        wait_until(lambda: loser.redis_info("expired_keys") == "1", 60, "the key has expired at the loser")
        reconnect(cluster, loser)
        assert ask(winner, "EXISTS cart") == [0]


def reload_all(cluster: Cluster, text: str) -> None:
    cluster.text = text
    for node in cluster.nodes:
        reloads = len(node.events("reloaded"))
        node.write()
        hang_up(node.process, lambda: len(node.events("reloaded")) > reloads, f"{node.id} has reloaded")


@only_azimuth
def a_reload_changes_what_becomes_of_the_last_writes(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        cluster.wait_whole()
        reload_all(cluster, '[merge]\nkeys = ["views"]')
        loser, winner = cut_off(cluster, ["INCR views", "SET k loser"], ["INCRBY views 10"])
        reconnect(cluster, loser)
        assert ask(winner, "MGET views k") == [[b"11", None]] and reasons_at(loser) == {"k": "excluded"}

        reload_all(cluster, "")
        loser, winner = cut_off(cluster, ["INCR views"])
        reconnect(cluster, loser)
        assert ask(winner, "GET views") == [b"11"] and reasons_at(loser, "--key", "views") == {"views": "unmerged"}

        cluster.listen = 'durability = "quorum"'
        reload_all(cluster, "")
        loser, _ = cut_off(cluster, ["INCR n"])
        reconnect(cluster, loser)
        assert reasons_at(loser, "--key", "n") == {"n": "quorum-listeners"}


@only_azimuth
def an_async_sessions_write_at_a_quorum_listener_is_open_and_applied_only_by_its_reason(stage: Stage) -> None:
    with PlacedCluster(stage, listen='durability = "quorum"', text=MERGE_ALL) as cluster:
        loser, winner = cut_off(cluster, ["INCR n"], ["INCRBY n 10"])
        reconnect(cluster, loser)
        assert reasons_at(loser) == {"n": "quorum-listeners"}
        wait_open(cluster, loser, 1)
        wait_failover(winner, outcome="set_aside", set_aside=1)
        assert "add --reason quorum-listeners" in operate(loser, "conflicts --apply", 1)
        assert ask(winner, "GET n") == [b"10"]
        operate(loser, "conflicts --apply --reason quorum-listeners")
        assert ask(winner, "GET n") == [b"11"]
        wait_open(cluster, loser, 0)


@only_azimuth
def an_expiry_or_a_float_increment_has_not_replaced_a_write(stage: Stage) -> None:
    """Redis replicates these as DEL, SET and HSET. Only `greeting` gets a new value from a client."""
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "SET session old", "SET balance 1.5", "HSET account balance 1.5")
        split = Split(cluster).write(
            loser=["SET session new", "INCRBYFLOAT balance 2", "HINCRBYFLOAT account balance 2", "SET greeting old"],
            winner=["PEXPIRE session 1", "INCRBYFLOAT balance 4", "HINCRBYFLOAT account balance 4", "SET greeting new"])
        wait_until(lambda: ask(split.winner, "EXISTS session") == [0], 60, "expired")
        merge = split.heal()
        assert (merge["missing"], merge["replaced"]) == (3, 1), merge
        assert open_values(split.loser) == {"session": b"new", "balance": b"3.5", "account": b"3.5"}
        wait_open(cluster, split.loser, 3)
        wait_failover(split.winner, outcome="set_aside", set_aside=3, superseded=1)


if __name__ == "__main__":
    netns.run(__doc__)
