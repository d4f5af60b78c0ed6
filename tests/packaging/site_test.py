#!/usr/bin/python3
"""Builds the manual's site and uses it in Chromium. Small manuals show what the build adapts, and what it refuses."""
# load: 25 s, 100 % of a core
# checks: release
import contextlib
import functools
import http.server
import importlib.util
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from common import EXAMPLES, run, skip
import browser
import harness
from harness import Stage, test

SOURCE = "https://source.example/v1"
PAGE, UNLISTED, MISSING, OUTSIDE = "tutorial.md", "glossary.md", "overview.md", "../README.md"
PHONE_WIDTH = 390
# The texts of the visible cells that are narrower than two thirds of the screen, or reach beyond it.
CRAMPED_CELLS = """[...document.querySelectorAll('article td')].filter(cell => {
    const box = cell.getBoundingClientRect();
    return cell.textContent && (box.width < innerWidth * 2 / 3 || box.left + cell.scrollWidth > innerWidth);
}).map(cell => cell.textContent)"""
# A function that returns the colour and the weight in which a code block shows a text.
LOOK_OF_TEXT = """text => {
    const nodes = document.createTreeWalker(document.querySelector('article pre'), NodeFilter.SHOW_TEXT);
    while (nodes.nextNode() && !nodes.currentNode.data.includes(text));
    const style = getComputedStyle(nodes.currentNode.parentElement);
    return `${style.color} ${style.fontWeight}`;
}"""


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


@functools.cache
def real_site() -> Path:
    site = Path(tempfile.mkdtemp(dir=harness.directory()), "azimuth")
    run(EXAMPLES / "packaging/site/build.py", site)
    return site


@contextlib.contextmanager
def served(site: Path) -> Iterator[str]:
    """Yields the site's address. As on GitHub Pages, the site is not at the root of its host."""
    handler = functools.partial(QuietHandler, directory=str(site.parent))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        finally:
            server.shutdown()


def open_page(tab: browser.Browser, url: str) -> None:
    """Waits until the page has loaded. Unlike Browser.open(), this keeps the size of the window."""
    tab.call("Page.navigate", url=url)
    tab.wait(lambda: tab.value("document.readyState == 'complete' && location.href") == url, f"{url} has loaded")


def build_small(pages: dict[str, str]) -> tuple[subprocess.CompletedProcess[str], Path]:
    """Builds a manual of these pages, whose navigation lists only PAGE. Returns the outcome and the site's folder."""
    examples = Path(tempfile.mkdtemp(dir=harness.directory()), "examples")
    shutil.copytree(EXAMPLES / "packaging/site", examples / "packaging/site")
    (examples / "manual").mkdir()
    contents = f"| part | pages |\n| --- | --- |\n| Start | [first steps]({PAGE}) |\n"
    for name, text in {"README.md": contents, OUTSIDE: "# Samples\n", **pages}.items():
        (examples / "manual" / name).write_text(text)
    site = examples / "built"
    return subprocess.run([str(examples / "packaging/site/build.py"), "--source", SOURCE, str(site)],
                          capture_output=True, text=True), site


@test
def no_page_embeds_anything_from_another_host(_: Stage) -> None:
    pages = list(real_site().rglob("*.html"))
    assert len(pages) == len(list((EXAMPLES / "manual").rglob("*.md")))
    for page in pages:
        assert not re.findall(r'<(?!a\s)\w[^<>]*\s(?:href|src)="(?:https?:)?//[^"]*', page.read_text()), page


@test
def a_search_finds_a_setting_without_asking_another_host(_: Stage) -> None:
    with served(real_site()) as address, contextlib.closing(browser.Browser()) as tab:
        tab.open(f"{address}index.html?q=hold_timeout_ms")
        tab.wait(lambda: tab.count(f'.md-search-result a[href^="{address}"]'), "a result")
        requests = tab.value("performance.getEntriesByType('resource').map(each => each.name)")
        assert requests and all(each.startswith(address) for each in requests), requests
        assert not tab.faults, tab.faults


@test
def a_search_for_a_task_leads_to_its_instruction(_: Stage) -> None:
    with served(real_site()) as address, contextlib.closing(browser.Browser()) as tab:
        tab.open(f"{address}index.html?q=renew+certificate")
        tab.wait(lambda: tab.count(".md-search-result a"), "a result")
        # The first link leads to the best page, and the second to its best section.
        best = tab.value("[...document.querySelectorAll('.md-search-result a')].slice(0, 2).map(each => each.href)")
        assert any(each.endswith("#renew-a-certificate") for each in best), best


@test
def commands_look_alike_after_every_prompt_and_unlike_their_output(_: Stage) -> None:
    done, site = build_small({PAGE: "1. Type:\n\n    ```console\n    $ one\n    <first>\n    a$ two \\\n      three\n"
                                    "    x1,y1$ four\n    $11\n    ```\n"})
    assert done.returncode == 0, done.stderr
    with served(site) as address, contextlib.closing(browser.Browser()) as tab:
        open_page(tab, address + Path(PAGE).with_suffix(".html").name)
        commands, output = ({tab.value(f"({LOOK_OF_TEXT})({word!r})") for word in words}
                            for words in (("one", "two", "three", "four"), ("<first>", "$11")))
    assert len(commands) == len(output) == 1 and commands != output, (commands, output)


@test
def a_phone_shows_the_widest_tables_without_narrow_columns_or_sideways_scrolling(_: Stage) -> None:
    with served(real_site()) as address, contextlib.closing(browser.Browser()) as tab:
        tab.resize(PHONE_WIDTH, 844)
        for page in "reference/settings", "reference/limits", "reference/commands", "reference/metrics", "overview":
            open_page(tab, f"{address}{page}.html")
            assert tab.count("article td"), page
            assert tab.value("document.documentElement.scrollWidth") <= PHONE_WIDTH, page
            assert not (cramped := tab.value(CRAMPED_CELLS)), (page, cramped[:3])


@test
def a_page_written_for_github_keeps_its_meaning(_: Stage) -> None:
    done, site = build_small({PAGE: f"# Use `run --redis`\n\n[up](#use-run---redis) [`out`]({OUTSIDE}#samples)\n\n"
                                    "| syntax |\n| --- |\n| `on\\|off` |\n\n```\n[code](../kept)\n```\n"})
    assert done.returncode == 0, done.stderr
    page = (site / PAGE).with_suffix(".html").read_text()
    for wanted in ("First steps", f'href="{SOURCE}/examples/', "<code>on|off</code>", "[code](../kept)"):
        assert wanted in page, wanted


@test
def the_build_names_each_dead_link_and_unlisted_page_and_writes_nothing(_: Stage) -> None:
    dead = [MISSING, "#not-here", f"{UNLISTED}#not-there", "../nothing.toml", f"{OUTSIDE}#not-outside"]
    done, site = build_small({PAGE: "![](none.svg) " + " ".join(f"[link]({each})" for each in dead), UNLISTED: "# A"})
    assert done.returncode == 1 and not site.exists()
    for named in (*dead, "none.svg", f"lacks {UNLISTED}"):
        assert named.rpartition("#")[2] in done.stderr, (named, done.stderr)


if __name__ == "__main__":
    if not importlib.util.find_spec("mkdocs") or not browser.program():
        skip("mkdocs-material or chromium is not installed")
    harness.run(__doc__)
