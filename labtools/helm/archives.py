"""Find the archives in ``charts`` that are not what their chart asks for. ``helm template`` uses them silently."""

import os
import re
from collections.abc import Iterable

from lab.core.formatting import group_pairs
from lab.manifest.workloads import Object, list_mappings
from labtools.external import programs
from labtools.helm.chart import Chart, is_remote, parse_mapping

LOCKS = ("Chart.lock", "requirements.lock")
EXACT_VERSION = re.compile(r"v?\d+\.\d+\.\d+(?:[-+][\w.+-]+)?")


def list_outdated_files(charts: Iterable[Chart]) -> list[str]:
    """Return the outdated archives with which some charts are rendered. If helm fails, the rendering reports that."""
    parts = {part.location: part for chart in charts for part, _ in chart.walk()}
    files = []
    for part in parts.values():
        names, _ = _find_outdated(part)
        files += [
            entry.location.name for entry in part.list_archives() if entry.name in names or _is_edited(entry, part)
        ]
    return files


def drop_outdated(chart: Chart) -> None:
    """Leave out the outdated archives, and those whose source is on disk. Raise ToolFailure if helm cannot tell."""
    names, result = _find_outdated(chart)
    if result.fault:
        raise programs.ToolFailure(result)
    names.update(archive.name for archive in chart.list_archives() if chart.open_sources(archive.name))
    for name in sorted(names):
        chart.drop_archives(name)


def _find_outdated(chart: Chart) -> tuple[set[str], programs.ToolResult]:
    """Return the remote dependencies with a wrong version, and helm's answer. Equal versions need no question."""
    outdated = set()
    doubtful = set()
    for name, archives in group_pairs((archive.name, archive) for archive in chart.list_archives()).items():
        present = {archive.version.removeprefix("v") for archive in archives}
        wanted = _list_versions(filter(is_remote, chart.declared), name)
        if not wanted or present == wanted:
            continue
        # `helm dependency list` does not read the lock, and judges no version if a name has several archives.
        is_ambiguous = len(present) > 1 and _contradicts(wanted, present)
        if is_ambiguous or len(present) > len(wanted) or _contradicts(_list_locked(chart, name), present):
            outdated.add(name)
        else:
            doubtful.add(name)
    if not doubtful:
        return outdated, programs.ToolResult()
    [result] = programs.run_all([["helm", "dependency", "list", os.path.abspath(chart.location.file)]])
    wrong = re.findall(r"^(\S+)\s.*\twrong version\s*$", result.output, re.MULTILINE)
    return outdated | doubtful.intersection(wrong), result


def _list_versions(entries: Iterable[Object], name: str) -> set[str]:
    return {str(entry.get("version")).removeprefix("v") for entry in entries if entry.get("name") == name}


def _list_locked(chart: Chart, name: str) -> set[str]:
    locks = [parse_mapping(chart.read(file) or "") for file in LOCKS]
    return _list_versions((entry for lock in locks for entry in list_mappings(lock, "dependencies")), name)


def _contradicts(wanted: set[str], present: set[str]) -> bool:
    return any(map(EXACT_VERSION.fullmatch, wanted - present))


def _is_edited(archive: Chart, parent: Chart) -> bool:
    """Return whether the directory of a ``file://`` dependency differs from its archive."""
    contents = [(source.version, source.values, source.templates) for source in parent.open_sources(archive.name)]
    return bool(contents) and (archive.version, archive.values, archive.templates) not in contents
