"""What is found out about one pod spec: its class per version, the effects of a wrong one, and the fix.

*Affected* means that 1.34-1.36 give the pod another class than 1.37 does: by its spec, which needs a pod-level block,
or by a ``status.qosClass`` that a manifest carries and an API server up to 1.36 stores unread. A live pod is affected
too if another class is stored than 1.37 computes. Where a version runs that gives the right class, only such a pod is.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import JSON
from lab.core.texts import printable, shown_name
from lab.manifest.podspecs import PodSpec, mapping_in
from lab.manifest.read import Item, KeyPath
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.defaults import amounts, is_pod_level_resource, read_pod
from lab.rules.qos import Behaviour, behaviour_of, classify
from lab.scan import advice
from lab.scan.cure import POLICY
from lab.scan.effects import effects, standing_of
from lab.scan.producers import Producer, producer_of

# What was seen at a pod spec, template or configuration.
EMPTY_BLOCK = "empty pod-level block"
COMPLETED_BLOCK = "pod-level block that 1.37 completes"
POSTED_CLASS = "class posted with the pod"
STORED_CLASS = "stored class that is not the pod's"
NO_EFFECT = "pod-level block without effect on the class"
TEMPLATE = "template that may render an empty pod-level block"
RUNNER_CONFIG = "GitLab Runner configuration"

VERSIONS = (Behaviour.BEFORE_1_34, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIXED, Behaviour.FIX_OFF)
"""The behaviours that a diagnosis names, by their labels."""

CURED = f"the admission policy {POLICY} removes the empty block from new pods"
_PARTIAL = "a partial object: whether it is affected depends on the containers it is laid over"
_CLAIMS = "claims"
_MIRROR = "kubernetes.io/config.mirror"
"""Annotation of the pod that stands for a static one in the API server."""


class Situation(enum.Enum):
    """What a pod spec comes to."""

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
    """The same for a patch, as far as the containers that it is laid over request something."""
    FIXED_VERSION = enum.auto()
    CURED = enum.auto()
    """An admission policy of the cluster removes the empty block."""
    HIDDEN_BY_STATUS = enum.auto()
    """The class in the manifest's ``status`` is the right one, that of its spec is not."""
    PARTIAL = enum.auto()
    """A patch with an empty block: the containers stand elsewhere."""
    NOTHING_REQUESTED = enum.auto()
    """An empty block over containers that request nothing."""
    NO_EFFECT = enum.auto()


ANSWERS: Mapping[Situation, tuple[bool | None, str]] = {
    Situation.WRONG_CLASS: (True, ""),
    Situation.POSTED_CLASS: (True, ""),
    Situation.WRONG_WHEN_REPLACED: (
        True,
        "the stored class is right; an API server 1.34-1.36 gives {created} to the pod that replaces this one",
    ),
    Situation.RECREATE: (True, ""),
    Situation.AFTER_UPGRADE: (False, "{version} gives the right class; 1.34 to 1.36 do not"),
    Situation.FIXED_VERSION: (False, "{version} gives the right class; 1.34 to 1.36 do not"),
    Situation.CURED: (False, CURED),
    Situation.HIDDEN_BY_STATUS: (
        False,
        "the posted status hides the block, which would give {computed} on 1.34-1.36",
    ),
    Situation.PARTIAL: (None, _PARTIAL),
    Situation.PARTIAL_AFTER_UPGRADE: (False, _PARTIAL),
    Situation.NOTHING_REQUESTED: (
        False,
        "BestEffort anyway; container requests, those of a LimitRange included, would make it affected",
    ),
    Situation.NO_EFFECT: (False, ""),
}
"""Whether a pod spec is affected, None for possibly, and what there is to say about it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """What decides about a pod spec.

    ``classes`` has the class of a new pod by the label of each behaviour, ``computed`` the one that 1.34-1.36 compute
    from the spec. ``posted`` and ``stored`` are the class in a status: of a manifest, and of a running pod. ``minor``
    is the version that runs, None if it is not known; ``cured`` says that the cluster has the admission policy.
    ``refused`` names what no API server takes in such a block.
    """

    classes: Mapping[str, str]
    computed: str
    posted: str | None
    stored: str | None
    minor: int | None
    cured: bool
    empty: bool
    partial: bool
    refused: tuple[str, ...]

    @property
    def created(self) -> str:
        """The class that a new pod gets on 1.34-1.36."""
        return self.classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]

    @property
    def right(self) -> str:
        """The class that 1.37 gives."""
        return self.classes[Behaviour.FIXED.label]

    @property
    def is_right_today(self) -> bool:
        """Whether the version that runs is another than 1.34-1.36 and gives the right class."""
        today = Behaviour.EMPTY_BLOCK_SHADOWS if self.minor is None else behaviour_of(self.minor, {})
        return today is not Behaviour.EMPTY_BLOCK_SHADOWS and self.classes[today.label] == self.right


def situation_of(facts: Facts) -> Situation:
    """Which situation it is."""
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
    """One pod spec, template or runner configuration.

    ``affected``: True, False, or None where the input cannot decide it (``note`` says what does). ``after_upgrade``:
    not affected on the version that runs, and affected on 1.34 to 1.36; ``depends``: only if what ``note`` says holds.
    ``classes`` has a class per behaviour label, empty where there is no pod spec. ``stored`` is the class of a live
    pod, None for anything else. ``owners`` leads from the nearest owner to the top. ``inside`` is the object in whose
    text it stands, such as ``ConfigMap runner``. ``fixes`` has the nearest first. ``warning`` describes harm that does
    not depend on the Kubernetes version.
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
    def producer_name(self) -> str:
        """Who makes the pod, without its version; empty if nothing tells it."""
        return self.producer.name if self.producer else ""

    @property
    def stored_wrong(self) -> bool:
        """Whether a live pod has another class than 1.37 gives."""
        return self.stored not in (None, self.right)

    @property
    def wrong(self) -> str:
        """The class that the pod has, or gets on 1.34-1.36; BestEffort is all that a runner's block makes."""
        if self.stored and self.stored_wrong:
            return self.stored
        return self.classes.get(Behaviour.EMPTY_BLOCK_SHADOWS.label, BEST_EFFORT)

    @property
    def right(self) -> str | None:
        """The class that 1.37 gives; None where no pod spec tells it."""
        return self.classes.get(Behaviour.FIXED.label)

    def as_json(self) -> JSON:
        """Plain form, without what the diagnoses of one cause have in common."""
        return {
            "file": shown_name(self.file),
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
            "classes": dict(self.classes),
            "stored": self.stored,
            "owners": list(self.owners),
        }


def on_version(found: Diagnosis, minor: int | None, *, cured: bool = False) -> Diagnosis:
    """A diagnosis for 1.34 to 1.36 that no pod spec tells, as it is on 1.``minor``; None if that is not known.

    ``cured``: the cluster has the admission policy of ``lab cure``.
    """
    if found.affected is False:
        return found
    if minor is not None and minor < 34:
        note = found.note or f"1.{minor} gives the right class; 1.34 to 1.36 do not"
        return dataclasses.replace(found, affected=False, after_upgrade=True, depends=found.affected is None, note=note)
    if cured or (minor is not None and minor > 36):
        note = CURED if cured else f"Kubernetes 1.{minor} is not affected; 1.34 to 1.36 are"
        return dataclasses.replace(found, affected=False, note=note, fixes=())
    return found


def diagnose(
    item: Item,
    site: PodSpec,
    *,
    minor: int | None = None,
    limit_ranges: Sequence[Mapping[str, Any]] = (),
    live: bool = False,
    owners: tuple[str, ...] | None = None,
    cured: bool = False,
) -> Diagnosis | None:
    """The diagnosis of a pod spec; None for one without a block whose class is the right one.

    ``minor`` is the version that runs today (36 for 1.36), None if it is not known. ``live`` says that the object comes
    from a cluster: the class in a pod's status is then the stored one, and else what a manifest would post.
    ``limit_ranges`` are those of the namespace; a live pod has had them applied already and is judged without.
    ``owners`` is the owner chain if more of it is known than the object says. ``cured``: the cluster has the admission
    policy of ``lab cure``. ParseError for a spec with a block that cannot be classified.
    """
    facts = _facts(site, minor=minor, limit_ranges=limit_ranges, live=live, cured=cured)
    if facts is None:
        return None
    situation = situation_of(facts)
    affected, note = ANSWERS[situation]
    if site.spec.get("resources") is None and not affected:
        return None
    note = note.format(created=facts.created, computed=facts.computed, version=f"1.{minor}")
    if facts.refused:
        names = ", ".join(map(printable, facts.refused))
        note = f"an API server 1.34 or later refuses this block: {names} may not stand at pod level"
    elif situation is Situation.WRONG_CLASS and not _is_built_in(item, site):
        note = "what makes the pod of it may change it"
    if owners is None:
        owner = owner_of(site.holder)
        owners = () if owner is None else (f"{owner.get('kind')}/{owner.get('name')}",)
    metadata = mapping_in(site.holder, "metadata")
    depends = situation is Situation.PARTIAL_AFTER_UPGRADE
    after_upgrade = depends or situation is Situation.AFTER_UPGRADE
    found = Diagnosis(
        file=item.file,
        line=item.line((*site.path, "resources")),
        api_version=_text(site.holder.get("apiVersion")),
        kind=_text(site.kind),
        namespace=_text(metadata.get("namespace")),
        name=_text(metadata.get("name")) or _text(metadata.get("generateName")),
        path=dotted(site.path),
        affected=affected,
        after_upgrade=after_upgrade,
        depends=depends,
        reason=_reason(situation, facts),
        note=note,
        classes=facts.classes,
        stored=facts.stored,
        owners=tuple(map(printable, owners)),
        inside="" if item.around is None else title_of(item.around.value),
        producer=producer_of(item.value, site, item.source),
    )
    if affected is False and not after_upgrade:
        return found
    static = _is_pod(site) and _MIRROR in mapping_in(site.metadata, "annotations")
    case = advice.Case(
        empty=found.reason == EMPTY_BLOCK, completed=found.reason == COMPLETED_BLOCK, refused=bool(facts.refused),
        right=facts.right, posted=facts.posted is not None, live=facts.stored is not None, static=static, minor=minor,
        recreate=situation is Situation.RECREATE, producer=found.producer, owners=found.owners,
    )  # fmt: skip
    has = facts.stored or facts.created
    lost: tuple[str, ...] = ()
    if has != facts.right and not facts.refused:
        standing = standing_of(site.spec, mirror=static, daemon=site.kind == "DaemonSet")
        ranges = () if facts.stored is not None else limit_ranges
        lost = effects(site.spec, has, facts.right, ranges, standing=standing)
    return dataclasses.replace(found, effects=lost, fixes=advice.fixes(case), no_help=advice.no_help(case))


def title_of(value: Any) -> str:
    """``ConfigMap runner``, as far as an object says it."""
    parts = (value.get("kind"), mapping_in(value, "metadata").get("name")) if isinstance(value, dict) else ()
    return printable(" ".join(str(part) for part in parts if part))


def dotted(path: KeyPath) -> str:
    """``spec.template.spec`` or ``spec.groups[0].template.spec``."""
    text = ""
    for step in path:
        text += f"[{step}]" if isinstance(step, int) else f".{step}" if text else step
    return printable(text)


def owner_of(value: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """The controlling entry of an object's ownerReferences, else the first; None without owners."""
    references = mapping_in(value, "metadata").get("ownerReferences")
    owners = [entry for entry in references if isinstance(entry, Mapping)] if isinstance(references, list) else []
    return next((entry for entry in owners if entry.get("controller") is True), owners[0] if owners else None)


def _facts(
    site: PodSpec, *, minor: int | None, limit_ranges: Sequence[Mapping[str, Any]], live: bool, cured: bool
) -> Facts | None:
    """What decides about a pod spec; None for one with neither a block nor a class."""
    block = site.spec.get("resources")
    status = _text(mapping_in(site.holder, "status").get("qosClass")) if _is_pod(site) else None
    if block is None and not status:
        return None
    stored, posted = (status or None, None) if live else (None, status or None)
    classes = {
        behaviour.label: classify(site.spec, behaviour, () if stored else limit_ranges) for behaviour in VERSIONS
    }
    computed = classes[Behaviour.EMPTY_BLOCK_SHADOWS.label]
    if posted:
        # Stored unread up to 1.36: see lab.rules.qos.
        classes |= {Behaviour.BEFORE_1_34.label: posted, Behaviour.EMPTY_BLOCK_SHADOWS.label: posted}
    refused = _refused_names(block)
    return Facts(
        classes=classes, computed=computed, posted=posted, stored=stored, minor=minor, cured=cured, refused=refused,
        empty=block is not None and read_pod(site.spec).filled_block is None and not set(refused) - {_CLAIMS},
        partial=not site.spec.get("containers"),
    )  # fmt: skip


def _reason(situation: Situation, facts: Facts) -> str:
    """What was seen at the pod spec."""
    if situation is Situation.RECREATE:
        return STORED_CLASS
    if situation is Situation.POSTED_CLASS:
        return POSTED_CLASS
    if facts.empty:
        return EMPTY_BLOCK
    return NO_EFFECT if facts.created == facts.right else COMPLETED_BLOCK


def _refused_names(block: Mapping[str, Any] | None) -> tuple[str, ...]:
    """What of a block no API server takes that does not drop the block (``validatePodResources``).

    ``pkg/apis/core/validation/validation.go``, the same from 1.34 to 1.37: claims, an empty list too, and all resources
    but cpu, memory and huge pages.
    """
    if block is None:
        return ()
    names = [name for key in ("requests", "limits") for name in amounts(block, key) if not is_pod_level_resource(name)]
    return tuple(dict.fromkeys([*names, *([_CLAIMS] if block.get(_CLAIMS) is not None else [])]))


def _is_pod(site: PodSpec) -> bool:
    return site.kind == "Pod" and site.holder.get("spec") is site.spec


def _is_built_in(item: Item, site: PodSpec) -> bool:
    """Whether the spec is that of one of Kubernetes' own kinds, which create the pod as it stands."""
    group = str(site.holder.get("apiVersion", "v1")).rpartition("/")[0]
    return site.holder is item.value and item.around is None and group in ("", "apps", "batch", "extensions")


def _text(value: Any) -> str | None:
    return None if value is None or isinstance(value, dict | list) else printable(str(value))
