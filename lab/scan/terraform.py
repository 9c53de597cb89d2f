"""What Terraform hands to Kubernetes: texts in its files, and the version of GitLab Runner's chart next to them."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator

from lab.manifest.read import Text
from lab.scan.runner_version import version_of_chart

_HEREDOC = re.compile(r"<<-?(?P<end>\w+)[ \t]*\n(?P<text>.*?)^[ \t]*(?P=end)\b", re.DOTALL | re.MULTILINE)
_BLOCK = re.compile(r"^(?:resource|module)\b.*?^\}", re.DOTALL | re.MULTILINE)
_CHART = re.compile(r'^\s*chart\s*=\s*"(?:.*/)?gitlab-runner"', re.MULTILINE)
_VERSION = re.compile(r'^\s*version\s*=\s*"(.*?)"', re.MULTILINE)


def heredocs(text: str) -> Iterator[Text]:
    """The longer texts, such as the values of a chart."""
    for match in _HEREDOC.finditer(text):
        yield Text(textwrap.dedent(match["text"]), text.count("\n", 0, match.start("text")) + 1)


def runner_version(text: str) -> str | None:
    """That of GitLab Runner, if its chart is installed with a version that is written there."""
    for block in _BLOCK.findall(text):
        if _CHART.search(block) and (version := _VERSION.search(block)):
            return version_of_chart(version[1])
    return None
