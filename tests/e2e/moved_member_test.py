#!/usr/bin/python3
"""Tests a member that restarts at a new address and has no seeds (configured addresses of other nodes).

The member that `azimuth init` creates has no seeds either.
"""
# load: 45 s, 10 % of a core
import pathlib
import signal

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, free_port, only_azimuth, wait_until


def address_file(node: ClusterNode) -> pathlib.Path:
    return pathlib.Path(node.data_dir, "peer.addresses")


def remembers(node: ClusterNode, other: ClusterNode) -> bool:
    return address_file(node).exists() and f":{other.peer_port}\n" in address_file(node).read_text()


def start_as_joined(cluster: Cluster) -> None:
    """Starts the members one by one, as `init` and `join` would. Each has only the earlier members as its seeds."""
    for index, node in enumerate(cluster.nodes):
        node.seeds, node.bootstrap = cluster.seeds()[:index], 2 if index else 1
        node.start()
        cluster.wait_primary()
    cluster.wait_whole()
    for node in cluster.nodes:
        wait_until(lambda: len(node.status()["cluster"]["voters"]) == len(cluster.nodes), what="all vote")


@only_azimuth
def members_whose_seeds_lead_nowhere_return_from_new_addresses(stage: Stage) -> None:
    with Cluster(stage, start=False) as cluster:
        start_as_joined(cluster)
        a, b, c = cluster.nodes
        for node in (a, b):
            wait_until(lambda: remembers(node, c), what="the addresses are saved")
            node.kill()
            node.peer_port = free_port()
            node.start()
            cluster.wait_whole()
            cluster.write(node, "moved", node.id)
        with a.client() as client:
            wait_until(lambda: client.cmd("AZIMUTH", "MEMBER", "REMOVE", c.id) == "OK", what="the removal")
        wait_until(lambda: remembers(a, b) and not remembers(a, c), what="the file follows the members")


@only_azimuth
def a_damaged_or_unwritable_file_of_addresses_harms_nothing(stage: Stage) -> None:
    with Cluster(stage, members=2, start=False) as cluster:
        a, b = cluster.nodes
        address_file(a).mkdir(parents=True)
        address_file(b).parent.mkdir()
        address_file(b).write_bytes(stage.random.randbytes(500))
        start_as_joined(cluster)
        wait_until(lambda: a.events("addresses_not_saved"), what="the warning")
        wait_until(lambda: address_file(b).read_bytes().startswith(b"founding"), what="the file is replaced")
        cluster.write(a, "k", "v")
        address_file(a).rmdir()
        wait_until(lambda: remembers(a, b), what="the failed write is repeated")


@only_azimuth
def a_member_that_lacks_the_address_of_the_primary_is_not_ready(stage: Stage) -> None:
    """The member receives the primary's lease messages, but does not know the address at which to reach the primary.

    To set this up, the member first runs at its new address while it advertises the old one. That teaches the primary
    where to send the lease messages.
    """
    with Cluster(stage, start=False) as cluster:
        start_as_joined(cluster)
        moved, primary = cluster.nodes[0], cluster.lead_by("b1")
        moved.kill()
        moved.advertise_port, moved.peer_port = moved.peer_port, free_port()
        moved.seeds, moved.bootstrap = cluster.seeds()[1:], 2
        moved.start()
        wait_until(lambda: primary.events("node_unreachable"), 30, "the primary misses it at the old address")
        # The primary records the source address of a message only while it suspects that the sender is dead. So freeze
        # the member until it counts as dead.
        deaths = len(primary.events("node_dead"))
        # A member that already counts as dead would not be logged as dead again.
        wait_until(lambda: all(each["alive"] for each in primary.status()["members"]), 30, "it counts as alive")
        moved.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: len(primary.events("node_dead")) > deaths, 30, "it counts as dead")
        moved.process.send_signal(signal.SIGCONT)
        wait_until(lambda: all(each["alive"] for each in primary.status()["members"]), 30, "it is heard again")
        moved.end()
        address_file(moved).unlink(missing_ok=True)
        moved.advertise_port, moved.seeds, moved.bootstrap = None, [], 1
        moved.start()
        wait_until(lambda: moved.status()["primary"] == primary.id, 20, "the lease messages arrive")
        code, text = moved.get("/readyz")
        # The member may have learnt the primary's address from a late reply that was meant for its previous process. In
        # that case the member may report ready, provided that writes work.
        if code == 200:
            cluster.write(moved, "k", "v")
        else:
            assert code == 503, text


if __name__ == "__main__":
    harness.run(__doc__)
