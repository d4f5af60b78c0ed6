"""Tests upgrades from an earlier release, and downgrades back to it. The nodes are either replaced one by one under
load, or all stopped and then restarted from the other release's files.

`--previous` names the earlier release. Without it, only a rolling restart and a change of key are tested. A release
before 0.5.0 cannot run beside this one. With such a release, the tests show that its nodes are refused, and that its
files open after a stop of all nodes.

A checkpoint is a replication position that azimuth writes into the data, so that a restarted Redis shows how recent its
files are.
"""
# load: 150 s, 50 % of a core
# checks: release --previous last
# full: release --previous 1b61eae7
# full: release --previous 691dd83b
# full: release --previous f9634793
# full: release --previous 4b829ef8 --only are_refused
import argparse
import contextlib
import itertools
import os
import pathlib
import re
import secrets
import shutil
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from config_command import config, config_soon, durability_at, recorded_changes, setting_at, wait_value
from disks import (AOF, OLD_RDB, Ledger, OwningNode, advised, boot, copy_of, cut_power, force,
                   members_file, put_back, save, shut_down, wait_appending, wait_behind, wait_checkpointed,
                   wait_noted, wait_written)
from habits import ALL, SWITCHOVER, Crowd
from splits import Split, ask, at_redis, filed, losers_of, merge_of, restore, wait_merge, wait_settled
from writers import Writers

import harness
import netns
from cluster import Cluster, ClusterNode
from cluster_config import change, command_line, direct, reads_locally, users_at
from harness import Late, Skipped, Stage, held, needs, only_azimuth, promptly, wait_until
from machines import Machines
from reading import lagging, reads_next_door, replicas_of
from resp import Closed
from rotation import Traffic, give_key, why


def earlier_release(stage: Stage) -> str:
    """Returns the binary that `--previous` names."""
    previous: str = stage.options.previous
    if not previous:
        raise Skipped("it needs an earlier release: --previous last")
    if "/" in previous:
        return os.path.abspath(previous)
    built = subprocess.run([pathlib.Path(__file__).parents[1] / "earlier_release.sh", previous], capture_output=True,
                           text=True)
    if built.returncode == harness.SKIP:
        raise Skipped(built.stderr.removeprefix("skipped: ").strip())
    assert built.returncode == 0, built.stderr
    return built.stdout.strip()


def version_of(binary: str) -> tuple[int, ...]:
    return tuple(map(int, subprocess.check_output([binary, "--version"], text=True).split()[1].split(".")))


def admitted_release(stage: Stage) -> str:
    """Returns the binary that `--previous` names, if its nodes can be in one cluster with the current release's."""
    previous = earlier_release(stage)
    if version_of(previous) < (0, 5):
        raise Skipped("nodes of a release before 0.5.0 are refused")
    return previous


def start_all(cluster: Cluster, binary: str) -> ClusterNode:
    """Starts all nodes with `binary`, waits until the cluster is healthy, and returns the primary."""
    for node in cluster.nodes:
        node.binary = binary
        node.start()
    return cluster.wait_whole()


def primary_last(cluster: Cluster) -> list[ClusterNode]:
    primary = cluster.wait_whole()
    return sorted(cluster.nodes, key=lambda node: node is primary)


def stop_all(cluster: Cluster) -> None:
    for node in primary_last(cluster):
        node.end()


def restart(node: ClusterNode, binary: str) -> None:
    """Restarts the node with `binary`, following "Restart or upgrade the nodes" in the manual."""
    node.end()
    node.binary = binary
    node.start()
    wait_until(lambda: node.get("/readyz/synced")[0] == 200, 40, f"{node.id} is in sync")


def prepare_downgrade(cluster: Cluster, previous: str) -> None:
    """Follows the steps under "Before a downgrade" in the release notes. They are needed only if `previous` is older
    than 0.4.0."""
    primary = wait_settled(cluster)
    if version_of(previous) >= (0, 4):
        return
    reset = command_line(primary, "region", "reset")
    assert reset.returncode == 0, reset.stdout
    wait_until(lambda: not any(files_of(node, "merge-*.tail") for node in cluster.nodes), 60, "merges have finished")


def files_of(node: ClusterNode, pattern: str) -> list[pathlib.Path]:
    return list(pathlib.Path(node.data_dir).glob(pattern))


@contextlib.contextmanager
def cluster_of(stage: Stage, **options: Any) -> Iterator[Cluster]:
    """Yields a cluster that is not started yet. Afterwards checks that neither release has rejected a file as
    damaged."""
    with Cluster(stage, start=False, **options) as cluster:
        yield cluster
        for node in cluster.nodes:
            held(not files_of(node, "*.damaged"), f"{node.id} has set aside {files_of(node, '*.damaged')}")


# --- node by node, under load --------------------------------------------------------------------


def lead_in_turn(cluster: Cluster, writers: Writers) -> None:
    """Makes each member the primary in turn, ending with the original primary. Meanwhile clients carry read-your-writes
    tokens from node to node."""
    first = cluster.wait_whole()
    with Traffic(cluster.nodes) as traffic:
        for member in [*replicas_of(cluster, first), first]:
            cluster.lead_by(member.id)
            writers.progress()
            traffic.goes_on(5)


def roll(stage: Stage, cluster: Cluster, binary: str) -> None:
    """Restarts the nodes one by one with `binary`, under write load. All stops are orderly, so not even an `async`
    write may be lost."""
    ask(cluster.wait_whole(), "FLUSHALL")
    with Writers(stage, cluster.nodes) as writers:
        for node in primary_last(cluster):
            writers.progress()
            restart(node, binary)
            if len({each.binary for each in cluster.nodes}) > 1:
                lead_in_turn(cluster, writers)
        writers.progress()
        writers.stop()
        primary = wait_settled(cluster)
        cluster.wait_same_data()
        # The event `split_found` means that there was an unplanned failover, which a stall of the machine can cause. In
        # that case, tolerate lost `async` writes and report a possible stall.
        if any(node.events("split_found") for node in cluster.nodes):
            writers.audit(primary.redis, [(0, time.monotonic())])
            raise Late("a primary was replaced before it had handed over all writes")
        writers.audit(primary.redis)
        print(f"       {writers.summary()}", flush=True)


@only_azimuth
def no_acknowledged_write_is_lost_in_a_rolling_restart(stage: Stage) -> None:
    with cluster_of(stage, sidecars=1) as cluster:
        start_all(cluster, stage.binary)
        roll(stage, cluster, stage.binary)


@only_azimuth
@needs((6, 2))
def clients_go_on_when_the_primary_moves_between_releases(stage: Stage) -> None:
    """The clients connect to nodes that run the current release."""
    previous = admitted_release(stage)
    with cluster_of(stage, sidecars=1) as cluster:
        earlier, *upgraded = cluster.nodes
        earlier.binary = previous
        for node in cluster.nodes:
            node.start()
        for old, new in ((earlier, upgraded[0]), (upgraded[0], earlier)):
            with Crowd(upgraded, cluster.lead_by(old.id).redis, ALL) as crowd:
                cluster.write(cluster.lead_by(new.id), "takes", "writes")
                cut = [seat.name for seat in crowd.judge(new.redis, SWITCHOVER)]
                promptly(not cut, f"disconnected on the way to {new.id}: {cut}")


@only_azimuth
def no_acknowledged_write_is_lost_in_a_rolling_upgrade_and_on_the_way_back(stage: Stage) -> None:
    previous = admitted_release(stage)
    with cluster_of(stage, sidecars=1) as cluster:
        start_all(cluster, previous)
        roll(stage, cluster, stage.binary)
        wait_settled(cluster)
        roll(stage, cluster, previous)


def kill_primaries_during_the_upgrade(stage: Stage, with_redis: bool) -> None:
    previous = admitted_release(stage)
    with cluster_of(stage, sidecars=1, redis=AOF if with_redis else ()) as cluster:
        start_all(cluster, previous)
        kills = []
        with Writers(stage, cluster.nodes) as writers:
            for upgraded in cluster.nodes:
                restart(upgraded, stage.binary)
                for dead in {node.binary: node for node in cluster.members()}.values():
                    cluster.lead_by(dead.id)
                    writers.progress()
                    began = time.monotonic()
                    dead.kill(redis=with_redis)
                    cluster.wait_primary(but=dead)
                    # Record the time span of the failover. writers.audit() tolerates missing `async` writes from this
                    # span, because the old primary's unreplicated writes are set aside, or merged only later.
                    kills.append((began - 1, time.monotonic()))
                    writers.progress()
                    if with_redis:
                        dead.redis.restart()
                    dead.start()
                    wait_settled(cluster)
            writers.stop()
            primary = wait_settled(cluster)
            cluster.wait_same_data()
            writers.audit(primary.redis, kills)


@only_azimuth
def no_quorum_write_is_lost_when_a_primary_of_either_release_dies_during_the_upgrade(stage: Stage) -> None:
    kill_primaries_during_the_upgrade(stage, with_redis=False)


@only_azimuth
def no_quorum_write_is_lost_when_its_redis_dies_with_it(stage: Stage) -> None:
    kill_primaries_during_the_upgrade(stage, with_redis=True)


@only_azimuth
def a_node_of_the_earlier_release_stays_while_the_others_have_a_new_key(stage: Stage) -> None:
    previous = admitted_release(stage) if stage.options.previous else stage.binary
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    with Cluster(stage, start=False) as cluster:
        earlier, *later = cluster.nodes
        earlier.binary = previous
        for node in cluster.nodes:
            give_key(node, old)
            node.start()
        cluster.wait_whole()
        with Traffic(cluster.nodes) as traffic:
            for node in later:
                give_key(node, new)
            wait_until(lambda: all(why(node).endswith("new one at a1") for node in later), what="two keys")
            for member in ("b1", "a1", "c1"):
                cluster.lead_by(member)
                traffic.goes_on()
        assert not earlier.events("datagram_dropped")
        earlier.end()
        give_key(earlier, new)
        earlier.start()
        cluster.wait_whole()
        cluster.write(earlier, "k", "v")


# --- releases before 0.5.0 are refused -----------------------------------------------------------


def release_without_checkpoints(stage: Stage) -> str:
    previous = earlier_release(stage)
    if version_of(previous) >= (0, 5):
        raise Skipped("it needs a release before 0.5.0, such as --previous 691dd83b")
    return previous


def wait_refusing(node: ClusterNode, *old: ClusterNode) -> None:
    """Waits until the findings of `node` name exactly the nodes `old` as refused."""
    def refused() -> set[str]:
        findings = (node.status() or {}).get("findings", [])
        return {each["text"].split()[0] for each in findings if each["name"] == "release_refused"}
    wait_until(lambda: refused() == {each.id for each in old}, 60, f"{node.id} refuses {len(old)} nodes")


def replace(node: ClusterNode, binary: str) -> None:
    node.end()
    node.binary = binary
    node.start()


@only_azimuth
def older_nodes_are_refused_and_no_quorum_write_is_lost_if_the_members_skip_a_release(stage: Stage) -> None:
    """The operator replaces one member after the other, although none of them gets in sync again."""
    previous = release_without_checkpoints(stage)
    with cluster_of(stage, sidecars=1) as cluster:
        a, b, c, sidecar = cluster.nodes
        ledger = Ledger()
        start_all(cluster, previous)
        ledger.write(cluster.lead_by(a.id))

        cluster.text = 'partition = "merge"'
        replace(c, stage.binary)
        cluster.text = ""
        wait_refusing(c, a, b, sidecar)
        ledger.write(a)
        # A lease message that arrived before the first gossip may name a primary until that lease ends.
        wait_until(lambda: "one release at a time" in why(c), 60, f"{c.id} says why it has no primary")
        status = command_line(c, "status").stdout
        assert "member lost" not in status, status
        assert "older than 0.5.0" in command_line(c, "member", "lost", a.id, b.id).stdout
        doctor = subprocess.run([stage.binary, "doctor", "--config", c.file], capture_output=True, text=True)
        for text in (doctor.stdout, status, "".join(c.events("node_refused"))):
            assert re.search(r"a1 at \S+ runs azimuth 0\.[234]\.0", text) and "udp" not in text.lower(), text
        held(not c.status().get("primary"), "the upgraded member has a primary of its own")

        replace(b, stage.binary)
        primary = cluster.wait_primary(among=[b, c])
        wait_refusing(primary, a, sidecar)
        ledger.check(primary)
        ledger.write(primary)
        for old in (a, sidecar):
            with old.client(timeout=60) as client, contextlib.suppress(Closed):
                held(client.cmd("SET", "refused", 1) != "OK", f"{old.id} still takes writes")

        for old in (a, sidecar):
            replace(old, stage.binary)
        wait_refusing(wait_settled(cluster))
        cluster.wait_same_data()
        ledger.check(a, b, c)


@only_azimuth
def older_nodes_are_refused_by_new_members_and_a_new_sidecar(stage: Stage) -> None:
    previous = release_without_checkpoints(stage)
    with cluster_of(stage) as cluster:
        members = list(cluster.nodes)
        primary = start_all(cluster, previous)
        # These two members would be enough to found a second cluster.
        added = [cluster.add("d1", bootstrap=2), cluster.add("e1", bootstrap=2), cluster.add("s1", member=False)]
        for new in added:
            new.start()
        for new in added:
            wait_until(lambda: "older than 0.5.0" in why(new), 60, f"{new.id} says why it has no primary")
            wait_refusing(new, *members)
            held(not new.status().get("primary"), f"{new.id} has a primary")
        cluster.write(primary, "still", "serves")


# --- all at once: only the files remember --------------------------------------------------------


def remembered(node: ClusterNode) -> dict[str, Any]:
    status = node.status()["cluster"]
    return {field: status[field] for field in ("voters", "removed")}


@only_azimuth
def each_release_reads_the_others_elections_users_settings_and_scripts(stage: Stage) -> None:
    """Covers the files group.state and cluster.config. Each Redis starts empty, and without a configuration file."""
    previous = earlier_release(stage)
    with cluster_of(stage, members=4) as cluster:
        cluster.bootstrap = 3
        primary = start_all(cluster, previous)
        gone = replicas_of(cluster, primary)[-1]
        removal = command_line(primary, "member", "remove", gone.id)
        assert removal.returncode == 0, removal.stdout
        wait_until(lambda: all(remembered(node)["removed"] == [gone.id] for node in cluster.nodes), what="removed")
        gone.end()
        cluster.nodes.remove(gone)
        scripts = []
        for turn, binary in enumerate((stage.binary, previous), 1):
            change(primary, f"ACL SETUSER user{turn} on >password{turn} ~own{turn}:* +get")
            change(primary, f"CONFIG SET slowlog-max-len {turn}")
            scripts.append(change(primary, ["SCRIPT", "LOAD", f"return {turn}"]).decode())
            if binary == previous:
                prepare_downgrade(cluster, previous)
            users, state, epoch = users_at(primary), remembered(primary), primary.status()["epoch"]
            stop_all(cluster)
            for node in cluster.nodes:
                node.redis.kill()
                for snapshot in pathlib.Path(node.redis.dir).glob("*.rdb"):
                    snapshot.unlink()
                node.redis.restart()
            primary = start_all(cluster, binary)
            held(primary.status()["epoch"] > epoch, "the elections are counted anew")
            for node in cluster.nodes:
                held(remembered(node) == state, f"{node.id} has {remembered(node)} instead of {state}")
                wait_until(lambda: node is primary or reads_locally(node), 40, f"local reads at {node.id}")
                held(users_at(node) == users, f"{node.id} has the users {users_at(node)} instead of {users}")
                assert direct(node, "CONFIG GET slowlog-max-len")[1] == b"%d" % turn
                wait_until(lambda: all(direct(node, ["SCRIPT", "EXISTS", *scripts])), what=f"scripts at {node.id}")


def wait_marked(nodes: list[ClusterNode], primary: ClusterNode) -> None:
    """Waits until each node has recorded in the file aof.mark that its append-only files reach the primary's current
    offset. The nodes must run release 0.4.0 or older."""
    replid, offset = primary.redis_info("master_replid"), int(primary.redis_info("master_repl_offset"))

    def is_marked(node: ClusterNode) -> bool:
        words = "".join(file.read_text() for file in files_of(node, "aof.mark")).split()
        return replid in words and int(words[0]) >= offset
    wait_until(lambda: all(map(is_marked, nodes)), 60, "the marks of the append-only files")


def boot_with(cluster: Cluster, *binaries: str) -> None:
    """Boots the cluster. `binaries` is either one binary for all nodes, or one for each node."""
    for node, binary in zip(cluster.nodes, itertools.cycle(binaries)):
        node.binary = binary
    boot(cluster.nodes)


def recover(cluster: Cluster, fullest: ClusterNode) -> ClusterNode:
    """Waits for a primary after a crash of all members, and returns it. If the nodes report that they cannot tell whose
    files are newest, this function acts as the operator and forces the election of `fullest`, the member with the most
    data."""
    def asks(node: ClusterNode) -> bool:
        return bool(advised(node)) and "unknown age" in why(node)
    wait_until(lambda: cluster.agreed() or any(map(asks, cluster.nodes)), 60, "a primary, or a call for an operator")
    if not cluster.agreed():
        force(fullest, fullest)
    primary: ClusterNode = wait_settled(cluster)
    return primary


@only_azimuth
@needs(redis=(7, 0))
def neither_release_prefers_an_older_snapshot_to_the_others_append_only_files(stage: Stage) -> None:
    """The files belong to Redis servers that the nodes start through `redis.command`."""
    previous = release_without_checkpoints(stage)
    with cluster_of(stage, members=0) as cluster:
        cluster.bootstrap = 3
        cluster.nodes += [OwningNode(cluster, name, ("--appendonly", appendonly, *OLD_RDB))
                          for name, appendonly in (("a1", "no"), ("b1", "yes"), ("c1", "yes"))]
        start_all(cluster, previous)
        for wait_on_disk, binary in ((wait_marked, stage.binary), (wait_checkpointed, previous)):
            primary, value = cluster.lead_by("a1"), secrets.token_hex(8)
            with primary.client() as client:
                assert client.cmd("SET", "key", "in the snapshot") == "OK"
                save(primary)
                assert client.cmd("SET", "key", value) == "OK"
            wait_on_disk(cluster.nodes[1:], primary)
            cut_power(cluster.nodes)
            boot_with(cluster, binary)
            held(ask(recover(cluster, cluster.by_id("b1")), "GET key") == [value.encode()], "the last write is lost")
        stop_all(cluster)


@only_azimuth
def the_earlier_release_starts_and_votes_beside_files_that_name_an_absent_voter(stage: Stage) -> None:
    """The current release records in the file group.members that c1 is away. Releases before 0.4.0 ignore that file, so
    it is out of date when the test upgrades the cluster again."""
    previous = release_without_checkpoints(stage)
    with cluster_of(stage, redis=AOF) as cluster:
        a, b, c = cluster.nodes
        ledger = Ledger()
        start_all(cluster, stage.binary)
        ledger.write(cluster.lead_by(a.id))
        c.end()
        ledger.write(a)
        wait_behind(c, a)
        wait_checkpointed([a, b], a)
        cut_power(cluster.nodes)
        boot_with(cluster, previous)
        ledger.check(recover(cluster, a))
        dead = cluster.lead_by(a.id)
        dead.kill()
        # This election needs the votes of both remaining members, so it shows that c1 votes again.
        ledger.write(cluster.wait_primary(but=dead))
        dead.start()
        wait_settled(cluster)

        cluster.lead_by(a.id)
        b.end()
        ledger.write(a)  # These writes reach only a1 and c1.
        wait_marked([a, c], a)
        cut_power(cluster.nodes)
        boot_with(cluster, stage.binary)
        ledger.check(recover(cluster, a))


# --- all members stop in the middle of the upgrade -----------------------------------------------


def crash_with_one_whole_file(cluster: Cluster, leader: ClusterNode, fullest: ClusterNode) -> Ledger:
    """Crashes all members so that only the files of `fullest` have the last `quorum` writes. The third member is
    stopped before those writes, and the leader's files are rolled back. Returns the Ledger of all writes."""
    ledger = Ledger()
    ledger.write(cluster.lead_by(leader.id))
    wait_appending(cluster.nodes)
    shut_down([node for node in cluster.nodes if node not in (leader, fullest)])
    shorter = copy_of(leader.redis.dir)
    ledger.write(leader)
    wait_written([fullest])
    cut_power(cluster.nodes)
    put_back(shorter, leader.redis.dir)
    return ledger


@only_azimuth
def i5_a_crash_of_all_in_the_middle_of_the_upgrade_picks_no_wrong_winner(stage: Stage) -> None:
    """The only member that has all writes runs a different release from the leader."""
    previous = admitted_release(stage)
    for leads, follows in ((previous, stage.binary), (stage.binary, previous)):
        with cluster_of(stage, redis=AOF) as cluster:
            for node, binary in zip(cluster.nodes, (leads, leads, follows)):
                node.binary = binary
                node.start()
            leader, _, fullest = cluster.nodes
            ledger = crash_with_one_whole_file(cluster, leader, fullest)
            boot(cluster.nodes)
            ledger.check(recover(cluster, fullest))


@only_azimuth
def the_wait_for_an_absent_replica_follows_the_last_leader_beside_the_earlier_release(stage: Stage) -> None:
    """Only a1 runs the current release. After each power cut, c1 comes last."""
    previous = release_from_0_6(stage)
    with cluster_of(stage, redis=AOF) as cluster:
        a, b, c = cluster.nodes
        b.binary = c.binary = previous
        for node in cluster.nodes:
            node.start()

        def returns_without_c(leader: ClusterNode) -> None:
            cluster.write(cluster.lead_by(leader.id), "leader", leader.id)
            wait_appending(cluster.nodes)
            wait_checkpointed(cluster.nodes, leader)
            cut_power(cluster.nodes)
            boot([a, b])

        def waits_for_c(outlook: str) -> None:
            wait_until(lambda: cluster.agreed() or outlook in why(a) + why(b), 30, f"a wait: {outlook}")
            held(not cluster.agreed(), f"a primary was elected without {c.id}")
            boot([c])
            wait_settled(cluster)

        returns_without_c(a)
        # The limit is shorter than the wait that must not happen.
        with cluster.wait_primary(seconds=20).client() as client:
            assert client.cmd("GET", "leader") == b"a1"  # A `strong` read would count as a `quorum` write.
        boot([c])
        wait_settled(cluster)

        if version_of(previous) < (0, 7):  # It does not say that its data came from an AOF.
            returns_without_c(b)
            waits_for_c("the wait ends in")

        ledger = Ledger()
        ledger.write(cluster.lead_by(a.id))
        returns_without_c(a)
        waits_for_c("the wait has no limit")
        ledger.check(a, b, c)


@only_azimuth
def i5_checkpoints_from_before_a_leader_of_the_earlier_release_decide_nothing(stage: Stage) -> None:
    """The earlier release writes no checkpoints (replication positions stored in the data), so all members' files end
    with the same stale one. An election that trusted it would see a tie and pick the last leader, which has lost
    writes."""
    previous = release_without_checkpoints(stage)
    with cluster_of(stage, redis=AOF) as cluster:
        leader, other, fullest = cluster.nodes
        start_all(cluster, stage.binary)
        wait_checkpointed(cluster.nodes, cluster.lead_by(other.id))
        stop_all(cluster)
        start_all(cluster, previous)
        wait_marked(cluster.nodes, cluster.lead_by(leader.id))
        ledger = crash_with_one_whole_file(cluster, leader, fullest)
        boot_with(cluster, stage.binary)
        primary = recover(cluster, fullest)
        ledger.check(primary)

        # With fresh checkpoints, the cluster must recover from the next power cut without an operator.
        wait_checkpointed(cluster.nodes, primary)
        cut_power(cluster.nodes)
        boot(cluster.nodes)
        ledger.check(cluster.wait_whole())


@only_azimuth
def an_orderly_stop_of_all_needs_no_operator_at_any_step_of_the_upgrade_or_the_way_back(stage: Stage) -> None:
    old, new = earlier_release(stage), stage.binary
    marks = version_of(old) < (0, 5)
    mixed = [] if marks else [(leader, old, old, new) for leader in ("a1", "a1", "c1")]
    with cluster_of(stage, redis=AOF) as cluster:
        ledger = Ledger()
        start_all(cluster, old)
        for leader, *next_binaries in (("a1", new), ("a1", old), *mixed):
            primary = cluster.lead_by(leader)
            ledger.write(primary)
            wait_appending(cluster.nodes)
            wait_marked([node for node in cluster.nodes if marks and node.binary == old], primary)
            if primary.binary == new or not marks:
                wait_until(lambda: "checkpoints_from" in members_file(primary), what="checkpoints")
            # A leader of 0.6.0 saves its epoch there half a second late, and needs it if it restarts as 0.6.0.
            if primary.binary == next_binaries[0] == old and not marks:
                wait_noted(primary, "merge.past", primary.redis_info("master_replid"))
            shut_down(primary_last(cluster))
            boot_with(cluster, *next_binaries)
            ledger.check(wait_settled(cluster))
            kept = [file for node in cluster.nodes for file in files_of(node, "merge-*.rdb")]
            # Only a downgrade to a release without checkpoints may leave snapshots behind. That release expects
            # append-only files to be described by the file aof.mark, which is missing after a downgrade. It therefore
            # treats the data as being of unknown origin, and saves a snapshot of it.
            assert not kept or (marks and next_binaries == [old]), "\n".join(
                [f"{leader} led, then {next_binaries}: {kept}", *(node.log()[-4000:] for node in cluster.nodes)])
            for file in kept:
                file.unlink()


# --- a former primary's writes -------------------------------------------------------------------

MERGE_ALL = '[merge]\nkeys = ["*"]'  # the default before 0.7.0


def conflicts(node: ClusterNode, *options: str) -> bytes:
    """Runs `azimuth conflicts` of the node's release, by the name that all releases know. Returns its output."""
    done = subprocess.run([node.binary, "losers", "--config", node.file, *options], capture_output=True, timeout=60)
    assert done.returncode == 0, done
    return done.stdout


def conflict_log(node: ClusterNode) -> bytes:
    return conflicts(node, "--json")


def log_a_conflict(cluster: Cluster, loser: ClusterNode) -> bytes:
    """Lets the primary `loser` lose its write of the key "first" in a merge. Returns its conflict log."""
    Split(cluster, loser).write(loser=["SET first loser"], winner=["SET first winner"]).heal()
    return conflict_log(loser)


def stop_with_a_saved_tail(cluster: Cluster, loser: ClusterNode) -> None:
    """Stops all nodes while the unreplicated writes of `loser` wait to be merged. Meanwhile that node has done a full
    resync and become the primary again. So its own writes are only in the file merge-ID.tail, and the interim primary's
    writes only in merge-ID.spool."""
    Split(cluster, cluster.lead_by(loser.id)).write(
        loser=["INCRBY count 1", "RPUSH list loser", "HSET hash loser 1", "SET second loser"],
        winner=["INCRBY count 10", "RPUSH list winner", "HSET hash winner 1", "SET second winner"])
    for node in cluster.nodes:
        at_redis(node, "CONFIG SET maxmemory 1")
    loser.start()
    wait_until(lambda: "OOM" in merge_of(loser).get("reason", ""), 60, "the merge waits")
    cluster.lead_by(loser.id)
    stop_all(cluster)
    assert files_of(loser, "merge-*.tail") and files_of(loser, "merge-*.spool"), files_of(loser, "*")
    for node in cluster.nodes:
        at_redis(node, "CONFIG SET maxmemory 0")


def wait_tail_gone(cluster: Cluster, loser: ClusterNode) -> None:
    wait_until(lambda: not files_of(loser, "merge-*.tail"), 120, "the saved tail is dealt with")
    wait_settled(cluster)


def contested(node: ClusterNode) -> list[Any]:
    """Returns the values of the keys that both sides write in stop_with_a_saved_tail()."""
    return ask(node, "GET count", "LRANGE list 0 -1", "HMGET hash loser winner", "GET second")


MERGED = [b"11", [b"winner", b"loser"], [b"1", b"1"], b"winner"]
UNMERGED = [b"10", [b"winner"], [None, b"1"], b"winner"]


@only_azimuth
def a_merge_that_the_earlier_release_began_is_finished_and_its_conflict_log_is_kept(stage: Stage) -> None:
    """Covers merge-ID.tail, merge-ID.spool and losers.jsonl. The operator keeps merging on at the upgrade."""
    previous = earlier_release(stage)
    with cluster_of(stage) as cluster:
        loser = start_all(cluster, previous)
        logged = log_a_conflict(cluster, loser)
        stop_with_a_saved_tail(cluster, loser)

        cluster.text = MERGE_ALL
        start_all(cluster, stage.binary)
        wait_merge(loser, "done")
        held((values := contested(wait_settled(cluster))) == MERGED, values)
        assert ask(loser, "GET first") == [b"winner"] and conflict_log(loser).startswith(logged)
        assert filed(loser) == {(key, b"loser", "superseded") for key in ("first", "second")}
        restore(loser, "--key", "first")
        assert ask(loser, "GET first") == [b"loser"]

        logged = conflict_log(loser)
        prepare_downgrade(cluster, previous)
        stop_all(cluster)
        cluster.text = ""
        assert contested(start_all(cluster, previous)) == MERGED and conflict_log(loser) == logged


def release_from_0_6(stage: Stage) -> str:
    previous = earlier_release(stage)
    if version_of(previous) < (0, 6):
        raise Skipped("it needs release 0.6.0 or a later one, such as --previous last")
    return previous


@only_azimuth
def i20_a_tail_of_the_earlier_release_is_set_aside_and_either_release_applies_each_write_once(stage: Stage) -> None:
    """With default settings, the earlier release saves the tail to merge it, and the current one merges nothing."""
    previous = release_from_0_6(stage)
    with cluster_of(stage) as cluster:
        loser = start_all(cluster, previous)
        logged = log_a_conflict(cluster, loser)
        stop_with_a_saved_tail(cluster, loser)

        start_all(cluster, stage.binary)
        wait_tail_gone(cluster, loser)
        held((values := contested(loser)) == UNMERGED, values)
        assert conflict_log(loser).startswith(logged)
        # The earlier release had logged "second" before its merge began to wait.
        lines = sorted((line["reason"], line["key"]) for line in losers_of(loser))
        held(lines == [("superseded", "first"), ("superseded", "second"),
                       ("unmerged", "count"), ("unmerged", "hash"), ("unmerged", "list")], lines)
        conflicts(loser, "--apply", "--key", "count")
        assert ask(loser, "GET count") == [b"11"]

        logged = conflict_log(loser)
        stop_all(cluster)
        start_all(cluster, previous)
        assert conflict_log(loser) == logged
        for key in ("count", "list", "hash"):
            conflicts(loser, "--apply", "--key", key)
        held((values := contested(loser)) == MERGED, values)

        stop_all(cluster)
        start_all(cluster, stage.binary)
        conflicts(loser, "--apply", "--key", "list")
        held((values := contested(loser)) == MERGED, values)


@only_azimuth
def the_earlier_release_finishes_a_merge_that_the_current_one_began(stage: Stage) -> None:
    previous = release_from_0_6(stage)
    with cluster_of(stage, text=MERGE_ALL) as cluster:
        loser = start_all(cluster, stage.binary)
        stop_with_a_saved_tail(cluster, loser)
        start_all(cluster, previous)
        wait_tail_gone(cluster, loser)
        held((values := contested(loser)) == MERGED, values)


# --- other files and messages --------------------------------------------------------------------


@only_azimuth
def what_the_earlier_release_set_up_runs_on_and_its_join_token_admits_a_member(stage: Stage) -> None:
    """Covers the settings, key and password that `init` and `join` write."""
    previous = earlier_release(stage)
    if lacking := netns.available():
        raise Skipped(f"no network namespaces here: {lacking}")
    with Machines(stage) as machines:
        present = machines.binary
        machines.binary = shutil.copy(previous, os.path.join(harness.directory(), "previous"))
        os.chmod(machines.binary, 0o755)  # The simulated machines also run the binary as other users.
        a, b = machines.add("a"), machines.add("b")
        token = re.findall(r"azimuth join (\S+)\n", a.run("azimuth", "init"))[0]
        b.run("azimuth", "join", token)
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        assert a.ask("SET", "key", "kept", password=password) == "OK"
        machines.binary = present
        for machine in (b, a):
            machine.run("systemctl", "disable", "--now", "azimuth.service")
            machine.power_off()
        for machine in (a, b):
            machine.binary = os.path.abspath(present)
            machine.boot()
            machine.run("systemctl", "restart", "azimuth.service")
        wait_until(lambda: b.ask("SET", "probe", 1, password=password) == "OK", 60, "a primary")
        c = machines.add("c")
        assert "Voters: a, b, c" in c.run("azimuth", "join", token)
        for machine in (a, b, c):
            assert machine.ask("GET", "key", password=password) == b"kept"
            assert machine.ask("GET", "key").startswith("NOAUTH")


@only_azimuth
def a_member_of_either_release_joins_by_the_token_of_the_other(stage: Stage) -> None:
    previous = admitted_release(stage)
    if lacking := netns.available():
        raise Skipped(f"no network namespaces here: {lacking}")
    older = shutil.copy(previous, os.path.join(harness.directory(), "previous"))
    os.chmod(older, 0o755)
    with Machines(stage) as machines:
        a, c = machines.add("a"), machines.add("c")
        machines.binary = older
        b = machines.add("b")
        b.run("azimuth", "join", re.findall(r"azimuth join (\S+)\n", a.run(
            "azimuth", "init", "--durability", "quorum", "--sentinel", "shop"))[0])
        password = (a.root / "etc/azimuth/redis.password").read_text().strip()
        token = b.run("azimuth", "token").split()[-1]
        # Only the earlier release answers now, so `c` has nothing but the token.
        a.run("azimuth", "member", "remove", "a")
        a.power_off()
        c.run("azimuth", "join", token)
        for machine in (b, c):
            assert machine.ask("AZIMUTH", "DURABILITY", host=machine.address, password=password) == b"quorum"
            assert machine.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop", port=26379)[1] == b"6380"


@only_azimuth
def a_blocked_client_does_not_hold_up_a_stop_behind_an_earlier_primary(stage: Stage) -> None:
    previous, user = admitted_release(stage), ("--user", "app", "on", ">app", "~*", "+@all", "-@admin")
    with cluster_of(stage, members=1, sidecars=1, redis=user, text="[limits]\ndrain_timeout_ms = 600000") as cluster:
        primary, sidecar = cluster.nodes
        primary.binary = previous
        for node in cluster.nodes:
            node.start()
        cluster.wait_whole()
        with sidecar.client() as worker, primary.redis.connect() as admin:
            assert worker.cmd("AUTH", "app", "app") == "OK"
            worker.send("BLPOP", "q", 0)
            wait_until(lambda: b"blocked_clients:1" in admin.cmd("INFO", "clients"), what="it is blocked")
            sidecar.process.terminate()
            assert sidecar.process.wait(60) == 0


@only_azimuth
@needs((6, 2))
def i4_a_read_behind_a_confirmation_is_fresh_behind_an_earlier_primary(stage: Stage) -> None:
    """Releases before 0.6.0 give messages a position, but not confirmations."""
    with cluster_of(stage) as cluster:
        primary, upgraded, _ = cluster.nodes
        primary.binary = admitted_release(stage)
        for node in cluster.nodes:
            node.start()
        cluster.lead_by(primary.id)
        with upgraded.client() as reader, upgraded.client() as subscriber, primary.client() as worker:
            reads_next_door(reader)
            assert subscriber.cmd("SUBSCRIBE", "news")[2] == 1
            assert worker.cmd("PUBLISH", "news", "first") == 1 and subscriber.read()[2] == b"first"
            with lagging(*(node.redis for node in replicas_of(cluster, primary))):
                assert worker.cmd("SET", "k", "done") == "OK"
                assert subscriber.cmd("SUBSCRIBE", "k")[2] == 2
                assert reader.cmd("GET", "k") == b"done"
                assert worker.cmd("PUBLISH", "k", "second") == 1 and subscriber.read()[2] == b"second"


@only_azimuth
def a_node_of_an_earlier_release_ends_the_record_of_only_quorum_writes(stage: Stage) -> None:
    previous = admitted_release(stage)
    if version_of(previous) >= (0, 7):
        raise Skipped("that release tells the primary of its `async` writes")
    with cluster_of(stage, members=1, sidecars=1, listen='durability = "quorum"') as cluster:
        primary, sidecar = cluster.nodes
        record = pathlib.Path(primary.start().data_dir, "quorum.only")
        wait_until(lambda: record.exists() and record.read_text().startswith("1 "), what="the epoch is on record")
        sidecar.binary = previous
        cluster.write(sidecar.start(), "k", "v")
        wait_until(lambda: record.read_text() == "none\n", what="the record ends")
        assert f"{sidecar.id} has a client" in primary.events("writes_without_quorum")[0]


def release_without_values(stage: Stage) -> str:
    previous = admitted_release(stage)
    if version_of(previous) >= (0, 7):
        raise Skipped("that release takes the cluster's values")
    return previous


def told_of(node: ClusterNode, finding: str) -> str:
    return " ".join(each["text"] for each in node.status().get("findings", []) if each["name"] == finding)


@only_azimuth
def a_node_that_ignores_the_clusters_values_is_named_and_loses_none_as_the_primary(stage: Stage) -> None:
    previous = release_without_values(stage)
    with cluster_of(stage) as cluster:
        new, _, old = cluster.nodes
        old.binary = previous
        for node in cluster.nodes:
            node.start()
        cluster.lead_by(new.id)
        assert "runs an older azimuth" in config(old, code=1)
        assert "runs an older azimuth" in config(old, "set", "durability", "quorum", code=1)
        wait_until(lambda: "older azimuth" in config(new), what="the older node is noticed")
        said = config_soon(new, "set", "durability", "quorum")
        assert f"0.6.0 or older: {old.id}\n" in said and "Upgrade such a node" in said, said
        assert [durability_at(node) for node in cluster.nodes] == ["quorum", "quorum", "async"]

        cluster.lead_by(old.id)
        said = config(new, "set", "durability", "async", code=1)
        assert "nothing was changed" in said and old.id in said, said
        assert change(new, "ACL SETUSER app on") == "OK"
        cluster.write(new, "k", "v")
        assert durability_at(new) == "quorum"

        restart(old, stage.binary)
        cluster.lead_by(old.id)
        wait_value(cluster.nodes, "listen.durability", "quorum")
        wait_until(lambda: recorded_changes(old) == ["listen.durability was set to quorum"], what="it has the history")
        assert "older azimuth" not in config(old)


@only_azimuth
def the_way_back_does_not_end_the_clusters_quorum_in_silence(stage: Stage) -> None:
    previous = release_without_values(stage)
    with cluster_of(stage) as cluster:
        start_all(cluster, stage.binary)
        config_soon(cluster.nodes[0], "set", "durability", "quorum")
        first, *others = primary_last(cluster)
        restart(first, previous)
        for node in others:
            wait_until(lambda: first.id in told_of(node, "values_ignored"), what=f"{node.id} warns")

        for node in others:
            restart(node, previous)
        for node in cluster.nodes:
            wait_until(lambda: "durability=quorum" in command_line(node, "status").stdout, what=f"{node.id} says so")
            assert durability_at(node) == "async"

        for node in primary_last(cluster):
            restart(node, stage.binary)
        assert [setting_at(node, "listen.durability")["value"] for node in cluster.nodes] == ["quorum"] * 3

        # These are the steps of "Nodes of 0.6.0" in settings.md.
        cluster.listen = 'durability = "quorum"'
        for node in primary_last(cluster):
            restart(node, stage.binary)
        config_soon(cluster.nodes[0], "unset", "durability")
        for node in primary_last(cluster):
            restart(node, previous)
        for node in cluster.nodes:
            cluster.write(node, "k", "v")
            assert durability_at(node) == "quorum" and "durability=quorum" not in command_line(node, "status").stdout


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--previous", help="an earlier release: `last`, a commit, or a binary's path with a slash")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
