"""Let a step name any pod or object as ``KIND/NAME``, such as ``resourcequota/team-a``.

Objects that share a name are one case. A step that names one of them gets a case with only that object.
"""

from collections.abc import Mapping
from dataclasses import replace

from msgspec import structs

from lab.experiment.cases import Case
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple

ACTIONS = ("apply", "delete")
POD_ACTIONS = ("exec", "patch", "resize")


def resolve_names(experiment: Experiment) -> Experiment:
    """Return the experiment with a case for each ``KIND/NAME`` of its steps. An unknown name stays as it is."""
    cases = dict(experiment.cases)
    tables = [dict(table) for table in experiment.step_tables]
    for table in tables:
        for action in table.keys() & ACTIONS:
            names = to_tuple(table[action])
            resolved = tuple(_resolve(name, cases, experiment) for name in names)
            if resolved != names:
                table[action] = list(resolved)
        for action in table.keys() & POD_ACTIONS:
            if pod := _find_pod(table[action].get("pod") or "", experiment):
                table[action] = table[action] | {"pod": pod}
    if tables == experiment.step_tables and cases.keys() == experiment.cases.keys():
        return experiment
    applied = {name for table in tables for name in to_tuple(table.get("apply"))}
    parts = _separate_applied(cases, applied)
    for table in tables:
        for action in table.keys() & ACTIONS:
            if not parts.keys().isdisjoint(to_tuple(table[action])):
                table[action] = _expand(to_tuple(table[action]), parts)
    stages = dict(experiment.stages)
    for name, settings in stages.items():
        if settings.objects is not None:
            stages[name] = structs.replace(settings, objects=_expand(to_tuple(settings.objects), parts))
    return replace(experiment, cases=cases, step_tables=tables, stages=stages)


def _find_pod(text: str, experiment: Experiment) -> str:
    """Return ``web`` for ``pod/web``, or for ``deployment/web`` if that is its kind. Otherwise return no name."""
    kind, _, name = text.partition("/")
    is_own_kind = kind.lower() in ("pod", experiment.kinds.get(name, "Pod").lower())
    return name if name in experiment.pods and is_own_kind else ""


def _resolve(text: str, cases: dict[str, Case], experiment: Experiment) -> str:
    """Return the case for a name in a step, and add it to ``cases`` if it is only a part of one."""
    kind, _, name = text.partition("/")
    kind = kind.lower()
    qualified = f"{kind}/{name}"
    if text in cases or not name:
        return text
    if qualified in cases:
        return qualified
    if name in experiment.pods:
        return _find_pod(text, experiment) or text
    if name not in cases or experiment.is_built_in(name):
        return text
    everything = experiment.list_objects(name)
    selected = tuple(obj for obj in everything if str(obj["kind"]).lower() == kind)
    if not selected:
        return text
    if len(selected) == len(everything):
        return name
    cases[qualified] = Case(template="", objects=selected, part_of=name)
    return qualified


def _separate_applied(cases: dict[str, Case], applied: set[str]) -> dict[str, list[str]]:
    """Take each object that a step applies by its kind out of its case, so that no stage applies it beforehand.

    Return the cases that each bare name now stands for, as in ``{"team-a": ["limitrange/team-a", "team-a"]}``.
    """
    parts: dict[str, list[str]] = {}
    for name in [name for name in cases if name in applied and cases[name].part_of]:
        part = cases[name]
        cases[name] = structs.replace(part, part_of="")
        parts.setdefault(part.part_of, []).append(name)
    for whole, names in parts.items():
        separated = [obj for name in names for obj in cases[name].objects]
        rest = tuple(obj for obj in cases[whole].objects if obj not in separated)
        if rest:
            cases[whole] = structs.replace(cases[whole], objects=rest)
            names.append(whole)
        else:
            del cases[whole]
    return parts


def _expand(names: tuple[str, ...], parts: Mapping[str, list[str]]) -> list[str]:
    return [part for name in names for part in parts.get(name, [name])]
