"""Objects without a namespace: `-n` places them as kubectl does, and without it nearby LimitRanges are named."""

import io
import json
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from lab.cli.main import main
from lab.rules.qos import classify
from labtools.external import programs
from labtools.pods.finder import PodFinder
from labtools.pods.origins import Origins
from labtools.scan import candidates
from tests.labtools.manifests import derive_workloads, load_workloads, open_input

KUSTOMIZATION = "kustomization.yaml"
BOTH = {"cpu": "100m", "memory": "64Mi"}


def make(kind, name, namespace, spec):
    metadata = {"name": name}
    if namespace:
        metadata["namespace"] = namespace
    return yaml.safe_dump({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}, explicit_start=True)


def pod(name="web", namespace=None, block=None):
    return make("Pod", name, namespace, {"resources": block or {}, "containers": [{"name": "app", "image": "app"}]})


def limits(name="small", namespace=None, default=BOTH):
    return make("LimitRange", name, namespace, {"limits": [{"type": "Container", "default": default}]})


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def lab(capsys):
    def run(line):
        code = main([*line.split(), "--json"])
        return code, json.loads(capsys.readouterr().out)

    return run


def list_answers(report):
    return [finding["affected"] for finding in report["findings"]]


def list_context(workload):
    return [obj.file for obj in workload.context]


@pytest.mark.parametrize("namespace", [None, "shop"])
@pytest.mark.parametrize("file", ["limits.yaml", "policy/deep/limits.yaml"])
def test_the_flag_puts_a_limit_range_in_the_namespace(lab, namespace, file):
    write({"web.yaml": pod(namespace=namespace), file: limits()})

    code, report = lab("scan . -n shop")
    [explained] = lab("why . -n shop --versions 1.37")[1]["pods"]

    assert (code, list_answers(report), report["not_evaluated"]) == (1, ["yes"], [])
    assert (explained["answers"][0]["class"], explained["warnings"]) == ("Guaranteed", [])


def test_the_flag_puts_a_quota_in_the_namespace():
    write({"web.yaml": pod(), "quota.yaml": make("ResourceQuota", "pods", None, {"hard": {"pods": 1}})})

    assert list_context(load_workloads(".", namespace="shop")[0]) == ["quota.yaml"]
    assert list_context(load_workloads(".")[0]) == []


def test_the_flag_leaves_an_object_in_its_kustomization():
    write({"web.yaml": pod(), "dev/limits.yaml": limits(), f"dev/{KUSTOMIZATION}": "resources: [limits.yaml]"})

    assert list_context(load_workloads(".", namespace="shop")[0]) == []


def test_a_loose_limit_range_reaches_a_kustomization_with_a_warning():
    write({"limits.yaml": limits(), "app/web.yaml": pod(), f"app/{KUSTOMIZATION}": "resources: [web.yaml]"})

    [workload] = load_workloads(".", namespace="shop")

    assert list_context(workload) == ["limits.yaml"]
    assert "deployed separately" in workload.warnings[0].text


def test_a_namespace_holds_the_nearest_of_several_objects_with_one_name():
    write({"a/limits.yaml": limits(), "a/web.yaml": pod("a"), "b/web.yaml": pod("b")})
    write({"c/limits.yaml": limits(default={"cpu": 1}), "c/all.yaml": limits() + pod("c")})

    workloads = load_workloads(".", namespace="shop")

    assert list(map(list_context, workloads)) == [["a/limits.yaml"], ["c/limits.yaml"], ["c/all.yaml"]]
    assert all("a different one of the same name" in workload.warnings[0].text for workload in workloads)


@pytest.mark.parametrize(
    ("of_pod", "of_limits", "flag"), [(None, None, "NAMESPACE"), ("shop", None, "shop"), (None, "shop", "shop")]
)
def test_a_limit_range_in_the_directory_makes_a_pod_possibly_affected(lab, of_pod, of_limits, flag):
    write({"app/web.yaml": pod(namespace=of_pod), "app/limits.yaml": limits(namespace=of_limits)})

    code, report = lab("scan .")
    [explained] = lab("why . --versions 1.37")[1]["pods"]
    [workload] = load_workloads(".")

    assert (code, list_answers(report)) == (1, ["possible"])
    assert (explained["answers"][0]["class"], workload.context) == ("BestEffort", ())
    for text in (report["findings"][0]["note"], explained["warnings"][0], workload.warnings[0].text):
        assert "LimitRange small (app/limits.yaml:" in text
        assert f"`-n {flag}`" in text
    assert list_answers(lab(f"scan . -n {flag.lower()}")[1]) == ["yes"]


UNAFFECTED = {
    "another directory": {"a/web.yaml": pod(), "b/limits.yaml": limits()},
    "a parent directory": {"a/web.yaml": pod(), "limits.yaml": limits()},
    "another namespace": {"web.yaml": pod(namespace="a"), "limits.yaml": limits(namespace="b")},
    "no default for CPU or memory": {"web.yaml": pod(), "limits.yaml": limits(default={"ephemeral-storage": "1Gi"})},
    "a complete block": {"web.yaml": pod(block={"requests": BOTH, "limits": BOTH}), "limits.yaml": limits()},
    "another overlay": {
        "base/web.yaml": pod(),
        "base/limits.yaml": limits(),
        f"base/{KUSTOMIZATION}": "resources: [web.yaml]",
        f"dev/{KUSTOMIZATION}": "resources: [../base/limits.yaml]",
    },
}


@pytest.mark.parametrize("files", UNAFFECTED.values(), ids=UNAFFECTED)
def test_other_limit_ranges_leave_a_pod_unaffected(lab, files):
    write(files)

    code, report = lab("scan .")

    assert (code, list_answers(report)) == (0, ["no"])


def test_the_limit_range_that_matters_is_named(lab):
    write({f"{number}.yaml": limits(f"disk-{number}", default={"ephemeral-storage": number}) for number in range(20)})
    write({"limits.yaml": limits(), "web.yaml": pod()})

    assert "with LimitRange small (" in lab("scan .")[1]["findings"][0]["note"]
    assert "and 20 more would apply" in load_workloads(".")[0].warnings[0].text


def test_limit_ranges_may_matter_only_together(lab):
    # 1.37 derives pod-level limits from those of the containers, and Guaranteed needs both.
    write({"web.yaml": pod(block={"requests": BOTH}), "cpu.yaml": limits("cpu", default={"cpu": "100m"})})
    assert lab("scan .")[0] == 0

    write({"memory.yaml": limits("memory", default={"memory": "64Mi"})})
    [finding] = lab("scan .")[1]["findings"]

    assert (finding["affected"], len(finding["defaults"])) == ("possible", 2)


def test_a_limit_range_with_placeholders_may_add_requests(lab):
    write({"web.yaml": pod(), "limits.yaml": limits(default={"cpu": "${CPU}"})})

    code, report = lab("scan .")

    assert (code, list_answers(report)) == (1, ["possible"])


@pytest.mark.parametrize(("version", "code", "later"), [("1.33", 0, 1), ("1.35", 1, 0), ("1.37", 0, 0)])
def test_a_candidate_matters_only_on_affected_versions(lab, version, code, later):
    write({"web.yaml": pod(), "limits.yaml": limits()})

    actual, report = lab(f"scan . --cluster-version {version}")

    assert (actual, report["affected_after_upgrade"]) == (code, later)


def test_a_limit_range_on_standard_input_is_a_candidate(lab, monkeypatch):
    write({"app/web.yaml": pod()})
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(limits().encode())))

    assert list_answers(lab("scan - app")[1]) == ["possible"]


@pytest.mark.parametrize(
    ("paths", "is_near"),
    [
        (["policy/limits.yaml", "apps/web/web.yaml"], True),
        (["./policy/limits.yaml", "apps"], True),
        (["policy/", "apps"], True),
        (["."], False),
        ([".", "apps"], False),
    ],
)
def test_the_arguments_decide_which_files_are_near(paths, is_near):
    write({"policy/limits.yaml": limits(), "apps/web/web.yaml": pod()})
    origins = Origins(paths)

    assert (origins.find_group("policy/limits.yaml") in origins.list_neighbours("apps/web/web.yaml")) == is_near


def test_a_candidate_decides_for_the_jobs_of_a_runner(lab):
    config = '[[runners]]\n[runners.kubernetes]\nnamespace = "ci"\n'
    write({"values.yaml": json.dumps({"image": {"tag": "v19.1.0"}, "runners": {"config": config}})})
    write({"limits.yaml": limits()})

    [finding] = lab("scan .")[1]["findings"]

    assert finding["affected"] == "possible"
    assert "`-n ci`" in finding["note"]
    assert "LimitRange small" in finding["note"]
    assert list_answers(lab("scan . -n ci")[1]) == ["yes"]


def test_a_limit_range_in_two_namespaces_gets_a_warning(lab):
    write({"all.yaml": limits() + pod("a", "prod") + pod("b", "staging")})

    for explained in lab("why .")[1]["pods"]:
        assert "assumed in prod and staging" in explained["warnings"][0]
    assert "assumed in prod and staging" in lab("scan .")[1]["findings"][0]["warning"]
    assert lab("why . -n prod")[1]["pods"][0]["warnings"] == []


def test_only_the_namespaces_of_pods_count_for_that_warning():
    write({"all.yaml": limits() + pod("a", "prod") + pod("b") + make("Service", "metrics", "monitoring", {})})

    assert [workload.warnings for workload in load_workloads(".")] == [(), ()]


def place_first_pod(outputs, namespace):
    finder = PodFinder(open_input(namespace=namespace))
    workloads = []
    for file, text in outputs.items():
        workloads += derive_workloads(finder, text, file)
    [placement] = finder.place(workloads[0].item.file, workloads[0].namespace)
    return placement


@pytest.mark.parametrize("flag", [None, "shop"])
@pytest.mark.parametrize("namespace", [None, "shop"])
def test_charts_are_alternatives(flag, namespace):
    web = pod(namespace=namespace)

    placement = place_first_pod({"helm:prod": web, "helm:dev": web + limits(namespace=namespace)}, flag)

    assert (placement.context, placement.warnings) == ((), ())


def test_a_chart_without_pods_reaches_the_namespace_that_it_names():
    outputs = {"helm:app": pod(namespace="shop"), "helm:policy": limits(namespace="shop")}

    placement = place_first_pod(outputs, None)

    assert list_context(placement) == ["helm:policy"]


def test_a_file_reaches_a_chart_although_another_chart_has_the_same_name():
    outputs = {"helm:a": pod(), "limits.yaml": limits(), "helm:b": limits(default={"cpu": 1})}

    placement = place_first_pod(outputs, "shop")

    assert (list_context(placement), placement.warnings) == (["limits.yaml"], ())


@pytest.mark.parametrize(("flag", "expected"), [("", "possible"), ("-n shop", "yes")])
def test_a_named_chart_may_be_applied_with_a_file(lab, monkeypatch, flag, expected):
    write({"app/web.yaml": pod()})
    monkeypatch.setattr(programs, "run_all", lambda commands, **_: [programs.ToolResult(limits()) for _ in commands])

    assert list_answers(lab(f"scan app --helm policy {flag}")[1]) == [expected]


def test_a_chart_is_rendered_for_the_namespace_of_the_flag(lab, monkeypatch):
    def render(commands, **options):
        namespaces = ["shop" if "--namespace=shop" in command else "default" for command in commands]
        return [programs.ToolResult(pod(namespace=namespace)) for namespace in namespaces]

    write({"limits.yaml": limits()})
    monkeypatch.setattr(programs, "run_all", render)

    assert list_answers(lab("scan limits.yaml --helm web -n shop")[1]) == ["yes"]


def test_the_work_for_a_pod_does_not_grow_with_the_directory(lab, monkeypatch):
    spy = Mock(wraps=classify)
    monkeypatch.setattr(candidates, "classify", spy)
    write({f"{number}.yaml": limits(f"l{number}", default={"cpu": number + 1}) for number in range(200)})
    write({"web.yaml": pod(block={"requests": BOTH})})

    assert lab("scan .")[0] == 0
    assert 0 < spy.call_count < 50
