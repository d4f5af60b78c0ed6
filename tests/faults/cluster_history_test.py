#!/usr/bin/python3
"""Tests `azimuth history`: its records, their outcomes, and that they outlive restarts and lost files."""
# load: 40 s, 15 % of a core
import json
import pathlib
import shutil
from typing import Any

from backups import azimuth, folder, succeeds
from splits import MergingCluster, Split

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until


def records_at(node: ClusterNode) -> list[dict[str, Any]]:
    return list(json.loads(node.get("/history")[1])["records"])


def wait_record(cluster: Cluster, **fields: Any) -> dict[str, Any]:
    """Waits until every running node shows a record with these fields, and returns that record."""
    for node in [each for each in cluster.nodes if each.runs()]:
        found = wait_until(lambda: [each for each in records_at(node) if fields.items() <= each.items()], 60,
                           f"{node.id} shows {fields}")
    return dict(found[-1])


@only_azimuth
def planned_changes_are_shown_at_every_node(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        first, sidecar = cluster.wait_whole(), cluster.nodes[-1]
        second, third = (node for node in cluster.members() if node is not first)
        cluster.write(first, "k", "v")
        wait_record(cluster, kind="founding")
        cluster.lead_by(second.id)
        record = wait_record(cluster, kind="switchover", to=second.id, outcome="nothing_lost",
                             cause="an operator asked for it")
        assert record["pause_ms"] is not None, record
        succeeds(azimuth(stage, sidecar, "history", "--since", "1h"), record["time"], record["title"], "nothing lost")
        succeeds(azimuth(stage, sidecar, "history", "--json", "--since", "2999-01-01"), '{"records":[]}')
        succeeds(azimuth(stage, sidecar, "status"), "nothing lost")

        backup = folder() / "backup.rdb"
        succeeds(azimuth(stage, first, "backup", backup))
        succeeds(azimuth(stage, first, "restore", backup, "--yes"))
        cluster.wait_whole()
        wait_until(lambda: azimuth(stage, first, "member", "remove", third.id).returncode == 0, what="the removal")
        wait_record(cluster, kind="restore", to=first.id, outcome="replaced")
        wait_record(cluster, kind="members", title=f"{third.id} was removed")


@only_azimuth
def the_outcome_of_a_failover_is_updated_when_the_former_primary_returns(stage: Stage) -> None:
    with MergingCluster(stage) as cluster:
        # PUBLISH moves the offset as pings do, and changes no data.
        for commands, merged in ((["GET a"], 0), (["PUBLISH c m"], 0), (["SET a 1", "SET b 1"], 2)):
            split = Split(cluster).write(loser=commands)
            epoch = wait_record(cluster, kind="failover", to=split.winner.id, outcome="pending")["epoch"]
            split.loser.start()
            wait_record(cluster, epoch=epoch, outcome="merged" if merged else "nothing_lost", merged=merged)


@only_azimuth
def the_history_outlives_a_lost_member_a_stop_and_a_damaged_file(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        lost = cluster.wait_whole()
        cluster.write(lost, "k", "v")
        lost.kill(redis=True)
        unix_ms = wait_record(cluster, kind="failover", outcome="pending")["unix_ms"]
        primary = cluster.wait_primary(but=lost)
        (replica,) = (node for node in cluster.nodes if node not in (lost, primary))
        replica.end()
        primary.end()
        shutil.rmtree(lost.data_dir)
        file = pathlib.Path(primary.data_dir, "cluster.history")
        file.write_bytes(file.read_bytes()[:-20])
        lost.redis.start()
        for node in cluster.nodes:
            node.start()
        wait_record(cluster, unix_ms=unix_ms, outcome="unknown")
        assert primary.events("history_damaged")


@only_azimuth
def a_forced_election_is_recorded(stage: Stage) -> None:
    with Cluster(stage) as cluster:
        kept = cluster.wait_whole()
        cluster.write(kept, "k", "v")
        wait_record(cluster, kind="founding")
        blank = [node for node in cluster.nodes if node is not kept]
        for node in blank:
            node.kill()
            shutil.rmtree(node.data_dir)
        wait_until(lambda: kept.events("stepped_down"), what="the primary gives up")
        for node in blank:
            node.start()
        wait_until(lambda: azimuth(stage, kept, "elect", "--force", kept.id).returncode == 0, 60, "the election")
        wait_record(cluster, kind="forced", to=kept.id, outcome="unknown")


if __name__ == "__main__":
    harness.run(__doc__)
