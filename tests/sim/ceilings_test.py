#!/usr/bin/python3
"""Checks that the simulator fails a batch of runs in which a tolerated bad outcome is too frequent (ceilings.h).

The simulator tolerates a single run in which a client is told of lost data although it has lost none. This test finds
a seed with that outcome and runs it 20 times in one batch, which must fail.

usage: ceilings_test.py --sim BINARY
"""
import argparse
import subprocess

OUTCOME = "following plain, needless notice"
CEILING_EXCEEDED = 3


def simulate(sim: str, seeds: list[int]) -> subprocess.CompletedProcess[str]:
    command = [sim, "--mode", "following", "--sessions", "plain"]
    for seed in seeds:
        command += ["--seed", str(seed)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def seed_with_outcome(sim: str) -> int:
    for seed in range(1, 100):
        run = simulate(sim, [seed])
        assert run.returncode == 0, run.stdout
        if f"forgiven, {OUTCOME}" in run.stdout:
            return seed
    raise AssertionError(f"no seed has this outcome: {OUTCOME}")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--sim", required=True)
    sim = parser.parse_args().sim
    batch = simulate(sim, [seed_with_outcome(sim)] * 20)
    assert batch.returncode == CEILING_EXCEEDED, batch.stdout
    assert f"forgiven too often, {OUTCOME}" in batch.stdout, batch.stdout


if __name__ == "__main__":
    main()
