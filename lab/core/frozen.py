"""A decorator for read-only dataclasses that are quick to define.

``dataclass(frozen=True)`` compiles six methods for every class at every start, which is a fifth of the time of
`lab summary`. This one compiles only ``__init__``, and all classes share the other methods. mypy rejects an assignment
to a field; Python itself does not.

>>> @frozen(kw_only=True)
... class Limit:
...     resource: str
...     mib: int = 0
>>> limit = Limit(resource="memory")
>>> dataclasses.replace(limit, mib=64)
Limit(resource='memory', mib=64)
>>> limit in {Limit(resource="memory", mib=0)}
True
"""

from __future__ import annotations

import dataclasses
import functools
import operator
from collections.abc import Callable
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(dataclasses.field,))
def frozen(*, kw_only: bool = False) -> Callable[[type[T]], type[T]]:
    """Return a decorator that makes a dataclass with slots, which is compared and hashed by its fields."""

    def decorate(cls: type[T]) -> type[T]:
        for name, method in {"__eq__": _is_equal, "__hash__": _hash, "__repr__": _format}.items():
            if name not in vars(cls):
                setattr(cls, name, method)
        return dataclasses.dataclass(cls, slots=True, kw_only=kw_only, eq=False, repr=False)

    return decorate


@functools.cache
def _build_getter(cls: Any) -> Callable[[Any], Any]:
    """Return a function that gives the values by which an object of a class is compared."""
    names = [field.name for field in dataclasses.fields(cls) if field.compare]
    return operator.attrgetter(*names)


def _is_equal(item: Any, other: Any) -> Any:
    if other.__class__ is not item.__class__:
        return NotImplemented
    get_values = _build_getter(item.__class__)
    return get_values(item) == get_values(other)


def _hash(item: Any) -> int:
    get_values = _build_getter(item.__class__)
    return hash(get_values(item))


def _format(item: Any) -> str:
    shown = [f"{field.name}={getattr(item, field.name)!r}" for field in dataclasses.fields(item) if field.repr]
    return f"{type(item).__qualname__}({', '.join(shown)})"
