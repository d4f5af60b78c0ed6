"""Tests reads in a region far from the primary: at nodes that have been idle, with a lagging replica, and while the
region is cut off."""
# load: 12 s, 30 % of a core
import contextlib
import itertools
import secrets

import regions
from cluster import ClusterNode
from harness import Stage, free_port, only_azimuth, promptly, wait_until
from netns import PlacedNode
from reading import reads
from regions import Regions
from resp import Client
from rest import Rest

# `-@dangerous` also forbids ROLE, so this user cannot ask for replication offsets.
USUAL_RIGHTS = "on >pw ~* +@all -@dangerous"


def nearby(node: ClusterNode) -> int:
    counts = reads(node)
    return int(counts.get("read-local", 0) + counts.get("read-region", 0))


def write_and_prove(cluster: Regions, value: str) -> None:
    """Sets the key k, and waits until the distant replica has the value and the replica's azimuth knows the replication
    lag. This function deliberately sends no read through azimuth, so that the test's next read is the node's first."""
    cluster.write(cluster["eu1"], "k", value)
    cluster.wait_same_data()
    wait_until(lambda: "lag_ms" in cluster["ap1"].status()["cluster"], 30, "a proof at the reader")
    wait_until(lambda: any(each["id"] == "ap1" and each["ready"] for each in cluster["ap1s"].status()["members"]),
               30, "the sidecar knows the reader")


def at_level(node: ClusterNode, *level: str) -> Client:
    client: Client = node.client(timeout=40)
    assert client.cmd("AZIMUTH", "CONSISTENCY", *level) == "OK"
    return client


def first_read_without_role_is_local(cluster: Regions, node: ClusterNode) -> bool:
    user = secrets.token_hex(4)
    cluster.set_user(user, USUAL_RIGHTS)
    with node.client() as client:
        assert client.cmd("AUTH", user, "pw") == "OK"
        assert client.cmd("AZIMUTH", "CONSISTENCY", "consistent-prefix") == "OK"
        before = cluster["eu1"].redis_info("cmdstat_strlen")
        assert client.cmd("STRLEN", "k") == 1
    return bool(cluster["eu1"].redis_info("cmdstat_strlen") == before)


def rest_read(node: PlacedNode, port: int, token: str) -> object:
    with node.place.net.inside(), contextlib.closing(Rest(port, token)) as client:
        return client.get("/get/k")


@only_azimuth
def quiet_nodes_read_in_their_region(stage: Stage) -> None:
    with Regions(stage, voters=["eu1", "eu2"], readers=["ap1"], sidecars=["ap1s"]) as cluster:
        write_and_prove(cluster, "v")
        member = cluster["ap1"]
        with member.client() as client:
            assert client.cmd("GET", "k") == b"v"
            promptly(nearby(member) == 1, f"reads: {reads(member)}")
            for count in (1000, 20000):
                assert client.cmd("MGET", *(f"key:{i}" for i in range(count)), "k") == [None] * count + [b"v"]
            for _ in range(3):
                client.pipeline(("GET", "k"), ("SET", "other", "1"))

            def pure_reads_are_local() -> bool:
                before = nearby(member)
                assert client.pipeline(("GET", "k"), ("GET", "k")) == [b"v", b"v"]
                return nearby(member) == before + 2
            assert "not-replica-safe" not in {reason for reason, count in reads(member).items() if count}
            cluster.wait_same_data()
            promptly(any(pure_reads_are_local() for _ in range(30)), f"reads: {reads(member)}")
        with at_level(cluster["ap1s"], "consistent-prefix") as client:
            assert client.cmd("GET", "k") == b"v"
            promptly(nearby(cluster["ap1s"]) == 1, f"reads: {reads(cluster['ap1s'])}")
        for node in member, cluster["ap1s"]:
            wait_until(lambda: first_read_without_role_is_local(cluster, node), 30, f"a first read stays at {node.id}")


@only_azimuth
def a_region_that_is_cut_off_goes_on_reading(stage: Stage) -> None:
    """A read waits for up to `hold_timeout_ms` if the local replica is too stale for it. Here that timeout is longer
    than the partition, so such a read is answered when the link is back."""
    with Regions(stage, voters=["eu1", "eu2"], readers=["ap1"], sidecars=["ap1s"], text="hold_timeout_ms = 30000\n",
                 start=False) as cluster:
        nodes = cluster["ap1"], cluster["ap1s"]
        ports = {level: free_port() for level in ("eventual", "bounded-staleness")}
        for node in nodes:
            node.more_text = "".join(f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "rest"\n'
                                     f'consistency = "{level}"\nstaleness_ms = 600000\n'
                                     for level, port in ports.items())
        cluster.up()
        cluster.set_user("app", USUAL_RIGHTS)
        write_and_prove(cluster, "v")
        levels = ("eventual",), ("bounded-staleness", "600000")
        busy, idle = ([at_level(node, *level) for node in nodes for level in levels] for _ in range(2))
        tight = [at_level(node, "bounded-staleness", "500") for node in nodes]
        cluster.cut_off("ap")

        def all_read_until_the_link_is_down() -> bool:
            assert [client.cmd("GET", "k") for client in busy] == [b"v"] * 4
            return bool(nodes[0].redis_info("master_link_status") == "down" and nodes[1].get("/readyz")[0] != 200)
        wait_until(all_read_until_the_link_is_down, 60, "the replica has lost its link")
        assert [client.cmd("GET", "k") for client in busy + idle] == [b"v"] * 8
        for node, port in itertools.product(nodes, ports.values()):
            wait_until(lambda: rest_read(node, port, "app:pw") == (200, {"result": "v"}), 60, f"REST at {node.id}")
        cluster.write(cluster["eu1"], "k", "new")
        for client in tight:
            client.send("GET", "k")
            assert client.silent(0.3), "a read beyond its bound was answered"
        cluster.shape("ap")
        assert [client.read() for client in tight] == [b"new"] * 2
        for client in busy + idle:
            wait_until(lambda client=client: client.cmd("GET", "k") == b"new", 30, "the new value")
        for client in busy + idle + tight:
            client.close()


if __name__ == "__main__":
    regions.run(__doc__)
