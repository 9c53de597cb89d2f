"""A stage that failed before it wrote its output gives the cause, and nothing about the absent files."""

import pytest

from lab.claims.judge import PROBLEM
from tests.helpers.captures import judged, load

VERSION = "v1.34.12"
CAUSE = "the node is under memory pressure"

pytestmark = pytest.mark.parametrize(
    ("stage", "file"),
    [
        ("class", "cgroups.jsonl"),
        ("kernel", "pods.json"),
        ("quota", "pods-after.json"),
        ("eviction", "plan.json"),
    ],
)


def test_a_failed_stage_gives_only_its_cause(stage, file):
    raw = {**load(VERSION, stage), PROBLEM: f"{CAUSE}\n"}
    del raw[file]

    result = judged(stage, VERSION, raw)

    assert result.problem == CAUSE
    assert {judgement.verdict.value for judgement in result.judgements} == {"UNKNOWN"}


def test_a_file_that_is_absent_without_a_cause_is_named(stage, file):
    raw = load(VERSION, stage)
    del raw[file]

    assert judged(stage, VERSION, raw).problem == f"{file} was not collected"
