"""Machines whose clocks are apart: when keys expire in reads at a replica (I4)."""
import contextlib
import os
import subprocess
import tempfile

import harness
from cluster import Cluster
from harness import only_azimuth, wait_until

AHEAD_MS = 1500
SHIFT = f"""
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec* now) {{
  const int rc = (int)syscall(SYS_clock_gettime, clock, now);
  if (clock != CLOCK_REALTIME) return rc;
  now->tv_nsec += {AHEAD_MS % 1000} * 1000000L;
  now->tv_sec += {AHEAD_MS // 1000} + now->tv_nsec / 1000000000L;
  now->tv_nsec %= 1000000000L;
  return rc;
}}
int gettimeofday(struct timeval* now, void* zone) {{
  struct timespec at;
  clock_gettime(CLOCK_REALTIME, &at);
  now->tv_sec = at.tv_sec;
  now->tv_usec = at.tv_nsec / 1000;
  return 0;
}}
"""


@contextlib.contextmanager
def clock_ahead():
    """Processes that are started in here live AHEAD_MS later."""
    place = tempfile.mkdtemp(prefix="clock-", dir=harness.directory())
    source, library = os.path.join(place, "shift.c"), os.path.join(place, "shift.so")
    with open(source, "w") as file:
        file.write(SHIFT)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True, timeout=60)
    os.environ["LD_PRELOAD"] = library
    try:
        yield
    finally:
        del os.environ["LD_PRELOAD"]


@only_azimuth
def i4_no_key_expires_early_where_the_clock_is_ahead(stage):
    if stage.slow:
        return  # a sanitizer's library wants to be the first
    with Cluster(stage, start=False) as cluster:
        *others, hasty = cluster.nodes
        for node in others:
            node.start()
        with clock_ahead():
            hasty.redis.kill()
            hasty.redis.restart()
            hasty.start()
        primary = cluster.lead_by("a1")
        wait_until(lambda: hasty.events("clock_ahead"), what="told")
        assert abs(hasty.status()["cluster"]["clock_ahead_ms"] - AHEAD_MS) < 200, hasty.status()["cluster"]
        assert "azimuth_clock_ahead_seconds 1." in hasty.get("/metrics")[1]
        with hasty.client() as client:
            for number in range(200):
                assert client.cmd("SET", "key", number, "PX", AHEAD_MS - 100) == "OK"
                assert client.cmd("GET", "key") == b"%d" % number
        # It still counts as a copy, and its neighbour reads on where it did.
        assert cluster.wait_whole() is primary
        assert not others[1].events("clock_ahead"), others[1].log()


if __name__ == "__main__":
    harness.run(__doc__)
