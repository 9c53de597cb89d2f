"""Parse the cgroup files that an experiment names under ``files``, from the output of ``grep --recursive``.

A line of that output is ``PATH:TEXT``, or only the path of an empty file.

The formats are those of the kernel's Documentation/admin-guide/cgroup-v2.rst. A file's name decides its format, because
its content cannot: ``max 5`` is a key with its value in ``pids.events``, and would be a quota in ``cpu.max``.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from lab.core.formatting import group_pairs
from lab.core.partial_text import CompleteRecord
from lab.core.samples import Bytes
from lab.parsers.inside import Sourced
from lab.parsers.raw_lines import RawLine
from lab.rules.cgroups import counts_bytes

CGROUPS = "/sys/fs/cgroup"
# The content can have slashes and colons too, as in `dmem.max:drm/0000:03:00.0/vram0 max`.
_LINE = re.compile(rf"{CGROUPS}(/.*?)/(\w+\.[\w.]+)(?::(.*))?")
_NAME = re.compile(r"[A-Za-z_][\w.]*")
_NUMBER = re.compile(r"-?[0-9]{1,20}(\.[0-9]+)?")
_RECORDS = re.compile(r"cgroup\.(events|stat)|cpu\.stat|memory\.(stat|events|events\.local|swap\.events)")
"""The flat-keyed files that always have several lines. For claims, ``in`` looks for one of their keys."""

type Content = Sourced | dict[str, Content]
type Entries = list[tuple[str, Content]]


class KeyedText(str):
    """The whole text of a file, such as ``max 0``, whose values a claim can also read by key."""

    by_key: CompleteRecord


@dataclass(frozen=True, slots=True, kw_only=True)
class CgroupFile:
    """A file of one cgroup. ``content`` has its values by key, or else its whole text."""

    name: str
    text: str
    content: Content
    source: RawLine

    def view(self) -> str | CompleteRecord:
        """Return what claims read."""
        if isinstance(self.content, Sourced):
            return self.text
        values = _view_keys(self.content, [self.name.replace(".", "_")])
        if _RECORDS.fullmatch(self.name):
            return values
        text = KeyedText(self.text)
        text.by_key = values
        return text


def _view_keys(content: Mapping[str, Content], names: Sequence[str]) -> CompleteRecord:
    """Return the values without their sources. ``names`` lead to ``content``, as ``["io_stat", "8:0"]`` do."""
    values = CompleteRecord()
    for key, item in content.items():
        if not isinstance(item, Sourced):
            values[key] = _view_keys(item, [*names, key])
        elif isinstance(item.value, int) and counts_bytes([*names, key]):
            values[key] = Bytes(item.value)
        else:
            values[key] = item.value
    return values


def parse_cgroup_files(output: str, source: str) -> dict[str, dict[str, CgroupFile]]:
    """Return the files by the path of their cgroup, and by their names in claims, such as ``cpu_stat``."""
    lines = []
    for number, line in enumerate(output.split("\n"), start=1):
        if match := _LINE.fullmatch(line):
            cgroup, name, text = match.groups()
            lines.append(((cgroup, name), Sourced(text, f"{source}:{number}")))
    files: dict[str, dict[str, CgroupFile]] = {}
    for (cgroup, name), own_lines in group_pairs(lines).items():
        files.setdefault(cgroup, {})[name.replace(".", "_")] = _parse_file(name, own_lines)
    return files


def _parse_file(name: str, lines: Sequence[Sourced]) -> CgroupFile:
    """A file stays whole, as text, if its format is unknown or one of its lines does not have that format."""
    source = lines[0].source
    lines = [line for line in lines if line.value is not None]
    text = "\n".join(str(line.value) for line in lines)
    content: Content = Sourced(text, source)
    for names, parse_line in _FORMATS.items():
        if names.fullmatch(name):
            with suppress(ValueError):
                content = _index(entry for line in lines for entry in parse_line(str(line.value).split(), line.source))
    return CgroupFile(name=name, text=text, content=content, source=source)


def _parse_flat(words: Sequence[str], source: RawLine) -> Entries:
    """Parse a line such as ``nr_throttled 92``."""
    key, value = words
    return [(key, _parse_value(value, source))]


def _parse_nested(words: Sequence[str], source: RawLine) -> Entries:
    """Parse a line such as ``8:16 rbps=2097152 wbps=max``."""
    key, *pairs = words
    return [(key, _index(_parse_pairs(pairs, source)))]


def _parse_pairs(words: Sequence[str], source: RawLine) -> Entries:
    """Parse a line such as ``total=4096 N0=4096``."""
    pairs = [word.split("=") for word in words]
    return [(key, _parse_value(value, source)) for key, value in pairs]


def _parse_value(text: str, source: RawLine) -> Sourced:
    if match := _NUMBER.fullmatch(text):
        return Sourced(float(text) if match[1] else int(text), source)
    return Sourced(text, source)


def _index(entries: Iterable[tuple[str, Content]]) -> dict[str, Content]:
    """Return the entries by key. ``cost.usage`` becomes ``cost_usage``, and a device keeps its name."""
    indexed = {}
    for written, content in entries:
        key = written.replace(".", "_") if _NAME.fullmatch(written) else written
        if key in indexed:
            raise ValueError(f"duplicate key {key}")
        indexed[key] = content
    return indexed


_FORMATS: Mapping[re.Pattern[str], Callable[[Sequence[str], RawLine], Entries]] = {
    _RECORDS: _parse_flat,
    re.compile(r"(cgroup|cpu)\.stat\.local|(pids|hugetlb\.\w+)\.events(\.local)?"): _parse_flat,
    re.compile(r"io\.(bfq\.)?weight|(dmem|misc)\..+"): _parse_flat,
    re.compile(r"(cpu|io|irq|memory)\.pressure|memory\.numa_stat"): _parse_nested,
    re.compile(r"io\.(stat|max|latency|cost\.qos|cost\.model)|rdma\..+"): _parse_nested,
    re.compile(r"hugetlb\.\w+\.numa_stat"): _parse_pairs,
}
