"""The one rule for second tries. A failed test runs once more only with evidence that azimuth may be innocent:

- the situation that the test wanted to judge did not come about (`NotStaged`), or
- a deadline was missed (`Late`, or a timeout), and stalls.py has measured a stall that can explain the miss.
"""
import subprocess
import time
from collections.abc import Sequence

import stalls
from resp import NoReply
from stalls import Stall

# A cluster survives pauses up to this length (faults/pause_test.py). A longer one may cost a lease or a link.
STALL_S = 0.3
# This threshold is for tests of azimuth's 50 ms limits, kStragglersMsMax and kReplicaSilenceMsMax. It is lower than
# they are, because the waits of several threads add up.
BRIEF_STALL_S = 0.025
# A stall counts if it ended at most this many times `stall_s` before the wait: 30 s, or 2.5 s for a brief one. A lost
# lease changes the test's next steps too, while a replica that was silent is avoided only for a second.
AFTERMATH = 100


class Late(AssertionError):
    """Something did not come in time, by azimuth's fault or by a stall of the machine.

    A stall explains the miss if it lasts `stall_s`. `since` is when the wait began; without it the whole test counts.
    """

    def __init__(self, what: object, since: float | None = None, stall_s: float = STALL_S) -> None:
        super().__init__(what)
        self.since, self.until, self.stall_s = since, time.monotonic(), stall_s


class NotStaged(AssertionError):
    """The situation that the test wanted to judge did not come about. Never raise it for something azimuth promises."""


def stall_behind(miss: BaseException, ticks: Sequence[Stall]) -> Stall | None:
    """The stall that explains a missed deadline: a long one, or many that took half of the wait from one thread."""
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
    """One line on why the test that raised `error` gets a second try, or None. `ticks` are those of that test."""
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
