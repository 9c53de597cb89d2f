"""A policy acts only on the pods of its namespace, and never on those of the lab."""

import pytest
import yaml

from lab.experiment.loading import read_experiment
from lab.runner import claim_check
from lab.stages import by_name
from lab.stages.common.admissions import helper_pods, policies
from tests.runner.test_surroundings import claim_that
from tests.stages.requests.scenarios import POLICY, Scenario

CLASS = by_name["class"]


def build(kind, name, namespace, spec):
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def load(folder, ranges, pods, cases=""):
    spec = {"containers": [{"name": "app", "image": "any"}]}
    objects = [
        build("LimitRange", f"range-{number}", name, {"limits": [{"type": "Pod"}]})
        for number, name in enumerate(ranges)
    ]
    objects += [build("Pod", f"pod-{number}", name, spec) for number, name in enumerate(pods)]
    folder.mkdir(exist_ok=True)
    return Scenario(cases=cases, manifests={"all.yaml": yaml.safe_dump_all(objects)}).load(folder)


@pytest.mark.parametrize(
    ("policy", "pods", "applied"),
    [
        ("", [""], ["lab"]),
        ("shop", ["shop", ""], ["lab"]),
        ("shop", ["batch", "web"], []),
        ("kube-system", ["kube-system"], ["lab"]),
        ("kube-system", [""], []),
    ],
)
def test_a_policy_follows_the_pods_of_its_namespace(tmp_path, policy, pods, applied):
    experiment = load(tmp_path, [policy], pods)
    manifest = policies.apply_moves("range-0", experiment.render("range-0"), policies.find_moves(CLASS, experiment))
    assert [obj["metadata"]["namespace"] for obj in yaml.safe_load_all(manifest)] == applied
    assert not policies.explain_conflict(CLASS, experiment)


@pytest.mark.parametrize("name", ["class", "kernel", "quota", "cpu", "eviction"])
def test_pods_with_different_policies_are_refused_with_advice_that_works(tmp_path, name):
    stage = by_name[name]
    setting = f'{stage.pod_list} = ["pod-0"]'
    assert setting in policies.explain_conflict(stage, load(tmp_path / "a", ["shop"], ["shop", "batch"]))
    assert not policies.explain_conflict(stage, load(tmp_path / "b", ["shop"], ["shop", "batch"], setting))


def test_a_pod_never_gets_the_policies_of_two_namespaces(tmp_path):
    assert "batch and shop at once" in policies.explain_conflict(CLASS, load(tmp_path, ["shop", "batch"], [""]))


def test_a_step_cannot_apply_a_foreign_policy(tmp_path):
    experiment = load(tmp_path, ["shop"], ["batch"], 'steps = [{ name = "a", apply = ["range-0", "pod-0"] }]')
    assert "would also apply" in policies.explain_conflict(by_name["steps"], experiment)


def test_the_stamp_changes_only_if_the_policy_no_longer_applies(tmp_path):
    plain = CLASS.hash_inputs(load(tmp_path / "a", [""], [""]))
    assert CLASS.hash_inputs(load(tmp_path / "b", ["shop"], ["shop"])) == plain
    assert CLASS.hash_inputs(load(tmp_path / "c", ["shop"], ["batch"])) != plain


@pytest.mark.parametrize(
    ("policy", "pod", "count"), [("shop", "", 1), ("", "shop", 1), ("", "", 0), ("default", "", 0)]
)
def test_an_assumed_namespace_is_declared(tmp_path, policy, pod, count):
    claim = claim_that("class", "pods['pod-0'].status_class == 'BestEffort'")
    warnings = claim_check.list_warnings([claim], load(tmp_path, [policy], [pod]))
    assert ["metadata.namespace" in line for line in warnings] == [True] * count


def test_an_admission_policy_keeps_its_own_conditions():
    manifest = helper_pods.exempt(POLICY + "  matchConditions: [{name: mine, expression: 'true'}]\n")
    conditions = yaml.safe_load(manifest)["spec"]["matchConditions"]
    assert [condition["name"] for condition in conditions] == ["mine", "lab-helper-pods"]


@pytest.mark.parametrize(
    ("key", "is_refused"), [("services", False), ("requests.storage", False), ("limits.cpu", True)]
)
def test_only_a_quota_on_pods_keeps_them_apart(tmp_path, key, is_refused):
    load(tmp_path, [], ["shop", "batch"])
    (tmp_path / "manifests/quota.yaml").write_text(
        yaml.safe_dump(build("ResourceQuota", "q", "shop", {"hard": {key: 1}}))
    )
    assert bool(policies.explain_conflict(CLASS, read_experiment(tmp_path))) == is_refused
