"""The title and the causes of a summary come from its CLAIM.md, and fit its answer."""

import re
from dataclasses import replace

import pytest

from lab.claims import history
from lab.claims.language import parse_claims
from lab.core.model import Verdict
from lab.report import article_claims as article
from lab.report.opening import format_title
from lab.report.page import html as page
from lab.report.summary import markdown
from lab.results.reading import read_all
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.report.bundled_analysis import CLAIMS, analyse

AFFECTED, FIXED = "v1.34.12", "v1.37.1"
BUG = "On Kubernetes 1.34 an empty pod-level `resources: {}` makes a pod BestEffort"
CAUSE, CONDITION = (claim.cause for claim in CLAIMS.claims if claim.cause)
YAML = "```yaml\nspec:\n  resources: {}\n```"
EARLIER = history.read(ROOT / "tests/released/0.2.0-b/CLAIM.md")


@pytest.fixture(scope="module")
def measured():
    attempts = [attempt for attempt in bundled_results.list_attempts() if attempt.cell.label in (AFFECTED, FIXED)]
    return [replace(reading, is_reference=False) for reading in read_all(attempts, CLAIMS)]


def select(readings, *stages, versions=(AFFECTED, FIXED)):
    return [reading for reading in readings if reading.stage in stages and reading.cell.label in versions]


def analyse_text(readings, text=CLAIMS.text):
    (analysis,), grid = analyse(readings)
    return [replace(analysis, claims=parse_claims(text), claims_text=text)], grid


def list_blocks(readings, text=CLAIMS.text):
    return markdown.render(*analyse_text(readings, text)).split("\n\n")


def judge(readings, claim, verdict):
    def change(judgement):
        return replace(judgement, verdict=verdict) if judgement.claim == claim else judgement

    return [replace(reading, judgements=tuple(map(change, reading.judgements))) for reading in readings]


def test_the_answer_follows_the_question_and_each_cause_its_headline(measured):
    blocks = list_blocks(select(measured, "class", "kernel"))

    assert blocks[:4] == [f"# {article.HEADING}", f"**{BUG}.**", CAUSE, YAML]
    assert blocks[4].endswith("gets the class that its containers ask for.")
    assert blocks[5] == CONDITION


@pytest.mark.parametrize(
    ("stage", "version", "causes"),
    [("class", AFFECTED, [CAUSE]), ("class", FIXED, [CONDITION]), ("kernel", AFFECTED, []), ("kernel", FIXED, [])],
)
def test_a_cause_appears_only_with_its_own_headline(measured, stage, version, causes):
    blocks = list_blocks(select(measured, stage, versions=[version]))

    assert [block for block in blocks if block in (CAUSE, CONDITION)] == causes


def test_the_cause_of_a_later_stage_follows_its_headline_in_that_section(measured):
    headline = "containers keep their own limits.\n"
    text = CLAIMS.text.replace(headline, f"{headline}cause: The runtime sets <them>\n")
    readings = select(measured, "class", "kernel")

    blocks = list_blocks(readings, text)

    assert blocks[blocks.index("The runtime sets &lt;them>.") - 1].endswith(headline.strip())
    assert "<p>The runtime sets &lt;them&gt;.</p>" in page.render(*analyse_text(readings, text)).replace(
        ' class=""', ""
    )
    assert [claim.digest for claim in parse_claims(text)] == [claim.digest for claim in CLAIMS.claims]


def test_the_answer_of_a_later_stage_is_said_once(measured):
    readings = judge(select(measured, "class", "quota"), "class-empty-block", Verdict.UNKNOWN)

    text = "\n".join(list_blocks(readings))

    assert text.count("On 1.34 a quota that forbids BestEffort pods refuses") == 1
    assert CAUSE not in text


@pytest.mark.parametrize("heading", ["", "# What is claimed, and what would disprove it"])
def test_without_a_question_the_answer_is_the_title(measured, heading):
    text = CLAIMS.text.replace(f"# {article.HEADING}", heading)

    assert list_blocks(select(measured, "class"), text)[:3] == [f"# {BUG}", CAUSE, YAML]


def test_an_earlier_claim_file_keeps_its_answer_and_its_comparison(measured):
    blocks = list_blocks(select(measured, "class"), EARLIER.text)

    assert blocks[0].startswith("# On Kubernetes 1.34 ")
    assert "The one measured finding of the article was reproduced" in " ".join(blocks)
    assert "↳ *in the article*" in " ".join(blocks)


def test_the_bundled_question_does_not_head_another_answer(measured):
    falsified = list_blocks(judge(select(measured, "class"), "class-empty-block", Verdict.FALSIFIED))
    unrelated = list_blocks(select(measured, "eviction-priority"))

    assert falsified[0].endswith("about the QoS class was not reproduced")
    assert "evict" in unrelated[0]
    assert YAML not in falsified + unrelated


def test_a_question_of_the_user_heads_any_answer(measured):
    text = CLAIMS.text.replace(article.HEADING, "Which pod goes first?")

    title, answer, *_ = list_blocks(select(measured, "eviction-priority"), text)

    assert title == "# Which pod goes first?"
    assert answer.startswith("**")


@pytest.mark.parametrize("heading", ["", f"# {article.HEADING}"])
def test_the_folder_is_the_title_if_there_is_only_a_count(measured, tmp_path, heading):
    text = re.sub(r"^(headline|cause):.*\n(  .*\n)*", "", CLAIMS.text, flags=re.MULTILINE)
    (analysis,), grid = analyse_text(select(measured, "class"), text.replace(f"# {article.HEADING}", heading))
    analysis = replace(analysis, experiment=replace(analysis.experiment, results=tmp_path / "my-question/results"))

    summary = markdown.render([analysis], grid)

    assert format_title(analysis) == "my-question"
    assert summary.startswith("# my-question\n\n**4 claims: 4 held")
    assert summary.count("4 claims") == 1
    assert "<title>my-question</title>" in page.render([analysis], grid)


def test_a_cause_without_a_headline_gets_a_warning():
    claim = "id: mine\nstage: class\ntitle: Mine\nwhen: true\npredict: agree\nfalsify: not agree\ncause: Because"
    warnings = []

    parse_claims(f"```yaml\n{claim}\n```\n", warnings.append)

    assert [warning.partition(": it")[0] for warning in warnings] == ["CLAIM.md line 2: the cause is not shown"]


def test_beside_an_effect_of_the_user_a_row_of_the_article_names_its_claim(measured):
    title = "title: Every weight"
    text = CLAIMS.text.replace(title, f"effect: {{label: Mismatches, show: len(mismatches)}}\n{title}")
    readings = select(measured, "kernel")

    alone, beside = ("".join(list_blocks(readings, claims)) for claims in (CLAIMS.text, text))

    assert "| `oom_score_adj` (should be -997)" in alone
    assert "| `kernel-empty-block`: `oom_score_adj` (should be -997)" in beside
    assert "| Mismatches " in beside
