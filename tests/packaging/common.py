"""Provides paths and helpers for the packaging tests. Importing this module also adds tests/e2e to sys.path."""
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
EXAMPLES = REPOSITORY / "examples"

sys.path.append(str(HERE.parent / "e2e"))


def skip(why):
    print(f"skipped: {why}", flush=True)
    sys.exit(77)


def run(*words, timeout=600, **options):
    """Runs a command, asserts that it succeeds, and returns its standard output."""
    done = subprocess.run(words, capture_output=True, text=True, timeout=timeout, **options)
    assert done.returncode == 0, f"{words} ended with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def assert_hardened(binary):
    """Checks the hardening that is visible in a stripped binary: position independence, read-only relocation tables and
    a non-executable stack."""
    elf = run("readelf", "--wide", "--file-header", "--program-headers", "--dynamic", binary)
    for wanted in (r"Type: +DYN", "GNU_RELRO", "BIND_NOW", r"GNU_STACK.* RW  "):
        assert re.search(wanted, elf), f"no {wanted} in {binary}:\n{elf}"


def provided_by(script, *arguments):
    """Runs `script`, relative to this folder, and returns the path that the script prints. If the script fails, or
    exits with 77 for "skipped", this test program exits with the same code."""
    done = subprocess.run([HERE / script, *arguments], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(done.returncode)
    return pathlib.Path(done.stdout.strip())
