#!/usr/bin/python3
"""What a merge costs: time, azimuth's memory, and the longest transaction that the primary's clients wait for."""
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from splits import Split, wait_merge  # noqa: E402

import harness  # noqa: E402
from cluster import Cluster  # noqa: E402


def repeated(count, call):
    """Commands that make `call`, in which `i` counts, so many times."""
    return [["EVAL", f"for i = {first}, {first + 999} do redis.call({call}) end", 0] for first in range(0, count, 1000)]


def measure(stage, loser, winner):
    with Cluster(stage) as cluster:
        split = Split(cluster).write(loser, winner)
        with split.winner.redis.connect() as client:
            client.pipeline(["CONFIG", "RESETSTAT"],
                            ["CONFIG", "SET", "latency-tracking-info-percentiles", "50 99 100"])
        began = time.monotonic()
        pid = split.loser.start().process.pid
        status = wait_merge(split.loser, "confirming", "done")
        print(f"       {time.monotonic() - began:.1f} s, {harness.cpu_seconds(pid):.1f} s of CPU, "
              f"{harness.memory_kib(pid, 'VmHWM') // 1024} MiB; "
              f"EXEC in us: {split.winner.redis_info('latency_percentiles_usec_exec')}\n       {status}")


@harness.test
def of_100000_keys_half_are_superseded(stage):
    measure(stage, repeated(100_000, "'SET', 'key:' .. i, 'loser'"),
            repeated(50_000, "'SET', 'key:' .. 2 * i, 'winner'"))


@harness.test
def a_hash_of_10000_fields(stage):
    measure(stage, repeated(10_000, "'HSET', 'hash', i, 'loser'"), ["HSET hash 0 winner"])


@harness.test
def a_hash_of_100000_fields(stage):
    measure(stage, repeated(100_000, "'HSET', 'hash', i, 'loser'"), ["HSET hash 0 winner"])


if __name__ == "__main__":
    harness.run(__doc__)
