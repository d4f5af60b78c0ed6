#!/usr/bin/python3
"""Searches every state of the models with spin.

Each model lists its runs in its opening comment. In a run listed as `check:`, no assertion may fail.
In a run listed as `finds:`, an assertion must fail, because the first word of that line switches a deliberate
defect on. The other words set the model's bounds.
"""
import argparse
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile

MEMORY_MB = 1024
STEPS_MAX = 2_000_000  # the depth of the search
THROUGH_CCACHE = str(pathlib.Path(__file__).resolve().parents[1] / "cmake/cached.sh")


def output(folder: str, *command: str) -> str:
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)}:\n{done.stdout}")
    return done.stdout


def search(model: pathlib.Path, words: list[str], exhaustive: bool) -> tuple[bool, str]:
    """Runs one spin search. Returns whether its outcome is the expected one, and a message for the report."""
    switches = [f"-D{word}" for word in words]
    with tempfile.TemporaryDirectory(prefix="azimuth-model-") as folder:
        # Spin writes its error trail beside the model, so link the model into the temporary folder.
        pathlib.Path(folder, model.name).symlink_to(model)
        output(folder, "spin", *switches, "-a", model.name)
        # A search for a deliberate defect ends so soon that optimising the verifier would not pay.
        output(folder, THROUGH_CCACHE, "gcc", "-O1" if exhaustive else "-O0", "-w", "-DSAFETY", "-DNOREDUCE",
               "-DNOFAIR", f"-DMEMLIM={MEMORY_MB}", "-c", "pan.c")
        # Linking is a separate step, because ccache does not cache a command that links.
        output(folder, "gcc", "-o", "pan", "pan.o")
        said = output(folder, "./pan", "-E", "-n", f"-m{STEPS_MAX}", "-w22")
        violated = re.search(r"assertion violated.*", said)
        states = re.findall(r"(\S+) states, stored", said)
        if not exhaustive:
            return bool(violated), f"found after {states[0]} states" if violated else f"not found:\n{said}"
        if violated:
            return False, violated[0] + "\n" + output(folder, "spin", *switches, "-t", "-g", model.name)[-20000:]
        complete = "errors: 0" in said and not re.search("not completed|too small|out of memory|MEMLIM", said)
        return complete, f"{states[0]} states" if complete else f"not searched to the end:\n{said}"


def cpu_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="the runs whose line holds this")
    only = parser.parse_args().only
    verdicts = []
    for model in sorted(pathlib.Path(os.path.abspath(__file__)).parent.glob("*.pml")):
        for kind, words in re.findall(r"^ \* (check|finds): (.*)$", model.read_text(), re.M):
            if only in (name := f"{model.name} {kind}: {words}"):
                before = cpu_seconds()
                right, text = search(model, words.split(), kind == "check")
                print(f"{'ok' if right else 'FAIL':6} {name} ({cpu_seconds() - before:.1f} s): {text}", flush=True)
                verdicts.append(right)
    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed")
    return 0 if verdicts and all(verdicts) else 1


if __name__ == "__main__":
    sys.exit(main())
