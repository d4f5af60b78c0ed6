#!/usr/bin/python3
"""Tests a zone that is impaired but not dead. The faults are network delay, packet loss, dropped large packets, low
bandwidth and slow disks."""
# load: 165 s, 15 % of a core
# checks: release
import functools
import os
import re
import subprocess
import time
from collections.abc import Callable
from typing import Any

import regions
from harness import Stage, in_time, only_azimuth, wait_until
from load import Loops, Repeater
from netns import PlacedNode
from node import hang_up
from resp import Client
from sick_zone import MEMBERS, Zones, doctor
from splits import open_values
from writers import Writers

PATIENCE_S = 90
PAUSE_S = 0.05  # The pause between two requests of a client.
DNS_PORT = 5353
ONLY_REPORT = "avoid_impaired = false"


def eventually(condition: Callable[[], Any], what: str) -> Any:
    """Like wait_until(), but polls less often to save CPU time. Use it for conditions that take seconds to become
    true."""
    def ask() -> Any:
        value = condition()
        if not value:
            time.sleep(0.2)
        return value
    return wait_until(ask, PATIENCE_S, what)


def paced_writers(stage: Stage, *nodes: PlacedNode) -> Writers:
    """Starts two slow writers and returns them: one with `async` durability at the first of `nodes`, and one with
    `quorum` at the last."""
    writers = Writers(stage, nodes, count=2)
    for writer in writers.clients:
        writer.pause = PAUSE_S
    writers.progress(5)
    return writers


def bulk_writer(node: PlacedNode, value_bytes: int) -> Loops:
    """Returns a writer of random values, which keep their size on a compressed link."""
    return Loops([Repeater("bulk writer", lambda: node.client(timeout=PATIENCE_S),
                           lambda client: client.cmd("SET", "bulk", os.urandom(value_bytes)) == "OK",
                           PAUSE_S, reconnects=True)])


def impaired(node: PlacedNode) -> dict[str, Any]:
    """Returns the members that `node` reports as impaired, as a dict from the member's id to the details in /status."""
    return {each["id"]: each["impaired"] for each in node.status()["members"] if each.get("impaired")}


def lag_bytes(primary: PlacedNode, replica: PlacedNode) -> int:
    return int(primary.redis_info("master_repl_offset")) - int(replica.redis_info("master_repl_offset"))


def named_by_doctor(node: PlacedNode, finding: str) -> set[str]:
    return {each["subject"] for each in doctor(node) if each["name"] == finding}


def named_by_metric(node: PlacedNode) -> set[str]:
    gauges = re.findall(r'^azimuth_member_impaired\{member="(\w+)".* (\S+)$', node.get("/metrics")[1], re.M)
    return {member for member, value in gauges if float(value)}


def named_by_dns(node: PlacedNode) -> set[str]:
    with node.place.net.inside():
        dig = subprocess.run(["dig", "-r", "@127.0.0.1", "-p", str(DNS_PORT), "+short", "+time=20", "redis.test"],
                             capture_output=True, text=True, timeout=PATIENCE_S)
    return {each.id for each in node.cluster.nodes if each.place.address in dig.stdout.split()}


def wait_lines_measured(cluster: Zones) -> None:
    """Waits until the nodes have probed the healthy links. A link that is slow from the start would be taken as
    normal."""
    def datagrams(node: PlacedNode) -> int:
        return node.status()["cluster"]["datagrams"]["received"]
    # 80 more datagrams are enough for several probes of each link.
    goals = {node: datagrams(node) + 80 for node in cluster.nodes}
    eventually(lambda: all(datagrams(node) >= goal for node, goal in goals.items()), "the nodes probe each other")


def start_with_dns(cluster: Zones) -> None:
    for node in cluster.nodes:  # Azimuth's DNS answers leave out loopback listeners, so add another listener.
        node.more_text = (f'[[listen]]\naddress = "{node.place.address}:6380"\n'
                          f'[dns]\naddress = "127.0.0.1:{DNS_PORT}"\nname = "redis.test"\n')
    cluster.start()
    wait_lines_measured(cluster)
    eventually(lambda: named_by_dns(cluster["eu2"]) == set(MEMBERS), "DNS names all members")


def wait_reported(node: PlacedNode, member: str) -> Any:
    """Waits until the node's /status, its metrics and `azimuth doctor` all report `member` as the only impaired member.
    Returns that member's entry in /status."""
    eventually(lambda: set(impaired(node)) == {member}, f"/status names {member}")
    eventually(lambda: named_by_metric(node) == {member}, f"the metric names {member}")
    eventually(lambda: named_by_doctor(node, "member_impaired") == {member}, f"doctor names {member}")
    return impaired(node)[member]


def wait_successor(cluster: Zones, old: PlacedNode) -> PlacedNode:
    def successor() -> PlacedNode | None:
        agreed = cluster.agreed([node for node in cluster.nodes if node is not old])
        return cluster[agreed[1]] if agreed and agreed[1] != old.id else None
    return eventually(successor, f"a successor of {old.id}")


def check_still_leads(cluster: Zones, primary: PlacedNode, epoch: int) -> None:
    cluster.check_lease()
    status = primary.status()
    in_time((status["primary"], status["epoch"]) == (primary.id, epoch), f"an election:\n{primary.log()[-3000:]}")


def finish(writers: Loops) -> None:
    writers.progress(10, PATIENCE_S)
    writers.stop()


def slow_all_disks(cluster: Zones) -> None:
    for disk in cluster.disks.values():
        disk.set_sync_ms(500)


@only_azimuth
def i17_the_primary_leaves_a_slow_zone_and_loses_no_write(stage: Stage) -> None:
    with Zones(stage, start=False) as cluster:
        start_with_dns(cluster)
        sick, healthy, _ = cluster.nodes
        # The `async` writer is in the slow zone, so its writes are acknowledged long before a replica has them. The
        # switchover must still lose none of them.
        with paced_writers(stage, sick, healthy) as writers:
            cluster.shape(sick.id, round_trip_ms=200)
            successor = wait_successor(cluster, sick)
            finish(writers)
            cluster.check_lease()
            writers.audit(successor.redis)
        verdict = wait_reported(healthy, sick.id)
        assert verdict["avoided"] and verdict["cause"] == "late" and sick.id in verdict["evidence"], verdict
        assert sick.events("primary_impaired"), sick.log()
        eventually(lambda: named_by_dns(healthy) == {"eu2", "eu3"}, "DNS leaves the slow zone out")


@only_azimuth
def without_avoid_impaired_a_slow_zone_is_only_reported(stage: Stage) -> None:
    with Zones(stage, start=False, text=ONLY_REPORT) as cluster:
        start_with_dns(cluster)
        sick, healthy, _ = cluster.nodes
        epoch = sick.status()["epoch"]
        with bulk_writer(healthy, 100) as writer:
            cluster.shape(sick.id, round_trip_ms=200)
            assert not wait_reported(healthy, sick.id)["avoided"]
            # Leave time for a switchover, which must not happen. Twenty writes take more round trips than a switchover
            # would.
            writer.progress(20, PATIENCE_S)
            writer.stop()
        check_still_leads(cluster, sick, epoch)
        eventually(lambda: named_by_dns(healthy) == set(MEMBERS), "DNS names all members")

        cluster.text = ""
        for node in cluster.nodes:
            node.write()
            hang_up(node.process, lambda: node.events("reloaded"), f"{node.id} has reloaded")
        wait_successor(cluster, sick)
        eventually(lambda: named_by_dns(healthy) == {"eu2", "eu3"}, "DNS leaves the slow zone out")


@only_azimuth
def a_sentinel_port_sends_its_clients_out_of_a_slow_zone(stage: Stage) -> None:
    with Zones(stage, start=False) as cluster:
        for node in cluster.nodes:
            node.more_text = (f'[[listen]]\naddress = "{node.place.address}:6380"\n'
                              f'[[listen]]\naddress = "{node.place.address}:26380"\nprotocol = "sentinel"\n'
                              '[sentinel]\nname = "main"\nnames_itself = true\n')
        cluster.start()
        wait_lines_measured(cluster)
        _, healthy, sick = cluster.nodes
        with healthy.place.net.inside():
            asker, subscriber = (Client((sick.place.address, 26380), timeout=PATIENCE_S) for _ in range(2))

        def master() -> str:
            return asker.cmd("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")[0].decode()
        with asker, subscriber:
            assert master() == sick.place.address
            subscriber.cmd("SUBSCRIBE", "+switch-master")
            cluster.shape(sick.id, round_trip_ms=200)
            assert subscriber.read()[2].decode() == f"main {sick.place.address} 6380 {healthy.place.address} 6380"
            assert master() == healthy.place.address


@only_azimuth
def the_primary_leaves_a_zone_whose_large_packets_vanish(stage: Stage) -> None:
    with Zones(stage) as cluster:
        sick, healthy, _ = cluster.nodes
        with bulk_writer(healthy, 3000) as writer:
            wait_lines_measured(cluster)
            cluster.shape(sick.id, packet_bytes_max=1400)
            # This value needs large packets, which the link now drops. Replication therefore gets stuck, and the value
            # exists only at the old primary.
            stranded = os.urandom(3000)
            cluster.write(sick, "stranded", stranded)
            wait_successor(cluster, sick)
            finish(writer)
        eventually(lambda: "large" in impaired(healthy).get(sick.id, {}).get("cause", ""), "/status names the cause")
        cluster.shape(sick.id)
        eventually(lambda: open_values(sick).get("stranded") == stranded, "the old primary's write is set aside")


@only_azimuth
def a_lossy_replica_delays_no_write_and_moves_nothing(stage: Stage) -> None:
    with Zones(stage) as cluster:
        primary, healthy, sick = cluster.nodes
        epoch = primary.status()["epoch"]

        def delays() -> Any:
            return healthy.status()["counters"]["writes_delayed"]
        with bulk_writer(healthy, 50_000) as writer:
            cluster.shape(sick.id, loss=0.2)
            eventually(lambda: lag_bytes(primary, sick) > 5 << 20, "a lag above back_pressure.start_bytes")
            eventually(lambda: sick.id in impaired(primary), "the replica is impaired")
            # Leave time for the writer's node to learn that the primary no longer slows writes for the impaired
            # replica.
            writer.progress(20, PATIENCE_S)
            before = delays()
            writer.progress(100, PATIENCE_S)
            writer.stop()
        # A stall of the test machine can make the healthy replica lag too, and azimuth is then right to delay writes.
        # So use in_time(), which reports a failure as a possible stall.
        in_time(delays()["count"] == before["count"], f"writes were delayed: {before}, then {delays()}")
        check_still_leads(cluster, primary, epoch)


@only_azimuth
def readers_that_fill_the_line_move_nothing(stage: Stage) -> None:
    with Zones(stage) as cluster:
        primary, *others = cluster.nodes
        epoch, page = primary.status()["epoch"], os.urandom(200_000)
        cluster.write(primary, "page", page)
        wait_lines_measured(cluster)
        for node in others:
            cluster.shape_way(primary.id, node.id, mbit=10)

        def fetch(client: Client) -> bool:  # A script runs at the primary, wherever that is.
            return bool(client.cmd("EVAL", "return redis.call('GET', KEYS[1])", 1, "page") == page)
        with Loops(Repeater(f"a reader at {node.id}", functools.partial(node.client, timeout=PATIENCE_S), fetch)
                   for node in others * 2) as readers:
            readers.progress(60, PATIENCE_S)  # That takes the line 20 s, and a verdict takes less than 10.
            readers.stop()
        check_still_leads(cluster, primary, epoch)


@only_azimuth
def a_switchover_leaves_a_thin_line(stage: Stage) -> None:
    # Turn `avoid_impaired` off. Otherwise azimuth would move the primary by itself before the test asks for the
    # switchover.
    with Zones(stage, text=ONLY_REPORT) as cluster:
        thin, *others = cluster.nodes
        with paced_writers(stage, thin) as writers, bulk_writer(thin, 60_000) as bulk:
            cluster.shape(thin.id, mbit=4)
            eventually(lambda: min(lag_bytes(thin, each) for each in others) > 3 << 19,
                       "both replicas lag by more than a switchover copies while it holds the writes")
            with thin.client(timeout=PATIENCE_S) as operator:
                reply = operator.cmd("AZIMUTH", "SWITCHOVER")
            in_time(reply == "OK", reply)
            successor = wait_successor(cluster, thin)
            bulk.stop()
            finish(writers)
            cluster.check_lease()
            writers.audit(successor.redis)
        assert thin.events("successor_catches_up"), thin.log()


@only_azimuth
def a_switchover_finishes_on_slow_disks_and_doctor_names_them(stage: Stage) -> None:
    with Zones(stage) as cluster, paced_writers(stage, cluster["eu3"]) as writers:
        old = cluster["eu1"]
        slow_all_disks(cluster)
        with old.client(timeout=PATIENCE_S) as operator:
            reply = operator.cmd("AZIMUTH", "SWITCHOVER")
        in_time(reply == "OK", reply)
        successor = wait_successor(cluster, old)
        finish(writers)
        writers.audit(successor.redis)
        eventually(lambda: successor.id in named_by_doctor(successor, "disk_slow"), "doctor names the disk")


@only_azimuth
def a_failover_finishes_on_slow_disks(stage: Stage) -> None:
    with Zones(stage) as cluster, paced_writers(stage, cluster["eu3"]) as writers:
        old = cluster["eu1"]
        slow_all_disks(cluster)
        old.kill(redis=True)
        killed = time.monotonic()
        successor = wait_successor(cluster, old)
        finish(writers)
        writers.audit(successor.redis, forgiven=[(0, killed + 1)])  # a failover may lose `async` writes


@only_azimuth
def slow_saves_cost_the_leader_no_lease(stage: Stage) -> None:
    with Zones(stage) as cluster, paced_writers(stage, cluster["eu2"]) as writers:
        leader, _, absent = cluster.nodes
        epoch, disk = leader.status()["epoch"], cluster.disks[leader.id]
        slow_all_disks(cluster)
        changes = {"a new user": lambda: cluster.set_user("reader", "on >password ~* +get"),
                   "a replica's absence": lambda: absent.kill(redis=True)}
        for what, change in changes.items():
            before = disk.syncs()
            change()
            eventually(lambda: disk.syncs() > before, f"the leader saves {what}")
            # Keep writing for several lease periods. During that time the other voters also save the change to their
            # slow disks.
            writers.progress(60, PATIENCE_S)
            check_still_leads(cluster, leader, epoch)
        writers.stop()
        writers.audit(leader.redis)


@only_azimuth
def a_hanging_save_moves_the_primary(stage: Stage) -> None:
    with Zones(stage) as cluster, cluster["eu1"].client() as operator:
        old = cluster["eu1"]
        cluster.disks[old.id].set_sync_ms(PATIENCE_S * 2000)
        operator.send("ACL", "SETUSER", "reader", "on")
        successor = wait_successor(cluster, old)
        eventually(lambda: old.id in named_by_doctor(successor, "disk_slow"), "doctor names the disk")
        old.kill(redis=True)


if __name__ == "__main__":
    regions.run(__doc__)
