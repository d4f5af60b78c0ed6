"""Tests that a member does not become or stay the primary while a firewall lets the other nodes reach it by UDP but not
by TCP."""
# load: 25 s, 15 % of a core
from splits import open_values, wait_merge

import netns
from cluster import ClusterNode
from harness import Stage, in_time, only_azimuth, wait_until
from load import ask_anew
from netns import PlacedCluster


def close_tcp(cluster: PlacedCluster, target: ClusterNode, verb: str = "add") -> None:
    for node in cluster.nodes:
        if node is not target:
            with node.place.net.inside():
                netns.ip("rule", verb, "ipproto", "tcp", "dport", str(target.peer_port), "blackhole")


def all_write(cluster: PlacedCluster) -> None:
    for node in cluster.nodes:
        cluster.write(node, f"from-{node.id}", "1", seconds=60)


@only_azimuth
def it_is_not_elected_nor_switched_to_until_the_port_opens(stage: Stage) -> None:
    with PlacedCluster(stage, members=0) as cluster:
        cluster.bootstrap = 3
        # Without the firewall, a1 would win the tie in the election.
        first = [cluster.add(name) for name in ("a1", "b1", "c1")][0]
        close_tcp(cluster, first)
        for node in cluster.nodes:
            node.start()
        assert cluster.wait_whole(60) is not first
        all_write(cluster)
        with first.client(timeout=30) as client:
            reply = str(client.cmd("AZIMUTH", "SWITCHOVER", "a1"))
        assert "cannot reach a1 by TCP" in reply, reply
        close_tcp(cluster, first, "del")
        with first.client(timeout=30) as client:
            wait_until(lambda: client.cmd("AZIMUTH", "SWITCHOVER", "a1") == "OK", 60, "a switchover to a1")
        all_write(cluster)


@only_azimuth
def a_primary_makes_way_and_its_last_writes_are_set_aside(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        primary = cluster.wait_whole()
        all_write(cluster)
        cluster.wait_same_data()
        close_tcp(cluster, primary)
        # The firewall drops only packets to the primary, so writes still reach a replica until its link is closed.
        wait_until(lambda: not any(node.redis_info("master_link_status") == "up" for node in cluster.nodes), 60,
                   "replication has stopped")
        cluster.write(primary, "alone", "kept")
        in_time(not primary.events("stepped_down"), "the primary made way before the write")
        successor = cluster.wait_primary(but=primary, seconds=100)
        all_write(cluster)
        wait_merge(primary, "done")
        assert open_values(primary).get("alone") == b"kept" and ask_anew(successor, "GET", "alone") is None
        assert primary.events("primary_unreached")


if __name__ == "__main__":
    netns.run(__doc__)
