"""Decide what one API server is asked."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.manifest.workloads import Object
from labtools.check.definitions import Definition, Definitions
from labtools.check.pods import derive_pods
from labtools.check.scopes import Scope, ScopeIndex, UnmatchedPolicy
from labtools.reader.kept import InputParts
from labtools.reader.parts import ObjectPart
from labtools.reader.rendering import ChartRendering


@dataclass(frozen=True, slots=True, kw_only=True)
class Submission:
    """An object or a pod to send, with what must exist first."""

    key: str
    obj: Object
    namespace: str | None = None
    scope: Scope
    definitions: tuple[Definition, ...] = ()
    """Each of them judges it, unless Kubernetes serves its kind."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Questions:
    """All objects and pods as one version sees them, and the submissions among them."""

    source: InputParts
    parts: Sequence[ObjectPart]
    renderings: Sequence[ChartRendering]
    submissions: Sequence[Submission]
    definitions: Definitions
    unmatched_policies: Sequence[UnmatchedPolicy]


def plan_questions(source: InputParts, renderings: Sequence[ChartRendering] = ()) -> Questions:
    read = [*source.parts, *(part for rendering in renderings for part in rendering.parts)]
    objects = [part for part in read if isinstance(part, ObjectPart)]
    parts = [*objects, *derive_pods(objects)]
    scopes = ScopeIndex(source, objects)
    definitions = Definitions(objects)
    submissions = []
    for part in parts:
        if part.gap is None:
            submission = Submission(
                key=part.key,
                obj=part.value,
                namespace=part.namespace,
                scope=scopes.find(part),
                definitions=definitions.choose(part),
            )
            submissions.append(submission)
    return Questions(
        source=source,
        parts=parts,
        renderings=renderings,
        submissions=submissions,
        definitions=definitions,
        unmatched_policies=scopes.list_unmatched(parts),
    )
