"""Finds the reports of ASan, UBSan and TSan in the logs of the azimuth processes that a test has started."""
import contextlib
import functools
import pathlib
import re

FIRST_LINE = re.compile(r"ERROR: (Address|Leak|Thread)Sanitizer|WARNING: ThreadSanitizer|runtime error:|"
                        r"SUMMARY: UndefinedBehaviorSanitizer")
DEEP_FRAME = re.compile(r" +#\d\d+ ")
LINES_MAX = 80

_watched = []  # Each entry is a pair of an azimuth process and the path of its log.


class Report(AssertionError):
    """Raised when a log contains a sanitizer's report."""


@functools.lru_cache(maxsize=None)
def is_sanitized(binary):
    """Whether the binary is a sanitizer build, which is slower and whose memory use is not representative."""
    if binary == "direct":
        return False
    data = pathlib.Path(binary).read_bytes()
    return b"__asan_init" in data or b"__tsan_init" in data


def _shorten(line):
    """Cuts the middle out of a long line of a stack trace, keeping the function's name and the file.

    C++ templates can make such a line thousands of characters long.
    """
    return line if len(line) <= 220 else f"{line[:110]}...{line[-107:]}"


def check(log):
    """Raises Report if `log` contains a sanitizer report. The error has the first report's heading and the top ten
    frames of each stack."""
    if found := FIRST_LINE.search(log):
        lines = log[log.rfind("\n", 0, found.start()) + 1:].splitlines()
        raise Report("\n".join([_shorten(line) for line in lines if not DEEP_FRAME.match(line)][:LINES_MAX]))


def watch(process, log_path):
    _watched.append((process, pathlib.Path(log_path)))


def forget_all():
    _watched.clear()


def check_ended():
    """Raises Report if a sanitizer has ended a watched process. A sanitizer exits with a code above 0."""
    for process, log_path in _watched:
        if (process.poll() or 0) > 0:
            with contextlib.suppress(FileNotFoundError):
                check(log_path.read_text(errors="replace"))
