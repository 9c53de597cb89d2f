"""The first claim with a headline answers the question, also if it did not hold."""

from dataclasses import replace

import pytest

from lab.claims.language import Claim, EffectRow
from lab.core.model import Judgement, Verdict
from lab.parsers.starvation import Bottleneck, Starvation
from lab.report.opening import find_answer, format_opening
from lab.report.page import html as page
from lab.report.summary import markdown
from lab.results.reading import read_all
from tests.helpers import bundled_results
from tests.report.bundled_analysis import CLAIMS, analyse

HELD, MISSED, UNKNOWN, FALSIFIED = Verdict.HELD, Verdict.MISSED, Verdict.UNKNOWN, Verdict.FALSIFIED
OLD, MIDDLE, NEW = "v1.34.12", "v1.36.5", "v1.37.1"
FIX_OFF = "v1.37.1 PodLevelResourcesFixKubeletQOSClass=false"
BLANK = Claim(id="blank", stage="class", title="Blank", when="True", predict="True", falsify="False", line=1)
MAIN = replace(BLANK, id="main", title="The `pod` dies.", headline="It dies on {versions}", cause="It leaks")
CONTROL = replace(BLANK, id="control", headline="The control dies")
BAD_CONTROL = replace(CONTROL, effect=EffectRow(label="Kills", show="2", good="False"))
STARVATION = Starvation(cause=Bottleneck.MACHINE, seconds=10, waited_s=9, ran_s=1, other_cores=2)


@pytest.fixture(scope="module")
def measure():
    attempts = [attempt for attempt in bundled_results.list_attempts() if attempt.stage == "class"]
    by_label = {reading.cell.label: reading for reading in read_all(attempts, CLAIMS)}

    def build(verdicts, claims=(BLANK, MAIN, BAD_CONTROL), starvation=None):
        """Return results in which `main` has these verdicts, by version and attempt, and the other claims held."""
        readings = []
        for label, of_version in verdicts.items():
            for day, verdict in enumerate(of_version, start=10):
                judgements = tuple(judge(claim, verdict if claim.id == MAIN.id else HELD) for claim in claims)
                changes = {"started": f"2026-12-{day}T10:00:00+00:00", "starvation": starvation}
                readings.append(replace(by_label[label], judgements=judgements, is_reference=False, **changes))
        (analysis,), grid = analyse(readings)
        return replace(analysis, claims=claims, claims_text="# Does it die?\n"), grid

    return build


def judge(claim, verdict):
    return Judgement(claim=claim.id, verdict=verdict, reason="as found", claim_digest=claim.digest)


@pytest.mark.parametrize(
    ("verdicts", "answer"),
    [
        ({NEW: [FALSIFIED]}, 'Falsified on 1.37: the claim "The pod dies".'),
        ({NEW: [UNKNOWN]}, 'Unknown on 1.37: the claim "The pod dies".'),
        ({MIDDLE: [MISSED], NEW: [MISSED]}, 'Missed on 1.36 and 1.37: the claim "The pod dies".'),
        (
            {OLD: [UNKNOWN], NEW: [HELD, FALSIFIED, HELD]},
            'Falsified on 1.37 in 1 of 3 attempts: the claim "The pod dies". The claim is unknown on 1.34.',
        ),
        ({FIX_OFF: [FALSIFIED]}, 'Falsified on 1.37 with the fix off: the claim "The pod dies".'),
        ({OLD: [FALSIFIED], NEW: [HELD]}, "It dies on 1.37. The claim was falsified on 1.34."),
        ({OLD: [MISSED], NEW: [HELD]}, "It dies on 1.37. The claim missed its prediction on 1.34."),
        (
            {OLD: [FALSIFIED, HELD], MIDDLE: [HELD, FALSIFIED], NEW: [HELD], FIX_OFF: [FALSIFIED]},
            "It dies on 1.37. The claim was falsified on 1.34 and 1.36 in 1 of 2 attempts each, "
            "and on 1.37 with the fix off.",
        ),
    ],
)
def test_no_other_headline_answers_for_a_claim_that_did_not_hold(measure, verdicts, answer):
    analysis, _ = measure(verdicts)

    assert format_opening(analysis) == answer
    assert find_answer(analysis).text.replace("`", "") == answer


def test_the_summary_and_the_page_open_with_it_and_omit_the_cause(measure):
    analysis, grid = measure({NEW: [FALSIFIED]})
    text = markdown.render([analysis], grid)

    assert text.startswith('# Does it die?\n\n**Falsified on 1.37: the claim "The `pod` dies".**')
    assert "<strong>Falsified on 1.37: the claim " in page.render([analysis], grid)
    assert MAIN.cause not in text


def test_a_headline_that_appears_keeps_its_cause(measure):
    analysis, grid = measure({OLD: [FALSIFIED], NEW: [HELD]})

    assert "**It dies on 1.37. The claim was falsified on 1.34.**\n\nIt leaks." in markdown.render([analysis], grid)


def test_a_verdict_from_a_starved_node_is_named_as_unconfirmed(measure):
    analysis, _ = measure({NEW: [FALSIFIED]}, starvation=STARVATION)

    assert format_opening(analysis) == 'Falsified on 1.37 (unconfirmed, on a starved node): the claim "The pod dies".'


@pytest.mark.parametrize("verdict", [HELD, MISSED])
def test_the_terminal_prefers_a_bad_effect_if_the_claim_held_or_its_headline_survives_a_miss(measure, verdict):
    main = replace(MAIN, headline="It dies {effect} times", effect=EffectRow(label="Kills", show="3"))
    analysis, _ = measure({NEW: [verdict]}, [main, BAD_CONTROL])

    assert (find_answer(analysis).text, format_opening(analysis)) == ("It dies 3 times", "The control dies.")


def test_a_claim_that_held_without_its_headline_leaves_the_answer_to_the_next(measure):
    silent = replace(BLANK, headline="It is {effect}", effect=EffectRow(label="Size", show="absent"))
    analysis, _ = measure({NEW: [FALSIFIED]}, [silent, MAIN, CONTROL])

    assert format_opening(analysis).startswith("Falsified on 1.37")


def test_a_later_claim_that_was_falsified_does_not_change_the_answer(measure):
    analysis, _ = measure({NEW: [FALSIFIED]}, [CONTROL, MAIN])

    assert format_opening(analysis) == "The control dies."


def test_a_falsification_on_another_kind_of_node_answers_too(measure):
    analysis, _ = measure({NEW: [HELD]})
    falsified, _ = measure({NEW: [FALSIFIED]})
    other = replace(falsified.group, facts=frozendict({**falsified.group.facts, "provider": "ssh"}))

    opening = format_opening(replace(analysis, others=[other]))

    assert opening == 'Falsified on 1.37, on ssh nodes: the claim "The pod dies".'
