"""Measures how soon a member is in sync again after an orderly restart, with 1 GB of data and under write load. Each
member's azimuth starts its own Redis (`redis.command`).

    /usr/bin/python3 tests/bench/restart.py --azimuth build/release/azimuth [--gigabytes 1] [--rate 2000]
"""
import argparse
import os
import re
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from disks import owning_cluster  # noqa: E402
from join import Writers, fill  # noqa: E402
from restart_test import copies_given, wait_for_aof, wait_in_sync  # noqa: E402

import harness  # noqa: E402
from harness import Stage, terminate  # noqa: E402


def measure(stage: Stage, options: argparse.Namespace) -> None:
    with owning_cluster(stage) as cluster:
        primary = cluster.wait_whole()
        fill(primary.listen_port, options.gigabytes)
        cluster.wait_whole(120)
        for each in cluster.nodes:
            wait_for_aof(each)
        writers = Writers(primary.listen_port, options.rate, os.sched_getaffinity(0))
        # Azimuth sizes the replication backlog by the write rate that it observes, so give it time to see this load.
        time.sleep(10)
        node, other = (each for each in cluster.nodes if each is not primary)
        copies = copies_given([primary, other])
        stopped = time.monotonic()
        assert terminate(node.process, False, 120) == 0
        started = time.monotonic()
        node.start()
        wait_in_sync(cluster, node)
        in_sync = time.monotonic() - started
        wait_for_aof(node)
        appends = time.monotonic() - started
        rows = writers.end()
        loading = float(re.findall(r"DB loaded from [\w ]+: ([\d.]+) seconds", node.log())[-1])
        print(f"Redis holds {int(node.redis_info('used_memory')) / 1e9:.2f} GB; {len(rows)} writes, "
              f"{sum(error is not None for _, _, error in rows)} errors; load average {os.getloadavg()[0]:.1f}")
        print(f"stop {started - stopped:.1f} s; loading {loading:.1f} s; in sync {in_sync:.1f} s after the start; "
              f"AOF whole after {appends:.1f} s; {'no' if copies_given([primary, other]) == copies else 'a'} full copy")
        for each in cluster.nodes:
            terminate(each.process, False, 120)


def main() -> None:
    def add(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--gigabytes", type=float, default=1.0)
        parser.add_argument("--rate", type=float, default=2000.0, help="writes a second, of 1,000 bytes")
    options = harness.parse_options(__doc__, add)
    stage = Stage(options)
    try:
        measure(stage, options)
    finally:
        stage.close(False)


if __name__ == "__main__":
    main()
