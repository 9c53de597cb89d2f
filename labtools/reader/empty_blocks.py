"""Tell whether a values file may give the pods of a chart an empty ``resources``, without rendering it."""

from collections.abc import Iterator

from lab.core.texts import read_if_possible
from lab.manifest.read import KeyPath
from lab.manifest.workloads import Object
from labtools.helm.chart import Chart, parse_mapping
from labtools.reader.values import list_chart_keys


def is_empty_block(value: object) -> bool:
    return isinstance(value, dict) and not any(value.values())


def may_add_block(path: str, chart: Chart) -> bool:
    """Return whether a file has an empty ``resources`` below a key of a chart, which Helm passes on as it is.

    Helm merges mappings, so the file changes nothing where the defaults have a ``resources`` mapping.
    """
    values = parse_mapping(read_if_possible(path))
    keys = list_chart_keys(chart).intersection(values)
    blocks = (block for key in keys for block in _find_blocks(values[key], (key,)))
    return any(not _has_default_mapping(chart, block) for block in blocks)


def _find_blocks(value: object, path: KeyPath) -> Iterator[KeyPath]:
    """Yield the path of each empty ``resources``. One next to an ``image`` is that of a container."""
    if isinstance(value, dict):
        if is_empty_block(value.get("resources")) and "image" not in value:
            yield (*path, "resources")
        for key, child in value.items():
            yield from _find_blocks(child, (*path, key))
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _find_blocks(child, (*path, index))


def _has_default_mapping(chart: Chart, path: KeyPath) -> bool:
    """Return whether the defaults of a chart, or those of a subchart, have a mapping at a path."""
    for part, dependencies in chart.walk():
        names = tuple(dependency.name for dependency in dependencies)
        if path[: len(names)] == names and _has_mapping(part.values, path[len(names) :]):
            return True
    return False


def _has_mapping(values: Object, path: KeyPath) -> bool:
    value: object = values
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return isinstance(value, dict)
