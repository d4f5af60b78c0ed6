"""Tests that keys do not expire early for the clients of a replica whose clock is ahead (invariant I4)."""
import harness
from cluster import Cluster
from harness import only_azimuth, wait_until
from shifted_clock import AHEAD_MS, clock_ahead


@only_azimuth
def i4_no_key_expires_early_where_the_clock_is_ahead(stage):
    if stage.slow:
        raise harness.Skipped("the shifted clock cannot be preloaded before a sanitizer's library")
    with Cluster(stage, start=False) as cluster:
        *others, hasty = cluster.nodes
        for node in others:
            node.start()
        with clock_ahead():
            hasty.redis.kill()
            hasty.redis.restart()
            hasty.start()
        primary = cluster.lead_by("a1")
        wait_until(lambda: hasty.events("clock_ahead"), what="told")
        assert abs(hasty.status()["cluster"]["clock_ahead_ms"] - AHEAD_MS) < 200, hasty.status()["cluster"]
        assert "azimuth_clock_ahead_seconds 1." in hasty.get("/metrics")[1]
        with hasty.client() as client:
            for number in range(200):
                assert client.cmd("SET", "key", number, "PX", AHEAD_MS - 100) == "OK"
                assert client.cmd("GET", "key") == b"%d" % number
        # The member whose clock is ahead still counts as in sync. The other replica, whose clock is right, must not
        # report a clock problem.
        assert cluster.wait_whole() is primary
        assert not others[1].events("clock_ahead"), others[1].log()


if __name__ == "__main__":
    harness.run(__doc__)
