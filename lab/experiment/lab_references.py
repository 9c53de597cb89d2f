"""Recognize an experiment whose manifests name other namespaces, but which expects its pods in ``lab``.

Releases up to 0.18 ran every pod in ``lab``, so users wrote host names such as ``db.lab.svc`` for a Service of
``shop``. Such an experiment still gets ``lab``. Claims are not read, because editing one must not change a stamp.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from lab.core.model import JSON
from lab.core.texts import decode_base64
from lab.experiment.cases import Case
from lab.experiment.namespaces import get_written_namespace
from lab.experiment.schema import NAMESPACE
from lab.manifest.workloads import SERVICE, get_mapping

_END = r"(?![\w-]|\.\w)"
_QUOTE = r"""\\*["']"""
_HOST = re.compile(rf"(?<![\w-])(?:(?P<name>[\w-]+)\.)?lab(?P<domain>\.svc\b|{_END})")
_REFERENCES = (
    rf"system:serviceaccounts?:lab{_END}(?::(?P<name>[\w.-]+))?",
    # A subject or the Service of a webhook. The keys are sorted.
    r'(?:"name": "(?P<name>[\w.-]+)", )?"namespace": "lab"',
    r'"namespaces": \[[^\]]*"lab"|"kubernetes.io/metadata.name"(?:: |[^{}]*"values": \[[^\]]*)"lab"',
    rf"(?:request|metadata)\.namespace *(?:[!=]= *|in *\[[^\]]*){_QUOTE}lab{_QUOTE}",
    rf'\b(?:ns|namespaces?)/lab{_END}|/pods/lab_|(?:--namespace[ =]|"(?:-n|--namespace)", )(?:{_QUOTE})?lab{_END}',
    # Other commands, such as `grep -n`, have that flag too.
    rf"\bkubectl\b[^|;&]*? (?P<flag>(?:-n[ =]?|ns |namespace )(?:{_QUOTE})?lab){_END}",
)


def find_reference(cases: Mapping[str, Case], steps: Sequence[JSON]) -> str:
    """Return a text that refers to ``lab`` and its place, as in ``db.lab.svc in pod web``, or an empty string.

    A text does not count if no manifest names another namespace, or if it is about a manifest that names ``lab``.
    """
    objects = [obj for case in cases.values() for obj in case.objects]
    written = [(obj["metadata"]["name"], get_written_namespace(obj)) for obj in objects]
    written += [(name, case.written_namespace) for name, case in cases.items() if case.spec]
    if all(namespace in ("", NAMESPACE) for _, namespace in written):
        return ""
    in_lab = {name for name, namespace in written if namespace == NAMESPACE}
    services = {obj["metadata"]["name"] for obj in objects if obj["kind"] == SERVICE}
    for place, content in _list_contents(cases, steps):
        text = _to_text(content)
        matches = [match for match in _HOST.finditer(text) if _names_service(match, services)]
        matches += [match for pattern in _REFERENCES for match in re.finditer(pattern, text)]
        for match in matches:
            if match.groupdict().get("name") not in in_lab:
                unquoted = re.sub(_QUOTE, "", match.groupdict().get("flag") or match[0])
                return f"{unquoted} in {place}"
    return ""


def _to_text(content: object) -> str:
    """Return JSON with sorted keys, and with a space for each line break or tab in a string."""
    with_string_keys = json.loads(json.dumps(content, default=str, skipkeys=True))
    return re.sub(r"\\[nrt]", " ", json.dumps(with_string_keys, sort_keys=True))


def _names_service(host: re.Match[str], services: Collection[str]) -> bool:
    """Return whether a host name resolves in ``lab``. A search domain, or ``$(NAME).lab.svc``, can mean any Service."""
    if host["name"]:
        return host["name"] in services
    return bool(host["domain"] and services)


def _list_contents(cases: Mapping[str, Case], steps: Sequence[JSON]) -> Iterator[tuple[str, object]]:
    """Yield the specs of the pods, the objects without their metadata, and the steps, each after its description."""
    for name, case in cases.items():
        yield f"pod {name}", case.spec
        for obj in case.objects:
            place = f"{obj['kind']} {obj['metadata']['name']}"
            yield place, {**obj, "metadata": None}
            if obj["kind"] == "Secret":
                values = [decode_base64(str(value)) for value in get_mapping(obj, "data").values()]
                yield place, [value.decode(errors="replace") for value in values if value]
    for step in steps:
        yield f"step {step.get('name')}", step


def format_warning(reference: str) -> str:
    """Return the warning for an experiment in which :func:`find_reference` has found a text."""
    return (
        f"all pods run in the namespace lab, whichever they name, because the experiment refers to it ({reference}): "
        "replace each such reference with the namespace that the manifests name, "
        "or add the object that it means, with `namespace: lab`"
    )
