"""Apply rows of the substitution table to a pod, and record what they change."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.needs import REFERENCES, get_referenced_name
from lab.manifest.workloads import get_mapping

BUILT_IN = (
    ("ServiceAccount", "default"),
    ("ConfigMap", "kube-root-ca.crt"),
    ("PriorityClass", "system-cluster-critical"),
    ("PriorityClass", "system-node-critical"),
)


@dataclass(frozen=True, kw_only=True)
class Draft:
    """A pod that is being edited. ``objects`` holds the other objects of the input by kind and name."""

    case: Case
    command: list[str]
    """The command of the first container."""
    objects: Mapping[tuple[str, str], JSON]
    has_driver: bool
    real_images: bool
    hosts: Collection[str] = ()
    """The names under which the pod reaches other pods."""
    metadata: JSON
    spec: JSON
    required: list[JSON] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    @property
    def containers(self) -> list[JSON]:
        """The containers and init containers."""
        return [*self.spec["containers"], *self.spec.get("initContainers", ())]

    def exists(self, kind: str, name: str) -> bool:
        """Return whether the cluster will have this object."""
        return (kind, name) in BUILT_IN or (kind, name) in self.objects

    def has_quota(self, resource: str) -> bool:
        """Return whether a ResourceQuota limits the requests for a resource."""
        for (kind, _), obj in self.objects.items():
            if kind != "ResourceQuota":
                continue
            spec = get_mapping(obj, "spec")
            if f"requests.{resource}" in get_mapping(spec, "hard"):
                return True
        return False

    def resolves(self, source: JSON) -> bool:
        """Return whether the ConfigMaps and Secrets of a variable or volume exist or are optional."""
        for key, kind in REFERENCES.items():
            reference = source.get(key)
            if not reference or reference.get("optional"):
                continue
            if not self.exists(kind, get_referenced_name(reference)):
                return False
        return True

    def find_owners(self, path: str) -> list[JSON]:
        """Return the mappings that can hold a field such as ``container.ports``."""
        owners = {"metadata": [self.metadata], "spec": [self.spec], "container": self.containers}
        kind, _, _ = path.partition(".")
        return owners[kind]

    def read(self, path: str) -> list[Any]:
        """Return a copy of the values of a field."""
        key = _get_key(path)
        return [deepcopy(owner.get(key)) for owner in self.find_owners(path)]

    def to_pod(self) -> JSON:
        """Return a copy of the Pod in its current state."""
        return deepcopy({"apiVersion": "v1", "kind": "Pod", "metadata": self.metadata, "spec": self.spec})


def _get_key(path: str) -> str:
    """Return the ``ports`` of ``container.ports``."""
    _, _, key = path.partition(".")
    return key


@dataclass(frozen=True, kw_only=True)
class Substitution:
    """A row of the table. ``edit`` may change only the fields in ``edits``. A ``routine`` row applies to every pod."""

    name: str
    reason: str
    decides: tuple[Decision, ...]
    """The measured values that can differ because of it. It has no default, so that every row has to say."""
    removes: tuple[str, ...] = ()
    edits: tuple[str, ...] = ()
    edit: Callable[[Draft], list[str] | None] = lambda draft: None
    """May return the names to report instead of the changed fields."""
    routine: bool = False
    real_images: bool | None = None
    """Restricts the row to pods with (True) or without (False) their own images."""


@dataclass(frozen=True, kw_only=True)
class Substituted:
    """The pod for the dry run, the pod that runs, the objects that both need, and the changed fields by row."""

    original: JSON
    pod: JSON
    required: list[JSON]
    changes: dict[Substitution, list[str]]
    errors: list[str]
    """Rows that failed on a malformed field. The dry run of the original is expected to reject it by name."""

    def describe(self) -> list[str]:
        """Return a line for every substitution that was made."""
        lines = []
        for row, fields in self.changes.items():
            names = ", ".join(fields)
            if names and not row.routine:
                lines.append(f"{row.name} ({names}): {row.reason}")
            else:
                lines.append(f"{row.name}: {row.reason}")
        return lines


def apply_rows(rows: tuple[Substitution, ...], draft: Draft) -> Iterator[tuple[Substitution, list[str]]]:
    """Edit the draft. Yield the rows that had an effect, with the names to report."""
    for row in rows:
        if row.real_images not in (None, draft.real_images):
            continue
        before = {path: draft.read(path) for path in row.removes + row.edits}
        required_before = len(draft.required)
        for path in row.removes:
            for owner in draft.find_owners(path):
                owner.pop(_get_key(path), None)
        names = None
        try:
            names = row.edit(draft)
        except (AttributeError, KeyError, TypeError) as error:
            draft.errors.append(f"{row.name}: {error!r}")
        changed = [_get_key(path) for path in before if draft.read(path) != before[path]]
        if names or changed or len(draft.required) > required_before:
            yield row, list(dict.fromkeys(names or changed))
