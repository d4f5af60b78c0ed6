"""What the packaging tests share: paths, commands, skipping, and the modules of tests/e2e."""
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
    """The standard output of a command that must succeed."""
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
    """Runs a script of this folder and returns the path that it prints. If the script fails or skips, so does this
    program."""
    done = subprocess.run([HERE / script, *arguments], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(done.returncode)
    return pathlib.Path(done.stdout.strip())
