"""Two neighbouring releases form one cluster: nodes are upgraded one by one, and each release leads the other.

`--previous` is the earlier release's binary. Without it, this is a rolling restart.
"""
import argparse
import itertools
import os
import secrets
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from cluster_config import (change, command_line, reads_locally, reported, user_everywhere, users_at,  # noqa: E402
                            wait_reported)
from reading import replicas_of  # noqa: E402
from rotation import Traffic, give_key, why  # noqa: E402


@harness.only_azimuth
def no_quorum_write_is_lost_in_a_rolling_upgrade(stage: harness.Stage) -> None:
    keys: list[str] = []
    numbers = itertools.count()

    def write_and_read_everywhere() -> None:
        for node in cluster.nodes:
            keys.append(f"key{next(numbers)}")
            cluster.write(node, keys[-1], "kept")
            cluster.wait_same_data()  # the reader is another session
            with node.client() as client:
                harness.held(client.cmd("MGET", *keys) == [b"kept"] * len(keys), f"{node.name} lacks a write")

    with Cluster(stage, sidecars=1, start=False, errors=False, listen='durability = "quorum"') as cluster:
        for node in cluster.nodes:
            node.binary = stage.options.previous or stage.binary
            node.start()
        cluster.wait_whole()
        for upgraded in cluster.nodes:
            upgraded.end()
            upgraded.binary = stage.binary
            upgraded.start()
            for member in cluster.members():
                cluster.lead_by(member.id)
                write_and_read_everywhere()
            dead = cluster.wait_whole()
            dead.kill()
            cluster.wait_primary(but=dead)
            dead.start()
            cluster.wait_whole()
            write_and_read_everywhere()
        cluster.wait_same_data()


@harness.only_azimuth
def a_node_of_the_earlier_release_stays_while_the_others_have_a_new_key(stage: harness.Stage) -> None:
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    with Cluster(stage, start=False) as cluster:
        earlier, *later = cluster.nodes
        earlier.binary = stage.options.previous or stage.binary
        for node in cluster.nodes:
            give_key(node, old)
            node.start()
        cluster.wait_whole()
        with Traffic(cluster.nodes) as traffic:
            for node in later:
                give_key(node, new)
            harness.wait_until(lambda: all(why(node).endswith("new one at a1") for node in later), what="two keys")
            for member in ("b1", "a1", "c1"):
                cluster.lead_by(member)
                traffic.goes_on()
        assert not earlier.events("datagram_dropped")
        earlier.end()
        give_key(earlier, new)
        earlier.start()
        cluster.wait_whole()
        cluster.write(earlier, "k", "v")


@harness.only_azimuth
def users_are_shared_once_the_last_node_is_upgraded(stage: harness.Stage) -> None:
    previous = stage.options.previous
    if not previous or b"\n  align " in subprocess.run([previous, "--help"], capture_output=True, check=True).stdout:
        print("       nothing to see without a --previous that does not share users", flush=True)
        return
    with Cluster(stage, start=False) as cluster:
        old, new = cluster.by_id("c1"), cluster.by_id("a1")
        old.binary = previous
        for node in cluster.nodes:
            node.start()
        for leader in (old, new):
            cluster.lead_by(leader.id)
            wait_reported(new, "limits", old.id)
            assert old.id in command_line(new, "status").stdout.partition("release")[0].splitlines()[-1]
            for node in cluster.nodes:
                name = f"at-{node.id}-under-{leader.id}"
                change(node, f"ACL SETUSER {name} on")
                assert [each for each in cluster.nodes if name in users_at(each)] == [leader], name
            for node in replicas_of(cluster, leader):
                harness.wait_until(lambda: reads_locally(node), what=f"local reads at {node.id}")
        old.end()
        old.binary = stage.binary
        old.start()
        cluster.wait_whole()
        harness.wait_until(lambda: not any(reported(node, "limits") for node in cluster.nodes), what="no limits")
        change(old, "ACL SETUSER shared on")
        assert user_everywhere(cluster.nodes, "shared")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--previous", type=lambda path: os.path.abspath(path), help="an earlier release's binary")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
