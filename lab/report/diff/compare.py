"""Compare two sets of results for `lab diff`.

Each side is a set of stored attempts or a TOML file of published values, like ``results/published.toml``.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path

from lab.core.formatting import count, group_pairs
from lab.core.model import JSON, UsageError
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE
from lab.report.article_claims import hash_pods
from lab.report.changes import shared_cores
from lab.report.changes.quantities import SHARED_CORES, Quantity, classify_change, get_numbers
from lab.report.changes.sides import CellResults, Description, EffectValue, Side
from lab.report.changes.subjects import ExperimentSubjects, Subject
from lab.report.diff.cell_pairs import (
    Pair,
    drop_shared,
    has_only_shared,
    label_pairs,
    list_shared,
    list_unpaired,
    pair_cells,
)
from lab.report.published import Key, Point
from lab.responses.differences import Difference, Direction, Impact, compare_answers, pair_answers
from lab.responses.documents import Answers, Source, read_answers
from lab.results.contrast import Contrast, combine, contrast, format_changes, list_doubts
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.stages.common.values.declarations import EXACT, SAMPLED, Rule
from lab.stages.common.values.pod_values import CLASS_FIELDS

FindSubject = Callable[[str], Subject]
"""Returns the pod with a name, or the node for an empty one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectPair:
    label: str
    version: str
    a: EffectValue
    b: EffectValue
    is_noise: bool = False
    """Whether it differs only as much as attempts do, or is computed from times that shared cores can explain."""

    def as_json(self) -> JSON:
        return {
            "effect": self.label,
            "cell": self.version,
            "a": self.a.text,
            "b": self.b.text,
            "good": [self.a.good, self.b.good],
            "reference": [self.a.is_reference, self.b.is_reference],
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class ComparedAnswers:
    """The whole answers of one stage on a pair of cells: how many were compared, and their differences."""

    stage: str
    label: str
    reference: tuple[bool, bool]
    total: int
    rows: Sequence[Quantity]
    unreadable: Sequence[str]
    refusals: Mapping[str, Sequence[str]]
    """The reasons for each action that a side has rejected, by its raw file."""
    unanswered: tuple[Sequence[str], Sequence[str]]
    """For each side, the pods whose dry run only the other side has."""

    @property
    def differing(self) -> int:
        """The answers with a difference that timing cannot explain, or that decides whether a pod fails."""
        differences = [row.answer for row in self.rows if row.answer]
        return len({entry.request for entry in differences if not entry.is_timed or entry.impact is not Impact.REPORT})


@dataclass(frozen=True, slots=True, kw_only=True)
class Diff:
    """The result of a comparison. ``rows`` has the values that the stages declare."""

    a: Side
    b: Side
    effects: Sequence[EffectPair]
    rows: Sequence[Quantity]
    contrast: Contrast
    answers: Sequence[ComparedAnswers] = ()
    shared: Sequence[Pool] = ()
    """The attempts that are on both sides. They are left out, unless both sides are the same in all."""
    is_with_itself: bool = False
    """Whether nothing remains without them."""
    unpaired: tuple[Sequence[str], Sequence[str]] = ((), ())
    """For each side, its versions and stages that the other side lacks."""
    to_measure_alone: Sequence[Reading] = ()
    """The user's attempts with a difference in time that shared cores can explain. The reference is not theirs."""

    @property
    def answer_rows(self) -> list[Quantity]:
        return [row for part in self.answers for row in part.rows]

    @property
    def unreadable(self) -> list[str]:
        """The raw files that should have had answers."""
        return [file for part in self.answers for file in part.unreadable]

    def count_answers(self) -> int:
        return sum(part.total for part in self.answers)

    def count_values(self) -> int:
        return sum(len(row.versions) for row in self.rows) - self.count("missing")

    def list_changes(self) -> list[Quantity]:
        """Return the declared values that changed, and the differences in the answers."""
        return [*(row for row in self.rows if row.change == "changed"), *self.answer_rows]

    def list_slowed(self) -> list[Quantity]:
        """Return the times whose difference shared cores can explain."""
        return [row for row in self.rows if row.change == SHARED_CORES]

    def count(self, change: str) -> int:
        return sum(len(row.versions) for row in self.rows if row.change == change)

    def summarize(self) -> str:
        """Summarise the changes in one sentence. Beside the user's own values, those of the reference do not count."""
        if self.is_with_itself:
            return f"From {self.a.title} to {self.b.title}: the same attempts are on both sides, so nothing is compared"
        without_fillers = self.drop_fillers()
        parts = [*without_fillers._summarize_breaks(), without_fillers.summarize_effects(), *self.summarize_counts()]
        return f"From {self.a.title} to {self.b.title}: {'; '.join(filter(None, parts))}"

    def summarize_counts(self) -> list[str]:
        """Count the values and answers that changed, and those that were compared."""
        without_fillers = self.drop_fillers()
        total = without_fillers.count_values()
        parts = [f"{without_fillers.count('changed')} of {total} values changed"]
        if missing := without_fillers.count("missing"):
            parts.append(f"{missing} were measured on one side only")
        if fillers := sum(len(row.versions) for row in self.rows) - total - missing:
            parts.append(f"{fillers} more involve the reference")
        if differing := sum(part.differing for part in without_fillers.answers):
            parts.append(f"{differing} of the cluster's {count(without_fillers.count_answers(), 'answer')} changed")
        return parts

    def is_filler(self, reference: tuple[bool, bool]) -> bool:
        """Return whether a value of the reference stands in a side that is otherwise the user's."""
        sides = zip(reference, (self.a, self.b), strict=True)
        return any(is_reference and not side.is_reference for is_reference, side in sides)

    def drop_fillers(self) -> Diff:
        """Return the comparison without those values."""
        return replace(
            self,
            rows=[row for row in self.rows if not self.is_filler(row.reference)],
            effects=[pair for pair in self.effects if not self.is_filler((pair.a.is_reference, pair.b.is_reference))],
            answers=[part for part in self.answers if not self.is_filler(part.reference)],
        )

    def _summarize_breaks(self) -> list[str]:
        """Count the pods that only the second side rejects or ends."""
        breaks = [row.answer for row in self.answer_rows if row.answer and row.answer.is_breaking]
        pods = sorted({(entry.impact, _name_break(entry), entry.request.pod) for entry in breaks})
        by_words = group_pairs((words, pod) for _, words, pod in pods)
        return [f"{count(len(names), 'pod')} newly {words}" for words, names in by_words.items()]

    def summarize_effects(self) -> str:
        """Count the effects that are better or worse.

        They are only those that claims declare. So "nothing" needs an effect that has a direction, and no change beside
        them that rejects a pod, lowers its class or may be a failure. Two copies of the same results need none.
        """
        transitions = [(effect.a.rating, effect.b.rating) for effect in self.effects]
        numbers = {"better": transitions.count((False, True)), "worse": transitions.count((True, False))}
        has_direction = any(None not in transition or self._is_copy for transition in transitions)
        has_harm = any(map(_may_be_harm, self.list_changes()))
        knows_all = has_direction and not has_harm
        return ", ".join(f"{number or 'nothing'} {word}" for word, number in numbers.items() if number or knows_all)

    @property
    def _is_copy(self) -> bool:
        return bool(self.shared) and self.a.measurements == self.b.measurements

    def list_origins(self) -> list[str]:
        """Return sentences that say who measured each side, when and where."""
        if self.a.origins == self.b.origins:
            return [*(f"{origin}." for origin in self.a.origins), *self._describe_shared()]
        sentences = []
        for side in (self.a, self.b):
            sentences += [f"{side.name}: {origin}." for origin in side.origins]
        return [*sentences, *self._describe_shared()]

    def _describe_shared(self) -> list[str]:
        if not self.shared:
            return []
        if self._is_copy:
            return ["The same attempts are on both sides."]
        versions = ", ".join(dict.fromkeys(attempt.cell.label for attempt in self.shared))
        attempts = count(sum(len(result.compared) for result in self.shared), "attempt")
        return [f"Not compared, because both sides have the same one: {attempts} of {versions}."]

    def as_json(self) -> JSON:
        """Return the JSON representation, including all data points."""
        return {
            "a": self.a.name,
            "b": self.b.name,
            "result": self.summarize(),
            "origins": self.list_origins(),
            "inputs_that_differ": self.contrast.list_differences(),
            "comparable": self.contrast.is_comparable,
            "disturbances": self.contrast.disturbances,
            "warnings": self.contrast.warnings,
            "effects": [effect.as_json() for effect in self.effects],
            "values": [row.as_json() for row in self.rows],
            "answers": [row.as_json() for row in self.answer_rows],
            "answers_compared": self.count_answers(),
            "unreadable_files": self.unreadable,
        }


def _may_be_harm(quantity: Quantity) -> bool:
    is_unrated = quantity.impact is Impact.FAILURE and quantity.direction is Direction.NEITHER
    return is_unrated or quantity.direction is Direction.WORSE


def _name_break(difference: Difference) -> str:
    if difference.impact is Impact.REJECTION:
        return "rejected"
    _, outcome = difference.found.values
    return "pending" if outcome.phase == "Pending" else "evicted or ended"


def compare(a: Side, b: Side, experiment: Experiment, root: Path | None = None) -> Diff:
    """Compare the quantities of both sides. Raise UsageError if no cells match.

    The paths of manifests are relative to ``root``, or else to the experiment.
    """
    pairs = pair_cells(a.cells, b.cells)
    if not pairs:
        raise UsageError(f"{a.name} and {b.name} have no version in common")
    shared = list_shared(pairs)
    # A published file is a selection.
    unpaired = ((), ()) if a.is_published or b.is_published else list_unpaired(a.cells, b.cells, pairs)
    is_with_itself = has_only_shared(pairs) and not _are_copies(a, b)
    # Whoever names the same results twice gets their values.
    if a.measurements != b.measurements:
        pairs = drop_shared(pairs)
    labels = label_pairs(pairs)
    subjects = _find_subjects(pairs, experiment, root or experiment.folder)
    answers = _compare_answers(pairs, labels, subjects)
    rows = _drop_repeated(_compare_quantities(a, b, pairs, labels))
    return Diff(
        a=a,
        b=b,
        effects=_pair_effects(pairs, labels),
        rows=[_explain(row, subjects[row.key[0]], answers) if row.change == "changed" else row for row in rows],
        contrast=_contrast_sides(a, b, pairs, experiment),
        answers=answers,
        shared=shared,
        is_with_itself=is_with_itself,
        unpaired=unpaired,
        to_measure_alone=_list_slowed_attempts(rows, pairs, labels),
    )


def _list_slowed_attempts(rows: Sequence[Quantity], pairs: Sequence[Pair], labels: Sequence[str]) -> list[Reading]:
    slowed = {(row.key[0], label) for row in rows if row.change == SHARED_CORES for label in row.versions}
    attempts = []
    for pair, label in zip(pairs, labels, strict=True):
        for cell in pair:
            attempts += [attempt for stage, attempt in cell.attempts.items() if (stage, label) in slowed]
    return [attempt.shown for attempt in attempts if not attempt.is_reference]


def _are_copies(a: Side, b: Side) -> bool:
    """Two names of one version, such as 1.37 and v1.37.1, are no copies: their user expects two results."""
    old, new = ({attempt.shown.path for cell in side.cells for attempt in cell.attempts.values()} for side in (a, b))
    return a.measurements == b.measurements and (old != new or len(a.cells) > 1)


def compare_attempts(a: Side, b: Side, find: FindSubject) -> Diff:
    """Compare the values and answers of two sides of one attempt each, whose pods come from no experiment's files."""
    pairs = pair_cells(a.cells, b.cells)
    answers = _compare_answers(pairs, [""], dict.fromkeys(b.stages, find))
    rows = _compare_quantities(a, b, pairs, [""])
    explained = [_explain(row, find, answers) if row.change == "changed" else row for row in rows]
    return Diff(a=a, b=b, effects=(), rows=explained, contrast=Contrast(), answers=answers)


def _find_subjects(pairs: Sequence[Pair], experiment: Experiment, root: Path) -> dict[str, FindSubject]:
    cells = [cell for pair in pairs for cell in pair]
    attempts = group_pairs((stage, result.shown) for cell in cells for stage, result in cell.attempts.items())
    stages = {*attempts, *(stage for cell in cells for stage, _, _ in cell.points)}
    return {stage: ExperimentSubjects(experiment, attempts.get(stage, ()), root).find for stage in stages}


def _explain(row: Quantity, find: FindSubject, answers: Sequence[ComparedAnswers]) -> Quantity:
    """Return a changed value with its pod. A declared response also gets the reasons for its rejection."""
    stage, pod, _ = row.key
    owner = find(pod)
    if not row.rule.is_response:
        return replace(row, owner=owner)
    if not pod:
        owner = Subject(name=f"step {row.description.step}", noun="step")
    file, _, _ = str(row.description.source).partition(":")
    for part in answers:
        if part.stage == stage and part.label in row.versions:
            return replace(row, owner=owner, words=tuple(part.refusals.get(file, ())))
    return replace(row, owner=owner)


def _compare_answers(
    pairs: Sequence[Pair], labels: Sequence[str], subjects: Mapping[str, FindSubject]
) -> list[ComparedAnswers]:
    compared = []
    for (left, right), label in zip(pairs, labels, strict=True):
        for stage in [stage for stage in left.attempts if stage in right.attempts]:
            first = left.attempts[stage]
            second = right.attempts[stage]
            if first.shown.observation is not None and second.shown.observation is not None:
                compared.append(_compare_stage(first.shown, second.shown, label, subjects[stage]))
    return compared


def _compare_stage(first: Reading, second: Reading, label: str, find: FindSubject) -> ComparedAnswers:
    old = read_answers(first.raw())
    new = read_answers(second.raw())
    pods = _list_given_pods(first) & _list_given_pods(second)
    reference = (first.is_reference, second.is_reference)
    rows = []
    for difference in compare_answers(old, new, pods):
        rows.append(Quantity.from_answer(difference, second.stage, find(difference.request.pod), label, reference))
    unreadable = []
    for attempt, answers in ((first, old), (second, new)):
        unreadable += [f"{attempt.place}/raw/{file}" for file in answers.unreadable]
    return ComparedAnswers(
        stage=second.stage,
        label=label,
        reference=reference,
        total=len(pair_answers(old, new, pods)),
        rows=rows,
        unreadable=unreadable,
        refusals=_list_refusals(old) | _list_refusals(new),
        unanswered=(_list_unanswered(old, new), _list_unanswered(new, old)),
    )


def _list_given_pods(attempt: Reading) -> set[str]:
    """Return the names that the pods of its manifests can have. That of a static pod ends with the node's."""
    cases = [name.removeprefix("manifest/") for name in attempt.stamp.inputs if name.startswith("manifest/")]
    return {*cases, *(f"{name}-{NODE}" for name in cases)}


def _list_refusals(answers: Answers) -> dict[str, Sequence[str]]:
    actions = [answer for request, answer in answers.by_request.items() if request.source is Source.ACTION]
    return {answer.file: answer.content["rejection"] for answer in actions if answer.content["rejection"]}


def _list_unanswered(answers: Answers, other: Answers) -> list[str]:
    dry_runs = [request for request in other.by_request if request.source is Source.DRY_RUN]
    return [request.pod for request in dry_runs if request not in answers.by_request]


def _pair_effects(pairs: Sequence[Pair], labels: Sequence[str]) -> list[EffectPair]:
    effects = []
    for (left, right), label in zip(pairs, labels, strict=True):
        for name, old in left.effects.items():
            if name in right.effects:
                new = right.effects[name]
                is_noise = old.rating == new.rating and (_is_variation(old, new) or _is_noise(old, left, right))
                effects.append(EffectPair(label=name, version=label, a=old, b=new, is_noise=is_noise))
    return effects


def _is_variation(old: EffectValue, new: EffectValue) -> bool:
    """Return whether attempts of the same version could differ as much. One reading of samples cannot tell."""
    sides = (old.points, new.points)
    # A whole list of samples is another text in each attempt.
    has_varying_texts = any(len(set(points)) > 1 and not get_numbers(points) for points in sides)
    if old.reads_samples and (min(map(len, sides)) < 2 or has_varying_texts):
        return True
    rule = SAMPLED if old.reads_samples or _has_varying_numbers(sides) else EXACT
    return max(map(len, sides)) > 1 and classify_change(*sides, rule) in ("same", "slight")


def _has_varying_numbers(sides: Sequence[Sequence[Point]]) -> bool:
    return any(len(set(get_numbers(points))) > 1 for points in sides)


def _is_noise(effect: EffectValue, left: CellResults, right: CellResults) -> bool:
    """A claim has singled out these times, so even one measurement of them counts."""
    descriptions = {**left.descriptions, **right.descriptions}
    keys = [key for key, entry in descriptions.items() if key[0] == effect.stage and entry.time_name in effect.times]
    for key in keys:
        values = _pair_values(key, left, right)
        change = classify_change(values.a, values.b, values.rule)
        if change == "missing" or (change == "changed" and not _can_cores_explain(key, values.rule, left, right)):
            return False
    return bool(keys)


def _can_cores_explain(key: Key, rule: Rule, left: CellResults, right: CellResults) -> bool:
    description = left.descriptions.get(key) or right.descriptions.get(key, Description())
    old = get_numbers(left.points[key])
    new = get_numbers(right.points[key])
    if not (description.time_name and old and new) or description.time_name in shared_cores.TIMERS:
        return False
    attempts = (left.measured_in.get(key, ()), right.measured_in.get(key, ()))
    return shared_cores.can_explain((old, new), attempts, rule)


def _compare_quantities(a: Side, b: Side, pairs: Sequence[Pair], labels: Sequence[str]) -> list[Quantity]:
    """Return a row per quantity, which the versions with the same values share."""
    merged: dict[Quantity, list[str]] = {}
    descriptions: dict[Key, Description] = {}
    for (left, right), label in zip(pairs, labels, strict=True):
        # Published values are a selection, so only there is an absent value no difference.
        if a.is_published or b.is_published:
            keys = left.points.keys() & right.points.keys()
        else:
            keys = left.points.keys() | right.points.keys()
        descriptions |= {**left.descriptions, **right.descriptions}
        for key in keys:
            merged.setdefault(_pair_values(key, left, right), []).append(label)
    published = (a.is_published, b.is_published)
    rows = []
    for quantity, versions in merged.items():
        description = descriptions.get(quantity.key, Description())
        rows.append(replace(quantity, versions=tuple(versions), published=published, description=description))
    # A quantity stands where it last occurs.
    all_keys = chain.from_iterable(cell.points for cell in (*a.cells, *b.cells))
    positions = {key: position for position, key in enumerate(all_keys)}
    return sorted(rows, key=lambda row: positions[row.key])


def _pair_values(key: Key, left: CellResults, right: CellResults) -> Quantity:
    """Return a quantity without its versions and its description."""
    old = tuple(left.points.get(key, ()))
    new = tuple(right.points.get(key, ()))
    unit = left.units.get(key) or right.units.get(key, "")
    rule = left.rules.get(key) or right.rules.get(key) or _guess_rule(old + new)
    may_be_sampled = any(cell.rules.get(key, EXACT).is_sampled_if_varying for cell in (left, right))
    if may_be_sampled and _has_varying_numbers((old, new)):
        rule = SAMPLED
    stage, _, _ = key
    reference = (stage in left.reference_stages, stage in right.reference_stages)
    # A published aggregate has the repetitions of its publication, which the file does not count.
    counted = [cell.repetitions[stage] for cell in (left, right) if rule.is_aggregate and stage in cell.repetitions]
    change = classify_change(old, new, rule, unit)
    if change == "changed" and _can_cores_explain(key, rule, left, right):
        change = SHARED_CORES
    repetitions = min(counted, default=1)
    attempts = [len({attempt.path for attempt in cell.measured_in.get(key, ())}) for cell in (left, right)]
    is_measurement = rule.is_sampled and get_numbers(old + new)
    return Quantity(
        key=key,
        unit=unit,
        a=old,
        b=new,
        versions=(),
        change=change,
        rule=rule,
        reference=reference,
        repetitions=repetitions,
        has_counts=min(attempts) > 0 and max(attempts) > 1 and not is_measurement,
    )


def _contrast_sides(a: Side, b: Side, pairs: Sequence[Pair], experiment: Experiment) -> Contrast:
    if a.is_published or b.is_published:
        return _contrast_with_published(a, b, pairs)
    contrasts = []
    for left, right in pairs:
        for stage, attempt in left.attempts.items():
            if stage in right.attempts:
                contrasts.append(contrast(attempt, right.attempts[stage], experiment))
    return combine(contrasts)


def _contrast_with_published(a: Side, b: Side, pairs: Sequence[Pair]) -> Contrast:
    """A published file has no attempts, and names only some of its inputs."""
    known = [name for name in a.inputs if name in b.inputs]
    contrasts = [Contrast(inputs=tuple(format_changes(a.inputs, b.inputs, known)))]
    digests = {**a.pod_digests, **b.pod_digests}
    for left, right in pairs:
        for attempt in (*left.attempts.values(), *right.attempts.values()):
            contrasts.append(list_doubts(attempt))
            if attempt.stage in digests and hash_pods(attempt.shown) != digests[attempt.stage]:
                contrasts.append(Contrast(inputs=(f"the pods of {attempt.stage}",)))
    return combine(contrasts)


def _guess_rule(points: Sequence[Point]) -> Rule:
    """Return the rule for two published values, which declare none. Ranges and fractions are samples."""
    is_sampled = len(points) > 2 or any(number % 1 for number in get_numbers(points))
    return SAMPLED if is_sampled else EXACT


def _drop_repeated(rows: Sequence[Quantity]) -> list[Quantity]:
    """The class and kernel stages read the same values. Where they agree, keep the stage that is about the value."""
    about_class = {declared.quantity for declared in CLASS_FIELDS}
    present = set(rows)
    kept = []
    for row in rows:
        stage, pod, quantity = row.key
        owner = "class" if quantity in about_class else "kernel"
        is_incidental = stage in ("class", "kernel") and stage != owner
        if not (is_incidental and replace(row, key=(owner, pod, quantity)) in present):
            kept.append(row)
    return kept
