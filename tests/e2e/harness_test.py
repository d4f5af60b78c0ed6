#!/usr/bin/python3
"""Tests the test runner: which failures it retries, which it does not, and what the summary of a run says."""
import os
import pathlib
import signal
import subprocess
import sys
import time

import harness
import stalls
from harness import Late, Stage, test, wait_until
from resp import NoReply
from second_try import BRIEF_STALL_S, evidence_for
from stalls import TICK_S, Stall

PROGRAM = """
import sys, time
import harness, stalls
tries, afterwards, ticks = [], [], []
stalls.Watcher.take = lambda _: [ticks.pop()] if ticks else []  # real stalls must not decide these tests

def stall():
    ticks.append(stalls.Stall(1, time.monotonic() - 1, time.monotonic(), "a thread waited"))

stall()  # before the test, so it explains nothing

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
    """Runs PROGRAM, and returns its exit code and output.

    The program's only test executes the Python code `first_try`. A retry of that test passes, unless `first_try` has
    put an exception into `afterwards`.
    """
    done = subprocess.run([sys.executable, "-c", PROGRAM, "--azimuth", "direct", *options], input=first_try, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=pathlib.Path(__file__).parent)
    return done.returncode, done.stdout


@test
def a_missed_deadline_is_tried_again_only_after_a_stall(stage: Stage) -> None:
    for late in ("harness.wait_until(lambda: False, 0)", "harness.promptly(False, '')", "raise TimeoutError"):
        code, output = outcome(late)
        assert code == 1 and "No stall explains this" in output, output
        code, output = outcome("stall()\n" + late)
        assert code == 0 and "at the second try: a thread waited" in output, output


@test
def a_situation_that_did_not_come_about_is_tried_again_once(stage: Stage) -> None:
    code, output = outcome("harness.staged(False, 'clouds')")
    assert code == 0 and "at the second try: not staged: clouds" in output, output
    code, output = outcome("afterwards.append(harness.NotStaged('rain'))\nharness.staged(False, 'clouds')")
    assert code == 1 and "rain" in output, output


@test
def a_stall_must_be_long_enough_and_near_the_miss(stage: Stage) -> None:
    wait = Late("a state", since=80)
    brief = Late("a move", since=99, stall_s=BRIEF_STALL_S)
    reply = NoReply(bytearray(), 20)
    reply.since = 80
    wait.until = brief.until = reply.until = 100

    def losing(share: float, began: int, count: int, what: str = "a thread") -> list[Stall]:
        return [Stall(share * TICK_S, began + n * TICK_S, began + (n + 1) * TICK_S, what) for n in range(count)]

    for name, ticks, explains_wait, explains_brief in (
        ("a long stall in the wait", losing(1, 90, 10), True, False),
        ("just before the wait", losing(1, 79, 5), True, False),
        ("long before it", losing(1, 40, 10), False, False),
        ("after the miss", losing(1, 101, 10), False, False),
        ("a short stall", losing(1, 99, 1), False, True),
        ("short stalls apart", losing(1, 85, 2) + losing(1, 90, 2), False, False),
        ("short stalls of two threads", losing(1, 90, 2) + losing(1, 90, 2, "another"), False, False),
        ("a busy machine", losing(0.2, 80, 200), False, False),
        ("a starved thread", losing(0.7, 80, 200), True, True),
    ):
        verdicts = [bool(evidence_for(miss, ticks)) for miss in (wait, reply, brief)]
        assert verdicts == [explains_wait, explains_wait, explains_brief], (name, verdicts)


@test
def the_watcher_measures_a_wait_for_a_core_and_not_a_frozen_process(stage: Stage) -> None:
    if not os.path.exists("/proc/self/schedstat"):
        raise harness.Skipped("this kernel does not count waits for a core")
    watcher = stalls.Watcher()
    rivals = [harness.spawn(["sh", "-c", "while :; do :; done"], None) for _ in range(3)]

    def lost_s() -> float:
        # Let the busy processes compete for the core during several sampling intervals of stalls.Watcher.
        time.sleep(4 * TICK_S)
        return sum(tick.seconds for tick in watcher.take() if tick.what == f"sh {rivals[0].pid} waited for a core")

    try:
        for rival in rivals:
            os.sched_setaffinity(rival.pid, [min(os.sched_getaffinity(0))])
        wait_until(lambda: lost_s() > TICK_S, what="a wait is measured")
        for rival in rivals:
            harness.freeze(rival)
        wait_until(lambda: lost_s() == 0, what="a frozen process loses nothing")
    finally:
        for rival in rivals:
            rival.kill()


@test
def the_watcher_measures_its_own_standstill(stage: Stage) -> None:
    """Freezes the process that measures stalls, to simulate a pause of the whole machine. The pause must be reported.
    """
    watcher = stalls.Watcher()
    harness.freeze(watcher.process)
    time.sleep(0.5)  # The watcher stays frozen for this long, and must report that time as a stall.
    watcher.process.send_signal(signal.SIGCONT)
    ticks = [tick for tick in watcher.take() if "watcher" in tick.what]
    assert evidence_for(TimeoutError(), ticks), ticks


@test
def a_wrong_answer_is_never_tried_again(stage: Stage) -> None:
    hidden_by_a_deadline = "try:\n assert 1 == 2\nfinally:\n harness.wait_until(lambda: False, 0)"
    for wrong in ("assert 1 == 2", "raise ConnectionResetError", hidden_by_a_deadline):
        code, output = outcome("stall()\n" + wrong)
        assert code == 1 and "0 passed, 1 failed" in output, output


@test
def the_summary_names_what_was_skipped_or_tried_again(stage: Stage) -> None:
    code, skipped = outcome("raise harness.Skipped('no comet: try in 2061')")
    assert code == 0 and "0 passed, 0 failed" in skipped, skipped
    _, late = outcome("stall()\nraise TimeoutError")
    log = f"1/3 Test: e2e.a\n{skipped}2/3 Test: e2e.b\n{late}3/3 Test: e2e.c\nskipped: no root\n"
    summary = subprocess.check_output(["awk", "-f", pathlib.Path(__file__).parents[1] / "cmake/summary.awk"],
                                      input=log, text=True)
    for said in ("no comet: try in 2061\n     e2e.a fails_once\n", "no root\n     e2e.c\n",
                 "second try: e2e.b fails_once: a thread waited for 1.00 s"):
        assert said in summary, summary


@test
def a_test_may_be_skipped_at_its_second_try(stage: Stage) -> None:
    code, output = outcome("afterwards.append(harness.Skipped('no comet'))\nharness.staged(False, 'clouds')")
    assert code == 0 and "skip   fails_once: no comet" in output, output


@test
def a_word_that_selects_no_test_is_an_error(stage: Stage) -> None:
    code, output = outcome("", "--only", "fails", "renamed")
    assert code == 1 and "--only renamed" in output, output


if __name__ == "__main__":
    harness.run(__doc__)
