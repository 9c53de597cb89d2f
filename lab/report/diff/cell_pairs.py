"""Decide which cells of two sides `lab diff` compares with each other.

Cells are matched exactly, or else by minor version and feature gates. Two single cells are always compared.
"""

from collections import Counter
from collections.abc import Sequence
from itertools import product

from lab.core.model import Cell
from lab.report.changes.sides import CellResults, list_measurements
from lab.results.pool import Pool

Pair = tuple[CellResults, CellResults]


def pair_cells(a: Sequence[CellResults], b: Sequence[CellResults]) -> list[Pair]:
    """Pair the cells that both sides have, and every other cell with those of its minor version and gates."""
    if len(a) == len(b) == 1:
        return [(a[0], b[0])]
    shared = {left.cell.name for left in a} & {right.cell.name for right in b}
    pairs = []
    for left, right in product(a, b):
        names = {left.cell.name, right.cell.name}
        have_own_partners = len(names) > 1 and names <= shared
        if _get_match_key(left.cell) == _get_match_key(right.cell) and not have_own_partners:
            pairs.append((left, right))
    return pairs


def label_pairs(pairs: Sequence[Pair]) -> list[str]:
    """Name what the cells of each pair have in common: the minor version, or the releases if that is ambiguous."""
    counts = Counter(_get_match_key(left.cell) for left, _ in pairs)
    labels = []
    for left, right in pairs:
        match_key = _get_match_key(left.cell)
        if counts[match_key] > 1:
            releases = dict.fromkeys([left.cell.version, right.cell.version])
            label = " / ".join(releases)
        elif left.cell.minor == right.cell.minor:
            label = f"1.{left.cell.minor}"
        else:
            label = ""
        if match_key == _get_match_key(right.cell):
            label = " ".join([label, *left.cell.changes])
        labels.append(label)
    return labels


def _get_match_key(cell: Cell) -> tuple[int, tuple[str, ...]]:
    return cell.minor, cell.changes


def list_shared(pairs: Sequence[Pair]) -> list[Pool]:
    """Return the attempts that would be compared with themselves, or with a copy in another folder."""
    shared = []
    for left, right in pairs:
        others = [list_measurements(result) for result in right.attempts.values()]
        shared += [result for result in left.attempts.values() if list_measurements(result) in others]
    return shared


def drop_shared(pairs: Sequence[Pair]) -> list[Pair]:
    """Return the pairs without those attempts."""
    kept = []
    for left, right in pairs:
        stages = {attempt.stage for attempt in list_shared([(left, right)])}
        kept.append((left.drop_stages(stages), right.drop_stages(stages)))
    return kept


def has_only_shared(pairs: Sequence[Pair]) -> bool:
    """Return whether every attempt that has a counterpart would be compared with itself."""
    has_others = any(left.attempts.keys() & right.attempts.keys() for left, right in drop_shared(pairs))
    return bool(list_shared(pairs)) and not has_others


def list_unpaired(
    a: Sequence[CellResults], b: Sequence[CellResults], pairs: Sequence[Pair]
) -> tuple[list[str], list[str]]:
    """Name the cells of each side that have no partner, and the stages that a partner lacks."""
    return _list_unpaired(a, pairs), _list_unpaired(b, [(right, left) for left, right in pairs])


def _list_unpaired(cells: Sequence[CellResults], pairs: Sequence[Pair]) -> list[str]:
    paired = {results.cell for results, _ in pairs}
    names = [results.cell.label for results in cells if results.cell not in paired]
    for results, partner in pairs:
        suffix = f" of {results.cell.label}" if len(cells) > 1 else ""
        names += [f"the {stage} stage{suffix}" for stage in results.attempts if stage not in partner.attempts]
    return list(dict.fromkeys(names))
