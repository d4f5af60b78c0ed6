"""Follows examples/manual/incident.md on a real cluster, and interrupts `azimuth conflicts --apply` (I10)."""
# load: 55 s, 20 % of a core
# checks: release
import base64
import json
import pathlib
import re

from splits import MergingCluster, Split, ask, at_redis, restore, wait_settled

import harness
import resp
from cluster import Cluster, ClusterNode
from conflicts import begin, output_of, wait_open
from harness import Stage, only_azimuth, wait_until

PAGE = pathlib.Path(__file__).resolve().parents[2] / "examples/manual/incident.md"


@only_azimuth
def the_page_leads_from_the_alert_to_the_restored_writes(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        ask(cluster.wait_whole(), "SET revenue 100")
        split = Split(cluster).write(
            loser=["MULTI", "SET order:7 book", "INCRBY revenue 30", "SADD paid 7", "EXEC",
                   "MSET seat:12 ann ticket:ann 12"],
            winner=["SADD paid 8", "INCRBY revenue 5", "SET seat:12 bob"])
        merge = split.heal()
        assert (merge["missing"], merge["replaced"]) == (5, 0), merge
        nodes = {"a": split.loser, "b": wait_settled(cluster)}
        wait_open(cluster, split.loser, 5)
        for command in ("status", "doctor"):
            assert "5 writes that the data may lack" in output_of(nodes["b"], command)
        wait_until(lambda: json.loads(nodes["b"].get("/live/now")[1])["tone"] != "good", what="the page warns")
        logged = output_of(split.loser, "conflicts --json")

        page = re.sub(r"\ba(?= holds|;|\n)", split.loser.id, PAGE.read_text())
        steps = re.findall(r"^([ab])\$ sudo azimuth (.*)\n((?:(?![ab]\$|```).*\n)*)", page, re.M)
        assert len(steps) == 6, steps
        for machine, command, shown in steps:
            printed = output_of(nodes[machine], command, int("hold back" in shown))
            assert re.fullmatch(".*".join(map(re.escape, shown.split("..."))), printed), printed

        wait_open(cluster, split.loser, 0)
        assert ask(nodes["b"], "MGET order:7 revenue seat:12 ticket:ann", "SCARD paid", "KEYS azimuth:m*") == [
            [b"book", b"135", b"bob", None], 2, []]
        assert output_of(split.loser, "conflicts --json") == logged


def restart_with_log(node: ClusterNode, *lines: dict[str, object]) -> None:
    """Gives the node a conflict log in the format of earlier releases. By default, a line adds 1 to its key."""
    usual = {"time": "2026-01-31T00:00:00Z", "merge": "m", "side": "loser", "database": 0, "type": "string",
             "field": "", "value": "MQ==", "increment": "1", "reason": "unmerged"}
    node.kill()
    pathlib.Path(node.data_dir, "losers.jsonl").write_text(
        "".join(json.dumps({**usual, "offset": offset, **line}) + "\n" for offset, line in enumerate(lines)))
    node.start()


@only_azimuth
def no_write_is_applied_twice(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        holder = next(node for node in cluster.members() if node is not primary)
        ask(primary, f"MSET full {2**63 - 1} old 2")
        pathlib.Path(holder.data_dir, "merge-other.rdb").touch()
        restart_with_log(holder, {"key": "n"}, {"key": "far", "database": 3}, {"key": "old", "increment": ""},
                         {"key": "half", "unit": 1}, {"key": "full", "unit": 1}, {"key": "x", "database": 99})
        primary = cluster.wait_whole()
        wait_open(cluster, holder, 6, 1)

        # Without WAIT, the run ends as a killed one would: Redis has the write, and the node has no record of it.
        at_redis(primary, "ACL SETUSER hasty on nopass ~* +@all -wait")
        assert "Run the command again" in output_of(holder, "conflicts --apply --key n --user hasty", 1)
        assert ask(primary, "GET n") == [b"1"]
        cluster.wait_primary(but=Split(cluster).loser)
        primary.start()
        wait_settled(cluster)
        with begin(holder, "conflicts --apply") as first, begin(holder, "conflicts --apply") as second:
            ends = sorted(each.communicate(timeout=120)[0].splitlines()[-1] for each in (first, second))
        assert ends == [f"applied {count} writes of {holder.id}; held back 4" for count in (0, 2)], ends
        assert ask(holder, "MGET n half old x", "SELECT 3", "GET far")[::2] == [[b"1", b"1", b"2", None], b"1"]

        output_of(holder, "conflicts --apply --overwrite", 1)
        assert ask(holder, "MGET n half old") == [[b"1", b"1", b"1"]]
        output_of(holder, "conflicts --dismiss --merge m")
        wait_open(cluster, holder, 0, 1)
        assert "merge-other.rdb" in output_of(holder, "conflicts --open")
        output_of(holder, "conflicts --dismiss")
        wait_open(cluster, holder, 0)


def actions(node: ClusterNode, options: str, code: int = 0) -> list[str]:
    """Returns what a dry run would do with each line."""
    lines = output_of(node, f"conflicts --apply --dry-run --json {options}", code).splitlines()[:-1]
    return [json.loads(line)["action"] for line in lines]


def check_leaving_out(cluster: Cluster, holder: ClusterNode, primary: ClusterNode) -> None:
    """Checks the merge "keep". Its transaction increments n, sets `old`, and writes two fields, of which one exists."""
    read = "MGET n old", "HMGET hash old new", "HGET hash count"
    before = at_redis(primary, *read)
    assert actions(holder, "--merge keep", 1) == ["hold-back"] * 4
    assert actions(holder, "--merge keep --overwrite") == ["write", "replace", "replace", "write"]
    assert actions(holder, "--merge keep --keep-existing") == ["write", "leave-out", "leave-out", "write"]
    assert at_redis(primary, *read) == before and not pathlib.Path(holder.data_dir, "losers.settled").exists()
    assert "--" not in output_of(holder, "conflicts --apply --merge keep", 1)

    at_redis(primary, "ACL SETUSER hasty on nopass ~* +@all -wait")
    keeping = "conflicts --apply --merge keep --keep-existing"
    assert "Run the command again" in output_of(holder, keeping + " --user hasty", 1)
    assert actions(holder, "--merge keep --keep-existing") == ["close"] + ["leave-out"] * 3
    for applied in ("1 write", "0 writes"):
        said = output_of(holder, keeping)
        assert "key=old: the present value stays" in said and "key=hash, in part" in said, said
        assert said.endswith(f"applied {applied} of {holder.id}; left out 2\n"), said
    assert at_redis(primary, *read) == [[b"1", b"2"], [b"2", None], b"1"]
    wait_open(cluster, holder, 10)
    assert "applied 1 write" in output_of(holder, "conflicts --apply --merge keep --overwrite")
    assert at_redis(primary, *read, "KEYS azimuth:m*") == [[b"1", b"1"], [b"2", None], b"1", []]


@only_azimuth
def trying_tears_nothing_and_repeats_nothing(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        holder = next(node for node in cluster.members() if node is not primary)
        ask(primary, "MSET old 2 ann 100", "HSET hash old 2")
        keep = {"merge": "keep", "unit": 1}
        field = {**keep, "key": "hash", "type": "hash", "offset": 2}
        compared = {"merge": "compared", "reason": "unverified", "increment": "", "offset": 9}
        acking = {"merge": "ack", "unit": 1, "increment": ""}
        ack = base64.b64encode(resp.encode("XACK s group 1-1".split())).decode()
        restart_with_log(holder, {**keep, "key": "n"}, {**keep, "key": "old", "increment": ""},
                         {**field, "field": "old", "increment": ""}, {**field, "field": "count"},
                         {**compared, "key": "bob"}, {**compared, "key": "ann"},
                         {"merge": "twice", "key": "k", "unit": 1, "increment": ""},
                         {"merge": "twice", "key": "k", "unit": 2, "increment": ""},
                         {**acking, "key": "done"}, {**acking, "key": "s", "type": "stream", "value": ack},
                         {"key": "piped"}, {"key": "printed", "formerly": "unverified"})
        primary = cluster.wait_whole()
        wait_open(cluster, holder, 11)
        check_leaving_out(cluster, holder, primary)

        # The second transaction meets the value of the first.
        assert actions(holder, "--merge twice", 1) == ["write", "hold-back"]
        assert f"1 write of {holder.id}; held back 1" in output_of(holder, "conflicts --apply --merge twice", 1)

        assert actions(holder, "--merge ack", 1) == ["hold-back"] * 2
        assert actions(holder, "--merge ack --overwrite") == ["write", "leave-out"]

        # Release 0.6.0 logged the halves of a transfer without a unit.
        for options in ("", "--reason unverified"):
            assert "--" not in output_of(holder, f"conflicts --apply --merge compared {options}", 1)
        assert at_redis(primary, "MGET ann bob") == [[b"100", None]]

        restore(holder, "--key", "piped")
        assert "printed" in output_of(holder, "conflicts --restore --merge m --reason unverified")
        for options in ("", "--keep-existing", "--overwrite"):
            assert "held back 2" in output_of(holder, f"conflicts --apply --merge m {options}", 1)
        assert "applied 1 write" in output_of(holder, "conflicts --apply --key printed --ignore-restore")
        assert at_redis(primary, "MGET piped printed") == [[b"1", b"1"]]


def inherit(cluster: Cluster) -> tuple[ClusterNode, ClusterNode]:
    """Lets only one replica get the primary's last write, and elects the other. Returns the former primary, which is
    down, and the replica that has inherited the write."""
    cluster.wait_whole()
    wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
    ahead = cluster.add("r1", voter=False).start()
    primary = cluster.wait_whole()
    behind = next(node for node in cluster.members() if node not in (primary, ahead))
    ask(primary, "INCR n")
    wait_until(lambda: at_redis(behind, "GET n") == [b"1"], 60, "replicated")
    behind.kill()
    at_redis(primary, "INCRBY n 10")
    Split(cluster, primary)
    ahead.kill()
    behind.start()

    def is_elected() -> bool:
        with begin(behind, f"elect --force {behind.id}") as process:
            process.communicate(timeout=60)
        return bool(behind.status()["role"] == "primary")
    wait_until(is_elected, 60, "elected")
    wait_open(cluster, ahead.start(), 1)
    # The write may be counted before its merge has ended. Until then, the command refuses for that reason.
    wait_until(lambda: "--reason inherited" in output_of(ahead, "conflicts --apply", 1), 60, "it is held back")
    return primary, ahead


@only_azimuth
def inherited_writes_are_open_until_their_primary_merges_them(stage: Stage) -> None:
    with MergingCluster(stage, members=2, witnesses=1) as cluster:
        primary, ahead = inherit(cluster)
        primary.start()
        wait_open(cluster, ahead, 0)
        wait_settled(cluster)
        assert "applied 0 writes" in output_of(ahead, "conflicts --apply --reason inherited")
        assert ask(ahead, "GET n") == [b"11"]


@only_azimuth
def an_inherited_write_that_its_primary_sets_aside_is_open_only_there(stage: Stage) -> None:
    with Cluster(stage, members=2, witnesses=1) as cluster:
        primary, ahead = inherit(cluster)
        wait_open(cluster, primary.start(), 1)
        wait_settled(cluster)
        assert "applied 0 writes" in output_of(ahead, "conflicts --apply --reason inherited")
        assert ask(ahead, "GET n") == [b"1"]
        assert "applied 1 write" in output_of(primary, "conflicts --apply")
        assert ask(ahead, "GET n") == [b"11"]


if __name__ == "__main__":
    harness.run(__doc__)
