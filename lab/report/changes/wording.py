"""Say in words what an entry is about. All facts come from its changes."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any

from lab.manifest.workloads import get_mapping
from lab.report.changes.effects import Change, Effect
from lab.report.changes.entries import ChangeEntry, read_numbers
from lab.report.changes.quantities import Quantity, format_sides
from lab.responses.differences import OUTCOME
from lab.responses.paths import ABSENT, MISSING, Member, follow, format_json, format_steps

ARROW = "→"
INTERMITTENT = "(not in every attempt)"
MAX_VALUE_CHARS = 100
MAX_COUNTED_VALUES = 3
_ABOUT_RESOURCES = (Effect.CLASS, Effect.LIMITS)
_AMOUNTS = ("requests", "limits")
_CONTAINERS = {"initContainers": "init container", "containers": "container"}


def join_names(names: Sequence[str], most: int) -> str:
    distinct = list(dict.fromkeys(names))
    others = len(distinct) - most
    return f"{', '.join(distinct[:most])} and {others} more" if others > 1 else ", ".join(distinct)


def choose_example(entry: ChangeEntry) -> Change:
    """Return the largest change if both sides vary. Otherwise take the simplest pod among those with most values."""
    if _do_both_sides_vary(entry):
        return max(entry.changes, key=_measure_distance)
    measured = [below for below in entry.consequences if not below.first.quantity.answer]
    consequences = Counter(member for below in measured for member in below.members)
    return min(entry.changes, key=lambda change: (-consequences[change.member], len(describe_sent(change))))


def _measure_distance(change: Change) -> float:
    old, new = read_numbers(change)
    return abs((new or 0) - (old or 0))


def _do_both_sides_vary(entry: ChangeEntry) -> bool:
    numbers = [read_numbers(change) for change in entry.changes]
    return all(len(set(side)) > 1 and None not in side for side in zip(*numbers, strict=True))


def write_title(entry: ChangeEntry, example: Change) -> str:
    """Return what happens to all pods of an entry. A quotation is that of the example."""
    if example.quantity.has_counts:
        name = example.name if len({change.name for change in entry.changes}) == 1 else example.topic
        return f"{example.words or name}: {_format_counts(example.quantity, is_brief=True)}"
    if entry.effect is Effect.CLASS:
        return " becomes ".join(_format_sides(example))
    if example.name == OUTCOME:
        return f" {ARROW} ".join("no pod" if side == ABSENT else side for side in _format_sides(example))
    if example.words:
        return example.words
    if entry.effect in (Effect.KEPT, Effect.DROPPED):
        values = {format_json(change.find_sent()[1]) for change in entry.changes}
        is_short = len(values) == 1 and len(min(values)) <= 20
        return f"{example.topic}: {min(values)}" if is_short else example.topic
    names = {change.name for change in entry.changes}
    name = example.name if len(names) == 1 and entry.effect is not Effect.DEFAULT else example.topic
    if _do_both_sides_vary(entry):
        old, new = read_numbers(example)
        verb = "rises" if (new or 0) > (old or 0) else "falls"
        return f"{name} {verb}, at most {f' {ARROW} '.join(_format_sides(example))}"
    before, after = _abbreviate(_format_range(entry, 0), _format_range(entry, 1))
    if entry.effect is Effect.LIMITS and example.quantity.answer and ABSENT in (before, after):
        return f"{name} is now added ({after})" if before == ABSENT else f"{name} is no longer added (was {before})"
    return f"{name}: {before} {ARROW} {after}"


def _format_counts(quantity: Quantity, *, is_brief: bool) -> str:
    """Return a text such as ``OOMKilled in 0 of 3, and in 1 of 3; otherwise none (not in every attempt)``.

    The values that only the second side has come first, and those that both have come last.
    """
    old, new = Counter(quantity.a), Counter(quantity.b)
    *values, last = sorted(old + new, key=lambda value: (value in old, value in new, old[value] + new[value]))
    listed = values[:MAX_COUNTED_VALUES] if is_brief else values
    pairs = [format_sides([value], [last], quantity.unit, quantity.subject) for value in listed]
    if is_brief:
        pairs = [_abbreviate(*pair) for pair in pairs]
    clauses = []
    for value, (text, _) in zip(listed, pairs, strict=True):
        clauses.append(f"{text} in {old[value]} of {old.total()}, and in {new[value]} of {new.total()}")
    _, rest = pairs[0]
    if len(listed) < len(values):
        rest = f"one of {len(values) - len(listed) + 1} more values"
    counts = f"{'; '.join(clauses)}; otherwise {rest}"
    return f"{counts} {INTERMITTENT}" if quantity.is_intermittent else counts


def _format_sides(change: Change) -> tuple[str, str]:
    return format_sides(change.a, change.b, change.quantity.unit, change.quantity.subject)


def _format_range(entry: ChangeEntry, side: int) -> str:
    """Between several pods, the range is that of their medians."""
    if len({_format_sides(change)[side] for change in entry.changes}) == 1:
        return _format_sides(entry.first)[side]
    ordered = sorted(entry.changes, key=lambda change: read_numbers(change)[side] or 0)
    low, high = (_format_median(change, side) for change in (ordered[0], ordered[-1]))
    return low if low == high else f"between {low} and {high}"


def _format_median(change: Change, side: int) -> str:
    points = (change.a, change.b)[side]
    number = read_numbers(change)[side]
    if len(set(points)) == 1 or number is None or change.quantity.answer:
        return _format_sides(change)[side]
    text, _ = format_sides([number], [], change.quantity.unit, change.quantity.subject)
    return text


def _abbreviate(old: str, new: str) -> tuple[str, str]:
    """Cut long values between words, so that the place where they differ stays."""
    if max(len(old), len(new)) <= MAX_VALUE_CHARS:
        return old, new
    sides = [old.split(" "), new.split(" ")]
    start = _count_common(*(words[:-1] for words in sides))
    end = _count_common(*(words[:start:-1] for words in sides))
    prefix = "… " if start else ""
    suffix = " …" if end else ""
    before, after = (" ".join(words[start : len(words) - end]) for words in sides)
    return _cut(prefix + before + suffix), _cut(prefix + after + suffix)


def _count_common(old: Sequence[str], new: Sequence[str]) -> int:
    return len(list(takewhile(lambda pair: pair[0] == pair[1], zip(old, new, strict=False))))


def _cut(text: str) -> str:
    end = text.find(" ", MAX_VALUE_CHARS)
    return text if end < 0 else f"{text[:end]} …"


def format_whole(change: Change) -> str:
    """Return the quantity that a change is a part of, with its step and the whole of both values."""
    quantity = change.quantity
    _, _, name = quantity.key
    if quantity.has_counts:
        return f"{name}: {_format_counts(quantity, is_brief=False)}"
    old, new = format_sides(quantity.a, quantity.b, quantity.unit, quantity.subject)
    return f"{name}: {old} {ARROW} {new}"


def describe_sent(change: Change) -> str:
    """Return the part of the manifest that a change is about, unless its words already quote that."""
    manifest = change.owner.manifest
    if manifest is None or change.effect is Effect.REPORT:
        return ""
    if change.effect in _ABOUT_RESOURCES or "resources" in change.steps:
        if resources := _describe_resources(change):
            return resources
    keys, value = change.find_sent()
    if change.effect in (Effect.KEPT, Effect.DROPPED, Effect.DEFAULT) or len(keys) < 2:
        return ""
    is_quoted = value is not MISSING and not isinstance(value, dict | list) and format_json(value) in change.words
    _, nearest = follow(manifest, keys)
    return "" if is_quoted else f"{format_steps(keys)}: {_cut(format_json(nearest))}"


def _find_pod_spec(change: Change) -> Any:
    """Return the innermost spec on the way to a field: that of a pod, or of the template in a workload."""
    ends = [index + 1 for index, step in enumerate(change.steps) if step == "spec"]
    _, spec = follow(change.owner.manifest, change.steps[: ends[-1]] if ends else ("spec",))
    return spec if isinstance(spec, dict) and "containers" in spec else {}


def _describe_resources(change: Change) -> str:
    """Describe the pod's requests and limits. If the change names one resource or container, leave out the others."""
    spec = _find_pod_spec(change)
    if not spec:
        return ""
    steps = change.steps
    resource = ""
    if len(steps) > 1 and steps[-2] in _AMOUNTS:
        resource = steps[-1].name if isinstance(steps[-1], Member) else str(steps[-1])
    # The API server's words about a limit need only the limits.
    kinds = ("limits",) if change.words and "limits" in steps else _AMOUNTS
    parts = []
    if isinstance(spec.get("resources"), dict):
        if amounts := _format_resources(spec["resources"], kinds, resource):
            parts.append(f"pod {amounts}")
        elif not resource:
            parts.append(f"pod resources: {format_json(spec['resources'])}")
    for noun, container in _list_containers(spec, change):
        if amounts := _format_resources(get_mapping(container, "resources"), kinds, resource):
            parts.append(f"{noun} {container.get('name')} {amounts}")
    text = "; ".join(parts) or f"no {' or '.join(kinds)}"
    return f"{resource}: {text}" if resource else text


def _list_containers(spec: Any, change: Change) -> Iterator[tuple[str, Any]]:
    for field, noun in _CONTAINERS.items():
        containers = spec.get(field)
        if field in change.steps[:-1]:
            containers = [follow(change.owner.manifest, change.steps[: change.steps.index(field) + 2])[1]]
        elif any(step in _CONTAINERS for step in change.steps[:-1]):
            continue
        # A manifest that the API server rejects can have anything in place of a list.
        if isinstance(containers, list):
            yield from ((noun, container) for container in containers if isinstance(container, dict))


def _format_resources(resources: Any, kinds: Sequence[str], only: str) -> str:
    texts = {}
    for kind in kinds:
        given = get_mapping(resources, kind)
        amounts = [f"{name} {amount}" for name, amount in given.items()]
        if only:
            amounts = [str(given[only])] if only in given else []
        if amounts:
            texts[kind] = ", ".join(amounts)
    if len(texts) > len(set(texts.values())):
        return f"requests and limits {texts['limits']}"
    separator = ", " if only else " and "
    return separator.join(f"{kind} {text}" for kind, text in texts.items())
