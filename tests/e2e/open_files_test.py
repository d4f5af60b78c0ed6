#!/usr/bin/python3
"""Tests a node whose clients exhaust its limit on open files. It must refuse further clients, and keep working."""
# load: 20 s, 15 % of a core
# checks: dev --only one_redis shards
import os
import resource
import socket
from collections.abc import Callable
from typing import Any

import harness
import pki
from cluster import Cluster
from followed import Follower, group
from harness import Stage, only_azimuth, wait_until
from node import Node, get_page
from resp import Client
from rest import Single
from sharded import Sharded, expect, expect_error

LIMIT = 256
FULL = "ERR max number of clients reached"
# HOLD_MS is how long azimuth lets a command wait for Redis. It is short, because the tests wait for it to expire.
HOLD_MS = 1000
HOLD = f"cluster.hold_timeout_ms={HOLD_MS}"


def limit_files(node: Any, limit: int = LIMIT) -> None:
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (limit, limit))
    wait_until(lambda: f"few_open_files limit={limit} " in str(node.log()), what="the node notices its limit")


def fill(connect: Callable[[], Client]) -> list[Client]:
    """Connects clients until one is refused, and returns the others."""
    crowd = []
    while (reply := (client := connect()).cmd("PING")) == "PONG":
        crowd.append(client)
    expect_error(reply, FULL)
    return crowd


def block(crowd: list[Client], *refusal: str) -> None:
    """Makes the clients subscribe or block, which takes a Redis connection each, until azimuth refuses one of them.

    `refusal` is the expected prefix of the error, followed by words that the error must contain.
    """
    subscribers, waiters = crowd[:5], crowd[5:]
    for client in subscribers:
        expect(client.cmd("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])
    for client in waiters:
        client.send("BLPOP", "jobs", 0)
    refused = wait_until(lambda: next((each for each in reversed(waiters) if not each.silent(0.001)), None),
                         what="a refusal")
    expect_error(refused.read(), *refusal)
    expect(refused.cmd("SET", "jobs-refused", "1"), "OK")


def goes_on_when_full(node: Any, connect: Callable[[], Client], get: Callable[[str], tuple[int, str]]) -> None:
    limit_files(node)
    early, *crowd = fill(connect)
    block(crowd, FULL)
    assert len(os.listdir(f"/proc/{node.process.pid}/fd")) < LIMIT - 16
    for key in "abc":  # In a Redis Cluster of three shards, these keys belong to different shards.
        expect(early.cmd("SET", key, "v"), "OK")
    expect(get("/readyz")[0], 200)
    for client in crowd:
        client.close()
    wait_until(lambda: connect().cmd("BLPOP", "jobs", 0.01) is None, what="there is room again")


@only_azimuth
def a_full_node_goes_on_before_one_redis(stage: Stage) -> None:
    node = Node(stage, stage.redis(), extra=["--set", HOLD, "--workers", "2"])
    goes_on_when_full(node, node.client, node.get)


@only_azimuth
def a_full_node_goes_on_following(stage: Stage) -> None:
    servers = group(stage, 2)
    node = Follower(stage, servers, near=servers[1:])
    node.wait_primary(servers[0])
    goes_on_when_full(node, node.client, node.get)


@only_azimuth
def a_full_node_goes_on_before_shards(stage: Stage) -> None:
    site = Sharded(stage)
    goes_on_when_full(site.front, site.front.connect, site.get)


@only_azimuth
def full_members_serve_each_other_and_fail_over(stage: Stage) -> None:
    with Cluster(stage, text=f"hold_timeout_ms = {HOLD_MS}\n") as cluster:
        first = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not first]
        crowds = {}
        for node in (first, *others):
            limit_files(node)
            crowds[node] = fill(node.client)
        block(crowds[others[0]][1:], "CLUSTERDOWN", "open files")
        for node in (*others, first):
            expect(crowds[node][0].cmd("SET", "k", node.id), "OK")
            expect(node.get("/readyz")[0], 200)
        # Azimuth disconnects a client whose write is lost in a failover. The values differ, so equal data shows that
        # the replicas have all three writes.
        cluster.wait_same_data()
        first.kill(redis=True)
        cluster.wait_primary(but=first)
        for node in others:
            wait_until(lambda: node.get("/readyz/synced")[0] == 200, what=f"{node.id} is in sync")
            expect(crowds[node][0].cmd("SET", "k", "w"), "OK")
            assert "Too many open files" not in node.log()


@only_azimuth
def clients_of_many_users_leave_the_node_its_files(stage: Stage) -> None:
    redis = stage.redis()
    front = stage.azimuth(redis, settings=[HOLD], admin=True)
    limit_files(front)
    early, *crowd = fill(front.connect)
    for number, client in enumerate(crowd):
        expect(early.cmd("ACL", "SETUSER", number, "on", ">pw", "~*", "+@all"), "OK")
        client.send("AUTH", number, "pw")
        client.send("GET", "k")
    refusals = [reply for client in crowd for reply in client.read_n(2) if reply not in ("OK", None)]
    assert refusals and all(each.startswith(FULL) for each in refusals), refusals
    expect(early.cmd("SET", "k", "v"), "OK")
    expect(get_page(front.admin_port, "/readyz")[0], 200)


@only_azimuth
def idle_connections_to_tls_rest_and_admin_ports_leave_the_node_its_files(stage: Stage) -> None:
    identity = pki.Authority(harness.directory()).issue()
    single = Single(stage, settings=[f"listen.0.{each}" for each in identity.listen_settings()], admin=True)
    front, early = single.azimuth, single.client()
    limit_files(front)
    crowd = [socket.create_connection(front.address, 20) for _ in range(LIMIT)]
    expect(crowd[-1].recv(1), b"")
    # Only the last of these clients is checked, because the first few may get file descriptors that have become free.
    late = [single.client() for _ in range(20)]
    expect(late[-1].read(), (503, {"error": FULL}))
    crowd += [socket.create_connection(("127.0.0.1", front.admin_port), 20) for _ in range(LIMIT // 2)]
    expect(get_page(front.admin_port, "/readyz")[0], 200)
    assert len(os.listdir(f"/proc/{front.process.pid}/fd")) < LIMIT - 4
    for each in crowd[LIMIT:]:
        each.close()
    expect(early.get("/ping")[0], 200)


@only_azimuth
def most_of_a_usual_limit_goes_to_clients(stage: Stage) -> None:
    front = stage.azimuth(stage.redis(), workers=2)
    limit_files(front, 1024)
    assert len(fill(front.connect)) >= 840


@only_azimuth
def many_workers_leave_room_for_clients_under_a_low_limit(stage: Stage) -> None:
    front = stage.azimuth(stage.redis(), workers=18)
    limit_files(front)
    assert len(fill(front.connect)) >= 10


if __name__ == "__main__":
    harness.run(__doc__)
