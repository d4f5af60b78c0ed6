"""Compares the CPU time of a write in an azimuth cluster of three zones with that in a plain Redis primary with two
replicas.

    /usr/bin/python3 tests/bench/zones.py --azimuth build/release/azimuth

50 clients send SET with 100 bytes, over 100,000 keys, to the primary's node. The two setups are measured alternately.
CPU time is that of all servers and proxies together, and figures are medians.
"""
import argparse
import os
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402
from machine import cpu_ns  # noqa: E402
from shipped import SHIPPED  # noqa: E402

# Maps each pipeline depth to the number of requests in one run.
REQUESTS = {1: 30_000, 16: 250_000}


def cost(port: int, depth: int, *groups: list[int]) -> list[float]:
    """Returns the CPU microseconds per request for each group of processes."""
    def clocks() -> list[int]:
        return [sum(map(cpu_ns, pids)) for pids in groups]

    before = clocks()
    argv = f"redis-benchmark -q -p {port} -t set -d 100 -r 100000 -P {depth} -n {REQUESTS[depth]}".split()
    subprocess.run(argv, capture_output=True, check=True, timeout=120)
    return [(now - then) / REQUESTS[depth] / 1000 for now, then in zip(clocks(), before)]


@harness.only_azimuth
def writes(stage: harness.Stage) -> None:
    primary = stage.redis("--repl-diskless-sync-delay", "0", *SHIPPED.redis)
    plain = [primary] + [stage.redis("--replicaof", *map(str, primary.address), *SHIPPED.redis) for _ in range(2)]
    cluster = Cluster(stage, **SHIPPED.cluster())
    with cluster, cluster.wait_whole().client() as client, primary.connect() as direct:
        harness.wait_until(lambda: direct.cmd("INFO", "replication").count(b"state=online") == 2, 60, "replicas")
        proxies = [node.process.pid for node in cluster.nodes]
        servers = [node.redis.process.pid for node in cluster.nodes]
        print("| pipeline | plain, us | servers, us | proxies, us | ratio to plain |\n|" + " --- |" * 5)
        for depth in REQUESTS:
            rounds = []
            # The first round is a warm-up, and is left out of the medians.
            for _ in range(1 + stage.options.rounds):
                (alone,) = cost(primary.address[1], depth, [server.process.pid for server in plain])
                together = cost(client.sock.getpeername()[1], depth, servers, proxies)
                rounds.append((alone, *together, sum(together) / alone))
            print(f"| {depth} |", *(f"{statistics.median(column):.2f} |" for column in zip(*rounds[1:])), flush=True)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rounds", type=int, default=9)


if __name__ == "__main__":
    harness.run(__doc__, add_options)
