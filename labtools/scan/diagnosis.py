"""Diagnose one pod spec: its QoS class per version, the effects of a wrong class, and the fix.

A pod is *affected* if 1.34-1.36 assign a different class than 1.37, because of ``spec.resources`` (the "block") or a
``status.qosClass`` in the manifest, which API servers up to 1.36 store unchecked. On any version, a stored pod is also
affected if its stored class differs from the one that 1.37 computes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from lab.core.model import JSON
from lab.core.texts import format_file_name, printable
from lab.manifest.read import Item, format_path
from lab.manifest.workloads import Workload, get_group, get_mapping
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.defaults import apply_defaults, select_defaulting
from lab.rules.qos import Behaviour, select_behaviour
from labtools.admission.resource_errors import find_resource_errors, is_windows
from labtools.admission.versions import LAST_CHECKED
from labtools.pods.scope import cite
from labtools.scan import advice
from labtools.scan.cure import POLICY
from labtools.scan.effects import list_effects, read_priority
from labtools.scan.facts import Facts, Situation, gather_facts, to_text
from labtools.scan.producers import Producer

# The values of ScanDiagnosis.reason for what is not a pod spec.
TEMPLATE = "template that may render an empty pod-level block"
RUNNER_CONFIG = "GitLab Runner configuration"


CURED = f"the admission policy {POLICY} removes the empty block from new pods"
_PARTIAL = "a partial object: whether it is affected depends on the containers that it patches"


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


class SourceLine(NamedTuple):
    """A line to fix. In an archive, ``member`` has the file and the line instead."""

    file: str
    line: int | None
    member: str = ""

    def __str__(self) -> str:
        location = self.file if self.line is None else f"{self.file}:{self.line}"
        return printable(f"{location} ({self.member})" if self.member else location)


@dataclass(frozen=True, slots=True, kw_only=True)
class ScanDiagnosis:
    """The result for one pod spec, template or runner configuration.

    ``affected`` is None if the input cannot decide it; ``note`` says why. ``after_upgrade`` means affected only after
    an upgrade to 1.34-1.36, and ``depends`` makes that conditional on ``note``. ``stored`` is a stored pod's class.
    ``inside`` names the object that embeds it. ``warning`` describes harm on every Kubernetes version.
    """

    file: str
    line: int | None
    member: str = ""
    """The file and the line in an archive."""
    sources: tuple[SourceLine, ...] = ()
    """For rendered output, the lines that it comes from, as far as they are known."""
    overlay: str = ""
    """The kustomization whose output it is."""
    template: str = ""
    """The template whose output it is, as helm names it."""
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
    def location(self) -> SourceLine:
        return SourceLine(self.file, self.line, self.member)

    @property
    def where(self) -> str:
        return str(self.location)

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
            "sources": [_encode_source(source) for source in self.sources or (self.location,)],
            "overlay": self.overlay or None,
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


def _encode_source(source: SourceLine) -> JSON:
    return {"file": format_file_name(source.file), "line": source.line, "member": source.member or None}


def adjust_to_cluster(base: ScanDiagnosis, minor: int | None, *, cured: bool = False) -> ScanDiagnosis:
    """Adjust the diagnosis of a template or runner to the cluster's version and admission policy."""
    if base.affected is False:
        return base
    if minor is not None and minor < 34:
        note = base.note or f"1.{minor} gives the right class; 1.34 to 1.36 do not"
        return replace(base, affected=False, after_upgrade=True, depends=base.affected is None, note=note)
    # Only a runner with pod-level values has classes, and the policy leaves those values alone.
    if cured and not base.classes:
        note = CURED
    elif minor is not None and minor > 36:
        note = f"Kubernetes {_name_checked_version(minor)} is not affected; 1.34 to 1.36 are"
    else:
        return base
    return replace(base, affected=False, note=note, effects=(), fixes=(), no_help=())


def diagnose(
    workload: Workload,
    *,
    minor: int | None = None,
    live: bool = False,
    owners: tuple[str, ...] | None = None,
    cured: bool = False,
) -> ScanDiagnosis | None:
    """Diagnose a workload; return None if it has no block and the right class. Raise ParseError if it is invalid.

    ``minor`` is the cluster's version, and ``cured`` means that it has the policy of ``lab cure``. A stored pod is
    already defaulted, so LimitRanges are ignored. ``owners`` overrides the object's ownerReferences.
    """
    if "resources" not in workload.spec and "status" not in workload.owner:
        return None
    facts = gather_facts(workload, owners, minor=minor, live=live, cured=cured)
    if facts is None:
        return None
    affected, _ = ANSWERS[facts.situation]
    if workload.spec.get("resources") is None and not affected:
        return None
    result = _build_diagnosis(workload, facts, affected)
    if affected is False and not result.after_upgrade:
        return replace(result, warning=_describe_rejection(workload, facts))
    return replace(
        result,
        effects=_find_effects(workload, facts),
        fixes=advice.list_fixes(facts),
        no_help=advice.list_non_fixes(facts),
    )


def _describe_rejection(workload: Workload, facts: Facts) -> str:
    """Return what the cluster's API server objects to in the resources of a new pod with a block."""
    if facts.minor is None or facts.minor < 34 or facts.stored or facts.partial:
        return ""
    behaviour = select_behaviour(facts.minor, {})
    ranges = workload.get_context("LimitRange")
    pod = apply_defaults(workload.spec, behaviour.defaults, ranges)
    errors = "; ".join(find_resource_errors(workload.spec, pod, behaviour, ranges))
    return printable(f"an API server 1.{facts.minor} rejects it: {errors}") if errors else ""


def _build_diagnosis(workload: Workload, facts: Facts, affected: bool | None) -> ScanDiagnosis:
    item = workload.item
    metadata = get_mapping(workload.owner, "metadata")
    depends = facts.situation is Situation.PARTIAL_AFTER_UPGRADE
    after_upgrade = depends or facts.situation is Situation.AFTER_UPGRADE
    return ScanDiagnosis(
        file=item.file,
        line=item.line((*workload.path, "resources")),
        template=_find_template(item),
        api_version=to_text(workload.owner.get("apiVersion")),
        kind=to_text(workload.kind),
        namespace=to_text(metadata.get("namespace")),
        name=to_text(metadata.get("name")) or to_text(metadata.get("generateName") or workload.outer_name),
        path=format_path(workload.path),
        affected=affected,
        after_upgrade=after_upgrade,
        depends=depends,
        reason=facts.reason,
        note=_write_note(workload, facts),
        defaults=() if facts.stored else _list_defaults(workload),
        classes=facts.classes,
        stored=facts.stored,
        owners=facts.owners,
        inside="" if item.parent is None else format_title(item.parent.value),
        producer=facts.producer,
    )


def _find_template(item: Item) -> str:
    while item.parent is not None:
        item = item.parent
    _, _, name = (item.source or "").partition("/")
    return name


def _name_checked_version(minor: int | None) -> str:
    """Return the version that a note can speak for: the cluster's, unless it is newer than the rules."""
    return "" if minor is None else f"1.{min(minor, LAST_CHECKED)}"


def _write_note(workload: Workload, facts: Facts) -> str:
    if facts.rejected:
        names = ", ".join(map(printable, facts.rejected))
        return f"an API server 1.34 or later rejects this block: pod-level resources do not support {names}"
    if is_windows(workload.spec) and workload.spec.get("resources") is not None:
        return "an API server 1.34 or later rejects a Windows pod with this block"
    if facts.situation is Situation.WRONG_CLASS:
        if facts.stored and facts.minor is None:
            classes = f"{facts.created} on 1.34-1.36 and {facts.right} on 1.37"
            return f"a recreated pod gets {classes}: pass --cluster-version"
        if not _is_built_in(workload):
            return "the controller that creates the pod may change it"
    _, note = ANSWERS[facts.situation]
    return note.format(
        created=facts.created,
        computed=facts.computed,
        stored=facts.stored,
        right=facts.right,
        version=_name_checked_version(facts.minor),
    )


def _find_effects(workload: Workload, facts: Facts) -> tuple[str, ...]:
    actual = facts.stored or facts.created
    if actual == facts.right or facts.rejected:
        return ()
    is_daemon = workload.kind == "DaemonSet"
    priority = read_priority(workload.spec, mirror=facts.static, daemon=is_daemon)
    ranges = () if facts.stored is not None else workload.get_context("LimitRange")
    return list_effects(workload.spec, actual, facts.right, ranges, priority=priority)


def _list_defaults(workload: Workload) -> tuple[str, ...]:
    defaulting = select_defaulting(workload.spec, workload.get_context("LimitRange"))
    return tuple(printable(cite(obj)) for obj in defaulting)


def format_title(value: Any) -> str:
    """Return an object's kind and name, such as ``ConfigMap runner``."""
    if not isinstance(value, dict):
        return ""
    parts = (value.get("kind"), get_mapping(value, "metadata").get("name"))
    return printable(" ".join(str(part) for part in parts if part))


def _is_built_in(workload: Workload) -> bool:
    """Return whether the owner is a built-in kind, which creates its pods unmodified."""
    item = workload.item
    if workload.owner is not item.value or item.parent is not None:
        return False
    return get_group(workload.owner) in ("", "apps", "batch", "extensions")
