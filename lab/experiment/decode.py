"""Decode TOML data into records, with errors that name the key and the allowed values."""

from collections.abc import Iterator
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

import msgspec

from lab.core.model import UsageError

_TYPE_NAMES = {str: "a string", int: "an integer", float: "a number", bool: "a boolean"}


class TomlTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A TOML table. Unknown keys are rejected, so that a typo never selects a default."""


def decode[T](value: object, schema: type[T], key: str = "") -> T:
    """Convert the value at ``key``; raise UsageError for its innermost invalid part."""
    try:
        return msgspec.convert(value, schema)
    except msgspec.ValidationError as error:
        # msgspec reports neither the keys of a dict nor the allowed values.
        for alternative in _split_union(schema):
            for child in _iter_children(value, alternative, key):
                decode(*child)
        # A cause is an error raised by __post_init__.
        reason = error.__cause__ or f"expected {_describe(schema)}, got {value!r}"
        raise UsageError(f"{key}: {reason}".removeprefix(": ")) from None


def _split_union(schema: Any) -> list[Any]:
    alternatives = get_args(schema) if get_origin(schema) in (Union, UnionType) else [schema]
    return [alternative for alternative in alternatives if alternative is not NoneType]


def _iter_children(value: object, schema: Any, key: str) -> Iterator[tuple[object, Any, str]]:
    """Yield the value, schema and key of every entry. Lists are numbered from 1, like steps."""
    origin = get_origin(schema)
    prefix = f"{key}." if key else ""
    if isinstance(value, list) and origin is list:
        [item_schema] = get_args(schema)
        for number, item in enumerate(value, start=1):
            yield item, item_schema, f"{key}[{number}]"
    elif isinstance(value, dict) and origin is dict:
        name_schema, item_schema = get_args(schema)
        for name, item in value.items():
            yield name, name_schema, key
            yield item, item_schema, prefix + name
    elif isinstance(value, dict) and isinstance(schema, type) and issubclass(schema, TomlTable):
        fields = {field.name: field for field in msgspec.structs.fields(schema)}
        for name, item in value.items():
            if name not in fields:
                raise UsageError(f"{prefix}{name}: unknown key; allowed keys: {', '.join(fields)}")
            yield item, fields[name].type, prefix + name
        for name, field in fields.items():
            if field.required and name not in value:
                raise UsageError(f"{prefix}{name}: required key is missing")


def _describe(schema: Any) -> str:
    origin = get_origin(schema)
    args = get_args(schema)
    if origin in (Union, UnionType):
        return " or ".join(map(_describe, _split_union(schema)))
    if origin is Literal:
        return " or ".join(map(repr, args))
    if origin is Annotated:
        return str(args[1].description)
    if origin is list:
        return "a list of strings" if args[0] is str else "a list of tables, written with [[double brackets]]"
    return _TYPE_NAMES.get(schema, "a table")
