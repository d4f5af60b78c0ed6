"""Remembers, for all clones, the inputs in which a linter has found nothing.

A verdict is an empty file, named by the hash of the input. Findings are never kept, so each run prints them.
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
    """Stores a verdict and evicts the least recently used ones. Write errors are ignored, since they only cost time."""
    with contextlib.suppress(OSError):
        verdict.parent.mkdir(parents=True, exist_ok=True)
        verdict.touch()
        for old in sorted(verdict.parent.iterdir(), key=os.path.getmtime)[:-VERDICTS_MAX]:
            old.unlink()


def is_clean(subject: str, read_input: Callable[[], bytes | None], lint: Callable[[], bool]) -> bool:
    """Calls `lint`, unless it has passed this very input before. `read_input` returns None if the input is unknown."""
    whole_input = read_input()
    if whole_input is None:
        return lint()
    verdict = folder() / hashlib.sha256(whole_input).hexdigest()
    if os.path.exists(verdict):
        print(f"{subject}: unchanged since a run without findings", flush=True)
        keep(verdict)
        return True
    clean = lint()
    if clean and read_input() == whole_input:  # a file may have been edited while the linter ran
        keep(verdict)
    return clean
