#!/usr/bin/python3
"""Tests `cmake --install`, the installed man page and bash completion, and using the project through FetchContent."""
# checks: release --build BUILD
import argparse
import functools
import gzip
import pathlib
import re
import shutil
import tempfile

from common import REPOSITORY, assert_hardened, run
import harness
from harness import test


@functools.cache
def installed(build: str) -> pathlib.Path:
    prefix = pathlib.Path(harness.directory(), "any prefix")
    # With --component, CMake does not overwrite the install_manifest.txt that a real installation may have left in the
    # build directory.
    run("cmake", "--install", build, "--prefix", prefix, "--component", "azimuth")
    return prefix


@test
def the_binary_has_the_projects_version_and_the_unit_names_it(stage: harness.Stage) -> None:
    prefix = installed(stage.options.build)
    version = re.findall(r"project\(azimuth VERSION (\S+)", (REPOSITORY / "CMakeLists.txt").read_text())[0]
    assert run(prefix / "bin/azimuth", "--version", cwd="/") == f"azimuth {version}\n"
    assert f'ExecStart="{prefix}/bin/azimuth" run' in (prefix / "lib/systemd/system/azimuth.service").read_text()
    for template in ("redis-server", "valkey-server", "redis", "valkey"):
        drop_in = prefix / f"lib/systemd/system/{template}@.service.d/before-azimuth.conf"
        assert "\nBefore=azimuth.service\n" in drop_in.read_text()


@test
def the_binary_is_hardened(stage: harness.Stage) -> None:
    assert_hardened(stage.binary)
    imported = run("nm", "--dynamic", "--undefined-only", stage.binary)
    assert "__stack_chk_fail" in imported, "no stack protector"
    assert re.search(r"__\w+_chk\b", imported), "no fortified function"


@test
def the_tests_do_not_change_how_the_product_is_compiled(stage: harness.Stage) -> None:
    """Enabling the tests must not change the product's compiler commands. If it did, tests/run.sh would recompile the
    product, and test a different binary from the one that ships."""
    def commands(build: object) -> list[str]:
        listed = run("ninja", "-C", build, "-t", "commands", "azimuth")
        return listed.replace(str(build), "BUILD").splitlines()

    plain = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
    run("cmake", "--preset", "release", "-B", plain, cwd=REPOSITORY)
    assert commands(plain) == commands(stage.options.build)


@test
def the_manual_has_every_command_and_option(stage: harness.Stage) -> None:
    source = gzip.decompress((installed(stage.options.build) / "share/man/man1/azimuth.1.gz").read_bytes()).decode()
    page = run("sh", "-c", "groff -man -ww -Tascii -P-cbou -rLL=400n 2>&1", input=source)
    assert page.lstrip().startswith("AZIMUTH(1)") and "troff:" not in page, page
    for command in re.findall(r"^  ([a-z]+) ", run(stage.binary, "--help"), re.M) + ["member remove"]:
        section = re.split(rf"\n   azimuth {command} (?:COMMAND )?\[", page)[1].split("\n   azimuth ")[0]
        for option in re.findall(r"^  (--(?!help)[\w-]+)", run(stage.binary, *command.split(), "--help"), re.M):
            assert option in section, (command, option)


def dead_links(documents: pathlib.Path) -> list[str]:
    """Returns the relative links in the Markdown pages below `documents` whose targets are not in that folder tree."""
    links = [(page, target) for page in documents.rglob("*.md")
             for target in re.findall(r"\]\((?!https?:)([^)#\s]+)", page.read_text())]
    assert len(links) > 100, links
    files = {each.resolve() for each in documents.rglob("*")}
    return [f"{page.name}: {target}" for page, target in links if (page.parent / target).resolve() not in files]


@test
def the_installed_manual_links_only_to_installed_files(stage: harness.Stage) -> None:
    documents = installed(stage.options.build) / "share/doc/azimuth"
    assert dead_links(documents) == []
    assert list(documents.glob("manual/reference/*.md")) and list(documents.glob("manual/pictures/*.svg"))
    assert any("` in the source tree)" in page.read_text() for page in documents.rglob("*.md"))


@test
def bash_completes_commands_options_and_files(stage: harness.Stage) -> None:
    prefix = installed(stage.options.build)
    script = '''. "$0"; compopt() { echo "$2"; }  # (the builtin works only inside readline)
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); _azimuth "$1" "${@: -1}" "${@: -2:1}"; echo "${COMPREPLY[@]}"'''
    for typed, offered in {"swi": "switchover", "--vers": "--version", "member rem": "remove",
                           "member remove --add": "--addr", "run --workers 2 --print": "--print-defaults",
                           "status --json --add": "--addr", "run --config ": "default", "dev --dir ": "dirnames",
                           "run --config = /e": "default", "restore ": "default", "run --workers ": "",
                           "nonsense": ""}.items():
        said = run("bash", "-c", script, prefix / "share/bash-completion/completions/azimuth", prefix / "bin/azimuth",
                   *typed.split(" "))
        assert said.strip() == offered, (typed, said)


@test
def another_project_fetches_it_by_git(stage: harness.Stage) -> None:
    folder = pathlib.Path(tempfile.mkdtemp(dir=harness.directory()))
    origin, build = folder / "origin", folder / "build"
    shutil.copytree(REPOSITORY, origin, ignore=shutil.ignore_patterns(".git", "build", "tests"))
    run("sh", "-c", "git init -b main && git add . && git -c user.name=a -c user.email=a@example.com commit -m a",
        cwd=origin)
    (folder / "CMakeLists.txt").write_text(f"""
        cmake_minimum_required(VERSION 4.4)
        project(shop CXX)
        include(FetchContent)
        FetchContent_Declare(azimuth GIT_REPOSITORY {origin.as_uri()} GIT_TAG main)
        FetchContent_MakeAvailable(azimuth)
        file(GENERATE OUTPUT program CONTENT $<TARGET_FILE:azimuth::azimuth>)""")
    run("cmake", "-G", "Ninja", "-S", folder, "-B", build)
    assert not (build / "CPackConfig.cmake").exists()
    assert "CMAKE_BUILD_TYPE:STRING=\n" in (build / "CMakeCache.txt").read_text()
    if stage.options.compile:
        run("cmake", "--build", build, "-j", "2", timeout=3000)
        assert run((build / "program").read_text(), "--version") == run(stage.binary, "--version")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--build", required=True, help="the build directory")
    parser.add_argument("--compile", action="store_true", help="also compile what FetchContent got (minutes)")


if __name__ == "__main__":
    harness.run(__doc__, add_options)
