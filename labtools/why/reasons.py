"""Explain a pod's QoS class and select the changes that raise it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.defaults import COMPUTE, PodResources, Requirements, apply_defaults, read_pod
from lab.rules.expected import REGULAR_CONTAINER, iter_containers
from lab.rules.qos import Behaviour, classify_defaulted, get_deciding_block
from labtools.admission.limit_ranges import read_constraints
from labtools.admission.notation import CONTAINER_KINDS, POD_LEVEL_BLOCK, Notation, format_resource
from labtools.admission.resource_errors import find_resource_errors
from labtools.why.advice import ResourceChange, apply_changes, spell_out, suggest_budget, suggest_changes

CLASSES = (BEST_EFFORT, BURSTABLE, GUARANTEED)
_ZERO = Fraction(0)


@dataclass(frozen=True, slots=True)
class Clause:
    """A statement about a pod, such as "container `app` requests less than its limit (CPU 1 < 2)"."""

    text: str
    brief: str = ""
    """A shorter form for a table, if there is one: "`app` requests < limit"."""
    general: str = ""
    """The text without its quantities, if it has any."""

    def drop_quantities(self) -> Clause:
        """Return the clause without the values of requests and limits."""
        return Clause(self.general or self.text, self.brief)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reason:
    """A pod's QoS class, the clauses that explain it, and the ``changes`` that lead to the ``higher`` class.

    ``higher`` is empty for a Guaranteed pod, and ``changes`` is empty if there is no simple fix. ``budget`` is an
    alternative that reaches Guaranteed with pod-level resources alone.
    """

    qos: str
    clauses: tuple[Clause, ...]
    higher: str
    changes: tuple[ResourceChange, ...] = ()
    budget: ResourceChange | None = None

    @property
    def because(self) -> tuple[str, ...]:
        """The full text of the clauses."""
        return tuple(clause.text for clause in self.clauses)


def explain_class(
    spec: Mapping[str, Any],
    behaviour: Behaviour,
    limit_ranges: Sequence[Mapping[str, Any]] = (),
    *,
    advise: bool = True,
) -> Reason:
    """Explain the class of a pod spec before defaulting. Raise ParseError if it is malformed."""
    pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
    qos = classify_defaulted(pod, behaviour)
    notation = Notation(spec, limit_ranges)
    block = get_deciding_block(pod, behaviour)
    if block is None:
        clauses = tuple(_explain_containers(spec, pod, qos, notation))
    elif pod.filled_block is None:
        clauses = (Clause(_explain_empty_block(pod)),)
    else:
        clauses = (_explain_pod_level(block, read_pod(spec).block, qos, notation),)
    if qos == GUARANTEED or not advise:
        return Reason(qos=qos, clauses=clauses, higher="")

    def classify_after(changes: Sequence[ResourceChange]) -> str:
        """Return the class after the changes, or the current class if the API server would reject them."""
        changed = apply_changes(spec, changes)
        defaulted = apply_defaults(changed, behaviour.defaults, limit_ranges)
        is_rejected = any(find_resource_errors(changed, defaulted, behaviour, limit_ranges))
        return qos if is_rejected else classify_defaulted(defaulted, behaviour)

    constraints = read_constraints(limit_ranges)
    candidate = spell_out(spec, suggest_budget(pod, constraints), notation)
    budget = candidate if block is None and classify_after([candidate]) == GUARANTEED else None
    for option in suggest_changes(spec, pod, block, qos, constraints):
        changes = tuple(spell_out(spec, change, notation) for change in option)
        higher = classify_after(changes)
        if CLASSES.index(higher) > CLASSES.index(qos):
            return Reason(qos=qos, clauses=clauses, higher=higher, changes=changes, budget=budget)
    if budget:
        # The maximum per pod leaves no room for more container limits, but the containers can share it.
        return Reason(qos=qos, clauses=clauses, higher=GUARANTEED, changes=(budget,))
    return Reason(qos=qos, clauses=clauses, higher=CLASSES[CLASSES.index(qos) + 1])


def _explain_empty_block(pod: PodResources) -> str:
    subject = "the empty `resources` next to `containers`"
    for container in pod.all_containers:
        if any(container.requests.get(name) or container.limits.get(name) for name in COMPUTE):
            return f"{subject} hides what the containers request"
    return f"{subject} determines the class"


def _explain_best_effort(containers: Sequence[tuple[str, str, Requirements]]) -> Iterator[Clause]:
    if len(containers) > 1:
        subject = brief_subject = "no container has"
    elif containers:
        container_name, _, _ = containers[0]
        brief_subject = f"`{container_name}` has no"
        subject = f"container {brief_subject}"
    else:
        subject = brief_subject = "it has no"
    yield Clause(f"{subject} CPU or memory requests or limits", f"{brief_subject} requests or limits")
    names: list[str] = []
    for _, _, container in containers:
        names += [*container.requests, *container.limits]
    if any(name in COMPUTE for name in names):
        yield Clause("a quantity of 0 counts as unset")
    others = dict.fromkeys(name for name in names if name not in COMPUTE)
    if others:
        verb = "do" if len(others) > 1 else "does"
        yield Clause(f"{', '.join(others)} {verb} not count")


def _explain_containers(spec: Mapping[str, Any], pod: PodResources, qos: str, notation: Notation) -> Iterator[Clause]:
    containers = list(iter_containers(spec, pod))
    if qos == BEST_EFFORT:
        yield from _explain_best_effort(containers)
    elif qos == GUARANTEED:
        yield Clause("every container has CPU and memory limits and equal requests", "requests equal limits")
    else:
        for name, kind, container in containers:
            if gaps := _list_gaps(container, notation):
                subject = f"{CONTAINER_KINDS[kind]} `{name}`"
                brief_subject = f"`{name}`" if kind == REGULAR_CONTAINER else subject
                yield _join_gaps(subject, brief_subject, gaps)


def _explain_pod_level(block: Requirements, declared: Requirements | None, qos: str, notation: Notation) -> Clause:
    if qos == BEST_EFFORT:
        return Clause(f"{POD_LEVEL_BLOCK} determines the class and sets no CPU or memory above 0")
    if qos == GUARANTEED:
        text = f"{POD_LEVEL_BLOCK} has CPU and memory limits and equal requests"
        return Clause(text, f"{POD_LEVEL_BLOCK} has limits and equal requests")
    requests = {} if declared is None else declared.requests
    defaulted = [name for name in COMPUTE if name not in requests]
    return _join_gaps(POD_LEVEL_BLOCK, POD_LEVEL_BLOCK, _list_gaps(block, notation, defaulted))


def _join_gaps(subject: str, brief_subject: str, gaps: Sequence[Clause]) -> Clause:
    text = " and ".join(gap.text for gap in gaps)
    brief = " and ".join(gap.brief for gap in gaps)
    general = " and ".join(gap.general for gap in gaps)
    return Clause(f"{subject} {text}", f"{brief_subject} {brief}", f"{subject} {general}")


def _list_gaps(resources: Requirements, notation: Notation, defaulted: Sequence[str] = ()) -> list[Clause]:
    """List why these resources are not Guaranteed. ``defaulted`` lists requests derived from the containers."""
    unlimited = []
    below = []
    for name in COMPUTE:
        limit = resources.limits.get(name)
        if not limit:
            unlimited.append(format_resource(name))
        elif resources.requests.get(name, _ZERO) != limit:
            below.append(name)
    gaps = []
    if unlimited:
        noun = "limits" if len(unlimited) > 1 else "limit"
        text = f"has no {' and '.join(unlimited)} {noun}"
        brief = "has no limits" if len(unlimited) > 1 else text
        gaps.append(Clause(text, brief, text))
    if below:
        comparisons = ", ".join(_compare_with_limit(resources, name, notation) for name in below)
        if all(name in defaulted for name in below):
            noun = "higher limits" if len(below) > 1 else "a higher limit"
            general = brief = f"has {noun} than its containers request"
        else:
            noun = "limits" if len(below) > 1 else "limit"
            general = f"requests less than its {noun}"
            brief = f"requests < {noun}"
        gaps.append(Clause(f"{general} ({comparisons})", brief, general))
    return gaps


def _compare_with_limit(resources: Requirements, name: str, notation: Notation) -> str:
    request = notation.format(name, resources.requests.get(name, _ZERO))
    limit = notation.format(name, resources.limits[name])
    return f"{format_resource(name)} {request} < {limit}"
