"""Simulates power cuts under write load: all processes of all members are killed at once, and restart in random order.

Once the last voter is back, the cluster must serve clients again without an operator, both at the members and at a
sidecar that kept running. It must have every write that was on the last primary's disk.
"""
# load: 105 s, 25 % of a core
# checks: release
# suite: release --rounds 1 --only every_quorum_write
# full: release --rounds 20 --only all_come_back
import os
import shutil
import time

from disks import (AOF, OLD_RDB, UNBUFFERED_AOF, boot, cut_power, force, owning_cluster, save, start_with,
                   wait_checkpointed)
from writers import Writers

import harness
from cluster import Cluster
from harness import RedisServer, held, needs, only_azimuth, wait_until

RDB = ("--save", "1 1")
ALL = 10 ** 9


def rounds_option(parser):
    parser.add_argument("--rounds", type=int, default=2)


def on_disk(writers, redis):
    """Returns the writes that a new redis-server loads from a copy of the files of `redis`."""
    copy = RedisServer(*redis.options, start=False)
    shutil.copytree(redis.dir, copy.dir, dirs_exist_ok=True, ignore=shutil.ignore_patterns("temp-*", "log", "redis.*"))
    with copy.start():
        return writers.held_by(copy, ALL)


def lose(node):
    """Simulates the loss of the node's machine together with its disk."""
    node.kill(redis=True)
    shutil.rmtree(node.data_dir)
    shutil.rmtree(node.redis.dir)
    os.mkdir(node.redis.dir)


def serve_again(stage, cluster, writers):
    """Cuts the power once. Returns the time from the start of the last member until all writers were served again."""
    primary = cluster.wait_whole()
    members = cluster.members()
    writers.progress(20)
    # Freeze one replica, so that it lacks even writes from well before the power cut. This outdated replica may be the
    # first member to restart.
    late = stage.random.choice([node for node in members if node is not primary])
    late.redis.freeze()
    writers.progress(20)
    cut_power(members)
    kept = on_disk(writers, primary.redis)
    stage.random.shuffle(members)
    for node in members:
        time.sleep(stage.random.random())
        began = time.monotonic()
        boot([node])
    writers.progress(1)
    took = time.monotonic() - began
    successor = cluster.wait_whole()
    lost = kept - writers.held_by(successor.redis, ALL)
    held(not lost, f"{len(lost)} of {len(kept)} writes on the disk of {primary.name} are not at {successor.name}, "
                   f"started as {[node.name for node in members]}; {late.name} was behind")
    return took


def cut_under_writers(stage, cluster):
    """Cuts the power `--rounds` times while clients write. Returns the stopped Writers, so that the caller can audit
    their writes."""
    cluster.wait_whole()
    with Writers(stage, cluster.nodes, 4) as writers:
        took = [serve_again(stage, cluster, writers) for _ in range(stage.options.rounds)]
        writers.stop()
    print(f"       served {' '.join(f'{each:.1f}' for each in took)} s after the last member was started", flush=True)
    return writers


def play(stage, persistence):
    with Cluster(stage, sidecars=1, redis=persistence) as cluster:
        cut_under_writers(stage, cluster)
        cluster.wait_same_data()


@only_azimuth
def i5_all_come_back_with_their_rdb_files(stage):
    play(stage, RDB)


@only_azimuth
def i5_all_come_back_with_their_append_only_files(stage):
    play(stage, AOF)


@only_azimuth
def i5_all_come_back_with_both(stage):
    play(stage, RDB + AOF)


@only_azimuth
def i5_all_come_back_with_redis_command(stage):
    with owning_cluster(stage, sidecars=1) as cluster:
        cut_under_writers(stage, cluster)


@only_azimuth
def i3_all_come_back_with_redis_command_and_every_quorum_write(stage):
    """This test needs `appendfsync always`. With `everysec`, Redis keeps writes in memory during an fsync, so even
    killing the process may lose some."""
    with owning_cluster(stage, options=("--appendfsync", "always"), sidecars=1) as cluster:
        cut_under_writers(stage, cluster).audit(cluster.wait_whole().redis, [(0, time.monotonic())])


@only_azimuth
def i5_no_older_rdb_file_beats_the_append_only_file_of_the_last_primary(stage):
    """The last primary must be elected again. Its rivals are two voters with old RDB files, and a non-voting member
    that also has an append-only file."""
    with Cluster(stage, members=4, start=False) as cluster:
        cluster.bootstrap = 3
        cluster.nodes[3].voter = False
        start_with(cluster, UNBUFFERED_AOF, OLD_RDB, OLD_RDB, AOF)
        keeper = cluster.lead_by("a1")
        with Writers(stage, cluster.nodes, 4) as writers:
            for _ in range(stage.options.rounds):
                serve_again(stage, cluster, writers)
                assert cluster.wait_whole() is keeper
            writers.stop()
        cluster.wait_same_data()


def survives_in_a_mix(stage, *persistences, saved_last=False):
    """Checks that the last write survives a power cut when each member has its own persistence options. The first
    member is the primary. The last write is only in the members' append-only files or, with `saved_last`, only in the
    primary's RDB file."""
    with Cluster(stage, start=False) as cluster:
        start_with(cluster, *persistences)
        primary = cluster.lead_by("a1")
        replicas = cluster.nodes[1:]
        with primary.client() as client:
            assert client.cmd("SET", "key", "old") == "OK"
            if persistences[0]:
                save(primary)
            assert client.cmd("SET", "key", "newer" if saved_last else "last") == "OK"
            wait_checkpointed([node for node in cluster.nodes if AOF[0] in node.redis.options], primary)
            if saved_last:
                for node in replicas:
                    node.redis.freeze()
                assert client.cmd("SET", "key", "last") == "OK"
                save(primary)
        cut_power(cluster.nodes)
        boot(stage.random.sample(cluster.nodes, 3))
        with cluster.wait_whole().client() as client:
            assert client.cmd("GET", "key") == b"last"
        cluster.wait_same_data()


@only_azimuth
@needs(redis=(7, 0))  # Before Redis 7.0, a primary does not restore its offset from its RDB file.
def i5_mixed_two_append_only_files_beat_the_older_rdb_file_of_the_primary(stage):
    survives_in_a_mix(stage, OLD_RDB, AOF, AOF)


@only_azimuth
@needs(redis=(7, 0))
def i5_mixed_one_append_only_file_beats_older_rdb_files(stage):
    survives_in_a_mix(stage, OLD_RDB, OLD_RDB, AOF)


@only_azimuth
def i5_mixed_the_newer_rdb_file_of_the_primary_beats_append_only_files(stage):
    survives_in_a_mix(stage, OLD_RDB, AOF, AOF, saved_last=True)


@only_azimuth
def i5_mixed_the_primary_and_one_replica_have_append_only_files(stage):
    survives_in_a_mix(stage, AOF, OLD_RDB, AOF)


@only_azimuth
def i5_mixed_the_primary_kept_nothing(stage):
    survives_in_a_mix(stage, (), OLD_RDB, AOF)


@only_azimuth
def the_append_only_file_of_a_primary_that_stopped_in_order_wins_beside_one_intact_member(stage):
    """Only one replica's Redis keeps running. In practice this situation arises when all members are restarted
    together, and one replica is back and in sync before the primary stops."""
    with Cluster(stage, redis=AOF) as cluster:
        primary = cluster.wait_whole()
        restarted, intact = (node for node in cluster.nodes if node is not primary)
        cluster.write(primary, "key", "value")
        wait_checkpointed(cluster.nodes, primary)
        restarted.kill(redis=True)
        intact.kill()
        primary.end()
        primary.redis.kill()
        for node in (primary, restarted):
            node.redis.restart()
        for node in cluster.nodes:
            node.start()
        with cluster.wait_whole().client() as client:
            assert client.cmd("GET", "key") == b"value"
        cluster.wait_same_data()


@only_azimuth
def a_majority_that_is_lost_for_good_is_replaced(stage):
    """Empty nodes start under the old names, and an operator then follows the advice in /status."""
    with Cluster(stage) as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "key", "value")
        cluster.wait_same_data()
        keeper, *lost = sorted(cluster.nodes, key=lambda node: node is primary)
        for node in lost:
            lose(node)

        def why(words):
            wait_until(lambda: words in (keeper.status() or {}).get("why", ""), 30, f"{words!r} at {keeper.name}")
        why("if they are lost for good, start empty ones under their names")
        boot(lost)
        why("AZIMUTH ELECT FORCE")
        force(keeper, keeper)
        assert cluster.wait_whole() is keeper
        cluster.wait_same_data()
        with keeper.client() as client:
            assert client.cmd("GET", "key") == b"value"


@only_azimuth
def a_voter_that_stays_away_is_waited_for_as_long_as_the_settings_say(stage):
    with Cluster(stage, redis=AOF, text="force_after_ms = 3000\n") as cluster:
        primary = cluster.wait_whole()
        cluster.write(primary, "key", "value")
        wait_checkpointed(cluster.nodes, primary)
        away = next(node for node in cluster.nodes if node is not primary)
        cut_power(cluster.nodes)
        back = [node for node in cluster.nodes if node is not away]
        boot(back)
        wait_until(lambda: any(f"waiting for {away.id}" in (node.status() or {}).get("why", "") for node in back), 20,
                   "the reason")
        assert cluster.wait_primary(among=back) is primary
        assert f"waiting for {away.id}" in primary.status()["why"]
        with primary.client() as client:
            assert client.cmd("GET", "key") == b"value"
        boot([away])
        assert cluster.wait_whole() is primary
        wait_until(lambda: "why" not in primary.status(), what="nothing more to say")


@only_azimuth
def a_sidecar_finds_the_group_that_its_members_have_founded_anew(stage):
    """The members lose all their files, as containers without volumes do."""
    with Cluster(stage, sidecars=1) as cluster:
        sidecar = cluster.by_id("s1")
        for _ in range(2):
            cluster.wait_whole()
            cluster.write(sidecar, "key", "value")
            cut_power(cluster.members())
            for node in cluster.members():
                lose(node)
                node.redis.restart()
                node.start()
        cluster.wait_whole()
        cluster.write(sidecar, "key", "new")
        cluster.wait_same_data()
        with cluster.nodes[0].client() as client:
            assert client.cmd("GET", "key") == b"new"


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
