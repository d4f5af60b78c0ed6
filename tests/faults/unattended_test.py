"""Tests that a cluster comes back without an operator, and that it waits for one only if much is at stake.

If an absent voter may alone hold a `quorum` write, an election waits without limit. Otherwise it goes on at once if the
last leader is back with a sound file, and after 30 s if not.

Several clusters sit through these waits side by side. The test of the promised writes includes a crash during an
upgrade, and runs only with `--previous`.
"""
# load: 90 s, 30 % of a core
# checks: release
# checks: release --previous last --only promised_write
# full: release --previous 1b61eae7 --only promised_write
import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Generator, Iterator, Sequence
from typing import Any

from disks import (AOF, OLD_RDB, UNBUFFERED_AOF, Ledger, advised, boot, copy_of, cut_power, force, members_file,
                   put_back, save, shut_down, wait_appending, wait_checkpointed, why)
from splits import ask, at_redis, filed, run_all, wait_settled

import harness
from cluster import Cluster, ClusterNode
from harness import RedisServer, Skipped, Stage, held, needs, only_azimuth, staged, wait_until

ALWAYS = (*AOF, "--appendfsync", "always")
PRIMARY, REPLICA = "a1", "c1"
LIMITED, UNLIMITED = "the wait ends in about", "the wait has no limit"
MIB = 1 << 20
PATIENCE_S = 90  # for an election that follows the wait of 30 s
# A story brings its own cluster to a wait, yields once, and then checks how the wait has ended.
Story = Generator[None, None, None]


class AsyncLedger(Ledger):
    """A Ledger that writes with the default durability."""

    def write(self, node: ClusterNode, count: int = 20) -> None:
        for number in range(len(self.keys), len(self.keys) + count):
            self.keys.append(b"written:%d" % number)
            node.cluster.write(node, self.keys[-1], 1)


@contextlib.contextmanager
def running(stage: Stage, persistence: Sequence[str], ledger: Ledger, binary: str = "",
            **options: Any) -> Iterator[Cluster]:
    """Yields a cluster that PRIMARY leads, and whose members all have the first writes of `ledger`."""
    with Cluster(stage, redis=persistence, start=False, **options) as cluster:
        for node in cluster.nodes:
            node.binary = binary or stage.binary
            node.start()
        primary = cluster.lead_by(PRIMARY)
        ledger.write(primary)
        cluster.wait_same_data()
        if "--appendonly" in persistence:
            wait_appending(cluster.nodes)
            wait_checkpointed(cluster.nodes, primary)
        yield cluster


def all_but(cluster: Cluster, away: str) -> list[ClusterNode]:
    return [node for node in cluster.nodes if node.id != away]


def logged(cluster: Cluster, *events: str) -> list[str]:
    return [line for node in cluster.nodes for event in events for line in node.events(event)]


def kept_snapshots(node: ClusterNode) -> list[pathlib.Path]:
    return list(pathlib.Path(node.data_dir).glob("merge-*.rdb"))


def erase(*folders: str) -> None:
    for folder in folders:
        shutil.rmtree(folder)
        os.mkdir(folder, 0o700)


@contextlib.contextmanager
def unsynced_at(cluster: Cluster, nodes: Sequence[ClusterNode]) -> Iterator[None]:
    """Cuts the power of all members after the block. The files of `nodes` lose what was written inside the block."""
    copies = [copy_of(node.redis.dir) for node in nodes]
    yield
    cut_power(cluster.nodes)
    for node, copy in zip(nodes, copies):
        put_back(copy, node.redis.dir)


def says(nodes: Sequence[ClusterNode], *phrases: str) -> None:
    """Waits until one of the nodes explains its wait with all `phrases`. No primary may be elected before that."""
    def explains(node: ClusterNode) -> bool:
        held(not node.cluster.agreed([node]), f"{node.id} has a primary instead of {phrases}:\n{node.log()[-2500:]}")
        reason = why(node)
        return all(phrase in reason for phrase in phrases)
    try:
        wait_until(lambda: any(map(explains, nodes)), 30, f"the status says {phrases}")
    except harness.Late:
        print(*(f"--- {node.id}: {why(node)}" for node in nodes), sep="\n", flush=True)
        raise


def serves(cluster: Cluster, ledger: Ledger, seconds: float = 40) -> None:
    """Checks that the running members elect a primary, which has every write of `ledger` and accepts new ones."""
    primary = cluster.wait_primary(seconds=seconds)
    ledger.write(primary, 1)
    ledger.check(primary)


def becomes_whole(cluster: Cluster, ledger: Ledger) -> None:
    """Boots the absent members, and checks that all members end up with every write of `ledger`."""
    boot([node for node in cluster.nodes if not node.runs()])
    wait_settled(cluster)
    cluster.wait_same_data()
    ledger.check(*cluster.nodes)


def side_by_side(waiting: Sequence[Story], going_on: Sequence[Story]) -> None:
    """The clusters of `waiting` begin first and are checked last, so they have waited longer than those that go on."""
    with contextlib.ExitStack() as stack:
        for story in (*waiting, *going_on):
            next(stack.enter_context(contextlib.closing(story)))
        for story in (*going_on, *waiting):
            next(story, None)


# --- no wait -------------------------------------------------------------------------------------


@only_azimuth
def snapshots_keep_their_position_through_two_restarts(stage: Stage) -> None:
    ledger = Ledger()
    with running(stage, OLD_RDB, ledger) as cluster:
        a, b, c = cluster.nodes
        save(c)
        ledger.write(a)
        cluster.wait_same_data()
        save(a)
        save(b)
        cut_power(cluster.nodes)
        for node in (a, b):
            node.redis.restart().kill(signal.SIGTERM)  # Redis saves again, under a new replication id.
        becomes_whole(cluster, ledger)
        # The winner holds all that the others had, so they have nothing to keep aside.
        assert not logged(cluster, "merge_failed"), logged(cluster, "split_found", "merge_failed")
        for node in cluster.nodes:
            assert not filed(node) and not kept_snapshots(node), node.log()[-2500:]


def flushed_member_loses(stage: Stage, persistence: Sequence[str], flushed_id: str, erased_id: str) -> None:
    """After a crash, one member has lost its files, and another gets a FLUSHALL before its azimuth starts."""
    ledger = Ledger()
    with running(stage, persistence, ledger) as cluster:
        for node in cluster.nodes:
            save(node)
        cut_power(cluster.nodes)
        erase(cluster.by_id(erased_id).redis.dir)
        flushed = cluster.by_id(flushed_id)
        flushed.redis.restart()
        at_redis(flushed, "CONFIG SET min-replicas-to-write 0", "FLUSHALL")
        flushed.redis.kill(signal.SIGTERM)
        becomes_whole(cluster, ledger)


@only_azimuth
def i5_a_flushed_replica_with_an_aof_is_not_elected(stage: Stage) -> None:
    flushed_member_loses(stage, ALWAYS, "b1", PRIMARY)


@only_azimuth
def i5_a_flushed_primary_with_an_aof_is_not_elected(stage: Stage) -> None:
    flushed_member_loses(stage, ALWAYS, PRIMARY, "b1")


@only_azimuth
def i5_a_flushed_replica_with_a_snapshot_is_not_elected(stage: Stage) -> None:
    flushed_member_loses(stage, OLD_RDB, "b1", PRIMARY)


@only_azimuth
def i5_a_flushed_primary_with_a_snapshot_is_not_elected(stage: Stage) -> None:
    flushed_member_loses(stage, OLD_RDB, PRIMARY, "b1")


@only_azimuth
def a_machine_that_was_replaced_by_an_empty_one_is_not_awaited(stage: Stage) -> None:
    for replaced in (REPLICA, PRIMARY):
        ledger = Ledger()
        with running(stage, AOF, ledger) as cluster:
            cut_power(cluster.nodes)
            erase(cluster.by_id(replaced).data_dir, cluster.by_id(replaced).redis.dir)
            becomes_whole(cluster, ledger)


@only_azimuth
def a_dead_redis_without_persistence_is_not_awaited(stage: Stage) -> None:
    """The primary's Redis ends for good, while its azimuth runs on. One replica restarts, and the other is intact."""
    ledger = Ledger()
    with running(stage, (), ledger) as cluster:
        a, b, c = cluster.nodes
        harness.freeze(c.process)  # This keeps the primary from being replaced between the two faults.
        cut_power([b])
        a.redis.kill()
        c.process.send_signal(signal.SIGCONT)
        boot([b])
        cluster.wait_primary(but=a)
        serves(cluster, ledger)


@only_azimuth
def a_replica_that_lacks_30_mib_is_elected(stage: Stage) -> None:
    ledger = Ledger()
    with running(stage, (), ledger) as cluster:
        primary, *replicas = cluster.nodes
        for node in replicas:
            node.redis.freeze()
        # The value is random, so that it does not fit into the sockets' buffers even if it is compressed.
        at_redis(primary, ["SET", "import", stage.random.randbytes(30 * MIB)])
        # The renewals of the primary's lease tell the replicas how much they lack.
        heard = replicas[0].status()["cluster"]["datagrams"]["received"]
        wait_until(lambda: replicas[0].status()["cluster"]["datagrams"]["received"] > heard + 30, what="some renewals")
        cut_power([primary])
        for node in replicas:
            node.redis.thaw()
        staged(at_redis(cluster.wait_primary(but=primary), "EXISTS import") == [0], "a replica has caught up")
        serves(cluster, ledger)


def goes_on_without_the_replica(cluster: Cluster, ledger: Ledger) -> None:
    """Boots all members but REPLICA, and checks that they go on before the timer of their wait comes near its end."""
    boot(all_but(cluster, REPLICA))
    serves(cluster, ledger, PATIENCE_S)
    held(f"{LIMITED} 5 s" not in "".join(logged(cluster, "ballot_failed")), f"{REPLICA} was awaited")


@only_azimuth
def a_primary_that_is_back_with_synced_quorum_writes_awaits_nobody(stage: Stage) -> None:
    ledger = Ledger()
    with running(stage, ALWAYS, ledger) as cluster:
        wait_until(lambda: "synced_from" in members_file(cluster.by_id(PRIMARY)), what="a synced disk")
        cut_power(cluster.nodes)
        goes_on_without_the_replica(cluster, ledger)
        becomes_whole(cluster, ledger)


@only_azimuth
def a_primary_that_is_back_with_its_aof_awaits_nobody(stage: Stage) -> None:
    """The last write has reached only the disk of the replica that stays away."""
    ledger = AsyncLedger()
    with running(stage, AOF, ledger) as cluster:
        primary = cluster.by_id(PRIMARY)
        with unsynced_at(cluster, all_but(cluster, REPLICA)):
            cluster.write(primary, "last", 1)
            wait_checkpointed(cluster.nodes, primary)
        goes_on_without_the_replica(cluster, ledger)
        assert f"without {REPLICA}" in "".join(logged(cluster, "elect_without"))
        becomes_whole(cluster, ledger)
        check_merged_or_kept(cluster.by_id(REPLICA), "last")


# --- 30 s, with complete files -------------------------------------------------------------------


def synced_disks(stage: Stage, away: str) -> Story:
    ledger = Ledger()
    with running(stage, ALWAYS, ledger) as cluster:
        wait_until(lambda: all("synced_from" in members_file(node) for node in cluster.nodes), what="synced disks")
        cut_power(cluster.nodes)
        boot(all_but(cluster, away))
        says(all_but(cluster, away), f"waiting for {away}", LIMITED, "only async writes")
        yield
        serves(cluster, ledger, PATIENCE_S)
        assert f"without {away}" in "".join(logged(cluster, "elect_without"))
        becomes_whole(cluster, ledger)


def orderly_stop(stage: Stage, persistence: Sequence[str], away: str) -> Story:
    ledger = Ledger()
    with running(stage, persistence, ledger) as cluster:
        shut_down(cluster.nodes[::-1])
        boot(all_but(cluster, away))
        yield
        serves(cluster, ledger, PATIENCE_S)
        becomes_whole(cluster, ledger)


def synced_disks_and_a_lost_data_dir(stage: Stage) -> Story:
    ledger = Ledger()
    with running(stage, ALWAYS, ledger) as cluster:
        cut_power(cluster.nodes)
        erase(cluster.by_id(PRIMARY).data_dir)
        boot(cluster.nodes)
        yield
        cluster.wait_primary(seconds=PATIENCE_S)
        becomes_whole(cluster, ledger)


def told_to_wait_for_ever(stage: Stage) -> Story:
    ledger = Ledger()
    with running(stage, ALWAYS, ledger, text="force_after_ms = 0\n") as cluster:
        present = all_but(cluster, REPLICA)
        cut_power(cluster.nodes)
        boot(present)
        says(present, UNLIMITED, "only async writes")
        yield
        says(present, UNLIMITED)
        force(present[0], cluster.by_id(wait_until(lambda: advised(present[0]), what="advice")))
        serves(cluster, ledger)


def still_loading(stage: Stage) -> Story:
    """The former primary is slow to load, and alone has the last `async` writes."""
    ledger = AsyncLedger()
    with running(stage, ALWAYS, ledger) as cluster:
        primary, *replicas = cluster.nodes
        # Redis answers during a load after each KiB of an AOF's snapshot part, so the ballast has to be in that part.
        at_redis(primary, "CONFIG SET rdbcompression no", "DEBUG POPULATE 3000 ballast 1024", "BGREWRITEAOF")
        wait_appending([primary])
        with unsynced_at(cluster, replicas):
            ledger.write(primary)
            wait_checkpointed([primary], primary)
        primary.redis.options += ["--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"]
        primary.redis.start(wait=False)
        primary.start()
        boot(replicas)
        says(replicas, f"until the Redis of {primary.id} has loaded")
        yield
        says(replicas, f"until the Redis of {primary.id} has loaded")
        at_redis(primary, "CONFIG SET key-load-delay 0")
        serves(cluster, ledger)


@only_azimuth
@needs((7, 0))
def complete_files_go_on_unless_a_member_loads_or_a_setting_forbids_it(stage: Stage) -> None:
    side_by_side([told_to_wait_for_ever(stage), still_loading(stage)],
                 [synced_disks(stage, PRIMARY), synced_disks_and_a_lost_data_dir(stage),
                  orderly_stop(stage, OLD_RDB, PRIMARY), orderly_stop(stage, AOF, PRIMARY)])


@only_azimuth
def a_majority_goes_on_after_an_orderly_stop(stage: Stage) -> None:
    side_by_side([], [orderly_stop(stage, files, REPLICA) for files in (OLD_RDB, AOF)])


# --- 30 s, or no limit ---------------------------------------------------------------------------


def check_merged_or_kept(returned: ClusterNode, key: str) -> None:
    merged = ask(wait_settled(returned.cluster), f"EXISTS {key}") == [1]
    kept = {name for name, _, _ in filed(returned)}
    for snapshot in kept_snapshots(returned):
        with RedisServer("--dir", returned.data_dir, "--dbfilename", snapshot.name) as plain, plain.connect() as client:
            kept |= {name.decode() for name in client.cmd("KEYS", "*")}
    held(merged or key in kept, f"{key} is gone:\n{returned.log()[-2500:]}")


def only_async_writes(stage: Stage, away: str) -> Story:
    """The last write has reached only the disk of the member that stays away."""
    ledger = AsyncLedger()
    with running(stage, AOF, ledger) as cluster:
        present, primary = all_but(cluster, away), cluster.by_id(PRIMARY)
        with unsynced_at(cluster, present):
            cluster.write(primary, "last", 1)
            wait_checkpointed(cluster.nodes, primary)
        boot(present)
        says(present, f"waiting for {away}", LIMITED, "only async writes")
        yield
        serves(cluster, ledger, 120)
        assert f"without {away}" in "".join(logged(cluster, "elect_without"))
        becomes_whole(cluster, ledger)
        check_merged_or_kept(cluster.by_id(away), "last")


def cache(stage: Stage) -> Story:
    """The replicas restart empty. The primary is only out of reach, and still has its data in memory."""
    with running(stage, (), AsyncLedger()) as cluster:
        primary, *replicas = cluster.nodes
        cluster.write(primary, "last", 1)
        wait_until(lambda: all("diskless" in members_file(node) for node in replicas), what="no disks")
        harness.freeze(primary.process)
        cut_power(replicas)
        primary.kill()
        erase(*(node.redis.dir for node in replicas))
        boot(replicas)
        says(replicas, f"waiting for {primary.id}", LIMITED)
        yield
        ledger = AsyncLedger()
        serves(cluster, ledger, 120)
        primary.start()
        becomes_whole(cluster, ledger)
        check_merged_or_kept(primary, "last")


def first_promise(stage: Stage, *commands: str) -> Story:
    """`commands` make the cluster's first promise, about the key "last". The power fails right after their replies."""
    ledger = AsyncLedger()
    with running(stage, UNBUFFERED_AOF, ledger) as cluster:
        primary, *replicas = cluster.nodes
        with primary.client() as client, unsynced_at(cluster, replicas):
            run_all(client, *commands)
        ledger.keys.append(b"last")
        boot(replicas)
        says(replicas, f"waiting for {primary.id}", UNLIMITED, "may lose quorum writes")
        yield
        says(replicas, UNLIMITED)
        becomes_whole(cluster, ledger)


def sole_holder_lost_its_data_dir(stage: Stage) -> Story:
    """The member has forgotten its votes, but only its Redis has the last `quorum` writes."""
    ledger = Ledger()
    with running(stage, UNBUFFERED_AOF, ledger) as cluster:
        primary, *replicas = cluster.nodes
        with unsynced_at(cluster, replicas):
            ledger.write(primary)
        erase(primary.data_dir)
        boot(cluster.nodes)
        says(replicas, primary.id, UNLIMITED)
        yield
        says(replicas, UNLIMITED)
        advice = wait_until(lambda: advised(replicas[0]), what="advice")
        held(advice == primary.id, f"the advice names a member that holds less: {why(replicas[0])}")
        force(replicas[0], primary)
        serves(cluster, ledger)


def half_upgraded(stage: Stage, previous: str, upgraded: Sequence[str]) -> Story:
    """The primary stays away with the last `quorum` writes. Release 0.5.0 keeps no record that there were any.
    Later releases do, and their record must survive the upgrade."""
    ledger = Ledger()
    with running(stage, UNBUFFERED_AOF, AsyncLedger(), previous) as cluster:
        primary, *replicas = cluster.nodes
        for node in map(cluster.by_id, upgraded):
            node.end()
            node.binary = stage.binary
            node.start()
            cluster.lead_by(PRIMARY)
        wait_checkpointed(cluster.nodes, primary)
        with unsynced_at(cluster, replicas):
            ledger.write(primary, 40)  # The first 20 keys exist already.
        for node in replicas:
            node.binary = stage.binary
        boot(replicas)
        says(replicas, f"waiting for {primary.id}", UNLIMITED)
        yield
        says(replicas, UNLIMITED)
        becomes_whole(cluster, ledger)


def earlier_release(stage: Stage) -> str:
    previous = stage.options.previous
    if not previous:
        raise Skipped("it takes over a minute, and needs an earlier release: --previous last")
    built = subprocess.run([pathlib.Path(__file__).parents[1] / "earlier_release.sh", previous], capture_output=True,
                           text=True)
    if built.returncode == harness.SKIP:
        raise Skipped(built.stderr.removeprefix("skipped: ").strip())
    assert built.returncode == 0, built.stderr
    return built.stdout.strip()


@only_azimuth
def i3_a_majority_goes_on_unless_a_promised_write_is_at_stake(stage: Stage) -> None:
    previous = earlier_release(stage)
    side_by_side([first_promise(stage, "AZIMUTH DURABILITY quorum", "SET last 1"),
                  first_promise(stage, "SET last 1", "AZIMUTH CONSISTENCY strong", "GET last"),
                  half_upgraded(stage, previous, ["b1", "c1"]), half_upgraded(stage, previous, [PRIMARY]),
                  sole_holder_lost_its_data_dir(stage)],
                 [only_async_writes(stage, PRIMARY), cache(stage)])


def previous_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--previous", help="an earlier release, from 0.5.0 on: `last` or a commit")


if __name__ == "__main__":
    harness.run(__doc__, previous_option)
