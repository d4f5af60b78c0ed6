"""Tests `azimuth restore`. Whatever fails, either all members end up with the file's data, or all keep their old data
(I5 in session/invariants.md)."""
# load: 65 s, 26 % of a core
# checks: dev
# checks: tsan --only after_flushall
# full: release --all-kills
# full: release --server redis-8.0
# full: release --server valkey-9
# full: release --tls --only after_flushall
import argparse
import contextlib
import gzip
import itertools
import os
import shutil
import signal
import subprocess

from backups import (azimuth, command_line, digest, fails, fill, folder, replica_of, saved_file, succeeds, wait_alike,
                     wait_progress, wait_seen_whole)
from splits import MergingCluster, Split, ask, at_redis, run_all

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, needs, only_azimuth, wait_until
from load import DISCONNECTED, Loop, Loops, ask_anew, reply_or_disconnect
from resp import RespError

# Each pair holds an event in the log of the node that loads the file, and the process to kill when that event appears.
KILLS = list(itertools.product(("restore_loading", "restore_loaded", "leads"),
                               ("command", "its Redis", "its azimuth", "both", "the primary")))


def options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--all-kills", action="store_true", help="kill each process at each step, not three by --seed")


@only_azimuth
def after_flushall_all_keys_are_back_also_after_a_kill(stage: Stage) -> None:
    with Cluster(stage, sidecars=1) as cluster:
        primary, sidecar = wait_seen_whole(cluster), cluster.nodes[-1]
        with primary.client() as client:
            fill(client, "key", 3000)
        ask(primary, "SELECT 5", "HSET hash field value", "EXPIRE hash 9000")
        file, wanted = folder() / "backup.rdb", digest(primary.redis)
        succeeds(azimuth(stage, primary, "backup", file))
        ask(primary, "FLUSHALL", "SET later 1")

        fails(azimuth(stage, sidecar, "restore", file, "--yes"), "has no Redis", "a1, b1 and c1")
        fails(azimuth(stage, primary, "restore", file), "--yes")
        fails(azimuth(stage, primary, "restore", "-", given=file.read_bytes()), "--yes")
        fails(azimuth(stage, primary, "restore", file, given=b"n\n"), "Replace ALL data", "cancelled")
        assert ask(primary, "DBSIZE") == [1]

        *sessions, hearing = [node.client() for node in (*cluster.nodes, primary)]
        assert hearing.cmd("AZIMUTH", "ERRORS", "on") == "OK"
        assert all(session.cmd("SET", "mine", "1") == "OK" for session in (*sessions, hearing))
        succeeds(azimuth(stage, primary, "restore", file, given=b"y\n"), "3001 keys are on a1, b1 and c1")
        assert {digest(node.redis) for node in cluster.members()} == {wanted}
        assert cluster.wait_primary() is primary
        for node, session in zip(cluster.nodes, sessions):
            with session:
                assert reply_or_disconnect(session, "GET", "mine") == DISCONNECTED, "the session is not told"
            assert ask_anew(node, "GET", "mine") is None
        with hearing:
            assert str(hearing.cmd("GET", "mine")).startswith("TRYAGAIN"), "the session is not told"
            assert hearing.cmd("GET", "mine") is None
        assert at_redis(primary, "CONFIG GET repl-diskless-load")[0][1] == b"disabled"

        primary.kill(redis=True)
        assert digest(cluster.wait_primary(but=primary).redis) == wanted
        primary.redis.restart()
        primary.start()
        assert wait_alike(cluster) == wanted


class Newcomer(Loop):
    """A client that increments a counter on a new connection each time. A lasting connection would be disconnected by
    the restore, because its earlier writes are gone."""

    def __init__(self, node: ClusterNode) -> None:
        super().__init__(node.id)
        self.node = node
        self.replies: list[object] = []

    def step(self) -> None:
        self.replies.append(ask_anew(self.node, "INCR", "count"))
        self.done += 1


@only_azimuth
def writes_wait_and_go_on_in_the_restored_data(stage: Stage) -> None:
    file, _ = saved_file(1000)
    with Cluster(stage) as cluster:
        wait_seen_whole(cluster)
        with Loops(map(Newcomer, cluster.nodes)) as writers:
            writers.progress(1)
            succeeds(azimuth(stage, replica_of(cluster), "restore", "-", "--yes", given=file.read_bytes()))
            writers.progress(4)
            writers.stop()
        replies = [reply for writer in writers.clients for reply in writer.replies]
        assert [reply for reply in replies if not isinstance(reply, int)] == []
        assert replies.count(1) == 2, "the count begins once in the old data, and once in the new"
        wait_alike(cluster)
        assert ask(cluster.nodes[0], "DBSIZE") == [1001]


@only_azimuth
@needs((7, 0))  # Before Redis 7.0, azimuth's own replication connection takes a full snapshot too.
def i3_nothing_counts_as_copied_before_the_first_copy(stage: Stage) -> None:
    file, _ = saved_file(1000, "SET k restored")
    with Cluster(stage, sidecars=1, errors=True) as cluster, contextlib.ExitStack() as stack:
        primary, loader = wait_seen_whole(cluster), replica_of(cluster)
        ask(primary, "ACL SETUSER plain on nopass ~* +@all -role", "ACL SETUSER mute on nopass ~* +@all -spublish")
        # Slow down snapshots so much that no replica finishes its full resync during this test.
        at_redis(loader, "CONFIG SET rdb-key-save-delay 500000")
        stack.callback(loader.redis.kill, signal.SIGTERM)  # SIGTERM also ends the child that Redis has forked.
        command = stack.enter_context(subprocess.Popen(command_line(stage, loader, "restore", file, "--yes"),
                                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        stack.callback(command.kill)
        cluster.wait_primary(but=primary)
        waiting = []
        for node, user, (level, request) in itertools.product(cluster.nodes, ("default", "plain"), (
                ("CONSISTENCY strong", "GET k"), ("DURABILITY quorum", "SETNX k other"))):
            client = stack.enter_context(node.client(timeout=60))
            assert client.pipeline(["AUTH", user, "any"], ["AZIMUTH", *level.split()]) == ["OK", "OK"]
            waiting.append((client, node.id, user, request))
        for client, _, _, request in waiting:
            client.send(*request.split())
        for client, *what in waiting:
            reply = client.read()
            assert isinstance(reply, RespError), (what, reply)
        with primary.client() as client:
            assert run_all(client, "AUTH mute any", "SETNX k other", "WAIT 1 100") == ["OK", 0, 0]


@only_azimuth
def a_file_that_does_not_load_changes_nothing(stage: Stage) -> None:
    whole = saved_file(3000)[0].read_bytes()
    unchecked = whole[:-8] + bytes(8)  # Zero the checksum, as Redis does with `rdbchecksum no`.
    with Cluster(stage, redis=("--maxmemory", "20mb")) as cluster:
        primary, replica = wait_seen_whole(cluster), replica_of(cluster)
        ask(primary, "SET old 1")
        old, epoch = wait_alike(cluster), primary.status()["epoch"]

        def refused(data: bytes, *said: str) -> None:
            fails(azimuth(stage, replica, "restore", "-", "--yes", given=data), *said)

        fails(azimuth(stage, replica, "restore", folder() / "none", "--yes"), "No such file")
        refused(b"", "empty")
        refused(b"*1\r\n$4\r\nPING\r\n", "not an RDB file")
        select = b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
        for aof in (select, whole + select, b"file appendonly.aof.1.base.rdb seq 1 type b\n"):
            refused(aof, "append-only file", "SAVE")
        fails(azimuth(stage, replica, "restore", folder(), "--yes"), "append-only file", "SAVE")
        refused(gzip.compress(whole), "compressed")
        refused(b"VCS\1\1\0\1\x04\x22\x4d\x18" + whole, "rdbcompression lz4", "SAVE")
        refused(whole[:len(whole) // 2], "cut short")
        refused(whole[:-1], "cut short")
        refused(whole[:5000] + bytes([whole[5000] ^ 1]) + whole[5001:], "damaged")
        refused(b"REDIS0079" + whole[9:], "newer", "version 79")
        refused(whole + bytes(30 << 20), "maxmemory")
        assert not replica.events("restore_loading"), "Redis was given one of these"

        refused(saved_file(1, "DEBUG POPULATE 400 zeros 100000")[0].read_bytes(), "needs more than the maxmemory")
        wait_seen_whole(cluster)
        # The cut falls inside a value of 100 bytes. Between two keys, it would leave a valid file.
        in_a_value = whole.index(b"new1500") + 50
        refused(unchecked[:in_a_value] + unchecked[-9:], "its log says why", "keeps its old data")
        if replica.redis_role() == "down":
            replica.redis.restart()
        wait_seen_whole(cluster)
        # Redis exits when it loads a file with a database number beyond its `databases`, so the test has to restart it.
        far = saved_file(1, "SELECT 20", "SET key 1", options=("--databases", "32"))[0]
        refused(far.read_bytes(), "its log says why", "keeps its old data")
        replica.redis.kill()
        replica.redis.restart()
        assert wait_alike(cluster) == old and primary.status()["epoch"] == epoch
        assert not [name for name in os.listdir(replica.data_dir) if "rdb" in name or "draft" in name]


@only_azimuth
def a_former_primary_that_was_away_merges_nothing_and_a_power_cut_keeps_the_file(stage: Stage) -> None:
    file, wanted = saved_file(500)
    with MergingCluster(stage, redis=("--appendonly", "yes")) as cluster:
        ask(cluster.wait_whole(), "SET old 1")
        split = Split(cluster).write(loser=["SET tail 1"], winner=["SET later 1"])
        winner = split.winner
        wait_until(lambda: sum(each["ready"] for each in winner.status()["members"]) == 2, what="a replica")
        # Append a 40-byte end-of-file delimiter, as in the output of `redis-cli --rdb -`.
        marked = file.read_bytes() + b"0123456789" * 4
        succeeds(azimuth(stage, winner, "restore", "-", "--yes", given=marked), f"still to copy them: {split.loser.id}")
        split.loser.start()
        assert wait_alike(cluster) == wanted

        file, wanted = saved_file(400)
        succeeds(azimuth(stage, replica_of(cluster), "restore", file, "--yes"))
        for node in cluster.nodes:
            node.kill(redis=True)
        for node in cluster.nodes:
            node.redis.restart()
            node.start()
        assert wait_alike(cluster) == wanted

        # A former voter loses its data directory and rejoins as a non-voting member. The restore must not wait for its
        # vote.
        reader = replica_of(cluster)
        voter = next(node for node in cluster.nodes if node is not reader)
        wait_until(lambda: azimuth(stage, voter, "member", "remove", reader.id).returncode == 0, 60, "it is out")
        reader.kill()
        at_redis(reader, "REPLICAOF NO ONE", "CONFIG SET min-replicas-to-write 0", "FLUSHALL")
        shutil.rmtree(reader.data_dir)
        reader.voter, reader.bootstrap = False, 0
        reader.start()
        wait_until(lambda: reader.status()["cluster"]["removed"] == [reader.id], 60, "it knows that it is out")
        succeeds(azimuth(stage, voter, "member", "add", reader.id))
        wait_seen_whole(cluster)
        file, wanted = saved_file(300)
        succeeds(azimuth(stage, voter, "restore", file, "--yes"))
        assert wait_alike(cluster) == wanted


@only_azimuth
def i9_a_right_that_is_taken_after_the_question_stops_the_restore(stage: Stage) -> None:
    file, _ = saved_file(10)
    with Cluster(stage) as cluster:
        primary, loader = wait_seen_whole(cluster), replica_of(cluster)
        ask(primary, "SET old 1")
        old = wait_alike(cluster)
        at_redis(loader, "ACL SETUSER restorer on >pw +replicaof")
        with subprocess.Popen(command_line(stage, loader, "restore", file, "--user", "restorer"), stdin=subprocess.PIPE,
                              stderr=subprocess.PIPE, env={**os.environ, "REDISCLI_AUTH": "pw"}) as command:
            assert command.stderr and command.stderr.read(7) == b"Replace", "three members need no warning"
            at_redis(loader, "ACL SETUSER restorer -replicaof")
            command.communicate(b"y\n", timeout=120)
        assert command.returncode == 1 and "+replicaof" in str(loader.events("restore_failed"))
        assert wait_alike(cluster) == old and not loader.events("restore_loading")


@only_azimuth
def two_members_are_warned_and_a_failed_restore_is_neither_read_nor_elected(stage: Stage) -> None:
    file, wanted = saved_file(300)
    # Shorten `hold_timeout_ms`, because a read below waits that long for a primary. With `errors=True` the client stays
    # connected after that timeout, and its further reads are refused at once.
    with Cluster(stage, members=2, witnesses=1, errors=True, text="hold_timeout_ms = 2000\n") as cluster:
        cluster.wait_whole()
        wait_until(lambda: all(len(node.status()["cluster"]["voters"]) == 3 for node in cluster.nodes), what="3 voters")
        primary, loader = wait_seen_whole(cluster), replica_of(cluster)
        ask(primary, "SET old 1")
        old = wait_alike(cluster)
        at_redis(loader, "CONFIG SET key-load-delay 3000")
        with subprocess.Popen(command_line(stage, loader, "restore", file, "--yes"), stderr=subprocess.PIPE) as command:
            wait_until(lambda: loader.events("restore_loading"), what="the load")
            primary.kill()
            said = command.communicate(timeout=120)[1]
        assert b"Warning: only the primary has the old data" in said and b"keeps its old data" in said, said
        assert digest(loader.redis) == wanted
        with loader.client(timeout=60) as client:
            client.cmd("AZIMUTH", "CONSISTENCY", "eventual")
            # Read many times. The first reads only make the node connect to its own Redis, so only later ones could
            # return the file's data.
            assert not any(isinstance(client.cmd("GET", "new0"), bytes) for _ in range(2000)), "the file is read"
        primary.start()
        assert wait_alike(cluster) == old
        wait_seen_whole(cluster)
        succeeds(azimuth(stage, loader, "restore", file, "--yes"), "Warning")
        assert wait_alike(cluster) == wanted


@only_azimuth
def it_waits_for_a_member_that_falls_silent_with_its_copy(stage: Stage) -> None:
    file, wanted = saved_file(300)
    with Cluster(stage) as cluster:
        primary, loader = wait_seen_whole(cluster), replica_of(cluster)
        slow = next(node for node in cluster.nodes if node not in (primary, loader))
        at_redis(slow, "CONFIG SET key-load-delay 10000")
        pid = int(slow.redis_info("process_id"))
        with subprocess.Popen(command_line(stage, loader, "restore", file, "--yes"), stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as command:
            wait_until(lambda: slow.status()["cluster"]["sync"]["state"] == "loading", 60, "the copy has arrived")
            os.kill(pid, signal.SIGSTOP)
            try:
                wait_progress(command.stderr, f"{slow.id} is (dropping its old|loading its) data")
            finally:
                os.kill(pid, signal.SIGCONT)
            said = command.communicate(timeout=120)
        assert command.returncode == 0 and b"still to copy" not in said[0], said
        assert said[0].startswith(b"restored: ") and said[0].count(b"\n") == 1, said
        assert wait_alike(cluster) == wanted


def kill_during_restore(stage: Stage, cluster: Cluster, step: str, victim: str) -> None:
    file, new = saved_file(300)
    primary, loader = wait_seen_whole(cluster), replica_of(cluster)
    old, seen = wait_alike(cluster), len(loader.events(step))
    at_redis(loader, "CONFIG SET key-load-delay 500", "CONFIG SET rdb-key-save-delay 500")
    with subprocess.Popen(command_line(stage, loader, "restore", file, "--yes"), stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as command:
        wait_until(lambda: len(loader.events(step)) > seen, 60, step)
        node = primary if victim == "the primary" else loader
        if victim == "command":
            command.kill()
        elif victim == "its Redis":
            node.redis.kill()
        else:
            node.kill(redis=victim != "its azimuth")
        if node.redis_role() == "down":
            node.redis.restart()
        if not node.runs():
            node.start()
        said = command.communicate(timeout=120)[0]
    wait_until(lambda: len(loader.events("restore_failed") + loader.events("restore_done")) > 0 or victim != "command",
               60, "the node has noticed")
    ended = wait_alike(cluster)
    print(f"       {victim} at {step}: {'new' if ended == new else 'old'} data; {said.decode().strip()}", flush=True)
    assert ended in (old, new), "neither the old data nor the file's"
    assert ended == new or command.returncode != 0, said
    assert ended == old or b"keeps its old data" not in said, said


@only_azimuth
def a_kill_at_any_step_leaves_the_old_data_or_the_new(stage: Stage) -> None:
    for step, victim in KILLS if stage.options.all_kills else stage.random.sample(KILLS, 3):
        with Cluster(stage) as cluster:
            with cluster.wait_whole().client() as client:
                fill(client, "old", 300)
            kill_during_restore(stage, cluster, step, victim)


if __name__ == "__main__":
    harness.run(__doc__, options)
