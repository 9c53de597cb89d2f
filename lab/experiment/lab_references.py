"""Recognize an experiment whose manifests name other namespaces, but which expects its pods in ``lab``.

Releases up to 0.18 ran every pod in ``lab``, so users wrote host names such as ``db.lab.svc`` for a Service of
``shop``. Such an experiment still gets ``lab``. Claims are not read, because editing one must not change a stamp.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.namespaces import get_written_namespace
from lab.experiment.schema import NAMESPACE
from lab.manifest.workloads import SERVICE

_END = r"(?![\w-]|\.\w)"
_QUOTE = r"""\\*["']"""
_REFERENCES = (
    r"(?P<name>[\w-]*)\.lab\.svc\b",
    rf"system:serviceaccounts?:lab{_END}(?::(?P<name>[\w.-]+))?",
    # A subject or the Service of a webhook. The keys are sorted.
    r'(?:"name": "(?P<name>[\w.-]+)", )?"namespace": "lab"',
    r'"namespaces": \[[^\]]*"lab"|"kubernetes.io/metadata.name"(?:: |[^{}]*"values": \[[^\]]*)"lab"',
    rf"(?:request|metadata)\.namespace *(?:[!=]= *|in *\[[^\]]*){_QUOTE}lab{_QUOTE}",
    rf'\b(?:ns|namespaces?)/lab{_END}|(?<![\w-])(?:-n|--namespace)(?:[ =]|", ")lab{_END}|/pods/lab_',
)


def find_reference(cases: Mapping[str, Case], steps: Sequence[JSON]) -> str:
    """Return a text of the manifests or steps that refers to ``lab``, such as ``db.lab.svc``, or an empty string.

    A text does not count if no manifest names another namespace, or if it is about a manifest that names ``lab``.
    """
    objects = [obj for case in cases.values() for obj in case.objects]
    written = [(obj["metadata"]["name"], get_written_namespace(obj)) for obj in objects]
    written += [(name, case.written_namespace) for name, case in cases.items() if case.spec]
    if all(namespace in ("", NAMESPACE) for _, namespace in written):
        return ""
    in_lab = {name for name, namespace in written if namespace == NAMESPACE}
    services = [re.escape(obj["metadata"]["name"]) for obj in objects if obj["kind"] == SERVICE]
    patterns = [*_REFERENCES, *(rf"(?<![\w-])(?P<name>{name})\.lab{_END}" for name in services)]
    text = json.dumps([*_list_contents(cases), *steps], sort_keys=True, default=str)
    for pattern in patterns:
        for match in re.finditer(pattern, text):
            if match.groupdict().get("name") not in in_lab:
                return match[0].replace("\\", "")
    return ""


def _list_contents(cases: Mapping[str, Case]) -> Iterator[object]:
    """Yield the specs of the pods, and the objects without their metadata. Every key becomes a string."""
    for case in cases.values():
        contents = [case.spec, *({**obj, "metadata": None} for obj in case.objects)]
        yield json.loads(json.dumps(contents, default=str, skipkeys=True))


def format_warning(reference: str) -> str:
    """Return the warning for an experiment in which :func:`find_reference` has found a text."""
    return (
        f"all pods run in the namespace lab, whichever they name, because the experiment refers to it ({reference}): "
        "replace each such reference with the namespace that the manifests name"
    )
