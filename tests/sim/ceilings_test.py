#!/usr/bin/python3
"""A ceiling can fail: the simulator forgives a needless notice of loss in one run, but not in every run of a batch.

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
