"""Tests flow control between nodes. On a link with high latency, the windows for replication, commands and replies must
grow under load and shrink when idle. On a link with low bandwidth, a small command must overtake replication traffic
and another client's large value."""
# load: 30 s, 20 % of a core
import os
from concurrent.futures import ThreadPoolExecutor

import regions
from harness import Stage, only_azimuth, wait_until
from netns import PlacedNode
from regions import Regions
from resp import Client

MIB = 1 << 20


def links(node: PlacedNode, field: str) -> int:
    return int(node.status()["cluster"]["links"][field])


@only_azimuth
def windows_grow_on_a_long_line_and_shrink_when_idle(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1"], sidecars=["us1s"], start=False) as cluster:
        cluster.shape("eu", round_trip_ms=100)
        cluster.up()
        primary, reader, sidecar = cluster.nodes
        value = os.urandom(1000) * 4000
        with sidecar.client(timeout=60) as client:
            def write() -> bool:
                assert client.cmd("SET", "large", value) == "OK"
                return links(primary, "window_bytes") >= MIB and links(reader, "window_bytes") >= MIB

            def read() -> bool:
                assert client.cmd("GET", "large") == value
                return links(sidecar, "window_bytes") >= MIB

            wait_until(write, 60, "wide windows for commands and for replication")
            wait_until(read, 60, "a wide window for replies")
            wait_until(lambda: not any(links(node, "window_bytes") for node in cluster.nodes), 60, "small windows")
            assert client.cmd("APPEND", "large", value) == 2 * len(value)
        cluster.wait_same_data()
        assert not [line for node in cluster.nodes for line in node.events("link_lost") if "fault=protocol" in line]


def passes(cluster: Regions, client: Client, source: str, target: str) -> bool:
    """Returns whether an INCR overtakes a large transfer from `source` to `target`, judging by the bytes delivered
    while the INCR waits. More than 8 KiB shows that the transfer was running. Less than 256 KiB shows that the INCR did
    not wait behind full buffers."""
    before = cluster.carried(source, target)
    assert isinstance(client.cmd("INCR", "n"), int)
    return 8 << 10 < cluster.carried(source, target) - before < 256 << 10


@only_azimuth
def a_command_passes_megabytes_on_a_thin_line(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1"], start=False) as cluster:
        cluster.shape("ap", round_trip_ms=40)
        cluster.up()
        primary, reader = cluster.nodes
        value = os.urandom(5 * MIB)
        with reader.client(timeout=60) as small, reader.client(timeout=60) as far, primary.client(timeout=60) as near:
            assert small.cmd("INCR", "n") == 1
            for large, way in ((near, ("eu", "ap")), (far, ("ap", "eu"))):
                cluster.shape("ap", round_trip_ms=40, mbit=2, queue_ms=50)
                before = cluster.carried(*way)
                with ThreadPoolExecutor(1) as thread:
                    written = thread.submit(large.cmd, "SET", "large", value)
                    try:
                        wait_until(lambda: cluster.carried(*way) - before > MIB // 2, 20, "a full line")
                        wait_until(lambda: all(passes(cluster, small, *way) for _ in range(2)), 15, "short waits")
                    finally:
                        cluster.shape("ap", round_trip_ms=40)
                    assert written.result() == "OK"
                cluster.wait_same_data(60)


if __name__ == "__main__":
    regions.run(__doc__)
