"""The parts of an input: its objects, their pods, and what may have objects but shows none."""

from __future__ import annotations

import enum
import os
from dataclasses import dataclass, field, replace

from lab.answers.paths import follow
from lab.core.model import JSON
from lab.manifest.read import Item, KeyPath
from lab.manifest.workloads import Object, get_group, get_mapping
from lab.report.subjects import Subject
from lab.tools.check.tracing import trace_value
from lab.tools.common.programs import Fault


class Gap(enum.Enum):
    """Why no API server has judged a part."""

    TOOL_MISSING = enum.auto()
    TOOL_FAILED = enum.auto()
    NO_VERDICT = enum.auto()
    NO_LONGER_RENDERS = enum.auto()
    """Helm renders it for an earlier version, so the upgrade does this harm."""

    UNREADABLE = enum.auto()
    TEMPLATE = enum.auto()
    NO_HEADER = enum.auto()
    BUILD_FAILED = enum.auto()
    CHART_FAILED = enum.auto()
    REMOTE_BASE = enum.auto()
    REMOTE_DEPENDENCY = enum.auto()
    NOT_RENDERED = enum.auto()
    """`lab try` renders only with ``--render``."""
    NOT_VALIDATED = enum.auto()
    """No version serves its API version, or can decode it."""

    NO_DEFINITION = enum.auto()
    DEFINITION_REFUSED = enum.auto()
    DEFINITION_CONFLICT = enum.auto()
    OTHER_NAMESPACE = enum.auto()
    ENCRYPTED = enum.auto()
    PATCH = enum.auto()
    INCOMPLETE_BASE = enum.auto()
    COMPONENT = enum.auto()
    EMPTY = enum.auto()
    VALUES_FAILED = enum.auto()
    VALUES_UNUSED = enum.auto()
    RELEASE = enum.auto()
    GIT_SOURCE = enum.auto()
    OTHER_FORMAT = enum.auto()
    NOT_ENTERED = enum.auto()
    TOOL_SETTINGS = enum.auto()
    NO_OBJECT = enum.auto()

    @classmethod
    def from_fault(cls, fault: Fault) -> Gap:
        """Return the gap that a fault of helm or Kustomize leaves."""
        return cls.TOOL_MISSING if fault is Fault.MISSING else cls.TOOL_FAILED

    def fails(self, *, allows_unjudged: bool = False) -> bool:
        """Return whether it fails the check. ``--allow-unjudged`` excuses only facts about the input."""
        return self in _ALWAYS_FAILING or (self in _FAILING and not allows_unjudged)


_ALWAYS_FAILING = frozenset({Gap.TOOL_MISSING, Gap.TOOL_FAILED, Gap.NO_VERDICT, Gap.NO_LONGER_RENDERS})
_FAILING = frozenset(
    {
        Gap.UNREADABLE, Gap.TEMPLATE, Gap.NO_HEADER, Gap.BUILD_FAILED, Gap.CHART_FAILED, Gap.REMOTE_BASE,
        Gap.REMOTE_DEPENDENCY, Gap.NOT_RENDERED, Gap.NOT_VALIDATED,
    }
)  # fmt: skip


class Role(enum.Enum):
    """Whether an object has to be valid alone. A new rejection fails the check in any role."""

    DEPLOYED = enum.auto()
    BASE = enum.auto()
    """Something else builds on it, so it need not be complete. It can still be deployed alone."""
    MAYBE_PATCH = enum.auto()
    """Its name or its place suggests a patch. It is one if the API servers find it incomplete."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unit:
    """What is deployed together: a file, a kustomization, or a chart with some values.

    Two units that have one of their ``workload_sources`` in common are alternatives, as the overlays of one base are.
    """

    name: str
    folder: str
    is_rendered: bool = False
    is_chart: bool = False
    workload_sources: frozenset[str] = frozenset()
    settings: tuple[str, ...] = ()
    """The patches and values files that give its objects values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """An object, the pod of one, or a file, chart or kustomization with a ``gap``.

    The ``key`` of an object has its source, kind, namespace and name.
    """

    key: str
    noun: str
    file: str
    line: int | None = None
    title: str = ""
    """The kind and the name of an object."""
    values: str = ""
    """The values file with which its chart was rendered, unless it was rendered with the defaults."""
    source: str = ""
    """The file, build or rendered template that has the object."""
    gap: Gap | None = None
    detail: str = ""
    """What the reader, helm or Kustomize has said."""
    item: Item | None = field(default=None, repr=False)
    """The object. A part with a gap may have none."""
    written: Item | None = field(default=None, repr=False)
    """The object as its file has it, before any kustomization."""
    unit: Unit | None = None
    namespace: str | None = None
    """None if neither the input nor ``-n`` names one."""
    names_namespace: bool = False
    """Whether it has that namespace without ``-n`` too."""
    role: Role = Role.DEPLOYED
    owner: str = ""
    """For a pod, the key of its workload."""
    template: KeyPath = ()
    """For a pod, the path to its template in that workload."""
    original: str = ""
    """The key of the same object in a rendering with other values or, for one as written, in a build."""

    @property
    def value(self) -> Object:
        """The content of the object."""
        return self.item.value if self.item else {}

    @property
    def group_kind(self) -> tuple[str, str]:
        """Such as ``("apps", "Deployment")``."""
        return get_group(self.value), str(self.value.get("kind"))

    @property
    def is_object(self) -> bool:
        """Whether it counts among the objects of the input."""
        return self.noun == "object"

    @property
    def subject(self) -> Subject:
        """How a list of changes names it. That of a Secret has no manifest, so that nothing of it is quoted."""
        if not self.title:
            return Subject(name=self.file, noun=self.noun, key=self.key)
        name = f"{self.title} with {self.values}" if self.values else self.title
        if self.overlay and self.overlay != (os.path.dirname(self.file) or "."):
            name += f" in {self.overlay}/"
        manifest: JSON | None = None if is_secret(self.value) else dict(self.value)
        return Subject(
            name=name,
            noun=self.noun,
            file=self.file,
            line=self.line,
            manifest=manifest,
            locate=self._locate,
            trace=self._trace,
            key=self.key,
        )

    @property
    def overlay(self) -> str | None:
        """The kustomization that has built it."""
        return self.unit.folder if self.unit and self.unit.is_rendered and not self.unit.is_chart else None

    def derive(self, noun: str) -> Part:
        """Return the part for something that this object leads to, such as its pod."""
        original = name_derived(self.original, noun) if self.original else ""
        return replace(self, key=name_derived(self.key, noun), noun=noun, original=original)

    def _locate(self, keys: KeyPath) -> int | None:
        return self.written.line((*self.template, *keys)) if self.written else None

    def _trace(self, keys: KeyPath) -> str:
        _, value = follow(self.value, keys)
        return trace_value(value, self.file, self.unit.settings) if self.unit and isinstance(value, str) else ""


def name_derived(key: str, noun: str) -> str:
    """Return the key of something that an object leads to, such as its pod."""
    return f"{key}: {noun}"


def describe_gap(gap: Gap, noun: str, file: str, detail: str = "") -> Part:
    """Return the part for a file or directory that shows no object."""
    return Part(key=f"{file}: {gap.name}", noun=noun, file=file, gap=gap, detail=detail)


def is_secret(obj: Object) -> bool:
    """Return whether an object is meant as a Secret, even with a mistyped header."""
    return str(obj.get("kind")).casefold() == "secret"


def get_name(obj: Object) -> str:
    """Return the name of an object, or the prefix of a generated one. A wrong indentation can put anything there."""
    metadata = get_mapping(obj, "metadata")
    name = metadata.get("name") or metadata.get("generateName")
    return str(name) if isinstance(name, str | int) else ""
