"""The tables in which a stage lays out its values for all reports."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

Labels = Mapping[str, str]
"""Display labels by pod name, in display order."""
Columns = Sequence[tuple[str, Any]]
"""The label and the observation of every cell in a figure."""
Tone = Literal["good", "bad", "bad-if-changed", ""]
"""How reports highlight a value. ``bad-if-changed`` is bad only if a version without that tone has another value."""
Section = Literal["main", "explanation", "details", "diagnostics"]
"""Where reports show a table. Details support the result; diagnostics describe the conditions of the measurement.

An explanation follows the main tables in the summary and on the page. The terminal and the plots leave it out.
"""
UNKNOWN = "unknown"
"""The text of a value that was not measured."""
_UNIT = re.compile(r"(?<=\d) (CPU|MiB|cores)$")
"""The units of published numbers, which are written without them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """A number that varies between runs. Versions within ``tolerance`` of each other are shown as one range."""

    value: float
    tolerance: float
    template: str
    unit: str = ""

    def format(self, values: Sequence[float]) -> str:
        """Format the range of several values of this quantity, such as ``0.06 to 0.08 cores``."""
        text = _join_ends(values, self.template, " to ")
        return f"{text} {self.unit}".strip()


@dataclass(frozen=True, slots=True)
class TableSubject:
    """The declared value that an entry shows. ``pod`` is empty for the node. ``template`` formats a number of it."""

    pod: str
    quantity: str
    template: str = "{:g}"


@dataclass(frozen=True, slots=True)
class Entry:
    """One value of a table, formatted. ``column`` is empty in a table with a single value per row and version.

    Reports omit a row or a column in which every entry ``is_default``, such as ``memory.min`` of 0.
    A stage names the ``subject``, and a report adds what the article has ``published`` about it.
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

    @classmethod
    def from_measurement(
        cls,
        row: tuple[str, ...],
        measurement: Measurement | None,
        column: str,
        tone: Tone = "",
        subject: TableSubject | None = None,
    ) -> Entry:
        """Return the entry of a measurement, which is None if it is missing."""
        if measurement is None:
            return cls(row, UNKNOWN, column, subject=subject)
        text = measurement.format([measurement.value])
        return cls(row, text, column, tone, measurement=measurement, subject=subject)

    @property
    def is_known(self) -> bool:
        """Whether the value was measured."""
        return self.text != UNKNOWN

    def format_published(self) -> str:
        """Format the published texts and the range of the published numbers; empty if there are none."""
        texts = [point for point in self.published if isinstance(point, str)]
        numbers = [point for point in self.published if not isinstance(point, str)]
        if numbers and self.subject:
            texts.append(_join_ends(numbers, self.subject.template, " to "))
        return " or ".join(dict.fromkeys(texts))

    def format_difference(self) -> str:
        """Format what was published, unless it is the entry's value."""
        published = self.format_published()
        value = _UNIT.sub("", self.text)
        return "" if published == value else published

    def agrees_with(self, other: Entry) -> bool:
        """Return whether two versions have the same value, or measurements that differ only by noise."""
        if self.measurement is None or other.measurement is None:
            return self.text == other.text
        distance = abs(self.measurement.value - other.measurement.value)
        tolerance = max(self.measurement.tolerance, other.measurement.tolerance)
        return self.measurement.unit == other.measurement.unit and distance <= tolerance


@dataclass(frozen=True, slots=True)
class Table:
    """One version's share of a table. ``index`` has the headers of the entries' ``row``.

    Versions that differ get a column each, or a row each if the table ``has_versions_in_rows``.
    """

    index: tuple[str, ...]
    entries: Sequence[Entry]
    section: Section = "main"
    caption: str = ""
    has_versions_in_rows: bool = False

    @property
    def has_times(self) -> bool:
        """Whether it shows a time, which shared cores can change."""
        return any(entry.is_time and not entry.is_default for entry in self.entries)

    @classmethod
    def from_diagnostics(cls, texts: Mapping[str, str]) -> Table:
        """Return a table of diagnostics with a row per key."""
        entries = [Entry((name,), text) for name, text in texts.items()]
        return cls(("Diagnostic",), entries, section="diagnostics")


def label_pods(pods: Mapping[str, Any], labels: Labels) -> list[tuple[str, str]]:
    """Return the name and label of every pod in the experiment's order, with unknown pods last."""
    known = [(name, label) for name, label in labels.items() if name in pods]
    unknown = [(name, name) for name in pods if name not in labels]
    return known + unknown


def format_known(value: object) -> str:
    """Format a value that is None if it was not measured."""
    if value is None:
        return UNKNOWN
    if isinstance(value, float):
        return f"{value:g}"
    return str(value)


def format_range(samples: Sequence[float | None], template: str = "{:.1f}") -> str:
    """Format the lowest and the highest of the known samples, or one value if they look the same."""
    known = [value for value in samples if value is not None]
    if not known:
        return UNKNOWN
    return _join_ends(known, template, "-")


def _join_ends(values: Sequence[float], template: str, separator: str) -> str:
    lowest = template.format(min(values))
    highest = template.format(max(values))
    if lowest == highest:
        return lowest
    return f"{lowest}{separator}{highest}"
