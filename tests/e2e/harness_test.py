#!/usr/bin/python3
"""The runner itself: what gets a second try, what does not, and what the summary of a run says."""
import pathlib
import subprocess
import sys

import harness
from harness import Stage, test

PROGRAM = """
import sys
import harness
tries, afterwards = [], []

@harness.test
def fails_once(stage):
    tries.append(1)
    if len(tries) == 1:
        exec(sys.stdin.read())
    elif afterwards:
        raise afterwards[0]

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
def the_summary_names_what_was_skipped_or_tried_again(stage: Stage) -> None:
    code, skipped = outcome("raise harness.Skipped('no comet: try in 2061')")
    assert code == 0 and "0 passed, 0 failed" in skipped, skipped
    _, late = outcome("raise TimeoutError")
    log = f"1/3 Test: e2e.a\n{skipped}2/3 Test: e2e.b\n{late}3/3 Test: e2e.c\nskipped: no root\n"
    summary = subprocess.check_output(["awk", "-f", pathlib.Path(__file__).parents[1] / "cmake/summary.awk"],
                                      input=log, text=True)
    for said in ("no comet: try in 2061\n     e2e.a fails_once\n", "second try: e2e.b fails_once\n",
                 "no root\n     e2e.c\n"):
        assert said in summary, summary


@test
def a_test_may_be_skipped_at_its_second_try(stage: Stage) -> None:
    code, output = outcome("afterwards.append(harness.Skipped('no comet'))\nraise TimeoutError")
    assert code == 0 and "skip   fails_once: no comet" in output, output


@test
def a_word_that_selects_no_test_is_an_error(stage: Stage) -> None:
    code, output = outcome("", "--only", "fails", "renamed")
    assert code == 1 and "--only renamed" in output, output


if __name__ == "__main__":
    harness.run(__doc__)
