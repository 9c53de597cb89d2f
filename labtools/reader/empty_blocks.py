"""Tell whether a values file may give the pods of a chart an empty ``resources``, without rendering it."""

from collections.abc import Iterator

from lab.core.texts import read_if_possible
from lab.manifest.read import KeyPath
from lab.manifest.workloads import Object
from labtools.helm.chart import Chart, parse_mapping
from labtools.reader.values import list_chart_keys


def is_empty_block(value: object) -> bool:
    return isinstance(value, dict) and not _has_value(value)


def may_add_block(path: str, chart: Chart) -> bool:
    """Return whether a file has an empty ``resources`` below a key of a chart, which Helm passes on as it is.

    Helm merges mappings, so the file changes nothing where the defaults have a ``resources`` mapping.
    The exception is a file that deletes all values of that mapping, as ``limits: {cpu: null}`` may.
    """
    return any(not _keeps_default(chart, keys, block) for keys, block in list_blocks(path, chart))


def list_blocks(path: str, chart: Chart) -> list[tuple[KeyPath, Object]]:
    """Return each empty ``resources`` that a file has below a key of a chart, with its path."""
    values = parse_mapping(read_if_possible(path))
    keys = list_chart_keys(chart).intersection(values)
    return [found for key in keys for found in _find_blocks(values[key], (key,))]


def _find_blocks(value: object, path: KeyPath) -> Iterator[tuple[KeyPath, Object]]:
    """Yield each empty ``resources`` with its path. One next to an ``image`` is that of a container."""
    if isinstance(value, dict):
        if is_empty_block(value.get("resources")) and "image" not in value:
            yield (*path, "resources"), value["resources"]
        for key, child in value.items():
            yield from _find_blocks(child, (*path, key))
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _find_blocks(child, (*path, index))


def _keeps_default(chart: Chart, path: KeyPath, block: Object) -> bool:
    """Return whether the defaults of a chart, or of a subchart, have a mapping at a path that a block leaves."""
    for part, dependencies in chart.walk():
        names = tuple(dependency.name for dependency in dependencies)
        default = _follow(part.values, path[len(names) :]) if path[: len(names)] == names else None
        if isinstance(default, dict) and not (_has_value(default) and _deletes(block, default)):
            return True
    return False


def _has_value(value: object) -> bool:
    return any(map(_has_value, value.values())) if isinstance(value, dict) else value not in (None, "", [])


def _deletes(override: object, default: object) -> bool:
    """Return whether an override deletes a default with ``null``, as a whole or key by key."""
    if isinstance(override, dict) and isinstance(default, dict):
        return all(_deletes(override.get(key, {}), value) for key, value in default.items())
    return override is None


def _follow(values: Object, path: KeyPath) -> object:
    value: object = values
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
