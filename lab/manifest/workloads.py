"""The record of a pod or pod template, shared by all subcommands and experiments."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.core.model import JSON
from lab.manifest.numbers import read_integer
from lab.manifest.read import Item, KeyPath

Object = Mapping[str, Any]
NAMESPACED_KINDS = ("LimitRange", "ResourceQuota")
CONFIG_KINDS = ("ConfigMap", "Secret")
SERVICE = "Service"
NETWORK_POLICY = "NetworkPolicy"
VOLUME_CLAIM = "PersistentVolumeClaim"
PROGRAM_KINDS = (*CONFIG_KINDS, SERVICE, NETWORK_POLICY, VOLUME_CLAIM)
"""The objects of a pod's namespace that matter only to its own program."""
ACCOUNT = "ServiceAccount"
CLUSTER_KINDS = ("RuntimeClass", "PriorityClass")
_BUILT_IN_GROUPS = ("", "apps", "batch", "extensions", "apps.openshift.io")
_REPLICATED = ("Deployment", "StatefulSet", "ReplicaSet", "ReplicationController", "Rollout")


class Title(NamedTuple):
    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class ObjectKeys:
    """Makes keys such as ``web.yaml: apps/Deployment shop/web 1``. The number tells namesakes of one source apart."""

    def __init__(self) -> None:
        self._occurrences: Counter[str] = Counter()

    def make(self, source: str, obj: Object) -> str:
        name = f"{source}: {get_group(obj)}/{obj.get('kind')} {get_namespace(obj) or ''}/{get_name(obj)}"
        self._occurrences[name] += 1
        return f"{name} {self._occurrences[name]}"


class ContextObject(dict[str, Any]):
    """An object that can reach pods, such as a LimitRange, and where it was read."""

    def __init__(self, item: Item, kind: str, keys: ObjectKeys) -> None:
        super().__init__(item.value, kind=kind)
        self.key = keys.make(item.file, self)
        self.part_key = item.key
        """The key under which API servers judge it. What a chart renders for several versions is one part."""
        self.file = item.file
        self.line = item.first_line
        self.name = str(get_mapping(self, "metadata").get("name") or "")
        self.title = f"{kind} {self.name}".strip()


class ScopeWarning(NamedTuple):
    """What the placement of a pod assumes. ``kind`` and ``key`` identify the object that it is about, if any."""

    text: str
    kind: str = ""
    key: str = ""

    @classmethod
    def about(cls, obj: ContextObject, text: str) -> ScopeWarning:
        return cls(text, obj["kind"], obj.key)


@dataclass(frozen=True, slots=True)
class Workload:
    """A pod spec at ``path`` in ``item``, as it was written. ``metadata`` is that of the pod or template."""

    item: Item
    path: KeyPath
    spec: Object
    metadata: Object
    owner: Object
    """The innermost object that contains the spec, such as a Deployment or the Pod itself. ``kind`` is its kind."""
    kind: str | None
    context: tuple[ContextObject, ...] = ()
    """The objects that reach it, such as LimitRanges and RuntimeClasses."""
    placed_in: str | None = None
    """The namespace that it is deployed to, which a kustomization or a flag may set."""
    warnings: tuple[ScopeWarning, ...] = ()
    """What its placement assumes."""
    errors: tuple[str, ...] = ()
    """Unknown fields around the spec, for which kubectl rejects the owner."""
    number: int = 1
    """Its position in the input, which distinguishes workloads without a unique name."""
    minors: tuple[int, ...] = ()
    """The Kubernetes versions for which its chart renders it like this, unless that is all of them."""

    @property
    def key(self) -> str:
        """That of its owner, unless that lies within another object."""
        return self.item.key if self.owner is self.item.value else ""

    @property
    def location(self) -> tuple[str, int | None]:
        """The file and line of the spec. Finding the line parses the object again."""
        return self.item.file, self.item.line(self.path)

    @property
    def name(self) -> str:
        """The name of the owner, the template or the object around them, or else a generated one."""
        name = get_mapping(self.owner, "metadata").get("name") or self.metadata.get("name")
        return str(name or self.outer_name or f"pod-{self.number}")

    @property
    def outer_name(self) -> str | None:
        """The name of the nearest object of the input that contains the spec and has one."""
        item: Item | None = self.item
        while item is not None:
            if name := get_mapping(item.value, "metadata").get("name"):
                return str(name)
            item = item.parent
        return None

    @property
    def subject(self) -> Title:
        return Title(self.kind or "Pod", self.name)

    @property
    def title(self) -> str:
        """The kind and name, such as ``Deployment web``."""
        return str(self.subject)

    @property
    def origin(self) -> str:
        """The title and the location of the object, such as ``Deployment web (web.yaml:1)``."""
        line = self.item.first_line
        location = f"{self.item.file}:{line}" if line else self.item.file
        return f"{self.title} ({location})"

    @property
    def namespace(self) -> str | None:
        """The namespace of its placement, its owner, or else its template."""
        return self.placed_in or get_namespace(self.owner) or get_namespace({"metadata": self.metadata})

    @property
    def replicas(self) -> int | None:
        """The number of replicas; None if it is unknown or the kind has none."""
        default = 1 if self.is_pod or self.kind in _REPLICATED else None
        replicas = get_mapping(self.owner, "spec").get("replicas", default)
        return read_integer(replicas)

    @property
    def parallel_pods(self) -> int:
        """The number of pods that exist at once on a single node, apart from rollouts."""
        return count_parallel_pods(self.owner)

    @property
    def is_pod(self) -> bool:
        """Whether this is a Pod rather than a template."""
        return self.kind == "Pod" and self.owner.get("spec") is self.spec

    @property
    def status(self) -> Object:
        """The status of a Pod; empty for a template."""
        return get_mapping(self.owner, "status") if self.is_pod else {}

    @property
    def is_stored(self) -> bool:
        """Whether this Pod was read from a cluster. A manifest with only a copied ``status.qosClass`` was not."""
        status = self.status
        metadata = self.metadata
        has_server_fields = metadata.get("uid") or metadata.get("resourceVersion") or status.get("containerStatuses")
        return bool(status.get("qosClass") and has_server_fields)

    @property
    def is_complete(self) -> bool:
        """Whether the spec has containers, which a patch may omit."""
        return bool(self.spec.get("containers"))

    def get_context(self, *kinds: str) -> tuple[ContextObject, ...]:
        return tuple(obj for obj in self.context if obj["kind"] in kinds)


def get_mapping(value: Object, key: str) -> dict[str, Any]:
    child = value.get(key)
    return child if isinstance(child, dict) else {}


def get_limits(owner: Object) -> Object:
    """Return the limits of a container, or the pod-level limits of a spec."""
    return get_mapping(get_mapping(owner, "resources"), "limits")


def get_name(obj: Object) -> str:
    """Return the name of an object, or the prefix of a generated one. A wrong indentation can put anything there."""
    metadata = get_mapping(obj, "metadata")
    name = metadata.get("name") or metadata.get("generateName")
    return str(name) if isinstance(name, str | int) else ""


def list_mappings(value: Object, key: str) -> list[JSON]:
    """Return the mappings in ``value[key]`` if it is a list."""
    entries = value.get(key)
    if not isinstance(entries, list):
        return []
    return [entry for entry in entries if isinstance(entry, dict)]


def list_containers(spec: Object, *, init_last: bool = False) -> list[JSON]:
    """Return the init containers and the containers of a pod spec, by default in the order in which they start."""
    keys = ("containers", "initContainers") if init_last else ("initContainers", "containers")
    return [container for key in keys for container in list_mappings(spec, key)]


def get_controller(obj: Object) -> Object | None:
    """Return the controller in an object's ownerReferences, otherwise the first owner, if any."""
    owners = list_mappings(get_mapping(obj, "metadata"), "ownerReferences")
    for entry in owners:
        if entry.get("controller") is True:
            return entry
    return owners[0] if owners else None


def drop_nulls(value: Any) -> Any:
    """Return a copy without the keys whose value is null, as ``kubectl apply`` sends it."""
    if isinstance(value, dict):
        return {key: drop_nulls(child) for key, child in value.items() if child is not None}
    if isinstance(value, list):
        return [drop_nulls(child) for child in value]
    return value


def get_namespace(obj: Object) -> str | None:
    namespace = get_mapping(obj, "metadata").get("namespace")
    return None if namespace is None else str(namespace)


def get_group(obj: Object) -> str:
    return str(obj.get("apiVersion", "v1")).rpartition("/")[0]


def is_built_in(obj: Object) -> bool:
    """Return whether an object is of a group whose controllers create pods exactly as their templates say."""
    return get_group(obj) in _BUILT_IN_GROUPS


def count_parallel_pods(workload: Object) -> int:
    """Return how many pods of a workload exist at once on a single node, apart from rollouts."""
    spec = get_mapping(workload, "spec")
    job = get_mapping(get_mapping(spec, "jobTemplate"), "spec") or spec
    if (replicas := read_integer(spec.get("replicas"))) is not None:
        return max(0, replicas)
    settings = (job.get("parallelism", 1), job.get("completions"))
    counts = [number for number in map(read_integer, settings) if number is not None]
    return max(0, min(counts, default=1))
