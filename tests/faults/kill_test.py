"""Kills under load: the primary's redis-server, then a whole node, again and again (I3, I6, I7).

Writers at every node never pause. What a quorum acknowledged is never lost; what Redis alone
acknowledged is lost only if it was acknowledged at the moment of the kill and no survivor had it.
The failover is over within the default hold time: a write that a survivor gets meanwhile is answered.
"""
# load: 20 s, 55 % of a core
# run: --rounds 2
# checks: dev --rounds 2
# checks: tsan --rounds 2 --only a_killed_node
# checks: release --server valkey-9 --rounds 2 --only a_killed_redis
# full: release --server valkey-9
# full: release --server redis-8.0
# full: release --rounds 20
import contextlib
import os
import signal
import time
from pathlib import Path

from writers import Writers

import harness
from cluster import Cluster
from harness import Stage, in_time, only_azimuth, wait_until
from load import DISCONNECTED, reply_or_disconnect
from resp import encode

# A write may be lost that was acknowledged so shortly before the kill. Its reply may be read a
# while later, on a busy machine.
BEFORE_S, AFTER_S = 1.0, 2.0


def rounds_option(parser):
    parser.add_argument("--rounds", type=int, default=4)


def kill_if_running(process: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(process, signal.SIGKILL)


def begin_write(node):
    """Without its EXEC it cannot have run, so only the lack of a primary is a reason to disconnect its client."""
    client = node.client(timeout=40)
    client.send_raw(encode(["MULTI"]) + encode(["SET", "during-failover", node.id]))
    return client


def finish_write(client):
    with client:
        for command, expected in (((), "OK"), ((), "QUEUED"), (("EXEC",), ["OK"])):
            reply = reply_or_disconnect(client, *command)
            in_time(reply != DISCONNECTED, "the failover has outlasted the hold time")
            assert reply == expected, reply


def kill_round(cluster, writers, whole_node, report):
    """Kills the primary (its Redis, or all of it), waits until everybody gets on, brings it back."""
    primary = cluster.wait_whole()
    survivors = [node for node in cluster.nodes if node is not primary]
    writers.progress(50)
    if whole_node:
        primary.process.send_signal(signal.SIGKILL)
    primary.redis.kill()
    killed = time.monotonic()
    waiting = [begin_write(node) for node in survivors]
    had = set()
    for node in survivors:
        had |= writers.held_by(node.redis)
    for client in waiting:
        finish_write(client)
    successor = cluster.wait_primary(but=primary, among=survivors)
    first = wait_until(lambda: writers.first_after(killed, primary.redis.port), what="a write at the successor")
    report.append((first - killed) * 1000)
    writers.progress(20)
    primary.kill(redis=True) if whole_node else None
    primary.redis.restart()
    if whole_node:
        primary.start()
    assert cluster.wait_whole() is successor, "the primary moved again"
    writers.progress(20)
    return (killed - BEFORE_S, killed + AFTER_S), had


def play(stage, cluster, kinds):
    primary = cluster.wait_whole()
    gaps, spans, had = {True: [], False: []}, [], set()
    with Writers(stage, cluster.nodes, 6) as writers:
        for whole_node in kinds:
            span, tokens = kill_round(cluster, writers, whole_node, gaps[whole_node])
            spans.append(span)
            had |= tokens
        writers.stop()
        primary = cluster.wait_whole()
        cluster.wait_same_data()
        lost = writers.audit(primary.redis, spans, had)
        print(f"       {writers.summary()}", flush=True)
        print(f"       {lost} async writes lost with the only Redis that had them", flush=True)
    for whole_node, name in ((False, "redis-server"), (True, "node")):
        if gaps[whole_node]:
            told = " ".join(f"{gap:.0f}" for gap in sorted(gaps[whole_node]))
            print(f"       {name} killed: written again after {told} ms", flush=True)


@only_azimuth
def a_killed_redis_loses_nothing_that_a_survivor_had(stage):
    with Cluster(stage) as cluster:
        play(stage, cluster, [False] * stage.options.rounds)


@only_azimuth
def a_killed_node_loses_nothing_that_a_survivor_had(stage):
    with Cluster(stage) as cluster:
        play(stage, cluster, [True] * stage.options.rounds)


@only_azimuth
def redis_and_nodes_in_turn_with_their_files_on_disk(stage):
    """What comes back has a history of its own, which may be longer than the group's."""
    with Cluster(stage, workers=2, redis=("--appendonly", "yes", "--appendfsync", "no")) as cluster:
        play(stage, cluster, [index % 2 == 1 for index in range(stage.options.rounds)])


@only_azimuth
def a_failover_waits_for_no_save(stage: Stage) -> None:
    """A forked child keeps connections open: those of a killed Redis, and up to 7.0 those that Redis closes."""
    with Cluster(stage) as cluster, contextlib.ExitStack() as stack:
        primary = cluster.wait_whole()
        cluster.write(primary, "k", "v")
        cluster.wait_same_data()
        for node in cluster.nodes:
            with node.redis.connect() as direct:
                assert direct.cmd("CONFIG", "SET", "rdb-key-save-delay", 300_000_000) == "OK"
                wait_until(lambda: "started" in direct.cmd("BGSAVE"), what="a save")
            parent = node.redis.process.pid
            stack.callback(kill_if_running, int(Path(f"/proc/{parent}/task/{parent}/children").read_text()))
        # Azimuth recognises Redis's process by its name, and tests/servers.sh starts servers through their loader.
        recognised = not Path(f"/proc/{primary.redis.process.pid}/comm").read_text().startswith("ld-")
        primary.redis.kill()
        with cluster.wait_primary(but=primary).client(timeout=60) as client:
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
            assert client.cmd("SET", "k", "w") == "OK"
            assert b"rdb_bgsave_in_progress:1" in client.cmd("INFO", "persistence")
        assert "its process has ended" in primary.log() or not recognised


if __name__ == "__main__":
    harness.run(__doc__, rounds_option)
