#!/usr/bin/python3
"""Measures the cost of a merge. After a network split, a merge applies a former primary's unreplicated writes at the
current primary.

The figures are the merge's duration, azimuth's memory, and the duration of the merge's longest transaction. The
primary's clients must wait during that transaction.
"""
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from splits import MergingCluster, Split, at_redis, wait_merge  # noqa: E402

import harness  # noqa: E402


def repeated(count, *commands):
    """Returns `commands` repeated `count` times, with each `#` replaced by the number of the repetition."""
    return [command.replace("#", str(number)) for number in range(count) for command in commands]


def in_one_script(count, call):
    """Returns one EVAL that runs `call` `count` times. `call` may use the loop counter `i`."""
    return [["EVAL", f"for i = 1, {count} do redis.call({call}) end", 0]]


def measure(stage, loser, winner, shared=()):
    with MergingCluster(stage, text="backlog_bytes_min = 67108864") as cluster:
        at_redis(cluster.wait_whole(), *shared)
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
    measure(stage, repeated(100_000, "SET key:# loser"), repeated(50_000, "SET key:# winner"))


@harness.test
def of_50000_units_of_two_keys_half_are_filed(stage):
    measure(stage, repeated(50_000, "MSET a:# loser b:# loser"), repeated(25_000, "SET a:# winner"))


@harness.test
def of_20000_jobs_all_share_a_counter_a_list_and_a_stream(stage):
    def add(side):
        return "MULTI", "INCR id", f"HSET {side}:# data x", f"LPUSH wait {side}:#", "XADD events * added #", "EXEC"
    measure(stage, repeated(20_000, *add("loser")), repeated(100, *add("winner")))


@harness.test
def a_unit_of_10000_keys(stage):
    measure(stage, in_one_script(10_000, "'SET', 'key:' .. i, 'loser'"), ["SET other winner"])


@harness.test
def a_unit_of_100000_keys(stage):
    measure(stage, in_one_script(100_000, "'SET', 'key:' .. i, 'loser'"), ["SET other winner"])


@harness.test
def a_hash_of_10000_fields(stage):
    measure(stage, repeated(10_000, "HSET hash # loser"), ["HSET hash 0 winner"])


@harness.test
def a_hash_of_100000_fields(stage):
    measure(stage, repeated(100_000, "HSET hash # loser"), ["HSET hash 0 winner"])


@harness.test
def a_list_of_400000_that_only_the_loser_has_edited(stage):
    measure(stage, ["LREM list 1 job:7"], [], in_one_script(400_000, "'RPUSH', 'list', 'job:' .. i"))


@harness.test
def a_list_of_400000_that_both_sides_have_written(stage):
    measure(stage, ["LREM list 1 job:7"], ["RPUSH list w"], in_one_script(400_000, "'RPUSH', 'list', 'job:' .. i"))


if __name__ == "__main__":
    harness.run(__doc__)
