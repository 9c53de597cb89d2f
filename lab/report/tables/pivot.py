"""Merge the tables that a stage describes for each version into grids, in which versions that agree appear once."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import replace
from itertools import chain
from typing import get_args

from lab.claims.language import STAND_IN
from lab.claims.walk import list_words
from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.core.reads import Read
from lab.report import article_claims as article
from lab.report import article_values
from lab.report.analysis import Analysis
from lab.report.published import Points
from lab.report.tables import evidence
from lab.report.tables.grids import EVERY_VERSION, Column, Grid, split
from lab.report.versions import name_cells
from lab.results.pool import Pool
from lab.stages.common.values.tables import UNKNOWN, Entry, Section, Table

Row = tuple[str, ...]
ALL_VERSIONS = "all"
SHARED_CORES = "A difference in time need not come from the version, because nodes can share cores"
FEW_COLUMNS = 4


def build_grids(analysis: Analysis, stage: str, *, has_claimed_table: bool = False) -> dict[Section, list[Grid]]:
    """Return the tables of the shown attempts. Beside a table of what the claims read, fewer are ``main`` tables."""
    tables: dict[tuple[Section, Row], dict[Cell, Table]] = {}
    main: dict[Cell, list[Entry]] = {}
    comparison = analysis.group.tables[stage]
    has_same_pods = article_values.has_same_pods(comparison)
    claimed = set() if has_claimed_table else list_claimed(analysis, stage)
    is_repeated = any(len(attempt.members) > 1 for attempt in comparison.attempts)
    for attempt in comparison.attempts:
        if attempt.shown.observation is None:
            continue
        points = article_values.get_points(attempt.cell) if has_same_pods else {}
        stage_tables = _list_tables(analysis, stage, attempt.shown.observation, claimed)
        if has_claimed_table:
            stage_tables = [_collapse(table, is_repeated=is_repeated) for table in stage_tables]
        if stage == "class" and article.has_main_claim(analysis.claims):
            stage_tables = [*stage_tables, evidence.build_gates_table(attempt.shown)]
        main[attempt.cell] = [entry for table in stage_tables if table.section == "main" for entry in table.entries]
        for table in stage_tables:
            if not attempt.is_complete and _has_no_result(table, attempt, analysis):
                continue
            by_cell = tables.setdefault((table.section, table.index), {})
            by_cell[attempt.cell] = _mark_stand_ins(_add_published(table, stage, points), attempt)
    grids: dict[Section, list[Grid]] = {section: [] for section in get_args(Section)}
    for (section, _), by_cell in tables.items():
        if section == "details":
            by_cell = {cell: _hide_repeated(table, grids["main"], main[cell]) for cell, table in by_cell.items()}
        grid = merge_versions(by_cell, analysis.group.cells)
        if grid.columns:
            grids[section].append(grid)
    return grids


def merge_versions(tables: Mapping[Cell, Table], known: Sequence[Cell]) -> Grid:
    """Merge the tables of several versions, with a caveat if that compares times."""
    grid = merge_tables(tables, known)
    if len(tables) > 1 and any(table.has_times for table in tables.values()):
        return replace(grid, caption=". ".join(filter(None, [grid.caption, SHARED_CORES])))
    return grid


def _collapse(table: Table, *, is_repeated: bool) -> Table:
    is_collapsed = table.collapse == "always" or (table.collapse == "if-repeated" and is_repeated)
    return replace(table, section="details") if is_collapsed else table


def _hide_repeated(table: Table, shown: Sequence[Grid], main: Sequence[Entry]) -> Table:
    """Hide the values that a version's ``main`` entries have too, unless the grids merge them into a range."""
    merged = [entry for grid in shown for column in grid.columns for entry in column.entries.values()]
    texts = {(entry.subject, entry.text) for entry in merged}
    repeated = {entry.subject for entry in main if entry.subject and (entry.subject, entry.text) in texts}
    entries = [replace(entry, is_default=True) if entry.subject in repeated else entry for entry in table.entries]
    return replace(table, entries=entries)


def _has_no_result(table: Table, attempt: Pool, analysis: Analysis) -> bool:
    """Return whether a table would only repeat that a stage has failed."""
    if table.section == "diagnostics":
        return False
    values = analysis.stages[attempt.stage].values(attempt.shown.observation)
    return all(value.value is None for value in values) or all(entry.text == UNKNOWN for entry in table.entries)


def _add_published(table: Table, stage: str, points: Points) -> Table:
    entries = []
    for entry in table.entries:
        subject = entry.subject
        published = points.get((stage, subject.pod, subject.quantity), ()) if subject else ()
        entries.append(replace(entry, published=tuple(published)))
    return replace(table, entries=entries)


def _mark_stand_ins(table: Table, attempt: Pool) -> Table:
    """Mark the values that have made a verdict UNKNOWN, and show them even if they are unremarkable."""
    decided = [read for judgement in attempt.judgements for read in judgement.decided]
    entries = []
    for entry in table.entries:
        if _shows_any(entry, decided):
            entry = replace(entry, text=entry.text + STAND_IN, tone="", is_default=False, measurement=None)
        entries.append(entry)
    return replace(table, entries=entries)


def _shows_any(entry: Entry, reads: Sequence[Read]) -> bool:
    if entry.shows:
        return any(map(entry.shows.includes, reads))
    return entry.subject is not None and any(read.may_be_of(entry.subject.pod) for read in reads)


def _list_tables(analysis: Analysis, name: str, observation: object, claimed: Set[str]) -> list[Table]:
    stage = analysis.stages[name]
    if stage.tables_for_claims is None:
        return stage.tables(observation, analysis.labels)
    return stage.tables_for_claims(observation, analysis.labels, claimed)


def list_claimed(analysis: Analysis, stage: str) -> set[str]:
    """Return the attributes and keys in the claims of a stage, such as ``restarts`` and ``web``."""
    return {word for claim in analysis.claims if claim.stage == stage for word in list_words(claim)}


def merge_tables(tables: Mapping[Cell, Table], known: Sequence[Cell]) -> Grid:
    first = next(iter(tables.values()))
    entries = _resolve_tones(_drop_defaults(tables))
    grid = Grid(index=first.index, keys=_order_rows(tables), columns=[], caption=first.caption)
    if len(tables) < len(known):
        grid = replace(grid, default_versions=name_cells(list(tables), known))
    if first.has_versions_in_rows:
        return _put_versions_in_rows(grid, entries, known)
    if len(known) > 1 and not grid.default_versions:
        grid = replace(grid, default_versions=EVERY_VERSION)
    # A cell with changed feature gates is a control, which gets a column of its own if there are few.
    with_controls = _put_versions_in_columns(grid, entries, known, gates_apart=True)
    if len(with_controls.columns) <= FEW_COLUMNS and len(list(split(with_controls))) == 1:
        return with_controls
    return _put_versions_in_columns(grid, entries, known, gates_apart=False)


def _drop_defaults(tables: Mapping[Cell, Table]) -> dict[Cell, list[Entry]]:
    """Return the entries without the rows and columns that have only defaults."""
    notable = [entry for entry in _list_entries(tables) if not entry.is_default]
    rows = {entry.row for entry in notable}
    titles = {entry.column for entry in notable}
    kept = {}
    for cell, table in tables.items():
        kept[cell] = [entry for entry in table.entries if entry.row in rows and entry.column in titles]
    return kept


def _list_entries(tables: Mapping[Cell, Table]) -> list[Entry]:
    entries: list[Entry] = []
    for table in tables.values():
        entries.extend(table.entries)
    return entries


def _order_rows(tables: Mapping[Cell, Table]) -> list[Row]:
    """Return the rows. One that only a later version has belongs with the others of its first name."""
    entries = _list_entries(tables)
    first_names = list(dict.fromkeys(entry.row[0] for entry in entries))
    rows = dict.fromkeys(entry.row for entry in entries if not entry.is_default)
    return sorted(rows, key=lambda row: first_names.index(row[0]))


def _resolve_tones(entries: Mapping[Cell, Sequence[Entry]]) -> dict[Cell, list[Entry]]:
    """Decide ``bad-if-changed``: such an entry is bad if a version without that tone has another value."""
    references: dict[tuple[Row, str], list[Entry]] = {}
    for listed in entries.values():
        for entry in listed:
            if entry.is_known and not entry.tone:
                references.setdefault((entry.row, entry.column), []).append(entry)

    def resolve(entry: Entry) -> Entry:
        if entry.tone != "bad-if-changed":
            return entry
        others = references.get((entry.row, entry.column), [])
        is_changed = entry.is_known and any(not entry.agrees_with(other) for other in others)
        return replace(entry, tone="bad" if is_changed else "")

    return {cell: list(map(resolve, listed)) for cell, listed in entries.items()}


def _put_versions_in_columns(
    grid: Grid, entries: Mapping[Cell, Sequence[Entry]], known: Sequence[Cell], *, gates_apart: bool
) -> Grid:
    by_title: dict[str, dict[Cell, dict[Row, Entry]]] = {}
    for cell, listed in entries.items():
        for entry in listed:
            by_cell = by_title.setdefault(entry.column, {})
            by_row = by_cell.setdefault(cell, {})
            by_row[entry.row] = entry
    columns = []
    for title, by_cell in by_title.items():
        groups = _group_agreeing(by_cell)
        is_title_enough = len(by_title) > 1 or (bool(title) and len(known) == 1)
        if is_title_enough and groups == [list(entries)]:
            merged = _merge_entries(list(by_cell.values()))
            columns.append(Column(title, "", merged))
            continue
        if gates_apart and len(groups) > 1:
            groups = _separate_gates(groups)
        for cells in groups:
            merged = _merge_entries([by_cell[cell] for cell in cells])
            is_everywhere = len(known) > 1 and cells == list(known)
            versions = EVERY_VERSION if is_everywhere else name_cells(cells, known, ";\n")
            columns.append(Column(title, versions, merged))
    return replace(grid, columns=columns)


def _put_versions_in_rows(grid: Grid, entries: Mapping[Cell, Sequence[Entry]], known: Sequence[Cell]) -> Grid:
    by_row: dict[Row, dict[Cell, dict[str, Entry]]] = {}
    by_title: dict[str, dict[Row, Entry]] = {}
    for cell, listed in entries.items():
        for entry in listed:
            by_cell = by_row.setdefault(entry.row, {})
            by_column = by_cell.setdefault(cell, {})
            by_column[entry.column] = entry
            by_title.setdefault(entry.column, {})
    everywhere = list(entries)
    groups = {row: _group_agreeing(by_row[row]) for row in grid.keys}
    do_versions_differ = any(row_groups != [everywhere] for row_groups in groups.values())
    keys = []
    for row, row_groups in groups.items():
        for cells in row_groups:
            versions = ALL_VERSIONS if cells == list(known) else name_cells(cells, known)
            key = (*row, versions) if do_versions_differ else row
            keys.append(key)
            merged = _merge_entries([by_row[row][cell] for cell in cells])
            for title, entry in merged.items():
                by_title[title][key] = replace(entry, row=key)
    columns = [Column(title, "", by_key) for title, by_key in by_title.items()]
    if do_versions_differ:
        return replace(grid, index=(*grid.index, "Versions"), keys=keys, columns=columns, default_versions="")
    return replace(grid, columns=columns)


def _group_agreeing[Key](by_cell: Mapping[Cell, Mapping[Key, Entry]]) -> list[list[Cell]]:
    """Group the cells so that any two of a group agree in every entry."""

    def agree(first: Mapping[Key, Entry], second: Mapping[Key, Entry]) -> bool:
        if first.keys() != second.keys():
            return False
        return all(first[key].agrees_with(second[key]) and _share_remark(first[key], second[key]) for key in first)

    groups: list[list[Cell]] = []
    for cell, entries in by_cell.items():
        for group in groups:
            if all(agree(entries, by_cell[member]) for member in group):
                group.append(cell)
                break
        else:
            groups.append([cell])
    return groups


def _share_remark(first: Entry, second: Entry) -> bool:
    """Published numbers merge into a range, but a remark such as "BestEffort or Burstable" would hide a difference."""
    texts = {point for point in (*first.published, *second.published) if isinstance(point, str)}
    return len(texts) < 2 or first.published == second.published


def _separate_gates(groups: Sequence[Sequence[Cell]]) -> list[list[Cell]]:
    """Split the groups by their feature gates. Those with default gates come first."""
    parts: list[list[Cell]] = []
    for cells in groups:
        by_gates = group_pairs((cell.changes, cell) for cell in cells)
        parts.extend(by_gates.values())
    return sorted(parts, key=lambda cells: cells[0].changes)


def _merge_entries[Key](versions: Sequence[Mapping[Key, Entry]]) -> dict[Key, Entry]:
    """Merge the entries of versions that agree. Measurements become a range, and only a common tone remains."""
    merged = {}
    for key, first in versions[0].items():
        entries = [version[key] for version in versions]
        values = [entry.measurement.value for entry in entries if entry.measurement]
        text = first.measurement.format(values) if first.measurement else first.text
        tone = first.tone if all(entry.tone == first.tone for entry in entries) else ""
        published = tuple(chain.from_iterable(entry.published for entry in entries))
        merged[key] = replace(first, text=text, tone=tone, published=published)
    return merged
