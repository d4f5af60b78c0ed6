"""A bulk load that is faster than the primary's node can replicate it: replication goes first, and says so.

The nodes compress at the highest level, so the primary's worker is the limit on any machine.
tests/bench/flood.py measures the default settings, beside plain Redis.
"""
# load: 40 s, 90 % of a core
import concurrent.futures
import contextlib
import random
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator

import netns  # noqa: F401 (it adds the folder e2e to the search path)

import harness
from cluster import Cluster, ClusterNode
from harness import Stage, only_azimuth, promptly, wait_until
from resp import encode

CLIENTS, PIPELINE_BYTES = 10, 200_000
# Back-pressure begins at 4 MiB, so without the rule the lag settles above that.
LAG_BYTES_MAX = 3_000_000


@contextlib.contextmanager
def slow_to_compress(stage: Stage, workers: int = 1, unix: bool = True, text: str = "") -> Iterator[Cluster]:
    with Cluster(stage, workers=workers, unix=unix, text=text, start=False) as cluster:
        for node in cluster.nodes:
            node.peer_text = 'compression = "on"\ncompression_level_max = 9\n'
            node.start()
        yield cluster


class Load:
    """Clients that each send one pipeline after another. Every pipeline ends with INCR."""

    def __init__(self, value_bytes: int) -> None:
        generator = random.Random(1)
        words = [generator.randbytes(3).hex() for _ in range(300)]
        self.text = " ".join(generator.choices(words, k=300_000)).encode()
        self.value_bytes = value_bytes
        self.acknowledged = 0  # the highest reply to an INCR
        self.over = threading.Event()

    def write(self, node: ClusterNode, seed: int) -> None:
        generator, count = random.Random(seed), PIPELINE_BYTES // self.value_bytes
        with node.client() as client:
            while not self.over.is_set():
                # A shuffled alphabet keeps the compression from finding the values in its window.
                start = generator.randrange(len(self.text) - PIPELINE_BYTES)
                text = self.text[start:start + PIPELINE_BYTES].translate(bytes(generator.sample(range(256), 256)))
                client.send_raw(b"".join(encode(["SET", f"{seed}:{i}", text[i * self.value_bytes:][:self.value_bytes]])
                                         for i in range(count)) + encode(["INCR", "pipelines"]))
                *stored, number = client.read_n(count + 1)
                assert stored == ["OK"] * count
                self.acknowledged = max(self.acknowledged, number)

    @contextlib.contextmanager
    def at(self, node: ClusterNode) -> Iterator[None]:
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            writers = [pool.submit(self.write, node, seed) for seed in range(CLIENTS)]
            try:
                yield
            finally:
                self.over.set()
                for writer in writers:
                    writer.result()

    def goes_on_for(self, pipelines: int) -> None:
        goal = self.acknowledged + pipelines
        wait_until(lambda: self.acknowledged >= goal, 60, f"{pipelines} more pipelines")


def lags_in_bytes(load: Load, replicas: list[ClusterNode]) -> list[int]:
    """Returns samples of what a loss of the primary's zone would have cost, over 20 MB of the load."""
    load.goes_on_for(50)
    lags = []
    with replicas[0].redis.connect() as one, replicas[1].redis.connect() as other:
        for _ in range(20):
            load.goes_on_for(5)
            acknowledged = load.acknowledged
            lags.append(acknowledged - max(int(each.cmd("GET", "pipelines") or 0) for each in (one, other)))
    return [each * PIPELINE_BYTES for each in lags]


def stays_replicated(cluster: Cluster, at_primary: bool, value_bytes: int) -> None:
    primary = cluster.wait_whole()
    replicas = [node for node in cluster.nodes if node is not primary]
    load, since = Load(value_bytes), time.monotonic()
    with load.at(primary if at_primary else replicas[0]):
        lag = statistics.median(lags_in_bytes(load, replicas))
    print(f"       {lag / 1e6:.1f} MB were acknowledged, and at no replica", flush=True)
    # Voters that stall for longer than kTunnelPatienceMax may fall behind, and take most of the samples to catch up.
    promptly(lag <= LAG_BYTES_MAX, f"{lag} bytes are at no replica", since)
    cluster.wait_same_data()


@only_azimuth
def pipelines_at_the_primary_are_replicated_as_they_are_acknowledged(stage: Stage) -> None:
    with slow_to_compress(stage) as cluster:
        stays_replicated(cluster, True, 1000)


@only_azimuth
def large_values_are_too_with_several_workers(stage: Stage) -> None:
    with slow_to_compress(stage, workers=3, unix=False) as cluster:
        stays_replicated(cluster, True, PIPELINE_BYTES)


@only_azimuth
def a_load_catches_up_behind_a_value_that_takes_long_to_replicate(stage: Stage) -> None:
    with slow_to_compress(stage, workers=3, unix=False) as cluster:
        primary = cluster.wait_whole()
        replicas = [node for node in cluster.nodes if node is not primary]
        load = Load(PIPELINE_BYTES)
        with load.at(primary), primary.client() as client:
            load.goes_on_for(10)
            alphabets = (bytes(random.Random(seed).sample(range(256), 256)) for seed in range(4))
            assert client.cmd("SET", "large", b"".join(map(load.text.translate, alphabets))) == "OK"
            wait_until(lambda: statistics.median(lags_in_bytes(load, replicas)) <= LAG_BYTES_MAX, 90, "it catches up")


@only_azimuth
def pipelines_from_another_node_are_too(stage: Stage) -> None:
    with slow_to_compress(stage) as cluster:
        stays_replicated(cluster, False, 1000)


@only_azimuth
def with_delays_turned_off_the_load_runs_ahead(stage: Stage) -> None:
    """With more workers than tunnels, some writers do not even share a worker's time with replication."""
    with slow_to_compress(stage, workers=4, text="[back_pressure]\ndelay_ms_max = 0") as cluster:
        primary = cluster.wait_whole()
        load = Load(1000)
        with load.at(primary):
            replicas = [node for node in cluster.nodes if node is not primary]
            wait_until(lambda: statistics.median(lags_in_bytes(load, replicas)) > LAG_BYTES_MAX, 60, "it runs ahead")


@only_azimuth
def every_member_names_the_workers_and_a_frozen_voter_does_not_stop_the_load(stage: Stage) -> None:
    with slow_to_compress(stage) as cluster:
        primary = cluster.wait_whole()
        replica = next(node for node in cluster.nodes if node is not primary)
        load = Load(1000)

        def advice() -> list[str]:
            findings = replica.status().get("findings", [])
            return [each["advice"] for each in findings
                    if (each["name"], each["subject"]) == ("workers_at_limit", primary.id)]
        with load.at(primary):
            assert "node.workers" in wait_until(advice, 60, "the finding")[0]
            doctor = subprocess.run([primary.binary, "doctor", "--json", "--config", primary.file],
                                    capture_output=True, text=True, timeout=60)
            assert "workers_at_limit" in doctor.stdout, doctor.stdout
            assert primary.events("workers_at_limit")
            with contextlib.ExitStack() as stack:
                replica.redis.freeze()
                stack.callback(replica.redis.thaw)
                load.goes_on_for(100)
            cluster.switch_over(primary)
            load.goes_on_for(10)
        cluster.wait_same_data()


if __name__ == "__main__":
    harness.run(__doc__)
