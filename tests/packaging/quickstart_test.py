#!/usr/bin/python3
"""Checks what examples/quickstart.sh installs and prints on machines that lack a prerequisite. Small shell scripts take
the place of apt, micromamba and CMake."""
# checks: release
import pathlib
import re
import shutil
import subprocess
import tempfile

from common import REPOSITORY
import harness
from harness import test

BASICS = ("awk cat chmod cp cut dirname env flock grep head ln mkdir mktemp mv paste rm sed sh sleep seq sort tail "
          "timeout touch tr uname xargs").split()
REFUSAL = "azimuth needs libuv 1.44 or later, and this system has 1.43.0: install a newer one, or use the static binary"
CMAKE = '[ "$1" = --version ] && echo cmake version 4.10.0 && exit; '
TOOLS = {"c++": "echo 16", "ninja": "", "pkg-config": "", "redis-server": "", "redis-cli": "",
         "cmake": CMAKE + "exit 1"}
OLD_TOOLS = {**TOOLS, "c++": "echo 14", "cmake": "echo cmake version 3.31.6"}
# Its CMake only logs that it was called.
MICROMAMBA = r"""echo "$@" >>micromamba.log
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin" && printf '#!/bin/sh\necho "$@" >>fetched.log; exit 1\n' >"$2/bin/cmake" && chmod +x "$2/bin/cmake"
"""
BARE_DEBIAN = {"dpkg-query": "exit 1", "apt-get": 'echo "$@" >>apt.log', "apt-cache": "", "id": "echo 0"}


class Machine:
    """A simulated machine: a folder with a copy of quickstart.sh and a private PATH. The PATH has only the real tools
    in BASICS and the stubs in `programs`, which maps each stub's name to its shell code."""

    def __init__(self, programs: dict[str, str]) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
        for name in ("bin", "examples", "tests"):
            (self.folder / name).mkdir()
        for name in ("CMakeLists.txt", "examples/quickstart.sh", "tests/packages.sh"):
            shutil.copy(REPOSITORY / name, self.folder / name)
        for name in BASICS:
            (self.folder / "bin" / name).symlink_to(str(shutil.which(name)))
        for name, body in programs.items():
            (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{body}\n")
            (self.folder / "bin" / name).chmod(0o755)

    def quickstart(self, status: int = 1) -> list[str]:
        """Runs quickstart.sh, asserts that it exits with `status`, and returns the lines that it printed."""
        done = subprocess.run(["examples/quickstart.sh", "--check", "--base-port", str(harness.free_port())],
                              cwd=self.folder, env={"PATH": str(self.folder / "bin"), "HOME": str(self.folder)},
                              text=True, timeout=60,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert done.returncode == status, done.stdout
        return done.stdout.splitlines()

    def installed(self) -> list[str]:
        return (self.folder / "apt.log").read_text().split()


@test
def it_installs_the_alternative_that_the_system_offers(stage: harness.Stage) -> None:
    for policy, chosen, other in (("echo '  Candidate: 9.2.1'", "libllhttp-dev", "libhttp-parser-dev"),
                                  ("echo '  Candidate: (none)'", "libhttp-parser-dev", "libllhttp-dev"),
                                  ("", "libhttp-parser-dev", "libllhttp-dev")):
        machine = Machine({**TOOLS, **BARE_DEBIAN, "apt-cache": policy})
        machine.quickstart()
        assert chosen in machine.installed() and other not in machine.installed(), machine.installed()
        assert not any(re.search(r"catch2|g\+\+|gcc|cmake|nodejs", name) for name in machine.installed())


@test
def without_root_or_sudo_one_line_says_what_root_should_run(stage: harness.Stage) -> None:
    user = {**TOOLS, **BARE_DEBIAN, "id": "echo 1000"}
    for programs in (user, {**user, "sudo": "echo 'not in the sudoers file' >&2; exit 1"}):
        (line,) = Machine(programs).quickstart()
        assert "cannot use sudo" in line and "apt-get satisfy" in line and "libuv1-dev, " in line, line


@test
def it_needs_no_root_where_nothing_is_missing(stage: harness.Stage) -> None:
    # The stub reports "installed" and yet exits with 1. The real dpkg-query does that when it is asked about two
    # alternative packages and knows only one of them.
    machine = Machine({**TOOLS, **BARE_DEBIAN, "id": "echo 1000", "dpkg-query": "echo install ok installed; exit 1"})
    assert machine.quickstart() == ["error: cmake failed"]


@test
def without_apt_it_lists_what_to_install_and_names_what_is_absent(stage: harness.Stage) -> None:
    needs, error = Machine({"c++": "echo 16", "cmake": CMAKE, "pkg-config": "", "redis-cli": ""}).quickstart()
    assert "libllhttp-dev or libhttp-parser-dev, " in needs and "redis-server" in needs, needs
    assert error.startswith("error: not on the PATH: ninja redis-server;"), error


@test
def without_apt_it_goes_on_when_everything_is_there(stage: harness.Stage) -> None:
    redis = {name: f'exec {shutil.which(name)} "$@"' for name in ("redis-server", "redis-cli")}
    machine = Machine({**TOOLS, **redis, "cmake": CMAKE + 'echo "$@" >>cmake.log'})
    (machine.folder / "build/release").mkdir(parents=True)
    (machine.folder / "build/release/azimuth").symlink_to(pathlib.Path(stage.binary).resolve())
    assert "hello" in machine.quickstart(status=0)
    assert (machine.folder / "cmake.log").read_text().endswith("--target azimuth\n")


@test
def it_asks_for_the_versions_that_the_build_requires(stage: harness.Stage) -> None:
    lists = (REPOSITORY / "CMakeLists.txt").read_text()
    (cmake,) = re.findall(r"cmake_minimum_required\(VERSION (.+)\)", lists)
    (gcc,) = re.findall(r"oldest_GNU (\d+)", lists)
    machine = Machine({**OLD_TOOLS, **BARE_DEBIAN})
    (line,) = machine.quickstart()
    assert line.startswith(f"error: azimuth needs gcc {gcc} or later, cmake {cmake} or later: "), line
    assert "install micromamba" in line and not (machine.folder / "apt.log").exists(), line


@test
def it_fetches_only_the_tool_that_is_too_old_and_only_once(stage: harness.Stage) -> None:
    machine = Machine({**OLD_TOOLS, "c++": "echo 17", "micromamba": MICROMAMBA})
    assert machine.quickstart()[-1] == "error: cmake failed"
    (fetched,) = (machine.folder / "micromamba.log").read_text().splitlines()
    assert fetched.endswith(" --override-channels --channel conda-forge cmake=4.4"), fetched
    (machine.folder / "bin/micromamba").unlink()
    machine.quickstart()
    assert (machine.folder / "fetched.log").read_text() == "--preset release\n" * 2


@test
def a_fetch_that_fails_halfway_is_not_taken_for_the_tool(stage: harness.Stage) -> None:
    machine = Machine({**OLD_TOOLS, "c++": "echo 16", "micromamba": MICROMAMBA + "exit 1"})
    for _ in range(2):
        assert machine.quickstart()[-1].startswith("error: micromamba could not fetch cmake=4.4")


@test
def a_build_folder_with_too_old_a_compiler_starts_anew(stage: harness.Stage) -> None:
    refuse = 'echo "$@" >>cmake.log; [ "$1" = --fresh ] || { echo "  azimuth needs GCC 16"; exit 1; }'
    machine = Machine({**TOOLS, "cmake": CMAKE + refuse})
    machine.quickstart()
    assert "--fresh --preset release\n--build " in (machine.folder / "cmake.log").read_text()


@test
def what_is_too_old_takes_one_line(stage: harness.Stage) -> None:
    # This case uses the real CMake, which wraps a long error over several lines. The script must join them again.
    machine = Machine({**TOOLS, "cmake": CMAKE + f"exec {shutil.which('cmake')} -P refuse.cmake"})
    (machine.folder / "refuse.cmake").write_text(
        f'function(refuse)\nmessage(FATAL_ERROR "{REFUSAL}")\nendfunction()\nmessage(STATUS "looking")\nrefuse()\n')
    assert machine.quickstart()[1:] == [f"error: {REFUSAL}"]


if __name__ == "__main__":
    harness.run(__doc__)
