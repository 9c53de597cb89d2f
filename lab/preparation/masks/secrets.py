"""Find the values that an experiment writes to Secrets, and describe its objects and steps without them."""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from lab.core.masks import format_mask
from lab.core.model import JSON, UsageError
from lab.core.texts import decode_base64
from lab.experiment.schema import Patch
from lab.manifest.workloads import drop_nulls, get_mapping

SECRET_FIELDS = ("data", "stringData")
_SECRET = re.compile(r"secrets?(?:\.[\w.]*)?/(.+)", re.IGNORECASE)
"""The ways in which kubectl lets one name a Secret."""
_Convert = Callable[[str, str, Any], Any]
"""Returns what replaces a value, given its field and key."""


def validate_values(objects: Iterable[JSON]) -> None:
    """Raise UsageError, without quoting it, for a value that the API server would reject."""
    for name, field, key, value in _list_entries(objects):
        subject = f"Secret {name}: {field}.{key}"
        if not isinstance(value, str):
            raise UsageError(f"{subject} is not a string: put it in quotes")
        if field == "data" and decode_base64(value) is None:
            raise UsageError(f"{subject} is not base64: encode it, or use stringData")


def list_values(objects: Iterable[JSON]) -> Iterator[tuple[str, bytes]]:
    """Yield ``SECRET/KEY`` and the value for every entry. A malformed one counts as written: errors quote it."""
    for name, field, key, value in _list_entries(objects):
        text = str(value)
        decoded = decode_base64(text) if field == "data" else None
        yield f"{name}/{key}", decoded or text.encode(errors="replace")


def _list_entries(objects: Iterable[JSON]) -> Iterator[tuple[str, str, str, Any]]:
    secrets = [drop_nulls(obj) for obj in objects if obj.get("kind") == "Secret"]
    for secret in secrets:
        name = str(get_mapping(secret, "metadata").get("name"))
        for field in SECRET_FIELDS:
            for key, value in get_mapping(secret, field).items():
                yield name, field, key, value


def find_patched_secret(patch: Patch) -> str | None:
    match = _SECRET.fullmatch(patch.object or "")
    return match[1] if match else None


def list_written_secrets(patch: Patch) -> list[JSON]:
    """Return a Secret for every value that a patch sends to one."""
    name = find_patched_secret(patch)
    secrets: list[JSON] = []

    def collect(field: str, key: str, value: Any) -> None:
        secrets.append({"kind": "Secret", "metadata": {"name": name}, field: {key: value}})

    if name:
        _convert_body(patch.read_body(), collect)
    return secrets


def strip_step(table: JSON) -> JSON:
    """Return a step as it was written, but with masks for the values that it sends to a Secret."""
    if "patch" not in table:
        return table
    patch = Patch(**table["patch"])
    if not list_written_secrets(patch):
        return table
    name = find_patched_secret(patch)
    body = _convert_body(patch.read_body(), lambda field, key, value: format_mask([f"{name}/{key}"]))
    return {**table, "patch": {**table["patch"], "body": body}}


def _convert_body(body: Any, convert: _Convert) -> Any:
    if isinstance(body, list):
        return [_convert_operation(operation, convert) for operation in body]
    return _convert_part(body, [], convert)


def _convert_operation(operation: Any, convert: _Convert) -> Any:
    """Convert the value of an operation of a JSON patch."""
    if not isinstance(operation, dict) or "value" not in operation:
        return operation
    path = [part for part in str(operation.get("path", "")).split("/") if part]
    return {**operation, "value": _convert_part(operation["value"], path, convert)}


def _convert_part(part: Any, path: list[str], convert: _Convert) -> Any:
    """Convert the values in the part of a Secret at ``path``. Null removes a key, and ``$patch`` is a directive."""
    is_elsewhere = bool(path) and path[0] not in SECRET_FIELDS
    if is_elsewhere or part is None or "$patch" in path:
        return part
    if isinstance(part, dict) and len(path) < 2:
        return {key: _convert_part(value, [*path, str(key)], convert) for key, value in part.items()}
    return convert(path[0], path[-1], part) if path else part
