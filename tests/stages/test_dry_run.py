"""The dry-run stage: its file of pods, and the responses of a real API server."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from lab.core.model import CommandError, ParseError, UsageError
from lab.experiment.dry_runs import read_pods
from lab.experiment.loading import read_experiment
from lab.kubernetes.client.responses import Response
from lab.results.store import Store
from lab.stages import dry_run
from tests.conftest import ROOT

POD = "{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop}, spec: {unknown: 1, containers: []}}\n"


def load(folder, text, setting='manifest = "pods.yaml"'):
    (folder / "manifests").mkdir()
    (folder / "manifests/cases.toml").write_text(f"[stages.dry-run]\n{setting}\n")
    if text is not None:
        (folder / "pods.yaml").write_text(text)
    return read_pods(read_experiment(folder), required=True)


def test_only_the_namespace_of_a_pod_is_changed(tmp_path):
    [pod] = load(tmp_path, POD).values()
    assert pod["metadata"] == {"name": "web", "namespace": "lab"}
    assert pod["spec"] == {"unknown": 1, "containers": []}


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (None, "is not a file"),
        ("", "has no pods"),
        (f"{POD}---\n{POD}", r"pods.yaml:3: give this pod a metadata.name of its own"),
        (POD.replace("Pod", "Deployment"), "submits only Pods"),
        ("a: [", "pods.yaml"),
    ],
)
def test_a_file_that_cannot_be_submitted_is_one_error(tmp_path, text, error):
    with pytest.raises(UsageError, match=error):
        load(tmp_path, text)


def test_the_stage_needs_its_file(tmp_path):
    with pytest.raises(UsageError, match=r"stages\.dry-run\.manifest is missing"):
        load(tmp_path, POD, setting="")


def test_the_responses_of_a_real_server_are_read():
    attempt = Store(ROOT / "experiments/survey/results").attempts(stage="dry-run")[-1]
    pods = dry_run.STAGE.view(dry_run.parse(attempt.raw()))["pods"]

    assert pods["plain"] == {"answer": "admitted", "status_class": "BestEffort", "message": ""}
    assert pods["ephemeral-container"]["answer"] == "refused"
    assert pods["ephemeral-container"]["message"] == "spec.ephemeralContainers: Forbidden: cannot be set on create"


def test_no_response_is_no_result():
    with pytest.raises(ParseError):
        dry_run.parse({dry_run.FILE: ""})


def test_a_failure_keeps_the_responses_before_it(tmp_path):
    load(tmp_path, f"{POD}---\n{POD.replace('web', 'db')}")
    responses = [Response(status=status, exit_status=1, stdout="", stderr="no", seconds=0) for status in (422, 500)]
    saved = {}
    ctx = Mock(experiment=read_experiment(tmp_path), save=saved.__setitem__, judge_as_in_lab=nullcontext)
    ctx.kubectl.post.side_effect = responses

    with pytest.raises(CommandError, match="HTTP status 500"):
        dry_run.collect(ctx)
    assert {name: pod.message for name, pod in dry_run.parse(saved).items()} == {"web": "no"}
