"""Find the values that switch on a part of a template.

For example, ``if and .Values.worker.enabled (eq .Values.mode "queue")`` needs ``worker.enabled=true`` and
``mode=queue``. A value that is already set like that is left out. The search ends at an unknown condition.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Any

from lab.manifest.templates.actions import ELSE, Expression, get_keyword, parse_expression
from lab.manifest.templates.chart import Dependency
from lab.manifest.workloads import Object

_VALUE = re.compile(r"\$?\.Values((?:\.\w+)+)")
_VARIABLES = re.compile(r"^\$\w*(?:\s*,\s*\$\w*)?\s*:=")


class Switches:
    """The values of a chart as the subchart at the end of ``path`` sees them. Later layers take precedence."""

    def __init__(self, read_layers: Callable[[], Sequence[Object]], path: Sequence[Dependency]) -> None:
        self._read_layers = read_layers
        self._path = path
        self._names = tuple(dependency.name for dependency in path)

    @cached_property
    def _layers(self) -> list[tuple[tuple[str, ...], Object]]:
        """Most templates need no values, and a large file of them takes long to parse."""
        layers: list[tuple[tuple[str, ...], Object]] = [((), layer) for layer in reversed(self._read_layers())]
        for depth, dependency in enumerate(self._path, 1):
            layers.append((self._names[:depth], dependency.chart.values))
        return layers

    def find(self, scopes: Sequence[str]) -> list[str]:
        """Return the settings that some conditions and those of the subcharts need, as far as they are known."""
        settings: list[str] = []
        for depth, dependency in enumerate(self._path):
            paths = [(*self._names[:depth], *condition.split(".")) for condition in dependency.conditions]
            # Helm uses the first condition that exists.
            existing = [path for path in paths if isinstance(self._look_up(path), bool)]
            if existing:
                settings += self._require_truth(existing[0], is_wanted=True)
        for scope in scopes:
            needed = self._require_scope(scope)
            if needed is None:
                break
            settings += needed
        return list(dict.fromkeys(settings))

    def evaluate(self, scopes: Sequence[str]) -> bool | None:
        """Return whether the values meet some conditions, or None if that is unknown."""
        needs = [self._require_scope(scope) for scope in scopes]
        if any(needs):
            return False
        return None if None in needs else True

    def _require_scope(self, scope: str) -> list[str] | None:
        condition = scope.removeprefix(ELSE)
        text = condition.removeprefix(get_keyword(condition)).strip()
        return self._require(parse_expression(_VARIABLES.sub("", text)), is_wanted=not scope.startswith(ELSE))

    def _require(self, expression: Expression, *, is_wanted: bool) -> list[str] | None:
        """Return the settings that make an expression true, or false; None if they are unknown."""
        match expression:
            case str() if path := self._read_path(expression):
                return self._require_truth(path, is_wanted=is_wanted)
            case [only]:
                return self._require(only, is_wanted=is_wanted)
            case ["not" | "empty", operand]:
                return self._require(operand, is_wanted=not is_wanted)
            case ["and" | "or" as operator, *operands] if operands:
                options = [self._require(operand, is_wanted=is_wanted) for operand in operands]
                return _combine(options, needs_all=(operator == "and") == is_wanted)
            case ["eq", str(name), str(literal)] if is_wanted and (path := self._read_path(name)):
                return self._require_equal(path, literal)
        return None

    def _require_truth(self, path: tuple[str, ...], *, is_wanted: bool) -> list[str]:
        value = self._look_up(path)
        if bool(value) == is_wanted:
            return []
        name = ".".join(path)
        if isinstance(value, bool):
            return [f"{name}={str(is_wanted).lower()}"]
        return [name if is_wanted else f"{name}=null"]

    def _require_equal(self, path: tuple[str, ...], literal: str) -> list[str] | None:
        if literal in ("true", "false"):
            return self._require_truth(path, is_wanted=literal == "true")
        if not literal.startswith('"'):
            return None
        wanted = literal.strip('"')
        return [] if self._look_up(path) == wanted else [f"{'.'.join(path)}={wanted}"]

    def _read_path(self, token: str) -> tuple[str, ...] | None:
        match = _VALUE.fullmatch(token)
        if match is None:
            return None
        _, *keys = match[1].split(".")
        return tuple(keys) if keys[0] == "global" else (*self._names, *keys)

    def _look_up(self, path: tuple[str, ...]) -> object:
        for prefix, layer in self._layers:
            if path[: len(prefix)] != prefix:
                continue
            node: Any = layer
            for key in path[len(prefix) :]:
                node = node.get(key) if isinstance(node, dict) else None
            if node is not None:
                return node
        return None


def _combine(options: Sequence[list[str] | None], *, needs_all: bool) -> list[str] | None:
    known = [option for option in options if option is not None]
    if not needs_all:
        return min(known, key=len, default=None)
    if len(known) < len(options):
        return None
    return [setting for option in known for setting in option]
