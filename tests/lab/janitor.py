"""janitor.py FOLDER CGROUP...: removes a lab's cgroups and its folder once the standard input ends.

The box's process 1 reads the same pipe, so the lab's processes and mounts end at that moment by themselves.
"""
import os
import shutil
import signal
import sys
from pathlib import Path

import cgroups


def main() -> None:
    if os.fork():  # Detach, because ctest kills all descendants of a program that times out.
        return
    for each in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):  # as when the caller's whole session is ended
        signal.signal(each, signal.SIG_IGN)
    sys.stdin.read()
    cgroups.remove_for_lab([Path(group) for group in sys.argv[2:]])
    shutil.rmtree(sys.argv[1])


if __name__ == "__main__":
    main()
