"""The record of a pod or pod template, shared by all subcommands and experiments."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.manifest.read import Item, KeyPath

Object = Mapping[str, Any]
NAMESPACED_KINDS = ("LimitRange", "ResourceQuota")
CONFIG_KINDS = ("ConfigMap", "Secret")
CLUSTER_KINDS = ("RuntimeClass", "PriorityClass")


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
    context: tuple[Object, ...] = ()
    """The LimitRanges and ResourceQuotas of its namespace, and all RuntimeClasses and PriorityClasses."""
    number: int = 1
    """Its position in the input, which distinguishes workloads without a unique name."""

    @property
    def location(self) -> tuple[str, int | None]:
        """The file and line of the spec. Finding the line parses the object again."""
        return self.item.file, self.item.line(self.path)

    @property
    def name(self) -> str:
        """The name of the owner or template, or a generated one."""
        return str(get_mapping(self.owner, "metadata").get("name") or self.metadata.get("name") or f"pod-{self.number}")

    @property
    def title(self) -> str:
        """The kind and name, such as ``Deployment web``."""
        return f"{self.kind or 'Pod'} {self.name}"

    @property
    def namespace(self) -> str | None:
        """The namespace of the owner, or else of the template."""
        return get_namespace(self.owner) or get_namespace({"metadata": self.metadata})

    @property
    def template(self) -> Object:
        """The Pod or template whose ``spec`` this is; empty for a spec that stands alone."""
        node = self.item.value
        for step in self.path[:-1]:
            node = node[step]
        return node if self.path[-1:] == ("spec",) else {}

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
        status, metadata = self.status, self.metadata
        has_server_fields = metadata.get("uid") or metadata.get("resourceVersion") or status.get("containerStatuses")
        return bool(status.get("qosClass") and has_server_fields)

    @property
    def is_complete(self) -> bool:
        """Whether the spec has containers, which a patch may omit."""
        return bool(self.spec.get("containers"))

    def get_context(self, *kinds: str) -> tuple[Object, ...]:
        """Return the context objects of the given kinds."""
        return tuple(obj for obj in self.context if obj["kind"] in kinds)


def get_mapping(value: Object, key: str) -> Object:
    """Return ``value[key]`` if it is a mapping, otherwise an empty one."""
    child = value.get(key)
    return child if isinstance(child, dict) else {}


def list_mappings(value: Object, key: str) -> list[Object]:
    """Return the mappings in ``value[key]`` if it is a list."""
    entries = value.get(key)
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []


def get_controller(obj: Object) -> Object | None:
    """Return the controller in an object's ownerReferences, otherwise the first owner, if any."""
    owners = list_mappings(get_mapping(obj, "metadata"), "ownerReferences")
    return next((entry for entry in owners if entry.get("controller") is True), owners[0] if owners else None)


def drop_nulls(value: Any) -> Any:
    """Return a copy without the keys whose value is null, as ``kubectl apply`` sends it."""
    if isinstance(value, dict):
        return {key: drop_nulls(child) for key, child in value.items() if child is not None}
    return [drop_nulls(child) for child in value] if isinstance(value, list) else value


def get_namespace(obj: Object) -> str | None:
    """Return an object's namespace, if it is set."""
    namespace = get_mapping(obj, "metadata").get("namespace")
    return None if namespace is None else str(namespace)


def select_context(objects: Sequence[Object], namespace: str | None) -> tuple[Object, ...]:
    """Select the objects that apply in a namespace. A pod without one joins the only namespace that they name."""
    names = {get_namespace(obj) for obj in objects if obj["kind"] in NAMESPACED_KINDS} - {None}
    names = names or {get_namespace(obj) for obj in objects if obj["kind"] in CONFIG_KINDS} - {None}
    if namespace is None and len(names) == 1:
        namespace = names.pop()
    return tuple(obj for obj in objects if obj["kind"] in CLUSTER_KINDS or get_namespace(obj) in (None, namespace))
