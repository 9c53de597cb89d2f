"""The blocks of which a summary consists. Their texts have the markup of :mod:`lab.core.markdown`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.report.analysis import Analysis
from lab.report.article.findings import FindingRow
from lab.report.tables.grids import Grid


@dataclass(frozen=True, slots=True)
class Heading:
    """A heading. Links within the page lead to its ``anchor``."""

    level: int
    text: str
    anchor: str = ""


@dataclass(frozen=True, slots=True)
class Paragraph:
    """A paragraph. Its ``style`` is a class of the page's style sheet."""

    text: str
    style: str = ""


@dataclass(frozen=True, slots=True)
class Bullets:
    items: Sequence[str]
    style: str = ""


@dataclass(frozen=True, slots=True)
class Code:
    language: str
    text: str


@dataclass(frozen=True, slots=True)
class Notes:
    """Markdown that somebody has written, which is shown as it is."""

    text: str
    style: str


@dataclass(frozen=True, slots=True)
class TextTable:
    header: Sequence[str]
    rows: Sequence[Sequence[str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Effects:
    """The table of effects, with a column for each version. If it ``is_linked``, a row leads to its stage.

    ``marks`` has what follows the label of a row, such as `` (outdated)``, by stage.
    """

    title: str
    versions: Sequence[str]
    findings: Sequence[FindingRow]
    marks: Mapping[str, str]
    is_linked: bool


@dataclass(frozen=True, slots=True)
class Chart:
    """The chart of a stage. Only one that ``is_stored`` has a file beside ``summary.md``."""

    analysis: Analysis
    stage: str
    is_stored: bool


@dataclass(frozen=True, slots=True)
class LinkedValues:
    """All values of a stage, with links to the raw output. Only the page contains that output."""

    analysis: Analysis
    stage: str


@dataclass(frozen=True, slots=True)
class Collapsed:
    """Blocks that the reader has to open."""

    title: str
    blocks: Sequence[Block]


type Block = (
    Heading | Paragraph | Bullets | Code | Notes | TextTable | Grid | Effects | Chart | LinkedValues | Collapsed
)
