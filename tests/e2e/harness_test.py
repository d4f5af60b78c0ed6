#!/usr/bin/python3
"""The runner itself: what gets a second try, and what does not."""
import pathlib
import subprocess
import sys

import harness
from harness import Stage, test

PROGRAM = """
import sys
import harness
tries = []

@harness.test
def fails_once(stage):
    tries.append(1)
    if len(tries) == 1:
        exec(sys.stdin.read())

harness.run("")
"""


def outcome(first_try: str, *options: str) -> tuple[int, str]:
    """The exit code and the output of a program whose only test does this at its first try, and passes at a second."""
    done = subprocess.run([sys.executable, "-c", PROGRAM, "--azimuth", "direct", *options], input=first_try, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=pathlib.Path(__file__).parent)
    return done.returncode, done.stdout


@test
def a_missed_deadline_is_tried_again(stage: Stage) -> None:
    for late in ("harness.wait_until(lambda: False, 0)", "raise TimeoutError"):
        code, output = outcome(late)
        assert code == 0 and "at the second try" in output, output


@test
def a_wrong_answer_is_not(stage: Stage) -> None:
    hidden_by_a_deadline = "try:\n assert 1 == 2\nfinally:\n harness.wait_until(lambda: False, 0)"
    for wrong in ("assert 1 == 2", "raise ConnectionResetError", hidden_by_a_deadline):
        code, output = outcome(wrong)
        assert code == 1 and "0 passed, 1 failed" in output, output


@test
def a_word_that_selects_no_test_is_an_error(stage: Stage) -> None:
    code, output = outcome("", "--only", "fails", "renamed")
    assert code == 1 and "--only renamed" in output, output


if __name__ == "__main__":
    harness.run(__doc__)
