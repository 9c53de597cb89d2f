"""Resolve the two arguments of `lab diff` to sides."""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path

from lab.core.model import Cell, UsageError
from lab.core.presence import is_dir
from lab.core.version import Version
from lab.kubernetes.binaries.cell_names import is_build_folder, list_named_cells
from lab.report.analysis import Analysis
from lab.report.changes.sides import Side, build_side, load_published
from lab.report.diff.cell_pairs import has_only_shared, pair_cells
from lab.results.choice import Facts, get_sort_key, rank

Option = tuple[Side, Facts]
"""What a name can stand for, and its environment."""


def load_sides(names: Sequence[str], results: Path, read: Callable[[Path], Sequence[Analysis]]) -> list[Side]:
    """Load results folders, ``[FOLDER:]VERSION[:GATES]`` or TOML files. ``read`` loads the analyses of a folder.

    ``FOLDER:RUN`` stands for all results of a folder from the kind of node that a run has used.

    Each side is from the first environment that has it, unless the user has measured both in another one.

    For example, the user has measured 1.36 and 1.37 on local nodes, and later only 1.37 on a droplet. ``lab diff 1.36
    1.37`` then takes both sides from the local nodes, although the droplet is newer, and names the droplet's results as
    not shown.

    A name can stand for several cells: ``v1.37.1`` is the user's ``v1.37.1+k3s1`` or the upstream release. Beside the
    name ``v1.37.1+k3s1`` it is the latter, because no attempt is compared with itself while there is another choice.
    """
    options = [_list_options(name, results, read) for name in names]
    pairs = list(product(*options))
    measurements = [[side.measurements for side, _ in of_name] for of_name in options]
    if any(other != measurements[0] for other in measurements):
        pairs = [pair for pair in pairs if not _is_with_itself(pair)] or pairs
    for pair in pairs:
        is_own = not any(side.is_reference or side.is_published for side, _ in pair)
        is_alike = all(facts == pair[0][1] for _, facts in pair)
        stages = [side.stages for side, _ in pair]
        if is_own and is_alike and set.intersection(*stages):
            return [side for side, _ in pair]
    return [side for side, _ in pairs[0]]


def _is_with_itself(pair: Sequence[Option]) -> bool:
    (a, _), (b, _) = pair
    return has_only_shared(pair_cells(a.cells, b.cells))


def _rank_environment(analysis: Analysis) -> tuple[object, ...]:
    """A comparison is about what the user has measured last, and not about the fullest table."""
    groups = [group for group in analysis.groups_of_owner if group.origin == analysis.group.origin]
    newest = min(rank(attempt.shown) for group in groups for attempt in group.attempts)
    return analysis.group.is_reference, not any(group.is_current for group in groups), newest


def _list_options(name: str, results: Path, read: Callable[[Path], Sequence[Analysis]]) -> list[Option]:
    """Return what a name can stand for, the newest first."""
    if name.endswith(".toml"):
        return [(load_published(Path(name)), frozendict())]
    folder, selector = _split_folder(name)
    analyses = sorted(read(Path(folder) if folder else results), key=_rank_environment)
    if of_run := [analysis.group.facts for analysis in analyses if _has_run(analysis, selector)]:
        analyses = [analysis for analysis in analyses if analysis.group.facts == of_run[0]]
        selector = ""
    named = list_named_cells(selector, _list_cells(analyses)) if selector else []
    options: list[Option] = []
    for first in analyses:
        if first.group.is_superseded:
            continue
        related = [analysis for analysis in analyses if analysis.group.facts == first.group.facts]
        of_owner = [analysis for analysis in related if analysis.group.origin == first.group.origin]
        known = sorted(set(_list_cells(of_owner)), key=get_sort_key)
        if selector:
            cells = [cell for cell in named if cell in known][:1]
        else:
            cells = list(dict.fromkeys([*known, *_list_cells(related)]))
        if cells:
            title = cells[0].label if len(cells) == 1 else name
            side = build_side(title, related, cells)
            others = _list_own_elsewhere(first, named or _list_cells(analyses), analyses)
            elsewhere = [f"Not shown here, but in the summary: {other.describe_run()}" for other in others]
            if not selector:
                left_out = [_name_by_run(other, folder) for other in others if not other.group.is_superseded]
                side = replace(side, left_out=left_out)
            if selector and side.is_reference:
                elsewhere += _describe_own_with_other_gates(cells[0], folder, analyses)
            options.append((replace(side, origins=[*side.origins, *elsewhere]), first.group.facts))
    if options:
        return options
    available = ", ".join(_offer_names(_list_cells(analyses), folder, analyses)) or "none"
    raise UsageError(
        f"{name}: no such results; available: {available}. Specify one of these, a folder of results, "
        "FOLDER:VERSION, or a TOML file with published numbers"
    )


def _offer_names(cells: Sequence[Cell], folder: str, analyses: Sequence[Analysis]) -> list[str]:
    """Return a name for each cell, to be typed in a shell, that stands for no other cell of its folder."""
    stored = _list_cells(analyses)
    names = []
    for cell in dict.fromkeys(cells):
        name = cell.leg if cell.gates else cell.version
        if list_named_cells(name, stored) != [cell]:
            name = cell.name
        names.append(shlex.quote(f"{folder}:{name}" if folder else name))
    return names


def _split_folder(name: str) -> tuple[str, str]:
    """Return the folder of results and the name of the cell in it. Either may be empty."""
    if is_dir(Path(name)) and not is_build_folder(name):
        return name, ""
    before, _, last = name.rpartition(":")
    # After the colon, gates start with a name that has none of the dots of a version.
    has_only_gates = "=" in last and "." not in last
    if before and has_only_gates:
        folder, _, version = before.rpartition(":")
        return folder, f"{version}:{last}"
    return before, last


def _describe_own_with_other_gates(shown: Cell, folder: str, analyses: Sequence[Analysis]) -> list[str]:
    """Name the user's results of the version that the reference stands in for."""
    user_cells = _list_cells([analysis for analysis in analyses if not analysis.group.is_reference])
    cells = [
        cell for cell in user_cells if cell.gates != shown.gates and Version.parse(cell.version).plain == shown.version
    ]
    if not cells:
        return []
    names = _offer_names(cells, folder, analyses)
    return [f"To see your results with other feature gates, specify {' or '.join(names)}"]


def _list_own_elsewhere(shown: Analysis, cells: Sequence[Cell], analyses: Sequence[Analysis]) -> list[Analysis]:
    """Return the user's results of these cells from other environments, which no comparison mixes in."""
    others = []
    for analysis in analyses:
        group = analysis.group
        if group.facts != shown.group.facts and not group.is_reference and set(cells) & set(group.cells):
            others.append(analysis)
    return others


def _name_by_run(analysis: Analysis, folder: str) -> str:
    """Return the name that selects an environment of a folder: ``results:20270104T151335Z-3845``."""
    return f"{folder}:{max(attempt.shown.run_id for attempt in analysis.group.attempts)}"


def _has_run(analysis: Analysis, run_id: str) -> bool:
    return any(attempt.shown.run_id == run_id for attempt in analysis.group.attempts)


def _list_cells(analyses: Sequence[Analysis]) -> list[Cell]:
    cells = []
    for analysis in analyses:
        cells.extend(analysis.group.cells)
    return cells
