"""Suggest values to render a chart with. A suggestion may be wrong: only helm's output shows what it does."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from lab.manifest.workloads import Object, get_mapping
from labtools.helm.actions import ELSE
from labtools.helm.chart import Chart, Dependency

Settings = tuple[str, ...]
"""Arguments of helm's ``--set``, such as ``worker.enabled=true``."""
_Path = tuple[str, ...]

_KEY = re.compile(r"[\w./-]+")
_VALUE = re.compile(r"(\b(?:not|empty)[ (]+)?[$\w]*\.Values\.([\w.]+)")
_COMPARISON = re.compile(r'\beq (?=[^"]*"([A-Za-z][\w.-]*)")(?:"[^"]*" )?[^"]*?\.Values\.([\w.]+)')
_ABSENT = sentinel("_ABSENT")


class Switches:
    """The default values of a chart and of its subcharts."""

    def __init__(self, chart: Chart) -> None:
        self._values = _collect_values(chart)

    def list_all(self) -> Settings:
        """Return a setting for each value that is false."""
        return tuple(_format(path, "true") for path in _find_false(self._values, ()))

    def suggest(self, dependencies: Sequence[Dependency], controls: Iterable[str], printed: str = "") -> Settings:
        """Return settings for the values that some conditions name, and that empty those in the text ``printed``."""
        wanted: dict[_Path, str] = {}
        prefix: _Path = ()
        for dependency in dependencies:
            paths = [_resolve(prefix, condition) for condition in dependency.conditions]
            wanted |= {path: "true" for path in paths if self._look_up(path) is False}
            prefix = (*prefix, dependency.name)
        for control in controls:
            wanted |= self._suggest_for_condition(prefix, control)
        for _, name in _VALUE.findall(printed):
            path = _resolve(prefix, name)
            if isinstance(value := self._look_up(path), dict):
                # Helm merges an empty mapping with the default one. Only null removes a key.
                wanted |= {(*path, str(key)): "null" for key in value}
        parents = {path[:length] for path in wanted for length in range(len(path))}
        return tuple(_format(path, value) for path, value in wanted.items() if path not in parents)

    def _suggest_for_condition(self, prefix: _Path, control: str) -> dict[_Path, str]:
        wanted = {}
        is_else = control.startswith(ELSE)
        for negation, name in _VALUE.findall(control):
            path = _resolve(prefix, name)
            value = self._look_up(path)
            if bool(negation) != is_else:
                if value is True:
                    wanted[path] = "false"
            elif value is False or (value is _ABSENT and control.startswith("if")):
                wanted[path] = "true"
        for literal, name in _COMPARISON.findall(control):
            path = _resolve(prefix, name)
            if not is_else and self._look_up(path) != literal:
                wanted[path] = literal
        return wanted

    def _look_up(self, path: _Path) -> object:
        node: Any = self._values
        for key in path:
            node = node.get(key, _ABSENT) if isinstance(node, dict) else _ABSENT
        return node


def _collect_values(chart: Chart) -> Object:
    return _merge({entry.name: _collect_values(entry.chart) for entry in chart.dependencies}, chart.values)


def _merge(base: Object, overrides: Object) -> Object:
    merged = dict(base)
    for key, value in overrides.items():
        merged[key] = _merge(get_mapping(base, key), value) if isinstance(value, dict) else value
    return merged


def _find_false(values: Object, path: _Path) -> Iterator[_Path]:
    for key, value in values.items():
        if not isinstance(key, str) or not _KEY.fullmatch(key):
            continue
        if value is False:
            yield (*path, key)
        elif isinstance(value, dict):
            yield from _find_false(value, (*path, key))


def _resolve(prefix: _Path, name: str) -> _Path:
    keys = tuple(name.split("."))
    return keys if keys[0] == "global" else (*prefix, *keys)


def _format(path: _Path, value: str) -> str:
    name = ".".join(key.replace(".", r"\.") for key in path)
    return f"{name}={value}"
