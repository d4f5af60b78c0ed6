"""What a cluster of three costs, in counts of all its threads: the wake-ups and sends for a single write, and the
wake-ups while it is idle. tests/bench/results.md says what they are needed for.

The servers' clock is slowed, so the counts depend little on the machine's load. A count that misses its goal is taken
again on a slower clock, which is closer to an idle machine.
"""
# load: 30 s, 15 % of a core
import concurrent.futures
import contextlib
import os
import re
import time

import costs
import harness
from cluster import Cluster
from costs import RARE_READS_PER_S, WRITES_PER_S, SlowClock
from harness import Stage, only_azimuth, only_plain, wait_until

WAKE_UPS_PER_WRITE_MAX, SENDS_PER_WRITE_MAX = 8, 11
IDLE_WAKE_UPS_TO_SENTINEL_MAX = 1.8
# One second's writes. Periodic work repeats within that time, so every run counts the same share of it.
WRITES = WRITES_PER_S


class SingleWrites:
    """A cluster with one writer at a replica's node, and a rare reader at both replicas' nodes."""

    def __init__(self, stage: Stage, stack: contextlib.ExitStack, unix: bool) -> None:
        self.clock = SlowClock(stage)
        with self.clock.attached():
            self.cluster = stack.enter_context(Cluster(stage, unix=unix, redis=costs.REDIS_OPTIONS))
        primary = self.cluster.wait_whole()
        self.replicas = [node for node in self.cluster.nodes if node is not primary]
        self.writer = stack.enter_context(self.replicas[0].client())
        self.readers = [stack.enter_context(node.client()) for node in self.replicas]
        assert self.writer.cmd("SET", "read", "value") == "OK"

    def local_reads(self) -> list[int]:
        return [int(re.findall(r"\d+", node.redis_info("cmdstat_get") or "0")[0]) for node in self.replicas]

    def read(self) -> list[int]:
        assert [reader.cmd("GET", "read") for reader in self.readers] == [b"value"] * 2
        return self.local_reads()

    def play(self, writes: int) -> bool:
        """Plays the writes and the reads among them. Returns False as soon as they are 20 ms late on the slow clock."""
        began, period_s = time.monotonic(), self.clock.factor / WRITES_PER_S
        for number in range(writes):
            early_s = began + number * period_s - time.monotonic()
            if early_s < -0.02 * self.clock.factor:
                return False
            time.sleep(max(0, early_s))
            if number % (WRITES_PER_S // RARE_READS_PER_S) == 0:
                assert [reader.cmd("GET", "read") for reader in self.readers] == [b"value"] * 2
            assert self.writer.cmd("SET", f"key:{number}", os.urandom(50).hex()) == "OK"
        return True

    def meets_goals(self) -> bool:
        wait_until(lambda: all(self.read()), what="both replicas answer reads")
        for factor in 10, 20, 40, 80:
            self.clock.slow_down(factor)
            self.play(WRITES // 20)  # Batches begin only when writes come fast.
            before = self.local_reads()
            with costs.metered(costs.pids_of(self.cluster), self.clock) as cost:
                kept_up = self.play(WRITES)
            if not kept_up:
                continue
            one, local = cost.per(WRITES), [now - then for now, then in zip(self.local_reads(), before)]
            print(f"       {one}, local reads {local}, on a clock {factor} times slower", flush=True)
            # A write passes five sockets on its way to Redis and back, so a lower count means that the meter is blind.
            if (5 <= one.sends <= SENDS_PER_WRITE_MAX and 1 <= one.wake_ups <= WAKE_UPS_PER_WRITE_MAX
                    and local == [RARE_READS_PER_S * WRITES // WRITES_PER_S] * 2):
                return True
        harness.staged(kept_up, "the machine does not keep up with the slowest clock")
        return False


@only_azimuth
@only_plain
def a_single_write_with_rare_readers_takes_few_wake_ups_and_sends(stage: Stage) -> None:
    with contextlib.ExitStack() as stack:
        setups = {"TCP": SingleWrites(stage, stack, unix=False), "UNIX": SingleWrites(stage, stack, unix=True)}
        with concurrent.futures.ThreadPoolExecutor() as threads:
            met = dict(zip(setups, threads.map(SingleWrites.meets_goals, setups.values())))
    assert all(met.values()), met


@only_azimuth
@only_plain
def an_idle_cluster_wakes_little_more_than_redis_with_sentinel(stage: Stage) -> None:
    def meets_goal(factor: int) -> bool:
        ours, sentinel = costs.idle_costs(stage, factor=factor, seconds=5, unix=True)
        print(f"       wake-ups a second: {ours.wake_ups:.0f}, and {sentinel.wake_ups:.0f} with Sentinel", flush=True)
        return 0 < ours.wake_ups <= IDLE_WAKE_UPS_TO_SENTINEL_MAX * sentinel.wake_ups
    assert any(map(meets_goal, (2, 4, 8)))


if __name__ == "__main__":
    harness.run(__doc__)
