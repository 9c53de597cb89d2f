"""Find the fields of a pod that the API server accepted but did not store, as it does if their feature gate is off."""

from typing import Any

_FALSE_MATTERS = ("spec.hostUsers",)
"""Fields that ask for their feature with the value false."""


def list_dropped(sent: Any, stored: Any, path: str = "spec") -> list[str]:
    """Return the paths of what was sent and is not stored, such as ``spec.volumes[tools]``.

    Empty, false and zero values do not count, because the API server leaves most of them out of its responses.
    """
    if not _has_content(sent) and path not in _FALSE_MATTERS:
        return []
    if stored is None:
        return [path]
    dropped = []
    if isinstance(sent, dict) and isinstance(stored, dict):
        for key, value in sent.items():
            dropped += list_dropped(value, stored.get(key), f"{path}.{key}")
    elif isinstance(sent, list) and isinstance(stored, list):
        for index, item in enumerate(sent):
            dropped += _list_dropped_from_item(item, stored, f"{path}[{_get_name(item) or index}]")
    return dropped


def _list_dropped_from_item(item: Any, stored: list[Any], path: str) -> list[str]:
    """Admission adds items and names can repeat, so compare with the most similar item of the same name."""
    namesakes = [other for other in stored if _get_name(other) == _get_name(item)]
    differences = [list_dropped(item, other, path) for other in namesakes or [None]]
    return min(differences, key=len)


def _get_name(item: Any) -> Any:
    name = item.get("name") if isinstance(item, dict) else None
    return name or None


def _has_content(value: Any) -> bool:
    if isinstance(value, dict):
        return any(map(_has_content, value.values()))
    if isinstance(value, list):
        return any(map(_has_content, value))
    return bool(value)
