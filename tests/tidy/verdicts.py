"""Caches which inputs have passed a linter. All clones of the repository share the cache.

A pass is recorded as a "verdict", an empty file whose name is the hash of the input. Failures are never cached, so each
run prints their findings again.
"""
import contextlib
import hashlib
import os
from collections.abc import Callable
from pathlib import Path

VERDICTS_MAX = 1000


def folder() -> Path:
    """Returns the folder for verdicts, inside the cache that azimuth_cache in tests/packages.sh names."""
    caches = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return Path(os.environ.get("AZIMUTH_CACHE") or caches / "azimuth", "verdicts")


def keep(verdict: Path) -> None:
    """Stores a verdict, and evicts the least recently used ones above VERDICTS_MAX. Write errors are ignored, because a
    missing verdict only means that the linter runs again."""
    with contextlib.suppress(OSError):
        verdict.parent.mkdir(parents=True, exist_ok=True)
        verdict.touch()
        for old in sorted(verdict.parent.iterdir(), key=os.path.getmtime)[:-VERDICTS_MAX]:
            old.unlink()


def is_clean(subject: str, read_input: Callable[[], bytes | None], lint: Callable[[], bool]) -> bool:
    """Returns whether the input passes `lint`, and skips the call if exactly this input has passed before.

    `read_input` returns all the bytes that the result depends on. If it returns None, the cache is not used.
    """
    whole_input = read_input()
    if whole_input is None:
        return lint()
    verdict = folder() / hashlib.sha256(whole_input).hexdigest()
    if os.path.exists(verdict):
        print(f"{subject}: unchanged since a run without findings", flush=True)
        keep(verdict)
        return True
    clean = lint()
    # Read the input again before caching the pass, because a file may have been edited while the linter ran.
    if clean and read_input() == whole_input:
        keep(verdict)
    return clean
