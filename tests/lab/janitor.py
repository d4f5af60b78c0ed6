"""janitor.py FOLDER CGROUP...: waits for end-of-file on standard input, then removes the cgroups and the folder of a
lab (a set of simulated hosts).

Standard input is a pipe that closes when the test program is done or dies. This script need not kill anything. All
hosts run inside one pid namespace, whose process 1 reads the same pipe and exits. That ends all the lab's processes and
mounts.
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
    # Ignore these signals, so that the cleanup still happens when all processes of the user's session are told to end.
    for each in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(each, signal.SIG_IGN)
    sys.stdin.read()
    cgroups.remove_for_lab([Path(group) for group in sys.argv[2:]])
    shutil.rmtree(sys.argv[1])


if __name__ == "__main__":
    main()
