"""`lab scan` recommends the runner patch only where it is safe, and warns where it deletes values."""

import json

import pytest

from lab.cli.main import main
from labtools.scan.cure import PATCH_FLAG, render_runner_patch
from tests.labtools.scan.gitlab.runners import ENABLED, OVERRIDE, RECOMMENDATION, RUNNER, job_pod, patch, scan


def advice(report):
    assert report.hits
    return " ".join(fix for cause in report.group_by_cause(report.hits) for fix in cause.fixes)


@pytest.mark.parametrize("config", [RUNNER, ENABLED + patch("hostname: a"), ENABLED + patch("resources: {limits: {}}")])
def test_a_safe_patch_is_recommended_and_works(config):
    assert RECOMMENDATION in advice(scan(config))
    assert scan(config + render_runner_patch()).format_headline().startswith("Not affected")


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        (RUNNER + OVERRIDE, "pod_cpu_request_overwrite_max_allowed"),
        (RUNNER + patch("hostname: a"), 'inactive pod_spec patch "own"'),
        (ENABLED.replace("=true", "=on") + patch("hostname: a"), "inactive"),
        (ENABLED + patch("hostname: a") + f"[runners.feature_flags]\n{PATCH_FLAG} = false", "inactive"),
        (ENABLED + patch("a.yaml", "patch_path"), "not read"),
        (RUNNER + "{{ .Values.more }}\n", "that the template adds"),
    ],
)
def test_an_unsafe_patch_is_recommended_for_neither_the_runner_nor_job_pods(config, reason):
    fixes = advice(scan(config, job_pod({})))
    assert RECOMMENDATION not in fixes
    assert reason in fixes


def test_runners_that_share_a_row_get_advice_that_is_safe_for_all():
    assert RECOMMENDATION not in advice(scan(RUNNER + RUNNER + OVERRIDE, file="cluster"))


def test_the_patch_is_not_recommended_for_a_runner_that_shares_a_row_with_pod_level_values():
    limits = "".join(f'{part}cpu_limit = "1"\n{part}memory_limit = "1Gi"\n' for part in ("", "helper_"))
    values = f'[[runners]]\n[runners.kubernetes]\n{limits}pod_memory_request = "2Gi"\n'
    manager = json.dumps({"image": {"tag": "v19.1.0"}, "runners": {"config": RUNNER + values}})
    report = scan(manager, file="cluster")

    assert [len(cause.diagnoses) for cause in report.group_by_cause(report.hits)] == [2]
    assert RECOMMENDATION not in advice(report)


def test_a_job_pod_does_not_show_that_the_patch_is_safe():
    fixes = advice(scan(job_pod({})))

    assert fixes.startswith("upgrade GitLab Runner")
    assert "scan the runner's configuration" in fixes
    assert RECOMMENDATION not in fixes
    assert "lab cure" not in advice(scan(job_pod({"requests": {"cpu": "1"}})))


@pytest.mark.parametrize(
    ("settings", "source"),
    [
        ('pod_memory_limit = "1Gi"\n', "pod_memory_limit"),
        (OVERRIDE, "pod_cpu_request_overwrite_max_allowed"),
        (patch("resources: {limits: {cpu: 2}}"), '"own"'),
        (patch("[{op: add, path: /resources/limits, value: {cpu: 2}}]"), '"own"'),
    ],
)
def test_deleted_values_are_named(settings, source):
    report = scan(RUNNER + settings + render_runner_patch())
    assert report.format_headline().startswith("WARNING")
    assert source in report.warnings[0].warning
    assert not scan(RUNNER + settings + render_runner_patch().replace("= true", "= false")).warnings


def test_a_later_patch_keeps_its_values():
    assert not scan(RUNNER + render_runner_patch() + patch("resources: {limits: {cpu: 2}}")).warnings


@pytest.mark.parametrize("flag", ["--cluster-version=1.37", "-ojson", "-omarkdown", "-osarif", "-ocodequality"])
def test_every_format_has_the_warning(tmp_path, capsys, flag):
    (tmp_path / "config.toml").write_text(RUNNER + OVERRIDE + render_runner_patch())
    assert main(["scan", flag, str(tmp_path)]) == 0
    assert "deletes the pod-level" in " ".join(capsys.readouterr().out.split())
