"""Tests how a merge treats units, which are transactions, scripts and commands with several writes. It must never apply
part of a unit, nor undo a write that was guaranteed on the majority side (I11 and I3 in session/invariants.md). The
setting merge.keys can limit the merge to some keys.

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into. A write
is "filed" if it goes to the conflict log instead of being merged.
"""
# load: 40 s, 40 % of a core
# checks: release
# checks: release --server redis-6.0 --only go_on_transferring
# checks: release --server redis-8.8 --only by_their_rules
import glob
from typing import Any, NamedTuple

from splits import (BASIC_RIGHTS, MERGE_ALL, MERGE_RIGHTS, MergingCluster, Split, ask, at_redis, cluster_with_login,
                    losers_of, merge_of, restore, run_all, wait_settled)

import harness
from cluster import Cluster
from harness import Stage, needs, only_azimuth, wait_until
from load import Loops, Repeater

SIDEKIQ_JOB = '{"args":[],"class":"Mail","jid":"%s","enqueued_at":%d}'
MOVE = """local from, to = redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])
redis.call('SET', KEYS[1], from - 1) redis.call('SET', KEYS[2], to + 1)"""


class Story(NamedTuple):
    """One merge scenario. The commands in `shared` run before the split, `loser` and `winner` run on its two sides, and
    `asked` runs after the merge. `expected` holds the replies to `asked`, joined by spaces, with `-` for nil.

    Commands are separated by `;`, and `@` stands for a key prefix that is unique to the scenario.
    """
    shared: str
    loser: str
    winner: str
    asked: str
    expected: str


def unit(commands: str) -> str:
    return f"MULTI; {commands}; EXEC"


def job(name: str) -> str:
    return unit(f"INCR @id; HSET @{name} data x; LPUSH @wait {name}; ZADD @:marker 0 0; XADD @events * added {name}")


READ = "XREADGROUP GROUP g c STREAMS @s >"
STORIES = {
    "a unit without a conflict is merged": Story(
        "", unit("SET @a 1; INCR @n; SADD @s l"), "INCR @n; SADD @s w", "MGET @a @n; SCARD @s", "1 2 2"),
    "one command is a unit, too": Story(
        "", "MSET @a l @b l; HSET @h a l b l", "SET @b w; HSET @h b w", "MGET @a @b; HMGET @h a b", "- w - w"),
    "but not a DEL of several keys": Story("MSET @a 1 @b 1", "DEL @a @b", "SET @b w", "MGET @a @b", "- w"),
    "a guard on both sides": Story(
        "", f"{unit('SADD @s 1; DECR @n')}; {unit('SADD @s 2; DECR @n')}; DECR @n", unit("SADD @s 2; DECR @n"),
        "GET @n; SCARD @s", "-2 2"),
    "a token that both sides have spent": Story(
        "SET @t 1", unit("DEL @t; INCR @n"), unit("DEL @t; INCR @n"), "GET @n", "1"),
    "later changes are filed, replacements are not": Story(
        "", "MSET @a l @b l @c l; APPEND @a +; SET @b new", "SET @c w", "MGET @a @b @c", "- new w"),
    "so are the fields of a hash that would be a fragment": Story(
        "HSET @old f 0", f"{unit('HSET @new a l; HSET @old a l; SET @c l')}; HSET @new b l; HSET @old b l", "SET @c w",
        "EXISTS @new; HMGET @old a b", "0 - l"),
    "a chain of transfers": Story(
        "MSET @a 5 @b 5 @c 5", "MSET @a 4 @b 6; MSET @b 5 @c 6", "SET @c 5", "MGET @a @b @c", "5 5 5"),
    "a TTL goes with its unit": Story(
        "SADD @s 0", f"SADD @s 1; {unit('EXPIRE @s 900; SET @c l')}", "SET @c w", "SCARD @s; TTL @s", "2 -1"),
    "... also if nothing else wrote the key": Story(
        "SET @a 1", unit("EXPIRE @a 900; SET @c l"), "SET @c w", "TTL @a", "-1"),
    "a member that was removed before a trim": Story(
        "ZADD @z 1 m 2 old 9 rest", f"{unit('ZREM @z m; RPUSH @q m')}; ZREMRANGEBYSCORE @z 0 2", "ZADD @z 8 m",
        "LLEN @q", "0"),
    "a list that is popped and edited by the loser alone": Story(
        "RPUSH @q a b c", "RPOPLPUSH @q @done; LREM @q 1 a", "", "LRANGE @q 0 -1; LLEN @done", "b 1"),
    "a filed unit leaves an earlier one of its hash alone": Story(
        "", f"HSET @h a 1 b 2; {unit('HSET @h c 3; SET @x l')}", "SET @x w", "HMGET @h a c", "1 -"),
    "a pop and an addition": Story(
        "ZADD @z 1 a", unit("ZPOPMIN @z; ZADD @z 2 l"), unit("ZPOPMIN @z; ZADD @z 2 w"), "ZRANGE @z 0 -1", "w"),
    "a sliding window adds up": Story(
        "ZADD @z 1 old", unit("ZREMRANGEBYSCORE @z 0 1; ZADD @z 2 l"), unit("ZREMRANGEBYSCORE @z 0 1; ZADD @z 2 w"),
        "ZRANGE @z 0 -1", "l w"),
    "a limiter adds up": Story("", unit("INCR @n; EXPIRE @n 900"), unit("INCR @n; EXPIRE @n 900"), "GET @n", "2"),
    "a unit over two databases": Story(
        "", unit("SET @a l; SELECT 3; SET @b l; SELECT 0") + "; " + unit("SET @c l; SELECT 3; SET @d l; SELECT 0"),
        "SET @c w", "MGET @a @c; SELECT 3; MGET @b @d; KEYS azimuth*; SELECT 0", "l w OK l - OK"),
    "jobs with ids of their own stay in order": Story(
        "", f"{job('j1')}; LPUSH @wait j2; {job('j3')}", f"{job('w1')}; ZPOPMIN @:marker",
        "LRANGE @wait 0 -1; GET @id; XLEN @events", "j3 j2 j1 w1 3 3"),
    "a job whose id the winner has drawn takes the later ones along": Story(
        "", f"{job('j1')}; {job('j2')}; {job('j3')}", job("j2"), "LRANGE @wait 0 -1; GET @id; EXISTS @j3", "j1 j2 2 0"),
    "a finished job stays so if its worker's unit is filed": Story(
        "", f"{job('j1')}; {unit('RPOP @wait; SET @last l')}", "SET @last w", "LLEN @wait; EXISTS @j1", "0 0"),
    "a job that both sides have taken": Story(
        "RPUSH @q a b", unit("LPOP @q; INCR @n"), unit("LPOP @q; INCR @n"), "LRANGE @q 0 -1; GET @n", "b 1"),
    "old elements are taken from behind new ones": Story(
        "RPUSH @q a b", f"{unit('RPUSH @q c; SET @x l')}; {unit('RPOP @q; RPOP @q; RPUSH @q d; INCR @n')}; LPUSH @q e",
        "RPUSH @q w", "LRANGE @q 0 -1; GET @n", "e a w d 1"),
    "a rotation is a unit": Story("RPUSH @q a b", "RPOPLPUSH @q @q", "RPOP @q", "LRANGE @q 0 -1", "a"),
    "a list that was refilled has no TTL": Story("RPUSH @q a", "EXPIRE @q 900", "LPOP @q; RPUSH @q w", "TTL @q", "-1"),
    "a job that both sides have pushed": Story(
        "", f"LPUSH @q {SIDEKIQ_JOB % ('j1', 1)} {SIDEKIQ_JOB % ('j2', 1)}", f"LPUSH @q {SIDEKIQ_JOB % ('j1', 2)}",
        "LRANGE @q 0 -1", f"{SIDEKIQ_JOB % ('j2', 1)} {SIDEKIQ_JOB % ('j1', 2)}"),
    "an entry id that both sides have chosen": Story(
        "", unit("XADD @s 0-1 by l; INCR @n"), unit("XADD @s 0-1 by w; INCR @n"), "XLEN @s; GET @n", "1 1"),
    "an entry that the loser has trimmed": Story(
        "", "XADD @s 1-1 n 1; XADD @s MAXLEN 1 1-2 n 2", "XADD @s 3-1 n w", "XRANGE @s - +", "3-1 n w 3-2 n 2"),
    "old entries that the loser has finished": Story(
        "XADD @s 1-1 n 1; XADD @s 1-2 n 2; XGROUP CREATE @s g 0", f"{READ}; XACK @s g 1-1", "XADD @s 3-1 n w",
        f"XPENDING @s g; {READ}", "1 1-2 1-2 c 1 @s 3-1 n w"),
    "new entries that it has finished, for a group that is behind": Story(
        "XGROUP CREATE @s g 0 MKSTREAM", f"XADD @s 1-1 n 1; XADD @s 1-2 n 2; {READ}; XACK @s g 1-1", "XADD @s 3-1 n w",
        READ, "@s 3-1 n w 3-2 n 2"),
    "... and for one that has caught up": Story(
        "XGROUP CREATE @s g 0 MKSTREAM", f"XADD @s 1-1 n 1; XADD @s 1-2 n 2; {READ}; XACK @s g 1-1; XADD @s 1-3 n 3",
        f"XADD @s 3-1 n w; {READ}; XACK @s g 3-1", f"XLEN @s; XPENDING @s g; {READ}", "4 1 3-3 3-3 c 1 @s 3-4 n 3"),
}


def commands_of(text: str, number: int) -> list[str]:
    return [command for command in text.replace("@", f"{number}:").split("; ") if command]


def flattened(reply: Any) -> list[str]:
    if isinstance(reply, list):
        return [word for each in reply for word in flattened(each)]
    return ["-" if reply is None else reply.decode() if isinstance(reply, bytes) else str(reply)]


def reasons_of(node: Any) -> dict[str, str]:
    return {line["key"]: line["reason"] for line in losers_of(node)}


@only_azimuth
def units_are_merged_by_their_rules(stage: Stage) -> None:
    def all_of(part: str) -> list[str]:
        texts = [getattr(story, part) for story in STORIES.values()]
        return [command for number, text in enumerate(texts) for command in commands_of(text, number)]

    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        ask(cluster.wait_whole(), *all_of("shared"))
        split = Split(cluster).write(all_of("loser"), all_of("winner"))
        split.heal()
        for number, (name, story) in enumerate(STORIES.items()):
            answered = " ".join(flattened(ask(split.winner, *commands_of(story.asked, number))))
            assert answered == story.expected.replace("@", f"{number}:"), (name, answered)
        assert "refused" not in reasons_of(split.loser).values()


@only_azimuth
def a_filed_unit_is_restored_whole_and_nothing_that_was_merged(stage: Stage) -> None:
    """If an increment overflows, only that increment goes to the conflict log. The key's other writes are merged."""
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), "HSET h big 9223372036854775800")
        split = Split(cluster).write(
            ["INCR n", "MULTI", "INCRBY n 10", "SET a l EX 900", "SET b l", "EXEC", "INCRBY n 100", "HINCRBY h big 5",
             "HINCRBY h small 1"],
            ["SET b w EX 900", "HINCRBY h big 5"])
        assert split.heal()["set_aside"] == 4
        assert ask(split.loser, "MGET n a b") == [[b"1", None, b"w"]]
        restore(split.loser, "--key", "a")
        values, a_ttl, b_ttl = ask(split.loser, "MGET n a b", "TTL a", "TTL b")
        assert (values, a_ttl > 0, b_ttl) == ([b"111", b"l", b"l"], True, -1)
        ask(split.loser, "HSET h big 0")
        restore(split.loser, "--reason", "refused")
        assert ask(split.loser, "HMGET h big small") == [[b"5", b"1"]]


@only_azimuth
def what_one_attempt_has_filed_is_not_merged_by_the_next(stage: Stage) -> None:
    """The first attempt at the merge puts a transaction into the conflict log, because merge.keys excludes one of its
    keys. The attempt then stalls, since the winner is out of memory. The second attempt may merge all keys, and
    must not merge that transaction as well."""
    with Cluster(stage) as cluster:
        split = Split(cluster).write(["MULTI", "INCR n", "SET lock l", "EXEC", "SET k l"])
        at_redis(split.winner, "CONFIG SET maxmemory 1")
        split.loser.more_text = '[merge]\nkeys = ["!lock"]'
        loser = split.loser.start()
        wait_until(lambda: "OOM" in merge_of(loser)["reason"], 60, "the merge waits")
        loser.kill()
        loser.more_text = MERGE_ALL
        at_redis(split.winner, "CONFIG SET maxmemory 0")
        split.heal()
        restore(loser)
        assert ask(loser, "MGET n lock k") == [[b"1", b"l", b"l"]]


@only_azimuth
def an_eviction_takes_no_key_from_a_winner_that_has_room(stage: Stage) -> None:
    """Evictions look like deletions in the replication stream. So if only the loser has evicted keys, its deletions are
    not merged. If both sides have, the data is treated as a cache, where keeping a deletion matters more than keeping a
    key."""
    evict = ["CONFIG SET maxmemory-policy volatile-random", "CONFIG SET maxmemory 1", "PING", "CONFIG SET maxmemory 0"]
    with MergingCluster(stage) as cluster:
        for winner_evicts in (False, True):
            ask(wait_settled(cluster), "SET promised 1 EX 9000", "SET invalidated 1")
            split = Split(cluster).write(["DEL invalidated", *evict])
            assert at_redis(split.loser, "EXISTS promised") == [0]
            at_redis(split.winner, *evict * winner_evicts)
            split.heal()
            assert ask(split.loser, "EXISTS promised invalidated") == [0 if winner_evicts else 2]


@only_azimuth
def only_the_chosen_keys_are_merged(stage: Stage) -> None:
    turns: list[tuple[list[str], list[Any]]] = [(["cart:*", "!cart:lock*"], [b"l", None, None, None]), ([], [None] * 4)]
    with Cluster(stage) as cluster:
        for turn, (keys, merged) in enumerate(turns):
            split = Split(cluster, wait_settled(cluster))
            split.loser.more_text = f"[merge]\nkeys = {keys}"
            split.write([f"SET cart:a{turn} l", f"SET cart:lock{turn} l", f"MSET cart:b{turn} l other{turn} l"]).heal()
            names = [f"{name}{turn}" for name in ("cart:a", "cart:lock", "cart:b", "other")]
            assert ask(split.loser, ["MGET", *names]) == [merged]
            reasons = reasons_of(split.loser)
            assert [reasons.get(name) for name in names] == [None if value else "excluded" for value in merged]


@only_azimuth
def a_forbidden_key_costs_only_its_units(stage: Stage) -> None:
    """Azimuth's Redis user may not read the key `secret` at the loser, and may not write the key `there` at the
    winner."""
    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        split = Split(cluster).write(["SET cart:a l", "MULTI", "SET cart:b l", "INCR secret", "EXEC", "INCR secret",
                                      "MSET cart:c l there l", "MSET cart:d l cart:e l"])
        at_redis(split.loser, "ACL SETUSER azimuth resetkeys ~cart:* ~there ~azimuth:*")
        at_redis(split.winner, "ACL SETUSER azimuth resetkeys ~cart:* ~azimuth:*")
        split.heal()
        read = "MGET cart:a cart:b cart:c cart:d secret there"
        assert ask(split.loser, read) == [[b"l", None, None, b"l", None, None]]
        assert reasons_of(split.loser) == dict.fromkeys(("cart:b", "secret", "cart:c", "there"), "forbidden")
        restore(split.loser, "--key", "cart:[bc]")
        assert ask(split.loser, read) == [[b"l", b"l", b"l", b"l", b"2", b"l"]]


@only_azimuth
@needs((7, 0))
def an_entry_is_logged_as_renumbered_only_once_it_is_merged(stage: Stage) -> None:
    """Azimuth's Redis user may read both streams at the winner, but may write only one."""
    with cluster_with_login(stage, f"{BASIC_RIGHTS} {MERGE_RIGHTS}") as cluster:
        split = Split(cluster).write(loser=["XADD open * n l", "XADD shut * n l"],
                                     winner=["XADD open 9000000000000-1 n w", "XADD shut 9000000000000-1 n w"])
        at_redis(split.winner, "ACL SETUSER azimuth resetkeys %R~* ~open ~azimuth:*")
        split.heal()
        assert ask(split.loser, "XLEN open", "XLEN shut") == [2, 1]
        lines = sorted((line["key"], line["reason"]) for line in losers_of(split.loser))
        assert lines == [("open", "renumbered"), ("shut", "forbidden")], lines


@only_azimuth
def what_is_too_large_to_watch_or_to_read_in_parts_is_merged_whole(stage: Stage) -> None:
    def fill(call: str, count: int) -> list[Any]:
        return ["EVAL", f"for i = 1, {count} do redis.call({call}) end", 0]

    with MergingCluster(stage) as cluster:
        at_redis(cluster.wait_whole(), fill("'RPUSH', 'own', i", 51_000), "SORT own STORE both")
        split = Split(cluster).write(
            [fill("'SET', 'a' .. i, 'l', 'EX', 900", 10_100), fill("'SET', 'b' .. i, 'l'", 1100), "LREM own 1 7",
             "LREM both 1 7"],
            ["SET b999 w", "RPUSH both w"])
        split.heal()
        assert ask(split.loser, "DBSIZE", "LLEN own", "LLEN both") == [10_103, 50_999, 51_001]
        assert ask(split.loser, "TTL a1")[0] > 0
        assert [line["type"] for line in losers_of(split.loser, "--key", "both")] == ["dump"]


@only_azimuth
def clients_that_go_on_transferring_see_no_half_of_a_unit(stage: Stage) -> None:
    """Clients keep transferring amounts between accounts during the merge. Each transfer also increments a field of the
    hash `moves`, so that hash changes too often for the merge to guard it with WATCH. The merging node is killed once,
    and must resume the merge after its restart."""
    pairs = 1500

    def transfer(source: int, target: int) -> list[Any]:
        return ["EVAL", MOVE + " redis.call('HINCRBY', 'moves', KEYS[1], 1)", 2, f"a{source}", f"a{target}"]

    def play(client: Any) -> None:
        pair = 2 * stage.random.randrange(pairs)
        replies = run_all(client, *[transfer(0, 1)] * 3, ["MGET", f"a{pair}", f"a{pair + 1}"],
                          transfer(pair + 1, pair) if stage.random.random() < 0.05 else "PING")
        assert sum(map(int, replies[3])) == 200, (pair, replies[3])

    accounts = [f"a{number}" for number in range(2 * pairs)]
    with MergingCluster(stage) as cluster:
        ask(cluster.wait_whole(), *[f"SET {account} 100" for account in accounts])
        split = Split(cluster).write([transfer(number, number + 1) for number in range(0, 2 * pairs, 2)])
        with Loops(Repeater(f"client {number}", split.winner.client, play) for number in (1, 2)) as clients:
            clients.progress(1)
            loser = split.loser.start()
            wait_until(lambda: merge_of(loser).get("taken") or merge_of(loser).get("state") == "done", 120, "it merges")
            loser.kill()
            loser.start()
            wait_until(lambda: not glob.glob(f"{loser.data_dir}/*.tail"), 120, "the merge is over")
            clients.stop()
        balances, moves = ask(split.winner, ["MGET", *accounts], ["HMGET", "moves", *accounts])
        for at in range(0, 2 * pairs, 2):
            sent, got = (int(count or 0) for count in moves[at:at + 2])
            assert [int(each) for each in balances[at:at + 2]] == [100 - sent + got, 100 + sent - got], at
        unmerged = {account for account, count in zip(accounts[2::2], moves[2::2]) if count is None}
        # Ignore the exit code, because the kill may have left an incomplete line in the conflict log.
        filed = {line["key"] for line in losers_of(loser, check=False)}
        assert unmerged == filed & set(accounts[2::2]) and len(unmerged) < pairs - 1


if __name__ == "__main__":
    harness.run(__doc__)
