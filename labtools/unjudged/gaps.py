"""The record of input that was not judged. Each command derives its text, its JSON and its exit code from it."""

import enum
from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass

from lab.manifest.workloads import Title

ARCHIVE = "archive"
CHART = "Helm chart"
KUSTOMIZATION = "kustomization"
TEMPLATE = "template"
VALUES_FILE = "values file"


class Gap(enum.Enum):
    """Why a part of the input was not judged."""

    TOOL_MISSING = enum.auto()
    TOOL_FAILED = enum.auto()
    NO_VERDICT = enum.auto()
    NO_LONGER_RENDERS = enum.auto()
    """Helm renders it for an earlier version, so the upgrade does this harm."""

    UNREADABLE = enum.auto()
    LINK = enum.auto()
    """It is, or has, a symbolic link that leads out of the input."""
    TEMPLATE = enum.auto()
    NO_HEADER = enum.auto()
    BUILD_FAILED = enum.auto()
    CHART_FAILED = enum.auto()
    REMOTE_BASE = enum.auto()
    REMOTE_DEPENDENCY = enum.auto()
    NOT_RENDERED = enum.auto()
    """The command renders only with ``--render``."""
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

    # These leave only pods open.
    OTHER_VALUES = enum.auto()
    FRAGMENT = enum.auto()
    DISABLED = enum.auto()
    BLOCK = enum.auto()
    CUSTOM = enum.auto()
    CODE = enum.auto()
    FIELD = enum.auto()
    SCOPE = enum.auto()
    ADMISSION = enum.auto()
    TEST = enum.auto()
    """A test that mentions pods. Nothing deploys those."""
    PARTLY_READ = enum.auto()
    """The answer stands without the rest, such as a version that the ``kubeVersion`` of a chart excludes."""

    def fails(self, *, allows_unjudged: bool = False) -> bool:
        """Return whether it fails the check. ``--allow-unjudged`` excuses only facts about the input."""
        return self in _ALWAYS_FAILING or (self in _FAILING and not allows_unjudged)

    @property
    def may_hide_object(self) -> bool:
        """Whether such a part could hold an object that the user has selected. It fails `lab check --strict`."""
        return self not in (Gap.OTHER_NAMESPACE, Gap.EMPTY, Gap.TOOL_SETTINGS, Gap.NO_OBJECT)


_ALWAYS_FAILING = frozenset({Gap.TOOL_MISSING, Gap.TOOL_FAILED, Gap.NO_VERDICT, Gap.NO_LONGER_RENDERS})
_FAILING = frozenset(
    {
        Gap.UNREADABLE, Gap.TEMPLATE, Gap.NO_HEADER, Gap.BUILD_FAILED, Gap.CHART_FAILED, Gap.REMOTE_BASE,
        Gap.REMOTE_DEPENDENCY, Gap.NOT_RENDERED, Gap.NOT_VALIDATED, Gap.LINK,
    }
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Unjudged:
    """A directory, file or object, and why it has no answer."""

    gap: Gap
    file: str
    noun: str = "file"
    error: str = ""
    """What the parser, helm, Kustomize or a server has said."""
    _: KW_ONLY
    line: int | None = None
    title: str = ""
    subject: Title | None = None
    """The object, which ``title`` describes. ``group`` is its API group."""
    group: str = ""
    namespace: str | None = None
    values: str = ""
    overlay: str | None = None
    """The values file or the kustomization that has rendered the object."""
    command: str = ""
    """One that gives the answer for it."""
    chart: str = ""
    """The chart that helm could not render with the ``values_files``."""
    values_files: tuple[str, ...] = ()
    is_deployed: bool = False
    """Whether it is a values file that breaks a chart with which it may be deployed."""


def list_distinct(parts: Iterable[Unjudged]) -> list[Unjudged]:
    """Return the parts as they are counted. A file with several errors is one part."""
    distinct = {(part.noun, index if part.title else part.file): part for index, part in enumerate(parts)}
    return list(distinct.values())


def name_values_once(parts: Iterable[Unjudged]) -> list[Unjudged]:
    """Return the parts with only the gravest gap of each values file, which several charts can share."""
    kept: dict[object, Unjudged] = {}
    for index, part in enumerate(parts):
        key = part.file if part.noun == VALUES_FILE else index
        if key not in kept or part.gap.value < kept[key].gap.value:
            kept[key] = part
    return list(kept.values())
