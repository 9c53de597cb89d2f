"""Read the files of a chart and of its subcharts, from directories and from archives."""

import fnmatch
import io
import os
import posixpath
import re
import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import NamedTuple
lazy import tarfile

from lab.core.texts import UnreadableText, decode_text, format_file_name
from lab.manifest.read import Item, read
from lab.manifest.workloads import Object, list_mappings
from labtools.helm.actions import ACTION, join_actions
from labtools.helm.charts import CHART_FILE
from labtools.links import LinkRule

MAX_UNPACKED_MIB = 100
"""Helm's own limit for an archive."""
_MAX_DEPTH = 10
_IGNORE_FILE = ".helmignore"
_UNLIKE_FNMATCH = re.compile(r"\[[!^]|\\")
"""The syntax that helm reads differently from ``fnmatch``. Only helm applies a pattern that has it."""
_STRING = re.compile(r'"([^"]+)"')
_VERB = re.compile(r"%\w")


class Location(NamedTuple):
    """A file on disk and, if that is an archive, the ``member`` in it."""

    file: str
    member: str = ""

    def join(self, name: str) -> Location:
        if self.member:
            return Location(self.file, f"{self.member}/{name}")
        return Location(os.path.normpath(os.path.join(self.file, name)))

    @property
    def name(self) -> str:
        return format_file_name(self.file)


class Dependency(NamedTuple):
    """A chart as its parent deploys it: under a name, and perhaps only if one of some values is true."""

    chart: Chart
    name: str
    conditions: tuple[str, ...]


class Chart:
    """A chart in a directory or, with ``members``, in an archive. ``unreadable`` has the parts that were not read."""

    def __init__(
        self,
        location: Location,
        members: Mapping[str, bytes] | None = None,
        depth: int = 0,
        link_rule: LinkRule | None = None,
    ) -> None:
        self.location = location
        self.link_rule = link_rule or LinkRule()
        self.unreadable: list[Location] = []
        self._members = members
        self._depth = depth
        self.is_linked = False
        """Whether it is a ``file://`` dependency that is not in the directory ``charts`` of its parent."""
        self._dependents: tuple[str, ...] = ()
        self.downloads: list[bytes] = []
        """The archives of the dependencies that it lacks on disk."""
        self.dropped: list[str] = []
        """The names of the archives in ``charts`` that helm must not see."""

    @property
    def is_packed(self) -> bool:
        return self._members is not None

    @property
    def name(self) -> str:
        return str(self._metadata.get("name"))

    @property
    def version(self) -> str:
        return str(self._metadata.get("version"))

    @property
    def is_library(self) -> bool:
        """Whether it creates nothing by itself."""
        return self._metadata.get("type") == "library"

    @classmethod
    def open(cls, path: str, link_rule: LinkRule | None = None) -> Chart:
        location = Location(os.path.normpath(path))
        if os.path.isdir(path):
            return cls(location, link_rule=link_rule)
        with suppress(OSError):
            return cls.unpack(location, Path(path).read_bytes())
        return cls.unpack(location, b"")

    @classmethod
    def unpack(cls, archive: Location, data: bytes, depth: int = 0) -> Chart:
        folder, members = read_archive(data)
        inner = f"{archive.member}/{folder}" if archive.member else folder
        chart = cls(Location(archive.file, inner), members, depth)
        if not members:
            chart.unreadable.append(archive)
        return chart

    def read(self, name: str) -> str | None:
        with suppress(UnreadableText):
            if self._members is not None:
                return decode_text(self._members[name], name) if name in self._members else None
            path = self.location.join(name).file
            return self.link_rule.read_text(path) if os.path.isfile(path) else None
        return None

    @cached_property
    def templates(self) -> dict[str, str]:
        """The files in ``templates``, by their path in the chart, with their actions joined."""
        texts = {}
        for name in self._drop_ignored(self._list_files("templates")):
            text = self.read(name)
            if text is None:
                self.unreadable.append(self.location.join(name))
            else:
                texts[name] = join_actions(text)
        return texts

    def list_manifests(self) -> list[str]:
        """Return the templates whose output Helm installs."""
        if self.is_library:
            return []
        names = [name for name in self.templates if not posixpath.basename(name).startswith(("_", "."))]
        return [name for name in names if not name.endswith("NOTES.txt")]

    @cached_property
    def values(self) -> Object:
        return parse_mapping(self.read("values.yaml") or "")

    @cached_property
    def declared(self) -> Sequence[Object]:
        """The entries of ``dependencies``, as they are written."""
        requirements = parse_mapping(self.read("requirements.yaml") or "")
        return list_mappings(self._metadata, "dependencies") + list_mappings(requirements, "dependencies")

    @cached_property
    def dependencies(self) -> list[Dependency]:
        """The subcharts. One with several aliases occurs once for each."""
        subcharts = list(self._open_subcharts())
        present = {chart.name for chart in subcharts}
        subcharts += self._open_linked([entry for entry in self.declared if str(entry.get("name")) not in present])
        return [dependency for chart in subcharts for dependency in self._list_aliases(chart)]

    def _list_aliases(self, chart: Chart) -> Iterator[Dependency]:
        for entry in [entry for entry in self.declared if entry.get("name") == chart.name] or [{}]:
            conditions = str(entry.get("condition") or "").replace(",", " ").split()
            yield Dependency(chart, str(entry.get("alias") or chart.name), tuple(conditions))

    def list_missing(self) -> list[str]:
        """Return the names of the dependencies that only a download can supply."""
        present = {dependency.chart.name for dependency in self.dependencies}
        remote = [str(entry.get("name")) for entry in self.declared if is_remote(entry)]
        return [] if self.is_packed else [name for name in remote if name not in present]

    def list_archives(self) -> list[Chart]:
        """Return the subcharts that are archives in its directory, and that ``helm dependency build`` would write."""
        if self.is_packed:
            return []
        names = {str(entry.get("name")) for entry in self.declared if entry.get("repository")}
        packed = dict.fromkeys(entry.chart for entry in self.dependencies if entry.chart.is_packed)
        return [chart for chart in packed if chart.name in names and chart.location.file.endswith(".tgz")]

    def open_sources(self, name: str) -> list[Chart]:
        """Return the directories of the ``file://`` dependencies with a name."""
        return list(self._open_linked([entry for entry in self.declared if entry.get("name") == name]))

    def drop_archives(self, name: str) -> None:
        """Leave out the archives of a dependency. It then comes from its directory, or else is missing."""
        archives = [chart for chart in self.list_archives() if chart.name == name]
        self.dropped += [os.path.basename(chart.location.file) for chart in archives]
        self.dependencies[:] = [entry for entry in self.dependencies if entry.chart not in archives]
        for source in self.open_sources(name):
            self.dependencies.extend(self._list_aliases(source))

    def add_downloads(self, archives: Iterable[bytes]) -> None:
        """Take the missing dependencies from some archives. Their objects are attributed to ``Chart.yaml``."""
        missing = self.list_missing()
        for archive in archives:
            chart = self.unpack(self.location.join(CHART_FILE), archive, self._depth + 1)
            if chart.name in missing:
                self.downloads.append(archive)
                self.dependencies.extend(self._list_aliases(chart))

    def walk(self, path: tuple[Dependency, ...] = ()) -> Iterator[tuple[Chart, tuple[Dependency, ...]]]:
        """Yield this chart and all subcharts, each with the dependencies that lead to it."""
        yield self, path
        for dependency in self.dependencies:
            yield from dependency.chart.walk((*path, dependency))

    def may_read(self, name: str) -> bool:
        return any(fnmatch.fnmatchcase(name, pattern) for pattern in self._file_patterns)

    def names_file(self, name: str) -> bool:
        """Return whether ``.Files`` gets the name or the folder of a file, or a variable that may have its path."""
        readers = [text for text in self.templates.values() if re.search(r"\.Files\.\w+ +[$.]", text)]
        string = re.compile(rf"""^[^#\n]*(?:["']|[:-] ){re.escape(name)}(?![\w.])""", re.MULTILINE)
        if readers and any(map(string.search, [*readers, self.read("values.yaml") or ""])):
            return True
        patterns = [pattern for pattern in self._file_patterns if os.path.splitext(pattern)[0].strip("*/-_.")]
        return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)

    @cached_property
    def used_keys(self) -> set[str]:
        """The top-level keys of the values that its templates mention."""
        return {key for text in self.templates.values() for key in re.findall(r"\.Values\.(\w+)", text)}

    def list_read_files(self) -> list[str]:
        if not self._file_patterns:
            return []
        names = list(self._members) if self._members is not None else self._list_files(".")
        paths = [name.removeprefix("./") for name in names]
        return [path for path in paths if self.may_read(path) and not path.startswith(("templates/", "charts/"))]

    def _drop_ignored(self, names: list[str]) -> list[str]:
        """Return the names that ``.helmignore`` leaves in a directory."""
        parts = {part for name in names for part in name.split("/")}
        # Most patterns match no part of any path.
        patterns = [pattern for pattern in self._ignored if fnmatch.filter(parts, pattern.strip("/").split("/")[0])]
        return [name for name in names if not any(_is_ignored(name, pattern) for pattern in patterns)]

    def ignores(self, path: str) -> bool:
        """Return whether ``.helmignore`` keeps helm from a file or a directory on disk."""
        name = Path(path).relative_to(self.location.file).as_posix()
        if os.path.isdir(path):
            name += "/"
        return name != _IGNORE_FILE and any(_is_ignored(name, pattern) for pattern in self._ignored)

    @cached_property
    def _ignored(self) -> list[str]:
        """The patterns of ``.helmignore``. If it has a negation, none counts."""
        is_outermost = self.is_linked or (self._depth == 0 and self._members is None)
        text = (self.read(_IGNORE_FILE) or "") if is_outermost else ""
        lines = [line.strip() for line in text.splitlines()]
        if any(line.startswith("!") for line in lines):
            return []
        return [line for line in lines if line and not line.startswith("#") and not _UNLIKE_FNMATCH.search(line)]

    @cached_property
    def _file_patterns(self) -> set[str]:
        patterns: set[str] = set()
        for text in self.templates.values():
            if "Files" not in text:
                continue
            for action in ACTION.findall(text):
                if "Files" in action:
                    patterns.update(map(_make_pattern, _STRING.findall(action)))
        return patterns

    @cached_property
    def _metadata(self) -> Object:
        return parse_mapping(self.read(CHART_FILE) or "")

    def _list_files(self, folder: str) -> list[str]:
        if self._members is not None:
            return sorted(name for name in self._members if name.startswith(f"{folder}/"))
        names = []
        visited = set()
        for directory, folders, files in os.walk(os.path.join(self.location.file, folder), followlinks=True):
            if os.path.realpath(directory) in visited:
                folders.clear()
                continue
            visited.add(os.path.realpath(directory))
            parent = Path(directory).relative_to(self.location.file).as_posix()
            names += [f"{parent}/{name}" for name in files if not name.startswith(".")]
        return sorted(names)

    def _open_subcharts(self) -> Iterator[Chart]:
        if self._depth >= _MAX_DEPTH:
            return
        for name in self._list_subcharts():
            path = f"charts/{name}"
            location = self.location.join(path)
            if name.endswith(".tgz"):
                yield self.unpack(location, self.read_bytes(path), self._depth + 1)
            elif self.read(f"{path}/{CHART_FILE}") is not None:
                yield Chart(location, self._select_members(path), self._depth + 1, self.link_rule)

    def _open_linked(self, declared: list[Object]) -> Iterator[Chart]:
        if self.is_packed or self._depth >= _MAX_DEPTH:
            return
        dependents = (*self._dependents, os.path.realpath(self.location.file))
        for repository in dict.fromkeys(str(entry.get("repository")) for entry in declared):
            path = repository.removeprefix("file://")
            # Behind a link to the chart, `..` is the parent of the link's target.
            location = self.location.join(path)
            if not os.path.isdir(location.file):
                location = Location(dependents[-1]).join(path)
            if not repository.startswith("file://") or not os.path.isfile(location.join(CHART_FILE).file):
                continue
            if os.path.realpath(location.file) not in dependents:
                chart = Chart(location, depth=self._depth + 1, link_rule=self.link_rule)
                chart.is_linked = True
                chart._dependents = dependents
                yield chart

    def _list_subcharts(self) -> list[str]:
        names: set[str] = set()
        if self._members is None:
            with suppress(OSError):
                names.update(os.listdir(os.path.join(self.location.file, "charts")))
        else:
            names.update(name.split("/")[1] for name in self._list_files("charts"))
        return sorted(name for name in names if not name.startswith(("_", ".")))

    def read_bytes(self, name: str) -> bytes:
        """Return the content of a file, or nothing if there is none."""
        if self._members is not None:
            return self._members.get(name, b"")
        path = Path(self.location.join(name).file)
        with suppress(OSError):
            return path.read_bytes() if path.is_file() and not self.link_rule.find_leaving_link(path) else b""
        return b""

    def _select_members(self, folder: str) -> dict[str, bytes] | None:
        if self._members is None:
            return None
        return {name.removeprefix(f"{folder}/"): self._members[name] for name in self._list_files(folder)}


def is_remote(dependency: Object) -> bool:
    """Return whether an entry of ``dependencies`` names a chart repository or a registry."""
    repository = str(dependency.get("repository") or "")
    return bool(repository) and not repository.startswith("file://")


def parse_mapping(text: str) -> Object:
    for item in read(text, ""):
        if isinstance(item, Item):
            value: Object = item.value
            return value
    return {}


def _is_ignored(name: str, pattern: str) -> bool:
    """Return whether a pattern matches: one with a slash the start of the path, and any other one a part of it."""
    parts = name.split("/")
    if pattern.endswith("/"):
        parts.pop()
    wanted = pattern.strip("/").split("/")
    if "/" not in pattern.rstrip("/"):
        return any(fnmatch.fnmatchcase(part, wanted[0]) for part in parts)
    return len(parts) >= len(wanted) and all(map(fnmatch.fnmatchcase, parts, wanted, strict=False))


def _make_pattern(literal: str) -> str:
    """Turn a glob, a format of printf or the start of a path into a pattern of fnmatch."""
    pattern = _VERB.sub("*", literal).replace("**/", "*")
    pattern = re.sub(r"\{[^}]*\}", "*", pattern)
    return f"{pattern}*" if pattern.endswith("/") else pattern


def is_packed_chart(path: str) -> bool:
    """Return whether a file is the archive of a chart. Usually, only its start is unpacked."""
    with suppress(tarfile.TarError, EOFError, OSError, zlib.error), tarfile.open(path, mode="r:gz") as archive:
        for member in archive:
            if member.name.partition("/")[2] == CHART_FILE:
                return True
            if member.offset + member.size > MAX_UNPACKED_MIB << 20:
                break
    return False


def read_archive(data: bytes) -> tuple[str, dict[str, bytes]]:
    """Return the directory in a chart's archive and the files in it. A damaged or too large archive has none."""
    folder = ""
    members = {}
    size = 0
    try:
        with tarfile.open(fileobj=io.BytesIO(data), mode="r:gz") as archive:
            for member in archive:
                size += member.size
                if size > MAX_UNPACKED_MIB << 20:
                    return "", {}
                if member.isfile() and (file := archive.extractfile(member)):
                    folder, _, name = member.name.partition("/")
                    members[name] = file.read()
    except tarfile.TarError, EOFError, OSError, zlib.error:
        return "", {}
    return folder, members
