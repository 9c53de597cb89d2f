"""Keep the body of a Secret out of all that is printed or stored. A wrong indentation can put it anywhere."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from lab.kubernetes.client.replies import REQUIRED, RejectionCause
from lab.manifest.workloads import Object, get_name
from lab.preparation.masks.masking import Masker

_PLAIN_PATH = re.compile(r"[A-Za-z][A-Za-z.]*")
"""What follows may be a key, and with ``{password:value}`` a key contains the value."""
_NOT_SHOWN = "the rest is not shown for a Secret"


def mask_one(text: str, secret: Object) -> str:
    body = {key: value for key, value in secret.items() if key not in ("apiVersion", "kind", "type")}
    values = {str(number): value for number, value in enumerate(_list_values(body)) if value != get_name(secret)}
    return Masker([{"kind": "Secret", "metadata": {"name": get_name(secret)}, "stringData": values}]).mask(text)


def hide_cause(cause: RejectionCause, secret: Object) -> RejectionCause:
    """Return a cause that says where a Secret is invalid, and how, but quotes nothing of it."""
    if not cause.field:
        return replace(cause, text=mask_one(cause.text, secret))
    if cause.type == REQUIRED:
        return cause
    path = _PLAIN_PATH.match(cause.field)
    field = path[0] if path else "a field"
    return replace(cause, field=field, text=f"{field}: {cause.type} ({_NOT_SHOWN})")


def _list_values(node: Any) -> Iterator[str]:
    if isinstance(node, dict):
        node = list(node.values())
    if isinstance(node, list):
        for child in node:
            yield from _list_values(child)
    elif node is not None:
        yield str(node)
