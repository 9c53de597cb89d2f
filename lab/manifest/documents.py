"""Read and write Kubernetes objects so that the lab, kubectl and the API server all see the same values.

PyYAML alone cannot: it writes the strings ``Y`` and ``4821e07`` without quotes, which kubectl reads as a boolean and a
number, and it reads ``12:30`` as 750.
"""

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

import yaml

from lab.manifest.json_values import load_json
from lab.manifest.numbers import round_as_kubectl
from lab.manifest.yaml_values import is_plain_string, read_documents

_ESCAPE = re.compile(r"(\\ud[89ab]..\\ud[c-f]..)|\\.")


class _Dumper(yaml.SafeDumper):
    """Quotes a string unless both PyYAML and kubectl take it for one."""


def _represent_string(dumper: _Dumper, text: str) -> yaml.Node:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style=None if is_plain_string(text) else "'")


_Dumper.add_representer(str, _represent_string)


def load_documents(text: str) -> list[Any]:
    """Return the documents of a YAML or JSON text, except empty ones. Raise YAMLError if kubectl cannot read it."""
    with suppress(ValueError):
        # Not all JSON is YAML, but only the YAML reader limits the nesting.
        text = dump_flow(load_json(text))
    return [document for document in read_documents(text) if document is not None]


def dump_documents(documents: Iterable[Any]) -> str:
    """Return YAML with the keys in their given order. Stamps cover these bytes."""
    return yaml.dump_all(documents, Dumper=_Dumper, sort_keys=False)


def dump_scalar(value: Any) -> str:
    """Return the text of a name, with quotes only if it would otherwise not be a string, as ``no`` and ``123``."""
    text = str(value)
    return text if is_plain_string(text) else dump_flow(text)


def dump_request(body: Any) -> str:
    """Return the JSON that kubectl would send for an object or a patch, such as ``80`` for ``80.0``."""
    return dump_flow(round_as_kubectl(body))


def dump_flow(value: Any, **options: Any) -> str:
    """Return JSON that has the same value when it is read as YAML, as a server-side apply or a JSON patch is.

    YAML has no surrogate pairs, so an emoji is not escaped. Other characters are, because U+0085 would break the line.
    The ``options`` are those of ``json.dumps``.
    """
    return _ESCAPE.sub(_unescape_pair, json.dumps(value, **options))


def _unescape_pair(match: re.Match[str]) -> str:
    return str(json.loads(f'"{match[1]}"')) if match[1] else match[0]
