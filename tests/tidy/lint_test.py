#!/usr/bin/python3
"""Runs the linters on the files that lint_exempt.txt does not list. Needs neither a build nor git's history.

usage: lint_test.py [--only LINTER | --except LINTER] [FILE-OR-FOLDER...]
"""
import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

import verdicts
from tidy_test import OWN_DIRECTORY, REPOSITORY, project_files, text_of

sys.path.append(str(REPOSITORY / "tests/e2e"))
import node_modules  # noqa: E402

MODULES = REPOSITORY / "build/linters"
# Their findings differ between versions, and older ones cannot read GCC 16's standard library.
CLANG_FORMAT, CLANG_TIDY = "clang-format-22", "clang-tidy-22"

FLAGS = ["-std=c++23", "-w", "-ferror-limit=0", f"-I{REPOSITORY}", '-DAZIMUTH_VERSION="0"', '-DAZIMUTH_SOURCE_DIR="."',
         "-DAZIMUTH_DEFECTS", "-DAZIMUTH_INVARIANTS", "-D_GLIBCXX_THREAD_IMPL"]
# clang looks for the standard library only in /usr, where it may be older than that of the g++ on the PATH.
FLAGS.append(f"--gcc-install-dir={Path(subprocess.getoutput('g++ -print-libgcc-file-name')).parent}")
if Path("/usr/include/llhttp.h").exists():
    FLAGS.append("-DAZIMUTH_LLHTTP")
# The static analyzer's default of 225,000 nodes costs seconds for each function that handles strings.
# They go to our own code: inside libstdc++, the analyzer takes every std::function that allocates for a leak.
ANALYZER_BUDGET = ["-Xclang", "-analyzer-config", "-Xclang", "max-nodes=4000,c++-stdlib-inlining=false"]
ENTRY_POINT = re.compile(r"\bint (main|LLVMFuzzerTestOneInput)\([^;{]*\{")


def new_files() -> list[Path]:
    """An exempt file that has moved to another folder under the same name stays exempt."""
    lines = (OWN_DIRECTORY / "lint_exempt.txt").read_text().splitlines()
    exempt = {REPOSITORY / line for line in lines if not line.startswith("#")}
    moved = {path.name for path in exempt if not path.exists()}
    return [path for path in project_files() if path not in exempt and path.name not in moved]


def is_shell(path: Path) -> bool:
    return path.suffix == ".sh" or bool(re.match(r"#!.*\b(?:ba|da)?sh\b", text_of(path) or ""))


def is_annotated_python(path: Path) -> bool:
    return path.suffix == ".py" and bool(re.search(r"\) -> .+:$", text_of(path), re.M))


def passes(*command: str | Path) -> bool:
    return subprocess.run(command, cwd=REPOSITORY).returncode == 0


def from_npm(program: str) -> Path:
    """Installs what package-lock.json pins, unless that is there."""
    node_modules.SOURCE = str(OWN_DIRECTORY)
    if why := node_modules.install(MODULES):
        raise FileNotFoundError(why)
    return MODULES / "node_modules/.bin" / program


def flake8(files: list[Path]) -> bool:
    return passes(sys.executable, "-m", "flake8", *files)


def mypy(files: list[Path]) -> bool:
    return passes(sys.executable, "-m", "mypy", "--config-file", OWN_DIRECTORY / "mypy.ini", *files)


def shellcheck(files: list[Path]) -> bool:
    return passes("shellcheck", "--external-sources", "--source-path=SCRIPTDIR", "--format=gcc", *files)


def eslint(files: list[Path]) -> bool:
    return passes(from_npm("eslint"), "--config", MODULES / "eslint.config.mjs", "--max-warnings=0", *files)


def tsc(files: list[Path]) -> bool:
    return passes(from_npm("tsc"), "--checkJs", "--noEmit", "--strict", "--skipDefaultLibCheck", "--target", "es2022",
                  *{REPOSITORY / "proxy/live/web/types.d.ts", *files})


def clang_format(files: list[Path]) -> bool:
    return passes(CLANG_FORMAT, "--dry-run", "--Werror", *files)


def unit_of(files: list[Path]) -> str:
    """Returns a translation unit that includes all the files. Duplicate entry points are renamed."""
    text, entries = "", set()
    for number, path in enumerate(files):
        include = f'#include "{path}"\n'
        for entry in ENTRY_POINT.findall(text_of(path)):
            if entry in entries:
                include = f"#define {entry} entry_{number}\n{include}#undef {entry}\n"
            entries.add(entry)
        text += include
    return text


def clang_tidy_together(files: list[Path]) -> bool:
    """Lints the files as one unit, because system headers cost 15 s per unit. Files are split up only if they do not
    compile together."""
    # The analyzer examines included .cpp files only if the main file's name contains "UnifiedSource".
    with tempfile.NamedTemporaryFile("w", prefix="UnifiedSource", suffix=".cpp") as unit:
        print(unit_of(files), file=unit, flush=True)
        result = subprocess.run(
            [CLANG_TIDY, "--quiet", f"--config-file={REPOSITORY / '.clang-tidy'}", "--warnings-as-errors=*",
             "--header-filter=.*", "--line-filter=" + json.dumps([{"name": str(path)} for path in files]),
             unit.name, "--", *FLAGS, *ANALYZER_BUDGET], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if result.returncode == 0:
        return True
    print(result.stdout, flush=True)
    blamed = re.findall(r"^(.+?):\d+:\d+: error: .*\[clang-diagnostic-error\]$", result.stdout, re.M)
    if not blamed or len(files) == 1:
        return False
    apart = [path for path in files if str(path) in blamed]
    if len(apart) in (0, len(files)):
        apart = files[len(files) // 2:]
    print(f"clang-tidy: again, with {len(apart)} files apart; renaming what clashes saves this time", flush=True)
    return all([clang_tidy_together([path for path in files if path not in apart]), clang_tidy_together(apart)])


def clang_tidy_input(files: list[Path]) -> bytes | None:
    """Everything that clang-tidy's verdict on these files depends on, without the clone's path. None if unknown."""
    program = Path(shutil.which(CLANG_TIDY) or "/clang-tidy").resolve()
    compiler = program.with_name("clang++")  # only the same installation finds the same headers
    if not compiler.exists():
        return None
    # This pastes in every included file as it is, with its comments and macros: clang-tidy reads those too.
    sources = subprocess.run([compiler, "-E", "-frewrite-includes", "-D__clang_analyzer__", *FLAGS, "-xc++", "-"],
                             input=unit_of(files).encode(), capture_output=True)
    if sources.returncode != 0:
        return None
    # The size and time also tell two builds of one version apart, which `--version` does not.
    command = [program, program.stat().st_size, program.stat().st_mtime, *FLAGS, *ANALYZER_BUDGET]
    parts = [" ".join(map(str, command)).encode(), Path(__file__).read_bytes(),
             (REPOSITORY / ".clang-tidy").read_bytes(), sources.stdout]
    return re.sub(rb'(-I|")' + re.escape(bytes(REPOSITORY)) + rb"(?=[/ ])", rb"\1.", b"\0".join(parts))


def clang_tidy(files: list[Path]) -> bool:
    tests = [path for path in files if path.is_relative_to(REPOSITORY / "tests")]
    product = [path for path in files if path not in tests]
    return all([verdicts.is_clean(f"clang-tidy, {name}", partial(clang_tidy_input, unit),
                                  partial(clang_tidy_together, unit))
                for name, unit in (("the product", product), ("the tests", tests)) if unit])


# Each value is (linter, file filter). A linter prints its findings and returns True if there were none.
LINTERS: dict[str, tuple[Callable[[list[Path]], bool], Callable[[Path], bool]]] = {
    "flake8": (flake8, lambda path: path.suffix == ".py"),
    "mypy": (mypy, is_annotated_python),
    "shellcheck": (shellcheck, is_shell),
    "eslint": (eslint, lambda path: path.suffix in (".js", ".mjs")),
    "tsc": (tsc, lambda path: path.suffix in (".js", ".ts")),
    "clang-format": (clang_format, lambda path: path.suffix in (".h", ".cpp")),
    "clang-tidy": (clang_tidy, lambda path: path.suffix in (".h", ".cpp")),
}


def lint(name: str, files: list[Path]) -> bool:
    linter, reads = LINTERS[name]
    own = list(filter(reads, files))
    if not own:
        return True
    before = os.times().children_user
    try:
        clean = linter(own)
    except FileNotFoundError as error:
        print(f"{name} cannot run: {error}")
        clean = False
    seconds = os.times().children_user - before
    print(f"{name}: {'ok' if clean else 'FAILED'}, {len(own)} files, {seconds:.0f} s of CPU", flush=True)
    return clean


def main() -> None:
    parser = argparse.ArgumentParser(description="lints the files that are not exempt")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--only", choices=LINTERS, help="run this linter alone")
    choice.add_argument("--except", choices=LINTERS, dest="left_out", help="run all but this one")
    parser.add_argument("places", nargs="*", type=Path, default=[REPOSITORY], help="files or folders")
    options = parser.parse_args()
    places = [place.resolve(strict=True) for place in options.places]
    files = [path for path in new_files() if any(path.is_relative_to(place) for place in places)]
    names = [options.only] if options.only else [name for name in LINTERS if name != options.left_out]
    sys.exit(0 if all([lint(name, files) for name in names]) else 1)


if __name__ == "__main__":
    main()
