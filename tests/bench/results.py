"""Prints a benchmark's tables, and puts them into results.md if asked to."""
import argparse
import pathlib
import subprocess

from machine import facts

RESULTS = pathlib.Path(__file__).with_name("results.md")


def add_record_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--record", action="store_true",
                        help="replace this benchmark's tables in results.md; use it only on an idle machine")


def show(options: argparse.Namespace, name: str, tables: str) -> None:
    """Prints `tables` below a line that names the release and the machine. With --record, this text also replaces
    everything between the comments `measured: NAME` and `end: NAME` in results.md."""
    release = subprocess.check_output([options.azimuth, "--version"], text=True).split()[1]
    machine = facts()
    text = (f"A separate run of release {release}, with Redis {machine['redis']} on {machine['processor']}. "
            f"Rounds: {options.rounds}.\n\n{tables}\n")
    print(text, flush=True)
    if options.record:
        begin, end = f"<!-- measured: {name} -->\n", f"<!-- end: {name} -->"
        head, rest = RESULTS.read_text().split(begin)
        RESULTS.write_text(f"{head}{begin}\n{text}\n{rest[rest.index(end):]}")
