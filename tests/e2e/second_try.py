"""Decides whether the runner retries a failed test. It retries once, given evidence that azimuth may not be at fault:

- the situation that the test wanted to judge did not come about (`NotStaged`), or
- a deadline was missed (`Late`, or a timeout), and stalls.py has measured a stall that can explain the miss.
"""
import subprocess
import time
from collections.abc import Sequence

import stalls
from resp import NoReply
from stalls import Stall

# The shortest stall of the machine that can excuse a missed deadline. A cluster must survive shorter pauses
# (faults/pause_test.py), but in a longer one it may lose the primary's lease or a link between nodes.
STALL_S = 0.3
# Replaces STALL_S in tests that depend on azimuth's 50 ms timeouts, kStragglersMsMax and kReplicaSilenceMsMax. It is
# below 50 ms because a stall is measured for one thread, while the stalls of several threads add up.
BRIEF_STALL_S = 0.025
# A stall can also excuse a wait that began up to AFTERMATH * `stall_s` seconds after the stall ended. With STALL_S that
# is 30 s, because a lost lease disturbs the test's later steps too. With BRIEF_STALL_S it is only 2.5 s, because
# azimuth avoids a briefly silent replica for just one second.
AFTERMATH = 100


class Late(AssertionError):
    """Raised when a deadline is missed, which may be azimuth's fault or the result of a stall of the machine.

    Only a stall of at least `stall_s` seconds can explain the miss. `since` is the value of time.monotonic() at which
    the wait began. If it is None, a stall at any earlier time in the test counts.
    """

    def __init__(self, what: object, since: float | None = None, stall_s: float = STALL_S) -> None:
        super().__init__(what)
        self.since, self.until, self.stall_s = since, time.monotonic(), stall_s


class NotStaged(AssertionError):
    """Raised when a test's set-up did not produce the situation that the test wanted to check.

    The runner then always tries the test once more, so never raise this for behaviour that azimuth guarantees.
    """


def stall_behind(miss: BaseException, ticks: Sequence[Stall]) -> Stall | None:
    """Returns the stall that explains a missed deadline, or None. `ticks` are the samples from stalls.Watcher.

    The result is either one long stall, or the sum of one thread's short stalls if they fill half of the wait.
    """
    since, until = (miss.since, miss.until) if isinstance(miss, (Late, NoReply)) else (None, time.monotonic())
    stall_s = miss.stall_s if isinstance(miss, Late) else STALL_S
    earliest = 0.0 if since is None else since - AFTERMATH * stall_s
    near = [tick for tick in ticks if tick.ended > earliest and tick.began < until]
    found = [stall for stall in stalls.joined(near) if stall.seconds >= stall_s]
    if not found and since is not None:
        sums = stalls.totals(tick for tick in near if tick.ended > since)
        found = [each for each in sums if each.seconds >= max(stall_s, (until - since) / 2)]
    return max(found, default=None)


def hides_a_wrong_answer(error: BaseException) -> bool:
    """Whether the error was raised in cleaning up after a failed assertion."""
    earlier = error.__context__
    if isinstance(earlier, AssertionError) and not isinstance(earlier, (Late, NotStaged)):
        return True
    return earlier is not None and hides_a_wrong_answer(earlier)


def evidence_for(error: BaseException, ticks: Sequence[Stall]) -> str | None:
    """Returns a one-line reason to rerun the test that raised `error`, or None if the failure is final.

    `ticks` are the stalls that were measured during that test.
    """
    if hides_a_wrong_answer(error):
        return None
    if isinstance(error, NotStaged):
        return "not staged: " + str(error).partition("\n")[0][:200]
    if not isinstance(error, (Late, TimeoutError, subprocess.TimeoutExpired)):
        return None
    if stall := stall_behind(error, ticks):
        return str(stall)
    error.add_note(f"No stall explains this. The test's longest: {max(stalls.joined(ticks), default='none')}")
    return None
