"""Tests `azimuth config` during a failover and during a split, and that a change of `cluster.partition` needs no
restart."""
# load: 50 s, 25 % of a core
# checks: release
import subprocess

from config_command import config, config_soon, durability_at, setting_at, wait_value
from sides import cast, parted, primary_of, write
from splits import ask

import netns
from cluster import Cluster
from cluster_config import command_line
from harness import Stage, freeze, held, only_azimuth, wait_until
from load import ask_anew
from netns import PlacedCluster, PlacedNode

DURABILITY = "listen.durability"


def config_inside(node: PlacedNode, *words: str, code: int = 0) -> str:
    with node.place.net.inside():
        return config(node, *words, code=code)


@only_azimuth
def a_change_during_a_failover_ends_the_same_at_all_nodes(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        for level, is_sidecar in (("quorum", False), ("async", True)):
            former = cluster.wait_whole()
            asked = next(node for node in cluster.nodes if node is not former and node.member != is_sidecar)
            freeze(former.process)
            done: subprocess.CompletedProcess[str] = command_line(asked, "config", "set", "durability", level)
            former.kill()
            primary = cluster.wait_primary(but=former)
            former.start()
            cluster.wait_whole()
            # The command's answer must be true, whichever it is.
            is_set = setting_at(primary, DURABILITY)["value"] == level
            held("may yet take effect" in done.stdout or is_set == (done.returncode == 0), done)
            config_soon(asked, "set", "durability", level)
            wait_value(cluster.nodes, DURABILITY, level)


@only_azimuth
def a_member_that_is_cut_off_changes_nothing_and_follows_the_majority_afterwards(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        former, *others = cast(cluster)
        with parted(cluster, [former], others):
            primary = primary_of(cluster, others, split=False)
            config_inside(former, "set", "wait_ms", "77", code=1)
            with primary.place.net.inside():
                config_soon(primary, "set", "durability", "quorum")
        cluster.write(former, "k", "v")
        wait_until(lambda: durability_at(former) == "quorum", what="the former primary follows")
        assert all(setting_at(node, "reads.wait_ms")["source"] == "default" for node in cluster.nodes)


@only_azimuth
def partition_changes_without_a_restart_but_not_during_a_split(stage: Stage) -> None:
    with PlacedCluster(stage) as cluster:
        primary, other, lone = cast(cluster)
        config_inside(other, "set", "partition", "merge")
        wait_value(cluster.nodes, "cluster.partition", "merge")
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        with parted(cluster, [lone], [primary, other]):
            write(primary_of(cluster, [lone]), "SET apart 1")
            assert "nothing was changed" in config_inside(lone, "set", "wait_ms", "77", code=1)
            wait_until(lambda: not all(each["ready"] for each in primary.status()["members"]), what="it is missed")
            for words in (["set", "partition", "pause"], ["unset", "partition"]):
                said = config_inside(primary, *words, code=1)
                assert "nothing was changed" in said and lone.id in said, said
        wait_until(lambda: ask(cluster.wait_primary(), "GET apart") == [b"1"], 60, "the side's write is merged")

        primary, other, lone = cast(cluster)
        with primary.place.net.inside():
            config_soon(primary, "unset", "partition")
        wait_value(cluster.nodes, "cluster.partition", "pause")
        with parted(cluster, [lone], [primary, other]):
            wait_until(lambda: lone.status()["primary"] is None, what="the side has no primary")
            # The write is held for longer than a side with `merge` needs to choose its primary.
            held(ask_anew(lone, "SET", "apart", 2) != "OK", "a side without a majority has taken a write")


if __name__ == "__main__":
    netns.run(__doc__)
