"""What `lab try` makes of the outcome of a watch."""

from dataclasses import replace
from unittest.mock import Mock

from lab.workload_stages.watch.expectations import Expectations, read_expectations
from labtools.tryout.output import advice
from tests.labtools.manifests import load_workloads
from tests.workload_stages.watch.captured_pods import JOB, WATCH, read_pod


def test_a_deadline_in_exponent_form_is_applied(tmp_path):
    pod = "{spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}"
    spec = f"{{activeDeadlineSeconds: 2.592e+06, backoffLimit: 2.0, template: {pod}}}"
    (tmp_path / "job.yaml").write_text(f"apiVersion: batch/v1\nkind: Job\nmetadata: {{name: a}}\nspec: {spec}\n")
    (job,) = load_workloads(str(tmp_path / "job.yaml"))
    assert read_expectations(job) == replace(JOB, is_one_off=True, deadline_s=2_592_000, backoff_limit=2)


def test_versions_that_differ_only_in_the_time_watched_share_a_sentence():
    pod = read_pod(WATCH, "init-hangs")
    answers = {}
    for version, watched in {"v1": pod, "v2": replace(pod, end_s=pod.end_s + 2)}.items():
        watch = Mock(pods={"a": watched}, find_growth=lambda name: {}, list_running=lambda name: {})
        watch.find_thrashing.return_value = None
        answers[version] = advice.PodAnswer.from_round(watch, "a", Expectations())
    assert advice.describe("Pod a", answers).startswith("Pod a: init container setup still runs")
