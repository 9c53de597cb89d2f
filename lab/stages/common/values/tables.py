"""The classes with which a stage describes its result tables, for the terminal, Markdown and HTML alike."""

import re
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from lab.core.formatting import MIB, choose_digits, format_number, format_percent
from lab.core.printed import Printed
from lab.core.reads import Read
from lab.rules.cgroups import counts_bytes
from lab.stages.common.values.declarations import Scalar, Value

Labels = Mapping[str, str]
"""The label that reports show for each pod, by pod name. Reports list the pods in the order of this mapping."""
Columns = Sequence[tuple[str, Any]]
"""The data for a stage's plot: a pair ``(label, parsed results)`` per Kubernetes version and set of feature gates."""
Tone = Literal["good", "bad", "bad-if-changed", ""]
"""How reports highlight a value in a table.

``bad-if-changed`` is for a value that is bad only by comparison. For example, "refused" is highlighted if another
Kubernetes version has "accepted", but not if every version has "refused".
"""
Section = Literal["main", "explanation", "details", "diagnostics"]
"""The part of a report in which a table appears.

``main`` tables show the result, and ``details`` tables support it. ``diagnostics`` tables describe the conditions of
the measurement. ``explanation`` tables follow the ``main`` tables in the summary and on the HTML page, and are left out
of the terminal output and the plots.
"""
Collapse = Literal["never", "if-repeated", "always"]
"""When the summary moves a ``main`` table to the details, because a table of the values that claims read is open."""
UNKNOWN = "unknown"
"""The text of a value that was not measured."""
CPU_RATIO = "CPU against the first pod"
"""The name of a fraction that people read as a percentage."""
_UNIT = re.compile(r"(?<=\d) (CPU|MiB|cores)$")
"""Matches the unit in a text such as ``0.5 CPU``. It is removed before a comparison with the article's numbers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Notation:
    """How a quantity is written. The article's quantities keep its ``decimals``, so that the two can be compared."""

    decimals: int | None = None
    is_percentage: bool = False
    has_sign: bool = False

    def format(self, values: Sequence[float], separator: str = " to ") -> str:
        """Return the range of the values, such as ``1.5 to 2.0``, or one number if both ends look the same."""
        ends = [self._format_end(min(values)), self._format_end(max(values))]
        return separator.join(dict.fromkeys(ends))

    def _format_end(self, value: float) -> str:
        if self.is_percentage:
            return format_percent(value, self.decimals or 0)
        text = format_number(value, decimals=self.decimals)
        return f"+{text}" if self.has_sign and not text.startswith("-") else text


WHOLE = Notation(decimals=0)
TENTHS = Notation(decimals=1)
HUNDREDTHS = Notation(decimals=2)
THOUSANDTHS = Notation(decimals=3)
PERCENTAGE = Notation(decimals=1, is_percentage=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """A measured number that varies between runs, such as the CPU that a pod receives.

    If the numbers of several Kubernetes versions are within ``tolerance`` of each other, a table shows them as one
    range.
    """

    value: float
    tolerance: float
    notation: Notation
    unit: str = ""

    def format(self, values: Sequence[float]) -> str:
        """Format the range of several values of this quantity, such as ``0.06 to 0.08 cores``."""
        return f"{self.notation.format(values)} {self.unit}".strip()


@dataclass(frozen=True, slots=True)
class TableSubject:
    """Names a measured value, so that a report can print the article's published number beside it.

    ``quantity`` is the name of what was measured, such as ``CPU received``. ``pod`` is empty for a value of the node.
    ``notation`` is that of the article's number.
    """

    pod: str
    quantity: str
    notation: Notation = Notation()


@dataclass(frozen=True, slots=True)
class Shown:
    """The values that an entry shows, by their names in claims. ``pod`` is empty for a value of the whole step."""

    pod: str
    names: tuple[str, ...]
    step: str | None = None

    def includes(self, read: Read) -> bool:
        is_of_pod = not self.pod or self.pod == (read.pod or read.item or self.pod)
        return is_of_pod and read.step == self.step and read.name in self.names


@dataclass(frozen=True, slots=True)
class Entry:
    """One formatted value of a table.

    * ``row``: the texts that identify its row, such as ``("web",)``
    * ``column``: the heading of its column, such as "Received"; empty if each row has only one value per version
    * ``is_default``: the value is uninteresting, such as a ``memory.min`` of 0; rows and columns with only such values
      are omitted
    * ``subject``: the key of this value in ``published.toml``, which has the article's numbers
    * ``published``: the numbers under that key
    * ``shows``: which values it stands for, so that reports can mark it if a stand-in decides one of them
    * ``exact``: the value before it was rounded; two entries agree only if these are equal too
    """

    row: tuple[str, ...]
    text: str
    column: str = ""
    tone: Tone = ""
    is_default: bool = False
    measurement: Measurement | None = None
    subject: TableSubject | None = None
    published: tuple[float | str, ...] = ()
    is_time: bool = False
    shows: Shown | None = None
    exact: Hashable = None

    @classmethod
    def from_measurement(
        cls,
        row: tuple[str, ...],
        measurement: Measurement | None,
        column: str,
        tone: Tone = "",
        subject: TableSubject | None = None,
    ) -> Entry:
        if measurement is None:
            return cls(row, UNKNOWN, column, subject=subject)
        text = measurement.format([measurement.value])
        return cls(row, text, column, tone, measurement=measurement, subject=subject)

    @property
    def is_known(self) -> bool:
        return self.text != UNKNOWN

    def format_published(self) -> str:
        """Return the number that the article about the bug published for this value, such as ``10.6 to 14.3``.

        Return an empty string if the article has none.
        """
        texts = [point for point in self.published if isinstance(point, str)]
        numbers = [point for point in self.published if not isinstance(point, str)]
        if numbers and self.subject:
            texts.append(self.subject.notation.format(numbers))
        return " or ".join(dict.fromkeys(texts))

    def format_difference(self) -> str:
        """Return the article's published number for this entry if the measured value differs from it.

        Otherwise return an empty string.
        """
        published = self.format_published()
        value = _UNIT.sub("", self.text)
        return "" if published == value else published

    def agrees_with(self, other: Entry) -> bool:
        """Return whether this entry and another Kubernetes version's entry are equal, or differ only by noise."""
        if self.measurement is None or other.measurement is None:
            return (self.text, self.exact) == (other.text, other.exact)
        distance = abs(self.measurement.value - other.measurement.value)
        tolerance = max(self.measurement.tolerance, other.measurement.tolerance)
        return self.measurement.unit == other.measurement.unit and distance <= tolerance


@dataclass(frozen=True, slots=True)
class Table:
    """The part of a report's table that one Kubernetes version contributes. Reports merge the parts of all versions.

    ``entries`` are the formatted values. ``index`` has the headings of the columns that name the rows, such as
    ``("Pod",)``.

    Versions with different values are normally shown side by side. With ``has_versions_in_rows``, they are shown one
    below the other.
    """

    index: tuple[str, ...]
    entries: Sequence[Entry]
    section: Section = "main"
    caption: str = ""
    has_versions_in_rows: bool = False
    collapse: Collapse = "never"

    @property
    def has_times(self) -> bool:
        """Whether the table shows a duration. Durations can change when nodes share CPU cores."""
        return any(entry.is_time and not entry.is_default for entry in self.entries)

    @classmethod
    def from_diagnostics(cls, texts: Mapping[str, str]) -> Table:
        """Return a table of diagnostics, with a row for each item of ``texts``, like "valid windows: 6 of 6"."""
        entries = [Entry((name,), text) for name, text in texts.items()]
        return cls(("Diagnostic",), entries, section="diagnostics")


def label_pods(pods: Mapping[str, Any], labels: Labels) -> list[tuple[str, str]]:
    """Return ``(name, label)`` for each of ``pods``, in the order of ``labels``.

    A pod that is not in ``labels`` comes last, and its name serves as its label.
    """
    known = [(name, label) for name, label in labels.items() if name in pods]
    unknown = [(name, name) for name in pods if name not in labels]
    return known + unknown


def format_known(value: object) -> str:
    if value is None:
        return UNKNOWN
    if isinstance(value, int | float) and not isinstance(value, bool):
        return format_number(value)
    return str(value)


def split_measured(value: Scalar, unit: str, label: str) -> tuple[str, str]:
    """Return the figure and the unit in which people read a value. ``label`` is its name, such as ``memory_stat file``.

    >>> split_measured("216145920", "", "memory_current")
    ('206', 'MiB')
    """
    if isinstance(value, Printed):
        return value.text, unit
    if not unit and str(value).isdecimal() and counts_bytes(label.split()):
        value, unit = int(str(value)) / MIB, "MiB"
    if not isinstance(value, float):
        return format_known(value), unit
    if label == CPU_RATIO:
        return format_percent(value), unit
    return format_number(value, digits=choose_digits(unit)), unit


def format_measured(value: Value) -> str:
    """Format a value and its unit for a table, such as ``256 MiB``. None becomes ``unknown``."""
    figure, unit = split_measured(value.value, value.unit, value.label)
    return f"{figure} {unit.replace('CPUs', 'CPU')}" if unit and value.value is not None else figure


def format_range(samples: Sequence[float | None], notation: Notation = TENTHS) -> str:
    """Return the range of the samples that are not None, such as ``1.5-2.0``, or ``unknown`` if there are none."""
    known = [value for value in samples if value is not None]
    return notation.format(known, "-") if known else UNKNOWN
