"""The mappings and lists of a stage's view as an expression sees them. They record what it reads."""

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from lab.claims import operands
from lab.claims.api_objects import ApiObject
from lab.claims.hidden import HiddenList, HiddenText, Undecided
from lab.claims.operands import OperandError
from lab.core.blame import Blame
from lab.core.formatting import count
from lab.core.model import Extended, Missing
from lab.core.partial_text import (
    UNKNOWN_KEYS,
    CompleteRecord,
    PartialList,
    PartialText,
    TextReader,
    UnknownPart,
    UnknownValue,
)
from lab.core.reads import Keys, Read
from lab.core.samples import SampleList
from lab.parsers.cgroup_files import KeyedText

_PRINTED = ("values", "log", "previous_log")
"""The records of what a program has printed as ``NAME=value``."""
_NUMERIC_START = re.compile(r"[+-]?\.?\d|$")
"""It also matches the empty value of a command that has failed."""


class Unexplained(Missing):
    """A value is missing, and its own record does not say why."""


@dataclass(frozen=True, slots=True)
class Trace:
    shown: dict[str, Any] = field(default_factory=dict)
    """The values for a verdict's reason, by names such as ``pods.web.phase``."""
    places: list[tuple[Keys, str | None]] = field(default_factory=list)
    """The keys of each value, even a missing one, with the text that the expression has looked for in it."""

    wholes: list[Keys] = field(default_factory=list)
    """The keys of each record or list that the expression has used as a whole."""

    def list_reads(self) -> list[Read]:
        """Return each value once, in order."""
        return list(dict.fromkeys(Read.locate(keys, item) for keys, item in dict.fromkeys(self.places)))


class ViewRecord:
    """A mapping or list in the view, with its path. Accessing a missing value raises Missing."""

    __slots__ = ("_keys", "_path", "_raw", "_trace", "is_mapping")

    def __init__(self, keys: Keys, raw: Any, trace: Trace, path: str = "") -> None:
        self._keys = keys
        self._path = path
        self._raw = raw
        self._trace = trace
        self.is_mapping = isinstance(raw, Mapping)

    def __repr__(self) -> str:
        return self._path

    def _record(self, *keys: Any, item: str | None = None) -> None:
        self._trace.places.append(((*self._keys, *keys), item))

    def _format_path(self, key: Any) -> str:
        if isinstance(key, str) and key.isidentifier():
            return f"{self._path}.{key}" if self._path else key
        return f"{self._path}[{key!r}]"

    def _get_child(self, key: Any) -> Any:
        label = self._format_path(key)
        value = self._raw[key]
        if value is None or (isinstance(value, float) and not math.isfinite(value)):
            # A failed measurement records its cause under "problem".
            problem = self._raw.get("problem") if self.is_mapping else ""
            if problem:
                raise Missing(f"{label} was not measured: {problem}")
            raise Unexplained(f"{label} was not measured")
        if isinstance(value, UnknownPart):
            raise UnknownValue(value.explain(self._path if key == UNKNOWN_KEYS else label), value.blame)
        if type(value) is str:
            value = TextReader().read(value)
        if isinstance(value, PartialText):
            return HiddenText.from_text(label, value)
        if isinstance(value, PartialList):
            return HiddenList(label, value)
        if isinstance(value, KeyedText):
            return FileText(value, ViewRecord((*self._keys, key), value.by_key, self._trace, label))
        if isinstance(value, ApiObject):
            return _ApiRecord((*self._keys, key), value, self._trace, label)
        if isinstance(value, SampleList):
            return _SampleRecord((*self._keys, key), value, self._trace, label)
        if isinstance(value, (Mapping, list, tuple)):
            return ViewRecord((*self._keys, key), value, self._trace, label)
        if not isinstance(value, (bool, int, float, str, Undecided)):
            raise ValueError(f"{label} has the type {type(value).__name__}, which a claim cannot read")
        if key == "Ready" and value == "Unknown":
            return operands.UnknownReadiness(value)
        if isinstance(value, str) and _NUMERIC_START.match(value) and Read.locate((*self._keys, key)).name in _PRINTED:
            return operands.PrintedFigure(value)
        # The strings in lists are names.
        is_text = isinstance(value, str) and (not self.is_mapping or str(key).startswith("cpuset"))
        return operands.Text(value) if is_text else value

    def hide_whole(self) -> None:
        """Leave the whole of this record out of a verdict's reason, because the expression goes on to a part of it."""
        self._trace.shown.pop(self._path, None)

    def has_extra(self, key: Any) -> bool:
        """Return whether a key can be read although it is not listed."""
        return isinstance(self._raw, Extended) and key in self._raw.extras

    def has_key(self, key: Any) -> bool:
        """A key that is absent from a mapping was not measured, so this raises Missing instead of returning False."""
        self._record(key)
        return not self.has_extra(key) and self[key] is not None

    def _get_children(self) -> dict[Any, Any]:
        keys = self._raw if self.is_mapping else range(len(self._raw))
        return {key: self._get_child(key) for key in keys}

    def _is_listed(self, key: Any) -> bool:
        if self.is_mapping:
            return key in self._raw
        return bool(-len(self._raw) <= key < len(self._raw))

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, slice):
            return list(self)[key]
        try:
            child = self._look_up(key)
        except Missing:
            self._record(key)
            raise
        if not isinstance(child, ViewRecord):
            self._record(key)
            self._trace.shown[self._format_path(key)] = child
        return child

    def _look_up(self, key: Any) -> Any:
        if not (self._is_listed(key) or self.has_extra(key)):
            label = self._format_path(key)
            if self.is_mapping and UNKNOWN_KEYS in self._raw:
                unknown = self._raw[UNKNOWN_KEYS]
                source = "output" if self._keys[-1] == "values" else "log"
                raise UnknownValue(unknown.explain(f"{label} was not found, and the {source}"), unknown.blame)
            if isinstance(self._raw, CompleteRecord):
                keys = f"its keys are {', '.join(self._raw)}" if self._raw else "it has no keys"
                raise UnknownValue(f"{self._path} has no {key}; {keys}", Blame.PODS)
            if self.is_mapping and not self._raw:
                # A pod that never ran has no containers, and the stage knows why.
                raise Unexplained(f"{label} was not measured")
            raise Missing(f"{label} was not measured: the record has no such value")
        return self._get_child(key)

    def __iter__(self) -> Iterator[Any]:
        self._record()
        keys = self._get_children()
        if self.is_mapping:
            return iter([operands.Text(key) if isinstance(key, str) else key for key in keys])
        return iter([self[key] for key in keys])

    def __len__(self) -> int:
        self._record()
        count = len(self._get_children())
        self._trace.shown[f"len({self._path})"] = count
        return count

    def unwrap(self) -> Any:
        """Return the plain value. Raise Missing if any nested value is missing."""
        self._record()
        self._trace.wholes.append(self._keys)
        for key in self._raw if self.is_mapping else ():
            self._record(key)
        return self._to_plain()

    def search(self, item: str) -> Any:
        """Return the plain list, of which the expression asks only whether it has one text."""
        self._record(item=str(item))
        return self._to_plain()

    def _to_plain(self) -> Any:
        children = {key: unwrap(child) for key, child in self._get_children().items()}
        value = children if self.is_mapping else list(children.values())
        self._trace.shown[self._path] = value
        return value


class FileText(str):
    """A cgroup file such as ``io.stat``. It compares as its whole text, and is otherwise a mapping of its keys."""

    record: ViewRecord

    def __new__(cls, text: str, record: ViewRecord) -> Self:
        """Return the text of a file whose values ``record`` has."""
        file = super().__new__(cls, text)
        file.record = record
        return file

    def __getitem__(self, key: Any) -> Any:
        if not isinstance(key, str):
            return super().__getitem__(key)
        self.record.hide_whole()
        return self.record[key]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.record)

    def __len__(self) -> int:
        return len(self.record)


class _ApiRecord(ViewRecord):
    """An :class:`ApiObject` in the view, whose keys can be known to be absent."""

    __slots__ = ()

    def has_key(self, key: Any) -> bool:
        """Raise Missing for a key that may be mistyped."""
        if key in self._raw:
            return super().has_key(key)
        self._require_possible(key)
        self._record(key)
        self._trace.shown[self._format_path(key)] = "absent"
        return False

    def _require_possible(self, key: Any) -> None:
        if key not in self._raw.possible_keys:
            available = ", ".join(sorted({*self._raw, *self._raw.possible_keys}))
            raise Missing(f"{self._path} has no {key}, and the lab knows no such key; available: {available}")

    def __getitem__(self, key: Any) -> Any:
        if key not in self._raw:
            self._record(key)
            self._require_possible(key)
            raise Missing(f"{self._format_path(key)} is absent; to test for that, write {key!r} not in {self._path}")
        return super().__getitem__(key)

    def __iter__(self) -> Iterator[Any]:
        # In a list of its keys, a mistyped one would be absent.
        raise OperandError(f"cannot list the keys of {self._path}; write 'KEY' in {self._path}")


class _SampleRecord(ViewRecord):
    """A :class:`SampleList` in the view. A verdict quotes the range of what it has read, and not each sample."""

    __slots__ = ()

    def __getitem__(self, key: Any) -> Any:
        if not isinstance(key, slice):
            return super().__getitem__(key)
        bounds = (key.start, key.stop) if key.step is None else (key.start, key.stop, key.step)
        path = f"{self._path}[{':'.join('' if bound is None else str(bound) for bound in bounds)}]"
        if not (part := self._raw[key]):
            self._record()
            raise Missing(f"{path} is empty, because the step has only {count(len(self._raw), 'sample')}")
        return _SampleRecord((*self._keys, key), SampleList(part, self._raw.caveat), self._trace, path)

    def __iter__(self) -> Iterator[Any]:
        values: list[Any] = self.unwrap()
        return iter(values)

    def __len__(self) -> int:
        return len(self.unwrap())

    def _to_plain(self) -> Any:
        values = list(self._get_children().values())
        self._trace.shown[self._path] = self._raw
        return values


def unwrap(value: Any) -> Any:
    """Return a value without records. Raise Missing if a part of it is missing."""
    if isinstance(value, ViewRecord):
        return value.unwrap()
    if isinstance(value, (list, tuple)):
        return [unwrap(item) for item in value]
    return value
