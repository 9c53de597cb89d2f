"""Which attempts give their value to a row of effects."""

import json
import shutil
from dataclasses import replace

import pytest

from lab.core.blame import Blame
from lab.core.model import Verdict
from lab.report.effect_values import read_effect, select_attempts
from lab.results.pool import pool
from lab.results.reading import read
from lab.stages.cpu.window import GIVEN_UP
from tests.helpers import bundled_results
from tests.report.bundled_analysis import CLAIMS

AFFECTED, FIXED = "v1.34.12", "v1.37.1"
(STARVED,) = [claim for claim in CLAIMS.claims if claim.id == "cpu-starved"]
"""The claim applies only to the affected version, but its effect is shown for both."""


def find_attempt(version):
    attempts = bundled_results.list_attempts()
    return next(attempt for attempt in attempts if (attempt.cell.label, attempt.stage) == (version, "cpu"))


def repeat(reading, day, **changes):
    return replace(reading, started=f"2026-12-{day}T10:00:00+00:00", **changes)


def give_up(version, folder, record):
    """Return a later attempt whose last window is invalid, because it has this record of the machine's load."""
    attempt = find_attempt(version)
    shutil.copytree(attempt.path, folder, dirs_exist_ok=True)
    path = max(folder.glob("raw/controller-*"))
    path.write_text(json.dumps(json.loads(path.read_text()) | record))
    return repeat(read(replace(attempt, path=folder), CLAIMS), 31)


@pytest.mark.parametrize("version", [AFFECTED, FIXED])
@pytest.mark.parametrize(
    ("record", "blame"),
    [
        ({GIVEN_UP: 1.4}, Blame.MACHINE),
        ({"max_other_cores": -9}, Blame.MACHINE),
        ({"max_steal": -1}, Blame.MACHINE),
        ({"snapshots": []}, Blame.LAB),
    ],
    ids=["aborted", "other work", "steal time", "no samples"],
)
def test_a_cpu_attempt_that_gave_up_has_its_cause_and_gives_no_value(tmp_path, version, record, blame):
    complete = read(find_attempt(version), CLAIMS)
    incomplete = give_up(version, tmp_path, record)
    result = pool([complete, incomplete])
    effect = read_effect(STARVED, result)

    assert {judgement.blame for judgement in incomplete.judgements} == {blame}
    assert list(select_attempts(STARVED, result)) == [complete]
    assert (effect.is_percentage, effect.is_good) == (True, version == FIXED)


def test_without_another_attempt_the_effect_is_not_measured(tmp_path):
    result = pool([give_up(FIXED, tmp_path, {GIVEN_UP: 1.4})])

    assert list(select_attempts(STARVED, result)) == [result.shown]
    assert not read_effect(STARVED, result).is_measured


def judge_later(reading, day, ratio):
    changes = {"verdict": Verdict.UNKNOWN, "blame": Blame.LATER_CLAIM}
    judgements = tuple(replace(judgement, **changes) for judgement in reading.judgements)
    return repeat(reading, day, judgements=judgements, view={**reading.view, "ratio": ratio})


def test_a_claim_that_was_written_later_has_the_values_of_all_attempts():
    reading = read(find_attempt(AFFECTED), CLAIMS)
    earlier = [judge_later(reading, 10, 0.2), judge_later(reading, 11, 0.4), judge_later(reading, 12, 0.3)]

    assert read_effect(STARVED, pool(earlier)).text == "20.0% to 40.0%"
    assert list(select_attempts(STARVED, pool([*earlier, reading]))) == [reading]


@pytest.mark.parametrize(
    ("blame", "text"), [(Blame.CONNECTION, "50.0%"), (Blame.PODS, "50.0% (1 of 2) or not measured (1 of 2)")]
)
def test_a_missing_value_is_shown_only_if_the_failure_counts(blame, text):
    reading = read(find_attempt(FIXED), CLAIMS)
    failed = repeat(reading, 10, view=None, observation=None, problem="it ended", blame=blame)
    complete = repeat(reading, 11, view={**reading.view, "ratio": 0.5})

    assert read_effect(STARVED, pool([failed, complete])).text == text
