"""Checks that the merge tests with random histories catch bugs that are put into the merge rules on purpose.

The test patches all bugs into a copy of the sources in health/merge, and links a binary in which that copy overrides
the original. The variable AZIMUTH_MERGE_DEFECT then enables one bug at a time.
"""
# load: 120 s, 70 % of a core
# full: release --compile
import argparse
import os
import pathlib
import re
import shlex
import subprocess
import sys
from typing import NamedTuple

import netns

import harness
from harness import Stage, only_azimuth

HERE = pathlib.Path(__file__).resolve().parent
SOURCES = HERE.parent.parent / "health" / "merge"
SWITCH = """#include <cstdlib>
#include <string_view>
#define DEFECT(name) (std::string_view(std::getenv("AZIMUTH_MERGE_DEFECT")) == name)
"""


class Defect(NamedTuple):
    """A deliberate bug. While it is enabled, the expression `right` in `file` is replaced by `wrong`."""
    file: str
    right: str
    wrong: str
    judge: str = "merge_histories_test.py"


DEFECTS = {
    "conflicts are ignored": Defect("batch.cpp", "(atomic && item.plan.conflict)", "false"),
    "later increments outlive their unit": Defect("batch.cpp", "!filed_as(each).empty()", "false"),
    "units that overwrite each other are not joined": Defect("units.cpp", "claims.joined", "decltype(claims.joined)()"),
    "both sides may pop one element": Defect("rules.cpp", "loser_.popped_shared() && !change_.is_whole()", "false"),
    "finished entries return": Defect("stream_rules.cpp", "each.second.has_finished(id)", "false"),
    "an edit replaces the winner's key": Defect("rules.cpp", "loser_.replaced > winner_.written",
                                                "loser_.written > winner_.written", "merge_time_histories_test.py"),
    "the winner's units are not protected": Defect("rules.cpp", "!winner_.in_unit", "true",
                                                   "merge_time_histories_test.py"),
}


def build_defective(build: pathlib.Path) -> str:
    texts = {path.name: path.read_text() for path in sorted(SOURCES.glob("*.cpp"))}
    for name, (file, right, wrong, _) in DEFECTS.items():
        assert texts[file].count(right) == 1, f"{file} must have this once: {right}"
        texts[file] = texts[file].replace(right, f'(DEFECT("{name}") ? {wrong} : {right})')
    folder = pathlib.Path(harness.directory())
    (folder / "merge.cpp").write_text(SWITCH + "".join(texts.values()))
    commands = subprocess.check_output(["ninja", "-t", "commands", "azimuth"], cwd=build, text=True)
    link = shlex.split(commands.splitlines()[-1].split("&&")[1])
    at, binary = link.index("-o"), f"{folder}/azimuth"
    link[at:at + 2] = ["-O0", "-std=c++23", f"-I{SOURCES.parent.parent}", f"{folder}/merge.cpp", "-o", binary]
    subprocess.run(link, cwd=build, check=True)
    return binary


@only_azimuth
def each_defect_is_caught(stage: Stage) -> None:
    if not stage.options.compile:
        raise harness.Skipped("it compiles the product's merge again: tests/run.sh full runs it")
    binary = build_defective(pathlib.Path(stage.binary).resolve().parent)

    def judged(judge: str, defect: str) -> str:
        return subprocess.run([sys.executable, HERE / judge, "--azimuth", binary], capture_output=True, text=True,
                              env={**os.environ, "AZIMUTH_MERGE_DEFECT": defect}, check=False).stdout

    for judge in {defect.judge for defect in DEFECTS.values()}:
        assert " 0 failed" in judged(judge, "none"), f"{judge} fails without a defect"
    missed = []
    for name, defect in DEFECTS.items():
        complaint = re.search(r"^AssertionError: .*", judged(defect.judge, name), re.MULTILINE)
        print(f"       {name}: {complaint and complaint[0]}"[:160], flush=True)
        missed += [] if complaint else [name]
    assert not missed, missed


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--compile", action="store_true", help="compile the defective binary, and run the test")


if __name__ == "__main__":
    netns.run(__doc__, add_options)
