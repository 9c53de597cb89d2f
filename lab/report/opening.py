"""The sentence that opens the end of a run, the summary and the page."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product

from lab.claims.language import Claim
from lab.core.formatting import group_pairs, join_with_and
from lab.core.markdown import protect, strip_markup
from lab.core.model import Cell, Verdict
from lab.report import article_claims as article
from lab.report.analysis import Analysis, format_first_sentence, select_first_sentence
from lab.report.article import reproduction
from lab.report.versions import describe_gates_in_sentence, format_versions
from lab.results.pool import WORST_FIRST, Pool

OBJECTIONS = {
    Verdict.FALSIFIED: "The claim was falsified",
    Verdict.UNKNOWN: "The claim is unknown",
    Verdict.MISSED: "The claim missed its prediction",
}
UNCONFIRMED = " (unconfirmed, on a starved node)"


@dataclass(frozen=True, slots=True)
class Answer:
    """A statement in Markdown. If it is the headline of a ``claim``, ``rest`` has the sentences that ``text`` omits."""

    text: str = ""
    claim: Claim | None = None
    rest: str = ""

    @property
    def is_of_article(self) -> bool:
        """Whether this is the headline of one of the article's claims."""
        return self.claim is not None and article.is_released(self.claim)


def format_opening(analysis: Analysis) -> str:
    """Return the first line of the terminal as plain text, or an empty string if there is only a count of verdicts."""
    if article.is_article(analysis.claims):
        answer = _choose_for_article(analysis)
    elif objection := _find_objection(analysis):
        return strip_markup(objection.text)
    else:
        answer = _choose_headline(analysis)
    return format_first_sentence(answer.text) if answer.text else ""


def format_title(analysis: Analysis) -> str:
    """Return the title of the summary and the page in Markdown: the question, else its answer, else the folder."""
    answer = find_answer(analysis)
    is_stale = analysis.heading == article.HEADING and not answer.is_of_article
    if analysis.heading and not is_stale:
        return analysis.heading
    return answer.text or protect(analysis.experiment.results.parent.resolve().name)


def find_answer(analysis: Analysis) -> Answer:
    """Return the answer of the summary and the page. For the article, it is the terminal's sentence."""
    return _choose_for_article(analysis) if article.is_article(analysis.claims) else find_own_answer(analysis)


def find_own_answer(analysis: Analysis) -> Answer:
    """Return the answer that these results give, without the article's search among other kinds of nodes."""
    objection = None if article.is_article(analysis.claims) else _find_objection(analysis)
    return objection or _find_first_headline(analysis)


def _find_objection(analysis: Analysis) -> Answer | None:
    """Return the answer if the claim that answers the question did not hold everywhere, on any kind of node.

    That is the first claim with a headline and a verdict, unless it held and its headline does not appear. The
    headline of a later claim would read as the answer, and may suggest its opposite.
    """
    for claim in (claim for claim in analysis.claims if claim.headline):
        headline = analysis.write_headline(claim)
        places = [
            (verdict, place + _name_source(kind, analysis))
            for kind in _list_current_kinds(analysis)
            for verdict, place in _locate_exceptions(claim, kind, has_headline=bool(headline))
        ]
        places.sort(key=lambda entry: WORST_FIRST.index(entry[0]))
        if not places and headline:
            return None
        if not places:
            continue
        sentences = [f"{OBJECTIONS[verdict]} {place}." for verdict, place in places]
        if headline:
            return Answer(" ".join([add_full_stop(headline), *sentences]), claim)
        verdict, place = places[0]
        first = f'{verdict.capitalize()} {place}: the claim "{claim.title.removesuffix(".")}".'
        return Answer(" ".join([first, *sentences[1:]]))
    return None


def _locate_exceptions(claim: Claim, analysis: Analysis, *, has_headline: bool) -> list[tuple[Verdict, str]]:
    """Return a claim's verdicts other than HELD, each with a phrase such as ``on 1.34 and 1.35``.

    A miss counts as held if the claim's headline appears and is true of it.
    """
    unsupported = analysis.list_failed_cells(claim)
    results = [result for result in analysis.group.attempts if claim.id in result.tallies]
    by_verdict = group_pairs(
        (result.tallies[claim.id].verdict, result)
        for result in results
        if result.cell in unsupported or not has_headline
    )
    verdicts = [verdict for verdict in by_verdict if verdict is not Verdict.HELD]
    return [(verdict, _name_places(claim, by_verdict[verdict], analysis)) for verdict in verdicts]


def _name_places(claim: Claim, results: Sequence[Pool], analysis: Analysis) -> str:
    """Return, for example, ``on 1.36 in 1 of 3 attempts, and on 1.37 with MemoryQoS on``."""
    pairs = []
    for result in sorted(results, key=lambda result: analysis.ordered_cells.index(result.cell)):
        share = analysis.shares[claim.id, result.cell.name]
        pairs.append(((result.cell.changes, share, result.tallies[claim.id].is_unconfirmed), result.cell))
    measured = [cell for group in analysis.groups_of_owner for cell in group.cells]
    places = []
    for (_, share, is_unconfirmed), cells in group_pairs(pairs).items():
        attempts = f"{share} attempts{' each' if cells[1:] else ''}" if share else ""
        places.append(f"on {_name_versions(cells, measured)}{attempts}{UNCONFIRMED if is_unconfirmed else ''}")
    return ", and ".join(places)


def add_full_stop(text: str) -> str:
    """End a sentence in Markdown with a full stop, unless it has an end."""
    return text if text.rstrip("*").endswith((".", "?", "!")) else f"{text}."


def _find_first_headline(analysis: Analysis) -> Answer:
    """Return the first headline that the results support. An experiment without claims names its versions."""
    for claim in analysis.claims:
        if headline := analysis.write_headline(claim):
            return Answer(headline, claim)
    labels = ", ".join(cell.label for cell in analysis.group.cells)
    return Answer("" if analysis.claims else f"Measurements on {labels}")


def _choose_for_article(analysis: Analysis) -> Answer:
    """Return the worst news from any kind of node: a falsified finding, else the bug, else the first headline."""
    kinds = _list_current_kinds(analysis)
    for kind in kinds:
        if sentence := _describe_falsified(kind):
            return Answer(sentence + _name_source(kind, analysis))
    # Another kind of node may have failed on the same version, which does not take back what this one has shown.
    for views in (kinds, [replace(kind, others=()) for kind in kinds]):
        if found := _find_bad_news(views):
            kind, answer = found
            return _shorten(answer, _name_source(kind, analysis))
    shown = [kind for kind in kinds if kind.group.origin == analysis.group.origin]
    return _shorten(_choose_headline(shown[0] if shown else analysis))


def _shorten(answer: Answer, ending: str = "") -> Answer:
    first = select_first_sentence(answer.text)
    return replace(answer, text=first + ending, rest=answer.text.removeprefix(first).lstrip(". "))


def _list_current_kinds(analysis: Analysis) -> list[Analysis]:
    """Return the results for today's files by kind of node, the table's first. The reference answers for no user."""
    groups = []
    for group in analysis.groups_of_owner:
        tables = {stage: table for stage, table in group.tables.items() if not table.changes}
        if tables:
            groups.append(replace(group, tables=tables))
    return [
        replace(analysis, group=group, others=[other for other in groups if other is not group]) for group in groups
    ]


def _name_source(kind: Analysis, shown: Analysis) -> str:
    """Return the end of a sentence about other results than those in the table, such as ``, on local nodes``."""
    if kind.group.facts == shown.group.facts:
        return ""
    return f", on {replace(kind, others=[shown.group, *shown.others]).kind}"


def _describe_falsified(analysis: Analysis) -> str:
    """Return, for example, ``On Kubernetes 1.34 the article's finding about the QoS class was not reproduced``."""
    results = reproduction.list_results(analysis, analysis.group.attempts)
    falsified = [result for result in results if result.verdict is Verdict.FALSIFIED]
    if not falsified:
        return ""
    cells = [cell for cell in analysis.ordered_cells if any(result.cell == cell for result in falsified)]
    by_gates = group_pairs((cell.changes, cell) for cell in cells)
    versions = join_with_and([_name_versions(members, analysis.group.cells) for members in by_gates.values()])
    stages = {result.stage for result in falsified}
    topics = [finding.topic for finding in article.FINDINGS if finding.stage in stages]
    if all(map(article.has_fix, cells)):
        subject = topics[0] if len(topics) == 1 else f"{len(topics)} findings"
        return f"On Kubernetes {versions} the article's results with the fix were not reproduced for {subject}"
    if len(topics) == 1:
        return f"On Kubernetes {versions} the article's finding about {topics[0]} was not reproduced"
    return f"On Kubernetes {versions}, {len(topics)} findings of the article were not reproduced"


def _name_versions(cells: Sequence[Cell], measured: Sequence[Cell]) -> str:
    """Name some ``measured`` cells with the same feature gates: ``1.34 to 1.36``, or ``1.37 with the fix off``."""
    first = cells[0]
    others = [cell for cell in measured if cell.changes == first.changes and cell not in cells]
    versions = format_versions(cells, others)
    return f"{versions} with {describe_gates_in_sentence(first)}" if first.gates else versions


def _choose_headline(analysis: Analysis) -> Answer:
    """Return the headline of a bad effect, or else the first headline.

    That one may be good news about another value, so there is none if an effect is bad and a claim did not hold.
    """
    if found := _find_bad_news([analysis]):
        _, answer = found
        return answer
    has_bad_effect = any(row.has_bad_value for row in analysis.effects(analysis.group.cells))
    if has_bad_effect and not analysis.has_only_held_claims:
        return Answer()
    return _find_first_headline(analysis)


def _find_bad_news(kinds: Sequence[Analysis]) -> tuple[Analysis, Answer] | None:
    """Return the first claim's headline whose own effect is bad, with the first kind of node that shows it.

    Cells with changed feature gates count if no others show a bad effect.
    """
    gated = []
    for kind in kinds:
        by_gates = group_pairs((cell.changes, cell) for cell in kind.gated_cells)
        gated += [replace(kind, focus=cells) for cells in by_gates.values()]
    for views in (kinds, gated):
        for claim, view in product(views[0].claims if views else (), views):
            headline = view.write_headline(claim)
            effect = view.evaluate_effect(claim, view.list_supporting_cells(claim))
            if headline and effect and effect.has_bad_value:
                return view, Answer(headline, claim)
    return None
