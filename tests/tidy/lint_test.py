#!/usr/bin/python3
"""Runs flake8 and clang-tidy on the files that lint_exempt.txt does not list. Needs neither a build nor git's history.

usage: lint_test.py [FILE-OR-FOLDER...]
"""
import argparse
import json
import pathlib
import re
import subprocess
import sys
import tempfile

from tidy_test import OWN_DIRECTORY, REPOSITORY, project_files

FLAGS = ["-std=c++20", "-w", "-ferror-limit=0", f"-I{REPOSITORY}", '-DAZIMUTH_VERSION="0"', '-DAZIMUTH_SOURCE_DIR="."',
         "-DAZIMUTH_DEFECTS", "-DSPDLOG_COMPILED_LIB", "-DSPDLOG_FMT_EXTERNAL"]
# The static analyzer's default of 225,000 nodes costs seconds for each function that handles strings.
ANALYZER_BUDGET = ["-Xclang", "-analyzer-config", "-Xclang", "max-nodes=4000"]


def new_files():
    """An exempt file that has moved to another folder under the same name stays exempt."""
    lines = (OWN_DIRECTORY / "lint_exempt.txt").read_text().splitlines()
    exempt = {REPOSITORY / line for line in lines if not line.startswith("#")}
    moved = {path.name for path in exempt if not path.exists()}
    return [path for path in project_files() if path not in exempt and path.name not in moved]


def run_on_unit(tool, files, flags):
    """Runs a clang tool on one translation unit that includes all the files."""
    # The analyzer examines included .cpp files only if the main file's name contains "UnifiedSource".
    with tempfile.NamedTemporaryFile("w", prefix="UnifiedSource", suffix=".cpp") as unit:
        unit.writelines(f'#include "{path}"\n' for path in files)
        unit.flush()
        return subprocess.run([*tool, unit.name, *flags], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def units(files):
    """Splits the files into few groups that compile together: their private names may clash.

    clang-tidy spends several seconds on the standard headers of each translation unit, however small the rest is.
    """
    if len(files) == 1:
        return [files]
    parsed = run_on_unit(["clang++", "-fsyntax-only"], files, FLAGS)
    if parsed.returncode == 0:
        return [files]
    blamed = re.findall(r"^(.+?):\d+:\d+: (?:fatal )?error", parsed.stdout, re.M)
    apart = [path for path in files if str(path) in blamed]
    if len(apart) in (0, len(files)):
        apart = files[len(files) // 2:]
    return units([path for path in files if path not in apart]) + units(apart)


def clang_tidy(files):
    """Prints the findings in these C++ files, and returns whether there were none."""
    tool = ["clang-tidy", "--quiet", f"--config-file={REPOSITORY / '.clang-tidy'}", "--warnings-as-errors=*",
            "--header-filter=.*", "--line-filter=" + json.dumps([{"name": str(path)} for path in files])]
    tests = [path for path in files if path.is_relative_to(REPOSITORY / "tests")]
    product = [path for path in files if path not in tests]
    clean = True
    for group in filter(None, (product, tests)):
        for unit in units(group):
            print(f"clang-tidy: {len(unit)} files in one unit", flush=True)
            result = run_on_unit(tool, unit, ["--", *FLAGS, *ANALYZER_BUDGET])
            if result.returncode != 0:
                print(result.stdout, flush=True)
                clean = False
    return clean


def flake8(files):
    """Prints the findings in these Python files, and returns whether there were none."""
    print(f"flake8: {len(files)} files", flush=True)
    return not files or subprocess.run([sys.executable, "-m", "flake8", *files], cwd=REPOSITORY).returncode == 0


def main():
    parser = argparse.ArgumentParser(description="lints the files that are not exempt")
    parser.add_argument("places", nargs="*", type=pathlib.Path, default=[REPOSITORY], help="files or folders")
    places = [place.resolve(strict=True) for place in parser.parse_args().places]
    files = [path for path in new_files() if any(path.is_relative_to(place) for place in places)]
    clean = [flake8([path for path in files if path.suffix == ".py"]),
             clang_tidy([path for path in files if path.suffix in (".h", ".cpp")])]
    sys.exit(0 if all(clean) else 1)


if __name__ == "__main__":
    main()
