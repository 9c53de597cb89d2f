"""Cases: the pods and other objects of an experiment, each combined from its manifest and its table."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import field
from msgspec.structs import asdict, replace

from lab.core.model import JSON, UsageError
from lab.experiment.decode import decode
from lab.experiment.loads import build_command
from lab.experiment.schema import POD_TEMPLATE, Load, ManifestCase, TemplateCase
from lab.manifest.workloads import get_limits, list_containers

HELPERS: dict[str, JSON] = {
    "namespace": {"template": "namespace.yaml.j2"},
    # A substitute for CoreDNS, the critical pod of a typical node.
    "critical": {
        "namespace": "kube-system",
        "requests": {"cpu": "100m", "memory": "70Mi"},
        "priority_class": "system-cluster-critical",
    },
    # Proves that the node admits pods again.
    "probe": {},
    "neighbour": {"requests": {"cpu": "1"}, "busy": 2},
    "quota-namespace": {"template": "namespace.yaml.j2", "namespace": "lab-quota"},
    "quota": {"template": "quota.yaml.j2", "namespace": "lab-quota"},
}
"""The built-in cases of every experiment."""
_TEMPLATE_KEYS = set(TemplateCase.__struct_fields__) - set(ManifestCase.__struct_fields__)


class OwnerRejection(NamedTuple):
    """Why a version rejects a workload. It ``spares_pod`` if the workload only lacks what a tool may add."""

    reasons: Sequence[str]
    spares_pod: bool


class Case(TemplateCase, frozen=True):
    """A pod manifest (``spec``), other manifests that share a name (``objects``), or else a template."""

    spec: JSON | None = None
    metadata: JSON = field(default_factory=dict)
    objects: tuple[JSON, ...] = ()
    written_keys: tuple[str, ...] = ()
    """The keys of its table, and those of the load of its first container."""
    written_namespace: str = ""
    """The namespace that the pod's manifest or table names, if any."""
    security_namespace: str = ""
    """That namespace, if the experiment has it with a Pod Security level to enforce."""
    part_of: str = ""
    """The case that also has these ``objects``, if this one exists only for a step that deletes them by their kind."""
    origin: str = ""
    """The kind, name and location of its manifest."""
    location: tuple[str, int] | None = None
    """The file and line of its manifest."""
    new_volumes: tuple[str, ...] = ()
    """The volumes for which its StatefulSet creates an empty filesystem."""
    quota_namespace: str = ""
    """The namespace in which the API server judges the original, if the pod runs in another."""
    keeps_network: bool = False
    """Whether a pod with the lab's image keeps its own network, instead of using the node's."""
    is_entered: bool = False
    """Whether an ``exec`` step runs a command in the pod, which then keeps its API token and its service links."""
    helm_hook: str = ""
    """The hook of a Helm installation that the pod is, such as ``pre-install``."""
    is_optional: bool = False
    """Whether the pods are measured even if the API server rejects these ``objects``."""
    owner: JSON | None = None
    """The workload around the pod, such as a Deployment, if the API server can judge it."""
    controller: JSON | None = None
    """The entry of ``ownerReferences`` that the pod has in a cluster, such as its ReplicaSet. `lab try` sets none."""
    rejections: dict[str, OwnerRejection] = field(default_factory=dict)
    """By the versions that reject the ``owner``. On a remote node, an earlier stage fills this in."""
    replicas: int = 0
    """How many copies of the original count against the quotas of ``quota_namespace``."""
    rollout: JSON | None = None
    """The ``replicas`` and ``strategy`` of a Deployment whose surge is tried under those quotas."""

    @property
    def is_pod(self) -> bool:
        return self.template == POD_TEMPLATE

    @property
    def containers(self) -> list[str]:
        """The names of the containers, followed by the init containers."""
        spec = self.spec or {"containers": [{"name": "main"}]}
        return [container["name"] for container in list_containers(spec, init_last=True)]

    @property
    def running_containers(self) -> list[str]:
        """The names of the containers and sidecars."""
        spec = self.spec or {}
        finished = []
        for container in spec.get("initContainers") or ():
            if container.get("restartPolicy") != "Always":
                finished.append(container["name"])
        return [name for name in self.containers if name not in finished]

    @property
    def allocated_mib(self) -> int:
        """The memory that the containers and sidecars of the running pod allocate."""
        return sum(self.get_load(name).memory_mib for name in self.running_containers)

    @property
    def has_load(self) -> bool:
        return any(build_command(load) != build_command(Load()) for load in self.list_loads())

    @property
    def loaded_containers(self) -> list[str]:
        """The containers for which cases.toml has a load, even one that does nothing, such as ``busy = 0``."""
        has_own_keys = not set(self.written_keys).isdisjoint(Load.__struct_fields__)
        first = self.containers[0]
        return [name for name in self.containers if name in (self.load or {}) or (has_own_keys and name == first)]

    @property
    def is_placed(self) -> bool:
        """Whether the pod is meant to reach the node."""
        return self.scheduled or self.bound

    def get_load(self, container: str) -> Load:
        if container == self.containers[0]:
            return self
        loads = self.load or {}
        return loads.get(container, Load())

    def list_loads(self) -> list[Load]:
        return [self.get_load(name) for name in self.containers]


def decode_case(name: str, table: JSON, manifest: Case | None = None) -> Case:
    manifest = manifest or Case()
    key = f"cases.{name}"
    misplaced = table.keys() & _TEMPLATE_KEYS
    if manifest.spec and misplaced:
        raise UsageError(f"{key}.{min(misplaced)}: this pod has a manifest; set the value there")
    schema = ManifestCase if manifest.spec else TemplateCase
    fields = asdict(decode(table, schema, key))
    case = replace(
        Case(**fields),
        name=table.get("name", name),
        written_keys=tuple(table),
        written_namespace=table.get("namespace", manifest.written_namespace),
        security_namespace=manifest.security_namespace,
        spec=manifest.spec,
        metadata=manifest.metadata,
        origin=manifest.origin,
        location=manifest.location,
        new_volumes=manifest.new_volumes,
        owner=manifest.owner,
        controller=manifest.controller,
    )
    loads = case.load or {}
    first = case.containers[0]
    if unknown := loads.keys() - case.containers:
        allowed = ", ".join(case.containers)
        raise UsageError(f"{key}.load.{min(unknown)}: unknown container; allowed keys: {allowed}")
    if first in loads:
        if conflicts := table.keys() & Load.__struct_fields__:
            raise UsageError(f"{key}.{min(conflicts)}: conflicts with load.{first}; move it there")
        case = replace(case, **asdict(loads[first]), written_keys=(*table, *table["load"][first]))
    if any(load.write_path != "/" and not load.write_mib for load in case.list_loads()):
        raise UsageError(f"{key}: write_path has no effect without write_mib; add it")
    return _fill_sparse_files(case)


def _fill_sparse_files(case: Case) -> Case:
    """Write the data of ``file_mib`` in a pod with an ephemeral-storage limit, which a sparse file would evade."""
    spec = case.spec or {"containers": [{"resources": {"limits": case.limits}}]}
    if not any("ephemeral-storage" in get_limits(container) for container in list_containers(spec)):
        return case
    loads = {}
    for name, load in (case.load or {}).items():
        loads[name] = replace(load, write_mib=load.write_mib or load.file_mib)
    return replace(case, write_mib=case.write_mib or case.file_mib, load=loads or None)
