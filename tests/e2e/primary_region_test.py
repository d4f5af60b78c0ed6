"""Tests `azimuth region move` and `region reset` under client load and across restarts, and their refusals."""
# load: 20 s, 50 % of a core
import os
import subprocess
import sys
from typing import Any

import harness
from cluster import Cluster
from harness import Stage, held, only_azimuth, wait_until

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from consistency import check_sessions  # noqa: E402
from sessions import Load  # noqa: E402


def region(stage: Stage, node: Any, code: int, *words: str) -> str:
    """Runs `azimuth region` at a node, checks that it exits with `code`, and returns its output."""
    done = subprocess.run([stage.binary, "region", *words, "--addr", f"127.0.0.1:{node.admin_port}"],
                          capture_output=True, text=True, timeout=90)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def wait_settled(cluster: Cluster, voters: list[str]) -> None:
    def settled(node: Any) -> bool:
        return bool(node.get("/readyz/synced")[0] == 200 and node.status()["cluster"]["voters"] == voters)
    wait_until(lambda: all(settled(node) for node in cluster.nodes), 60, f"all in sync, with the voters {voters}")


@only_azimuth
def the_votes_and_the_primary_move_under_clients_and_stay_across_restarts(stage: Stage) -> None:
    with Cluster(stage, members=0, start=False) as cluster:
        for name in ("eu1", "eu2", "us1", "us2", "ap1"):
            node = cluster.add(name, voter=name.startswith("eu"), bootstrap=2)
            node.region = name[:2]
            node.start()
        wait_settled(cluster, ["eu1", "eu2"])
        asked = cluster.by_id("ap1")
        assert "there are members in ap, eu and us" in region(stage, asked, 1, "move", "mars")
        assert "--fewer-voters" in region(stage, asked, 1, "move", "ap")

        with Load(stage, list(cluster.nodes), count=3) as load:
            load.progress(20)
            said = region(stage, asked, 0, "move", "us")
            load.progress(20)
            history = load.stop()
        print(said, flush=True)
        assert "us is the primary region" in said, said
        # The load's clients carry a token with their last replication position from node to node. A node rightly
        # refuses a token from an epoch that it does not know yet.
        refusals = [each for each in load.refusals() if "token is of epoch" not in str(each)]
        assert not refusals, refusals
        verdict = check_sessions(history)
        held(not verdict.violations and not verdict.lost, verdict)
        wait_settled(cluster, ["us1", "us2"])

        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        wait_settled(cluster, ["us1", "us2"])
        assert cluster.wait_primary().region == "us"
        assert asked.status()["cluster"]["primary_region"] == "us"
        assert "us is the primary region" in region(stage, cluster.by_id("eu1"), 0, "move", "us")
        assert "cluster.voter = false" in region(stage, asked, 1, "reset")

        with asked.client() as client:
            assert client.cmd("AZIMUTH", "REGION", "MOVE", "eu") in ("OK", b"OK")
        region(stage, asked, 0, "reset")
        wait_until(lambda: "primary_region" not in asked.status()["cluster"], 20, "the settings count again")
        wait_settled(cluster, ["eu1", "eu2"])


if __name__ == "__main__":
    harness.run(__doc__)
