#!/usr/bin/python3
"""Tests that real applications miss no job and no web session while replicas lag, with default settings throughout.

With --all, more queues take part, and web servers at different nodes share sessions. Sharing works only while no node
stalls for tens of milliseconds, so that option needs a quiet machine.

With --restarts, job queues and a client-side cache work behind a sidecar while every member is restarted.
"""
# load: 10 s, 50 % of a core
# checks: release --restarts --only a_rolling_restart
# full: release --all --count 300
import argparse
import collections
import contextlib
import os
import pathlib
import subprocess
import time
from collections.abc import Callable
from typing import Any

import node_modules
from cluster import Cluster, ClusterNode
from harness import Skipped, Stage, held, in_time, needs, only_azimuth, only_plain, promptly, spawn, wait_until
from load import Loop, Loops, Repeater
from queues import BeeQueue, BullMq, Celery, JobQueue, Sidekiq
from reading import replicas_of, route
from resp import Client

OTHER_BYTES_A_SECOND, OTHER_VALUE_BYTES = 2_000_000, 20_000
STALL_MS, STALL_EVERY_S = 150, 0.3
BETWEEN_NODES_MS = 50


def other_writes(primary: ClusterNode) -> Repeater:
    began = time.monotonic()

    def write(client: Client) -> bool:
        if writer.done * OTHER_VALUE_BYTES > (time.monotonic() - began) * OTHER_BYTES_A_SECOND:
            time.sleep(0.005)
            return False
        assert client.cmd("SET", f"other:{writer.done % 100}", os.urandom(OTHER_VALUE_BYTES)) == "OK"
        return True
    writer = Repeater("other writes", primary.client, write)
    return writer


def stall(replica: Client) -> None:
    """Keeps the replica from applying writes for STALL_MS. It still answers reads meanwhile."""
    assert replica.cmd("CLIENT", "PAUSE", STALL_MS, "WRITE") == "OK"


def wait_read_at_a_replica(node: ClusterNode) -> None:
    with node.client() as client:
        wait_until(lambda: client.cmd("GET", "k") is None and route(client, "GET", "k")[1].startswith("read-"),
                   40, f"a replica answers at {node.id}")


def on_a_busy_cluster(stage: Stage, play: Callable[..., None]) -> None:
    """Runs `play` on a cluster that has background writes, and whose replicas are paused again and again.

    The arguments of `play` are the primary's node, the two other members and, with --all, a sidecar.
    """
    with Cluster(stage, sidecars=int(stage.options.all)) as cluster:
        primary = cluster.wait_whole()
        epoch = primary.status()["epoch"]
        others = [node for node in cluster.nodes if node is not primary]
        for node in others:
            wait_read_at_a_replica(node)
        stalls = [Repeater(f"stalls of {node.id}", node.redis.connect, stall, STALL_EVERY_S)
                  for node in replicas_of(cluster, primary)]
        try:
            with Loops([other_writes(primary), *stalls]) as loops:
                loops.progress(1)
                play(primary, *others)
                loops.stop()
            return
        except Exception as error:
            trouble = error
        # The test has failed. If the machine stalled for a second, a failover may have rightly lost a job. Report that
        # case as a missed deadline, so that the runner may retry the test.
        cluster.check_lease()
        in_time(cluster.agreed() == (epoch, primary.id), f"the primary was lost, and then: {trouble!r}")
        raise trouble


def address_of(node: ClusterNode) -> tuple[str, int]:
    return "127.0.0.1", node.listen_port


def work_off(queue: JobQueue, producer: ClusterNode, first_database: int) -> None:
    queue.database += first_database
    queue.environment.update(LIBRARY_DEFAULTS="1", REDIS_URL=queue.url_at(queue.address))
    try:
        queue.allow(queue.jobs)
        queue.start_workers()
        queue.wait_for_workers()
        queue.add(address_of(producer))
        queue.finish(losses=0)
        queue.check_runs(losses=0)
    finally:
        queue.end()


@only_azimuth
@only_plain
@needs(redis=(6, 2))
def no_job_is_missed(stage: Stage) -> None:
    """Workers must find each job's data, even right after a producer has added the job through another node.

    This holds because a worker takes a job with a write, and its later reads see everything before that write.
    """
    count, modules = stage.options.count, node_modules.modules_directory(stage.options)

    def play(primary: ClusterNode, member: ClusterNode, *_: ClusterNode) -> None:
        workers = address_of(member)
        # Each round uses its own databases, because a killed worker of the first round may still pop one more job.
        for producer, first_database in ((member, 0), (primary, 8)):
            queues: list[JobQueue] = [BeeQueue(workers, count, modules)]
            if stage.options.all:
                queues += [BullMq(workers, count, modules), Celery(workers, count), Sidekiq(workers, count)]
            for queue in queues:
                work_off(queue, producer, first_database)
    on_a_busy_cluster(stage, play)


@only_azimuth
@only_plain
@needs(redis=(6, 2))
def no_session_is_missed(stage: Stage) -> None:
    def unknown_users(login: ClusterNode, page: ClusterNode) -> int:
        numbers = stage.options.count, 0 if login is page else BETWEEN_NODES_MS, login.listen_port, page.listen_port
        done = subprocess.run(["node", "express_session.mjs", *map(str, numbers)], capture_output=True, text=True,
                              cwd=node_modules.modules_directory(stage.options), timeout=300)
        assert done.returncode == 0, done.stderr[-3000:]
        return len(done.stdout.split())

    def play(primary: ClusterNode, member: ClusterNode, other: ClusterNode, *sidecars: ClusterNode) -> None:
        ways = [(member, member)]
        if stage.options.all:
            ways += [(primary, member), (other, member), (member, sidecars[0])]
        missed = {f"{login.id} to {page.id}": unknown_users(login, page) for login, page in ways}
        held(not any(missed.values()), f"sessions missed, of {stage.options.count}: {missed}; {primary.id} leads")
    on_a_busy_cluster(stage, play)


class Feeder(Loop):
    """Feeds numbers to a program. Each number is sent once the program has printed the previous one."""

    def __init__(self, name: str, argv: list[str], log: pathlib.Path, **options: Any) -> None:
        super().__init__(name, pause=0.01)
        with open(log, "ab") as file:
            self.process = spawn(argv, file, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options)
        self.log = log

    def step(self) -> None:
        print(self.done, "test", file=self.process.stdin, flush=True)
        assert self.process.stdout.readline() == f"{self.done}\n", self.log.read_text()[-3000:]
        self.done += 1

    def close(self) -> None:
        self.process.kill()


def restart_each_member(cluster: Cluster, between: Callable[[], None]) -> None:
    """Restarts each member together with its Redis. The primary goes first, to cause several changes of primary."""
    left = cluster.members()
    while left:
        primary = cluster.wait_whole()
        node = primary if primary in left else left[0]
        left.remove(node)
        node.end()
        node.redis.kill()
        node.redis.restart()
        node.start()
        wait_until(lambda: node.get("/readyz/synced")[0] == 200, 60, f"{node.id} is in sync")
        between()


@only_azimuth
@only_plain
@needs(redis=(6, 2))
def a_rolling_restart_costs_no_reconnect_no_error_and_no_job(stage: Stage) -> None:
    """Jobs are added one by one, so that each restart finds some workers blocked in a pop and others running a job."""
    if not stage.options.restarts:
        raise Skipped("it runs in tests/run.sh checks: --restarts")
    modules = node_modules.modules_directory(stage.options)
    with Cluster(stage, sidecars=1) as cluster, contextlib.ExitStack() as stack:
        cluster.wait_whole()
        sidecar = cluster.by_id("s1")
        address = address_of(sidecar)
        queues = [BullMq(address, 0, modules), Celery(address, 0), Sidekiq(address, 0)]
        for queue in queues:
            stack.callback(queue.end)
            queue.environment["LIBRARY_DEFAULTS"] = "1"
            queue.allow(1_000_000)
            queue.start_workers()
        for queue in queues:
            queue.wait_for_workers()
        logs = [*(queue.log_file for queue in queues), pathlib.Path(sidecar.dir, "cache.log")]
        feeders = [Feeder(queue.name, [*queue.producer(), "-"], queue.log_file, cwd=queue.folder, env=queue.environment)
                   for queue in queues]
        feeders.append(Feeder("the cache", ["node", "cache.mjs", str(sidecar.listen_port)], logs[-1], cwd=modules))
        loops, observer = stack.enter_context(Loops(feeders)), stack.enter_context(sidecar.client())

        def connections() -> dict[bytes, bytes]:
            return {line.split()[0]: line for line in observer.cmd("CLIENT", "LIST").splitlines()}

        loops.progress(30)
        before, said = connections(), [log.stat().st_size for log in logs]
        restart_each_member(cluster, lambda: loops.progress(30))
        loops.stop()
        cluster.check_lease()
        # No connection may have closed. The check uses promptly(), which allows a retry after a stall of the machine,
        # because a stalled node may disconnect a subscriber.
        after = connections()
        closed = [line for number, line in before.items() if number not in after]
        promptly(not closed, f"connections have ended: {closed}")
        complaints = [log.read_bytes()[size:] for log, size in zip(logs, said)]
        assert not any(complaints), complaints
        for queue, feeder in zip(queues, feeders):
            queue.jobs = feeder.done
            queue.finish(losses=0)
            twice = queue.recorded("done") - collections.Counter(range(queue.jobs))
            held(not twice, f"{queue.name} has run jobs twice: {twice}")


def more_options(parser: argparse.ArgumentParser) -> None:
    node_modules.add_options(parser)
    parser.add_argument("--count", type=int, default=60, help="of jobs in each queue, and of logins")
    parser.add_argument("--all", action="store_true", help="also BullMQ, Celery, Sidekiq, and sessions across nodes")
    parser.add_argument("--restarts", action="store_true", help="also the rolling restart")


if __name__ == "__main__":
    node_modules.run(__doc__, more_options)
