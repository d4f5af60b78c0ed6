"""Links between nodes that are cut, or cannot be made, while the group goes on by its datagrams."""
# load: 35 s, 15 % of a core
# checks: dev
import time

import harness
from between import BetweenAll
from cluster import Cluster, is_passing
from harness import in_time, only_azimuth, wait_until
from load import DISCONNECTED, reply_or_disconnect

HOLD_MS = 1500
TEXT = f"hold_timeout_ms = {HOLD_MS}\n"  # for tests that wait until the hold time is over


def ready(node):
    return node.get("/readyz")[0] == 200


def wait_not_ready(node, primary):
    def said():
        code, text = node.get("/readyz")
        return code == 503 and text.startswith(f"not ready: no connection to {primary.id}, the primary, can be made, for ")
    wait_until(said, 20, f"{node.name} is not ready")
    assert node.status()["ready"] is False


@only_azimuth
def a_node_that_cannot_link_to_the_primary_is_not_ready(stage):
    with Cluster(stage, members=3, sidecars=1, text=TEXT, start=False) as cluster, BetweenAll(cluster) as between:
        primary = cluster.wait_whole()
        way = between.relays[primary.id]
        others = [node for node in cluster.nodes if node is not primary]
        sidecar = cluster.by_id("s1")
        # Links that break and stand again a moment later are no matter.
        ends = time.monotonic() + 2.5 * HOLD_MS / 1000
        while time.monotonic() < ends:
            for node in others:
                with node.client(timeout=20) as client:
                    assert client.cmd("SET", "k", "v") == "OK"
            way.cut()
            in_time(all(ready(node) for node in cluster.nodes), "ready, though links break")
        # TCP to it is closed; the group is as it was. (A sidecar that nobody uses has nothing to notice it by.)
        wait_until(lambda: '\nazimuth_upstream_connections 0\n' in sidecar.get("/metrics")[1], 50, "a sidecar that sleeps")
        way.shut = True
        way.cut()
        assert ready(sidecar)
        with sidecar.client(timeout=20) as client:
            client.send("SET", "k", "w")
            assert client.read_to_end() == b""
        for node in others:
            wait_not_ready(node, primary)
            assert node.status()["primary"] == primary.id
        assert ready(primary)
        with primary.client(timeout=20) as client:
            assert client.cmd("GETSET", "k", "x") == b"v"
        # And open again: the sidecar, which no client uses now, finds out by itself.
        way.shut = False
        for node in others:
            wait_until(lambda at=node: ready(at), 20, f"{node.name} is ready")
        for node in others:
            with node.client(timeout=20) as client:
                assert client.cmd("SET", "k", "y") == "OK"


@only_azimuth
def a_node_whose_links_are_set_up_otherwise_is_not_ready(stage):
    """Plain text against TLS: datagrams do not mind, so it knows who leads."""
    with Cluster(stage, members=3, text=TEXT) as cluster:
        primary = cluster.wait_whole()
        for name, member in (("s1", False), ("d1", True)):
            odd = cluster.add(name, member=member, bootstrap=3)
            odd.peer_text = "plaintext = true\n"
            odd.start()
            wait_not_ready(odd, primary)
            assert odd.status()["primary"] == primary.id
            odd.end()
            odd.peer_text = ""
            odd.start()
            wait_until(lambda at=odd: ready(at), 20, f"{name} is ready")
            assert all(ready(node) for node in cluster.nodes)


@only_azimuth
def a_link_that_breaks_costs_nobody_his_watch(stage):
    """EXEC says that what was watched may have changed; however long the client takes to come to that."""
    with Cluster(stage, members=3, text=TEXT, start=False) as cluster, BetweenAll(cluster) as between:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        with node.client(timeout=20) as client:
            assert client.cmd("WATCH", "k") == "OK"
            between.relays[primary.id].cut()
            time.sleep(1.5 * HOLD_MS / 1000)
            assert client.pipeline(["MULTI"], ["SET", "k", "v"], ["EXEC"]) == ["OK", "QUEUED", None]
            assert client.pipeline(["MULTI"], ["SET", "k", "v"], ["EXEC"]) == ["OK", "QUEUED", ["OK"]]


@only_azimuth
def who_blocks_while_the_primary_comes_to_his_own_node_goes_on(stage):
    """Though the old primary's last words on the link come after the news that this node leads."""
    def switched_under_a_blocked_client() -> bool:
        primary = cluster.wait_whole()
        node = next(each for each in cluster.nodes if each is not primary)
        way = between.relays[primary.id]
        wait_until(lambda: primary.redis_info("blocked_clients") == "0", what="no client of an earlier try")
        with node.client(timeout=20) as client, primary.client(timeout=30) as operator:
            operator.cmd("DEL", "q")  # an earlier try may have left its job
            assert client.cmd("WATCH", "k") == "OK"
            client.send("BLPOP", "q", "0")
            wait_until(lambda: primary.redis_info("blocked_clients") == "1", what="a client that blocks")
            way.flows.clear()
            reply = operator.cmd("AZIMUTH", "SWITCHOVER", node.id)
            if reply != "OK":
                # The successor's promise may come late, and it cannot fetch a PING of Redis while the link is held.
                assert is_passing(reply), reply
                way.flows.set()
                return False
            wait_until(lambda: node.status()["primary"] == node.id, 20, f"{node.name} leads")
            time.sleep(0.2)  # (its workers have heard of it, too)
            way.flows.set()
            cluster.write(node, "takes", "writes")
            assert operator.cmd("RPUSH", "q", "job") == 1
            popped = reply_or_disconnect(client)
            assert popped in ([b"q", b"job"], DISCONNECTED), popped
            last_writer = operator if popped == DISCONNECTED else client
            assert last_writer.cmd("LLEN", "q") == (popped == DISCONNECTED)
        return popped != DISCONNECTED  # azimuth waits only three seconds for those words

    with Cluster(stage, members=3, start=False) as cluster, BetweenAll(cluster) as between:
        wait_until(switched_under_a_blocked_client, 90, "a switchover")


@only_azimuth
def two_groups_of_one_name_leave_each_other_alone(stage):
    """I5. Each was founded by a node that knew of no other; then one is told of the other."""
    with Cluster(stage, members=0) as cluster:
        one, two = (cluster.add(name, bootstrap=1, seeds=[]) for name in ("a1", "b1"))
        for node in (one, two):
            node.start()
            wait_until(lambda at=node: at.get("/readyz")[0] == 200, 20, f"{node.name} leads")
            with node.client() as client:
                assert client.cmd("SET", "whose", node.id) == "OK"
        two.end()
        two.seeds, two.bootstrap = [f"127.0.0.1:{one.peer_port}"], 2
        two.start()
        for node in (one, two):
            wait_until(lambda at=node: at.events("other_group"), 20, f"{node.name} notices")
        time.sleep(2)  # more than an election takes
        for node in (one, two):
            with node.redis.connect() as client:
                assert client.cmd("GET", "whose") == node.id.encode()


if __name__ == "__main__":
    harness.run(__doc__)
