"""All that the search for pods has not judged. `lab scan`, `lab why` and `lab try` derive their lists from it."""

import shlex
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace

from lab.core.model import JSON
from lab.core.texts import format_file_name
from lab.manifest.read import format_argument
from labtools.unjudged.gaps import CHART, Gap, Unjudged
from labtools.unjudged.wording import get_words

_SCAN = "lab scan"
_ERRORS = (Gap.UNREADABLE, Gap.NO_OBJECT, Gap.PARTLY_READ)
_UNLISTED = (*_ERRORS, Gap.TEST, Gap.VALUES_UNUSED)


@dataclass
class InputAccount:
    """The ``entries`` in the order of the input, and the paths that are ``excluded``."""

    excluded: Collection[str] = ()
    program: str = _SCAN
    flags: Sequence[str] = ()
    """Those that a suggested command repeats, because its answer could differ without them, such as ``-n shop``."""
    entries: dict[Unjudged, None] = field(default_factory=dict)

    def add(self, entry: Unjudged) -> None:
        """Record an entry once, with a command that answers for it."""
        if not entry.command and entry.gap not in _UNLISTED:
            entry = replace(entry, command=self._suggest_command(entry))
        self.entries[entry] = None

    def _suggest_command(self, entry: Unjudged) -> str:
        """Without a remedy, only the cluster has the answer."""
        words = get_words(entry)
        if entry.chart and entry.gap in (Gap.CHART_FAILED, Gap.VALUES_FAILED):
            return self.format_chart_command(entry.chart, [*entry.values_files, "FILE"])
        if (entry.gap, entry.noun) == (Gap.OTHER_FORMAT, CHART) and self.program == _SCAN:
            return self.format_chart_command(entry.file, is_named=True)
        if words.flags is not None:
            return f"{self.program} {shlex.join([format_argument(entry.file), *words.flags, *self.flags])}"
        if words.remedy:
            return words.command.format(program=self.program, flags=shlex.join(self.flags)).rstrip()
        return "lab scan --live" if self.program == _SCAN else "lab why --live"

    def format_chart_command(self, chart: str, values_files: Sequence[str] = (), *, is_named: bool = False) -> str:
        """Return a command such as ``lab scan shop -f prod.yaml``. With ``--helm``, it enables no further template."""
        arguments = ["--helm", format_argument(chart)] if is_named else [format_argument(chart)]
        for file in values_files:
            arguments += ["-f", format_argument(file)]
        return f"{self.program} {shlex.join([*arguments, *self.flags])}"

    def add_error(self, file: str, line: int | None, error: str) -> None:
        """Record an error that may hide a pod."""
        self.add(Unjudged(Gap.UNREADABLE, file, error=error, line=line))

    def discard(self, is_settled: Callable[[Unjudged], bool]) -> None:
        """Remove the entries that later input, or the question of a command, has settled."""
        self.entries = {entry: None for entry in self.entries if not is_settled(entry)}

    def select(self, *gaps: Gap) -> list[Unjudged]:
        return [entry for entry in self.entries if entry.gap in gaps]

    def list_files(self, gap: Gap) -> list[str]:
        return list(dict.fromkeys(entry.file for entry in self.select(gap)))

    @property
    def problems(self) -> list[Unjudged]:
        """What could not be read. Only an ``UNREADABLE`` part may hide a pod."""
        return self.select(*_ERRORS)

    @property
    def unevaluated(self) -> list[Unjudged]:
        """What may create or change a pod, but is no finished manifest. It fails `lab scan --strict`."""
        return [entry for entry in self.entries if entry.gap not in _UNLISTED]

    @property
    def has_errors(self) -> bool:
        """Whether a part that may have a pod could not be read."""
        return bool(self.select(Gap.UNREADABLE))

    def describe_omissions(self) -> JSON:
        """Return the keys of a JSON document for what is left out on purpose."""
        return {"excluded": list(map(format_file_name, self.excluded)), "skipped_tests": self.list_files(Gap.TEST)}
