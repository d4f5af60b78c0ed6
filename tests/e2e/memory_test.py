#!/usr/bin/python3
"""Tests that limits.buffered_bytes_max bounds all the memory that clients can make a node hold (invariant I8).

Only the clients that hold much memory may be disconnected. The tests set the limit low, so that they reach it.
"""
# load: 8 s, 70 % of a core
# checks: dev --only subscribers half_sent names
# checks: tsan --only subscribers_of_one_redis
# full: release --subscribers 5000 --only control_group
import contextlib
import os
import re
import socket
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from cluster import Cluster
from harness import Azimuth, RedisServer, Skipped, Stage, memory_kib, only_azimuth, only_plain, wait_until
from resp import Client, Closed, encode
from sharded import Sharded

MIB = 1 << 20
LIMIT = 16 * MIB
LIMITS = [f"limits.buffered_bytes_max={LIMIT}", f"limits.client_output_bytes_max={LIMIT}"]


def check_peak(stage: Stage, pid: int, limit: int = LIMIT) -> None:
    peak = memory_kib(pid, "VmHWM") * 1024
    print(f"       {peak // MIB} MiB at most, under a limit of {limit // MIB}")
    assert stage.slow or peak <= limit * 5 // 4 + 32 * MIB


def disconnected(client: Client) -> int:
    """Returns the number of clients that the node has disconnected because of limits.buffered_bytes_max."""
    [count] = re.findall(r'"buffered-limit": ?(\d+)', client.cmd("AZIMUTH", "STATUS").decode())
    return int(count)


def socket_path(stage: Stage) -> str:
    """Returns a path for a UNIX socket.

    Such a socket buffers only 200 KB, against 4 MB for loopback TCP, so unread replies back up in azimuth sooner.
    """
    return f"{harness.directory()}/{stage.random.getrandbits(32)}.sock"


def subscribed(client: Client) -> Client:
    assert client.cmd("SUBSCRIBE", "news") == [b"subscribe", b"news", 1]
    return client


def stall_subscribers(connect: Callable[[], Client], count: int, messages: int, size: int = 50_000) -> None:
    """Publishes to `count` subscribers that never read, and waits until azimuth has disconnected most of them.

    Meanwhile the publisher, and one further subscriber that does read, must be served normally.
    """
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            stalled = stack.enter_context(connect())
            stalled.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            subscribed(stalled)
        healthy, other = subscribed(stack.enter_context(connect())), stack.enter_context(connect())
        for number in range(messages):
            message = b"%d" % number + b"m" * size
            assert other.cmd("PUBLISH", "news", message) >= 1
            assert healthy.read() == [b"message", b"news", message]
        wait_until(lambda: disconnected(other) >= count * 3 // 4, 60, "most of the stalled ones are disconnected")
        assert healthy.cmd("PING") == [b"pong", b""]


@only_azimuth
def i8_stalled_subscribers_of_one_redis(stage: Stage) -> None:
    for workers in (1, 8):
        front = stage.azimuth(stage.redis(), workers=workers, settings=LIMITS, listen="unix:" + socket_path(stage))
        stall_subscribers(front.connect, 100, 30)
        check_peak(stage, front.pid)


@only_azimuth
def i8_stalled_subscribers_of_shards(stage: Stage) -> None:
    site = Sharded(stage, settings=LIMITS, listen="unix:" + socket_path(stage))
    stall_subscribers(site.connect, 100, 30)
    check_peak(stage, site.front.pid)


@only_azimuth
def i8_stalled_subscribers_of_a_client_node_leave_its_link_alone(stage: Stage) -> None:
    path = socket_path(stage)
    text = f"[limits]\nbuffered_bytes_max = {LIMIT}\nclient_output_bytes_max = {LIMIT}\n"
    with Cluster(stage, members=1, text=text) as cluster:
        primary = cluster.wait_whole()
        cluster.listen = f'[[listen]]\naddress = "unix:{path}"\n'
        sidecar = cluster.add("s", member=False)
        sidecar.start()
        cluster.write(sidecar, "k", "v")
        stall_subscribers(lambda: Client(path), 100, 30)
        for node in (primary, sidecar):
            check_peak(stage, node.process.pid)


@only_azimuth
def i8_half_sent_requests(stage: Stage) -> None:
    front = stage.azimuth(stage.redis(), workers=8, settings=LIMITS)
    for count, request in ((600, encode(["SET", "k", b"v" * 62_000])), (100, encode(["BLPOP", b"k" * MIB, 0]))):
        with contextlib.ExitStack() as stack:
            small = stack.enter_context(front.connect())
            small.send_raw(encode(["ECHO", "whole"])[:-2])
            other = stack.enter_context(front.connect())
            least = disconnected(other) + count - LIMIT // (len(request) - 100)
            for _ in range(count):
                with contextlib.suppress(ConnectionError):
                    stack.enter_context(front.connect()).send_raw(request[:-100])
            wait_until(lambda other=other, least=least: disconnected(other) >= least, 60, "the rest fits")
            small.send_raw(b"\r\n")
            assert small.read() == b"whole"
    check_peak(stage, front.pid)


def answers(client: Client, *command: object) -> bool:
    try:
        return client.cmd(*command) is not None
    except (Closed, ConnectionError):
        return False


@only_azimuth
def i8_names_and_channels(stage: Stage) -> None:
    front = stage.azimuth(stage.redis(), workers=2, settings=LIMITS)
    with front.connect() as client:
        assert "a sixteenth" in client.cmd("CLIENT", "SETNAME", b"n" * (MIB + 1))
    for command in (("CLIENT", "SETNAME"), ("SUBSCRIBE",)):
        with contextlib.ExitStack() as stack:
            other = stack.enter_context(front.connect())
            assert other.cmd("CLIENT", "SETNAME", "modest") == "OK"
            least = disconnected(other) + 64 - LIMIT // MIB
            crowd = [stack.enter_context(front.connect()) for _ in range(64)]
            assert sum(answers(each, *command, b"n" * MIB) for each in crowd) > 0
            wait_until(lambda other=other, least=least: disconnected(other) >= least, 60, "the rest fits")
    check_peak(stage, front.pid)


@only_azimuth
def i8_an_idle_connection_keeps_no_long_name(stage: Stage) -> None:
    redis, name = stage.redis(), b"n" * 100_000
    front = stage.azimuth(redis)
    with front.connect() as client, redis.connect() as direct:
        assert [client.cmd("CLIENT", "SETNAME", name), client.cmd("MULTI")] == ["OK", "OK"]
        assert name in direct.cmd("CLIENT", "LIST")
        assert client.cmd("EXEC") == []
        wait_until(lambda: name not in direct.cmd("CLIENT", "LIST"), 3, "its connection is closed")


@only_azimuth
def i8_writers_wait_for_a_busy_redis(stage: Stage) -> None:
    redis, request = stage.redis("--enable-debug-command", "yes"), encode(["SET", "k", b"v" * MIB])
    front = stage.azimuth(redis, workers=1, settings=[f"limits.buffered_bytes_max={2 * LIMIT}", LIMITS[1]])
    with contextlib.ExitStack() as stack, redis.connect() as direct, ThreadPoolExecutor(80) as pool:
        crowd = [stack.enter_context(front.connect(timeout=60)) for _ in range(80)]
        direct.send_raw(encode(["DEBUG", "SLEEP", "0.3"]))
        list(pool.map(lambda each: each.send_raw(request), crowd))
        assert all(each.read() == "OK" for each in crowd)
        assert direct.read() == "OK"


@only_azimuth
@only_plain
def i8_replies_wait_for_late_readers(stage: Stage) -> None:
    value = b"v" * (2 * MIB)
    settings = [f"limits.buffered_bytes_max={2 * LIMIT}", LIMITS[1]]
    front = stage.azimuth(stage.redis(), workers=1, settings=settings, listen="unix:" + socket_path(stage))
    with contextlib.ExitStack() as stack:
        crowd = [stack.enter_context(front.connect(timeout=60)) for _ in range(40)]
        assert crowd[0].cmd("SET", "k", value) == "OK"
        for each in crowd:
            each.send_raw(encode(["GET", "k"]))
            assert each.sock.recv(1, socket.MSG_PEEK) == b"$"
        assert all(each.read() == value for each in crowd)


@only_azimuth
def i8_pipelines_in_a_row_do_not_add_up(stage: Stage) -> None:
    """The memory of a finished pipeline must be released, even if the next pipeline runs on another worker's heap.

    Each pipeline needs five times one worker's share of the limit, and must be served.
    """
    limit, value = 64 * MIB, b"v" * 50_000
    front = stage.azimuth(stage.redis(), workers=8, settings=[f"limits.buffered_bytes_max={limit}"])
    with front.connect() as other:
        other.cmd("SET", "k", value)
        for _ in range(10):
            with front.connect(timeout=60) as client:
                client.send_raw(encode(["GETSET", "k", value]) * 900)
                assert all(client.read() == value for _ in range(900))
    check_peak(stage, front.pid, limit)


@contextlib.contextmanager
def in_control_group(stage: Stage, redis: RedisServer, memory: int, settings: list[str]) -> Iterator[Azimuth]:
    """Runs azimuth in a cgroup that is limited to `memory` bytes, and checks its peak usage afterwards.

    Cgroup v1 counts socket buffers separately. The check adds them, because cgroup v2 counts them against the limit.
    """
    own = re.search(r":memory:/(.*)", Path("/proc/self/cgroup").read_text())
    if own is None or not os.access(caller := Path("/sys/fs/cgroup/memory", own[1]), os.W_OK):
        raise Skipped("it needs the right to make a memory cgroup of version 1")
    group = caller / f"azimuth-test-{os.getpid()}"
    group.mkdir()
    try:
        (group / "memory.limit_in_bytes").write_text(str(memory))
        (group / "memory.kmem.tcp.limit_in_bytes").write_text(str(64 * memory))
        script = Path(harness.directory(), "in_group")
        script.write_text(f'#!/bin/sh\necho $$ > {group}/cgroup.procs && exec {stage.binary} "$@"\n')
        script.chmod(0o700)
        with Azimuth(str(script), redis, workers=2, settings=settings) as front:
            yield front
            peaks = [int((group / f"memory.{kind}max_usage_in_bytes").read_text()) for kind in ("", "kmem.tcp.")]
            print(f"       {peaks[0] // MIB} MiB and {peaks[1] // MIB} MiB of sockets, under {memory // MIB}")
            assert sum(peaks) < memory
    finally:
        group.rmdir()


@only_azimuth
@only_plain
def i8_nobody_is_killed_in_a_control_group(stage: Stage) -> None:
    """Azimuth must stay within the memory limits of examples/sidecar/pod.yaml (256 MiB) and the Helm chart (1 GiB)."""
    if not stage.options.subscribers:
        raise Skipped("it is a long run")
    sidecar = [f"limits.buffered_bytes_max={64 * MIB}"]
    with in_control_group(stage, stage.redis(), 256 * MIB, sidecar) as front:
        stall_subscribers(front.connect, stage.options.subscribers, 80, 2000)
    with in_control_group(stage, stage.redis(), 1024 * MIB, []) as front:
        stall_subscribers(front.connect, stage.options.subscribers, 60, 20_000)


if __name__ == "__main__":
    harness.run(__doc__, lambda parser: parser.add_argument("--subscribers", type=int, default=0))
