"""Tests that the merge after a split has a rule for every write command that the server lists, and that a module's
commands do no harm (I10 in session/invariants.md).

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into.

The conflict log lists the writes that a merge could not apply.
"""
# load: 9 s, 35 % of a core
# checks: release --server redis-8.8
# checks: release --server valkey-9
from typing import Any, NamedTuple

from command_samples import (FAR, LIBRARY, ONLY_IN_A_REDIS_CLUSTER, Keys, Sample, name_of, samples_for,
                             write_commands)
from splits import MergingCluster, Split, ask, at_redis, losers_of, restore, run_all, wait_settled
from tally import compile_module

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, held, needs, only_azimuth, server_has, wait_until
from resp import Client, encode

DATABASES = (0, 1)
FIELD_TTLS = ((7, 4), (9, 0))


def winners_redis(split: Split) -> Client:
    """Connects directly to the winner's Redis, because azimuth does not forward some commands, such as MIGRATE."""
    ask(split.winner, "DEL nothing")  # This write changes nothing. It only waits until the winner accepts writes.
    return split.winner.redis.connect()


def filed_as(node: ClusterNode, reason: str) -> list[dict[str, Any]]:
    return [line for line in losers_of(node) if line["reason"] == reason]


# --- what a server holds -------------------------------------------------------------------------

class State(NamedTuple):
    value: Any = None
    deadline: int = -1
    field_deadlines: Any = None


Data = dict[tuple[int, str], State]


def pairs(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[::2], reply[1::2]))


def stream_of(client: Client, key: str) -> object:
    """Returns a stream's state without timestamps and statistics, which differ even between a primary and its
    replica."""
    stream = pairs(client.cmd("XINFO", "STREAM", key, "FULL"))
    groups = [(group[b"name"], group[b"last-delivered-id"], [pairs(each)[b"name"] for each in group[b"consumers"]],
               [(entry, consumer, count) for entry, consumer, _, count in group[b"pending"]])
              for group in map(pairs, stream[b"groups"])]
    return groups, [stream.get(name) for name in (b"entries", b"last-generated-id", b"idmp-maxsize")]


def value_of(client: Client, key: str, kind: str) -> Any:
    match kind:
        case "string":
            text = client.cmd("GET", key)
            return client.cmd("PFCOUNT", key) if text.startswith(b"HYLL") else text
        case "list":
            return client.cmd("LRANGE", key, 0, -1)
        case "set":
            return set(client.cmd("SMEMBERS", key))
        case "zset":
            return client.cmd("ZRANGE", key, 0, -1, "WITHSCORES")
        case "hash":
            return pairs(client.cmd("HGETALL", key))
        case "stream":
            return stream_of(client, key)
        case "array":
            return run_all(client, f"ARGETRANGE {key} 0 9", f"ARNEXT {key}")
        case "vectorset":
            return {name: run_all(client, ["VEMB", key, name], ["VGETATTR", key, name])
                    for name in client.cmd("VRANDMEMBER", key, 9)}
    raise AssertionError(f"{key} has a type that this test cannot read: {kind}")


def state_of(client: Client, key: str) -> State:
    kind, deadline = run_all(client, ["TYPE", key], ["PEXPIRETIME", key])
    value = value_of(client, key, kind)
    if kind != "hash" or not server_has(*FIELD_TTLS):
        return State(value, deadline)
    return State(value, deadline, client.cmd("HPEXPIRETIME", key, "FIELDS", len(value), *sorted(value)))


def data_of(client: Client) -> Data:
    data = {}
    for database in reversed(DATABASES):  # The reverse order leaves the client in the first database.
        _, keys = run_all(client, ["SELECT", database], "KEYS *")
        data.update({(database, key): state_of(client, key) for key in map(bytes.decode, keys)})
    return data


def differences(sample: Sample, expected: Data, found: Data) -> list[str]:
    places = [(database, key) for database in DATABASES for key in sample.fixtures]
    return [f"{sample.text}: {place} is {found.get(place)}, not {expected.get(place)}"
            for place in places if found.get(place) != expected.get(place)]


# --- every command -------------------------------------------------------------------------------

def play(client: Client, samples: list[Sample], values: dict[str, object]) -> None:
    for sample in samples:
        run_all(client, *[[values.get(word, word) for word in words] for words in sample.commands(sample.text)])


def after_both(fork: State, loser: State, winner: State) -> State:
    """Returns the expected merged state of a key that the loser has set and the winner may have written later. `fork`
    is the key's state before the split."""
    only_its_ttl = winner._replace(deadline=fork.deadline) == fork
    return loser._replace(deadline=winner.deadline) if only_its_ttl else winner


def merge_samples(cluster: Cluster, ours: list[Sample], theirs: list[Sample], values: dict[str, object]) -> None:
    """Runs the samples `ours` on the loser and `theirs` on the winner, and checks the merged data.

    The loser also sets every key that `theirs` use, to cause conflicts. And it sets a key named after every other word
    in `theirs`, to reveal a merge that mistakes an argument for a key.
    """
    keys = [key for sample in theirs for key in sample.fixtures]
    words = {word for sample in theirs for command in sample.commands(sample.text) for word in command} - set(keys)
    with cluster.wait_whole().redis.connect() as client:
        for sample in ours + theirs:
            sample.create(client)
        fork = data_of(client)
    split = Split(cluster)
    with split.losing_side() as client:
        play(client, ours, values)
        for database in DATABASES:
            run_all(client, ["SELECT", database], *[f"SET {key} loser KEEPTTL" for key in (*keys, *words)])
        loser = data_of(client)
    with winners_redis(split) as client:
        play(client, theirs, values)
        winner = data_of(client)
        split.heal()
        result = data_of(client)

    idle = [sample.text for sample in ours if not differences(sample, fork, loser)]
    assert not idle, f"samples that change nothing: {idle}"
    expected = {place: after_both(*(data.get(place, State()) for data in (fork, loser, winner))) for place in loser}
    expected = {place: state for place, state in expected.items() if state.value is not None}
    wrong = [f"the loser's {line}" for sample in ours for line in differences(sample, loser, result)]
    wrong += [f"the winner's {line}" for sample in theirs for line in differences(sample, expected, result)]
    wrong += [f"taken for a key: {word}" for word in words if result.get((0, word)) != State(b"loser")]
    wrong += [f"without a rule: {line}" for line in filed_as(split.loser, "unknown-command")]
    held(not wrong, "\n".join(wrong))


def merge_nothing_of(cluster: Cluster, commands: list[list[Any]]) -> None:
    primary = wait_settled(cluster)
    before = at_redis(primary, "DEBUG DIGEST", "FUNCTION LIST")
    split = Split(cluster, primary).write(loser=commands)
    split.heal()
    held(at_redis(split.winner, "DEBUG DIGEST", "FUNCTION LIST") == before, "the winner's data has changed")
    lines = [line["value"] for line in filed_as(split.loser, "not-carried")]
    held(all(encode(command) in lines for command in commands), f"not all are filed: {lines}")


@only_azimuth
@needs((7, 0))  # COMMAND lists subcommands only since Redis 7.0.
def every_write_command_has_a_rule_on_either_side(stage: Stage) -> None:
    elsewhere = stage.redis()
    with elsewhere.connect() as client:
        listed = write_commands(client)
        *_, dumped, library = run_all(client, "SET k v", ["FUNCTION", "LOAD", LIBRARY], "DUMP k", "FUNCTION DUMP")
    ours, theirs = samples_for(listed, "loser"), samples_for(listed, "winner")
    not_carried = [["FUNCTION", "FLUSH"], ["FUNCTION", "RESTORE", library], ["FUNCTION", "DELETE", "library"],
                   ["FUNCTION", "LOAD", LIBRARY], ["SWAPDB", "0", "1"], ["FLUSHDB"], ["FLUSHALL"]]
    missing = listed - {sample.name for sample in ours} - set(map(name_of, not_carried)) - ONLY_IN_A_REDIS_CLUSTER
    assert not missing, f"command_samples.py has no sample of {sorted(missing)}"
    with MergingCluster(stage) as cluster:
        merge_samples(cluster, ours, theirs, {"DUMPED": dumped, "ELSEWHERE": elsewhere.port})
        merge_nothing_of(cluster, not_carried)


# --- both sides write one key --------------------------------------------------------------------

class Case(NamedTuple):
    """The commands that each side of a split runs, in the notation of command_samples.py. After the merge, the test
    runs the commands in `read`. Their replies, joined by spaces, must equal `result`."""
    loser: str
    winner: str
    read: str
    result: str
    unknown: str = ""  # The keys that are logged as conflicts with the reason `unknown-command`.
    not_carried: str = ""  # The keys that are logged as conflicts with the reason `not-carried`.


ENTRIES = "XRANGE $stream - +; XPENDING $stream g"
OURS, THEIRS = "XADD $stream 7-1 n loser", "XADD $stream 6-1 n winner"
READ = "XREADGROUP GROUP g c COUNT 1 STREAMS $stream >"
RELEASE = "XNACK $stream g FAIL IDS 1 1-1"
BOTH = "6-1 n winner 7-1 n loser"


def on_either_side(command: str, result: str) -> list[Case]:
    return [Case(f"{OURS}; {command}", THEIRS, ENTRIES, result), Case(OURS, f"{THEIRS}; {command}", ENTRIES, result)]


STREAMS = [
    *on_either_side("XACKDEL $stream g IDS 1 1-1", f"2-1 n b 3-1 n c {BOTH} 1 2-1 2-1 c 1"),
    *on_either_side("XDELEX $stream IDS 1 1-1", f"2-1 n b 3-1 n c {BOTH} 2 1-1 2-1 c 2"),
    *on_either_side("XDELEX $stream IDS 1 1-1 DELREF", f"2-1 n b 3-1 n c {BOTH} 1 2-1 2-1 c 1"),
    *on_either_side(f"{READ}; XACKDEL $stream g ACKED IDS 1 3-1", f"1-1 n a 2-1 n b {BOTH} 2 1-1 2-1 c 2"),
    *on_either_side(f"{READ}; XACKDEL $stream g IDS 1 3-1", f"1-1 n a 2-1 n b {BOTH} 2 1-1 2-1 c 2"),
    Case(OURS, f"{THEIRS}; {RELEASE}", ENTRIES, f"1-1 n a 2-1 n b 3-1 n c {BOTH} 2 1-1 2-1 c 1"),
    Case(f"{OURS}; {RELEASE}", THEIRS, ENTRIES, f"1-1 n a 2-1 n b 3-1 n c {BOTH} 2 1-1 2-1 c 2", not_carried="$stream"),
    # In the next three cases, the command lists two entry ids but deletes only the first entry.
    Case(f"{OURS}; XACKDEL $stream g IDS 2 1-1 3-1", THEIRS, ENTRIES, f"2-1 n b 3-1 n c {BOTH} 1 2-1 2-1 c 1"),
    Case(f"{OURS}; XACKDEL $stream g IDS 2 1-1 7-1", THEIRS, ENTRIES, f"2-1 n b 3-1 n c {BOTH} 1 2-1 2-1 c 1"),
    Case(f"{OURS}; XACK $stream g 1-1; XDELEX $stream ACKED IDS 2 1-1 7-1", THEIRS, ENTRIES,
         f"2-1 n b 3-1 n c {BOTH} 1 2-1 2-1 c 1"),
    # In the next two cases, each side adds its own entry 6-1. The loser's deletion must not hit the winner's entry.
    Case("XADD $stream 6-1 n loser; XDELEX $stream IDS 1 6-1", THEIRS, "XRANGE $stream 4 +", "6-1 n winner"),
    Case("XADD $stream 6-1 n loser; XREADGROUP GROUP g c STREAMS $stream >; XACKDEL $stream g IDS 1 6-1",
         f"{THEIRS}; XREADGROUP GROUP g d STREAMS $stream >", "XRANGE $stream 4 +; XACK $stream g 6-1",
         "6-1 n winner 1"),
    # A repeated XADD with the same IDMP id adds no entry, but Redis still replicates it.
    Case("XADD $stream IDMP p i * n v; XADD $stream IDMP p i * n v", THEIRS, "XLEN $stream", "5"),
    Case(OURS, "XADD $stream IDMP p i * n v; XADD $stream IDMP p i * n v", "XLEN $stream", "5"),
]

FIELD = "HGET $hash a; HPEXPIRETIME $hash FIELDS 1 a"
PROLONG = f"HPEXPIREAT $hash {FAR} FIELDS 1 a"
EXPIRE = "HPEXPIRE $hash 1 FIELDS 1 a"
FIELDS = [
    # The merge treats the winner's HSETEX like an HSET, so the loser's TTL is dropped despite KEEPTTL.
    Case(PROLONG, "HSETEX $hash KEEPTTL FIELDS 1 a winner", FIELD, "winner -1"),
    Case(PROLONG, "HSET $hash a winner", FIELD, "winner -1"),
    Case(PROLONG, "HDEL $hash a", FIELD, "None -2"),
    Case(PROLONG, f"HPEXPIREAT $hash {FAR - 1} FIELDS 1 a", FIELD, f"1 {FAR - 1}"),
    Case("HSET $hash a loser", PROLONG, FIELD, f"loser {FAR}"),
    Case("HSETEX $hash EX 9000 FIELDS 1 a loser", PROLONG, FIELD, f"loser {FAR}"),
    Case("HSETEX $fading KEEPTTL FIELDS 1 a loser", "HPERSIST $fading FIELDS 1 a",
         "HGET $fading a; HPEXPIRETIME $fading FIELDS 1 a", "loser -1"),
    Case(EXPIRE, "HSET $hash a winner", FIELD, "winner -1"),
    Case(EXPIRE, PROLONG, FIELD, f"1 {FAR}"),
    Case(f"HDEL $hash b c; {EXPIRE}", PROLONG, FIELD, f"1 {FAR}"),  # Removing the last field also deletes the key.
    Case(EXPIRE, "HSET $hash b winner", "HMGET $hash a b", "None winner"),
]

# These cases run only on Redis. Once a field of the hash has a TTL, Valkey replicates the result of HINCRBY instead of
# the increment, so the two sides' increments cannot be added up.
COUNTERS = [
    Case(f"HINCRBY $hash a 10; {PROLONG}", "HINCRBY $hash a 100", FIELD, f"111 {FAR}"),
    Case("HINCRBY $hash a 10", f"{PROLONG}; HINCRBY $hash a 100", FIELD, f"111 {FAR}"),
    Case("HINCRBY $hash a 10; HEXPIRE $hash 9000 NX FIELDS 1 a", f"HINCRBY $hash a 100; {PROLONG}", FIELD,
         f"111 {FAR}"),
]

ADD_VECTOR = "VADD $vectors VALUES 2 1 1"
ELEMENTS = "VRANGE $vectors - + 9"
VECTORS_AND_ARRAYS = [
    Case(f"{ADD_VECTOR} loser", f"{ADD_VECTOR} winner", ELEMENTS, "a b winner"),
    Case("VREM $vectors a; VREM $vectors b", "VSETATTR $vectors a {}", ELEMENTS, "a b"),
    Case(f"{ADD_VECTOR} loser", f"PEXPIREAT $vectors {FAR}", f"{ELEMENTS}; PEXPIRETIME $vectors", f"a b loser {FAR}"),
    Case("HSET $hash a loser", f"{ADD_VECTOR} $hash", "HGET $hash a; VCARD $vectors", "loser 3"),
    Case("ARSET $array 0 loser", "ARSET $array 1 winner", "ARGETRANGE $array 0 2", "a winner c"),
]

TALLIES = "TALLY.GET $tally; TALLY.GET $new; GET $text"
MODULE = [
    Case("SET $text loser; TALLY.BUMP $tally $text", "", TALLIES, "1 0 loser", unknown="$tally"),
    Case("SET $text loser; TALLY.EACH 2 $tally $new $text", "", TALLIES, "1 0 loser", unknown="$tally $new"),
    Case("TALLY.BUMP $tally", "TALLY.BUMP $tally; TALLY.BUMP $tally", "TALLY.GET $tally", "3", unknown="$tally"),
    Case("DEL $tally; SET $text loser", "TALLY.BUMP $tally $text", TALLIES, "2 0 loser"),
    Case("DEL $tally; SET $new loser; SET $text loser", "TALLY.EACH 2 $tally $new $text", TALLIES, "2 1 loser"),
    Case("RENAME $tally $new", "", TALLIES, "0 1 hello"),
]


def text_of(reply: object) -> str:
    if isinstance(reply, list):
        return " ".join(map(text_of, reply))
    return reply.decode() if isinstance(reply, bytes) else str(reply)


def expired_fields(node: ClusterNode) -> int:
    return int(node.redis_info("expired_(?:subkeys|fields)") or 0)


def check_file(node: ClusterNode, cases: dict[Case, Keys]) -> None:
    for reason, field in (("unknown-command", "unknown"), ("not-carried", "not_carried")):
        expected = {key for case, keys in cases.items() for key in keys.expand(getattr(case, field)).split()}
        assert {line["key"] for line in filed_as(node, reason)} == expected, (reason, losers_of(node))


def check_restored_tallies(node: ClusterNode, client: Client) -> None:
    """Restores the module's keys from the conflict log, and checks that each has the loser's one increment."""
    restore(node, "--reason", "unknown-command")
    tallies = {line["key"]: client.cmd("TALLY.GET", line["key"]) for line in filed_as(node, "unknown-command")}
    assert tallies == {key: 1 if key.endswith("new") else 2 for key in tallies}, tallies


@only_azimuth
def streams_fields_vectors_and_a_modules_keys_follow_their_rules(stage: Stage) -> None:
    kinds = [(MODULE, (6, 0), (7, 2)), (FIELDS, (8, 0), (9, 0)), (COUNTERS, (7, 4), None),
             (STREAMS + VECTORS_AND_ARRAYS, (8, 8), None)]
    possible = [case for some, redis, valkey in kinds if server_has(redis, valkey) for case in some]
    cases = {case: Keys(f"case{number}", case) for number, case in enumerate(possible)}
    with MergingCluster(stage, redis=("--loadmodule", compile_module())) as cluster:
        with cluster.wait_whole().redis.connect() as client:
            for keys in cases.values():
                keys.create(client)
        split = Split(cluster)
        with split.losing_side() as client:
            for case, keys in cases.items():
                run_all(client, *keys.commands(case.loser))
            expiring = sum(EXPIRE in case.loser for case in cases)
            wait_until(lambda: expired_fields(split.loser) == expiring, what="the fields have expired")
        with winners_redis(split) as client:
            for case, keys in cases.items():
                run_all(client, *keys.commands(case.winner))
            split.heal()
            results = {case: text_of(client.pipeline(*keys.commands(case.read))) for case, keys in cases.items()}
            wrong = [f"{case}: {result}" for case, result in results.items() if result != case.result]
            held(not wrong, "\n".join(wrong))
            check_file(split.loser, cases)
            check_restored_tallies(split.loser, client)


if __name__ == "__main__":
    harness.run(__doc__)
