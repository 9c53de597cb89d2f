"""A pod finds the objects of its own namespace, and a policy that reaches no pod is named."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
import yaml

from lab.core.model import Stamp, UsageError
from lab.experiment.schema import ENFORCE
from lab.nodes.host import Completed
from lab.results.identity import revisions
from lab.stages import by_name, written
from lab.stages.common.admissions import policies
from lab.workloads.steps.actions import execute
from tests.stages.common.admissions.test_policies import build
from tests.stages.requests.scenarios import Scenario

CLASS = by_name["class"]
SETTINGS = build("ConfigMap", "settings", "kube-system", None)


def build_pod(name, namespace, container=(), **spec):
    return build("Pod", name, namespace, {"containers": [{"name": "app", "image": "any", **dict(container)}], **spec})


def build_reader(name, namespace):
    return build_pod(name, namespace, {"envFrom": [{"configMapRef": {"name": "settings"}}]})


def build_namespace(name, level):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {ENFORCE: level}}}


def load(folder, *objects, cases=""):
    folder.mkdir(exist_ok=True)
    return Scenario(cases=cases, manifests={"all.yaml": yaml.safe_dump_all(objects)}).load(folder)


def list_namespaces(manifest):
    return [obj["metadata"]["namespace"] for obj in yaml.safe_load_all(manifest)]


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("ServiceAccount", {"serviceAccountName": "it"}),
        ("Secret", {"volumes": [{"name": "v", "secret": {"secretName": "it"}}]}),
        ("ConfigMap", {"volumes": [{"name": "v", "projected": {"sources": [{"configMap": {"name": "it"}}]}}]}),
        ("ResourceClaimTemplate", {"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "it"}]}),
    ],
)
@pytest.mark.parametrize(
    ("namespace", "expected"),
    [("kube-system", ["kube-system", "lab"]), ("shop", ["kube-system"]), ("", ["kube-system"])],
)
def test_only_a_pod_of_its_namespace_gets_a_copy_of_an_object(tmp_path, kind, spec, namespace, expected):
    experiment = load(tmp_path, build(kind, "it", "kube-system", None), build_pod("web", namespace, **spec))
    manifest = policies.apply_moves("it", experiment.render("it"), policies.find_moves(CLASS, experiment))
    assert list_namespaces(manifest) == expected


def test_the_stamp_covers_a_copy_and_an_attempt_without_it_is_measured_again(tmp_path):
    experiment = load(tmp_path, SETTINGS, build_reader("web", "kube-system"))
    earlier = CLASS.hash_inputs(replace(experiment, leaves_objects_behind=True))
    attempt = Mock(stage="class", stamp=Stamp(inputs=earlier), extra={"revision": 13}, files=())

    (change,) = revisions.list_missed_changes(attempt, experiment)

    assert change.invalidates
    assert earlier != CLASS.hash_inputs(experiment)


def test_a_copy_that_a_pod_of_another_namespace_would_find_is_refused(tmp_path):
    experiment = load(tmp_path, SETTINGS, build_reader("web", "kube-system"), build_reader("other", "shop"))
    with pytest.raises(UsageError, match="would also reach pod other of namespace shop"):
        policies.validate(CLASS, experiment)


def test_a_pull_secret_that_two_namespaces_use_is_no_conflict(tmp_path):
    pods = [build_pod(name, name, imagePullSecrets=[{"name": "it"}]) for name in ("kube-system", "shop")]
    assert policies.find_copies(CLASS, load(tmp_path, build("Secret", "it", "kube-system", None), *pods)) == {}


@pytest.mark.parametrize("action", ['apply = ["settings"]', 'delete = ["settings"]'])
def test_a_step_applies_and_deletes_both_the_original_and_the_copy(tmp_path, action):
    calls = run_last_step(tmp_path, action)
    assert list_namespaces(calls[0].kwargs["stdin"]) == ["kube-system", "lab"]


def test_a_step_patches_both_the_original_and_the_copy(tmp_path):
    calls = run_last_step(tmp_path, 'patch = { object = "cm/settings", body = { data = { a = "b" } } }')
    assert [call.args[3] for call in calls] == ["lab", "kube-system"]


def run_last_step(folder, action):
    cases = f'steps = [{{ name = "a", apply = ["web"] }}, {{ name = "b", {action} }}]'
    ctx = Mock(experiment=load(folder, SETTINGS, build_reader("web", "kube-system"), cases=cases))
    ctx.kubectl.call.return_value = Completed(exit_status=0, stdout="", stderr="", seconds=0)
    execute(ctx, ctx.experiment.steps[-1])
    return ctx.kubectl.call.call_args_list


LIMIT_RANGE = build("LimitRange", "caps", "shop", {"limits": [{"type": "Pod"}]})


@pytest.mark.parametrize(
    ("obj", "pod", "words"),
    [
        (build_namespace("shop", "restricted"), build_pod("web", ""), 'web has no namespace: add "namespace: shop"'),
        (build_namespace("shop", "baseline"), build_pod("web", "batch"), "no pod names the Namespace shop"),
        (LIMIT_RANGE, build_pod("web", "batch"), "LimitRange caps of namespace shop reaches no pod"),
        (SETTINGS, build_reader("web", ""), 'web has no namespace: add "namespace: kube-system"'),
        (build_namespace("shop", "restricted"), build_pod("web", "shop"), ""),
        (build_namespace("shop", "privileged"), build_pod("web", ""), ""),
        (LIMIT_RANGE, build_pod("web", ""), ""),
    ],
)
def test_what_reaches_no_pod_is_named_once_for_all_stages(tmp_path, obj, pod, words):
    experiment = load(tmp_path, obj, pod)
    lines = {
        line
        for stage in ("class", "kernel", "quota")
        for line in written.list_substitutions(by_name[stage], experiment)
    }
    assert len(lines) == bool(words)
    assert all(words in line for line in lines)
