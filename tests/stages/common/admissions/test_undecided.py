"""The plan asks for the key `namespace` only if the choice changes what reaches a pod."""

import tomllib

import pytest

from lab.core.model import UsageError
from lab.experiment.schema import ENFORCE
from lab.stages import by_name
from lab.stages.common.admissions import undecided
from tests.helpers.namespaced_objects import (
    build,
    build_namespace,
    build_pod,
    build_policy,
    build_quota,
    build_range,
    build_reader,
    build_settings,
    load,
)

LOOSE = build_reader("web", "")
NAMED = build_reader("web", "shop")
IN_PRODUCTION = {"matchLabels": {"tier": "prod"}}
NOT_SYSTEM = {
    "matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system"]}]
}


def build_labelled(name, **labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def find(folder, objects, stage="class", cases=""):
    return sorted(undecided.find_candidates(by_name[stage], load(folder, *objects, cases=cases)))


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([LOOSE, build_range("shop")], ["shop"]),
        ([LOOSE, build_range("shop"), build_quota("blog")], ["blog", "shop"]),
        ([LOOSE, build_settings("kube-system")], ["kube-system"]),
        ([LOOSE, build_namespace("shop", "baseline")], ["shop"]),
        ([NAMED, build_range("")], ["shop"]),
        ([NAMED, build_settings("")], ["shop"]),
        ([NAMED, build_quota("shop", "services"), build("Service", "front", "", {})], ["shop"]),
        ([LOOSE, build_labelled("shop", tier="prod"), *build_policy(IN_PRODUCTION)], ["shop"]),
        ([LOOSE, *build_policy({"matchLabels": {"kubernetes.io/metadata.name": "shop"}})], ["shop"]),
        ([LOOSE, *build_policy(expression="request.namespace != 'prod'")], ["prod"]),
        ([NAMED, build_settings("", "limits"), *build_policy(parameter={})], ["shop"]),
        ([LOOSE, build_settings("", "limits"), *build_policy(parameter={"namespace": "policy"})], ["policy"]),
    ],
)
def test_each_namespace_that_changes_what_reaches_a_pod_is_a_candidate(tmp_path, objects, expected):
    assert find(tmp_path, objects) == expected


@pytest.mark.parametrize(
    "objects",
    [
        [LOOSE, build_range(""), build_settings("")],
        [NAMED, build_range("shop"), build_quota("blog")],
        [LOOSE, build_range("lab")],
        [NAMED, build_range(""), build_range("shop")],
        [LOOSE, build_pod("other", "shop"), build_namespace("shop")],
        [LOOSE, build_labelled("shop", team="a")],
        [LOOSE, build_settings("shop", "unused"), build_quota("shop", "services")],
        [LOOSE, build_settings(""), build_settings("shop")],
        [NAMED, build("Service", "front", "", {}), build("PriorityClass", "high", "")],
        [LOOSE, build_labelled("shop", team="a"), *build_policy(IN_PRODUCTION)],
        [LOOSE, build_labelled("shop", tier="prod"), *build_policy(IN_PRODUCTION, resource="ingresses")],
        [LOOSE, build_pod("other", "shop"), *build_policy(NOT_SYSTEM)],
        [LOOSE, *build_policy(expression="request.namespace != 'kube-system'")],
    ],
)
def test_what_nothing_reads_is_no_reason(tmp_path, objects):
    assert find(tmp_path, objects) == []


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ('delete = "namespace/shop"', ["shop"]),
        (f'patch = {{ object = "ns/shop", body.metadata.labels."{ENFORCE}" = "restricted" }}', ["shop"]),
        ('patch = { object = "ns/shop", body.metadata.labels.team = "a" }', []),
        ('exec = { pod = "web", command = "env" }', ["shop"]),
        ('exec = { node = true, command = "env" }', []),
    ],
)
def test_a_step_can_make_the_namespace_matter(tmp_path, action, expected):
    objects = LOOSE, build_namespace("shop"), build("Service", "db", "shop", {})
    cases = f'steps = [{{ name = "a", apply = "web" }}, {{ name = "b", {action} }}]'
    assert find(tmp_path, objects, "steps", cases) == expected


def test_only_the_objects_of_the_stage_count(tmp_path):
    assert find(tmp_path, [LOOSE, build_range("shop")], cases="stages.class.objects = []") == []


def test_each_printed_line_ends_the_refusal(tmp_path):
    objects = LOOSE, build_range("shop"), build_quota("blog")
    with pytest.raises(UsageError, match=r"at the top of .*manifests/cases.toml") as refusal:
        undecided.require_namespace([by_name["class"]], load(tmp_path, *objects))
    lines = str(refusal.value).splitlines()[1:]

    assert [tomllib.loads(line)["namespace"] for line in lines] == ["blog", "shop", "lab"]
    for index, line in enumerate(lines):
        undecided.require_namespace([by_name["class"]], load(tmp_path / str(index), *objects, cases=line))
