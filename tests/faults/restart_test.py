"""Tests restarts of members that run their own Redis (`redis.command`). After an orderly stop, a member needs no full
resync. A kill at any moment must not destroy data that was already on the member's disk."""
# load: 30 s, 40 % of a core
# full: release --server redis-6.0
# full: release --server redis-8.8
# full: release --server valkey-9
# full: release --long --only a_save_that_only_azimuth_wants
import argparse
import contextlib
import os
import pathlib
import signal
from collections.abc import Iterator

from disks import (FOR_EVER_US, OwningNode, ask, boot, cut_power, owning_cluster, wait_checkpointed,
                   wait_info, wait_written, with_quorum)
from writers import Writers

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, wait_until
from load import reply_or_disconnect


def long_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--long", action="store_true", help="also wait until a save is given up")


def wait_for_aof(node: ClusterNode) -> None:
    wait_info(node, aof_enabled="1", aof_rewrite_in_progress="0", aof_rewrite_scheduled="0")


def copies_given(nodes: list[ClusterNode]) -> dict[str, str]:
    return {node.id: node.redis_info("sync_full") for node in nodes}


def wait_in_sync(cluster: Cluster, node: ClusterNode) -> None:
    wait_info(node, master_link_status="up")
    cluster.wait_whole()


def roll(stage: Stage, *options: str) -> None:
    with owning_cluster(stage, options=options) as cluster:
        primary = cluster.wait_whole()
        with Writers(stage, cluster.nodes, 2, ("quorum",)) as writers:
            for node in sorted(cluster.nodes, key=lambda each: each is primary):
                writers.progress(10)
                others = [each for each in cluster.nodes if each is not node]
                before = copies_given(others)
                # Some of these keys expire while the member is stopped.
                with primary.client() as client:
                    client.pipeline(*[["SET", f"brief{ms}", "x", "PX", ms] for ms in range(20, 3000, 20)])
                node.end()
                writers.progress(10)
                node.start()
                wait_in_sync(cluster, node)
                cluster.check_lease()
                assert copies_given(others) == before, node.id
            writers.stop()
            cluster.write(primary, "last", "write")
            for node in cluster.nodes:
                wait_until(lambda: ask(node, "GET", "last") == b"write", what="the last write")
                writers.audit(node.redis)


@only_azimuth
def a_rolling_restart_takes_no_full_copy(stage: Stage) -> None:
    roll(stage)


@only_azimuth
def nor_does_it_with_an_aof_alone(stage: Stage) -> None:
    roll(stage, "--save", "", "--appendonly", "yes", "--replica-serve-stale-data", "no")


@only_azimuth
def nor_does_it_with_snapshots_alone(stage: Stage) -> None:
    roll(stage, "--appendonly", "no")


class Pair:
    """A primary that is the only voter, and a non-voting replica (`node`) for the tests to stop and kill."""

    def __init__(self, cluster: Cluster, *options: str) -> None:
        self.cluster, self.primary = cluster, cluster.wait_whole()
        self.node = OwningNode(cluster, "b1", options)
        self.node.voter, self.node.bootstrap = False, 2
        cluster.nodes.append(self.node)
        self.folder = pathlib.Path(self.node.redis.dir)
        self.count = 0
        wait_in_sync(cluster, self.node.start())
        wait_for_aof(self.node)
        self.write()

    def write(self) -> None:
        self.count += 1
        self.cluster.write(self.primary, "count", self.count)
        wait_until(lambda: ask(self.node, "GET", "count") == b"%d" % self.count, what="the write arrives")

    def start_alone(self) -> int:
        """Starts the replica while the primary's azimuth is frozen, and reads the key `count` as the replica has loaded
        it from disk. Then lets the replica catch up, and returns the value that was read."""
        self.node.redis.command = ["redis-server"]
        harness.freeze(self.primary.process)
        try:
            self.node.start()
            wait_info(self.node, loading="0")
            found = int(ask(self.node, "GET", "count") or 0)
        finally:
            self.primary.process.send_signal(signal.SIGCONT)
        wait_in_sync(self.cluster, self.node)
        wait_for_aof(self.node)
        return found

    def restart_into_rewrite(self) -> None:
        self.node.end()
        self.node.redis.command += ["--rdb-key-save-delay", FOR_EVER_US]
        self.node.start()
        wait_info(self.node, master_link_status="up", aof_rewrite_in_progress="1")

    @contextlib.contextmanager
    def until_logged(self, said: str) -> Iterator[None]:
        before = self.node.log().count(said)
        yield
        wait_until(lambda: self.node.log().count(said) > before, what=said)

    @contextlib.contextmanager
    def no_full_copy(self) -> Iterator[None]:
        before = copies_given([self.primary])
        yield
        assert copies_given([self.primary]) == before


@only_azimuth
def a_kill_at_any_moment_leaves_what_the_disk_held(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        pair = Pair(cluster)
        node = pair.node
        with pair.no_full_copy():
            node.end()
            node.redis.command += ["--key-load-delay", FOR_EVER_US]
            with pair.until_logged("Server initialized"):
                node.start(wait=False)
            cut_power([node])
            assert pair.start_alone() == pair.count, "while it loads"

            pair.restart_into_rewrite()
            pair.write()
            cut_power([node])
            assert pair.start_alone() >= pair.count - 1, "while it writes its AOF"

        pair.write()
        wait_written([node])
        cut_power([node])
        assert pair.start_alone() == pair.count, "when the AOF has passed the snapshot"

        pair.write()
        assert ask(node, "CONFIG", "SET", "rdb-key-save-delay", FOR_EVER_US) == "OK"
        with pair.until_logged("Saving the final RDB snapshot"):
            node.process.terminate()
        cut_power([node])
        assert pair.start_alone() == pair.count, "while it saves"


@only_azimuth
def a_second_stop_waits_for_the_aof_and_a_damaged_snapshot_yields_to_it(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        pair = Pair(cluster)
        node = pair.node
        with pair.no_full_copy():
            pair.restart_into_rewrite()
            pair.write()
            assert ask(node, "CONFIG", "SET", "rdb-key-save-delay", 0) == "OK"
            node.end()
            assert pair.start_alone() == pair.count

        pair.write()
        node.end()
        snapshot = pair.folder / "dump.rdb"
        saved = snapshot.stat()
        snapshot.write_bytes(bytes(saved.st_size))
        os.utime(snapshot, ns=(saved.st_atime_ns, saved.st_mtime_ns))
        assert pair.start_alone() == pair.count


@only_azimuth
def after_a_stop_of_all_a_copy_does_not_wait_for_the_rewrite_of_the_old_data(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        pair = Pair(cluster)
        pair.node.end()
        pair.primary.end()
        pair.primary.seeds = []
        pair.primary.start()
        pair.node.redis.command += ["--rdb-key-save-delay", FOR_EVER_US]
        pair.node.start()
        wait_info(pair.node, master_link_status="up", aof_rewrite_in_progress="1")
        pair.write()
        assert ask(pair.node, "CONFIG", "SET", "rdb-key-save-delay", 0) == "OK"


@only_azimuth
def a_save_that_only_azimuth_wants_does_not_hold_up_the_stop(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        pair = Pair(cluster, "--save", "", "--appendonly", "yes")
        snapshot = pair.folder / "dump.rdb"
        if stage.options.long:
            for number in range(50):
                cluster.write(pair.primary, f"key{number}", os.urandom(4096).hex())
            pair.write()
            with pair.no_full_copy():  # This save takes 25 s, but never stands still.
                assert ask(pair.node, "CONFIG", "SET", "rdb-key-save-delay", 500_000) == "OK"
                pair.node.end()
                assert not pair.node.events("redis_save_given_up")
                wait_in_sync(cluster, pair.node.start())
            wait_for_aof(pair.node)
            for number in range(50):  # Such small values stay in Redis's buffer, so the file does not grow.
                cluster.write(pair.primary, f"key{number}", "value")
            pair.write()
            assert ask(pair.node, "CONFIG", "SET", "rdb-key-save-delay", FOR_EVER_US) == "OK"
            pair.node.end()
            assert pair.node.events("redis_save_given_up") and not list(pair.folder.glob("temp-*.rdb"))
        else:
            snapshot.unlink(missing_ok=True)
            snapshot.mkdir()  # A directory in place of dump.rdb makes the save fail.
            pair.node.end()
            snapshot.rmdir()
        assert pair.start_alone() == pair.count


@only_azimuth
def the_aof_stays_on_though_the_cluster_rewrites_its_settings_meanwhile(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        pair = Pair(cluster)
        with pair.primary.client() as client:
            assert client.cmd("CONFIG", "SET", "appendonly", "yes") == "OK"
            pair.node.end()
            assert client.cmd("CONFIG", "REWRITE") == "OK"
        pair.node.start()
        conf = pair.folder / "redis.conf"
        wait_until(lambda: "Generated by CONFIG REWRITE" in conf.read_text(), what="the missed CONFIG REWRITE")
        assert "\nappendonly yes\n" in conf.read_text()
        assert not pair.node.events("config_kept")


@only_azimuth
def an_added_line_overrides_an_earlier_config_set_even_with_the_default_value(stage: Stage) -> None:
    with owning_cluster(stage, 1) as cluster:
        node = cluster.wait_whole()

        def change(hz: int) -> None:
            with cluster.wait_whole().client() as client:
                assert client.cmd("CONFIG", "SET", "hz", hz) == client.cmd("CONFIG", "SET", "timeout", 900 + hz) == "OK"

        def hz_after_restart() -> int:
            node.end()
            node.start()
            wait_info(node, loading="0")
            # Settings are restored in the order of their changes, so `timeout` comes after `hz`.
            wait_until(lambda: ask(node, "CONFIG", "GET", "timeout")[1] != b"0", what="the restored settings")
            return int(ask(node, "CONFIG", "GET", "hz")[1])

        change(50)
        node.redis.command += ["--hz", "10"]
        assert hz_after_restart() == 10
        assert hz_after_restart() == 10
        change(60)
        assert hz_after_restart() == 60


@only_azimuth
def after_a_stop_of_all_the_first_write_reaches_a_disk(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "before", "the stop")
        for node in cluster.nodes:
            node.process.terminate()
        for node in cluster.nodes:
            assert node.process.wait(40) == 0
            # The power cut is to come while full copies and AOF rewrites still run.
            node.redis.command += ["--rdb-key-save-delay", "1000000"]
        boot(cluster.nodes)
        primary = cluster.wait_primary()
        cluster.write(primary, "after", "the start")
        wait_written([primary])
        cut_power(cluster.nodes)
        boot([primary])
        wait_info(primary, loading="0")
        assert ask(primary, "MGET", "before", "after") == [b"the stop", b"the start"]
        boot([node for node in cluster.nodes if node is not primary])
        winner = cluster.wait_primary()
        if winner is not primary and ask(winner, "GET", "after") is None:
            wait_until(lambda: primary.events("split_found"), what="the write is kept aside")
            harness.staged(False, "a replica's fresh snapshot lay between the last checkpoint and the write")
        assert ask(winner, "MGET", "before", "after") == [b"the stop", b"the start"]


@only_azimuth
def the_aof_of_a_killed_primary_beside_two_snapshots_needs_no_person(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        primary = cluster.wait_whole()
        others = [node for node in cluster.nodes if node is not primary]
        wait_checkpointed(cluster.nodes, primary)
        others[0].end()
        with_quorum(primary, ["SET", "key", "value"])
        others[1].end()
        cut_power([primary])
        boot(cluster.nodes)
        assert ask(cluster.wait_whole(), "GET", "key") == b"value"


@contextlib.contextmanager
def endless_rewrite(node: ClusterNode, *start: list[str]) -> Iterator[None]:
    """Keeps an AOF rewrite running at the node's Redis for the duration of the `with` block. `start` holds the commands
    that trigger the rewrite."""
    wait_for_aof(node)
    with node.redis.connect() as client:
        client.pipeline(["CONFIG", "SET", "rdb-key-save-delay", FOR_EVER_US], *start)
        wait_info(node, aof_rewrite_in_progress="1")
        yield
        client.pipeline(["CONFIG", "SET", "rdb-key-save-delay", 0], ["CONFIG", "SET", "appendonly", "no"],
                        ["CONFIG", "SET", "appendonly", "yes"])


@only_azimuth
def a_member_counts_only_once_writes_reach_its_disk(stage: Stage) -> None:
    with owning_cluster(stage, options=("--appendfsync", "always")) as cluster:
        primary = cluster.wait_whole()
        member, other = (node for node in cluster.nodes if node is not primary)
        other.end()
        with_quorum(primary, ["SET", "key", "old"])
        # During an ordinary rewrite Redis keeps appending to its AOF, so the member must still count for `quorum`
        # writes.
        with endless_rewrite(member, ["BGREWRITEAOF"]):
            asked = int(member.redis_info("total_commands_processed"))
            wait_until(lambda: int(member.redis_info("total_commands_processed")) > asked + 60, what="some rounds")
            with_quorum(primary, ["SET", "key", "new"])
        with primary.client() as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            # REPLICAOF NO ONE makes the member's azimuth start a full resync. Redis then has no usable AOF until the
            # following rewrite ends, so the member must not count for `quorum` writes.
            with endless_rewrite(member, ["REPLICAOF", "NO", "ONE"]):
                wait_until(lambda: "append-only file" in str(member.get("/readyz/synced")), what="not synced")
                assert reply_or_disconnect(client, "SET", "key", "on one disk") != "OK"
                assert ask(member, "GET", "key") == b"on one disk"
        wait_until(lambda: member.get("/readyz/synced")[0] == 200, what="synced")
        with_quorum(primary, ["SET", "key", "on two disks"])


@only_azimuth
def a_member_that_stops_in_order_gets_a_larger_backlog(stage: Stage) -> None:
    with owning_cluster(stage) as cluster:
        primary = cluster.wait_whole()
        stopped, other = (node for node in cluster.nodes if node is not primary)
        stopped.end()
        wait_until(lambda: all(int(node.redis_info("repl_backlog_size")) > 16 << 20 for node in (primary, other)),
                   what="larger backlogs")
        stopped.start()
        wait_info(primary, repl_backlog_size=str(16 << 20))


if __name__ == "__main__":
    harness.run(__doc__, long_option)
