"""The sentence that opens the end of a run, the summary and the page."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product

from lab.claims.language import Claim
from lab.core.formatting import group_pairs, join_with_and
from lab.core.markdown import protect
from lab.core.model import Cell, Verdict
from lab.report import article_claims as article
from lab.report.analysis import Analysis, format_first_sentence, select_first_sentence
from lab.report.article import reproduction
from lab.report.versions import describe_gates_in_sentence, format_versions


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
    answer = _choose_for_article(analysis) if article.is_article(analysis.claims) else _choose_headline(analysis)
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
    return _choose_for_article(analysis) if article.is_article(analysis.claims) else find_first_headline(analysis)


def find_first_headline(analysis: Analysis) -> Answer:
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
    versions = join_with_and([_name_versions(members, analysis) for members in by_gates.values()])
    stages = {result.stage for result in falsified}
    topics = [finding.topic for finding in article.FINDINGS if finding.stage in stages]
    if all(map(article.has_fix, cells)):
        subject = topics[0] if len(topics) == 1 else f"{len(topics)} findings"
        return f"On Kubernetes {versions} the article's results with the fix were not reproduced for {subject}"
    if len(topics) == 1:
        return f"On Kubernetes {versions} the article's finding about {topics[0]} was not reproduced"
    return f"On Kubernetes {versions}, {len(topics)} findings of the article were not reproduced"


def _name_versions(cells: Sequence[Cell], analysis: Analysis) -> str:
    """Name cells with the same feature gates: ``1.34 to 1.36``, or ``1.37 with the fix off``."""
    first = cells[0]
    others = [cell for cell in analysis.group.cells if cell.changes == first.changes and cell not in cells]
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
    return find_first_headline(analysis)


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
