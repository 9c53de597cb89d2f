"""The line that gives the result of a stage when it ends."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.claims import history
from lab.claims.judge import judge
from lab.claims.language import Effect
from lab.report.result_line import describe_result
from lab.results.reading import Reading
from lab.stages import by_name
from tests.helpers.captures import ROOT, cell_of, claims, load

OLD = "v1.34.12"
NEW = "v1.37.1"
PLAIN = replace(claims()[0], id="mine", stage="class", title="It is *small*", when="True", effect=None)
HELD = replace(PLAIN, predict="True", falsify="False")
FALSIFIED = replace(PLAIN, id="wrong", predict="False", falsify="pods['be'].status_class == 'BestEffort'")
UNKNOWN = replace(PLAIN, id="open", predict="True", falsify="pods['absent'].status_class == 'BestEffort'")
MISSED = replace(PLAIN, id="close", predict="False", falsify="False")
GOOD = replace(HELD, effect=Effect(label="Survives", show="'yes'", good="True"))


def describe(version, stage, given, *, problem="", warning=""):
    raw = {**load(version, stage), "problem.txt": problem}
    judged = judge(by_name[stage], cell_of(version), raw, given)
    judgements = tuple(replace(judgement, warning=warning) for judgement in judged.judgements)
    reading = Mock(
        cell=cell_of(version), stage=stage, observation=judged.observation, view=judged.view, problem=judged.problem,
        judgements=judgements,
    )  # fmt: skip
    reading.is_complete = Reading.is_complete.fget(reading)
    return describe_result(reading, given, {})


@pytest.mark.parametrize(("version", "qos"), [(OLD, "BestEffort"), (NEW, "Burstable")])
def test_the_class_stage_gives_the_class(version, qos):
    label = "Its QoS class, when its containers request CPU and memory"
    expected = f'the class stage ended with 3 claims held, and found "{qos}" for "{label}".'
    assert describe(version, "class", claims()) == expected


def test_no_shipped_label_adds_a_colon_except_in_code():
    labels = []
    for file in [ROOT / "CLAIM.md", *ROOT.glob("experiments/*/CLAIM.md")]:
        labels += [claim.effect.label for claim in history.read_valid_claims(file).claims if claim.effect]
    assert any(": " in label for label in labels)
    for label in labels:
        line = describe(OLD, "class", [replace(GOOD, effect=replace(GOOD.effect, label=label))])
        code = "".join(label.split("`")[1::2])
        assert line.count(":") == code.count(":"), line


def test_bad_effects_are_never_cut_off():
    bad = replace(HELD, effect=Effect(label="Is `killed`", show="'twice'", good="False"))
    line = describe(OLD, "class", [GOOD, GOOD, GOOD, bad])
    assert line.endswith('found "twice" for "Is killed", "yes" for "Survives", "yes" for "Survives", and 1 more.')


def test_held_claims_without_an_effect_give_their_titles():
    elsewhere = replace(HELD, id="other", title="Not here", when="False")
    assert (
        describe(OLD, "class", [HELD, elsewhere])
        == 'the class stage ended with 1 claim held, and confirmed "It is small".'
    )


def test_a_falsified_claim_comes_before_a_good_effect():
    line = describe(OLD, "class", [GOOD, MISSED, FALSIFIED])
    assert line.endswith(
        '1 of 3 claims FALSIFIED (wrong), 1 of 3 claims MISSED (close), and found "yes" for "Survives".'
    )


def test_a_falsified_claim_without_an_effect_gives_what_was_found():
    line = describe(OLD, "class", [HELD, FALSIFIED])
    assert line.startswith("the class stage ended with 1 of 2 claims FALSIFIED (wrong), and the reason for wrong is ")
    assert "found pods.be.status_class='BestEffort'" in line


def test_an_unknown_claim_gives_its_reason_and_no_effect():
    line = describe(OLD, "class", [GOOD, UNKNOWN])
    assert line.startswith("the class stage ended with 1 of 2 claims UNKNOWN (open), and the reason for open is ")
    assert "absent" in line
    assert "Survives" not in line


@pytest.mark.parametrize(
    ("given", "judgements"),
    [([], "no result"), ([GOOD], "no result"), ([GOOD, UNKNOWN], "1 of 2 claims UNKNOWN (open)")],
)
def test_a_failed_stage_gives_neither_values_nor_held_claims(given, judgements):
    assert describe(OLD, "class", given, problem="timed out") == f"the class stage failed with {judgements}."


def test_a_warning_is_mentioned_next_to_the_verdict():
    line = describe(OLD, "class", [GOOD], warning="a probe was removed")
    assert line == 'the class stage ended with 1 claim held, 1 with a warning, and found "yes" for "Survives".'


def test_a_stage_without_claims_gives_all_of_a_few_values():
    line = describe(NEW, "quota", [])
    assert line.startswith('the quota stage ended with no claims, and found "refused" for "be, Creation", ')
    assert line.count("Creation") == 6


def test_a_stage_without_claims_gives_only_the_bad_ones_of_many_values():
    assert describe(NEW, "class", []) == "the class stage ended with no claims, and found 6 values."
    assert describe(OLD, "class", []).endswith(
        '"BestEffort" for "emp-burstable, status.qosClass", "BestEffort" for "emp-guaranteed, status.qosClass".'
    )
