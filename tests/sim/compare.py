#!/usr/bin/python3
"""Compares the traces of two builds of the simulator, which run side by side (README.md#the-same-trace).

The exit status is 0 if all runs that both builds know are equal, 1 if some differ, and 2 if a simulator cannot run.
"""
import argparse
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

ALL_RUNS = ["--seeds", "1", "1000", "--scenario", "all", "1", "3"]


def traces_of(sim: str, selection: list[str]) -> dict[str, tuple[str, str]]:
    """Returns each run's fingerprint and verdict, by the arguments that repeat the run."""
    output = subprocess.check_output([sim, "--fingerprints", *selection], text=True)
    rows = (line.split(maxsplit=2) for line in output.splitlines())
    return {run: (fingerprint, verdict) for fingerprint, verdict, run in rows}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("before", help="the simulator without the change")
    parser.add_argument("after", help="the simulator with the change")
    parser.add_argument("selection", nargs=argparse.REMAINDER, help="arguments of sim; default: " + " ".join(ALL_RUNS))
    options = parser.parse_args()
    if "--verbose" in options.selection:
        parser.error("give --verbose to sim itself, for a run that differs")
    try:
        with ThreadPoolExecutor() as pool:
            before, after = pool.map(traces_of, (options.before, options.after), [options.selection or ALL_RUNS] * 2)
    except (OSError, subprocess.CalledProcessError) as error:
        parser.exit(2, f"compare.py: {error}\n")
    for run in sorted(before.keys() ^ after.keys()):
        print(f"only {'before' if run in before else 'after'}: {run}")
    shared = [run for run in before if run in after]
    differing = [run for run in shared if before[run] != after[run]]
    for run in differing:
        print(f"differs: {run} ({before[run][1]} before, {after[run][1]} after)")
    failing = sum(verdict == "fails" for _, verdict in after.values())
    print(f"{len(shared)} runs compared, {len(differing)} differ, {failing} fail after the change")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
