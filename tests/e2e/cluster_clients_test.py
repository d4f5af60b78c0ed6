"""Tests that CLIENT LIST, KILL and UNBLOCK at one node of a cluster cover the clients of all nodes."""
# checks: dev
# checks: tsan
import contextlib
import os
import signal
import socket

import harness
from client_list import listing
from cluster import Cluster
from harness import free_port, only_azimuth, wait_until
from resp import Closed


def names(client, *filters):
    return sorted(row["name"] for row in listing(client, *filters) if row["name"])


def named(node, name):
    client = node.client()
    assert client.cmd("CLIENT", "SETNAME", name) == "OK"
    return client


def connected(client):
    try:
        return client.cmd("PING") == "PONG"
    except (Closed, ConnectionError):
        return False


@contextlib.contextmanager
def acquainted(stage, **options):
    """Yields a cluster and a dict with one client per node, once every node's CLIENT LIST shows all these clients.

    The node's id is both the key in the dict and the client's name.
    """
    with Cluster(stage, **options) as cluster:
        cluster.wait_whole()
        clients = {node.id: named(node, node.id) for node in cluster.nodes}
        wait_until(lambda: all(names(each) == sorted(clients) for each in clients.values()), 30, "all are listed")
        yield cluster, clients


@only_azimuth
def every_node_lists_the_clients_of_all(stage):
    with acquainted(stage, members=2, witnesses=1, sidecars=2, workers=2) as (cluster, at):
        ids = {name: client.cmd("CLIENT", "ID") for name, client in at.items()}
        assert len(set(ids.values())) == len(ids) and max(ids.values()) < 2 ** 53, ids
        assert {row["name"]: int(row["id"]) for row in listing(at["s1"])} == ids
        order = ["w1", "a1", "s2", "s1"]
        assert [row["name"] for row in listing(at["s1"], "ID", *(ids[name] for name in order))] == order
        at["s2"].cmd("SUBSCRIBE", "news")
        assert names(at["a1"], "TYPE", "pubsub") == ["s2"]
        # Use enough clients to reach both worker threads of the node s2. The clients' long names make the reply to
        # CLIENT LIST larger than the flow-control window of a stream between nodes.
        crowd = {name: named(cluster.by_id("s2"), name) for name in (f"{i}" + "x" * 20_000 for i in range(30))}
        assert names(at["s1"]) == sorted([*at, *crowd])


@only_azimuth
def kill_and_unblock_reach_other_nodes(stage):
    with acquainted(stage, members=1, sidecars=2, workers=2) as (cluster, at):
        boss, worker = at["s1"], at["s2"]
        number = worker.cmd("CLIENT", "ID")
        assert boss.cmd("CLIENT", "UNBLOCK", number) == 0
        for how, reply in (("TIMEOUT", "None"), ("ERROR", "UNBLOCKED")):
            worker.send("BLPOP", "jobs", 0)
            wait_until(lambda: cluster.by_id("a1").redis_info("blocked_clients") == "1", what="it blocks")
            assert boss.cmd("CLIENT", "UNBLOCK", number, how) == 1
            assert str(worker.read()).startswith(reply)

        # Inside a transaction, azimuth cannot kill a client of another node. It must abort the transaction, instead of
        # wrongly answering that no client matched.
        assert boss.cmd("MULTI") == "OK"
        boss.cmd("CLIENT", "KILL", "ID", number)
        assert str(boss.cmd("EXEC")).startswith("EXECABORT") and connected(worker)
        assert boss.cmd("CLIENT", "KILL", "ID", number) == 1 and not connected(worker)

        assert boss.cmd("ACL", "SETUSER", "bob", "on", ">pw", "+@all", "-@admin") == "OK"
        bobs = [node.client() for node in cluster.nodes]
        for bob in bobs:
            assert bob.cmd("AUTH", "bob", "pw") == "OK"
            for words in (["LIST"], ["KILL", "USER", "default"], ["UNBLOCK", number]):
                assert str(bob.cmd("CLIENT", *words)).startswith("NOPERM")
        assert boss.cmd("CLIENT", "KILL", "USER", "bob") == 3 and not any(map(connected, bobs))
        assert boss.cmd("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "no") == 2
        assert not connected(boss) and not connected(at["a1"])


def client_from(port, node):
    """Returns a client of `node` whose source address is 127.0.0.1:`port`.

    Two such clients imitate local clients on different machines, which can have the same address at the same time.
    """
    client = node.client()
    client.close()
    client.sock = socket.socket()
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.sock.bind(("127.0.0.1", port))
    client.sock.connect(client.address)
    assert connected(client)
    return client


@only_azimuth
def a_kill_by_address_acts_on_one_node(stage):
    with acquainted(stage, members=1, sidecars=2) as (cluster, at):
        port = free_port()
        address = f"127.0.0.1:{port}"
        one, two = (client_from(port, cluster.by_id(name)) for name in ("s1", "s2"))
        assert "several nodes" in str(at["a1"].cmd("CLIENT", "KILL", "ADDR", address))
        assert connected(one) and connected(two)
        assert at["s1"].cmd("CLIENT", "KILL", "ADDR", address) == 1
        assert not connected(one) and connected(two)
        assert at["a1"].cmd("CLIENT", "KILL", "ADDR", address, "TYPE", "pubsub") == 0
        assert at["a1"].cmd("CLIENT", "KILL", address) == "OK" and not connected(two)
        assert "No such client" in str(at["a1"].cmd("CLIENT", "KILL", address))


@only_azimuth
def a_frozen_or_dead_node_is_left_out(stage):
    with acquainted(stage, members=1, sidecars=2) as (cluster, at):
        away, boss = cluster.by_id("s2"), at["s1"]
        number = at["s2"].cmd("CLIENT", "ID")
        away.process.send_signal(signal.SIGSTOP)
        os.waitpid(away.process.pid, os.WUNTRACED)
        with cluster.by_id("s1").client() as impatient:
            impatient.send("CLIENT", "LIST")
        at["a1"].send("CLIENT", "KILL", "ID", number)
        assert names(boss) == ["a1", "s1"]
        assert at["a1"].read() == 0
        away.process.send_signal(signal.SIGCONT)
        wait_until(lambda: "s2" in names(boss) and "s2" in names(at["a1"]), 30, "it is listed again")
        assert connected(at["s2"]), "the kill that was answered with 0 ran late"

        away.kill()
        assert names(boss) == ["a1", "s1"]
        wait_until(lambda: cluster.by_id("s1").events("clients_not_reached"), what="the gap is logged")
        with named(away.start(), "again") as again:
            wait_until(lambda: "again" in names(boss), 30, "the restarted node is listed")
            assert boss.cmd("CLIENT", "KILL", "ID", number) == 0 and connected(again)


if __name__ == "__main__":
    harness.run(__doc__)
