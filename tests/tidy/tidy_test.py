#!/usr/bin/python3
"""The house rules that a program can check. Each check is a function named check_*; adding one is adding a
function. A finding fails the test; a warning is printed and does not.

usage: tidy_test.py [--azimuth BINARY] [--build BUILD-DIRECTORY]
Without a binary or a build directory the checks that need one are left out (and say so).
"""

import argparse
import ast
import collections
import functools
import json
import os
import pathlib
import re
import subprocess
import sys

import proxy_rules
import reference
from proxy_rules import FILE_LINES_MAX, without_comments_and_strings

REPOSITORY = pathlib.Path(__file__).resolve().parent.parent.parent
OWN_DIRECTORY = pathlib.Path(__file__).resolve().parent
MANUAL = REPOSITORY / "examples/manual"

ROOMS = ["conf", "session", "router", "health", "proxy"]  # each includes only itself and its left
PURE_ROOMS = ROOMS[:-1]

# Standard headers through which nothing of the world can be reached (what <cstdio> and <cstdlib> still
# offer is caught by WORLDLY). A header that is not here may be added if that holds for it.
PURE_HEADERS = set("""
    algorithm array bit bitset cassert cctype cerrno cfloat charconv cinttypes climits cmath compare concepts
    cstddef cstdint cstdio cstdlib cstring deque exception functional initializer_list iterator limits list
    map memory new numbers numeric optional queue ranges ratio set source_location span stack stdexcept
    string string_view tuple type_traits unordered_map unordered_set utility variant vector version
    expected format
""".split())

# Libraries whose versions differ between systems: a single file knows each.
CONFINED_LIBRARIES = {
    "toml++": "conf/settings_document.cpp",
    "hiredis": "proxy/base/reply_parser.cpp",
    "llhttp.h": "proxy/rest/http_reader.cpp",
    "http_parser.h": "proxy/rest/http_reader.cpp",
}

WORLDLY = re.compile(
    r"\b(?:(?:system|steady|high_resolution|utc|file)_clock|thread_local|random_device|mt19937(?:_64)?"
    r"|c(?:out|err|log|in)\b(?=\s*(?:<<|>>))"
    r"|(?:s?rand(?:om)?|drand48|getenv|secure_getenv|setenv|system|v?f?printf|f?puts|f?putc|putchar"
    r"|fopen|fdopen|freopen|fread|fwrite|f?getc|fgets|scanf|perror|tmpfile|getchar)\s*\()")
MUTABLE_GLOBAL = re.compile(
    r"^\s*(?:static|inline)\s+(?!.*\b(?:const|constexpr|consteval|namespace|constinit)\b)[^()]*(?:=|;|\{)")

FUNCTION_LINES_MAX = 70

# The code's own words, which the manual does not use; and phrases in which they have their common sense.
PRIVATE_WORDS = re.compile(
    r"\b(?:(?:floor|tail|loser|home|tunnel|tap|pilot|reign|mark|group|reader)s?|filed|fenc(?:e[sd]?|ing)"
    r"|vacant|packing|wish(?:es)?|(?:next|front)\s+door|(?:a|the|its|their)\s+(?:promise|fork)s?)\b", re.I)
PUBLIC_PHRASES = re.compile(
    r"\b(?:SSH\s+tunnel|home\s+(?:folder|directory)|(?:consumer|security)\s+group"
    r"|reader\s+endpoint|question\s+mark)s?", re.I)

# Written in pieces, so that this file does not contain what it looks for.
REGISTRY_HOSTS = [".".join(pieces) for pieces in (
    ("registry", "npmjs", "org"), ("registry", "yarnpkg", "com"), ("pypi", "org"),
    ("files", "pythonhosted", "org"), ("deb", "debian", "org"), ("deb", "nodesource", "com"),
    ("docker", "io"), ("ghcr", "io"), ("gcr", "io"), ("crates", "io"), ("proxy", "golang", "org"))]
RELEASE_REGISTRY = ".".join(("ghcr", "io"))  # the workflows publish the images there
MACHINE_PATH = re.compile(r"(?<![\w}])/(?:(?:work|root)/\w|home/\w+/|tmp/" + r"az\b)")

findings = []
warnings = []


def find(where, what):
    findings.append(f"{where}: {what}")


def warn(where, what):
    warnings.append(f"{where}: {what}")


def relative(path):
    return str(path.relative_to(REPOSITORY))


@functools.cache
def project_files():
    """What is in the repository or would be: tracked, and untracked but not ignored."""
    listing = subprocess.run(
        ["git", "-c", "safe.directory=*", "-C", str(REPOSITORY), "ls-files", "-z", "--cached", "--others",
         "--exclude-standard"], capture_output=True)
    if listing.returncode == 0:
        names = listing.stdout.decode().split("\0")
        paths = [REPOSITORY / name for name in names if name]
    else:  # an unpacked archive
        paths = [path for path in REPOSITORY.rglob("*")
                 if not {"build", ".git", "node_modules", "__pycache__"} & set(path.relative_to(REPOSITORY).parts)]
    return sorted(path for path in set(paths) if path.is_file() and not path.is_symlink())


@functools.cache
def text_of(path):
    data = path.read_bytes()
    return None if b"\0" in data else data.decode(errors="replace")


def sources(rooms, suffixes=(".h", ".cpp", ".inc")):
    return [path for path in project_files()
            if path.relative_to(REPOSITORY).parts[0] in rooms and path.suffix in suffixes]


def check_include_law():
    """A folder includes only from itself and from folders to its left."""
    for path in sources(ROOMS):
        room = path.relative_to(REPOSITORY).parts[0]
        allowed = ROOMS[:ROOMS.index(room) + 1]
        for number, line in enumerate(text_of(path).splitlines(), 1):
            include = re.match(r'\s*#\s*include\s+(["<])([^">]+)[">]', line)
            if not include:
                continue
            where, name = f"{relative(path)}:{number}", include[2]
            if include[1] == '"':
                if name.split("/")[0] not in allowed:
                    find(where, f"{room}/ may include only from {', '.join(allowed)}, by the path from the root: {name}")
                elif not (REPOSITORY / name).is_file():
                    find(where, f"includes what is not there: {name}")
                continue
            library = name.split("/")[0]
            if library in CONFINED_LIBRARIES:
                if relative(path) != CONFINED_LIBRARIES[library]:
                    find(where, f"{library} belongs into {CONFINED_LIBRARIES[library]} alone")
            elif room in PURE_ROOMS and name not in PURE_HEADERS:
                find(where, f"{room}/ does not touch the world, and <{name}> is not in tidy's list of pure headers")


def check_catch_is_included_in_one_place():
    """Only tests/catch.h knows the headers of both versions of Catch2."""
    for path in sources(["tests"]):
        if "#include <catch2/" in text_of(path) and relative(path) != "tests/catch.h":
            find(relative(path), "include tests/catch.h, which works with Catch2 2 and 3")


def check_inside_the_rooms():
    """Inside health/ and proxy/ includes have one direction. In proxy/, files and classes have a size limit."""
    for path in sources(["health", "proxy"]):
        for number, what in proxy_rules.findings(relative(path), text_of(path)):
            find(f"{relative(path)}:{number}", what)


def check_purity():
    """No clock, randomness, environment, output or mutable global outside proxy/."""
    for path in sources(PURE_ROOMS):
        lines = without_comments_and_strings(text_of(path)).splitlines()
        for number, line in enumerate(lines, 1):
            worldly = WORLDLY.search(line)
            # The last words of a broken invariant are allowed.
            if worldly and not ("stderr" in line and any("abort()" in next for next in lines[number:number + 3])):
                find(f"{relative(path)}:{number}", f"only proxy/ touches the world: {worldly[0]}")
            if MUTABLE_GLOBAL.match(line):
                find(f"{relative(path)}:{number}", f"a global that can change: {line.strip()}")


def check_names_are_unique_in_their_unit():
    """A folder, or several, is compiled as one unit (CMakeLists.txt): of two functions of one name in anonymous namespaces
    the one that fits better is called from both files."""
    shared = re.findall(r'REGEX REPLACE "(.+)" (\S+) folder ', text_of(REPOSITORY / "CMakeLists.txt"))
    if not shared:
        find("tests/tidy", "finds no folders that share a unit: CMakeLists.txt looks different now")
    seen = {}
    for path in sources(ROOMS, (".cpp",)):
        folder = relative(path.parent)
        unit = next((name for pattern, name in shared if re.match(pattern, folder)), folder)
        outer = re.findall(r"^namespace (\S+) \{$", text_of(path), re.M)[:1]
        for inside in re.findall(r"^namespace \{$(.*?)^\}  // namespace$", text_of(path), re.M | re.S):
            for name in re.findall(r"^(?!using|static_assert)[A-Za-z][^=(\n]*?(\w+)\(", inside, re.M):
                other = seen.setdefault((unit, *outer, name), path)
                if other != path:
                    find(relative(path), f"{name} is a function of {relative(other)}, too: name one of them otherwise")
    if len(seen) < 300:
        find("tests/tidy", f"finds only {len(seen)} functions in anonymous namespaces: the sources look different now")


def check_headers_open_with_what_they_are():
    for path in sources(ROOMS, (".h",)):
        text = text_of(path)
        if not text.startswith("//"):
            find(relative(path), "a header opens with a comment that says what it is")
        if "#pragma once" not in text:
            find(relative(path), "#pragma once is missing")
        opening = re.match(r"(?://[^\n]*\n)*", text)[0]
        if not re.search(r"\bpure\b|\bown(?:ed|s|er|ing)?\b|\bthread|\bcontrol\b", opening, re.I):
            warn(relative(path), "the header's opening says neither \"Pure.\" nor who owns it")


def check_lengths():
    for path in project_files():
        if path.suffix not in (".h", ".cpp", ".py", ".sh", ".mjs"):
            continue
        lines = text_of(path).splitlines()
        if len(lines) > FILE_LINES_MAX and not (path.suffix == ".cpp" and proxy_rules.is_one_class(text_of(path))):
            warn(relative(path), f"{len(lines)} lines (about {FILE_LINES_MAX} are good)")
        for name, first, length in functions(path, lines):
            if length > FUNCTION_LINES_MAX:
                warn(f"{relative(path)}:{first}", f"{name} has {length} lines (about {FUNCTION_LINES_MAX} are good)")


def functions(path, lines):
    """(name, first line, length) of each function, going by clang-format's indentation."""
    if path.suffix == ".py":
        for node in ast.walk(ast.parse("\n".join(lines))):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                yield node.name, node.lineno, node.end_lineno - node.lineno + 1
        return
    if path.suffix not in (".h", ".cpp"):
        return
    open_at = {}
    for number, line in enumerate(lines, 1):
        head = re.match(r"( {0,2})(?! )[^#/}].*\{$", line)
        if head and not re.match(r"\s*(?:namespace|struct|class|enum|union|extern|switch|for|while|if|else|do)\b|.*=\s*\{$|.*\[[\w&=, *]*\]\(", line):
            open_at[head[1]] = (line.strip().rstrip("{ "), number)
        end = re.match(r"( {0,2})\};?$", line)
        if end and end[1] in open_at:
            name, first = open_at.pop(end[1])
            yield name, first, number - first + 1


def check_readme_in_each_folder():
    folders = {path.parent for path in project_files()}
    wanted = [REPOSITORY] + [REPOSITORY / room for room in ROOMS] + [
        folder for folder in folders
        if folder.parent in (REPOSITORY / "proxy", REPOSITORY / "tests", REPOSITORY / "examples")
        and len(folder.relative_to(REPOSITORY).parts) == 2]
    wanted += [REPOSITORY / "tests", REPOSITORY / "examples"]
    wanted += [REPOSITORY / parent / name for parent, names in proxy_rules.LINES.items() for name in names]
    for folder in sorted(set(wanted)):
        # Unit tests mirror the rooms, whose README speaks for them; the rest of tests/ explains itself.
        mirror = folder.parent == REPOSITORY / "tests" and folder.name in ROOMS + ["cmake", "fuzz", "clients"]
        if not mirror and not (folder / "README.md").is_file():
            find(folder.relative_to(REPOSITORY), "README.md is missing")


def headings_of(page):
    """The anchors of a page, as GitHub makes them."""
    anchors = set()
    for heading in re.findall(r"^#+ (.+)$", without_code(text_of(page)), re.M):
        text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading).strip().lower()
        name = re.sub(r"[^\w\- ]", "", text).replace(" ", "-")
        taken = [name] + [f"{name}-{number}" for number in range(1, 100)]
        anchors.add(next(each for each in taken if each not in anchors))
    return anchors


def without_code(page):
    return re.sub(r"^( *)```.*?^\1```$", "", page, flags=re.S | re.M)


def check_links_between_pages():
    """Each relative link leads to a file that is there, and to a heading that it has."""
    for page in project_files():
        if page.suffix != ".md":
            continue
        for target in re.findall(r"\]\(([^)\s]+)\)", without_code(text_of(page))):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, anchor = target.partition("#")
            there = (page.parent / name).resolve() if name else page
            if not there.exists():
                find(relative(page), f"links to what is not there: {target}")
            elif anchor and (there.suffix != ".md" or anchor not in headings_of(there)):
                find(relative(page), f"links to a heading that is not there: {target}")


def check_pages_named_elsewhere():
    """A page that a comment, a message, an alert rule or the chart names is there, with the heading if one is named."""
    pages = [path for path in project_files() if path.suffix == ".md"]
    for path in project_files():
        if path.suffix == ".md" or "corpus" in path.parts or path == pathlib.Path(__file__).resolve():
            continue
        for number, line in enumerate((text_of(path) or "").splitlines(), 1):
            for name, anchor in re.findall(r"(?<![\w*-])/?((?:[\w.-]+/)*[\w-]+\.md)\b(?:#([\w-]+))?", line):
                # From the file's folder or one above it; a bare name may be the manual's.
                meant = {(folder / name).resolve() for folder in [*path.parents, MANUAL, reference.REFERENCE]}
                if not any(page in meant and (not anchor or anchor in headings_of(page)) for page in pages):
                    find(f"{relative(path)}:{number}", f"names a page or heading that is not there: {name} {anchor}")


def table_rows(page, heading=None):
    """The cells of each table row of a page of the manual, or of the part under one of its ## headings."""
    text = without_code(text_of(MANUAL / page))
    if heading:
        text = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            for line in text.splitlines() if line.startswith("|")]


def listed(rows, pattern=r"`([\w.]+)", column=0):
    return [name for row in rows if len(row) > column for name in re.findall(pattern, row[column])]


def compare(page, what, in_code, on_page, least=0):
    """The page has what the code has, and nothing else. If it is a list, it has each name once."""
    where = relative(MANUAL / page)
    if len(in_code) < least:
        find("tests/tidy", f"finds only {len(in_code)} names of the kind {what}: the sources look different now")
    for name in sorted(set(in_code) - set(on_page)):
        find(where, f"lacks the {what} {name}")
    for name in sorted(set(on_page) - set(in_code)):
        find(where, f"has the {what} {name}, which the code lacks")
    for name, count in collections.Counter(on_page).items():
        if count > 1:
            find(where, f"has the {what} {name} {count} times")


def in_source(pattern, *names):
    paths = [REPOSITORY / name for name in names] or sources(ROOMS)
    return [found for path in paths for found in re.findall(pattern, text_of(path), re.S)]


def check_generated_pages(azimuth):
    try:
        for page in reference.outdated_pages(azimuth):
            find(relative(page), "differs from the code: run tests/tidy/reference.py")
    except ValueError as error:
        find("tests/tidy/reference.py", error)


def check_reference_of_commands_and_errors():
    """The subcommands of AZIMUTH, and the codes of the errors that azimuth words itself."""
    help_text = "".join(in_source(r'"AZIMUTH <subcommand>(.*?)\n\};', "proxy/command/azimuth_command.cpp"))
    subcommands = set(re.findall(r'^ +"([A-Z]+)', help_text, re.M))
    told = set(listed(table_rows("reference/commands.md", "AZIMUTH"), r"`(?:AZIMUTH )?([A-Z]+)")) - {"AZIMUTH"}
    told -= set(re.findall(r"\| ([A-Z]+)", help_text))  # SLOWLOG GET | LEN | RESET
    compare("reference/commands.md", "AZIMUTH subcommand", subcommands, told, 10)
    told = set(listed(table_rows("reference/commands.md", "Errors"), r"`-?([A-Z]{3,})"))
    compare("reference/commands.md", "error", set(in_source(r'"-?([A-Z]{3,}) azimuth: ')), told, 5)


def check_reference_of_routes_and_reasons():
    page = "reference/http.md"
    routes = in_source(r'path [=!]= "(/(?!live/)[\w/]*)"')
    compare(page, "route", routes, set(re.findall(r"`(/[\w/]*)", text_of(MANUAL / page))), 10)
    codes = in_source(r'AZIMUTH_REASON\(\w+, "(\w+)"', "health/base/reasons.inc")
    compare(page, "reason", codes, listed(table_rows(page, "Codes of reasons"), column=1), 50)


def check_reference_of_events():
    # Where a name stands: as a call's argument, in a machine's outbox, in a constant, or in a table.
    places = in_source(r"\b(?:log_(?:debug|info|warning|error)|event|emit)\(([^;,{]*)")
    places += in_source(r"\blog_event\([^;,{]*,([^;,{]*)")
    places += in_source(r'\b(?:events_?\.push_back|on_event)\(\s*\{("\w+")')
    places += in_source(r"\bk\w*Event(?:Names)? = ([^;]*)")
    events = set(re.findall(r'"([a-z]\w+)"', " ".join(places)))
    events.update(in_source(r"event=(log_\w+)", "proxy/base/log.cpp"))
    events.update(in_source(r'Level::k\w+, "(\w+)"', "health/operations/scaling.cpp"))
    # Names that are put together. Only the giving side of a copy finds it slow.
    steps = in_source(r'\(name \+ "(_\w+)"', "proxy/group/replication/syncs.cpp")
    events.update({side + step for side in ("sync", "feed") for step in steps} - {"sync_slow"})
    compare("reference/events.md", "event", events, listed(table_rows("reference/events.md")), 200)


def check_troubleshooting_quotes_the_code():
    """A quote in a table's first column is in the code's strings (`...` is any text)."""
    code = re.sub(r'"\s+"', "", "".join(map(text_of, sources(ROOMS))))
    strings = "\n".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', code))
    for page in "troubleshooting.md", "reference/findings.md":
        for quote in listed(table_rows(page), "`(.+?)`"):
            if not all(piece.strip() in strings for piece in quote.split("...")):
                find(relative(MANUAL / page), f"quotes what the code does not say: {quote}")


def check_reference_of_findings():
    names = in_source(r'Level::k\w+, "(\w+)"', "health/operations/scaling.cpp")
    for file in ("findings.cpp", "file_findings.cpp", "member_findings.cpp", "damaged_data.cpp", "fsync_finding.cpp",
                 "overcommit_finding.cpp", "aof_findings.cpp", "size_findings.cpp", "set_aside_finding.cpp",
                 "production_findings.cpp", "setup_findings.cpp", "workers_finding.h",
                 "outdated_advice.cpp", "power_cut.cpp", "started_empty.cpp"):
        names += in_source(r'\b(?:problem_of|warning_of|split_at|found)\(\s*"(\w+)"', f"health/operations/{file}")
    names += in_source(r'\b(?:problem|warning)_of\)?\(\s*"(\w+)"', "proxy/group/group_mail.cpp")
    names += in_source(r'\bwarning_of\(\s*"(\w+)"', "proxy/group/follow/following.cpp")
    names += in_source(r'\bproblem_of\(\s*"(\w+)"', "proxy/live/copy_watch.cpp")
    names += in_source(r'\bwarning_of\(\s*"(\w+)"', "health/shards/placement_report.cpp")
    names += in_source(r'(?:warning_of\(|Level::kOk,)\s*"(\w+)"', "health/operations/followed_findings.cpp")
    names += in_source(r'kNotConnectingFinding = "(\w+)"', "health/operations/dial_finding.h")
    names += in_source(r'\bproblem_of\(\s*"(\w+)"', "health/operations/disk_finding.cpp")
    names += in_source(r'\bwarning_of\(\s*"(\w+)"', "health/operations/secret_finding.cpp")
    names += in_source(r'kLeaseLackFinding = "(\w+)"', "health/operations/lease_lack_finding.h")
    told = listed(table_rows("reference/findings.md", "Findings of status and doctor"), column=1)
    compare("reference/findings.md", "finding", names, told, 20)


def check_manual_has_no_private_words():
    """Names and quoted messages may have them, written as code."""
    for page in sorted(MANUAL.rglob("*.md")):
        prose = re.sub(r"`[^`]*`|\]\([^)]*\)", "", without_code(text_of(page)))
        words = PRIVATE_WORDS.findall(PUBLIC_PHRASES.sub("", prose))
        words += re.findall(r"\bI\d\d?\b", prose)
        for word in sorted(set(words)):
            find(relative(page), f"has a private word, for which glossary.md or plain English has another: {word}")


def check_guarantees_agree():
    """The manual states the guarantees. The README quotes some with their modes, and the invariants quote all."""
    stated = {row[0]: row[1] for row in table_rows("consistency.md", "The guarantees")[2:]}
    quoted = table_rows(REPOSITORY / "README.md", "Guarantees and limits")[2:]
    if len(stated) < 10 or not quoted:
        find("tests/tidy", "finds too few guarantees: consistency.md or the README looks different now")
    for guarantee, modes in quoted:
        if stated.get(guarantee) != modes:
            find("README.md", f"has a guarantee that the manual does not give for these modes: {guarantee}")
    numbered = {sentence for row in table_rows(REPOSITORY / "session/invariants.md")[2:]
                for sentence in re.split(r"(?<=\.) ", row[1])}
    for guarantee in sorted(numbered ^ set(stated)):
        find("session/invariants.md", f"differs from the manual in this guarantee: {guarantee}")


def runs_in_the_suite(program, test):
    """Whether the program has this test, and its marks let the suite run it (tests/cmake/programs.cmake)."""
    text = text_of(program) if program.is_file() and program.parent.name in ("e2e", "faults") else ""
    if not re.search(rf"^@(?:test|both|only_azimuth)\n(?:@.*\n)*def {test}\(", text, re.M):
        return False
    if not re.search(r"^# checks: release(?!.*--(?:only|server|tls|previous))", text, re.M):
        return True
    return any(word in test for words in re.findall(r"^# suite: release .*--only ([\w ]+)", text, re.M)
               for word in words.split())


def check_guarantees_are_tested():
    """tests/README.md names a test for each guarantee of the README, and the suite runs each test that it names."""
    page = REPOSITORY / "tests/README.md"
    rows = dict(table_rows(page, "What a green suite shows")[2:])
    for guarantee, _ in table_rows(REPOSITORY / "README.md", "Guarantees and limits")[2:]:
        if guarantee not in rows:
            find(relative(page), f"names no test for this guarantee: {guarantee}")
    for promise, cell in rows.items():
        tests = re.findall(r"\[`(\w+)`\]\(([^)]+)\)", cell)
        if not tests:
            find(relative(page), f"names no test in this row: {promise}")
        for test, program in tests:
            if not runs_in_the_suite(page.parent / program, test):
                find(relative(page), f"names a test that the suite does not run: {test} of {program}")


def check_nothing_of_this_machine():
    hosts = re.compile(r"(?<![\w.-])(?:[\w-]+\.)*(?:" + "|".join(map(re.escape, REGISTRY_HOSTS)) + r")(?![\w-])")
    for path in project_files():
        text = text_of(path) or ""
        if relative(path).startswith(".github/"):
            text = text.replace(RELEASE_REGISTRY, "")
        for number, line in enumerate(text.splitlines(), 1):
            for pattern, what in ((MACHINE_PATH, "a path of one machine"), (hosts, "a package registry's host")):
                match = pattern.search(line)
                if match:
                    find(f"{relative(path)}:{number}", f"{what}: {match[0]}")


def check_scripts_run():
    for path in project_files():
        text = text_of(path)
        if not text or not text.startswith("#!"):
            continue
        if not os.access(path, os.X_OK):
            find(relative(path), "starts with #! and is not executable")
        shell = re.match(r"#!/bin/(ba)?sh", text)
        if shell:
            result = subprocess.run([shell[0][2:], "-n", str(path)], capture_output=True, text=True)
            if result.returncode != 0:
                find(relative(path), result.stderr.strip())


def check_invariants_are_named():
    invariants = in_source(r"\n\| (I\d+) \|", "session/invariants.md")
    if len(invariants) < 14:
        find("tests/tidy", f"finds only {len(invariants)} invariants: session/invariants.md looks different now")
    for invariant in invariants:
        named = any(re.search(rf"\b{invariant}\b", text_of(path) or "") for path in project_files()
                    if path.relative_to(REPOSITORY).parts[0] == "tests" and OWN_DIRECTORY not in path.parents
                    and re.search(r"_(?:test|fuzz)\.", path.name))
        if not named:
            find("tests", f"no test names invariant {invariant}")


def check_tests_are_registered(build):
    """Every *_test file is run by ctest; every fuzz target has a corpus that is kept."""
    # In the subdirectory, since ctest overwrites the log where it runs and tests/run.sh reads the one at the top.
    listing = subprocess.run(["ctest", "--test-dir", f"{build}/tests", "--show-only=json-v1"],
                             capture_output=True, text=True)
    commands = [word for test in json.loads(listing.stdout)["tests"] for word in test.get("command", [])]
    compiled = {entry["file"] for entry in json.loads((pathlib.Path(build) / "compile_commands.json").read_text())}
    for unit in [pathlib.Path(name) for name in compiled if "/Unity/" in name]:
        compiled.update(re.findall(r'^#include "(.+)"', text_of(unit), re.M))
    for path in project_files():
        parts = path.relative_to(REPOSITORY).parts
        if parts[0] != "tests":
            continue
        if path.name.endswith("_test.cpp") and str(path) not in compiled:
            find(relative(path), "is compiled into no test program")
        if re.search(r"_test\.(?:py|sh|mjs)$", path.name) and str(path) not in commands:
            find(relative(path), "is registered with no ctest entry")
        if path.name.endswith("_fuzz.cpp"):
            corpus = REPOSITORY / "tests/fuzz/corpus" / path.name[:-len("_fuzz.cpp")]
            if len(parts) != 3 or parts[1] != "fuzz":
                find(relative(path), "fuzz targets live in tests/fuzz")
            elif not corpus.is_dir() or not any(corpus.iterdir()):
                find(relative(path), f"has no corpus in {relative(corpus)}")


def check_settings_are_documented(azimuth):
    """Each field of conf/settings.h is a key of the sample, and each key has a comment above it."""
    printed = subprocess.run([azimuth, "run", "--print-defaults"], capture_output=True, text=True, timeout=60)
    if printed.returncode != 0:
        find("azimuth run --print-defaults", f"exit code {printed.returncode}")
        return
    keys, explained = set(), False
    for line in printed.stdout.splitlines():
        key = re.match(r"#?\s?([a-z][a-z_0-9]*) = ", line)
        if key:
            keys.add(key[1])
            if not explained and "#" not in line[key.end():]:
                find("azimuth run --print-defaults", f"{key[1]} has no explanation")
        explained = line.startswith("# ") and not key
    settings = text_of(REPOSITORY / "conf/settings.h")
    for struct in re.finditer(r"struct (\w+)Settings \{(.*?)\n\};", settings, re.S):
        fields = re.findall(r"^  (?!friend)[\w:<>]+ (\w+)(?: = [^;]+)?;", struct[2], re.M)
        for field in fields:
            if not any(key == field or key.endswith("_" + field) for key in keys):
                find("conf/settings.h", f"{struct[1]}Settings::{field} is in no line of --print-defaults")


def main():
    parser = argparse.ArgumentParser(description="checks the house rules")
    parser.add_argument("--azimuth", help="the binary")
    parser.add_argument("--build", help="a configured build directory")
    arguments = parser.parse_args()
    checks = [check for name, check in globals().items() if name.startswith("check_")]
    count = 0
    for check in checks:
        wants = [name for name in ("azimuth", "build") if name in check.__code__.co_varnames[:check.__code__.co_argcount]]
        if any(getattr(arguments, name) is None for name in wants):
            print(f"left out: {check.__name__} (needs --{' --'.join(wants)})")
            continue
        check(*[getattr(arguments, name) for name in wants])
        count += 1
    for line in warnings:
        print(f"warning: {line}")
    for line in findings:
        print(f"FAILED: {line}")
    print(f"{count} checks, {len(findings)} findings, {len(warnings)} warnings")
    sys.exit(1 if findings else 0)


if __name__ == "__main__":
    main()
