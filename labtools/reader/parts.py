"""The parts of an input: its objects and their pods. What shows no object is an ``Unjudged``."""

import enum
import hashlib
import os
import pickle
from dataclasses import dataclass, field
from typing import ClassVar

from lab.manifest.read import Item, KeyPath
from lab.manifest.workloads import Object, Title, get_group, get_name
from labtools.unjudged.gaps import Gap, Unjudged


class Role(enum.Enum):
    """Whether an object has to be valid alone. A new rejection fails the check in any role."""

    DEPLOYED = enum.auto()
    BASE = enum.auto()
    """Something else builds on it, so it need not be complete. It can still be deployed alone."""
    MAYBE_PATCH = enum.auto()
    """Its name or its place suggests a patch. It is one if the API servers find it incomplete."""
    PATCH = enum.auto()
    """A kustomization lists it as a patch, and was not built."""
    DATA = enum.auto()
    """A chart or a kustomization may store its file in a ConfigMap or a Secret."""
    UNRENDERED = enum.auto()
    """Its file is input for helm or Kustomize, such as a template or values. Only their output is deployed."""


class Fit(enum.Enum):
    """Whether some values are meant for a chart. For a file beside it, :mod:`.fits` can only guess."""

    CERTAIN = enum.auto()
    LIKELY = enum.auto()
    """If the rendering fails, the file is named."""
    POSSIBLE = enum.auto()
    """Another chart knows more of it. It may be shared, so it is named if the rendering fails."""
    UNLIKELY = enum.auto()
    """The rendering can only add objects. The file is likely for another chart, or else named as unused."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeployedUnit:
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
    values: str = ""
    """The values file that tells it from other renderings of its chart."""
    fit: Fit = Fit.CERTAIN

    @classmethod
    def from_file(cls, file: str) -> DeployedUnit:
        return cls(name=file, folder=os.path.dirname(file) or ".")

    @property
    def overlay(self) -> str | None:
        """Its directory, if it is a kustomization."""
        return self.folder if self.is_rendered and not self.is_chart else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectPart:
    """An object of the input. With a ``gap``, it is not fit for an API server."""

    noun: ClassVar[str] = "object"
    item: Item = field(repr=False)
    written: Item | None = field(repr=False)
    """The object as its file has it, before any kustomization."""
    title: str
    """Its kind and its name."""
    unit: DeployedUnit
    namespace: str | None
    """None if neither the input nor ``-n`` names one."""
    names_namespace: bool
    """Whether it has that namespace without ``-n`` too."""
    role: Role
    gap: Gap | None = None
    original: str = ""
    """The key of the same object in a rendering with other values or, for one as written, in a build."""
    repeated_with: tuple[str, ...] = ()
    """The other values files with which its chart renders the same object."""

    @property
    def key(self) -> str:
        """Its source, kind, namespace and name."""
        return self.item.key

    @property
    def value(self) -> Object:
        value: Object = self.item.value
        return value

    @property
    def line(self) -> int | None:
        """Where it starts in its file, if that is known."""
        return self.written.first_line if self.written else None

    @property
    def group_kind(self) -> tuple[str, str]:
        """Such as ``("apps", "Deployment")``."""
        return get_group(self.value), str(self.value.get("kind"))

    def leave_unjudged(self, gap: Gap, error: str = "") -> Unjudged:
        """Return the record that says why it has no verdict."""
        group, kind = self.group_kind
        return Unjudged(
            gap,
            self.item.file,
            self.noun,
            error,
            line=self.line,
            title=self.title,
            subject=Title(kind, get_name(self.value)),
            group=group,
            namespace=self.namespace,
            values=self.unit.values,
            overlay=self.unit.overlay,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PodPart(ObjectPart):
    """The pod of a workload. ``owner`` is the key of that, and ``template`` the path to the pod in it."""

    noun: ClassVar[str] = "pod"
    owner: str
    template: KeyPath


Part = ObjectPart | Unjudged


def digest_object(obj: Object) -> bytes:
    """Return what the copies of an object have in common. JSON would not tell 1.10 from "1.10"."""
    return hashlib.sha256(pickle.dumps(obj)).digest()


def is_secret(obj: Object) -> bool:
    """Return whether an object is meant as a Secret, even with a mistyped header."""
    return str(obj.get("kind")).casefold() == "secret"
