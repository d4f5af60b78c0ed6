#!/usr/bin/python3
"""Checks that compare.py finds two processes of one build equal, and notices a change of behaviour.

usage: compare_test.py --sim BINARY
"""
import argparse
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path


def compare(before: str, after: str, selection: str) -> tuple[int, str]:
    command = [sys.executable, str(Path(__file__).with_name("compare.py")), before, after, *selection.split()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--sim", required=True)
    sim = parser.parse_args().sim

    status, output = compare(sim, sim, "--seed 7 --sessions stateful")  # this seed encrypts its links
    assert status == 0 and "4 runs compared, 0 differ" in output, output

    with tempfile.TemporaryDirectory() as folder:
        changed = Path(folder, "changed")
        status, output = compare(sim, str(changed), "--scenario shared_transaction_is_lost 1 1")
        assert status == 2 and str(changed) in output, output

        changed.write_text(f'#!/bin/sh\nexec {shlex.quote(sim)} --defect uncertain_as_unsent "$@"\n')
        changed.chmod(0o755)
        status, output = compare(sim, str(changed), "--scenario shared_transaction_is_lost 1 1")
        assert status == 1 and "differs: --scenario shared_transaction_is_lost 1 1" in output, output


if __name__ == "__main__":
    main()
