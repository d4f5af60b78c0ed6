"""What the site adds to Markdown, for style.css: the parts of a terminal session, and a label on each table cell."""
import html
import re
from xml.etree.ElementTree import Element

from markdown import Extension, Markdown  # type: ignore[import]
from markdown.treeprocessors import Treeprocessor  # type: ignore[import]

# The prompt is `$`, after the names of any machines, as in `x1,y1$`. A final backslash continues the command.
COMMAND_OR_OUTPUT = re.compile(r"^(?P<prompt>(?:\w+(?:,\w+)*)?\$ )(?P<command>(?:.*\\\n)*.*)|^.+", re.M)


def console_block(source: str, *_: object, **__: object) -> str:
    """Returns the HTML of a ```console block. Pygments would take a line with a machine's prompt for output."""
    def marked(line: re.Match[str]) -> str:
        if not line["prompt"]:
            return f'<samp>{html.escape(line[0])}</samp>'
        return f'<span class="prompt">{line["prompt"]}</span><b>{html.escape(line["command"])}</b>'

    return f'<pre class="console"><code>{COMMAND_OR_OUTPUT.sub(marked, source)}</code></pre>'


class CellLabels(Treeprocessor):
    """Gives each cell its column's heading, so that a narrow screen can show the cells of a row below each other."""

    def run(self, root: Element) -> None:
        for table in root.iter("table"):
            labels = [html.unescape("".join(heading.itertext())) for heading in table.iter("th")]
            for row in table.iter("tr"):
                for cell, label in zip(row.iter("td"), labels):
                    if label:
                        cell.set("data-label", label)


class CellLabelsExtension(Extension):
    def extendMarkdown(self, md: Markdown) -> None:
        md.treeprocessors.register(CellLabels(md), "cell_labels", 10)  # after inline markup, which has priority 20
