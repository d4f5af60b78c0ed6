"""Starts processes whose clock is ahead."""
import contextlib
import os
import subprocess
import tempfile

import harness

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
    """Processes started inside this block see a clock that is AHEAD_MS ahead."""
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
