"""A workload that nested kustomizations reach counts once, and the lab's builds leave no trace."""

from pathlib import Path

import pytest

from labtools.pods.finder import PodFinder
from tests.helpers.programs import needs_kubectl
from tests.labtools.commands.charts import AFFECTED, folder, list_classes  # noqa: F401
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, limits, pod, run, run_json, write
from tests.labtools.manifests import open_input

pytestmark = needs_kubectl
REMOTE = "resources: [team, 'https://files.invalid/a.yaml']"


def write_nested(root, text=AFFECTED):
    write({K: root, f"team/{K}": "resources: [web]", "team/web/web.yaml": text})
    write({f"team/web/{K}": "{namespace: x, resources: [web.yaml]}"})


@pytest.mark.matrix
@pytest.mark.parametrize(
    "root",
    [
        "resources: [team]",
        "{resources: [team], namePrefix: a-, labels: [{pairs: {a: b}}], commonAnnotations: {a: b}}",
        REMOTE,
        f"namespace: x\n{REMOTE}",
        "resources: [team, missing.yaml]",
    ],
)
def test_a_workload_counts_once(root):
    write_nested(root)

    [finding] = run_json("scan . --render")["findings"]
    assert finding["sources"] == [{"file": "team/web/web.yaml", "line": 5, "member": None}]
    assert len(run_json("why . --render")["pods"]) == 1
    assert "lab-render" not in run("scan . --render --details")[1]


def test_another_namespace_is_another_workload():
    write_nested("namespace: z\nresources: [team]")

    assert sorted(entry["namespace"] for entry in run_json("why . --render")["pods"]) == ["x", "z"]


def test_equal_pods_of_different_files_are_different_workloads():
    write_nested("resources: [team, db.yaml]")
    write({"db.yaml": AFFECTED.replace("name: web", "name: web-db, namespace: x")})

    assert len(run_json("why . --render")["pods"]) == 2


def test_a_pod_that_an_overlay_changes_keeps_its_limit_range_in_both_builds():
    patch = "{target: {kind: Pod}, patch: '- {op: replace, path: /spec/containers/0/image, value: b}'}"
    write_nested(f"{{resources: [team], patches: [{patch}]}}", f"{pod()}---\n{limits()}")

    assert list_classes("why . --render") == [(K, "Guaranteed"), (f"team/{K}", "Guaranteed")]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("metadata", "kept"), [("", {}), ("annotations: {a: b, z: c}", {"annotations": {"a": "b", "z": "c"}})]
)
def test_nothing_of_the_lab_reaches_a_pod_or_the_input(metadata, kept):
    write_nested("resources: [team]", pod(metadata=metadata, spec=EMPTY_BLOCK))
    before = {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}

    [workload] = PodFinder(open_input(".", renders=True), "try").stream()
    assert workload.metadata == {"name": "web", "namespace": "x", **kept}
    assert workload.spec["resources"] == {}
    assert "lab-marker" not in run("scan . --render -o json")[1]
    assert {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")} == before


@pytest.mark.matrix
@pytest.mark.parametrize("block", ["{requests: {}}", "\n    # none\n    limits: {}", "{ }", "{limits: {cpu: 2}}"])
def test_any_spelling_of_a_block_has_its_line(block):
    write_nested("resources: [team]", AFFECTED.replace("resources: {}", f"resources: {block}"))

    assert [source["line"] for source in run_json("scan . --render")["findings"][0]["sources"]] == [5]


def test_a_selector_is_evaluated_by_kustomize():
    patch = (
        '- target: {labelSelector: "tier in (%s)"}\n'
        "  patch: |\n"
        '    [{"op": "add", "path": "/spec/resources", "value": {}}]\n'
    )
    write({"a.yaml": pod(metadata="labels: {tier: b}") + "    resources: {requests: {cpu: 1}}\n"})
    write({K: "resources: [a.yaml]\npatches:\n" + patch % "a" + patch % "b"})

    assert [source["line"] for source in run_json("scan . --render")["findings"][0]["sources"]] == [8]
