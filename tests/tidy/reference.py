#!/usr/bin/python3
"""Rewrites the generated parts of the manual's reference: the settings, the command line and the metrics.

A part stands between the lines `<!-- generated: NAME -->` and `<!-- end -->`. The rest of a page is written by hand.
"""

import argparse
import collections
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
REFERENCE = REPOSITORY / "examples/manual/reference"
PART = re.compile(r"^<!-- generated: ([^\n]+) -->\n.*?^<!-- end -->$", re.M | re.S)

# A node serves only the metrics of its mode and state, so their HELP texts are read from the sources.
METRIC_SOURCES = ["proxy/control/admin/metrics_text.cpp", "proxy/control/admin/figures.h"]
# A metric goes into the first part whose pattern matches the start of its name, without "azimuth_".
METRIC_PARTS = {
    "redis": "redis_",
    "commands": "command|read(s|_lease)_|errors|refusals|rest_|floors|gates|scripts",
    "connections": "client_|upstream_|dedicated_",
    "cluster": "epoch|leading|vacant|isolated|split|member|clock",
    "replication": "replica_|tunnel_|sync|cop(y|ies)|backlog|write",
    "merges": "merge|set_aside",
    "traffic": "peer_|datagrams",
    "servers": "sentinel|shard",
    "node": "",
}

Parts = dict[str, str]  # Markdown, by the name of the part


def output_of(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |"
                     for row in [head, ["---"] * len(head), *rows])


def code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def with_unit(key: str, value: str) -> str:
    """Writes the value of a size in the largest unit that divides it. Other values stay as they are."""
    if "_bytes" in key and value.isdigit() and int(value) > 0:
        for unit, size in ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10):
            if int(value) % size == 0:
                return f"{int(value) // size} {unit}"
    return value


def setting_row(key: str, value: str, comment: str) -> list[str]:
    """`comment` ends as facts_of() in conf/settings_text.cpp writes it."""
    mark = re.compile(r" \((required|example|restart|cluster)\)")
    marks, text = mark.findall(comment), mark.sub("", comment)
    text = re.sub(r"From (\w+) to (\w+)\.$",
                  lambda ends: f"Range: {with_unit(key, ends[1])} to {with_unit(key, ends[2])}.", text)
    text = re.sub(r'One of (".+")\.$', lambda names: "Values: " + names[1].replace('"', "`") + ".", text)
    default = "`" + with_unit(key, value.strip('"')) + "`"
    if "required" in marks or "example" in marks:
        default = "required" if "required" in marks else "unset"
        # Only a list's form is hard to guess. A long word, such as a fingerprint, would widen the table.
        if value.startswith("[") and not re.search(r"\w{40}", value):
            text += f" Example: `{value}`."
    letter = " **R**" if "restart" in marks else " **C**" if "cluster" in marks else ""
    return [f"`{key}`{letter}", default, text]


def settings_parts(sample: str) -> Parts:
    """Makes a part of each section in the output of `azimuth run --print-defaults`."""
    sections: list[tuple[str, str, list[list[str]]]] = []
    for lines, line in re.findall(r"((?:^# .*\n)+)#?([\w\[].*)", sample, re.M):
        comment = " ".join(each.removeprefix("# ") for each in lines.splitlines())
        if line.startswith("["):
            sections.append((line.strip("[]"), comment, []))
        else:
            section, _, rows = sections[-1]
            key, value = line.split(" = ", 1)
            rows.append(setting_row(f"{section}.{key}", value, comment))
    return {name: f"{text}\n\n{table(['setting', 'default', 'meaning'], rows)}" for name, text, rows in sections}


def as_markdown(text: str) -> str:
    """Makes a sentence of plain text, and sets its options, paths, addresses and settings as code."""
    def marked(word: re.Match[str]) -> str:
        return f"`{word[0]}`" if re.search(r"^[-.]|[_/*<\[]|\w[.:]\w", word[0]) and "`" not in word[0] else word[0]

    return re.sub(r"`.*?`|[^\s(]*[^\s.,;:)]", marked, " ".join(text.split())).removesuffix(".") + "."


@dataclass
class Help:
    """The output of `azimuth COMMAND --help`."""
    command: str
    text: str

    def section(self, title: str) -> str:
        return self.text.partition(f"\n{title}")[2].partition("\n\n")[0]

    def entries(self, title: str) -> list[tuple[str, str]]:
        """Returns the names and descriptions of a list. A description may continue on further lines."""
        found = re.findall(r"^  (\S+(?: \S+)*)(.*(?:\n   .*)*)", self.section(title), re.M)
        return [(name, as_markdown(text)) for name, text in found if not name.startswith("--help")]

    def summary(self) -> str:
        return as_markdown(self.text.partition("\n")[0])

    def notes(self) -> str:
        return self.text.partition("\nOptions:")[2].partition("\n\n")[2]


def helps(azimuth: str, *words: str) -> Iterator[Help]:
    """Yields the help of each command that has no subcommands, in the order of --help."""
    own = Help(" ".join(["azimuth", *words]), output_of(azimuth, *words, "--help"))
    below = own.entries("Commands:")
    if not below:
        yield own
    for word, _ in below:
        yield from helps(azimuth, *words, word)


def option_table(entries: Iterable[tuple[str, str]]) -> str:
    return table(["option", "meaning"], [(f"`{name}`", text) for name, text in entries])


def command_text(command: Help, common: Sequence[tuple[str, str]]) -> str:
    entries = command.entries("Arguments:") + command.entries("Options:")
    blocks = [f"### {command.command}", command.summary(), f"Usage: `{command.section('Usage: ')}`",
              "```sh" + command.section("Examples:").replace("\n  $ ", "\n") + "\n```"]
    if own := [entry for entry in entries if entry not in common]:
        blocks.append(option_table(own))
    if shared := [name.split()[0].rstrip(",") for name, text in entries if (name, text) in common]:
        blocks.append(f"[Common options](#common-options): {code_list(shared)}.")
    if command.notes():
        blocks.append(as_markdown(command.notes()))
    return "\n\n".join(blocks)


def command_parts(commands: Sequence[Help]) -> Parts:
    uses = collections.Counter(entry for each in commands for entry in each.entries("Options:"))
    common = [entry for entry, count in uses.items() if count > len(commands) / 3]
    index = [(f"[`{each.command}`](#{each.command.replace(' ', '-')})", each.summary()) for each in commands]
    return {"index": table(["command", "purpose"], index), "common options": option_table(common),
            "commands": "\n\n".join(command_text(each, common) for each in commands)}


def metric_parts(source: str) -> Parts:
    """Raises ValueError if `source` names a metric that no HELP text follows."""
    source = re.sub(r'"\s+"', "", source)
    quoted_name = r'"((?:azimuth|process)_\w+)"'
    texts = dict(re.findall(quoted_name + r',\s*"([^"\\]+)"', source))
    if missing := set(re.findall(quoted_name, source)) - set(texts):
        raise ValueError(f"no HELP text, or one with a backslash, follows {code_list(sorted(missing))}")
    rows = collections.defaultdict(list)
    for name in sorted(texts):
        meaning, _, labels = texts[name].partition(" Labels: ")
        part = next(part for part, start in METRIC_PARTS.items() if re.match(start, name.removeprefix("azimuth_")))
        rows[part].append((f"`{name}`", code_list(re.findall(r"\w+", labels)), meaning))
    return {part: table(["metric", "labels", "meaning"], rows[part]) for part in rows}


def filled(page: str, parts: Parts) -> str:
    """Raises ValueError unless the page has a place for each part, and for no other."""
    if odd := set(PART.findall(page)) ^ set(parts):
        raise ValueError(f"only the code or only the page has the generated part {code_list(sorted(odd))}")
    return PART.sub(lambda part: f"<!-- generated: {part[1]} -->\n\n{parts[part[1]]}\n\n<!-- end -->", page)


def outdated_pages(azimuth: str) -> dict[Path, str]:
    """Returns the new text of each page that differs from the code. Raises ValueError if one cannot be made."""
    parts = {
        "settings.md": settings_parts(output_of(azimuth, "run", "--print-defaults")),
        "command-line.md": command_parts(list(helps(azimuth))),
        "metrics.md": metric_parts("".join((REPOSITORY / name).read_text() for name in METRIC_SOURCES)),
    }
    pages = {REFERENCE / name: filled((REFERENCE / name).read_text(), parts[name]) for name in parts}
    return {page: text for page, text in pages.items() if text != page.read_text()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--azimuth", default=str(REPOSITORY / "build/release/azimuth"),
                        help="a binary built from these sources (default: the release build)")
    try:
        for page, text in outdated_pages(parser.parse_args().azimuth).items():
            page.write_text(text)
            print(f"rewrote {page.relative_to(REPOSITORY)}")
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
