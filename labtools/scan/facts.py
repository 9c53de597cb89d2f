"""Gather what decides whether a pod spec is affected, and classify its situation."""

import enum
import functools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.texts import printable
from lab.manifest.workloads import Object, Workload, get_controller, get_mapping
from lab.rules.defaults import is_pod_level_resource, parse_resource_list, read_pod
from lab.rules.qos import Behaviour, classify, select_behaviour
from labtools.scan.producers import Producer, identify_producer

# The values of Facts.reason.
EMPTY_BLOCK = "empty pod-level block"
COMPLETED_BLOCK = "pod-level block that 1.37 completes"
POSTED_CLASS = "class posted with the pod"
STORED_CLASS = "stored class that is not the pod's"
NO_EFFECT = "pod-level block without effect on the class"

VERSIONS = (Behaviour.BEFORE_1_34, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIXED, Behaviour.FIX_OFF)
_CLAIMS = "claims"
_PLAIN_CLASSES: dict[str, str] = {}
_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


class Situation(enum.Enum):
    """The result for a pod spec."""

    WRONG_CLASS = enum.auto()
    """A new pod gets a wrong class."""
    POSTED_CLASS = enum.auto()
    """A new pod gets the wrong class that its manifest carries in ``status``."""
    WRONG_WHEN_REPLACED = enum.auto()
    """The running pod has the right class, the one that replaces it gets a wrong one."""
    RECREATE = enum.auto()
    """The running pod has a wrong class, the one that replaces it gets the right one."""
    AFTER_UPGRADE = enum.auto()
    """A new pod gets the right class, until the cluster is upgraded to 1.34."""
    PARTIAL_AFTER_UPGRADE = enum.auto()
    """The same for a patch, provided that the patched containers have requests."""
    FIXED_VERSION = enum.auto()
    CURED = enum.auto()
    """An admission policy of the cluster removes the empty block."""
    HIDDEN_BY_STATUS = enum.auto()
    """The manifest's ``status`` has the right class, but its spec would get a wrong one."""
    PARTIAL = enum.auto()
    """A patch with an empty block; the containers are defined elsewhere."""
    NOTHING_REQUESTED = enum.auto()
    """The block is empty and the containers have no requests."""
    NO_EFFECT = enum.auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """The inputs of a diagnosis.

    ``classes`` maps behaviour labels to the class of a new pod; 1.34-1.36 derive ``computed`` from the spec. ``posted``
    is a manifest's ``status.qosClass``, ``stored`` a stored pod's. ``rejected`` lists names not allowed at pod level.
    """

    classes: Mapping[str, str]
    computed: str
    posted: str | None
    stored: str | None
    minor: int | None
    cured: bool
    empty: bool
    partial: bool
    rejected: tuple[str, ...]
    static: bool
    exported: bool
    """Whether it is a stored pod without an owner, read from a file."""
    owners: tuple[str, ...]
    """The nearest owner comes first."""
    producer: Producer | None

    @property
    def created(self) -> str:
        """The class that a new pod gets on 1.34-1.36."""
        return self.classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]

    @property
    def right(self) -> str:
        """The class on 1.37, or on the cluster's version if that is newer."""
        return self.classes[Behaviour.FIXED.label]

    @property
    def is_right_today(self) -> bool:
        """Whether the cluster's version is outside 1.34-1.36 and assigns the right class."""
        if self.minor is None:
            return False
        today = select_column(self.minor)
        if today is Behaviour.EMPTY_BLOCK_SHADOWS:
            return False
        return self.classes[today.label] == self.right

    @functools.cached_property
    def situation(self) -> Situation:
        differs = self.created != self.right
        cured = self.cured and self.empty
        if self.stored not in (None, self.right) and (not differs or self.is_right_today or cured):
            return Situation.RECREATE
        if not differs:
            if self.computed != self.right:
                return Situation.HIDDEN_BY_STATUS
            if not self.empty:
                return Situation.NO_EFFECT
            if not self.partial:
                return Situation.NOTHING_REQUESTED
        if self.is_right_today:
            if self.minor is None or self.minor > 36:
                return Situation.FIXED_VERSION
            return Situation.AFTER_UPGRADE if differs else Situation.PARTIAL_AFTER_UPGRADE
        if cured:
            return Situation.CURED
        if not differs:
            return Situation.PARTIAL
        if self.computed == self.right:
            return Situation.POSTED_CLASS
        return Situation.WRONG_WHEN_REPLACED if self.stored == self.right else Situation.WRONG_CLASS

    @property
    def reason(self) -> str:
        """The cause that the report names."""
        if self.situation is Situation.RECREATE:
            return STORED_CLASS
        if self.situation is Situation.POSTED_CLASS:
            return POSTED_CLASS
        if self.empty:
            return EMPTY_BLOCK
        return NO_EFFECT if self.created == self.right else COMPLETED_BLOCK


def select_column(minor: int) -> Behaviour:
    """Return the one of VERSIONS whose label has the class of a version."""
    return select_behaviour(min(minor, 37), {})


def gather_facts(
    workload: Workload, owners: tuple[str, ...] | None, *, minor: int | None, live: bool, cured: bool
) -> Facts | None:
    """Return the facts, or None for a pod that has no block and the right class."""
    block = workload.spec.get("resources")
    status = to_text(workload.status.get("qosClass"))
    if block is None and not status:
        return None
    stored = None
    posted = None
    if status and is_running(workload, live=live):
        stored = status
    elif status and not workload.is_stored:
        posted = status
    limit_ranges = () if stored else workload.get_context("LimitRange")
    if block is None and _classify_without_block(workload.spec, limit_ranges) == status:
        return None
    classes = {behaviour.label: classify(workload.spec, behaviour, limit_ranges) for behaviour in VERSIONS}
    if minor is not None and minor > 37:
        classes[Behaviour.FIXED.label] = classify(workload.spec, select_behaviour(minor, {}), limit_ranges)
    computed = classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]
    if posted:
        # Stored unchecked up to 1.36: see lab.rules.qos.
        classes[Behaviour.BEFORE_1_34.label] = posted
        classes[Behaviour.EMPTY_BLOCK_SHADOWS.label] = posted
    rejected = _find_rejected(block)
    if owners is None:
        owners = _infer_owners(workload)
    has_empty_block = block is not None and read_pod(workload.spec).filled_block is None
    return Facts(
        classes=classes,
        computed=computed,
        posted=posted,
        stored=stored,
        minor=minor,
        cured=cured,
        rejected=rejected,
        empty=has_empty_block and all(name == _CLAIMS for name in rejected),
        partial=not workload.is_complete,
        exported=stored is not None and not live and not owners,
        static=workload.is_pod and _MIRROR_ANNOTATION in get_mapping(workload.metadata, "annotations"),
        owners=tuple(map(printable, owners)),
        producer=identify_producer(workload),
    )


def is_running(workload: Workload, *, live: bool) -> bool:
    """Return whether this is a stored pod that has not terminated."""
    stored = workload.is_pod if live else workload.is_stored
    return stored and workload.status.get("phase") not in ("Succeeded", "Failed")


def _infer_owners(workload: Workload) -> tuple[str, ...]:
    """Return the controller and, for a ReplicaSet named after the pod's template hash, its Deployment."""
    owner = get_controller(workload.owner)
    if owner is None:
        return ()
    kind = owner.get("kind")
    name = str(owner.get("name"))
    deployment, _, suffix = name.rpartition("-")
    labels = get_mapping(workload.metadata, "labels")
    if kind == "ReplicaSet" and suffix == labels.get("pod-template-hash"):
        return f"{kind}/{name}", f"Deployment/{deployment}"
    return (f"{kind}/{name}",)


def _classify_without_block(spec: Mapping[str, Any], limit_ranges: Sequence[Object]) -> str:
    """Return the class of a pod without a block. Replicas repeat their resources, so this is cached if possible."""
    if limit_ranges:
        return classify(spec, Behaviour.FIXED, limit_ranges)
    containers = spec.get("containers")
    init_containers = spec.get("initContainers") or []
    if type(containers) is not list or type(init_containers) is not list:
        return classify(spec, Behaviour.FIXED)
    entries = containers + init_containers
    if not all(type(entry) is dict for entry in entries):
        return classify(spec, Behaviour.FIXED)
    key = repr([entry.get("resources") for entry in entries])
    if key not in _PLAIN_CLASSES:
        _PLAIN_CLASSES[key] = classify(spec, Behaviour.FIXED)
    return _PLAIN_CLASSES[key]


def _find_rejected(block: Mapping[str, Any] | None) -> tuple[str, ...]:
    """Return the names that ``validatePodResources`` rejects since 1.34, which include an empty ``claims``."""
    if block is None:
        return ()
    names = []
    for key in ("requests", "limits"):
        for name in parse_resource_list(block, key):
            if not is_pod_level_resource(name):
                names.append(name)
    if block.get(_CLAIMS) is not None:
        names.append(_CLAIMS)
    return tuple(dict.fromkeys(names))


def to_text(value: Any) -> str | None:
    """Return a scalar of a manifest as printable text, and None for anything else."""
    if value is None or isinstance(value, dict | list):
        return None
    return printable(str(value))
