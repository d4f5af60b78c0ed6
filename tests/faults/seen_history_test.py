"""Tests `azimuth history` in follow mode and in front of a Redis Cluster, where a node records what it has seen."""

# load: 30 s, 10 % of a core
# checks: release
import json
import os
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from followed import NAME, Follower, Sentinel, ask, group, info, wait_in_sync  # noqa: E402
from harness import Stage, only_azimuth, wait_until  # noqa: E402
from node import get_page  # noqa: E402
from redis_cluster import SLOTS, RedisCluster  # noqa: E402
from sharded import Sharded  # noqa: E402

Record = dict[str, Any]


def records(port: int) -> list[Record]:
    found: list[Record] = json.loads(get_page(port, "/history")[1])["records"]
    return found


def wait_record(port: int, count: int, outcome: str) -> Record:
    """Waits until there are exactly `count` records, and returns the last, which has `outcome`."""

    def last() -> Record | None:
        found = records(port)
        return found[-1] if len(found) == count and found[-1]["outcome"] == outcome else None

    try:
        record: Record = wait_until(last, 50, f"record {count} is {outcome}")
    except harness.Late as late:
        raise AssertionError(records(port)) from late
    return record


def tool(stage: Stage, port: int, command: str) -> str:
    words = [stage.binary, command, f"127.0.0.1:{port}"]
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False).stdout


def wait_counted(port: int, server: Any, keys: int) -> None:
    """Waits until a poll has seen the server's keys."""

    def is_counted() -> bool:
        cards = json.loads(get_page(port, "/live/now")[1])["cards"]
        return any(each["id"] == server.endpoint and each.get("redis", {}).get("keys") == keys for each in cards)

    wait_until(is_counted, 50, "the keys are counted")


def check_started_empty(stage: Stage, port: int, record: Record) -> None:
    """Checks each place that shows the history, after a primary has started empty."""
    assert (record["kind"], record["went_back"]) == ("restart", "empty"), record
    assert "\nazimuth_started_empty 1\n" in get_page(port, "/metrics")[1]
    text = tool(stage, port, "history")
    assert record["outcome_text"] in text and "what this node has seen since" in text, text
    assert record["title"] in tool(stage, port, "status")
    assert json.loads(get_page(port, "/live/changes")[1])[0]["title"] == record["title"]


@only_azimuth
@harness.needs((7, 0))
def a_planned_move_and_a_restart_of_followed_servers(stage: Stage) -> None:
    a, b, c = group(stage, 3)
    node = Follower(stage, [a, b, c])
    node.wait_primary(a)
    port = node.admin_port()
    assert node.client().cmd("SET", "k", "v") == "OK" and records(port) == []
    assert ask(a, "FAILOVER", "TO", b.host, b.port) == "OK"
    record = wait_record(port, 1, "nothing_lost")
    assert (record["kind"], record["from"], record["to"]) == ("failover", a.endpoint, b.endpoint), record

    wait_counted(port, b, 1)
    for each in (a, c, b):
        each.kill()
    for name in os.listdir(b.dir):
        if name.endswith(".rdb"):
            os.remove(os.path.join(b.dir, name))
    b.restart()
    check_started_empty(stage, port, wait_record(port, 2, "unknown"))
    wait_until(lambda: len(node.events("primary_changed")) == 2, what="each record is logged once")


@only_azimuth
def sentinel_replaces_a_live_primary_and_a_dead_one(stage: Stage) -> None:
    a, b = group(stage, 2)
    sentinel = stage._keep(Sentinel())
    sentinel.watch(a, [sentinel], 60000).start()
    node = Follower(stage, sentinels=[sentinel])
    node.wait_primary(a)
    port = node.admin_port()
    sentinel.fail_over()
    node.wait_primary(b)
    assert ask(a, "SET", "lost", "x" * 1000) == "OK"
    wait_until(lambda: any(each["lacked_bytes"] > 1000 for each in records(port)), what="the lost write is seen")
    ask(a, "REPLICAOF", b.host, b.port)
    record = wait_record(port, 1, "unknown")
    assert record["pause_ms"] is None and ask(b, "GET", "lost") is None, record

    wait_in_sync(b, a)
    wait_until(lambda: b"%d" % b.port in ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME))
    b.kill()
    ask(sentinel, "SENTINEL", "SET", NAME, "down-after-milliseconds", 1000)
    record = wait_record(port, 2, "pending")
    assert record["to"] == a.endpoint and info(a)["role"] == "master" and record["pause_ms"], record
    b.restart()
    assert "has restarted" in wait_record(port, 2, "unknown")["outcome_text"]


@only_azimuth
def a_redis_cluster_moves_a_slot_fails_over_and_restarts(stage: Stage) -> None:
    cluster = RedisCluster.of(stage, replicas=1)
    site = Sharded(stage, cluster)
    port = site.front.admin_port
    assert site.connect().pipeline(*(["SET", key, "v"] for key in site.keys)) == ["OK"] * 3
    wait_counted(port, cluster.primaries[0], 1)
    cluster.move(SLOTS - 2, 1).finish()
    former = cluster.fail_over(0)
    record = wait_record(port, 1, "nothing_lost")
    assert (record["from"], record["to"]) == (former.endpoint, cluster.primaries[0].endpoint), record
    assert record["slots"] == "0-5461", record

    cluster.primaries[1].kill()
    wait_until(lambda: site.status()["shards"]["troubles"], what="the primary is missed")
    former = cluster.fail_over(1, "takeover")
    record = wait_record(port, 2, "pending")
    assert record["cause"] == f"{former.endpoint} stopped answering this node", record
    cluster.revive()
    assert "has restarted" in wait_record(port, 2, "unknown")["outcome_text"]

    # The snapshot on disk is from the replica's first copy, and has no keys.
    wait_counted(port, cluster.primaries[2], 1)
    cluster.primaries[2].kill()
    cluster.revive()
    check_started_empty(stage, port, wait_record(port, 3, "unknown"))
    wait_until(lambda: site.front.log().count(b"event=primary_changed") == 3, what="each record is logged once")


if __name__ == "__main__":
    harness.run(__doc__)
