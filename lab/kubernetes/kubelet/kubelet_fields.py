"""Finds the fields of a kubelet configuration that the kubelet does not know, and would silently ignore."""

import difflib
import re
import tomllib
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

_ADDED = tomllib.loads((Path(__file__).parent / "kubelet_fields.toml").read_text())
LAST_LISTED_MINOR = max(map(int, _ADDED))
"""The newest minor version whose fields are listed."""
LENIENT_DECODING = "Using lenient decoding as strict decoding failed"
"""The kubelet logs this for its configuration file (pkg/kubelet/kubeletconfig/util/codec), but not for a drop-in."""


def list_fields(minor: int) -> set[str]:
    """Return the listed fields of a minor version. A nested field has a path, such as ``logging.format``."""
    fields: set[str] = set()
    for since, added in _ADDED.items():
        if int(since) <= minor or not fields:
            fields.update(added)
    return fields


def find_logged_fields(lines: Sequence[str]) -> list[str]:
    """Return the unknown fields that a kubelet named in the log of one start."""
    fields = []
    for line in lines:
        if LENIENT_DECODING in line:
            fields += re.findall(r'unknown field \\?"(.*?)\\?"', line)
    return fields


def find_unlisted_fields(settings: Mapping[str, Any], minor: int, reported: Mapping[str, Any] = {}) -> list[str]:
    """Return the fields that are neither listed for a version nor in the configuration that its kubelet reported."""
    listed = list_fields(minor)
    structures = {path.rpartition(".")[0] for path in listed}
    known = listed | set(_list_paths(reported, structures))
    unknown = []
    for path in _list_paths(settings, structures):
        if path not in known and path not in unknown:
            unknown.append(path)
    return unknown


def _list_paths(value: Any, structures: Collection[str], parent: str = "") -> Iterator[str]:
    """Yield the path of every field, also in the items of lists. The keys of a map are not fields."""
    if isinstance(value, list):
        for item in value:
            yield from _list_paths(item, structures, parent)
    elif isinstance(value, Mapping) and parent in structures:
        for name, nested in value.items():
            path = f"{parent}.{name}".removeprefix(".")
            yield path
            yield from _list_paths(nested, structures, path)


def explain_unknown_fields(fields: Sequence[str], version: str, minor: int) -> str:
    """Return an error message that names the fields, each with the closest known one."""
    by_lower_case = {path.lower(): path for path in list_fields(minor)}
    descriptions = []
    for field in fields:
        path = re.sub(r"\[\d+\]", "", field)
        matches = difflib.get_close_matches(path.lower(), by_lower_case, n=1, cutoff=0.8)
        closest = by_lower_case[matches[0]] if matches else path
        if closest != path:
            descriptions.append(f"{field} (did you mean {closest}?)")
        else:
            descriptions.append(field)
    return (
        f"the kubelet of {version} has no configuration field {', '.join(descriptions)}; "
        "correct [kubelet] or the step in cases.toml"
    )
