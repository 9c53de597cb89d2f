"""The sentences that compare results with the article: where they disagree, and how the setup differs."""

from collections.abc import Sequence

from lab.claims import effects
from lab.claims.expressions import evaluate_condition
from lab.claims.language import Claim
from lab.core.formatting import join_with_and
from lab.core.model import Cell
from lab.report import article_claims as article
from lab.report import article_values
from lab.report.analysis import PLACEHOLDER, Analysis
from lab.report.article.findings import SHARE_NOISE, TOLERANCE, FindingRow, list_findings
from lab.report.versions import name_cells
from lab.results.contrast import get_parameters
from lab.results.reading import Reading
from lab.stages.common.values.tables import PERCENTAGE

RULE = (
    f"A share of CPU agrees if it is off the article's by at most {TOLERANCE:.0%} of the larger number, "
    f"or by {SHARE_NOISE * 100:.0f} percentage points; all else in this table must be equal."
)
NOT_RECORDED = "not recorded"
INPUT_NAMES = {
    "vcpus": "number of CPUs",
    "memory_class": "memory",
    "cpu neighbour_between_windows": "busy neighbour between measurements",
}
INPUT_VALUES = {("control_plane", "controller"): "outside the node"}
NODE_INPUTS = ("kubelet/", "hugepages/", "program/", "kernel_parameters", "contention")
"""Prefixes of the inputs that only an edited experiment has."""


def describe_agreement(analysis: Analysis) -> str:
    """Say which values of the first table differ from the article's. The reference's columns do not count."""
    cells = analysis.ordered_cells
    disagreements = []
    gaps = []
    verdicts = []
    for finding in list_findings(analysis, cells):
        verdicts += [outcome.agrees for outcome in finding.outcomes]
        differing = [cell for cell, outcome in zip(cells, finding.outcomes, strict=True) if outcome.agrees is False]
        if differing:
            disagreements.append(f"{finding.topic} ({name_cells(differing, cells)})")
        if failed := _list_failed_cells(analysis, finding, cells):
            gaps.append(f"{finding.topic} ({name_cells(failed, cells)})")
    agreeing = verdicts.count(True)
    compared = agreeing + verdicts.count(False)
    if not compared:
        return ""
    tally = f"Values that agree with the article's: {agreeing} of {compared} compared."
    difference = f" There is a difference in {join_with_and(disagreements)}." if disagreements else ""
    caveat = f" Not compared, because the measurement gave no valid value: {join_with_and(gaps)}." if gaps else ""
    return tally + difference + caveat


def _list_failed_cells(analysis: Analysis, finding: FindingRow, cells: Sequence[Cell]) -> list[Cell]:
    """Return the cells for which the article has a value, and whose stage ran without giving one."""
    attempts = analysis.index_attempts(finding.stage)
    pairs = zip(cells, finding.outcomes, strict=True)
    return [cell for cell, outcome in pairs if cell.name in attempts and outcome.published and outcome.agrees is None]


def describe_method(analysis: Analysis, cells: Sequence[Cell]) -> str:
    """Say how the setup differs and how values are compared. ``cells`` are those of the tables."""
    findings = [finding for finding in list_findings(analysis, cells) if finding.topic]
    if not findings:
        _, error = article_values.load()
        if error and article.has_main_claim(analysis.claims):
            return "The article's values are left out, because `results/published.toml` is missing or invalid."
        return ""
    sentences = [_describe_setup(analysis, findings), _describe_versions(cells), RULE]
    if not all(outcome.published for finding in findings for outcome in finding.outcomes):
        sentences.append(f"`{PLACEHOLDER}`: the article gives no value.")
    return " ".join(sentence for sentence in sentences if sentence)


def describe_same_miss(analysis: Analysis, claim: Claim) -> str:
    """Say that the article missed the prediction of its CPU claim too, or return an empty string."""
    if not article.has_effect_if_missed(claim):
        return ""
    if not article_values.has_same_pods(analysis.group.tables[claim.stage]):
        return ""
    published, _ = article_values.load()
    ratios = []
    for cell, points in published.cells.items():
        view = article_values.build_view(points)
        is_bad = effects.evaluate(claim, cell, view).is_good is False
        if is_bad and evaluate_condition(claim.predict, cell, view).value is False:
            ratios.append(view["ratio"])
    if not ratios:
        return ""
    return f"The article missed the same prediction: it measured {PERCENTAGE.format(ratios)}."


def _describe_setup(analysis: Analysis, findings: Sequence[FindingRow]) -> str:
    stages = {finding.stage for finding in findings}
    differences = []
    for attempt in analysis.group.attempts:
        if attempt.stage in stages:
            differences += _list_differences(attempt.shown)
    if not differences:
        return "The recorded setup is the article's."
    return f"The setup differs from the article's in {join_with_and(list(dict.fromkeys(differences)))}."


def _list_differences(attempt: Reading) -> list[str]:
    published, _ = article_values.load()
    distros = {cell.distro for cell in published.cells}
    differences = []
    if attempt.cell.distro not in distros:
        differences.append(f"the distribution ({attempt.cell.distro} instead of {', '.join(sorted(distros))})")
    recorded = {**attempt.environment.must_agree, **get_parameters(attempt)}
    for name, expected in published.inputs.items():
        stage, _, _ = name.rpartition(" ")
        value = recorded.get(name, NOT_RECORDED)
        if stage in ("", attempt.stage) and value != expected:
            title = INPUT_NAMES.get(name, name.replace("_", " "))
            text = INPUT_VALUES.get((name, value), value)
            differences.append(f"the {title} ({text} instead of {expected})")
    differences += [f"the setting `{name}`" for name in attempt.stamp.inputs if name.startswith(NODE_INPUTS)]
    return differences


def _describe_versions(cells: Sequence[Cell]) -> str:
    """Name the releases that stand beside another one of the article."""
    pairs = []
    for cell in cells:
        partner = article_values.find_cell(cell)
        release, _, _ = cell.version.partition("+k3s")
        if partner and partner.version != release:
            pairs.append(f"{cell.version} with the article's {partner.version}")
    if not pairs:
        return ""
    return f"Releases are matched by minor version: {join_with_and(list(dict.fromkeys(pairs)))}."
