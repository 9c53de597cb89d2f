"""Parse the logs of containers, and the values that they or a command print as ``NAME=value``."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.core.partial_text import (
    CUT,
    UNKNOWN_KEYS,
    CompleteRecord,
    Part,
    TextReader,
    UnknownPart,
    build_text,
    find_unknown_part,
    get_parts,
    get_visible_start,
)
from lab.core.printed import keep_text
from lab.parsers.inside import Sourced
from lab.parsers.lines import Record, add_sources, parse_records
from lab.parsers.raw_lines import RawLine

LOGS_FILE = "logs.jsonl"
TAIL_LINES = 50
MAX_NAMES = 200
"""The limits of ``pod_watch.py``."""
_EARLIER_LINES = UnknownPart(
    f"has only the last {TAIL_LINES} lines", "run grep on /var/log/pods in an exec step on the node"
)
_MORE_NAMES = UnknownPart(f"has only the first {MAX_NAMES} names", "log fewer names")
_LATER_LINES = UnknownPart("is unknown, because the output was cut at its size limit", "let the command print less")
_NAME_START = re.compile(r"([A-Za-z_][\w.-]{0,63})?")
_NUMBER_CHARACTERS = re.compile(r"[\d\s.eE+-]*")
_ASSIGNMENT = re.compile(r"([A-Za-z_][\w.-]{0,63})=(.*)")
_NUMBER = re.compile(r"-?\d{1,20}(\.\d+)?([eE][-+]?\d{1,2})?")


@dataclass(frozen=True, slots=True)
class PrintedValues:
    """The last value that a program has printed for each name, in lines such as ``latency_ms=12.5``.

    ``view`` has what claims can know about each value, even about a masked or cut one.
    """

    view: dict[str, float | str | UnknownPart] = field(default_factory=dict)
    sources: dict[str, RawLine] = field(default_factory=dict)

    @classmethod
    def from_output(cls, output: str, reader: TextReader, source: RawLine, *, is_cut: bool) -> PrintedValues:
        """Read the stored output of a command. If its end is cut off, any name may have had a newer value there."""
        printed = cls(view=CompleteRecord())
        for line in output.split("\n"):
            printed.add(reader.read(line), source)
        if is_cut:
            printed.view.update(dict.fromkeys(printed.view, _LATER_LINES))
            printed.view[UNKNOWN_KEYS] = replace(CUT, remedy=_LATER_LINES.remedy)
        return printed

    def add(self, line: str, source: RawLine, *, has_new_name: bool = False) -> None:
        """Read the next line. With ``has_new_name``, it is known not to replace an earlier value."""
        start = get_visible_start(line)
        unknown = find_unknown_part(line)
        if match := _ASSIGNMENT.match(start):
            self.view[match[1]] = _read_partial_value(line, unknown) if unknown else _parse_value(match[2].strip())
            self.sources[match[1]] = source
        elif unknown and _NAME_START.fullmatch(start):
            # The unknown part may hold the rest of a name and a newer value.
            replaced = [] if has_new_name else [name for name in self.view if name.startswith(start)]
            self.view.update(dict.fromkeys([*replaced, UNKNOWN_KEYS], unknown))

    def list_known(self) -> dict[str, Sourced]:
        """Return the values for reports, where a masked or cut one is None."""
        return {name: Sourced(_drop_hidden(self.view[name]), source) for name, source in self.sources.items()}


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerLog:
    """The log of one instance: the last value of every name with its source, and the last lines.

    In ``values``, a masked or cut value is None. ``view`` has what claims can still know about it.
    """

    values: dict[str, Sourced]
    view: Mapping[str, float | str | UnknownPart]
    tail: Sequence[str]
    source: str
    lacks_earlier_lines: bool = False
    """Whether the log has, or may have, lines before the tail."""

    @classmethod
    def from_records(cls, records: Sequence[Record], reader: TextReader, source: str = "") -> ContainerLog:
        """Read the "log" records of a node script. ``source`` is that of their instance."""
        printed = PrintedValues()
        tail = []
        for record in records:
            line = reader.read_message(record["text"])
            if record["tail"]:
                tail.append(line)
            # Before the tail, the script keeps one line for each name.
            printed.add(line, record.get("source", ""), has_new_name=not record["tail"])
        if len(printed.sources) >= MAX_NAMES:
            printed.view[UNKNOWN_KEYS] = _MORE_NAMES
        is_cut = _lacks_earlier_lines(records, reader)
        return cls(values=printed.list_known(), view=printed.view, tail=tail, source=source, lacks_earlier_lines=is_cut)

    def join_tail(self) -> str:
        """Return the last lines as one text, which starts with an unknown part if that is not the whole log."""
        parts: list[Part] = [_EARLIER_LINES] if self.lacks_earlier_lines else []
        for index, line in enumerate(self.tail):
            if index:
                parts.append("\n")
            parts += get_parts(line)
        return build_text("\n".join(self.tail), parts)


def _lacks_earlier_lines(records: Sequence[Record], reader: TextReader) -> bool:
    """Releases up to 0.7.1 did not record the position of a line, so a full tail of theirs may be cut."""
    tail = [record for record in records if record["tail"]]
    if tail and "position" in tail[0]:
        return bool(tail[0]["position"])
    return len(tail) >= TAIL_LINES and not reader.has_whole_tails


def _drop_hidden(value: float | str | UnknownPart) -> float | str | None:
    return None if isinstance(value, UnknownPart) or find_unknown_part(value) else value


def _read_partial_value(line: str, unknown: UnknownPart) -> str | UnknownPart:
    """Return the text after the equals sign, or only the unknown part if that text could be a number."""
    parts = list(get_parts(line))
    parts[0] = get_visible_start(line).partition("=")[2].lstrip()
    if isinstance(parts[-1], str):
        parts[-1] = parts[-1].rstrip()
    visible = "".join(part for part in parts if isinstance(part, str))
    if _NUMBER_CHARACTERS.fullmatch(visible):
        return unknown
    return build_text(line.partition("=")[2].strip(), parts)


def is_named_number(line: str) -> bool:
    """Return whether a line is like ``latency_ms=12.5``."""
    match = _ASSIGNMENT.match(line)
    return bool(match and _NUMBER.fullmatch(match[2].strip()))


def _parse_value(text: str) -> float | str:
    if match := _NUMBER.fullmatch(text):
        fraction, exponent = match.groups()
        return keep_text(text, is_whole=not (fraction or exponent))
    return text


def parse_logs(file: str, text: str, reader: TextReader) -> dict[str, dict[str, list[ContainerLog]]]:
    """Parse the output of pod_logs.py. Return the logs by pod UID and container, the newest last."""
    sections: list[list[Record]] = []
    for record in add_sources(parse_records(text, "pod-logs"), file):
        if record["kind"] == "instance":
            sections.append([record])
        elif record["kind"] == "log":
            sections[-1].append(record)
    pods: dict[str, dict[str, list[ContainerLog]]] = {}
    for header, *lines in sections:
        containers = pods.setdefault(header["uid"], {})
        log = ContainerLog.from_records(lines, reader, header["source"])
        containers.setdefault(header["container"], []).append(log)
    return pods
