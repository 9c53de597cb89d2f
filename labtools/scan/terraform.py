"""Extract heredocs and the GitLab Runner version from Terraform files."""

import re
import textwrap
from collections.abc import Callable

from lab.manifest.read import SourceText
from labtools.scan.runner_version import convert_chart_version

_HEREDOC = re.compile(r"<<-?(?P<end>\w+)[ \t]*\n(?P<text>.*?)^[ \t]*(?P=end)\b", re.DOTALL | re.MULTILINE)
_BLOCK = re.compile(r"^(?:resource|module)\b.*?^\}", re.DOTALL | re.MULTILINE)
_CHART = re.compile(r'^\s*chart\s*=\s*"(?:.*/)?gitlab-runner"', re.MULTILINE)
_VERSION = re.compile(r'^\s*version\s*=\s*"(.*?)"', re.MULTILINE)


def split_heredocs(text: str, is_wanted: Callable[[str], bool]) -> tuple[list[SourceText], str]:
    """Return the wanted heredocs, such as a chart's values, and the rest of the text, on its own lines."""
    heredocs = []
    for match in _HEREDOC.finditer(text):
        if is_wanted(match["text"]):
            first_line = text.count("\n", 0, match.start("text")) + 1
            heredocs.append(SourceText(textwrap.dedent(match["text"]), first_line))
    rest = _HEREDOC.sub(lambda match: "\n" * match[0].count("\n") if is_wanted(match["text"]) else match[0], text)
    return heredocs, rest


def find_runner_version(text: str) -> str | None:
    """Return the GitLab Runner version, if the file installs its chart with a literal version."""
    for block in _BLOCK.findall(text):
        if _CHART.search(block) and (version := _VERSION.search(block)):
            return convert_chart_version(version[1])
    return None
