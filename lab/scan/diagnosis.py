"""Diagnose one pod spec: its QoS class per version, the effects of a wrong class, and the fix.

A pod is *affected* if 1.34-1.36 assign a different class than 1.37, because of ``spec.resources`` (the "block") or a
``status.qosClass`` in the manifest, which API servers up to 1.36 store unchecked. On any version, a stored pod is also
affected if its stored class differs from the one that 1.37 computes.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import JSON
from lab.core.texts import format_file_name, printable
from lab.manifest.read import Item, format_path
from lab.manifest.scope import cite
from lab.manifest.workloads import Workload, get_controller, get_mapping
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.defaults import is_pod_level_resource, parse_resource_list, read_pod, select_defaulting
from lab.rules.qos import Behaviour, classify, select_behaviour
from lab.rules.validation import is_windows
from lab.scan import advice
from lab.scan.cure import POLICY
from lab.scan.effects import list_effects, read_priority
from lab.scan.producers import Producer, identify_producer

# The values of Diagnosis.reason.
EMPTY_BLOCK = "empty pod-level block"
COMPLETED_BLOCK = "pod-level block that 1.37 completes"
POSTED_CLASS = "class posted with the pod"
STORED_CLASS = "stored class that is not the pod's"
NO_EFFECT = "pod-level block without effect on the class"
TEMPLATE = "template that may render an empty pod-level block"
RUNNER_CONFIG = "GitLab Runner configuration"

VERSIONS = (Behaviour.BEFORE_1_34, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIXED, Behaviour.FIX_OFF)

CURED = f"the admission policy {POLICY} removes the empty block from new pods"
_PARTIAL = "a partial object: whether it is affected depends on the containers it is laid over"
_CLAIMS = "claims"
_PLAIN_CLASSES: dict[str, str] = {}
_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


class Situation(enum.Enum):
    """The outcome for a pod spec."""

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


ANSWERS: Mapping[Situation, tuple[bool | None, str]] = {
    Situation.WRONG_CLASS: (True, ""),
    Situation.POSTED_CLASS: (True, ""),
    Situation.WRONG_WHEN_REPLACED: (
        True,
        "the stored class is right; an API server 1.34-1.36 gives {created} to the pod that replaces this one",
    ),
    Situation.RECREATE: (True, "runs as {stored}; a recreated pod gets {right}"),
    Situation.AFTER_UPGRADE: (False, "{version} gives the right class; 1.34 to 1.36 do not"),
    Situation.FIXED_VERSION: (False, "{version} gives the right class; 1.34 to 1.36 do not"),
    Situation.CURED: (False, CURED),
    Situation.HIDDEN_BY_STATUS: (False, "the posted status hides the block, which would give {computed} on 1.34-1.36"),
    Situation.PARTIAL: (None, _PARTIAL),
    Situation.PARTIAL_AFTER_UPGRADE: (False, _PARTIAL),
    Situation.NOTHING_REQUESTED: (
        False,
        "BestEffort anyway; container requests, those of a LimitRange included, would make it affected",
    ),
    Situation.NO_EFFECT: (False, ""),
}
"""Whether each situation is affected (None for possibly), and its note."""


@dataclass(frozen=True, slots=True, kw_only=True)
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

    @property
    def created(self) -> str:
        """The class that a new pod gets on 1.34-1.36."""
        return self.classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]

    @property
    def right(self) -> str:
        """The class on 1.37."""
        return self.classes[Behaviour.FIXED.label]

    @property
    def is_right_today(self) -> bool:
        """Whether the cluster's version is outside 1.34-1.36 and assigns the right class."""
        today = Behaviour.EMPTY_BLOCK_SHADOWS if self.minor is None else select_behaviour(self.minor, {})
        return today is not Behaviour.EMPTY_BLOCK_SHADOWS and self.classes[today.label] == self.right


def classify_situation(facts: Facts) -> Situation:
    """Return the situation that the facts describe."""
    differs = facts.created != facts.right
    cured = facts.cured and facts.empty
    if facts.stored not in (None, facts.right) and (not differs or facts.is_right_today or cured):
        return Situation.RECREATE
    if not differs:
        if facts.computed != facts.right:
            return Situation.HIDDEN_BY_STATUS
        if not facts.empty:
            return Situation.NO_EFFECT
        if not facts.partial:
            return Situation.NOTHING_REQUESTED
    if facts.is_right_today:
        if facts.minor is None or facts.minor > 36:
            return Situation.FIXED_VERSION
        return Situation.AFTER_UPGRADE if differs else Situation.PARTIAL_AFTER_UPGRADE
    if cured:
        return Situation.CURED
    if not differs:
        return Situation.PARTIAL
    if facts.computed == facts.right:
        return Situation.POSTED_CLASS
    return Situation.WRONG_WHEN_REPLACED if facts.stored == facts.right else Situation.WRONG_CLASS


@dataclass(frozen=True, slots=True, kw_only=True)
class Diagnosis:
    """The result for one pod spec, template or runner configuration.

    ``affected`` is None if the input cannot decide it; ``note`` says why. ``after_upgrade`` means affected only after
    an upgrade to 1.34-1.36, and ``depends`` makes that conditional on ``note``. ``stored`` is a stored pod's class.
    ``inside`` names the object that embeds it. ``warning`` describes harm on every Kubernetes version.
    """

    file: str
    line: int | None
    api_version: str | None = None
    kind: str | None = None
    namespace: str | None = None
    name: str | None = None
    path: str = ""
    affected: bool | None
    after_upgrade: bool = False
    depends: bool = False
    reason: str
    note: str = ""
    warning: str = ""
    defaults: tuple[str, ...] = ()
    """The LimitRanges that add requests or limits."""
    classes: Mapping[str, str]
    stored: str | None = None
    owners: tuple[str, ...] = ()
    inside: str = ""
    producer: Producer | None = None
    effects: tuple[str, ...] = ()
    fixes: tuple[str, ...] = ()
    no_help: tuple[str, ...] = ()

    @property
    def where(self) -> str:
        """``file:line``."""
        file = printable(self.file)
        return file if self.line is None else f"{file}:{self.line}"

    @property
    def stored_wrong(self) -> bool:
        """Whether a stored pod's class differs from the class on 1.37."""
        return self.stored not in (None, self.right)

    @property
    def wrong(self) -> str:
        """The class that the pod has, or gets on 1.34-1.36. Without ``classes``, that is BestEffort."""
        if self.stored and self.stored_wrong:
            return self.stored
        return self.classes.get(Behaviour.EMPTY_BLOCK_SHADOWS.label, BEST_EFFORT)

    @property
    def right(self) -> str | None:
        """The class on 1.37; None without a pod spec."""
        return self.classes.get(Behaviour.FIXED.label)

    def as_json(self) -> JSON:
        """Return the JSON representation, without the fields shared by a cause."""
        return {
            "file": format_file_name(self.file),
            "line": self.line,
            "kind": self.kind,
            "namespace": self.namespace,
            "name": self.name,
            "path": self.path,
            "affected": {True: "yes", False: "no", None: "possibly"}[self.affected],
            "after_upgrade": self.after_upgrade,
            "reason": self.reason,
            "note": self.note,
            "warning": self.warning,
            "defaults": list(self.defaults),
            "classes": dict(self.classes),
            "stored": self.stored,
            "owners": list(self.owners),
        }


def adjust_to_cluster(base: Diagnosis, minor: int | None, *, cured: bool = False) -> Diagnosis:
    """Adjust the diagnosis of a template or runner to the cluster's version and admission policy."""
    if base.affected is False:
        return base
    if minor is not None and minor < 34:
        note = base.note or f"1.{minor} gives the right class; 1.34 to 1.36 do not"
        return replace(base, affected=False, after_upgrade=True, depends=base.affected is None, note=note)
    # Only a runner with pod-level values has classes, and the policy leaves those values alone.
    cured = cured and not base.classes
    if cured or (minor is not None and minor > 36):
        note = CURED if cured else f"Kubernetes 1.{minor} is not affected; 1.34 to 1.36 are"
        return replace(base, affected=False, note=note, fixes=())
    return base


def diagnose(
    workload: Workload,
    *,
    minor: int | None = None,
    live: bool = False,
    owners: tuple[str, ...] | None = None,
    cured: bool = False,
) -> Diagnosis | None:
    """Diagnose a workload; return None if it has no block and the right class. Raise ParseError if it is invalid.

    ``minor`` is the cluster's version, and ``cured`` means that it has the policy of ``lab cure``. A stored pod is
    already defaulted, so LimitRanges are ignored. ``owners`` overrides the object's ownerReferences.
    """
    if "resources" not in workload.spec and "status" not in workload.owner:
        return None
    item = workload.item
    facts = _gather_facts(workload, minor=minor, live=live, cured=cured)
    if facts is None:
        return None
    situation = classify_situation(facts)
    affected, note = ANSWERS[situation]
    if workload.spec.get("resources") is None and not affected:
        return None
    note = note.format(
        created=facts.created, computed=facts.computed, stored=facts.stored, right=facts.right, version=f"1.{minor}"
    )
    if facts.rejected:
        names = ", ".join(map(printable, facts.rejected))
        note = f"an API server 1.34 or later rejects this block: pod-level resources do not support {names}"
    elif is_windows(workload.spec) and workload.spec.get("resources") is not None:
        note = "an API server 1.34 or later rejects a Windows pod with this block"
    elif situation is Situation.WRONG_CLASS and facts.stored and minor is None:
        note = f"a recreated pod gets {facts.created} on 1.34-1.36 and {facts.right} on 1.37: pass --cluster-version"
    elif situation is Situation.WRONG_CLASS and not _is_built_in(item, workload):
        note = "the controller that creates the pod may change it"
    if owners is None:
        owners = _infer_owners(workload)
    metadata = get_mapping(workload.owner, "metadata")
    depends = situation is Situation.PARTIAL_AFTER_UPGRADE
    after_upgrade = depends or situation is Situation.AFTER_UPGRADE
    result = Diagnosis(
        file=item.file,
        line=item.line((*workload.path, "resources")),
        api_version=_to_text(workload.owner.get("apiVersion")),
        kind=_to_text(workload.kind),
        namespace=_to_text(metadata.get("namespace")),
        name=_to_text(metadata.get("name")) or _to_text(metadata.get("generateName")),
        path=format_path(workload.path),
        affected=affected,
        after_upgrade=after_upgrade,
        depends=depends,
        reason=_select_reason(situation, facts),
        note=note,
        defaults=() if facts.stored else _list_defaults(workload),
        classes=facts.classes,
        stored=facts.stored,
        owners=tuple(map(printable, owners)),
        inside="" if item.parent is None else format_title(item.parent.value),
        producer=identify_producer(workload),
    )
    if affected is False and not after_upgrade:
        return result
    static = workload.is_pod and _MIRROR_ANNOTATION in get_mapping(workload.metadata, "annotations")
    case = advice.Case(
        empty=result.reason == EMPTY_BLOCK, defaulted=result.reason == COMPLETED_BLOCK, rejected=bool(facts.rejected),
        right=facts.right, posted=facts.posted is not None, live=facts.stored is not None, static=static, minor=minor,
        recreate=situation is Situation.RECREATE, producer=result.producer, owners=result.owners,
        exported=facts.stored is not None and not live and not owners,
    )  # fmt: skip
    actual = facts.stored or facts.created
    lost: tuple[str, ...] = ()
    if actual != facts.right and not facts.rejected:
        priority = read_priority(workload.spec, mirror=static, daemon=workload.kind == "DaemonSet")
        ranges = () if facts.stored is not None else workload.get_context("LimitRange")
        lost = list_effects(workload.spec, actual, facts.right, ranges, priority=priority)
    return replace(result, effects=lost, fixes=advice.list_fixes(case), no_help=advice.list_non_fixes(case))


def _list_defaults(workload: Workload) -> tuple[str, ...]:
    return tuple(printable(cite(obj)) for obj in select_defaulting(workload.spec, workload.get_context("LimitRange")))


def format_title(value: Any) -> str:
    """Return an object's kind and name, such as ``ConfigMap runner``."""
    parts = (value.get("kind"), get_mapping(value, "metadata").get("name")) if isinstance(value, dict) else ()
    return printable(" ".join(str(part) for part in parts if part))


def is_running(workload: Workload, *, live: bool) -> bool:
    """Return whether this is a stored pod that has not terminated."""
    stored = workload.is_pod if live else workload.is_stored
    return stored and workload.status.get("phase") not in ("Succeeded", "Failed")


def _infer_owners(workload: Workload) -> tuple[str, ...]:
    """Return the controller and, for a ReplicaSet named after the pod's template hash, its Deployment."""
    owner = get_controller(workload.owner)
    if owner is None:
        return ()
    kind, name = owner.get("kind"), str(owner.get("name"))
    deployment, _, suffix = name.rpartition("-")
    if kind == "ReplicaSet" and suffix == get_mapping(workload.metadata, "labels").get("pod-template-hash"):
        return f"{kind}/{name}", f"Deployment/{deployment}"
    return (f"{kind}/{name}",)


def _gather_facts(workload: Workload, *, minor: int | None, live: bool, cured: bool) -> Facts | None:
    block = workload.spec.get("resources")
    status = _to_text(workload.status.get("qosClass"))
    if block is None and not status:
        return None
    stored = status if status and is_running(workload, live=live) else None
    posted = status if status and not (stored or workload.is_stored) else None
    limit_ranges = () if stored else workload.get_context("LimitRange")
    if (
        block is None
        and (classify(workload.spec, Behaviour.FIXED, limit_ranges) if limit_ranges else _classify_plain(workload.spec))
        == status
    ):
        return None
    classes = {behaviour.label: classify(workload.spec, behaviour, limit_ranges) for behaviour in VERSIONS}
    computed = classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]
    if posted:
        # Stored unchecked up to 1.36: see lab.rules.qos.
        classes |= {Behaviour.BEFORE_1_34.label: posted, Behaviour.EMPTY_BLOCK_SHADOWS.label: posted}
    rejected = _find_rejected(block)
    return Facts(
        classes=classes, computed=computed, posted=posted, stored=stored, minor=minor, cured=cured, rejected=rejected,
        empty=block is not None and read_pod(workload.spec).filled_block is None and not set(rejected) - {_CLAIMS},
        partial=not workload.is_complete,
    )  # fmt: skip


def _classify_plain(spec: Mapping[str, Any]) -> str:
    """Return the class of a pod without a block or LimitRanges. Replicas repeat their resources, so this is cached."""
    lists = [spec.get("containers"), spec.get("initContainers") or []]
    if not all(type(entries) is list and all(type(entry) is dict for entry in entries) for entries in lists):
        return classify(spec, Behaviour.FIXED)
    key = repr([entry.get("resources") for entries in lists for entry in entries or ()])
    if key not in _PLAIN_CLASSES:
        _PLAIN_CLASSES[key] = classify(spec, Behaviour.FIXED)
    return _PLAIN_CLASSES[key]


def _select_reason(situation: Situation, facts: Facts) -> str:
    if situation is Situation.RECREATE:
        return STORED_CLASS
    if situation is Situation.POSTED_CLASS:
        return POSTED_CLASS
    if facts.empty:
        return EMPTY_BLOCK
    return NO_EFFECT if facts.created == facts.right else COMPLETED_BLOCK


def _find_rejected(block: Mapping[str, Any] | None) -> tuple[str, ...]:
    """Return the names that ``validatePodResources`` rejects on 1.34-1.37, which include an empty ``claims``."""
    if block is None:
        return ()
    names = [
        name
        for key in ("requests", "limits")
        for name in parse_resource_list(block, key)
        if not is_pod_level_resource(name)
    ]
    return tuple(dict.fromkeys([*names, *([_CLAIMS] if block.get(_CLAIMS) is not None else [])]))


def _is_built_in(item: Item, workload: Workload) -> bool:
    """Return whether the owner is a built-in kind, which creates its pods unmodified."""
    group = str(workload.owner.get("apiVersion", "v1")).rpartition("/")[0]
    return workload.owner is item.value and item.parent is None and group in ("", "apps", "batch", "extensions")


def _to_text(value: Any) -> str | None:
    return None if value is None or isinstance(value, dict | list) else printable(str(value))
