"""Say whether two attempts are comparable, and what besides Kubernetes could explain a difference.

Code that shows two attempts side by side also prints the texts that :func:`contrast` returns. For example, if
``cpu`` was measured on a local node and on a busy droplet, the returned Contrast could have these fields:

* ``environment``: ``provider (local / digitalocean)``, so the attempts cannot share a table
* ``circumstances``: ``containerd (2.1.9 / 2.2.0)``, which alone would not prevent a shared table
* ``disturbances``: ``cpu on v1.37.1+k3s1: CPU steal time was 15%, ...``
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, replace

from lab.core import node_scripts
from lab.core.formatting import group_pairs, join_with_and
from lab.experiment.model import Experiment
from lab.results.identity import node_setup
from lab.results.identity.compare import compare
from lab.results.identity.stored import identify
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.results.store import Attempt
from lab.stages import by_name

NODE_SOFTWARE = ("kernel", "containerd", "runc", "image", "cpu_model")
"""The properties of a node that may differ between the columns of one result table. Reports mention any difference.

For example, k3s releases bundle different versions of containerd, and droplets have different CPU models.
"""
PARAMETER = "param/"
MAX_VALUE_CHARS = 40
NOT_RECORDED = "not recorded"


@dataclass(frozen=True, slots=True, kw_only=True)
class Contrast:
    """The possible causes, other than Kubernetes, of a difference between two attempts.

    Each cause is a short text for a report. It names either a difference, such as ``containerd (2.1.9 / 2.2.0)``, or a
    disturbance, such as CPU steal time.
    """

    inputs: tuple[str, ...] = ()
    environment: tuple[str, ...] = ()
    release: tuple[str, ...] = ()
    circumstances: tuple[str, ...] = ()
    """The differences that do not prevent two attempts from sharing a table, like their versions of containerd."""
    disturbances: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """The warnings on the verdicts of the claims in CLAIM.md, each as ``claim ID on VERSION: warning``."""

    @property
    def is_comparable(self) -> bool:
        """Whether the two attempts may share a table: their inputs, node and way of measuring are the same."""
        return not (self.inputs or self.environment or self.release)

    def list_differences(self) -> list[str]:
        """Return a text such as ``engine (user-mode / kvm)`` for each difference other than Kubernetes itself."""
        # The lab's own kernel is both software and a part of the environment.
        return list(dict.fromkeys([*self.circumstances, *self.environment, *self.inputs, *self.release]))


def contrast(before: Pool, after: Pool, experiment: Experiment) -> Contrast:
    """Return what, apart from the Kubernetes version, could explain why two attempts of a stage differ.

    The result has texts for a report. They name other differences, such as ``containerd (2.1.9 / 2.2.0)``, and
    disturbances, such as CPU steal time.
    """
    first = before.shown
    second = after.shown
    old = identify(first, experiment)
    new = identify(second, experiment)
    difference = compare(old, new)
    facts = format_changes(old.environment, new.environment, sorted({*old.environment, *new.environment}))
    inputs = [f"{first.stage} {name}" for name in difference.inputs if not name.startswith(PARAMETER)]
    inputs += _format_parameters(first, second, difference.inputs)
    release = _format_parameters(first, second, difference.release)
    other_scripts = node_scripts.list_replaced(first.cell.distro, second.cell.distro)
    if set(difference.release) - other_scripts:
        release.append(f"{first.stage}: the release of the lab")
    differences = Contrast(
        inputs=tuple(inputs),
        environment=(*facts, *node_setup.format_differences(old.setup, new.setup)),
        release=tuple(release),
        circumstances=(*_format_software(first, second), *_format_parallel_nodes(first, second)),
    )
    return combine([differences, list_doubts(before), list_doubts(after)])


def list_other_causes(first: Pool, second: Pool, experiment: Experiment) -> list[str]:
    """Return the differences, other than Kubernetes, that could explain why two attempts disagree.

    Each is a text such as ``containerd (2.1.9 / 2.2.0)``. Unlike :func:`contrast`, this function leaves out
    disturbances, warnings, and how many nodes ran in parallel.
    """
    differences = contrast(first, second, experiment)
    return replace(differences, circumstances=tuple(_format_software(first.shown, second.shown))).list_differences()


def combine(contrasts: Iterable[Contrast]) -> Contrast:
    """Merge several Contrast objects, which each list the caveats of a comparison. Keep each caveat only once."""
    texts: dict[str, list[str]] = {field.name: [] for field in fields(Contrast)}
    for part in contrasts:
        for name, collected in texts.items():
            collected.extend(getattr(part, name))
    return Contrast(**{name: tuple(dict.fromkeys(collected)) for name, collected in texts.items()})


def list_doubts(attempt: Pool) -> Contrast:
    """Return the reasons to doubt one attempt: disturbances, such as CPU steal time, and warnings.

    They are returned as a Contrast so that the caller can merge them with the differences between two attempts.
    """
    causes = [attempt.problem]
    if attempt.shown.observation is not None:
        causes.append(by_name[attempt.stage].describe_disturbance(attempt.shown.observation))
    label = attempt.cell.label
    warned = group_pairs((judgement.warning, judgement.claim) for judgement in attempt.judgements if judgement.warning)
    return Contrast(
        disturbances=tuple(f"{attempt.stage} on {label}: {cause}" for cause in causes if cause),
        warnings=tuple(f"{_name_claims(claims)} on {label}: {warning}" for warning, claims in warned.items()),
    )


def _name_claims(claims: Sequence[str]) -> str:
    return f"{'claims' if claims[1:] else 'claim'} {join_with_and(claims)}"


def get_software(attempt: Attempt) -> dict[str, str]:
    shown = attempt.environment.shown
    return {name: version for name, version in shown.items() if name in NODE_SOFTWARE}


def get_parameters(attempt: Attempt) -> dict[str, str]:
    """Return the parameters with which a stage was measured, such as ``{"eviction repetitions": "3"}``.

    Each key is the name of the stage, followed by the name of the parameter.
    """
    parameters = {}
    for name, value in attempt.stamp.inputs.items():
        if name.startswith(PARAMETER):
            parameters[f"{attempt.stage} {name.removeprefix(PARAMETER)}"] = str(value)
    return parameters


def format_changes(old: Mapping[str, object], new: Mapping[str, object], names: Iterable[str]) -> list[str]:
    """Return a text such as ``engine (user-mode / kvm)`` for each key in ``names`` whose value has changed.

    The value from ``old`` comes first, and the value from ``new`` second.
    """
    texts = []
    for name in names:
        before = str(old.get(name, NOT_RECORDED))
        after = str(new.get(name, NOT_RECORDED))
        if before != after:
            texts.append(f"{name} ({before[:MAX_VALUE_CHARS]} / {after[:MAX_VALUE_CHARS]})")
    return texts


def _format_parameters(first: Attempt, second: Attempt, inputs: Sequence[str]) -> list[str]:
    names = [f"{first.stage} {name.removeprefix(PARAMETER)}" for name in inputs if name.startswith(PARAMETER)]
    return format_changes(get_parameters(first), get_parameters(second), names)


def _format_software(first: Attempt, second: Attempt) -> list[str]:
    old = get_software(first)
    new = get_software(second)
    return [f"{name} ({old[name]} / {new[name]})" for name in sorted(old.keys() & new.keys()) if old[name] != new[name]]


def _format_parallel_nodes(first: Reading, second: Reading) -> list[str]:
    """Return a note if one attempt ran with more nodes in parallel than the other, or else an empty list.

    For example, ``["eviction: nodes in parallel (1 / 2)"]`` means one node for ``first`` and two for ``second``.
    Parallel nodes slow each other down, which affects only durations. There is therefore no note unless both
    attempts include a duration.
    """
    name = f"{first.stage}: nodes in parallel"
    old, new = (
        {name: attempt.extra.get("side_by_side", f"{NOT_RECORDED}, {attempt.run_id}")} for attempt in (first, second)
    )
    if old == new or not (_has_durations(first) and _has_durations(second)):
        return []
    return format_changes(old, new, [name])


def _has_durations(attempt: Reading) -> bool:
    if attempt.observation is None:
        return False
    values = by_name[attempt.stage].values(attempt.observation)
    return any(value.unit == "s" and value.rule.is_compared for value in values)
