"""Apply rows of the substitution table to a pod, and record what they change."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.needs import REFERENCES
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
        quotas = (get_mapping(obj, "spec") for (kind, _), obj in self.objects.items() if kind == "ResourceQuota")
        return any(f"requests.{resource}" in get_mapping(quota, "hard") for quota in quotas)

    def resolves(self, source: JSON) -> bool:
        """Return whether the ConfigMaps and Secrets of a variable or volume exist or are optional."""
        return all(
            reference.get("optional") or self.exists(kind, reference.get("name", reference.get("secretName")))
            for key, kind in REFERENCES.items()
            if (reference := source.get(key))
        )

    def find_owners(self, path: str) -> list[JSON]:
        """Return the mappings that can hold a field such as ``container.ports``."""
        return {"metadata": [self.metadata], "spec": [self.spec], "container": self.containers}[path.partition(".")[0]]

    def read(self, path: str) -> list[Any]:
        """Return a copy of the values of a field."""
        return [deepcopy(owner.get(path.partition(".")[2])) for owner in self.find_owners(path)]

    def to_pod(self) -> JSON:
        """Return a copy of the Pod in its current state."""
        return deepcopy({"apiVersion": "v1", "kind": "Pod", "metadata": self.metadata, "spec": self.spec})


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
        return [
            f"{row.name}{f' ({names})' if (names := ', '.join(fields)) and not row.routine else ''}: {row.reason}"
            for row, fields in self.changes.items()
        ]


def apply_rows(rows: tuple[Substitution, ...], draft: Draft) -> Iterator[tuple[Substitution, list[str]]]:
    """Edit the draft. Yield the rows that had an effect, with the names to report."""
    for row in (row for row in rows if row.real_images in (None, draft.real_images)):
        before, count = {path: draft.read(path) for path in (*row.removes, *row.edits)}, len(draft.required)
        for path in row.removes:
            for owner in draft.find_owners(path):
                owner.pop(path.partition(".")[2], None)
        names = None
        try:
            names = row.edit(draft)
        except (AttributeError, KeyError, TypeError) as error:
            draft.errors.append(f"{row.name}: {error!r}")
        changed = [path.partition(".")[2] for path, values in before.items() if draft.read(path) != values]
        if names or changed or len(draft.required) > count:
            yield row, list(dict.fromkeys(names or changed))
