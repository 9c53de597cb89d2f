"""A HelmRelease of the runner's chart counts as evaluated, unless it can create or change other pods."""

import json

import pytest

from lab.manifest.read import SourceText
from labtools.scan.gitlab.config import read_runners
from labtools.scan.gitlab.context import RunnerContext
from labtools.unjudged.gaps import Gap, Unjudged
from tests.labtools.scan.gitlab.runners import RUNNER, scan

VALUES_FROM = [{"kind": "ConfigMap", "name": "more"}]


def release(chart="gitlab-runner", values=None, **spec):
    spec["chart"] = {"spec": {"chart": chart, "version": "0.94.0"}}
    spec["values"] = {"runners": {"config": RUNNER}, **(values or {})}
    metadata = {"name": "runner", "namespace": "ci"}
    return {"apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "metadata": metadata, "spec": spec}


def is_evaluated(obj, name="runner"):
    context = RunnerContext()
    context.runners += read_runners(SourceText(RUNNER), "input", "ci", [obj])
    return context.has_evaluated(Unjudged(Gap.RELEASE, "input", line=1, title=f"HelmRelease {name}", namespace="ci"))


def test_only_the_release_of_the_runner_is_evaluated():
    assert is_evaluated(release())
    assert not is_evaluated(release(), "database")


@pytest.mark.parametrize(
    "obj",
    [release("gitlab"), release(postRenderers=[{"kustomize": {}}]), release(values={"extraObjects": ["kind: Pod"]})],
)
def test_a_release_that_can_have_other_pods_is_not_evaluated(obj):
    assert not is_evaluated(obj)


@pytest.mark.parametrize(
    ("obj", "is_assumed"),
    [
        (release(), False),
        (release(valuesFrom=VALUES_FROM), True),
        (release(valuesFrom=VALUES_FROM, values={"image": {"tag": "alpine-v19.5.0"}}), False),
    ],
)
def test_values_that_could_pin_another_version_are_named(obj, is_assumed):
    [diagnosis] = scan(json.dumps(obj)).diagnoses

    assert diagnosis.affected is False
    assert ("valuesFrom" in diagnosis.note) == is_assumed


def test_a_fixed_runner_and_its_node_pool_leave_nothing_to_render():
    pool = {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "spec": {"limits": {"cpu": 100}}}

    assert not scan(json.dumps(release()), json.dumps(pool)).account.unevaluated
