"""Tests the record that an epoch had only `quorum` writes (health/history/quorum_only.md): that it ends the doubt
after a crash, that each write without a quorum ends it, and that neither a split nor a hung disk holds such a write."""
# load: 45 s, 20 % of a core
# checks: release
# checks: tsan --only each_write
import contextlib
import json
import pathlib
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

from disks import UNBUFFERED_AOF, boot, cut_power, wait_checkpointed
from sick_zone import SlowDisk
from splits import Split, at_redis, losers_of, run_all, wait_settled

import netns
from cluster import Cluster, ClusterNode
from conflicts import wait_open
from harness import Stage, free_port, only_azimuth, wait_until
from netns import PlacedCluster, PlacedNode

QUORUM = 'durability = "quorum"'
ASYNC = "AZIMUTH DURABILITY async"
SCRIPT = ["EVAL", "return redis.call('incr', 'n')", 0]
WRITES: dict[str, list[Any]] = {
    "a command": ["SET k v"], "a pipeline": ["LPUSH jobs a b c", "INCR n", "INCR n"], "a script": [SCRIPT],
    "a transaction": ["MULTI", "INCR n", "EXEC"], "a watched transaction": ["WATCH k", "MULTI", "INCR n", "EXEC"],
    "a blocking pop": ["BLPOP jobs 0"]}


def recorded_epoch(node: ClusterNode) -> str:
    file = pathlib.Path(node.data_dir, "quorum.only")
    return file.read_text().split()[0] if file.exists() else ""


def wait_recorded(cluster: Cluster) -> Any:
    """Returns the primary, once its disk says that its epoch has only `quorum` writes."""
    primary = wait_settled(cluster)
    wait_until(lambda: recorded_epoch(primary) == str(primary.status()["epoch"]), what="the epoch is on record")
    return primary


def final_outcome(node: ClusterNode) -> dict[str, Any]:
    def final() -> list[dict[str, Any]]:
        failovers = [each for each in json.loads(node.get("/history")[1])["records"] if each["kind"] == "failover"]
        return [each for each in failovers[-1:] if each["outcome"] != "pending"]
    return dict(wait_until(final, 60, "the failover has its outcome")[0])


def crash_and_return(cluster: Cluster, former: ClusterNode) -> None:
    cut_power([former])
    cluster.wait_primary(but=former, among=[node for node in cluster.nodes if node is not former])
    if isinstance(cluster, PlacedCluster):
        cluster.plug_in(former)
    boot([former])
    wait_settled(cluster)


def write_unreplicated(cluster: PlacedCluster, primary: PlacedNode, durability: str) -> None:
    """Unplugs the primary, and has its Redis run a write. Only an `async` one is answered."""
    wait_checkpointed(cluster.nodes, primary)
    with primary.client() as client:
        run_all(client, "INCR n")
        run_all(client, f"AZIMUTH DURABILITY {durability}")
        cluster.unplug(primary)
        client.send("SET", "last", "v")
        assert durability == "quorum" or client.read() == "OK"
        wait_until(lambda: at_redis(primary, "EXISTS last") == [1], what="Redis has run the write")


@only_azimuth
def a_crash_loses_nothing_unless_an_async_write_came_in_the_split_before_it(stage: Stage) -> None:
    with PlacedCluster(stage, listen=QUORUM, redis=UNBUFFERED_AOF) as cluster:
        former = wait_recorded(cluster)
        with former.redis.connect() as exporter:
            exporter.cmd("INFO")
            wait_until(lambda: former.status()["cluster"]["bypass"], what="the exporter is noticed")
        for node in cluster.nodes:
            with node.client() as client:
                for commands in WRITES.values():
                    run_all(client, *commands)
                run_all(client, ASYNC, "GET k")
        write_unreplicated(cluster, former, "quorum")
        crash_and_return(cluster, former)
        wait_until(lambda: final_outcome(former)["outcome"] == "nothing_lost", 60, "nothing was lost")
        wait_until(lambda: not losers_of(former, "--open"), what="the write needs no operator")
        assert [(line["key"], line["reason"]) for line in losers_of(former)] == [("last", "quorum-listeners")]
        wait_open(cluster, former, 0)

        former = wait_recorded(cluster)
        write_unreplicated(cluster, former, "async")
        crash_and_return(cluster, former)
        wait_open(cluster, former, 1)
        assert final_outcome(former)["outcome"] == "set_aside"


@only_azimuth
def a_redis_that_has_outlived_its_node_may_have_had_direct_clients(stage: Stage) -> None:
    with Cluster(stage, listen=QUORUM) as cluster:
        former = wait_recorded(cluster)
        cluster.write(former, "k", "v")
        Split(cluster, former).write(loser=["SET direct v"]).heal()
        wait_until(lambda: recorded_epoch(former) == "none", what="the record ends")
        wait_open(cluster, former, 1)
        assert final_outcome(former)["outcome"] == "set_aside"


@only_azimuth
def an_async_write_is_answered_while_the_disk_hangs_and_leaves_a_doubt(stage: Stage) -> None:
    disk = SlowDisk()
    with Cluster(stage, listen=QUORUM, redis=UNBUFFERED_AOF, start=False) as cluster:
        with disk.attached():
            cluster.nodes[0].start()
        for node in cluster.nodes[1:]:
            node.start()
        former = cluster.lead_by(cluster.nodes[0].id)
        wait_checkpointed(cluster.nodes, wait_recorded(cluster))
        epoch = recorded_epoch(former)
        disk.set_sync_ms(3_600_000)
        with cluster.nodes[1].client() as client:
            run_all(client, ASYNC, "SET k v")
        assert former.status()["epoch"] == int(epoch) and recorded_epoch(former) == epoch
        crash_and_return(cluster, former)
        assert final_outcome(former)["outcome"] == "unknown"


@only_azimuth
def each_write_without_a_quorum_ends_the_record(stage: Stage) -> None:
    with Cluster(stage, listen=QUORUM, redis=("--user", "app", "on", ">app", "~*", "+@all")) as cluster:
        @contextlib.contextmanager
        def ends_the_record(way: str) -> Iterator[ClusterNode]:
            cluster.switch_over(cluster.nodes[0])
            primary = wait_recorded(cluster)
            yield primary
            wait_until(lambda: recorded_epoch(primary) == "none", what=f"the record ends with {way}")

        def other_than(primary: ClusterNode) -> ClusterNode:
            return next(node for node in cluster.nodes if node is not primary)

        cluster.wait_whole()
        with ends_the_record("a direct client that leaves at once") as primary:
            at_redis(primary, "RPUSH jobs a b")
        with contextlib.ExitStack() as stack, ends_the_record("an idle direct client") as primary:
            stack.enter_context(primary.redis.connect()).cmd("GET", "k")
        wait_until(lambda: not primary.status()["cluster"]["bypass"], what="the direct client is gone")

        places: list[Callable[[ClusterNode], ClusterNode]] = [lambda primary: primary, other_than]
        for place in places:
            for way, commands in WRITES.items():
                with ends_the_record(way) as primary, place(primary).client() as client:
                    # The `quorum` write keeps the next one from being taken for a direct client's.
                    run_all(client, "SET k v", ASYNC)
                    run_all(client, "LLEN jobs", *commands)
                    assert "`async` durability" in primary.events("writes_without_quorum")[-1]

        cluster.listen = ""
        sidecar, port = cluster.add("s1", member=False), free_port()
        sidecar.more_text = f'[[listen]]\naddress = "127.0.0.1:{port}"\nprotocol = "rest"'
        sidecar.start()
        with ends_the_record("a sidecar without the setting") as primary:
            cluster.write(primary, "k", "v")
            cluster.write(sidecar, "k", "v")
        with ends_the_record("a REST request") as primary:
            cluster.write(primary, "k", "v")
            urllib.request.urlopen(f"http://127.0.0.1:{port}/set/k/v?_token=app:app", timeout=60).close()


if __name__ == "__main__":
    netns.run(__doc__)
