"""The manifests of an experiment as people write them: pods to measure, and other objects to apply.

Nothing is left out in silence: what cannot be measured or applied is a UsageError with the file and the reason.
"""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import yaml

from lab.core.model import UsageError
from lab.core.texts import read_text

SUFFIXES = (".yaml", ".yml", ".json")
NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
AMOUNT = re.compile(r"cpu|memory|ephemeral-storage|hugepages-\w+|.+/.+")
"""Names of resources: those of Kubernetes itself, and with a domain those of others."""
FROM_SERVER = (
    "creationTimestamp", "generation", "managedFields", "ownerReferences", "resourceVersion", "selfLink", "uid",
)  # fmt: skip
"""What ``kubectl get`` shows and nobody can create."""

Document = dict[str, Any]


@dataclass(kw_only=True)
class Written:
    """What a folder has: the specs of its pods, and by their name all other objects."""

    pods: dict[str, Document] = field(default_factory=dict)
    objects: dict[str, list[Document]] = field(default_factory=dict)


def read_folder(folder: Path) -> Written:
    """Pods and objects of all manifests in a folder and below it."""
    found, places = Written(), dict[tuple[str, str], Path]()
    for path in sorted(folder.rglob("*")):
        is_hidden = any(part.startswith(".") for part in path.relative_to(folder).parts)
        if path.suffix.lower() not in SUFFIXES or is_hidden or not path.is_file():
            continue
        for document in _documents(path):
            kind, name = _kind_and_name(path, document)
            if (kind, name) in places:
                other = "" if places[kind, name] == path else f"; the other is in {places[kind, name]}"
                raise UsageError(f"{path}: there are two of {kind} {name}: rename one of them{other}")
            places[kind, name] = path
            if kind == "Pod":
                found.pods[name] = _pod_spec(path, name, document)
            else:
                found.objects.setdefault(name, []).append(_to_apply(path, kind, name, document))
            if name in found.pods and name in found.objects:
                raise UsageError(f"{path}: a pod and another object are called {name}; steps could not tell them apart")
    return found


def _documents(path: Path) -> Iterator[Any]:
    """The objects of a file, those of a list one by one."""
    text = read_text(path)
    try:
        documents = [json.loads(text)] if path.suffix.lower() == ".json" else list(yaml.safe_load_all(text))
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise UsageError(f"{path}: not {'JSON' if path.suffix.lower() == '.json' else 'YAML'}: {error}") from error
    for document in documents:
        if isinstance(document, dict) and str(document.get("kind")).endswith("List") and "items" in document:
            kind = document["kind"].removesuffix("List")
            yield from ({**({"kind": kind} if kind else {}), **item} for item in document["items"] or ())
        elif document is not None:
            yield document


def _kind_and_name(path: Path, document: Any) -> tuple[str, str]:
    kind = document.get("kind") if isinstance(document, dict) else None
    if not isinstance(kind, str):
        raise UsageError(f"{path}: this is no Kubernetes object: it has no kind")
    if kind != "Pod" and unicodedata.normalize("NFKC", kind).strip(" .").lower() == "pod":
        raise UsageError(f"{path}: Kubernetes knows no {kind!r}: write kind: Pod")
    metadata = document.get("metadata")
    name = metadata.get("name") if isinstance(metadata, dict) else None
    if name is None:
        raise UsageError(f"{path}: a {kind} has no metadata.name, by which claims and steps could speak of it")
    if not isinstance(name, str):
        raise UsageError(f'{path}: the name of a {kind} must be text: write name: "{name}"')
    if kind == "Pod" and NAME.fullmatch(name) is None:
        raise UsageError(f"{path}: {name!r} is no name for a Pod: take small letters, digits and dashes")
    return kind, name


def _to_apply(path: Path, kind: str, name: str, document: Document) -> Document:
    """An object that an API server takes."""
    if "kustomize" in str(document.get("apiVersion")):
        raise UsageError(f"{path}: this is for kustomize: put here what `kubectl kustomize` prints")
    if _makes_pods(document.get("spec")):
        raise UsageError(
            f"{path}: {kind} {name}: write its pod as a Pod; `lab try` takes the {kind} as it is. "
            "The pods that it makes would need their own images"
        )
    metadata = {key: value for key, value in document["metadata"].items() if key not in FROM_SERVER}
    return {**{key: value for key, value in document.items() if key != "status"}, "metadata": metadata}


def _makes_pods(spec: Any) -> bool:
    """As a Deployment or a CronJob does."""
    if not isinstance(spec, dict):
        return False
    template = spec.get("template")
    inner = template.get("spec") if isinstance(template, dict) else None
    return "jobTemplate" in spec or (isinstance(inner, dict) and "containers" in inner)


# --- pods -------------------------------------------------------------------------------------------------------------


def _pod_spec(path: Path, name: str, document: Document) -> Document:
    """The spec of a pod, with every amount in a place where it counts."""
    spec = document.get("spec")
    if not isinstance(spec, dict) or not spec.get("containers"):
        raise UsageError(f"{path}: pod {name} has no containers")
    _check_resources(path, f"pod {name}", spec)
    names: list[str] = []
    for key in ("initContainers", "containers"):
        if not isinstance(spec.get(key) or [], list):
            raise UsageError(f"{path}: pod {name}: {key} must be a list")
        for container in spec.get(key) or ():
            own = container.get("name") if isinstance(container, dict) else None
            if not isinstance(own, str) or own in names:
                raise UsageError(f"{path}: pod {name}: each container needs a name of its own, and one has {own!r}")
            names.append(own)
            _check_resources(path, f"pod {name}, container {own}", container)
    return spec


def _check_resources(path: Path, where: str, holder: Mapping[str, Any]) -> None:
    """UsageError for amounts that would be passed over: without them the pod would give a wrong answer."""
    if close := [key for key in holder if key != "resources" and get_close_matches(str(key), ["resources"], 1, 0.8)]:
        raise UsageError(f"{path}: {where} has {close[0]!r}; did you mean resources?")
    resources = holder.get("resources")
    if problem := problem_with(resources, ("requests", "limits", "claims")):
        raise UsageError(f"{path}: {where}: resources: {problem}")
    for kind in ("requests", "limits"):
        if problem := problem_with_amounts((resources or {}).get(kind)):
            raise UsageError(f"{path}: {where}: {kind}: {problem}")


def problem_with(table: Any, known: Sequence[str]) -> str:
    """Why this is no table with only the keys that are known; empty when it is one, or nothing."""
    if table is None:
        return ""
    if not isinstance(table, Mapping):
        return f"{table!r} is not a table"
    unknown = [str(key) for key in table if key not in known]
    return f"{', '.join(unknown)} is not known; known are {', '.join(known)}" if unknown else ""


def problem_with_amounts(amounts: Any) -> str:
    """Why these are no amounts of resources; empty when they are."""
    if amounts is None:
        return ""
    if not isinstance(amounts, Mapping):
        return f"{amounts!r} is not a table"
    for name, amount in amounts.items():
        if AMOUNT.fullmatch(str(name)) is None:
            return f"{name} is no resource; did you mean cpu or memory?"
        if isinstance(amount, bool) or not isinstance(amount, (str, int, float)):
            return f"{name} is {amount!r}, which is no amount"
    return ""
