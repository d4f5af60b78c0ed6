#!/usr/bin/python3
"""Builds the manual as a site with search. Exits with 1, and writes nothing, if a link is dead or the navigation lacks
a page. Needs Debian's package mkdocs-material."""
import argparse
import functools
import html
import importlib.util
import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
MANUAL = REPOSITORY / "examples/manual"
CONTENTS = MANUAL / "README.md"

CODE_BLOCK = re.compile(r"^ *```.*?^ *```$", re.S | re.M)
CODE_SPAN = re.compile(r"`[^`]+`")
RELATIVE_LINK = re.compile(r"(?P<picture>!?)\[(?P<text>[^][]*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")
# Code is matched too, so that nothing inside it is taken for a link.
CODE_OR_LINK = re.compile("|".join(each.pattern for each in (CODE_BLOCK, CODE_SPAN, RELATIVE_LINK)), re.S | re.M)


def navigation(problems: list[str]) -> list[object]:
    """Returns MkDocs's `nav`. Each row of the first table in CONTENTS is a section, and its links are the pages."""
    unlisted = {str(page.relative_to(MANUAL)) for page in MANUAL.rglob("*.md") if page != CONTENTS}
    sections: list[object] = [{"Contents": CONTENTS.name}]
    table = re.search(r"(^\|.*\n)+", CONTENTS.read_text(), re.M)
    for row in table[0].splitlines()[2:] if table else []:
        pages = []
        for link in RELATIVE_LINK.finditer(row):
            if link["path"] in unlisted:
                unlisted.remove(link["path"])
                pages.append({link["text"][:1].upper() + link["text"][1:]: link["path"]})
        sections.append({row.split("|")[1].strip(): pages})
    problems += [f"{CONTENTS.name}: the first table lacks {page}" for page in sorted(unlisted)]
    return sections


def anchors_on_github(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)", CODE_BLOCK.sub("", page.read_text()), re.M)
    return {"#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def adapt_page(page: Path, copy: Path, source_url: str, problems: list[str]) -> None:
    """Writes `page` to `copy` as MkDocs needs it, and checks the links that lead out of the manual."""
    def adapt_link(link: re.Match[str]) -> str:
        if not link["path"] or (target := (page.parent / link["path"]).resolve()).is_relative_to(MANUAL):
            return link[0]
        anchor = link["anchor"] or ""
        found = target.is_file() and anchor in anchors_on_github(target) if anchor else target.exists()
        if not found or not target.is_relative_to(REPOSITORY):
            problems.append(f"{page.relative_to(MANUAL)}: dead link: {link['path']}{anchor}")
            return link["text"]
        if link["picture"]:
            shutil.copy(target, copy.parent)
            return f"![{link['text']}]({target.name})"
        path = target.relative_to(REPOSITORY)
        if source_url:
            return f"[{link['text']}]({source_url}/{path}{anchor})"
        return f"{link['text']} (`{path}` in the source tree)"

    def adapt_row(row: re.Match[str]) -> str:
        # In a table, GitHub needs a backslash before a pipe even inside code. MkDocs would show that backslash.
        return CODE_SPAN.sub(lambda code: code[0].replace("\\|", "|"), row[0])

    copy.write_text(re.sub(r"(?m)^ *\|.*", adapt_row, CODE_OR_LINK.sub(adapt_link, page.read_text())))


@functools.cache
def attribute_values(page: Path, names: str) -> set[str]:
    """Returns the values of the HTML attributes whose names match the pattern `names`."""
    return {html.unescape(value) for value in re.findall(rf'<\w[^<>]*?\s(?:{names})="([^"]*)"', page.read_text())}


def dead_links(site: Path) -> Iterator[str]:
    """Checks the finished pages, because the MkDocs of Debian 12 does not check anchors."""
    for page in sorted(site.rglob("*.html")):
        for link in sorted(attribute_values(page, "href|src")):
            url = urlsplit(link)
            if url.scheme:
                continue
            target = (page.parent / unquote(url.path)).resolve() if url.path else page
            if not target.is_file() or url.fragment and unquote(url.fragment) not in attribute_values(target, "id"):
                yield f"{page.relative_to(site)}: dead link: {link}"


def build(work: Path, source_url: str) -> list[str]:
    """Builds the site in the folder `site` below `work`, and returns its problems."""
    problems: list[str] = []
    pages, settings, site = work / "docs", work / "mkdocs.yml", work / "site"
    shutil.copytree(MANUAL, pages)
    shutil.copy(HERE / "style.css", pages)
    shutil.copy(HERE / "rendering.py", work)  # MkDocs imports it from its working folder.
    for page in sorted(MANUAL.rglob("*.md")):
        adapt_page(page, pages / page.relative_to(MANUAL), source_url, problems)
    settings.write_text((HERE / settings.name).read_text() + f"nav: {json.dumps(navigation(problems))}\n")
    if subprocess.run([sys.executable, "-m", "mkdocs", "build", "--quiet"], cwd=work).returncode != 0:
        return [*problems, "MkDocs has failed"]
    # The theme's error page has absolute links, which are wrong unless the site is at the root of its host.
    (site / "404.html").unlink()
    return [*problems, *dead_links(site)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--source", metavar="URL", default="",
                        help="the web address of the source tree, for the links that lead out of the manual")
    parser.add_argument("folder", metavar="DIR", type=Path, help="receives the site; other files in it are kept")
    options = parser.parse_args()
    if not importlib.util.find_spec("mkdocs"):
        sys.exit("error: MkDocs is missing; install the package mkdocs-material")
    try:
        with tempfile.TemporaryDirectory() as work:
            if problems := build(Path(work), options.source.rstrip("/")):
                sys.exit("\n".join(f"error: {problem}" for problem in problems))
            shutil.copytree(Path(work, "site"), options.folder, dirs_exist_ok=True)
    except OSError as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
