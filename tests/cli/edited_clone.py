"""Edit the bundled experiment in a replayed clone, and read its reports."""

import html
import re
from pathlib import Path

from lab.core.model import EXIT_OK
from tests.helpers.blank_pictures import skip_drawing

CASES = "manifests/cases.toml"
LAST_LINE = "value = -100\n"
THRESHOLD = (LAST_LINE, f'{LAST_LINE}\n[kubelet]\nevictionHard = {{ "memory.available" = "1Gi" }}\n')


def apply(replacements, file=CASES):
    text = Path(file).read_text()
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    Path(file).write_text(text)


def flatten(text):
    """Return the words of the terminal's output, of Markdown or of HTML, without markup and table borders."""
    return " ".join(re.sub(r"[`|]|\\(?=\S)", "", text).split())


def lab(clone, *arguments, code=EXIT_OK):
    actual, output = clone.lab(arguments)
    assert actual == code, output
    return flatten(output.replace("\\\n", ""))


def read_reports(clone):
    """Return the texts of the terminal, the summary and the page."""
    with skip_drawing():
        terminal = lab(clone, "summary", "--html", "page.html")
    summary = flatten(Path("results/summary.md").read_text())
    page = re.sub(r"</?(a|code)\b[^>]*>", "", Path("page.html").read_text())
    page = flatten(html.unescape(re.sub(r"<[^>]*>", " ", page)))
    return [terminal, summary, page]


def draw_pictures(clone):
    """Return the SVG of each picture by its name."""
    with skip_drawing():
        lab(clone, "summary", "--plots", "pictures")
    return {path.stem: path.read_text() for path in Path("pictures").glob("*.svg")}
