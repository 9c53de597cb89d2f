"""The line that gives the result of a stage when it ends."""

from dataclasses import replace

import pytest

from lab.claims import history
from lab.claims.judge import judge
from lab.claims.language import EffectRow
from lab.report.ending.result_line import describe_result
from lab.results.reading import read
from lab.stages import by_name
from tests.helpers import bundled_results
from tests.helpers.captures import EXPERIMENT, ROOT, cell_of, claims, load

OLD = "v1.34.12"
NEW = "v1.37.1"
CLAIM_FILE = history.read(ROOT / "CLAIM.md")
PLAIN = replace(claims()[0], id="mine", stage="class", title="It is *small*", when="True", effect=None, headline=None)
HELD = replace(PLAIN, predict="True", falsify="False")
FALSIFIED = replace(PLAIN, id="wrong", predict="False", falsify="pods['be'].status_class == 'BestEffort'")
UNKNOWN = replace(PLAIN, id="open", predict="True", falsify="pods['absent'].status_class == 'BestEffort'")
MISSED = replace(PLAIN, id="close", predict="False", falsify="False")
GOOD = replace(HELD, effect=EffectRow(label="Survives", show="'yes'", good="True"))


def describe(version, stage, given, *, problem="", warning=""):
    cell = cell_of(version)
    raw = {**load(version, stage), "problem.txt": problem}
    judged = judge(by_name[stage], cell, raw, given)
    judgements = tuple(replace(judgement, warning=warning) for judgement in judged.judgements)
    stored = next(attempt for attempt in bundled_results.list_attempts() if attempt.stage == stage)
    values = {"observation": judged.observation, "view": judged.view, "problem": judged.problem}
    reading = replace(read(stored, CLAIM_FILE), cell=cell, judgements=judgements, **values)
    return describe_result(reading, given, EXPERIMENT)


@pytest.mark.parametrize(
    ("version", "stage", "finding"),
    [
        (OLD, "class", "On Kubernetes 1.34 an empty pod-level resources: {} makes a pod BestEffort."),
        (NEW, "kernel", "On 1.37 a pod with an empty resources: {} has the settings of the same pod without it."),
    ],
)
def test_a_stage_gives_its_main_finding(version, stage, finding):
    assert describe(version, stage, claims()) == f"the {stage} stage ended with 3 claims held. {finding}"


@pytest.mark.parametrize(("headline", "finding"), [(None, "It dies."), ("It dies {effect}", "It dies twice.")])
def test_a_bad_effect_comes_before_good_news(headline, finding):
    effect = EffectRow(label="Is killed", show="'twice'", good="False")
    bad = replace(HELD, id="bad", title="It dies", headline=headline, effect=effect)
    assert describe(OLD, "class", [replace(GOOD, headline="It survives"), bad]).endswith(f"held. {finding}")


def test_without_a_headline_the_title_is_the_finding():
    elsewhere = replace(HELD, id="other", title="Not here", when="False", headline="Not here")
    assert describe(OLD, "class", [elsewhere, GOOD]) == "the class stage ended with 1 claim held. It is small."


def test_a_falsified_claim_gives_what_was_found_and_no_good_news():
    line = describe(OLD, "class", [replace(GOOD, headline="It survives"), MISSED, FALSIFIED])
    assert "1 of 3 claims FALSIFIED (wrong), 1 of 3 claims MISSED (close). Claim wrong: falsified by " in line
    assert "found pods.be.status_class='BestEffort'" in line
    assert "survives" not in line


@pytest.mark.parametrize(
    ("headline", "finding"), [("It is {effect}", "It is 4.7."), ("It is 5", "Claim close: predicted False.")]
)
def test_a_missed_claim_gives_only_a_headline_with_the_measured_value(headline, finding):
    missed = replace(MISSED, headline=headline, effect=EffectRow(label="Factor", show="4.7"))
    assert describe(OLD, "class", [missed]).endswith(f"MISSED (close). {finding}")


def test_an_unknown_claim_gives_its_reason():
    line = describe(OLD, "class", [GOOD, UNKNOWN])
    assert line.startswith("the class stage ended with 1 of 2 claims UNKNOWN (open). Claim open: ")
    assert "absent" in line


@pytest.mark.parametrize(
    ("given", "judgements"),
    [([], "no result"), ([GOOD], "no result"), ([GOOD, UNKNOWN], "1 of 2 claims UNKNOWN (open)")],
)
def test_a_failed_stage_gives_neither_values_nor_held_claims(given, judgements):
    assert describe(OLD, "class", given, problem="timed out") == f"the class stage failed with {judgements}."


def test_a_warning_is_mentioned_next_to_the_verdict():
    line = describe(OLD, "class", [GOOD], warning="a probe was removed")
    assert line == "the class stage ended with 1 claim held, 1 with a warning. It is small."


def test_a_stage_without_claims_gives_all_of_a_few_values():
    line = describe(NEW, "quota", [])
    assert line.startswith("the quota stage ended with no claims. It measured no requests, Creation = refused; ")
    assert line.count("Creation") == 6


def test_a_stage_without_claims_gives_only_the_bad_ones_of_many_values(monkeypatch):
    monkeypatch.setattr("lab.report.ending.result_line.MAX_VALUES_CHARS", 100)
    assert describe(NEW, "class", []) == "the class stage ended with no claims. It measured 8 values."
    assert describe(OLD, "class", []).endswith(
        "among them Burstable, with resources: {}, status.qosClass = BestEffort; "
        "Guaranteed, with resources: {}, status.qosClass = BestEffort."
    )
