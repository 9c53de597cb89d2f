"""The text report: the order of the advice for runners, --details, and the result after a fix."""

import json
from dataclasses import replace

import pytest

from labtools.scan.terminal import MAX_ROWS, render_lines
from tests.labtools.scan.gitlab.runners import ENABLED, GUARANTEED, OVERRIDE, RECOMMENDATION, RUNNER, job_pod, patch
from tests.labtools.scan.scanned_texts import POD, TEMPLATE, scan, values

UPGRADE = "upgrade GitLab Runner to 19.5.0"
INACTIVE = RUNNER + patch("hostname: a")


def render(report, *, details=False):
    return "\n".join(line for line, _ in render_lines(report, 1000, details=details))


@pytest.mark.parametrize("details", [False, True])
def test_the_upgrade_is_stated_once_above_all_runners(details):
    text = render(scan(values(RUNNER), values(INACTIVE), values(RUNNER), job_pod({})), details=details)
    rows = [text.index(f"{number}.yaml") for number in range(4)]

    assert text.count(UPGRADE) == 1
    assert text.index(UPGRADE) < min(rows)
    assert max(rows) < text.index(RECOMMENDATION)


def test_runners_that_must_not_be_patched_are_named_even_if_the_list_is_cut():
    text = render(scan(*[values(RUNNER)] * MAX_ROWS, values(INACTIVE)))
    advice = text[text.index(RECOMMENDATION) :]

    assert "except" in advice
    assert f"{MAX_ROWS}.yaml" in advice[advice.index("Do not use") :]
    assert advice.count(".yaml") == 1


@pytest.mark.parametrize("text", [values(INACTIVE), values(RUNNER + OVERRIDE), job_pod({})])
def test_the_patch_is_offered_only_where_it_is_known_to_be_safe(text):
    output = render(scan(text))

    assert UPGRADE in output
    assert RECOMMENDATION not in output


def test_a_fixed_version_is_not_told_to_upgrade():
    pod = json.loads(job_pod({}))
    pod["spec"]["containers"][0]["env"] = [{"name": "CI_RUNNER_VERSION", "value": "19.5.1"}]
    report = scan(values(ENABLED + patch("resources: [1]"), "19.5.0"), json.dumps(pod))

    assert len(report.hits) == 2
    assert UPGRADE not in render(report)


def test_the_upgrade_is_not_enough_if_a_patch_adds_the_block():
    config = ENABLED + patch("resources: {}")

    assert scan(values(config, "19.5.0")).exit_code == 1
    assert "and remove the empty `resources` from the pod_spec patch" in render(scan(values(config)))


def test_a_fix_below_several_rows_says_that_it_is_for_all():
    assert "fix for these 2: remove" in render(scan(POD, POD))


@pytest.mark.parametrize(
    ("text", "effect", "non_fix"),
    [
        (values(RUNNER), "oom_score_adj 1000", "helper_image"),
        (RUNNER, "oom_score_adj 1000", "a LimitRange"),
        (values(GUARANTEED + 'pod_memory_request = "2Gi"'), "instead of -997", "an upgrade of GitLab Runner"),
        (TEMPLATE, "oom_score_adj 1000", "a LimitRange"),
    ],
    ids=["runner", "possible runner", "pod-level values", "template"],
)
def test_details_have_what_the_last_line_promises(text, effect, non_fix):
    report = scan(text)
    effects, _, non_fixes = render(report, details=True).partition("does not help:")

    assert "More: --details (effects, what does not help" in render(report)
    assert effect in effects
    assert non_fix in non_fixes


def test_details_are_offered_only_if_they_add_something():
    report = scan(values(RUNNER))
    report.diagnoses = [replace(report.diagnoses[0], effects=())]
    assert "More: --details (what does not help)" in render(report)

    report.diagnoses = [replace(report.diagnoses[0], no_help=())]
    assert render(report) == render(report, details=True)


@pytest.mark.parametrize(("runner", "cluster"), [("19.5.0", None), ("19.1.0", "1.37")])
def test_an_unaffected_runner_has_no_effects(runner, cluster):
    [finding] = scan(values(RUNNER, runner), version=cluster).as_json()["findings"]

    assert finding["loses"] == finding["does_not_help"] == []


def test_fixed_runners_share_one_line():
    report = scan(*[values(RUNNER, "19.5.0")] * 30)

    assert render(report).splitlines() == [
        "Not affected: 30 GitLab Runner configurations in 30 objects.",
        "  GitLab Runner 19.5.0 (30 configurations): this version sends no empty block",
    ]
    assert render(report, details=True).count(".yaml") == 30
