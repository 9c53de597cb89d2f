"""A runner gets a definite diagnosis only with evidence."""

import json

import pytest

from labtools.scan.cure import PATCH_FLAG, render_runner_patch
from tests.labtools.scan.gitlab.runners import BARE, ENABLED, GUARANTEED, OVERRIDE, RUNNER, patch, scan

FLAG = f"[runners.feature_flags]\n{PATCH_FLAG} = true\n"
FULL = RUNNER + 'pod_cpu_request = "1"\n'
SIDECAR = patch("containers: [{name: cache, resources: {requests: {cpu: 10m}}}]")
RANGE = "apiVersion: v1\nkind: LimitRange\nspec: {limits: [{type: Container, defaultRequest: {cpu: 10m}}]}"


def diagnose(config, *others, version="19.1.0", **values):
    report = scan(json.dumps({"image": {"tag": f"v{version}"}, "runners": {"config": config}, **values}), *others)
    assert not report.account.problems
    [diagnosis] = report.diagnoses
    return diagnosis


@pytest.mark.parametrize(
    ("config", "affected"),
    [
        (RUNNER, True),
        (BARE + SIDECAR + FLAG, True),
        (GUARANTEED + 'pod_memory_request = "2Gi"', True),
        (RUNNER + render_runner_patch() + patch("resources: {}"), True),
        (FULL + patch("resources: {requests: null}") + FLAG, True),
        (FULL, False),
        (RUNNER + patch("[{op: remove, path: /resources}]") + FLAG, False),
        (BARE, None),
        (BARE + SIDECAR, None),
        (BARE + 'service_cpu_request = "1"', None),
        (RUNNER + OVERRIDE, None),
        (RUNNER + 'pod_cpu_request = "${CPU}"', None),
        (RUNNER + render_runner_patch() + patch("a.yaml", "patch_path"), None),
        (RUNNER + patch("resources: [1]") + FLAG, None),
        (RUNNER + patch("resources: &a {limits: *a}") + FLAG, None),
        (ENABLED + patch("resources: null"), None),
        ('[[runners]]\nexecutor = "kubernetes"', None),
    ],
)
def test_runner_diagnoses(config, affected):
    diagnosis = diagnose(config)
    assert diagnosis.affected is affected
    assert ("lab scan --live" in diagnosis.note) == (affected is None)


def test_a_limit_range_gives_jobs_requests():
    assert diagnose(BARE, RANGE).affected


def test_a_pinned_helper_image_does_not_determine_the_version():
    config = RUNNER + 'helper_image = "gitlab-runner-helper:arm64-v16.0.0"'
    assert [diagnose(config, version=version).affected for version in ("", "19.1.0", "19.5.0")] == [None, True, False]


def test_conflicting_versions_decide_nothing():
    assert diagnose(RUNNER, version="19.5.0", other={"image": "gitlab-runner:v19.0.0"}).affected is None


def test_variables_of_the_runner_count():
    variables = {"KUBERNETES_POD_CPU_LIMIT": "2"}
    assert diagnose(RUNNER, extraEnv=variables).affected is None
    assert "KUBERNETES_POD_CPU_LIMIT" in diagnose(RUNNER + render_runner_patch(), extraEnv=variables).warning


@pytest.mark.parametrize(
    "texts",
    [
        [FULL + 'helper_cpu_limit = "10m"'],
        [FULL + 'service_cpu_request = "10m"\nservices = [{name = "db"}]'],
        [FULL + SIDECAR + FLAG],
        [FULL, RANGE],
    ],
)
def test_pod_values_that_are_too_small_get_a_warning(texts):
    assert "below the 1010m" in diagnose(*texts).warning


def test_the_room_for_services_is_shown():
    diagnosis = diagnose(RUNNER + 'pod_cpu_request = "2"\nservice_cpu_request = "400m"')
    assert not diagnosis.warning
    assert "3 or more services" in diagnosis.note


def test_the_policy_is_not_offered_for_pod_level_values():
    assert scan(GUARANTEED).suggest_cure()
    assert not scan(GUARANTEED + 'pod_memory_request = "2Gi"').suggest_cure()


@pytest.mark.parametrize(("executor", "errors"), [("k8s", 1), ("cubernetes", 1), ("docker+machine", 0)])
def test_an_unknown_executor_is_named(executor, errors):
    report = scan(RUNNER.replace('"kubernetes"', f'"{executor}"'), file="config.toml")
    assert [executor in problem.error for problem in report.account.problems] == [True] * errors
