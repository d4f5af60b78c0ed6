"""What a far region costs the others: a move there disconnects nobody, and its full copy holds up no voter."""
# load: 12 s, 40 % of a core
import os

import regions
from harness import Stage, only_azimuth, wait_until
from regions import Regions


@only_azimuth
def a_voter_is_copied_to_while_a_reader_on_a_thin_line_needs_many_minutes(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1", "eu2"], start=False) as cluster:
        cluster.up(but=["ap1", "eu2"])
        primary, reader, voter = cluster.nodes
        with primary.client() as client:
            for key in range(32):
                assert client.cmd("SET", key, os.urandom(1 << 20)) == "OK"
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
