"""Tests where the primary runs: the setting cluster.prefer, and a switchover to a zone or to the current primary."""
# load: 12 s, 40 % of a core
import subprocess

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until
from rotation import Traffic


def placing(node: ClusterNode) -> str:
    return str(node.status()["cluster"].get("prefer", ""))


@only_azimuth
def the_primary_returns_to_its_zone_and_a_switchover_by_hand_holds(stage: Stage) -> None:
    with Cluster(stage, sidecars=1, text='prefer = ["z-c1", "b1"]\nprefer_after_ms = 1000') as cluster:
        a1, b1, c1, sidecar = cluster.nodes
        assert cluster.wait_whole() is c1 and not a1.events("hand_over")
        with Traffic([a1, b1, sidecar]):
            c1.end()
            assert cluster.wait_primary(but=c1) is b1
            wait_until(lambda: "wanted at c1, but" in placing(b1), what="the reason")
            c1.start()
            wait_until(lambda: cluster.wait_whole() is c1, 40, "the way back")

            cluster.switch_over(sidecar, "z-a1")
            wait_until(lambda: "by hand" in placing(a1), what="a1 stays")
            before = wait_until(cluster.agreed, what="all nodes know of the switchover")
            for node, place in ((a1, "a1"), (b1, "z-a1"), (sidecar, "r1")):
                address = f"127.0.0.1:{node.admin_port}"
                done = subprocess.run([stage.binary, "switchover", "--to", place, "--addr", address],
                                      capture_output=True, text=True, timeout=60)
                assert (done.returncode, done.stdout) == (0, f"a1 is the primary, epoch {before[0]}\n"), done
            with b1.client() as client:
                assert "nowhere is not known" in client.cmd("AZIMUTH", "SWITCHOVER", "nowhere")
        assert cluster.agreed() == before


if __name__ == "__main__":
    harness.run(__doc__)
