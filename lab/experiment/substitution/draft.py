"""Apply rows of the substitution table to a pod, and record what they change."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.edited import EditedPod, SubstitutionEffect
from lab.experiment.substitution.needs import REFERENCES, TOKEN_CONFIG_MAP, get_referenced_name
from lab.manifest.workloads import get_mapping, list_containers, list_mappings

BUILT_IN_OBJECTS = (
    ("ServiceAccount", "default"),
    TOKEN_CONFIG_MAP,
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
    noticed_by: dict[Substitution, list[str]] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)

    @property
    def containers(self) -> list[JSON]:
        return list_containers(self.spec, init_last=True)

    def exists(self, kind: str, name: str) -> bool:
        return (kind, name) in BUILT_IN_OBJECTS or (kind, name) in self.objects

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
        key = _get_key(path)
        return [deepcopy(owner.get(key)) for owner in self.find_owners(path)]

    def read_as(self, container: JSON, path: str) -> Any:
        """Return a copy of what one container sees of a field: its own value, or the volumes that it mounts."""
        if path.startswith("container."):
            return deepcopy(container.get(_get_key(path)))
        if path == "spec.volumes":
            return deepcopy(self.list_volumes(container))
        return self.read(path)

    def list_volumes(self, container: JSON) -> list[JSON]:
        """Return the volumes that a container mounts."""
        mounted = [mount.get("name") for mount in list_mappings(container, "volumeMounts")]
        return [dict(volume) for volume in list_mappings(self.spec, "volumes") if volume.get("name") in mounted]

    def to_pod(self) -> JSON:
        return deepcopy({"apiVersion": "v1", "kind": "Pod", "metadata": self.metadata, "spec": self.spec})


def _get_key(path: str) -> str:
    """Return the ``ports`` of ``container.ports``."""
    _, _, key = path.partition(".")
    return key


@dataclass(frozen=True, kw_only=True)
class Substitution:
    """A row of the table. ``edit`` may change only the fields in ``edits``. A ``routine`` row applies to every pod."""

    id: str
    """What attempts store. Unlike ``name`` and ``reason``, it must never change."""
    name: str
    reason: str
    decides: tuple[Decision, ...]
    """The measured values that can differ because of it. It has no default, so that every row has to say."""
    removes: tuple[str, ...] = ()
    edits: tuple[str, ...] = ()
    edit: Callable[[Draft], list[str] | None] = lambda draft: None
    """May return the names to report instead of the changed fields."""
    concerns: Callable[[Draft, JSON], bool] = lambda draft, container: True
    """For a row that changes no field: whether it concerns this container."""
    routine: bool = False
    real_images: bool | None = None
    """Restricts the row to pods with (True) or without (False) their own images."""

    def describe(self, names: Collection[str]) -> str:
        if names and not self.routine:
            return f"{self.name} ({', '.join(names)}): {self.reason}"
        return f"{self.name}: {self.reason}"


@dataclass(frozen=True, kw_only=True)
class Substituted:
    """The pod for the dry run, the pod that runs, the objects that both need, and the changed fields by row."""

    original: JSON
    pod: JSON
    required: list[JSON]
    changes: dict[Substitution, list[str]]
    noticed_by: dict[Substitution, list[str]]
    """The containers that notice a row. Without an entry, all do."""
    errors: list[str]
    """Rows that failed on a malformed field. The dry run of the original is expected to reject it by name."""

    @property
    def effects(self) -> dict[str, SubstitutionEffect]:
        """The effect of every substitution that was made, by its ID."""
        everyone = [str(container.get("name")) for container in list_containers(self.pod["spec"], init_last=True)]
        effects = {}
        for row, names in self.changes.items():
            containers = self.noticed_by.get(row, everyone)
            effects[row.id] = SubstitutionEffect(names=tuple(names), containers=tuple(containers))
        return effects

    def to_edited(self) -> EditedPod:
        """Return the pod as it is planned."""
        return EditedPod(original=self.original["spec"], substituted=self.pod["spec"], effects=self.effects)

    def describe(self) -> list[str]:
        return [row.describe(names) for row, names in self.changes.items()]


def apply_rows(rows: Iterable[Substitution], draft: Draft) -> Iterator[tuple[Substitution, list[str]]]:
    """Edit the draft. Yield the rows that had an effect, with the names to report."""
    for row in rows:
        if row.real_images not in (None, draft.real_images):
            continue
        before = {path: draft.read(path) for path in row.removes + row.edits}
        views_before = _read_views(row, draft)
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
        if changed:
            views = _read_views(row, draft)
            draft.noticed_by[row] = [name for name in views if views[name] != views_before[name]]
        elif names:
            concerned = [container for container in draft.containers if row.concerns(draft, container)]
            draft.noticed_by[row] = [str(container.get("name")) for container in concerned]
        if names or changed or len(draft.required) > required_before:
            yield row, list(dict.fromkeys(names or changed))


def _read_views(row: Substitution, draft: Draft) -> dict[str, list[Any]]:
    """Return what each container sees of the fields that a row may change."""
    views = {}
    for container in draft.containers:
        views[str(container.get("name"))] = [draft.read_as(container, path) for path in row.removes + row.edits]
    return views
