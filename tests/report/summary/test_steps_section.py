"""What is open in the section on steps, and what is under "Details", on the attempts of a real node."""

from dataclasses import replace

import pytest

from lab.claims.language import parse_claims
from lab.cli.reader import open_results
from lab.report.effect_values import select_attempts
from lab.report.ending.tables import build_stage_tables
from lab.report.page import html
from lab.report.summary import markdown, pictures
from lab.report.summary.effects import build_effects
from lab.results.pool import pool
from lab.results.tables import group_attempts
from tests.conftest import ROOT
from tests.helpers.claim_blocks import CLAIM

EVENTS = "| Event "
STATES = "New or changed pod"
OUTPUT = "flush: output: dirty"


@pytest.fixture(scope="module")
def stored():
    reader, store = open_results(ROOT / "experiments/shrink-cache", None)
    analyses, grid = reader.read_analyses(store)
    return analyses[0], grid


def keep_newest(analysis, *, is_repeated):
    """Return the analysis of the newest version, with all its attempts or with one."""
    result = analysis.group.tables["steps"].attempts[-1]
    (group,) = group_attempts([result if is_repeated else pool([result.shown])], analysis.experiment)
    return replace(analysis, group=group)


def split_section(analysis, grid):
    section = markdown.render([analysis], grid).partition("## Steps")[2].partition("## Diagnostics")[0]
    return section.split("<details><summary>Details</summary>")


def test_repeated_attempts_have_only_the_claimed_values_the_chart_and_the_steps_open(stored):
    analysis, grid = stored
    shown, details = split_section(analysis, grid)

    (claim,) = [claim for claim in analysis.claims if "dirty_kib" in claim.predict]
    row = "".join(line for line in shown.splitlines() if "values dirty_kib" in line)
    for result in analysis.group.tables["steps"].attempts:
        counted = select_attempts(claim, result)
        sizes = sorted({attempt.view["steps"]["flush"]["values"]["dirty_kib"] for attempt in counted})
        assert f"| {' to '.join(map(str, sorted({sizes[0], sizes[-1]})))} " in row
        assert result.shown.location in shown
    assert [text in shown for text in ("steps.svg", "What happened", "cannot decrease memory limits")] == [True] * 3
    assert [(text in shown, text in details) for text in (EVENTS, STATES, OUTPUT)] == [(False, True)] * 3
    assert "values dirty_kib" not in details


def test_with_one_attempt_the_events_stay_open(stored):
    shown, details = split_section(keep_newest(stored[0], is_repeated=False), stored[1])
    assert (EVENTS in shown, STATES in details) == (True, True)


def test_without_a_claim_all_tables_stay_open(stored):
    shown, _ = split_section(replace(keep_newest(stored[0], is_repeated=True), claims=()), stored[1])
    assert (EVENTS in shown, STATES in shown, "the claims read" in shown) == (True, True, False)


def test_an_output_that_a_claim_reads_stays_open(stored):
    claims = parse_claims(CLAIM.format(name="a", stage="steps", prediction="'dirty' in steps.flush.output"))
    shown, details = split_section(replace(keep_newest(stored[0], is_repeated=False), claims=claims), stored[1])
    assert (OUTPUT in shown, OUTPUT in details) == (True, False)


def test_the_terminal_prints_the_tables_of_the_details(stored):
    tables, _ = build_stage_tables(stored[0], "steps", with_details=False)
    assert {"Event", STATES, "New or changed value"} <= {title for header, _ in tables for title in header}


def test_the_page_has_the_same_parts_and_its_chart_names_the_attempt(stored):
    analysis = keep_newest(stored[0], is_repeated=True)
    number = analysis.group.tables["steps"].attempts[0].shown.number

    page = html.render([analysis], stored[1])

    shown, details = page.partition('id="steps"')[2].split("<summary>Details</summary>")
    assert ("values dirty_kib" in shown, f"attempt {number}" in shown) == (True, True)
    assert (STATES in shown, STATES in details) == (False, True)


def test_the_picture_of_effects_marks_good_and_bad_values(stored):
    analysis = keep_newest(stored[0], is_repeated=False)
    (effects,) = build_effects(analysis, analysis.group.cells)

    texts = {" ".join(text.get_text().split()) for text in pictures.draw(analysis, effects).axes[0].texts}

    assert {"✗ 512 MiB", "✓ 512 MiB"} <= texts
