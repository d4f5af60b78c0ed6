"""Tests network links with high latency and packet loss, using default settings. Clients may be slower, but must stay
connected and read nothing stale (I4 in session/invariants.md)."""
# load: 170 s, 20 % of a core
# checks: release --seconds 10
# full: release --seconds 120
import argparse
import concurrent.futures
import itertools
import os
import re
import threading
from collections.abc import Callable

import regions
from harness import Stage, only_azimuth, wait_until
from load import ask_anew
from netns import PlacedNode
from regions import Regions
from resp import Client

PATIENCE_S = 90


def round_trip_ms(node: PlacedNode, to: str) -> int:
    return next((each["round_trip_ms"] or 0 for each in node.status()["members"] if each["id"] == to), 0)


def dead_at(node: PlacedNode) -> set[str]:
    """Returns the nodes that `node` has ever declared dead."""
    return set(re.findall(r"event=node_dead node=(\w+)", node.log()))


def write_and_read(client: Client, key: str, turn: int) -> None:
    assert client.cmd("INCR", key) == turn
    assert int(client.cmd("GET", key)) == turn, "a stale read"


def transact(client: Client, key: str, turn: int) -> None:
    replies = client.pipeline(["MULTI"], ["INCR", key], ["EXEC"])
    assert replies[-1] == [turn], replies


def read_onward() -> Callable[[Client, str, int], None]:
    latest = 0

    def read(client: Client, _key: str, _turn: int) -> None:
        nonlocal latest
        seen = int(client.cmd("GET", "clock") or 0)
        assert seen >= latest, "a read went back in time"
        latest = seen
    return read


def replicate(client: Client, _key: str, turn: int) -> None:
    """Writes random bytes, so that even compressed replication sends enough packets for some to be lost."""
    assert client.pipeline(["INCR", "clock"], ["SET", "bulk", os.urandom(1000)]) == [turn, "OK"]


def under_load(cluster: Regions, seconds: float, begin: Callable[[], None]) -> None:
    """Starts clients, calls `begin()` to degrade the network, and lets the clients run for `seconds`. Checks that no
    client is disconnected and that no election takes place."""
    epoch = cluster["eu1"].status()["epoch"]
    far = [cluster["ap1"], cluster["ap1s"]]
    jobs = [(node, step) for node in far for step in (write_and_read, transact, read_onward())]
    jobs.append((cluster["eu1"], replicate))
    turns, over = [0] * len(jobs), threading.Event()

    def play(index: int, client: Client) -> None:
        with client:
            while not over.wait(0.05):
                jobs[index][1](client, f"key{index}", turns[index] + 1)
                turns[index] += 1

    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as threads:
        players = [threads.submit(play, index, node.client(timeout=PATIENCE_S)) for index, (node, _) in enumerate(jobs)]
        try:
            wait_until(lambda: all(turns) or any(each.done() for each in players), 60, "every client is answered")
            begin()
            concurrent.futures.wait(players, seconds, concurrent.futures.FIRST_EXCEPTION)
        finally:
            over.set()
        for each in players:
            each.result()
    assert [node.status()["epoch"] for node in cluster.nodes] == [epoch] * len(cluster.nodes), "an election"
    print(f"     turns of each client: {turns}")


def two_regions(stage: Stage) -> Regions:
    return Regions(stage, voters=["eu1", "eu2", "eu3"], readers=["ap1"], sidecars=["ap1s"], congestion="reno")


@only_azimuth
def a_reader_and_a_sidecar_join_write_and_read_at_600_ms(stage: Stage) -> None:
    with Regions(stage, voters=["eu1", "eu2"], readers=["ap1"], sidecars=["ap1s"], start=False) as cluster:
        cluster.shape("ap", round_trip_ms=600)
        cluster.up()
        for name in ("ap1", "ap1s"):
            node = cluster[name]
            cluster.write(node, name, "far", seconds=60)
            wait_until(lambda: ask_anew(node, "GET", name) == b"far", 60, f"another session at {name} reads it")
            wait_until(lambda: round_trip_ms(node, "eu1") >= 590, what=f"{name} has measured the line")
        assert 'azimuth_member_round_trip_seconds{member="eu1"' in cluster["ap1"].get("/metrics")[1]


@only_azimuth
def five_percent_loss_disconnects_nobody(stage: Stage) -> None:
    for round_trip in stage.options.round_trip:
        with two_regions(stage) as cluster:
            cluster.shape("ap", round_trip)
            under_load(cluster, stage.options.seconds, lambda: cluster.shape("ap", round_trip, loss=0.05))


@only_azimuth
def a_round_trip_that_jumps_breaks_nothing(stage: Stage) -> None:
    with two_regions(stage) as cluster:
        cluster.shape("ap", round_trip_ms=80)
        under_load(cluster, 15, lambda: cluster.shape("ap", round_trip_ms=400))
        wait_until(lambda: round_trip_ms(cluster["ap1"], "eu1") > 350, 60, "the new round trip is measured")


@only_azimuth
def jitter_that_reorders_breaks_nothing(stage: Stage) -> None:
    with two_regions(stage) as cluster:
        under_load(cluster, 20, lambda: cluster.shape("ap", round_trip_ms=250, jitter_ms=100))


@only_azimuth
def a_line_that_is_slow_or_thin_one_way_breaks_nothing(stage: Stage) -> None:
    with two_regions(stage) as cluster:
        for source, target in ("eu", "ap"), ("ap", "eu"):
            for delay_ms, mbit in (500, 0.0), (40, 0.25):
                cluster.shape("ap", round_trip_ms=80)
                under_load(cluster, 15, lambda: cluster.shape_way(source, target, delay_ms, mbit=mbit))
                with cluster["eu1"].client() as client:
                    assert client.cmd("FLUSHALL") == "OK"
                cluster.wait_same_data()


@only_azimuth
def after_a_cut_longer_than_the_backlog_the_reader_takes_a_copy(stage: Stage) -> None:
    text = "backlog_bytes_min = 1048576\nbacklog_bytes_max = 1048576\n"
    with Regions(stage, voters=["eu1", "eu2", "eu3"], readers=["ap1"], sidecars=["ap1s"], text=text,
                 listen='consistency = "eventual"') as cluster:
        primary, reader = cluster["eu1"], cluster["ap1"]
        epoch = primary.status()["epoch"]
        cluster.write(primary, "clock", 0)
        cluster.wait_same_data()
        cluster.shape("ap", round_trip_ms=250)
        copies = sum(cluster.full_syncs().values())
        with primary.client() as writer, reader.client(timeout=PATIENCE_S) as member, \
                cluster["ap1s"].client(timeout=PATIENCE_S) as sidecar:
            turns = itertools.count(1)

            def all_are_served() -> bool:
                turn = next(turns)
                replicate(writer, "", turn)
                return all(0 <= int(each.cmd("GET", "clock")) <= turn for each in (member, sidecar))

            def serve_until(condition: Callable[[], object], what: str) -> None:
                def served() -> object:
                    assert all_are_served()
                    return condition()
                wait_until(served, 120, what)

            serve_until(lambda: round_trip_ms(reader, "eu1") > 200, "the line is measured")
            cluster.cut_off("ap")
            serve_until(lambda: dead_at(primary) >= {"ap1"} and dead_at(reader) >= {"eu1", "eu2", "eu3"}, "a cut")
            serve_until(lambda: primary.redis_info("connected_slaves") == "3", "the primary feeds voters and tap alone")
            for index in range(80):
                assert writer.cmd("SET", index, os.urandom(50_000)) == "OK"
            cluster.shape("ap", round_trip_ms=250, mbit=10)
            serve_until(lambda: sum(cluster.full_syncs().values()) > copies, "a copy begins")
            serve_until(lambda: reader.redis_info("master_link_status") == "up", "the copy is loaded")
        cluster.wait_same_data()
        assert sum(cluster.full_syncs().values()) == copies + 1
        assert "ap1" not in dead_at(cluster["ap1s"])
        assert all(dead_at(node) <= {"ap1", "ap1s"} for node in cluster.nodes if node.voter)
        assert [node.status()["epoch"] for node in cluster.nodes] == [epoch] * len(cluster.nodes), "an election"


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=20, help="how long the line loses packets")
    parser.add_argument("--round-trip", type=float, nargs="+", default=[250, 600], help="of that line, in milliseconds")


if __name__ == "__main__":
    regions.run(__doc__, options)
