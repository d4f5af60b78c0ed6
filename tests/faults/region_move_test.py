"""Tests a cluster with a distant region. Moving the primary to that region must disconnect no client. The distant
members must answer an operator's commands, and their slow full resyncs must not delay the resync of a voter."""
# load: 45 s, 40 % of a core
# checks: release
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import regions
from harness import Stage, in_time, only_azimuth, wait_until
from netns import PlacedNode
from regions import Regions


def write_steadily(node: PlacedNode, stop: threading.Event) -> None:
    """Sends INCRs without waiting for replies, to imitate many concurrent clients. Checks at the end that each INCR ran
    exactly once."""
    with node.client(timeout=60) as client:
        sent = 0
        while not stop.wait(0.004):
            client.send("INCR", node.id)
            sent += 1
        assert client.read_n(sent) == list(range(1, sent + 1)), node.id


def keep_busy(node: PlacedNode, stop: threading.Event) -> None:
    """Makes the node's Redis answer late, so that some request is always in flight."""
    with node.redis.connect(timeout=60) as client:
        while not stop.is_set():
            client.cmd("DEBUG", "SLEEP", "0.015")


@only_azimuth
def a_move_over_600_ms_disconnects_no_writer(stage: Stage) -> None:
    # Use a longer lease, as the manual advises for this distance. During the move both regions vote, so a renewal takes
    # a 600 ms round trip. A lease of one second would leave only 300 ms of slack for a busy machine.
    with Regions(stage, voters=["eu1", "eu2"], readers=["us1", "us2"], sidecars=["eu1s", "us1s"],
                 text="lease_ms = 3000\n") as cluster, ThreadPoolExecutor(8) as pool:
        cluster.shape("us", round_trip_ms=600)
        stop = threading.Event()
        jobs = [pool.submit(write_steadily, node, stop) for node in cluster.nodes]
        jobs += [pool.submit(keep_busy, cluster[name], stop) for name in ("eu1", "us1")]
        try:
            for region in ("us", "eu"):
                # Give the nodes time to measure the longer round trip, and all writers time to get going.
                time.sleep(6)
                with cluster["eu2"].client(timeout=120) as client:
                    reply = client.cmd("AZIMUTH", "REGION", "MOVE", region)
                # These replies mean that one of azimuth's own deadlines has passed, which a stalled machine can cause.
                in_time(not re.search(r"within \d+ s|not complete yet", reply), reply)
                assert reply == "OK", reply
        finally:
            stop.set()
        for job in jobs:
            job.result()


@only_azimuth
def a_member_600_ms_away_answers_an_operator(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["us1"]) as cluster:
        cluster.shape("us", round_trip_ms=600)
        with cluster["us1"].client(timeout=60) as client:
            # Ask twice. The first request could succeed by luck, if it falls between two of the requests that the node
            # itself sends to the primary.
            for _ in range(2):
                assert len(client.cmd("AZIMUTH", "MEMBERS")) == 2


@only_azimuth
def a_voter_is_copied_to_while_a_reader_on_a_thin_line_needs_many_minutes(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1", "eu2"], start=False) as cluster:
        cluster.up(but=["ap1", "eu2"])
        primary, reader, voter = cluster.nodes
        for key in range(32):
            cluster.write(primary, key, os.urandom(1 << 20), seconds=30)
        cluster.shape("ap", mbit=0.5)
        reader.start()
        wait_until(lambda: primary.events("feed_started"), 60, "the reader's copy has begun")
        voter.voter = True
        voter.start()
        cluster.wait_synced(voter)
        cluster.shape("ap")
        cluster.wait_synced(reader, 120)
        cluster.wait_same_data()


if __name__ == "__main__":
    regions.run(__doc__)
