"""The table of the values that the claims about the steps read, over the same attempts as their effects."""

import ast
import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from lab.claims.expressions import compile_expression, evaluate_expression
from lab.claims.figures import Thresholds
from lab.claims.language import STAND_IN, Claim, applies
from lab.claims.read_values import Search, list_read_keys, list_searches, look_up, name_record
from lab.core.formatting import MIB, format_number, group_pairs
from lab.core.markdown import protect
from lab.core.partial_text import PartialList, TextReader, find_unknown_part
from lab.core.printed import Printed, PrintedFloat, PrintedInt, keep_text
from lab.core.reads import Keys, Read
from lab.core.samples import Bytes, SampleList
from lab.report.analysis import PLACEHOLDER, Analysis
from lab.report.effect_values import select_attempts
from lab.report.tables.grids import Grid
from lab.report.tables.pivot import merge_versions
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.rules.cgroups import counts_bytes
from lab.stages.common.values.declarations import NONE, SECONDS
from lab.stages.common.values.tables import UNKNOWN, Entry, Shown, Table

STEPS = "steps"
INDEX = ("Step", "Pod", "Value")
CAPTION = "The values that the claims read"
OVER_ATTEMPTS = f"{CAPTION}, in all attempts that count for them"
NOT_QUOTED = "not quoted"
MAX_TEXT_CHARS = 40
_FREE_TEXTS = frozenset({"message", "output", "error_output", "log_tail", "problem", "hangs"})
"""These can hold credentials, however short they are."""
_NAMED_BY_USER = frozenset({"values", "log", "previous_log", "env"})
_DECIMAL = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)")
"""Claims also take a printed ``+5`` or ``.5`` for a number."""
_WITH_UNIT = re.compile(rf"{_DECIMAL.pattern} ?[^\d\s]{{1,5}}")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Row:
    """A value, or a text that is sought in it. Its ``claims`` all have the same attempts."""

    keys: Keys
    search: Search | None
    claims: Sequence[Claim]
    remark: str


def list_claims_by_keys(analysis: Analysis, stage: str) -> dict[Keys, list[Claim]]:
    """Return the claims that read each value of a step, on any version to which they apply."""
    pairs: dict[tuple[Keys, Claim], None] = {}
    for claim in (claim for claim in analysis.claims if claim.stage == stage == STEPS):
        for result in analysis.group.tables[stage].attempts:
            for attempt in select_attempts(claim, result) if applies(claim, result.cell) else ():
                for keys in list_read_keys(claim, attempt.cell, attempt.view) if attempt.view else ():
                    pairs[keys, claim] = None
    return group_pairs((keys, claim) for keys, claim in pairs if len(keys) > 1)


def build_claimed_grid(analysis: Analysis, stage: str, claims_by_keys: dict[Keys, list[Claim]]) -> list[Grid]:
    """Return the table, unless no claim has read a value."""
    results = [result for result in analysis.group.tables[stage].attempts if any(one.view for one in result.members)]
    rows = [row for keys, claims in claims_by_keys.items() for row in _iter_rows(keys, claims, results)]
    if not rows:
        return []
    views = [attempt.view for result in results for attempt in result.members if attempt.view]
    steps = [step for view in views for step in view[STEPS]]
    pods = [None, *analysis.labels]
    rows.sort(key=lambda row: (_find(steps, row.keys[1]), _find(pods, _get_pod(row.keys)), _get_pod(row.keys) or ""))
    caption = OVER_ATTEMPTS if any(len(result.members) > 1 for result in results) else CAPTION
    tables = {}
    for result in results:
        entries = [_build_entry(row, result, analysis) for row in rows]
        tables[result.cell] = Table(INDEX, entries, caption=caption)
    return [merge_versions(tables, analysis.group.cells)]


def _find(names: Sequence[object], name: object) -> int:
    return names.index(name) if name in names else len(names)


def _get_pod(keys: Keys) -> str | None:
    return Read.locate(keys).pod


def _iter_rows(keys: Keys, claims: Sequence[Claim], results: Sequence[Pool]) -> Iterator[_Row]:
    """Claims for which different attempts count get separate rows, so that neither contradicts a verdict."""

    def identify_attempts(claim: Claim) -> tuple[object, ...]:
        return tuple(attempt.path for result in results for attempt in select_attempts(claim, result))

    values = [look_up(attempt.view, keys) for result in results for attempt in result.members]
    is_withheld = any(isinstance(value, str) and _is_withheld(keys, value, claims) for value in values)
    # The order and the number of events differ between runs.
    is_searched = is_withheld or _is_free_text(keys) or keys[-1] == "events"
    groups = group_pairs((identify_attempts(claim), claim) for claim in claims).values()
    for group in groups:
        remark = f" (for {', '.join(f'`{claim.id}`' for claim in group)})" if len(groups) > 1 else ""
        searches = dict.fromkeys(search for claim in group for search in list_searches(claim, keys) if is_searched)
        for search in searches or [None]:
            yield _Row(keys=keys, search=search, claims=group, remark=remark)


def _is_withheld(keys: Keys, text: str, claims: Sequence[Claim]) -> bool:
    return not _list_numbers(keys, text) and _describe(keys, text, claims) == NOT_QUOTED


def _is_free_text(keys: Keys) -> bool:
    return keys[-1] in _FREE_TEXTS and not _is_named_by_user(keys)


def _is_named_by_user(keys: Keys) -> bool:
    return Read.locate(keys).name in _NAMED_BY_USER


def _build_entry(row: _Row, result: Pool, analysis: Analysis) -> Entry:
    read = Read.locate(row.keys)
    pod = analysis.labels.get(read.pod, read.pod) if read.pod else PLACEHOLDER
    attempts = select_attempts(row.claims[0], result)
    values = [look_up(attempt.view, row.keys) for attempt in attempts]
    text = _count_found(row.keys, row.search, attempts) if row.search else _summarize(row, attempts, values)
    shows = Shown(read.pod or "", (read.name,), read.step)
    decided = [other for judgement in result.judgements for other in judgement.decided if shows.includes(other)]
    if any(read.item is None or other.item in (None, read.item) for other in decided):
        text += STAND_IN
    numbers = frozenset(number for value in values for number in _list_numbers(row.keys, value))
    is_time = str(row.keys[-1]).endswith(SECONDS)
    return Entry((str(row.keys[1]), pod, _name_value(row)), text, is_time=is_time, exact=numbers)


def _name_value(row: _Row) -> str:
    """Return the rest of the value's name after its step and pod, such as ``app: samples cores[-5:]``."""
    keys = row.keys[4:] if row.keys[2:3] == ("pods",) and row.keys[3:] else row.keys[2:]
    container = ""
    if keys[:1] == ("containers",) and keys[2:]:
        container, keys = f"{keys[1]}: ", keys[2:]
    name = container + ("".join(map(_format_key, keys)).lstrip() or "the whole record")
    if row.search:
        relation = row.search.relation.name.lower().replace("_", " ")
        name += f' {relation} "{row.search.text}"'
    return protect(name) + row.remark


def _format_key(key: object) -> str:
    if isinstance(key, slice):
        bounds = [key.start, key.stop] if key.step is None else [key.start, key.stop, key.step]
        return f"[{':'.join('' if bound is None else str(bound) for bound in bounds)}]"
    return f"[{key}]" if isinstance(key, int) else f" {key}"


def _count_found(keys: Keys, search: Search, attempts: Sequence[Reading]) -> str:
    """The evaluator decides, because it knows what a masked or cut text can hide."""
    views = [{"value": look_up(attempt.view, keys), "sought": search.text} for attempt in attempts]
    answers = [evaluate_expression(search.relation.value, attempts[0].cell, view).value for view in views]
    unknown = answers.count(None)
    if unknown == len(answers):
        return UNKNOWN
    text = f"in {answers.count(True)} of {len(answers)}"
    return f"{text}, {UNKNOWN} in {unknown}" if unknown else text


def _summarize(row: _Row, attempts: Sequence[Reading], values: Sequence[Any]) -> str:
    """Return the range of the numbers, and each other value with the count of its attempts."""
    numbers = [_list_numbers(row.keys, value) for value in values]
    measured = [(number, attempt) for attempt, listed in zip(attempts, numbers, strict=True) for number in listed]
    span = ""
    if measured:
        ends = [choose(measured, key=lambda pair: pair[0]) for choose in (min, max)]
        low, high = (_format_figure(row, number, attempt) for number, attempt in ends)
        span = low if low == high else f"{low.removesuffix(' MiB') if high.endswith(' MiB') else low} to {high}"
    pairs = zip(values, numbers, strict=True)
    counts = Counter(span if listed else _describe(row.keys, value, row.claims) for value, listed in pairs)
    if len(counts) == 1:
        return next(iter(counts))
    return " or ".join(f"{text} ({number} of {len(values)})" for text, number in counts.most_common())


def _list_numbers(keys: Keys, value: Any) -> list[float]:
    """Return a number, or the extremes of samples. A size is :class:`Bytes`, and ``max`` among samples is infinite."""
    if isinstance(value, SampleList):
        samples = [math.inf if isinstance(sample, str) else sample for sample in value if sample is not None]
        return [min(samples), max(samples)] if samples and None not in value else []
    if isinstance(value, PrintedInt | PrintedFloat | Bytes):
        return [value]
    if _is_free_text(keys) or isinstance(value, bool):
        return []
    if isinstance(value, str) and _is_named_by_user(keys):
        return [keep_text(value, is_whole=False)] if _DECIMAL.fullmatch(value) else []
    if isinstance(value, str) and value.isdecimal():
        value = int(value)
    if not isinstance(value, int | float) or not math.isfinite(value):
        return []
    names = [key for key in keys[2:] if isinstance(key, str)]
    return [Bytes(value) if any(counts_bytes(names[start:]) for start in range(len(names))) else value]


def _format_figure(row: _Row, number: float, attempt: Reading) -> str:
    """Round a number only so far that it stays on its side of all that the claims compare it with."""
    if isinstance(number, Printed):
        return number.text
    if number == math.inf:
        return "max"
    figure, unit = (number / MIB, " MiB") if isinstance(number, Bytes) else (number, "")
    conditions = [condition for claim in row.claims for condition in (claim.predict, claim.falsify)]
    thresholds = (
        [] if figure.is_integer() else Thresholds(conditions, attempt.cell, attempt.view or {}).list_for(figure)
    )
    # No threshold tells how exact a term of a difference, or a value in a loop, has to be.
    nodes = (node for condition in conditions for node in ast.walk(compile_expression(condition)))
    is_computed = any(isinstance(node, ast.comprehension) or _combines_values(node) for node in nodes)
    return format_number(figure, digits=7 if is_computed else 3, thresholds=thresholds) + unit


def _combines_values(node: ast.AST) -> bool:
    return isinstance(node, ast.BinOp) and any(isinstance(part, ast.Name) for part in ast.walk(node))


def _describe(keys: Keys, value: Any, claims: Sequence[Claim]) -> str:
    """Return a short text or a list of names. Nothing else is quoted.

    A printed text or a variable can be a token. It is quoted only if it is a number with a unit, or a claim has it.
    """
    if value is None or isinstance(value, SampleList | float):
        return UNKNOWN
    if _is_free_text(keys) and isinstance(value, str):
        return NOT_QUOTED
    if find_unknown_part(TextReader().read(value) if type(value) is str else value):
        return UNKNOWN
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, str) and value and _is_named_by_user(keys) and not _WITH_UNIT.fullmatch(value):
        sought = {search.text for claim in claims for search in list_searches(claim, keys)}
        if value not in sought:
            return NOT_QUOTED
    if isinstance(value, str):
        return (value or NONE) if len(value) <= MAX_TEXT_CHARS and "\n" not in value else NOT_QUOTED
    if isinstance(value, dict) and keys[-1] not in ("pods", "containers"):
        return NOT_QUOTED
    names = ", ".join((name_record(item) or NOT_QUOTED) if isinstance(item, dict) else str(item) for item in value)
    if isinstance(value, PartialList):
        return f"at least {names}" if names else UNKNOWN
    return names or NONE
