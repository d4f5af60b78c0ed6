"""Tests a node's connections to a primary in another region. Large writes get a separate connection, connections for
transactions are reused, and writes survive a switchover."""
# load: 30 s, 10 % of a core
import contextlib
import itertools
import re
from concurrent.futures import ThreadPoolExecutor

import regions
from harness import Stage, only_azimuth, staged, wait_until
from load import Loops, Repeater
from netns import PlacedNode
from regions import Regions
from resp import Client

# A dedicated connection to the primary serves a single client, for example during a transaction. Each of azimuth's
# worker threads keeps this many idle ones open, and closes any others after a short time.
IDLE_MAX = 16


def connections(primary: PlacedNode, flags: str = "") -> set[str]:
    """Returns the client addresses at the node's Redis. With `flags`, only clients with exactly those flags are
    included."""
    with primary.redis.connect() as redis:
        lines = [line.split() for line in redis.cmd("CLIENT", "LIST").decode().splitlines()]
    return {fields[1].removeprefix("addr=") for fields in lines if not flags or f"flags={flags}" in fields}


def push(client: Client, monitor: Client, key: str, sizes: list[int]) -> str:
    """Sends one pipeline of RPUSH commands, and checks that they ran in order. Returns the address from which Redis
    received the last command."""
    replies = client.pipeline(*(("RPUSH", key, b"x" * size) for size in sizes))
    assert replies == list(range(1, len(sizes) + 1)), replies
    addresses: list[str] = []
    while len(addresses) < len(sizes):
        addresses += re.findall(rf'\[0 (\S+)\] "RPUSH" "{key}"', monitor.read_raw().decode())
    return addresses[-1]


def megabytes_go_apart(primary: PlacedNode, far: PlacedNode) -> str:
    """Checks that large pipelines use a separate connection to the primary (the bulk connection), while small ones
    share one. Returns the bulk connection's address."""
    with far.client(timeout=60) as heavy, far.client(timeout=60) as small, primary.redis.connect(timeout=60) as monitor:
        assert monitor.cmd("MONITOR") == "OK"
        keys = (f"list{number}" for number in itertools.count())

        def apart(sizes: list[int]) -> bool:
            before = push(small, monitor, next(keys), [10])
            taken = push(heavy, monitor, next(keys), sizes)
            return before == push(small, monitor, next(keys), [10]) != taken

        wait_until(lambda: not apart([10] * 20), 30, "small pipelines share a connection")
        wait_until(lambda: apart([10] * 50 + [10_000] * 100), 30, "a pipeline that grows goes apart")
        bulk = push(heavy, monitor, next(keys), [10_000] * 100)
        wait_until(lambda: not apart([10] * 20), 30, "its client comes back")
        for client in (heavy, small):
            assert client.cmd("AZIMUTH", "DURABILITY", "quorum") == "OK"
        wait_until(lambda: apart([10_000] * 100), 30, "writes that wait for a quorum go apart")
        return bulk


def transactions_keep_their_connections(primary: PlacedNode, far: PlacedNode) -> None:
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(far.client(timeout=60)) for _ in range(IDLE_MAX + 14)]

        def all_run(*command: str) -> None:
            for client in clients:
                client.send(*command)
            assert all(client.read() in ("OK", []) for client in clients)

        def reused() -> set[str] | None:
            all_run("MULTI")
            known = connections(primary)
            all_run("EXEC")
            all_run("MULTI")
            used = connections(primary, "x")
            all_run("EXEC")
            return used if len(used) == len(clients) and used <= known else None

        used = wait_until(reused, 60, "transactions on the connections of those before")
        wait_until(lambda: len(used & connections(primary)) <= IDLE_MAX, 20, "the surplus is closed")


@only_azimuth
def a_far_node_keeps_connections_apart_and_ready_and_closes_them(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["ap1"]) as cluster:
        primary, far = cluster.nodes
        cluster.shape("ap", round_trip_ms=40)
        bulk = megabytes_go_apart(primary, far)
        transactions_keep_their_connections(primary, far)
        wait_until(lambda: bulk not in connections(primary), 40, "the unused bulk connection is closed")


@only_azimuth
def bulk_connections_leave_the_primary_its_last_slots(stage: Stage) -> None:
    """Only the primary's node knows how many more connections its Redis allows."""
    with Regions(stage, voters=["eu1"], sidecars=["ap1s"]) as cluster, cluster["ap1s"].client() as heavy, \
            cluster["ap1s"].client() as small, cluster["eu1"].redis.connect() as monitor:
        primary, sidecar = cluster.nodes
        assert monitor.cmd("MONITOR") == "OK"
        keys = (f"list{number}" for number in itertools.count())

        def apart() -> bool:
            return push(heavy, monitor, next(keys), [10_000] * 20) != push(small, monitor, next(keys), [10])

        wait_until(apart, 30, "large pipelines go apart")
        with primary.redis.connect() as redis:
            assert redis.cmd("CONFIG", "SET", "maxclients", len(connections(primary)) + 8) == "OK"
        wait_until(lambda: not apart() and "few connections left" in sidecar.log(), 30,
                   "the bulk connection ends, and a new one is refused")


@only_azimuth
def large_writes_from_far_away_survive_a_switchover(stage: Stage) -> None:
    with Regions(stage, voters=["eu1", "eu2", "eu3"], sidecars=["ap1s"]) as cluster:
        cluster.shape("ap", round_trip_ms=250)

        def writer(size: int) -> Repeater:
            lengths = itertools.count(1)

            def write(client: Client) -> None:
                length = client.cmd("RPUSH", f"list{size}", b"x" * size, timeout=60)
                assert length == next(lengths), length
            return Repeater(f"the writer of {size} bytes", cluster["ap1s"].client, write)

        with Loops(map(writer, (8_000, 100_000))) as writers:
            for successor in ("eu2", "eu3"):
                writers.progress(2)
                cluster.switch_over(cluster["eu1"], successor)
            writers.progress(2)
            writers.stop()


@only_azimuth
def a_write_is_sent_again_when_the_news_of_a_switchover_overtakes_its_refusal(stage: Stage) -> None:
    """The sidecar is far from the old primary and close to the new one. So it learns of the new primary before the old
    primary's refusal of a write arrives."""
    with Regions(stage, voters=["eu1", "eu2", "us1"], sidecars=["ap1s"]) as cluster, ThreadPoolExecutor() as threads:
        primary, sidecar = cluster["eu1"], cluster["ap1s"]

        def streams_held() -> int:
            return sum("its node begins a switchover" in line for line in sidecar.events("upstream_lost"))

        with sidecar.client(timeout=60) as client, cluster["us1"].redis.connect() as successor:
            # This read opens the sidecar's connection for reads. That connection will be idle, and its closing shows
            # the test that the sidecar has heard of the switchover.
            assert client.cmd("LLEN", "list") == 0
            # Pause the successor, so that it does not apply the next write. This keeps the switchover from finishing.
            assert successor.cmd("CLIENT", "PAUSE", "60000", "WRITE") == "OK"
            assert client.cmd("RPUSH", "list", "first") == 1
            cluster.shape("ap", to="eu", round_trip_ms=600)
            begun, held = len(primary.events("hand_over")), streams_held()
            switchover = threads.submit(cluster.switch_over, primary, "us1")
            wait_until(lambda: len(primary.events("hand_over")) > begun, 30, "the switchover begins")
            client.send("RPUSH", "list", "second")
            wait_until(lambda: streams_held() > held, 30, "the sidecar has heard of it")
            assert successor.cmd("CLIENT", "UNPAUSE") == "OK"
            switchover.result()
            staged(len(primary.events("hand_over")) == begun + 1, "the switchover needed another attempt")
            assert client.read() == 2
            assert client.cmd("LRANGE", "list", "0", "-1") == [b"first", b"second"]


if __name__ == "__main__":
    regions.run(__doc__)
