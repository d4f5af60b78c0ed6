"""Reads the commands in the manual, and types them on simulated machines.

In a ```console block, `$ command` runs on the machine a, and `b$ command` on b. `x1,y1$ command` runs on both.
The lines below it are its output: `...` stands for any text within a line, and a line of only `...` for any lines.
"""
import contextlib
import dataclasses
import os
import pathlib
import re
import sys
import textwrap
from collections.abc import Iterator, Sequence

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from harness import Late, Stage, wait_until  # noqa: E402
from machines import ORDINARY_USER, Machine, Machines, Program  # noqa: E402

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "examples/manual"
PASSWORD = "s3cret"
PATIENCE_SECONDS = 60
# Matches the commands that change nothing in the cluster. They are safe to repeat until their output
# matches the manual.
ONLY_LOOKS = re.compile(r"(sudo )?azimuth (status|doctor|backup|history)\b|.*redis-cli .*\b(GET|PING|INFO|NODES)\b")
# Maps each placeholder in the manual's commands to a pattern that finds its value in an earlier command's output.
PLACEHOLDERS = {"TOKEN": r"azimuth join (azimuth1-\S+)", "PID": r"kill -9 (\d+)\n",
                "AOF-FILE": r"(?m)^(\S+\.aof):\d+:", "OFFSET": r"\.aof:(\d+):"}
# The last number in the address of each machine of sharding.md.
HOSTS = {f"{zone}{shard}": 10 * tens + shard for tens, zone in enumerate("xyz", 1) for shard in (1, 2, 3)}
SUDO = '#!/bin/sh\nexec env -u REDISCLI_AUTH "$@"\n'
# A wrapper that adds --no-raw when the output goes to a file, as it does in this test. The manual shows the format that
# redis-cli uses in a terminal.
REDIS_CLI = '#!/bin/sh\n[ -f /dev/stdout ] && set -- --no-raw "$@"\nPATH=${PATH#*:} exec redis-cli "$@"\n'


@dataclasses.dataclass
class Step:
    machine: str
    command: str
    output: list[str]

    def matches(self, printed: str) -> bool:
        pattern = "".join(r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + "\n"
                          for line in self.output)
        return bool(re.fullmatch(pattern, "".join(line.rstrip() + "\n" for line in printed.splitlines())))

    def complaint(self, printed: str) -> str:
        return "\n".join([f"{self.machine}$ {self.command}", "--- the page:", *self.output, "--- printed:", printed])


# This step checks that all three members are in sync, as operations.md tells the operator to do before each change.
ALL_IN_SYNC = Step("a", "azimuth status", ["...", *(f"{name} ... yes    yes ..." for name in "abc"), "..."])


def placeholders_in(printed: str) -> dict[str, str]:
    return {word: found[1] for word, pattern in PLACEHOLDERS.items() if (found := re.search(pattern, printed))}


def steps_in(text: str) -> list[Step]:
    steps: list[Step] = []
    for _, block in re.findall(r"(?ms)^( *)```console\n(.*?)^\1```$", text):
        for line in textwrap.dedent(block).replace("\\\n", "").splitlines():
            if prompt := re.fullmatch(r"([a-e]?|(?:[x-z]\d,?)+)\$ (.*)", line):
                output: list[str] = []  # The steps of one prompt share this list.
                steps += [Step(machine or "a", prompt[2], output) for machine in prompt[1].split(",")]
            else:
                steps[-1].output.append(line.rstrip())
    return steps


def steps_of(page: str, heading: str) -> list[Step]:
    """Returns the steps in the page's section `heading`, including its subsections."""
    text = (MANUAL / page).read_text()
    start = re.search(rf"(?m)^(#+) {re.escape(heading)}$", text)
    assert start, f"{page} has no heading {heading!r}"
    steps = steps_in(re.split(rf"\n\n#{{1,{len(start[1])}}} ", text[start.end():])[0])
    assert steps, f"{page} has no commands under {heading!r}"
    return steps


def blocks(page: str, heading: str, language: str) -> list[str]:
    """Returns the code blocks in `language` under `heading`, without those of its subsections."""
    section = (MANUAL / page).read_text().split(f"# {heading}\n")[1].split("\n##")[0]
    return [textwrap.dedent(each) for each in re.findall(rf"(?ms)^ *```{language}\n(.*?)^ *```$", section)]


def start_redis(machine: Machine, lines: str = "") -> None:
    """Starts the Redis that an operator has before moving to azimuth. Its redis.conf holds a password and `lines`."""
    (machine.root / "etc/redis").mkdir()
    (machine.root / "etc/redis/redis.conf").write_text(
        f"requirepass {PASSWORD}\ndir /var/lib\nrepl-diskless-sync-delay 0\n{lines}")
    (machine.root / "run/home/password").write_text(PASSWORD + "\n")
    machine.start("redis-server", "/etc/redis/redis.conf").says("Ready to accept")


class Reader:
    """Simulates a reader who types the manual's commands, as an ordinary user with one shell on each machine.

    Only the main thread may use a Reader.
    """

    def __init__(self, machines: Machines, names: Sequence[str]) -> None:
        self.machines = {name: machines.add(name, host=HOSTS.get(name)) for name in names}
        self.exported: dict[str, dict[str, str]] = {name: {} for name in names}
        self.values: dict[str, str] = {}
        self.dev: Program | None = None
        for machine in self.machines.values():
            machine.script("sudo", SUDO)
            machine.script("redis-cli", REDIS_CLI)

    def follow(self, page: str, heading: str) -> None:
        for step in steps_of(page, heading):
            self.take(step)

    def take(self, step: Step) -> None:
        if variable := re.match(r"export (\w+)=", step.command):
            program = self._start(step.machine, f"{step.command}; printenv {variable[1]}")
            assert program.exit_code() == 0, program.output()
            self.exported[step.machine][variable[1]] = program.output().rstrip("\n")
            return
        printed = self._look(step) if ONLY_LOOKS.match(step.command) else self._do(step)
        self.values |= placeholders_in(printed)

    def _start(self, name: str, command: str) -> Program:
        for word, value in self.values.items():
            command = re.sub(rf"\b{word}\b", value, command)
        user = 0 if "sudo " in command else ORDINARY_USER
        return self.machines[name].start("bash", "-c", f"cd && {command}", user=user, TMPDIR="/run/home",
                                         **self.exported[name])

    def _do(self, step: Step) -> str:
        program = self._start(step.machine, step.command)
        # `azimuth dev` keeps running in the foreground, so wait for its ready line instead of its exit.
        if step.command.startswith("azimuth dev"):
            self.dev = program
            printed = program.says(r"(?s).*azimuth dev ready [^\n]*\n")[0]
        else:
            # A rebalance takes minutes, because the servers sync a file for each slot that moves.
            code = program.exit_code(600) if "--cluster rebalance" in step.command else program.exit_code()
            assert code == 0, step.complaint(program.output())
            printed = program.output()
        assert step.matches(printed), step.complaint(printed)
        return printed

    def _look(self, step: Step) -> str:
        printed = ""

        def agrees() -> bool:
            nonlocal printed
            program = self._start(step.machine, step.command)
            code, printed = program.exit_code(), program.output()
            return code == 0 and step.matches(printed)

        try:
            wait_until(agrees, PATIENCE_SECONDS)
        except Late as late:
            raise Late(step.complaint(printed), late.since) from None
        return printed


@contextlib.contextmanager
def reader_at(stage: Stage, names: Sequence[str]) -> Iterator[Reader]:
    """Yields a Reader with one simulated machine for each of `names`. Addresses come from HOSTS, or count from 1."""
    with Machines(stage) as machines:
        yield Reader(machines, names)
